// The server's health check in signs and words. Every view shows the cluster's and a node's state through these.

import { bytes, nodeName, nodePhrase, seconds, UNKNOWN } from "../core/format.js";
import { known } from "../core/poll.js";
import { hasRole } from "../core/rights.js";
import { badge, code, empty, link, meter } from "./widgets.js";

/** The states of the cluster, a node or a manager that are no warning.
 * @type {Record<string, Level>} */
const LEVELS = { healthy: "good", up: "good", acting: "good", standby: "good", unavailable: "bad", down: "bad" };
/** The share of a limit from which a bar warns. */
export const NEAR_LIMIT = 0.9;

/** @param {string} state */
export const levelOf = (state) => LEVELS[state] ?? "warn";

/** @param {number} id */
export const memberOf = (id) => known.health?.members.find((member) => member.id === id);

/** A node as a heading or a cell: its name, or else "Node 2".
 * @param {number} id */
export const nodeLabel = (id) => (nodeName(id) === memberOf(id)?.name ? nodeName(id) : nodePhrase(id, "Node"));

/** Compares two nodes' ids by the nodes' names.
 * @param {number} one @param {number} other */
export const byName = (one, other) => nodeLabel(one).localeCompare(nodeLabel(other), "en", { numeric: true });

/** @param {number} id */
export const nodeLink = (id) => link(`#/cluster/nodes/${id}`, nodeLabel(id));

/** A node's state. Where there is room, it says for how long the node has been down.
 * @param {number} id */
export function nodeState(id, hasRoom = true) {
  const member = memberOf(id);
  if (!member) return badge("info", "unknown");
  const { state, membership } = member;
  const change = membership === "lost" ? "evicted" : membership;
  const words = `${state}${hasRoom ? downFor(id) : ""}`;
  return badge(levelOf(state), membership === "normal" ? words : `${words}, ${change}`);
}

/** Each member, with its figures and its disk where those are known.
 * @param {Partial<Subjects>} subjects */
export const machines = ({ health, nodes, usage }) =>
  (health?.members ?? []).map((member) => ({
    ...member,
    row: nodes?.nodes.find(({ id }) => id === member.id),
    disk: usage?.nodes.find(({ id }) => id === member.id),
  }));

/** The nodes whose copies are not counted in the keyspaces' keys and sizes, which are then estimates. */
export const uncounted = () => known.usage?.silent ?? [];

/** Marks a keyspace's keys or size while that is an estimate.
 * @param {string} figure */
export const estimated = (figure) => (uncounted().length && figure !== UNKNOWN ? `≈\u00a0${figure}` : figure);

/** The share of a disk that is used, by any program.
 * @param {Disk} disk */
export const diskShare = ({ disk_free_bytes: free, disk_size_bytes: size }) => (size ? 1 - (free ?? 0) / size : 0);

/** @param {Maybe<Disk>} disk */
export function diskMeter(disk) {
  if (!disk?.disk_size_bytes) return UNKNOWN;
  const words = `${bytes(disk.disk_free_bytes)} free of ${bytes(disk.disk_size_bytes)}`;
  return meter(Math.round(diskShare(disk) * 100), 100, words, diskShare(disk) >= NEAR_LIMIT ? "warn" : "plain");
}

export const noNodes = () => empty("No node has joined yet.", "Start one with ", code("gtstore-storage"), ".");

/** @param {number} id */
export const isReplaceable = (id) =>
  hasRole("cluster") && memberOf(id)?.state === "down" && memberOf(id)?.membership !== "lost";

/** How long a node has been down, as " for 2 min"; "" if it is not down, or nobody knows since when.
 * @param {number} id */
export function downFor(id) {
  const time = memberOf(id)?.down_seconds ?? null;
  if (time === null) return "";
  // Rounded down, so that it agrees with the more exact time in the server's sentence.
  const unit = time >= 2 * 86400 ? 86400 : [3600, 60].find((it) => time >= it);
  return `\u00a0for\u00a0${unit ? seconds(time - (time % unit)) : `${time}\u00a0s`}`;
}
