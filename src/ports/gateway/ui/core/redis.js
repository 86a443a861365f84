// Redis commands through /v1/redis, and their words as redis-cli writes them.

import { ask, Refusal } from "./api.js";
import { quoted } from "./format.js";
import { fromLetters, hexEscape, keyLetters, queryOf, toLetters, utf8Text, valueBytes } from "./keys.js";
import { known } from "./poll.js";

/** @typedef {string | number | Uint8Array | {base64: string}} Word */
/** The shape depends on the command; openapi.json describes it as RedisReply.
 * @typedef {any} Reply */
/** A read that must have this reply, or no command runs.
 * @typedef {{command: Word[], reply: Reply}} Condition */
/** @typedef {{atomic?: boolean, conditions?: Condition[]}} Options */

/** @type {Record<string, string>} */
export const ESCAPES = { n: "\n", r: "\r", t: "\t", a: "\x07", b: "\b", '"': '"', "\\": "\\" };

/** @param {Word} word */
export function bytesOf(word) {
  if (word instanceof Uint8Array) return word;
  return valueBytes(typeof word === "object" ? { value_base64: word.base64 } : { value: `${word}` });
}

/** A word's text, or null if it is not UTF-8.
 * @param {Word} word */
export const textOf = (word) => (typeof word === "object" ? utf8Text(bytesOf(word)) : `${word}`);

/** @param {Place} place */
export const keyWord = ({ path }) => fromLetters(keyLetters(path));

/** @param {string} keyspace @param {object} fields */
export function postRedis(keyspace, fields) {
  const body = JSON.stringify(fields, (_, it) =>
    it instanceof Uint8Array ? textOf(it) ?? { base64: btoa(toLetters(it)) } : it,
  );
  return ask("POST", `/v1/redis?${queryOf({ keyspace })}`, { body });
}

/** The replies, errors among them.
 * @param {string} keyspace @param {Word[][]} commands @param {Options} [options] @returns {Promise<Reply[]>} */
export const repliesTo = async (keyspace, commands, options) =>
  (await postRedis(keyspace, { commands, atomic: options?.atomic, if: options?.conditions })).replies;

/** The replies. The first error among them is thrown, with its first word as the code.
 * @param {string} keyspace @param {Word[][]} commands @param {Options} [options] */
export async function redis(keyspace, commands, options) {
  const replies = await repliesTo(keyspace, commands, options);
  const error = replies.find((reply) => reply?.error)?.error;
  if (error) throw new Refusal(409, error, error.split(" ")[0]);
  return replies;
}

/** The pairs of a flat map.
 * @param {Reply[]} flat @returns {[Reply, Reply][]} */
export const pairsOf = (flat) => Array.from({ length: flat.length / 2 }, (_, at) => [flat[2 * at], flat[2 * at + 1]]);

/** In double quotes, as redis-cli prints and reads it.
 * @param {Word} word */
export function inQuotes(word) {
  const escaped = toLetters(bytesOf(word)).replace(/[^ -~]|["\\]/g, (letter) => {
    const name = Object.keys(ESCAPES).find((it) => ESCAPES[it] === letter);
    return name ? `\\${name}` : hexEscape(letter);
  });
  return `"${escaped}"`;
}

/** A word for display, cut after so many characters.
 * @param {Word} word */
export function wordText(word, most = 300) {
  const text = textOf(word) || inQuotes(bytesOf(word).subarray(0, most));
  return text.length > most ? `${text.slice(0, most)}…` : text;
}

/** The start of a command for this user. The page does not know where the nodes' Redis ports are. */
export function redisCli() {
  const [program, user] = ["redis-cli -h HOST -p PORT", known.about?.user];
  return user ? `REDISCLI_AUTH=PASSWORD ${program} --tls --cacert ca.pem --user ${quoted(user)}` : program;
}

/** The shell command that runs these commands atomically.
 * @param {string} keyspace @param {Word[][]} commands */
export function cliCommand(keyspace, commands) {
  const number = keyspace.match(/^redis-(\d|1[0-5])$/)?.[1];
  const program = `${redisCli()}${Number(number) ? ` -n ${number}` : ""}`;
  const texts = commands[0].map((word) => textOf(word) ?? "\0");
  if (number && commands.length === 1 && !/\p{Cc}/u.test(texts.join(""))) {
    return [program, ...texts.map(quoted)].join(" ");
  }
  const atomic = commands.length > 1 ? [["MULTI"], ...commands, ["EXEC"]] : commands;
  const lines = (number ? atomic : [["SELECT", keyspace], ...atomic]).map((words) =>
    words.map((word) => inQuotes(word).replace(/^"([\w.:/*$+-]+)"$/, "$1")).join(" "),
  );
  return [`${program} <<'END'`, ...lines, "END"].join("\n");
}
