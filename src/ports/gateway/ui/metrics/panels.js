// The charts of Metrics, and the series that each draws.

import { bytes, count, latency, nodeName, percent, rate } from "../core/format.js";
import { nodeColour } from "../parts/palette.js";

/** @typedef {import("../parts/chart.js").Line} Line */
/** `all` says how the nodes add up. A panel with `only` is not drawn for one node.
 * @typedef {object} Panel
 * @property {string} title @property {string} [all] @property {"cluster" | "keyspace"} [only]
 * @property {import("../parts/chart.js").Look} look @property {(steps: Steps) => Line[]} lines */

const RATE = { format: rate };
const BYTES = { format: bytes, isBinary: true };
const TIME = { all: "slowest node", look: { format: latency, isLog: true } };
const SUM = "sum of all nodes";

/** @param {Record<string, string>} labels By the name of the series. @returns {Panel["lines"]} */
const named = (labels, colours = ["accent", "writes", "node-3"]) => (steps) =>
  Object.entries(labels).map(([name, label], at) => ({
    label,
    colour: colours[at],
    values: steps.series[name],
    isFilled: at === 0,
    isDashed: at === 1,
  }));

/** @param {string} kind @param {string} colour */
const quantiles = (kind, colour) => named({ [`${kind}_p99_us`]: "p99", [`${kind}_p50_us`]: "p50" }, [colour, colour]);

/** @param {"keys" | "bytes"} what @returns {Panel["lines"]} */
const byKeyspace = (what) => (steps) =>
  Object.keys(steps.keyspaces)
    .sort()
    .map((label, at) => ({ label, colour: nodeColour(at + 1), values: steps.keyspaces[label][what] }));

/** A line for each node. A large cluster sends none, and has its extremes drawn.
 * @param {Steps} steps */
function byNode(steps) {
  const each = Object.entries(steps.nodes).filter(([, values]) => values.some((value) => value !== null));
  if (!each.length) return named({ busiest_node: "Busiest node", idlest_node: "Idlest node" })(steps);
  return each.map(([id, values]) => ({
    label: `Node ${nodeName(id)}`,
    colour: nodeColour(+id),
    values,
    isDashed: +id % 2 < 1,
  }));
}

const ERRORS = { failed: "Failed", overloaded: "Overload", redis_errors: "Redis errors" };
const PROTOCOLS = { native_requests: "Native", http_requests: "HTTP", redis_commands: "Redis" };
const CONNECTIONS = { native_connections: "Native", http_connections: "HTTP", redis_connections: "Redis" };
const STRONG = { transactions: "Transactions", transactions_aborted: "Aborted", elections: "Elections" };

/** @type {Panel[]} */
export const PANELS = [
  { title: "Requests a second", look: RATE, lines: named({ reads: "Reads", writes: "Writes" }) },
  { title: "Errors a second", look: RATE, lines: named(ERRORS, ["bad", "node-2", "node-9"]) },
  { title: "Read latency", ...TIME, lines: quantiles("read", "accent") },
  { title: "Write latency", ...TIME, lines: quantiles("write", "writes") },
  { title: "Requests a second, by protocol", look: RATE, lines: named(PROTOCOLS) },
  { title: "Requests a second, by node", only: "cluster", look: RATE, lines: byNode },
  { title: "CPU", all: SUM, look: { format: percent }, lines: named({ cpu_percent: "Of one core" }) },
  { title: "Memory", all: SUM, look: BYTES, lines: named({ resident_bytes: "Resident" }) },
  { title: "Disk", all: SUM, look: BYTES, lines: named({ log_bytes: "Log" }) },
  { title: "Disk syncs", ...TIME, lines: quantiles("sync", "node-3") },
  { title: "Data by keyspace", all: "one copy", only: "keyspace", look: BYTES, lines: byKeyspace("bytes") },
  { title: "Keys by keyspace", only: "keyspace", look: { format: count }, lines: byKeyspace("keys") },
  { title: "Network, a second", all: SUM, look: BYTES, lines: named({ received_bytes: "In", sent_bytes: "Out" }) },
  { title: "Connections", all: SUM, look: { format: count }, lines: named(CONNECTIONS) },
  { title: "Hints", all: SUM, look: BYTES, lines: named({ hint_bytes: "Held for other nodes" }, ["node-2"]) },
  { title: "Transactions and elections a second", look: RATE, lines: named(STRONG) },
];
