// The server's health check in signs and words. Every view shows the cluster's and a node's state through these.

import { bytes, capital, nodeName, UNKNOWN, withNames } from "../core/format.js";
import { known } from "../core/poll.js";
import { hasRole } from "../core/rights.js";
import { el } from "./dom.js";
import { badge, code, empty, link, meter, note } from "./widgets.js";

/** The states of the cluster, a node or a manager that are no warning.
 * @type {Record<string, Level>} */
const LEVELS = { healthy: "good", up: "good", acting: "good", standby: "good", unavailable: "bad", down: "bad" };
/** The share of a disk from which its bar warns. */
const DISK_WARNING = 0.9;

/** The view that shows more about a kind of finding.
 * @type {[string[], string, string][]} */
const DETAILS = [
  [["split", "manager_cut_off", "distance"], "cluster/network", "Show the network"],
  [["short", "lost", "no_quorum", "no_majority", "shared_hosts", "few_hosts"], "cluster/ring", "Show the ring"],
  [["hints", "hints_dropped", "given_up", "copies_stuck"], "cluster/transfers", "Show transfers"],
  [["manager", "manager_disk", "standby", "sealed"], "cluster/nodes", "Show the managers"],
];
/** The page that mends a kind of finding, its button, and the role that it needs.
 * @type {[string[], string, string, string][]} */
const REMEDIES = [
  [["damaged", "hints_dropped", "unreaped"], "cluster/transfers?do=repair", "Repair", "cluster"],
  [["in_doubt"], "activity/transactions", "Decide", "transactions"],
  [["certificate"], "access/certificates", "Renew", "admin"],
];
/** So many dead nodes get a button each. */
const REPLACE_BUTTONS_MAX = 3;

/** @param {string} state */
export const levelOf = (state) => LEVELS[state] ?? "warn";

/** @param {number} id */
export const memberOf = (id) => known.health?.members.find((member) => member.id === id);

/** @param {number} id */
export const nodeLabel = (id) => `Node ${nodeName(id)}`;

/** @param {number} id */
export const nodeLink = (id) => link(`#/cluster/nodes/${id}`, nodeLabel(id));

/** @param {number} id */
export function nodeState(id) {
  const member = memberOf(id);
  if (!member) return badge("info", "unknown");
  const { state, membership } = member;
  const change = membership === "lost" ? "evicted" : membership;
  return badge(levelOf(state), membership === "normal" ? state : `${state}, ${change}`);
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
  return meter(Math.round(diskShare(disk) * 100), 100, words, diskShare(disk) >= DISK_WARNING ? "warn" : "plain");
}

export const noNodes = () => empty("No node has joined yet.", "Start one with ", code("gtstore-storage"), ".");

/** @param {number} id */
export const isReplaceable = (id) =>
  hasRole("cluster") && memberOf(id)?.state === "down" && memberOf(id)?.membership !== "lost";

/** The buttons that mend findings with the same advice.
 * @param {Finding[]} alike */
function remedies(alike) {
  /** @param {string} path @param {string} words */
  const remedy = (path, words) => el("a.button.remedy", { href: `#/${path}` }, words);
  const [{ kind }] = alike;
  const dead = alike.flatMap(({ node }) => (node && isReplaceable(node) ? [node] : []));
  if (kind === "node") {
    const first = dead.slice(0, REPLACE_BUTTONS_MAX);
    return first.map((id) => remedy(`cluster/nodes/${id}?do=replace`, `Replace node ${nodeName(id)}`));
  }
  const offered = REMEDIES.filter(([kinds, , , role]) => kinds.includes(kind) && hasRole(role));
  // No repair reaches a node that is down.
  const helpful = offered.filter(([, , words]) => words !== "Repair" || dead.length < alike.length);
  return helpful.map(([, path, words]) => remedy(path, words));
}

/** Findings, grouped by their remedy. One that `verdict` quotes is not repeated.
 * @param {Finding[]} findings */
export function findingList(findings, verdict = "") {
  const items = [...new Set(findings.map(({ advice }) => advice))].map((advice) => {
    const alike = findings.filter((finding) => finding.advice === advice);
    const [{ kind, node }] = alike;
    const ofOne = node && alike.length === 1 && [`cluster/nodes/${node}`, `Show node ${nodeName(node)}`];
    const ofNodes = ofOne || ["cluster/nodes", "Show nodes"];
    const [path, words] = DETAILS.find(([kinds]) => kinds.includes(kind))?.slice(1) ?? (node ? ofNodes : []);
    const more = path && location.hash !== `#/${path}` && el("a.button", { href: `#/${path}` }, words);
    const texts = alike
      .map(({ text }) => withNames(text))
      .filter((text) => !verdict.includes(text.slice(1)))
      .map((text) => `${capital(text)}.`);
    const buttons = el("div.buttons", null, more, remedies(alike));
    return el("li", null, el("div", null, texts.length ? [texts.join(" "), note(advice)] : advice), buttons);
  });
  return el("ul.findings", null, items);
}
