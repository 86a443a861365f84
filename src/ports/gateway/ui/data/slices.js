// Reads and writes collections a slice at a time with Redis commands, in the form of src/cli/files/collection/.

import { clusterNow } from "../core/clock.js";
import { sum } from "../core/format.js";
import { repliesTo } from "../core/redis.js";
import { fromText, insist } from "./listing.js";

/** A command's strings are bytes, as in listing.js. A word of a reply has the same JSON as one in a file.
 * @typedef {(string | number | {base64: string})[]} Command
 * @typedef {(commands: Command[], atomic?: boolean) => Promise<any[]>} Run */

const FIRST_COUNT = 64;
const COUNT_MAX = 1000;
const WRITE_ELEMENTS_MAX = 250;
const WRITE_BYTES = 128 << 10;
const WORD_OVERHEAD_BYTES = 64;
const RANGE_BYTES = 128 << 10;

/** A failure of one key, which leaves the others alone. */
export class KeyFailure extends Error {}

/** @param {string} keyspace @param {AbortSignal} signal @returns {Run} */
export const runnerOf = (keyspace, signal) => async (all, atomic = false) => {
  if (!all.length) return [];
  const commands = all.map((words) =>
    words.map((word) => (typeof word === "string" && /[^\w:.+(-]/.test(word) ? { base64: btoa(word) } : word)),
  );
  return insist(() => repliesTo(keyspace, commands, { atomic }), signal);
};

/** @param {any} reply */
function checked(reply) {
  if (reply?.error) throw new KeyFailure(reply.error);
  return reply;
}

/** @param {any[]} flat @param {number} width */
const rowsOf = (flat, width) =>
  Array.from({ length: flat.length / width }, (_, at) => flat.slice(at * width, (at + 1) * width));

/** @param {any} reply @returns {string} */
const lettersOf = (reply) => (typeof reply === "string" ? fromText(reply) : atob(reply.base64));

/** A count that is not known is -1.
 * @param {any} reply */
const digitsOf = (reply) => String(reply?.integer ?? reply ?? -1);

/** Returns a function that runs a read with an adaptive count of elements. The count doubles after a success. After an
 * error it shrinks, and the read is repeated.
 * @param {Run} run */
function pager(run) {
  let count = FIRST_COUNT;
  /** @param {(count: number) => Command} command @returns {Promise<any>} */
  const read = (command) =>
    run([command(count)]).then(([reply]) => {
      const isFinal = !reply?.error || count === 1;
      count = reply?.error ? Math.ceil(count / 8) : Math.min(count * 2, COUNT_MAX);
      return isFinal ? checked(reply) : read(command);
    });
  return read;
}

/** @param {string} key @param {string} type @returns {Command} */
export function readCommand(key, type, position = "0", count = FIRST_COUNT) {
  if (type === "list") return ["LRANGE", key, position, Number(position) + count - 1];
  const name = { hash: "HSCAN", set: "SSCAN", zset: "ZSCAN" }[type];
  if (!name) return ["EXISTS", key];
  return [name, key, position, "COUNT", count, ...(type === "hash" ? ["WITHEXPIRIES"] : [])];
}

/** The elements of a collection as a file has them. `first` is the reply to its first `readCommand`. `guard` gives
 * a function that throws if the key has changed since.
 * @param {Run} run @param {string} key @param {string} type @param {any} first
 * @param {() => Promise<() => Promise<void>>} guard @returns {AsyncGenerator<any[]>} */
export async function* readElements(run, key, type, first, guard) {
  const read = pager(run);
  if (type === "stream") return yield* readStream(run, key);
  if (type === "list") {
    if (first.length < FIRST_COUNT) return yield first;
    // A change at the head shifts all positions. The elements of other types are found by their names or ids.
    const check = await guard();
    for (let at = 0, length = await read(() => ["LLEN", key]); at < length; ) {
      const items = await read(readCommand.bind(null, key, type, String(at)));
      at += items.length || length;
      yield items;
    }
    return await check();
  }
  let reply = first.error ? await read((count) => readCommand(key, type, "0", count)) : first;
  for (;;) {
    const [cursor, items] = reply;
    if (type === "hash") yield rowsOf(items, 3).map((row) => (row[2] < 0 ? row.slice(0, 2) : row));
    // JSON has no number for infinity, and JavaScript writes none for -0.
    else if (type === "zset") yield rowsOf(items, 2).map(([name, it]) => [name, /inf|^-0$/.test(it) ? it : Number(it)]);
    else yield items;
    if (cursor === "0") return;
    reply = await read((count) => readCommand(key, type, cursor, count));
  }
}

/** @param {Run} run @param {string} key */
async function* readStream(run, key) {
  /** @param {any[]} flat */
  const fieldsOf = (flat) => Object.fromEntries(rowsOf(flat, 2));
  const [info, groups] = (await run([["XINFO", "STREAM", key], ["XINFO", "GROUPS", key]], true)).map(checked);
  const { "last-generated-id": last, "entries-added": added, "max-deleted-entry-id": deleted } = fieldsOf(info);
  for await (const rows of readRange(run, last, (start, count) => ["XRANGE", key, start, last, "COUNT", count])) {
    yield rows.map((row) => row.flat());
  }
  yield [["ids", last, digitsOf(added), deleted]];
  for (const { name, "last-delivered-id": delivered, "entries-read": read } of groups.map(fieldsOf)) {
    const group = lettersOf(name);
    /** @type {any[][]} */
    const [consumers] = (await run([["XINFO", "CONSUMERS", key, group]])).map(checked);
    yield [["group", name, delivered, digitsOf(read)], ...consumers.map((it) => ["consumer", name, fieldsOf(it).name])];
    for await (const rows of readRange(run, last, (start, count) => ["XPENDING", key, group, start, last, count])) {
      const now = clusterNow();
      yield rows.map(([id, owner, idle, times]) => ["pending", name, owner, id, `${now - idle}`, digitsOf(times)]);
    }
  }
}

/** Rows that begin with an id, up to the `last` one.
 * @param {Run} run @param {string} last @param {(start: string, count: number) => Command} command */
async function* readRange(run, last, command) {
  const read = pager(run);
  for (let after = ""; after !== last; ) {
    /** @type {any[][]} */
    const rows = await read(command.bind(null, after ? `(${after}` : "-"));
    after = rows[rows.length - 1]?.[0] ?? last;
    yield rows;
  }
}

/** A string that is too long for one reply.
 * @param {Run} run @param {string} key */
export async function readLongString(run, key) {
  for (let value = ""; ; ) {
    const [reply] = await run([["GETRANGE", key, value.length, value.length + RANGE_BYTES - 1]]);
    if (!checked(reply)) return value;
    value += lettersOf(reply);
  }
}

/** @param {string} key @param {string[]} words @returns {Command} */
function restoreInStream(key, words) {
  const [first, a, b, c, d, e] = words;
  if (first === "ids") return ["XSETID", key, a, "ENTRIESADDED", b, "MAXDELETEDID", c];
  if (first === "group") return ["XGROUP", "CREATE", key, a, b, "ENTRIESREAD", c];
  if (first === "consumer") return ["XGROUP", "CREATECONSUMER", key, a, b];
  if (first === "pending") return ["XCLAIM", key, a, b, 0, c, "TIME", d, "RETRYCOUNT", e, "FORCE", "JUSTID"];
  return ["XADD", key, ...words];
}

/** @param {string} key @param {string} type @param {string[][]} elements @returns {Command[]} */
function addCommands(key, type, elements) {
  if (type === "stream") return elements.map((words) => restoreInStream(key, words));
  if (type === "zset") return [["ZADD", key, ...elements.flatMap(([name, score]) => [score, name])]];
  if (type !== "hash") return [[type === "set" ? "SADD" : "RPUSH", key, ...elements.flat()]];
  const expiries = elements.filter((it) => it[2]).map(([name, , ms]) => ["HPEXPIREAT", key, ms, "FIELDS", 1, name]);
  return [["HSET", key, ...elements.flatMap((words) => words.slice(0, 2))], ...expiries];
}

/** Stores a slice, in atomic steps of bounded size. The first step of a collection replaces its key.
 * @param {Run} run @param {import("./records.js").FileRecord} record @param {import("./records.js").Slice} slice */
export async function writeSlice(run, { key, expiry }, { type, offset, more, elements }) {
  /** @param {string[]} words */
  const weigh = (words) => key.length + sum(words, (word) => word.length + WORD_OVERHEAD_BYTES);
  for (let at = 0; at < elements.length; ) {
    let weight = 0;
    const next = elements.slice(at, at + WRITE_ELEMENTS_MAX);
    const part = next.filter((words, place) => (weight += weigh(words)) <= WRITE_BYTES || !place);
    const commands = addCommands(key, type, part);
    if (offset + at === 0) {
      const create = [["XGROUP", "CREATE", key, "", 0, "MKSTREAM"], ["XGROUP", "DESTROY", key, ""]];
      commands.unshift(["DEL", key], ...(type === "stream" ? create : []));
    }
    at += part.length;
    // Set the expiry with every write. A write after the key has expired would otherwise recreate a part of it for
    // good.
    if (expiry.expires_ms) commands.push(["PEXPIREAT", key, expiry.expires_ms]);
    if (expiry.ttl_ms && !more && at === elements.length) commands.push(["PEXPIRE", key, expiry.ttl_ms]);
    (await run(commands, true)).forEach(checked);
  }
}
