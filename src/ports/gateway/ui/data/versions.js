// Reads a key, and writes it with the causal context of the versions that the user has seen.

import { nodePhrase } from "../core/format.js";
import { ask, get, refusalOf } from "../core/api.js";
import { clusterNow } from "../core/clock.js";
import { keyRoute } from "../core/keys.js";

/** A change of a key. `base` is the `identity` that the user has seen. Without a body it is a delete.
 * @typedef {{base: string, body?: BodyInit, ttl?: string}} Change */

/** @param {Place} place @returns {Promise<Found>} */
export const read = (place) => get(keyRoute("siblings/", place));

/** A strong key's version, or the dots of an eventual key's siblings.
 * @param {Found} found */
export const identity = ({ version, versions }) => version ?? versions.map(({ dot }) => dot).join(" ");

/** Seconds until a value expires; "" if it never does.
 * @param {Version} version */
export const secondsLeft = ({ expires_ms: until }) =>
  until === null ? "" : `${Math.max(Math.ceil((until - clusterNow()) / 1000), 1)}`;

/** Says what was done, or returns "" if the key is found to have changed. Only in a strong keyspace is the context a
 * condition. In an eventual one, a write that comes between the read and this one is concurrent with it.
 * @param {Place} place @param {Change} change */
export async function writeIfUnchanged(place, { base, body, ttl }) {
  const found = await read(place);
  if (identity(found) !== base) return "";
  const headers = found.context ? { "X-GTStore-Context": found.context } : undefined;
  const [method, word] = body === undefined ? ["DELETE", "Deleted"] : ["PUT", "Stored"];
  try {
    const by = await ask(method, keyRoute("kv/", place, { ttl }), { body, headers });
    const coordinator = nodePhrase(by.coordinator);
    return `${word} by ${coordinator}: ${by.answered} of ${by.replicas} copies confirmed, ${by.needed} needed.`;
  } catch (error) {
    if (refusalOf(error).status === 412) return "";
    throw error;
  }
}
