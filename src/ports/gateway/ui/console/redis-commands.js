// The prompt's language for Redis. It keeps what a connection would: the selected keyspace, and MULTI's queue.

import { get, refusalOf } from "../core/api.js";
import { known } from "../core/poll.js";
import { redis, repliesTo, wordText } from "../core/redis.js";
import { replyText, splitRedis } from "./redis-text.js";
import { wrong } from "./words.js";

/** redis-cli prints these replies without quotes. */
const PROSE = /^(INFO|CLIENT LIST|CLUSTER INFO|CLUSTER NODES)\b/;
/** Commands that need a connection or always block are not offered. */
const UNSERVED = /SUBSCRIBE$|WATCH$|^(B[LRZ]|READ|ASKING|AUTH|HELLO|MONITOR|QUIT|RESET|CLIENT (?!LIST|KILL|PAUSE|UN))/;
const HELP = "SELECT takes a number or a keyspace. MULTI queues commands here, and EXEC sends them.";

/** @returns {import("./prompt.js").Language} */
export function redisLanguage() {
  /** @type {Uint8Array[][] | null} */
  let queue = null;
  /** Whether a line was refused since MULTI. */
  let isSpoiled = false;
  /** The commands and subcommands that are offered.
   * @type {string[]} */
  let names = [];

  async function learn() {
    /** @type {import("../core/redis.js").Reply[][]} */
    const [all] = await redis("redis-0", [["COMMAND"]]);
    const mayWrite = known.about?.rights.write.length;
    const specs = all.flatMap((spec) => (spec[9].length ? spec[9] : [spec]));
    const allowed = specs.filter(([, , flags]) => mayWrite || flags[0]?.status !== "write");
    names = allowed.map(([name]) => name.replace("|", " ").toUpperCase()).filter((name) => !UNSERVED.test(name)).sort();
  }

  /** @param {string} verb */
  function takeQueue(verb) {
    const commands = queue;
    if (!commands) throw wrong(`ERR ${verb} without MULTI`);
    queue = null;
    return commands;
  }

  /** @type {import("./prompt.js").Language["run"]} */
  async function run(line, keyspace, session) {
    const words = splitRedis(line);
    const [verb, next = ""] = words.slice(0, 2).map((word) => wordText(word).toUpperCase());
    if (queue && ["MULTI", "SELECT"].includes(verb)) throw wrong(`ERR ${verb} inside MULTI is not allowed`);
    switch (verb) {
      case "CLEAR":
        session.clear();
        return "";
      case "HELP":
        if (!names.length) await learn();
        return `${names.filter((name) => name.startsWith(next)).join(", ")}\n\n${HELP}`;
      case "SELECT":
        session.use(await selected(words));
        return "OK";
      case "MULTI":
        [queue, isSpoiled] = [[], false];
        return "OK";
      case "DISCARD":
        takeQueue(verb);
        return "OK";
      case "EXEC": {
        const commands = takeQueue(verb);
        if (isSpoiled) throw wrong("EXECABORT Transaction discarded because of previous errors");
        return replyText(commands.length ? await repliesTo(keyspace, commands, { atomic: true }) : []);
      }
    }
    if (queue?.push(words)) return "QUEUED";
    const [reply] = await redis(keyspace, [words]);
    return typeof reply === "string" && PROSE.test(`${verb} ${next}`) ? reply.trimEnd() : replyText(reply);
  }

  /** @param {string} line */
  function completions(line) {
    const before = line.replace(/^\s*(help\s+)?/i, "").split(/\s+/);
    const [begun = "", head] = [before.pop(), before.map((word) => `${word.toUpperCase()} `).join("")];
    if (head === "SELECT ") return (known.keyspaces ?? []).map(({ name }) => name).filter((it) => it.startsWith(begun));
    const fitting = names.filter((name) => name.startsWith(head + begun.toUpperCase()));
    return [...new Set(fitting.map((name) => name.slice(head.length).split(" ")[0]))];
  }

  return {
    name: "Redis",
    keyspace: "redis-0",
    errorWord: "(error)",
    label: (keyspace) => `${keyspace}${queue ? "(TX)" : ""}>`,
    isBound: () => queue !== null,
    prepare: () => names.length || learn().catch(refusalOf),
    run: (...line) =>
      run(...line).catch((error) => {
        isSpoiled = true;
        throw error;
      }),
    completions,
  };
}

/** The keyspace of a SELECT.
 * @param {Uint8Array[]} words @returns {Promise<string>} */
async function selected(words) {
  if (words.length !== 2) throw wrong("ERR wrong number of arguments for 'select' command");
  const name = wordText(words[1]);
  if (/^(\d|1[0-5])$/.test(name)) return `redis-${name}`;
  if (/^-?\d+$/.test(name)) throw wrong("ERR DB index is out of range");
  return (await get(`/v1/keyspaces/${encodeURIComponent(name)}`)).name;
}
