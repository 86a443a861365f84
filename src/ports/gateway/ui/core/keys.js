// Keys and values, which are bytes, in URLs and as text. A key's "path" is its bytes, percent-encoded.
// "Bytes" are a Uint8Array. "Letters" are a string with one character for each byte, to compare and to look up.

import { quoted } from "./format.js";

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** @param {string} letters One character for each byte. Unlike arrays, such strings can be compared and sorted. */
export const fromLetters = (letters) => Uint8Array.from(letters, (letter) => letter.charCodeAt(0));

/** @param {Uint8Array} data */
export const toLetters = (data) => Array.from(data, (byte) => String.fromCharCode(byte)).join("");

/** Null unless the bytes are UTF-8.
 * @param {Uint8Array} data */
export function utf8Text(data) {
  try {
    return UTF8.decode(data);
  } catch {
    return null;
  }
}

/** @param {string} text */
const fromBase64 = (text) => fromLetters(atob(text));

/** @param {number} byte */
const pair = (byte) => byte.toString(16).padStart(2, "0");

/** @param {string} letter */
export const hexEscape = (letter) => `\\x${pair(letter.charCodeAt(0))}`;

/** @param {Valued} valued */
export const valueBytes = ({ value, value_base64: base64 = "" }) =>
  value === undefined ? fromBase64(base64) : new TextEncoder().encode(value);

/** Hexadecimal pairs, up to a limit.
 * @param {Uint8Array} data */
export const hex = (data, most = 64) =>
  Array.from(data.subarray(0, most), pair).join(" ") + (data.length > most ? " …" : "");

/** @param {Valued} valued */
export const valueText = (valued) => valued.value ?? hex(valueBytes(valued));

/** @param {Keyed} keyed */
export function keyPath({ key, key_base64: base64 = "" }) {
  if (key !== undefined) return encodeURIComponent(key);
  return Array.from(fromBase64(base64), (byte) => `%${pair(byte)}`).join("");
}

/** One character for each byte, for comparisons: a key has many paths.
 * @param {string} path */
export const keyLetters = (path) =>
  path.replace(/%([0-9a-f]{2})/gi, (_, two) => String.fromCharCode(parseInt(two, 16)));

/** A key for display. Bytes that are not text appear as \xNN.
 * @param {string} path */
export function keyText(path) {
  try {
    return decodeURIComponent(path);
  } catch {
    return keyLetters(path).replace(/[^ -~]/g, hexEscape);
  }
}

/** A query without its empty parameters.
 * @param {Record<string, Maybe<string>>} params */
export function queryOf(params) {
  const pairs = Object.entries(params).map(([name, value]) => value && `${name}=${encodeURIComponent(value)}`);
  return pairs.filter(Boolean).join("&");
}

/** The URL of a key under a route such as `kv/`. The key goes into the query, because browsers take `.` and `..` out
 * of paths, however they are encoded.
 * @param {string} route @param {Place} place @param {Record<string, Maybe<string>>} [params] */
export const keyRoute = (route, { keyspace, path }, params) =>
  `/v1/${route}?key=${path.replace(/[&+#]/g, encodeURIComponent)}&${queryOf({ keyspace, ...params })}`;

/** The page's address of a key, or with an empty path of its keyspace.
 * @param {Place} place @param {Keyed} [prefix] */
export const keyAddress = ({ keyspace, path }, prefix) =>
  `#/data/keys${path && `/${path}`}?${queryOf({ keyspace, prefix: prefix?.key, prefix_base64: prefix?.key_base64 })}`;

/** A key as the last words of a `gtstore` command, or as the value of an `option`.
 * @param {string} path */
export function keyArgument(path, option = "") {
  const [text, letters] = [keyText(path), keyLetters(path)];
  const isPlain = keyLetters(encodeURIComponent(text)) === letters && !/\p{Cc}/u.test(text);
  const word = isPlain ? text : letters.replace(/[^ -~]|\\/g, hexEscape);
  return [!isPlain && "--escaped", option || (word.startsWith("-") && "--"), quoted(word)].filter(Boolean).join(" ");
}
