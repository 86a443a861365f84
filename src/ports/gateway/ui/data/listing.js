// Lists and describes keys. Here a key is a string with one character for each byte, as `keyLetters` makes it.

import { ask, get, Refusal, refusalOf } from "../core/api.js";
import { fromLetters, keyText, queryOf, utf8Text } from "../core/keys.js";

/** @typedef {{keyspace: string, prefix: string}} Scope */
/** `bytes` is a guess unless it `isMeasured`.
 * @typedef {{key: string, bytes: number, isMeasured: boolean, versions: number}} Listed */
/** A key's details. If they could not be read, `detail` has the reason and the other fields are missing.
 * @typedef {{type?: string, total_bytes?: number, expires_ms?: number | null, detail?: string}} Details */

export const PAGE_KEYS = 1000;
/** Keys and values in one request. JSON makes at most six times as much of them, and a body has at most 2 MiB. */
const BATCH_BYTES = 256 << 10;
const BATCH_KEYS = 250;
const RETRY_MS = [250, 750, 2000, 3000, 4000];
const PRINTABLE = /^[ -~]*$/;

/** A text's UTF-8 bytes, with one character for each. Throws if the text has an unpaired surrogate.
 * @param {string} text */
export const fromText = (text) => (PRINTABLE.test(text) ? text : unescape(encodeURIComponent(text)));

/** Null unless the bytes are UTF-8.
 * @param {string} bytes */
export const toText = (bytes) => (PRINTABLE.test(bytes) ? bytes : utf8Text(fromLetters(bytes)));

/** The bytes in a field of the API, or in its twin for base64.
 * @param {any} object */
export const fromField = (object, name = "key") =>
  object[name] === undefined ? atob(object[`${name}_base64`] ?? "") : fromText(object[name]);

/** @param {string} bytes @returns {Record<string, string>} */
export function toField(bytes, name = "key") {
  const text = toText(bytes);
  return text === null ? { [`${name}_base64`]: btoa(bytes) } : { [name]: text };
}

/** @param {string} key */
export const pathOf = (key) =>
  key.replace(/[^\w.~-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);

/** @param {string} key */
export const shown = (key) => keyText(pathOf(key));

/** Repeats a request for ten seconds while it is refused for the moment, as at a user's rate limit or in an election.
 * @template T @param {() => Promise<T>} request @param {AbortSignal} signal */
export async function insist(request, signal) {
  for (const ms of RETRY_MS) {
    try {
      return await request();
    } catch (error) {
      if (!isPassing(refusalOf(error))) throw error;
      await new Promise((resume) => setTimeout(resume, ms));
      if (signal.aborted) throw error;
    }
  }
  return request();
}

/** @param {{status: number, code: string}} refusal */
const isPassing = ({ status, code }) => [429, 503].includes(status) && !code.endsWith("_full");

/** @param {Scope} scope @param {string} cursor
 * @returns {Promise<{keys: Listed[], doubtful: Listed[], next: string | null, scanned: number, gap: string | null}>} */
export async function listPage({ keyspace, prefix }, cursor, limit = PAGE_KEYS) {
  const page = await get(`/v1/keys?prefix=${pathOf(prefix)}&limit=${limit}&${queryOf({ keyspace, cursor })}`);
  /** @param {any} row */
  const listed = (row) => ({
    key: fromField(row),
    bytes: row.total_bytes ?? row.bytes ?? 0,
    isMeasured: Boolean(row.bytes_exact),
    versions: row.versions ?? 0,
  });
  return { ...page, keys: page.keys.map(listed), doubtful: page.doubtful.map(listed) };
}

/** Every key that may exist, in batches, until the task is stopped. Throws if keys may be missing.
 * @param {Scope} scope @param {import("./task.js").Task} task */
export async function* everyKey(scope, task) {
  let cursor = "";
  do {
    const { keys, doubtful, next, scanned, gap } = await insist(() => listPage(scope, cursor), task.signal);
    if (gap) throw new Refusal(503, gap);
    for (const batch of batches(keys.concat(doubtful))) {
      task.check();
      yield batch;
    }
    task.advance(scanned);
    cursor = next ?? "";
    if (cursor) task.check();
  } while (cursor);
}

/** Splits rows so that each part fits a request. A large value is alone.
 * @template {{key: string, bytes: number}} Row @param {Row[]} rows */
export function* batches(rows) {
  let [start, weight] = [0, 0];
  for (const [at, { key, bytes }] of rows.entries()) {
    weight += key.length + bytes;
    if (at === start || (at - start < BATCH_KEYS && weight <= BATCH_BYTES)) continue;
    yield rows.slice(start, at);
    [start, weight] = [at, key.length + bytes];
  }
  if (rows.length) yield rows.slice(start);
}

/** @param {string} keyspace @param {Listed[]} batch @returns {Promise<Details[]>} */
export async function describe(keyspace, batch) {
  const body = JSON.stringify({ keys: batch.map(({ key }) => toField(key)) });
  return (await ask("POST", `/v1/keys/details?${queryOf({ keyspace })}`, { body })).keys;
}

/** The results of `/v1/batch`. Operations that are refused for the moment are repeated, and it throws if that lasts.
 * @param {string} keyspace @param {object[]} operations @param {AbortSignal} signal */
export async function runBatch(keyspace, operations, signal) {
  /** @type {any[]} */
  const results = [];
  await insist(async () => {
    const open = [...operations.keys()].filter((at) => !results[at] || isPassing(results[at]));
    if (!open.length) return;
    const body = JSON.stringify({ operations: open.map((at) => operations[at]) });
    const answer = await ask("POST", `/v1/batch?${queryOf({ keyspace, timeout_ms: "3500" })}`, { body });
    open.forEach((at, place) => (results[at] = answer.results[place]));
    const refused = results.find(isPassing);
    if (refused) throw new Refusal(503, refused.detail);
  }, signal);
  return results;
}
