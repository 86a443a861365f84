// A value as text, JSON or hex, and back. Pure.

import { hex } from "../core/keys.js";
import { bytesOf, textOf } from "../core/redis.js";

export const FORMATS = { text: "Text", json: "JSON", hex: "Hex" };

/** JSON is laid out token by token, because parsing would round long numbers and drop repeated names. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;
const INDENTS_MAX = 20;

/** What a text field shows of a value; null if the format cannot hold it.
 * @param {Uint8Array} value @param {string} format */
export function render(value, format) {
  if (format === "hex") return hex(value, Infinity).replace(/(.{47}) /g, "$1\n");
  const text = textOf(value);
  if (!text) return text;
  if (format === "json") return faultOf(text, format) ? null : indented(text);
  // A text field normalises line ends, which can be undone only if all are alike.
  const others = text.replace(/\r\n/g, "");
  const isMixed = others !== text && others.includes("\n");
  return isMixed || /[\r\0]/.test(others) ? null : text.replace(/\r\n/g, "\n");
}

/** Why a text is not of its format, or "".
 * @param {string} text @param {string} format */
export function faultOf(text, format) {
  if (format === "hex") return text.replace(/[\da-f]{2}|\s/gi, "") && "Hex has two digits for each byte.";
  try {
    if (format === "json") JSON.parse(text);
    return "";
  } catch (error) {
    return `This is not JSON: ${/** @type {Error} */ (error).message}`;
  }
}

/** The value of a text without a fault. It has the line ends of the `original`, and JSON stays on one line if it was.
 * @param {string} text @param {string} format @param {Uint8Array} original */
export function parse(text, format, original) {
  if (format === "hex") return Uint8Array.from(text.match(/\S\S/g) ?? [], (pair) => parseInt(pair, 16));
  const before = (render(original, "text") && textOf(original)) || "";
  if (format === "json" && !before.includes("\n")) return bytesOf((text.match(TOKENS) ?? []).join(""));
  return bytesOf(before.includes("\r\n") ? text.replace(/\n/g, "\r\n") : text);
}

/** @param {string} json */
function indented(json) {
  let depth = 0;
  /** @param {number} by */
  const line = (by) => `\n${"  ".repeat(Math.min((depth += by), INDENTS_MAX))}`;
  const laidOut = (json.match(TOKENS) ?? []).map((token) => {
    if (token === "{" || token === "[") return token + line(1);
    if (token === "}" || token === "]") return line(-1) + token;
    return token === "," ? token + line(0) : token === ":" ? ": " : token;
  });
  return laidOut.join("");
}
