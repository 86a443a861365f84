// How each type of collection, and the groups of a stream, are read step by step and shown as rows.

import { refusalOf } from "../core/api.js";
import { clusterNow } from "../core/clock.js";
import { count, moment, span } from "../core/format.js";
import { keyWord, pairsOf, redis, wordText } from "../core/redis.js";
import { el } from "../parts/dom.js";

/** @typedef {import("../core/redis.js").Word} Word @typedef {import("../core/redis.js").Reply} Reply */
/** `words` is what the element holds, and what a filter searches. `expiresMs` is -1 without a TTL.
 * @typedef {{words: Reply[], index?: number, expiresMs?: number}} Row */
/** `cursor` is "" at the start.
 * @typedef {{cursor: string, size: number, isReversed: boolean}} Step */
/**
 * @typedef {object} Source
 * @property {string} title
 * @property {import("../parts/table.js").Column<Row>[]} columns
 * @property {(key: Word, step: Step) => Word[]} command
 * @property {(reply: Reply, step: Step) => {rows: Row[], next: string | null}} parse
 * @property {(place: Place, rows: Row[]) => Promise<void>} [complete] Adds what is read only for rows that are shown.
 * @property {{label: string, pattern: string}} [start] The field in which a cursor can be typed.
 * @property {[string, string]} [orders] The names of its usual order, and of the reverse.
 */

const ENTRY_FIELDS_SHOWN = 8;

/** @param {Word} word */
const shown = (word) => el("span.bytes", null, wordText(word));

/** @type {(head: string, at: number) => Source["columns"][0]} */
const text = (head, at) => ({ head, cell: ({ words }) => shown(words[at]) });

/** @type {(head: string, at: number, format?: (value: Reply) => string) => Source["columns"][0]} */
const number = (head, at, format = count) => ({ head, kind: "number", cell: ({ words }) => format(words[at]) });

/** @type {(head: string) => Source["columns"][0]} */
const position = (head) => ({ head, kind: "number", cell: ({ index }) => el("small", null, `${index}`) });

/** @param {Reply[]} items */
const singles = (items) => items.map((item) => [item]);

/** @param {string} verb @param {(flat: Reply[]) => Reply[][]} split @returns {Pick<Source, "command" | "parse">} */
const scanned = (verb, split) => ({
  command: (key, { cursor, size }) => [verb, key, cursor || 0, "COUNT", size],
  parse: ([next, flat]) => ({ rows: split(flat).map((words) => ({ words })), next: next === "0" ? null : next }),
});

/** @param {Step} step */
const range = ({ cursor, size }) => [Number(cursor), Number(cursor) + size - 1];

/** @param {Reply[][]} items @param {Step} step */
const numbered = (items, { cursor, size }) => ({
  rows: items.map((words, at) => ({ words, index: Number(cursor) + at })),
  next: items.length < size ? null : `${Number(cursor) + size}`,
});

/** Items that begin with the ID of an entry.
 * @type {Source["parse"]} */
const identified = (/** @type {Reply[][]} */ items, { size }) => ({
  rows: items.map((item) => ({ words: item.flat() })),
  next: items.length < size ? null : `(${items[size - 1][0]}`,
});

/** These fields of each of XINFO's maps.
 * @param {string[]} names @returns {Source["parse"]} */
const described = (names) => (/** @type {Reply[][]} */ maps) => ({
  rows: maps.map((flat) => ({ words: names.map((name) => new Map(pairsOf(flat)).get(name)) })),
  next: null,
});

/** @param {Row} row */
const timeLeft = ({ expiresMs = -1 }) => expiresMs > 0 && span(Math.max(expiresMs - clusterNow(), 0));

/** @type {Source} */
export const HASH = {
  title: "Fields",
  columns: [text("Field", 0), text("Value", 1), { head: "TTL", kind: "number", cell: timeLeft }],
  ...scanned("HSCAN", pairsOf),
  async complete(place, rows) {
    const command = ["HPEXPIRETIME", keyWord(place), "FIELDS", rows.length, ...rows.map(({ words }) => words[0])];
    const [times] = await redis(place.keyspace, [command]).catch((error) => {
      // Very long names do not fit one request.
      if (refusalOf(error).status === 413) return [[]];
      throw error;
    });
    rows.forEach((row, at) => (row.expiresMs = times[at]));
  },
};

/** @type {Source} */
export const SET = { title: "Members", columns: [text("Member", 0)], ...scanned("SSCAN", singles) };

/** @type {Source} */
export const LIST = {
  title: "Elements",
  columns: [position("Index"), text("Element", 0)],
  start: { label: "From index", pattern: "\\d{1,15}" },
  command: (key, step) => ["LRANGE", key, ...range(step)],
  parse: (items, step) => numbered(singles(items), step),
};

/** @type {Source} */
export const ZSET = {
  title: "Members",
  columns: [position("Rank"), text("Member", 0), number("Score", 1, String)],
  start: { label: "From rank", pattern: "\\d{1,15}" },
  orders: ["Lowest first", "Highest first"],
  command: (key, step) => [step.isReversed ? "ZREVRANGE" : "ZRANGE", key, ...range(step), "WITHSCORES"],
  parse: (flat, step) => numbered(pairsOf(flat), step),
};

/** An ID begins with the time of its entry, unless the writer has chosen it.
 * @param {Row} row */
const entryId = ({ words: [id] }) => [shown(id), /^\d{13}-/.test(id) && el("small", null, moment(parseInt(id)))];

/** @param {Row} row */
function entryFields({ words }) {
  const pairs = pairsOf(words.slice(1));
  const lines = pairs.splice(0, ENTRY_FIELDS_SHOWN).map(([name, value]) =>
    el("span.bytes", null, el("small", null, wordText(name)), " ", wordText(value)),
  );
  return [...lines, pairs.length > 0 && el("small", null, `and ${count(pairs.length)} more`)];
}

/** @type {Source} */
export const STREAM = {
  title: "Entries",
  columns: [{ head: "ID", cell: entryId }, { head: "Fields", cell: entryFields }],
  start: { label: "From ID", pattern: "\\d{1,20}(-\\d{1,20})?" },
  orders: ["Newest first", "Oldest first"],
  command: (key, { cursor, size, isReversed }) =>
    [...(isReversed ? ["XRANGE", key, cursor || "-", "+"] : ["XREVRANGE", key, cursor || "+", "-"]), "COUNT", size],
  parse: identified,
};

/** @type {Source} */
export const GROUPS = {
  title: "Groups",
  columns: [text("Group", 0), number("Consumers", 1), number("Pending", 2), number("Lag", 3), text("Last read", 4)],
  command: (key) => ["XINFO", "GROUPS", key],
  parse: described(["name", "consumers", "pending", "lag", "last-delivered-id"]),
};

/** @param {Word} group @returns {Source} */
export const consumersOf = (group) => ({
  title: "Consumers",
  columns: [text("Consumer", 0), number("Pending", 1), number("Idle", 2, span)],
  command: (key) => ["XINFO", "CONSUMERS", key, group],
  parse: described(["name", "pending", "idle"]),
});

/** @param {Word} group @returns {Source} */
export const pendingOf = (group) => ({
  title: "Pending entries",
  columns: [{ ...text("ID", 0), kind: "wide" }, text("Consumer", 1), number("Idle", 2, span), number("Deliveries", 3)],
  start: STREAM.start,
  command: (key, { cursor, size }) => ["XPENDING", key, group, cursor || "-", "+", size],
  parse: identified,
});
