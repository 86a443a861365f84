// Reads the JSON Lines of `gtstore export`, by the rules of src/cli/files/formats/json/. It sends no request.

import { fromText } from "./listing.js";

/** One line: a `value`, or a `slice` of a collection. Each element is some words, in the order of the file.
 * @typedef {{type: string, offset: number, more: boolean, elements: string[][]}} Slice
 * @typedef {{expires_ms?: number, ttl_ms?: number}} Expiry
 * @typedef {{key: string, value: string, slice?: Slice, expiry: Expiry, unused: string[]}} FileRecord */

const KEY_BYTES_MAX = 1024;
const VALUE_BYTES_MAX = 1 << 20;
const LINE_LENGTH_MAX = 8 << 20;
const CHUNK_BYTES = 256 << 10;
/** The highest number that is still an expiry for Redis, whose times have 63 bits. */
const EXPIRY_MS_MAX = 2 ** 63 - 1024;
/** The first field that a record has counts. */
const EXPIRY_UNITS_MS = { expires_ms: 1, expireat: 1000, ttl_ms: 1, pttl: 1, ttl: 1000 };
const STREAM_WORDS = new Map([["ids", 4], ["group", 4], ["consumer", 3], ["pending", 6]]);
const SCORE = /^[+-]?((\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?|inf(inity)?)$/i;
/** Whether some words are an element, by type.
 * @type {Record<string, (words: string[]) => boolean>} */
const FORMS = {
  hash: (words) => words.length === 2 || (words.length === 3 && /^\d+$/.test(words[2])),
  list: () => true,
  set: () => true,
  zset: (words) => words.length === 2 && SCORE.test(words[1]),
  stream: ({ 0: first, length }) =>
    STREAM_WORDS.get(first) === length || (/^\d+-\d+$/.test(first) && length > 1 && length % 2 === 1),
};
export const OTHER_FORMATS = "gtstore import also reads CSV, dumps, other encodings and compressed files";

/** @param {string} why @returns {never} */
function refuse(why) {
  throw new Error(why);
}

/** @template T @param {() => T} read @param {string} why */
function orRefuse(read, why) {
  try {
    return read();
  } catch {
    return refuse(why);
  }
}

/** The lines that are not blank, with their numbers and the share of the file before them.
 * @param {Blob} file */
export async function* linesOf(file) {
  const mark = new Uint8Array(await file.slice(0, 2).arrayBuffer()).join();
  const decoder = new TextDecoder({ "255,254": "utf-16le", "254,255": "utf-16be" }[mark] ?? "utf-8", { fatal: true });
  let [rest, number] = ["", 0];
  for (let at = 0; at < file.size; at += CHUNK_BYTES) {
    const [chunk, stream] = [await file.slice(at, at + CHUNK_BYTES).arrayBuffer(), at + CHUNK_BYTES < file.size];
    const text = orRefuse(() => decoder.decode(chunk, { stream }), `the file is not UTF-8 text; ${OTHER_FORMATS}`);
    const lines = (rest + text).split("\n");
    rest = (stream && lines.pop()) || "";
    // This also trims the byte order marks of files that were joined.
    const numbered = lines.map((line) => ({ text: line.trim(), line: ++number }));
    yield { lines: numbered.filter((it) => it.text && it.text !== "\x1a"), share: at / file.size };
    if (rest.length > LINE_LENGTH_MAX) refuse(`line ${number + 1} has more than 8 MiB; ${OTHER_FORMATS}`);
  }
}

/** The elements of a valid array, or the names and values of an object, as text without white space. `JSON.parse` would
 * round numbers, reorder members and hide repeated ones.
 * @param {string} json */
function partsOf(json) {
  const parts = [""];
  for (let at = 1, depth = 0; at < json.length - 1; at++) {
    const [start, letter] = [at, json[at]];
    if (letter === '"') while (json[++at] !== '"') at += Number(json[at] === "\\");
    depth += Number("[{".includes(letter)) - Number("]}".includes(letter));
    if (!depth && ",:".includes(letter)) parts.push("");
    else if (letter > " ") parts[parts.length - 1] += json.slice(start, at + 1);
  }
  return parts.filter(Boolean);
}

/** A string's bytes, or else those of the JSON itself.
 * @param {string} json */
const stored = (json) => orRefuse(() => fromText(json[0] === '"' ? JSON.parse(json) : json), "a string is not Unicode");

/** @param {string} json */
const decoded = (json) => orRefuse(() => atob(stored(json)), `${json.slice(0, 20)} is not base64`);

/** Throws with the reason if the line is no record.
 * @param {string} text @returns {FileRecord} */
export function parseRecord(text) {
  orRefuse(() => JSON.parse(text), "not JSON");
  if (text[0] !== "{") refuse("not a JSON object");
  const [parts, fields] = [partsOf(text), new Map()];
  for (let at = 0; at < parts.length; at += 2) {
    const name = JSON.parse(parts[at]).toLowerCase();
    if (fields.has(name)) refuse(`"${name}" is there twice`);
    fields.set(name, parts[at + 1]);
  }
  /** @param {string} name @returns {string} */
  function take(name) {
    const json = fields.get(name);
    return fields.delete(name) && json !== "null" ? json : "";
  }
  const [key, value] = ["key", "value"].map((name) => {
    const [plain, base64] = [take(name), take(`${name}_base64`)];
    if (plain && base64) refuse(`both "${name}" and "${name}_base64"`);
    return plain ? stored(plain) : base64 ? decoded(base64) : undefined;
  });
  if (!key) refuse('"key" is missing or empty');
  if (key.length > KEY_BYTES_MAX) refuse(`the key is longer than ${KEY_BYTES_MAX} bytes`);
  if (value && value.length > VALUE_BYTES_MAX) refuse("the value is longer than 1 MiB");
  const slice = value === undefined ? sliceOf(take) : undefined;
  return { key, value: value ?? "", slice, expiry: expiryOf(take), unused: [...fields.keys()] };
}

/** @param {(name: string) => string} take @returns {Expiry} */
function expiryOf(take) {
  for (const [name, unitMs] of Object.entries(EXPIRY_UNITS_MS)) {
    const text = stored(take(name)).trim();
    if (!text) continue;
    const [number, isOwn] = [Number(text), name === "expires_ms"];
    if (!Number.isFinite(number) || (isOwn && !/^\d+$/.test(text))) refuse(`"${name}" is no time`);
    if (isOwn && number >= 1e9 && number < 1e11) refuse('"expires_ms" seems to be in seconds');
    if (name === "expireat" && number >= 1e12 && number < 1e13) refuse('"expireat" seems to be in milliseconds');
    const ms = Math.min(Math.max(Math.round(number * unitMs), 1), EXPIRY_MS_MAX);
    if (isOwn || number > 0) return name.startsWith("expire") ? { expires_ms: ms } : { ttl_ms: ms };
  }
  return {};
}

/** @param {(name: string) => string} take @returns {Slice} */
function sliceOf(take) {
  const [type, list, offset, more] = [stored(take("type")), take("elements"), take("offset"), take("more")];
  if (!type || !list) refuse('"value" is missing or null');
  if (!Object.keys(FORMS).includes(type)) refuse('"type" is not hash, list, set, zset or stream');
  if (!/^\d*$/.test(offset)) refuse('"offset" is not a count');
  if (!["", "true", "false"].includes(more)) refuse('"more" is neither true nor false');
  if (list[0] !== "[" || list === "[]") refuse('"elements" is empty, or no array');
  const elements = partsOf(list).map((json, at) => {
    const wrong = () => refuse(`element ${at + 1} is not one of a ${type}`);
    const parts = type === "list" || type === "set" ? [json] : json[0] === "[" ? partsOf(json) : wrong();
    const words = parts.map((part) => {
      const [, base64] = /^\{"base64":("[^"]*")\}$/.exec(part) ?? [];
      return base64 ? decoded(base64) : /^["\d-]/.test(part) ? stored(part) : wrong();
    });
    if (words.join("").length > VALUE_BYTES_MAX) refuse(`element ${at + 1} is longer than 1 MiB`);
    return FORMS[type](words) ? words : wrong();
  });
  return { type, offset: Number(offset), more: more === "true", elements };
}
