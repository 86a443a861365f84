// Numbers, times and lists as people read them. Pure: no page, no requests.
/// <reference path="types.d.ts" />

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

/** "node 3", "nodes 1, 2 and 3"
 * @param {(number | string)[]} ids */
export function nodes(ids) {
  if (ids.length < 2) return ids.length ? `node ${ids[0]}` : "no node";
  return `nodes ${ids.slice(0, -1).join(", ")} and ${ids[ids.length - 1]}`;
}

/** @param {string} text */
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @template T @param {T[]} rows @param {(row: T) => Maybe<number>} of */
export const sum = (rows, of) => rows.reduce((total, row) => total + (of(row) ?? 0), 0);

/** A word of a command line, quoted as in sh.
 * @param {string} word */
export const quoted = (word) => (/^[\w.:/,-]+$/.test(word) ? word : `'${word.replace(/'/g, "'\\''")}'`);
