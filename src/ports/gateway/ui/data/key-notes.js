// What the editor says about a key: its size and age, its siblings, and the transaction or lock that holds it.

import { bytes, moment, quoted } from "../core/format.js";
import { keyArgument, valueText } from "../core/keys.js";
import { el } from "../parts/dom.js";
import { code, facts, link, note, notice } from "../parts/widgets.js";

/** The value of a lock of `gtstore lock` or the library: its holder, and a random number. */
const LOCK = /^(pid \d+ on .*), [0-9a-f]{32}$/;

/** @param {Version} version */
export const valueBlock = (version) => el("pre", { tabindex: 0 }, valueText(version));

/** @param {Version} version */
const describe = ({ bytes: size, wall_ms: written, expires_ms: until }) =>
  `${bytes(size)}, written ${moment(written)}${until === null ? "" : `, expires ${moment(until)}`}`;

/** @param {Place} place @param {Found} found
 * @param {((dot: string) => void) | null} keep Resolves siblings, if the user may write. */
export function summary({ keyspace, path }, { versions, version }, keep) {
  if (!versions.length) return note("There is no such key", keep ? " yet. Saving a value makes it." : ".");
  if (versions.length === 1) return note(describe(versions[0]), version && `, version ${version}`);
  const items = versions.map((it) => {
    const resolve = keep && el("button", { value: it.dot, click: () => keep(it.dot) }, "Resolve to this");
    return el("li", null, valueBlock(it), note(`${describe(it)}, dot ${it.dot}`), resolve);
  });
  const why = `This key has ${versions.length} siblings: each was written without knowledge of the others.`;
  const command = code(`gtstore resolve -k ${quoted(keyspace)} --keep DOT ${keyArgument(path)}`);
  const effect = keep && note("Resolving keeps one, and deletes the others for good. The same: ", command);
  return [notice("warn", why), effect, el("ul.siblings", null, items)];
}

/** @param {string} id */
export function heldBy(id) {
  const holder = link(`#/activity/transactions/${id}`, code(`${id.slice(0, 8)}…`));
  return notice("warn", "Held by ", holder, ", a prepared transaction. Writes are refused until it is decided.");
}

/** Who holds a key, if it is a lock.
 * @param {Found} found */
export const lockHolder = ({ versions: [only], version }) =>
  version && only?.expires_ms ? only.value?.match(LOCK)?.[1] : undefined;

/** @param {Found} found */
export function lockFacts(found) {
  const holder = lockHolder(found);
  if (!holder) return null;
  const lease = `until ${moment(found.versions[0].expires_ms ?? 0)}, unless it is renewed`;
  return [
    notice("info", "This key is a lock. Changing or deleting it takes the lock from its holder."),
    facts({ Holder: holder, "Fencing number": found.version, Lease: lease }),
  ];
}
