// Which prepared transaction holds a key. The health check lists them for users with the role `transactions`.

import { keyLetters, keyPath } from "../core/keys.js";
import { known } from "../core/poll.js";

/** The transactions' ids by the `keyLetters` of their keys.
 * @param {string} keyspace */
export function holdersIn(keyspace) {
  /** @type {Map<string, string>} */
  const holders = new Map();
  for (const { id, keys } of known.health?.prepared ?? []) {
    for (const held of keys) if (held.keyspace === keyspace) holders.set(keyLetters(keyPath(held)), id);
  }
  return holders;
}
