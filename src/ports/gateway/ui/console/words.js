// Splits a command line into words, with quotes and backslashes as in sh. Nothing is expanded. Pure.

import { Refusal } from "../core/api.js";

/** `typed` has the quotes, so a quoted word is never an option or a word of the syntax.
 * @typedef {{text: string, typed: string}} Word */

/** @type {Record<string, number>} */
const UNITS_MS = { ms: 1, s: 1000, sec: 1000, m: 60e3, min: 60e3, h: 3600e3, d: 86400e3, w: 604800e3 };

/** The error for a line that cannot be sent.
 * @param {string} why */
export const wrong = (why) => new Refusal(400, why);

/** @param {string} line @param {boolean} hasSeparators Whether `;` is a word of its own. @returns {Word[]} */
export function split(line, hasSeparators) {
  const plain = hasSeparators ? /[^\s'"\\;]/ : /[^\s'"\\]/;
  const word = new RegExp(`(?:${plain.source}|${/\\.|'[^']*'|"(?:\\.|[^"\\])*"/.source})+|\\S`, "g");
  return (line.match(word) ?? []).map((typed) => {
    if (/^['"\\]$/.test(typed)) throw wrong(typed === "\\" ? "the line ends in a backslash" : "a quote is not closed");
    const text = typed.replace(
      /\\(.)|'([^']*)'|"((?:\\.|[^"\\])*)"/g,
      (_, escaped, single, double) => escaped ?? single ?? double.replace(/\\(["\\$`])/g, "$1"),
    );
    return { text, typed };
  });
}

/** Separates options from operands. `allowed` has items such as "--ttl SPAN" and "--strong".
 * @param {Word[]} words @param {string[]} allowed */
export function takeOptions(words, allowed) {
  /** By name without dashes. A flag is "true".
   * @type {Record<string, string | undefined>} */
  const options = {};
  const [rest, operands] = [[...words], /** @type {Word[]} */ ([])];
  for (let word = rest.shift(); word && word.typed !== "--"; word = rest.shift()) {
    const { typed } = word;
    if (!/^--?[a-z]/i.test(typed)) {
      operands.push(word);
      continue;
    }
    const option = allowed.find((it) => it.split(" ")[0] === (typed === "--keyspace" ? "-k" : typed));
    if (!option) throw wrong(`this command has no option ${typed} here`);
    const [name, takes] = option.replace(/^-+/, "").split(" ");
    options[name] = takes ? rest.shift()?.text : "true";
    if (!options[name]) throw wrong(`${typed} needs a value: ${option}`);
  }
  return { options, operands: [...operands, ...rest] };
}

/**
 * Multiplies a decimal number by a unit, and rounds up as the command line does. It computes with integers, because in
 * floating point a whole product can come out slightly too large.
 * @param {string} number
 * @param {number} unit
 */
function scaled(number, unit) {
  const [whole, fraction = ""] = number.split(".");
  const divisor = 10n ** BigInt(fraction.length);
  return Number((BigInt(whole + fraction) * BigInt(unit) + divisor - 1n) / divisor);
}

/** @param {string} text */
export function spanMs(text) {
  let ms = 0;
  const rest = text.replace(/(\d+\.?\d*|\.\d+) *(ms|sec|min|s|m|h|d|w) */g, (_, count, unit) => {
    ms += scaled(count, UNITS_MS[unit]);
    return "";
  });
  if (rest || !ms) throw wrong(`'${text}' is not a span of time: use 10s, 5m, 2h or 1d`);
  return ms;
}
