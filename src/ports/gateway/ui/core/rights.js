// What the user may do, so that nothing else is offered. The server checks every request all the same.

import { keyLetters, keyPath } from "./keys.js";
import { known } from "./poll.js";

/** @param {string} role */
export const hasRole = (role) => known.about?.rights.roles.includes(role) ?? false;

/** The user's patterns that apply to a keyspace.
 * @param {"read" | "write"} right @param {string} keyspace */
export const patterns = (right, keyspace) =>
  (known.about?.rights[right] ?? []).filter((pattern) => (pattern.keyspace ?? keyspace) === keyspace);

/** @param {Pattern} pattern @param {string} path */
function covers(pattern, path) {
  const [own, key] = [keyLetters(keyPath(pattern)), keyLetters(path)];
  return pattern.prefix ? key.startsWith(own) : key === own;
}

/** @param {"read" | "write"} right @param {Place} place */
export const may = (right, { keyspace, path }) => patterns(right, keyspace).some((pattern) => covers(pattern, path));

/** Whether the user may list the keys that begin with a path.
 * @param {Place} prefix */
export const mayList = ({ keyspace, path }) =>
  patterns("read", keyspace).some((pattern) => pattern.prefix && covers(pattern, path));

/** The keyspaces in which the user may read anything. */
export const readableKeyspaces = () => (known.keyspaces ?? []).filter(({ name }) => patterns("read", name).length);
