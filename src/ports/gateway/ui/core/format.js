// Numbers, times and lists as people read them. It touches no page, and makes no requests.
/// <reference path="types.d.ts" />

import { known } from "./poll.js";

const COUNT = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
export const UNKNOWN = "–";
/** Between a number and its unit, which stay on one line. */
const NEAR = "\u00a0";

/** @param {(value: number) => string} format @returns {(value: Maybe<number>) => string} */
const ifKnown = (format) => (value) => (typeof value === "number" ? format(value) : UNKNOWN);

/** Three significant digits, so that columns align: 0.21, 3.40, 12.4, 310.
 * @param {number} value */
const threeFigures = (value) => (value < 100 ? value.toFixed(value < 10 ? 2 : 1) : COUNT.format(value));

/** 31,137 */
export const count = ifKnown((value) => COUNT.format(value));

/** With one decimal where it matters: 0.2, 3, 1,204 */
export const rate = ifKnown((value) => (value >= 10 ? count(value) : `${Number(value.toFixed(1))}`));

/** 33.3 % */
export const percent = ifKnown((value) => `${value.toFixed(1)}${NEAR}%`);

/** A whole percentage, which is 0 only for nothing: <1 %, 33 % */
export const share = ifKnown((value) => `${value > 0 && value < 1 ? "<1" : count(value)}${NEAR}%`);

/** 4.10 MiB */
export const bytes = ifKnown((value) => {
  const unit = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), UNITS.length - 1);
  return `${unit ? threeFigures(value / 1024 ** unit) : value}${NEAR}${UNITS[unit]}`;
});

/** Microseconds, as 0.21 ms or 1.20 s. */
export const latency = ifKnown((us) =>
  us < 1e6 ? `${threeFigures(us / 1000)}${NEAR}ms` : `${threeFigures(us / 1e6)}${NEAR}s`,
);

/** Milliseconds, as 0.4 s, 12 s, 4 min, 3 h or 2 days. */
export const span = ifKnown((ms) => {
  if (ms < 59500) return `${(ms / 1000).toFixed(ms < 9950 ? 1 : 0)}${NEAR}s`;
  if (ms < 59.5 * 60e3) return `${Math.round(ms / 60e3)}${NEAR}min`;
  return ms < 47.5 * 3600e3 ? `${Math.round(ms / 3600e3)}${NEAR}h` : `${count(ms / 86400e3)}${NEAR}days`;
});

/** Seconds, in the form of `span`. */
export const seconds = ifKnown((value) => span(value * 1000));

/** "1 node", "3 nodes"
 * @param {number} value @param {string} one */
export const counted = (value, one, many = `${one}s`) => `${count(value)}${NEAR}${value === 1 ? one : many}`;

/** 14:03:59
 * @param {number} ms */
export const clock = (ms) => new Date(ms).toTimeString().slice(0, 8);

/** The time of day, preceded by the date unless it is today.
 * @param {number} ms */
export function moment(ms) {
  const date = new Date(ms);
  if (date.toDateString() === new Date().toDateString()) return clock(ms);
  return `${date.toLocaleDateString("en-GB", { day: "numeric", month: "short", year: "numeric" })}, ${clock(ms)}`;
}

/** A node as people see it: "db2", or "2 (db2)" if that name is ambiguous, or "2" if it has no name.
 * @param {number | string} id */
export function nodeName(id) {
  const members = known.health?.members ?? [];
  const name = members.find((member) => member.id === +id)?.name;
  if (!name) return `${id}`;
  return /^\d+$/.test(name) || members.some((it) => it.name === name && it.id !== +id) ? `${id} (${name})` : name;
}

/** Puts the word "node" before a node's name or a list of names, unless each name begins with that word itself:
 * "node db2", "nodes 1, 2", but "node-4".
 * @param {string} noun @param {string[]} names @param {string} list */
const withNoun = (noun, names, list) => (names.every((it) => /^node\P{L}/u.test(it)) ? list : `${noun} ${list}`);

/** A node in a sentence: "node db2", "node 2" or "node-4".
 * @param {number | string} id @param {string} [noun] */
export const nodePhrase = (id, noun = "node") => withNoun(noun, [nodeName(id)], nodeName(id));

/** A node in a button or a cell: "db2", or else "node 2".
 * @param {number} id */
export function nodeMention(id) {
  const name = nodeName(id);
  return known.health?.members.some((it) => it.id === id && it.name === name) ? name : nodePhrase(id);
}

/** A node as a word of a command line.
 * @param {number} id */
export const nodeWord = (id) => (/^\w[\w.-]*$/.test(nodeName(id)) ? nodeName(id) : `${id}`);

/** A server's sentence, with names for "node 1", "nodes 1, 2" and "cluster replace 1 2". Ranges stay, and so does
 * what is in double quotes.
 * @param {string} text */
export const withNames = (text) =>
  text
    .replace(/\(not node (?=\d+, )/, "(not nodes ")
    .replace(/"[^"]*"|\bnode \d+(?![.-]?\w| \()|\bnodes \d+(, \d+)*(?![.-]?\w| \(| to )/gi, (found) => {
      if (found.startsWith('"')) return found;
      const names = (found.match(/\d+/g) ?? []).map(nodeName);
      return withNoun(found.split(" ")[0], names, names.join(", "));
    })
    .replace(/\bcluster (replace \d+( \d+)?|(join|leave|weight) \d+)(?![.-]?\w)/g, (found) =>
      found.replace(/\d+/g, (id) => nodeWord(+id)),
    );

/** "node db3", "nodes db1, db2 and db3"
 * @param {(number | string)[]} ids */
export function nodes(ids) {
  const names = ids.map(nodeName);
  if (names.length < 2) return names.length ? nodePhrase(ids[0]) : "no node";
  return withNoun("nodes", names, `${names.slice(0, -1).join(", ")} and ${names[names.length - 1]}`);
}

/** Gives a text a capital letter, unless it begins with a name such as "node-4".
 * @param {string} text */
export const capital = (text) => (/^node[\d_.-]/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1));

/** @template T @param {T[]} rows @param {(row: T) => Maybe<number>} of */
export const sum = (rows, of) => rows.reduce((total, row) => total + (of(row) ?? 0), 0);

/** A word of a command line, quoted as in sh.
 * @param {string} word */
export const quoted = (word) => (/^[\w.:/,-]+$/.test(word) ? word : `'${word.replace(/'/g, "'\\''")}'`);
