// Nodes: a row for each node, the actions on the cluster as a whole, the managers and the upgrade.

import { remember } from "../core/address.js";
import { bytes, count, latency, nodes as named, percent, rate, seconds, span, UNKNOWN } from "../core/format.js";
import { known } from "../core/poll.js";
import { hasRole } from "../core/rights.js";
import { el, update, VERBATIM } from "../parts/dom.js";
import {
  diskMeter, diskShare, machines, NEAR_LIMIT, nodeLabel, nodeLink, nodeState, noNodes,
} from "../parts/health.js";
import { table } from "../parts/table.js";
import { button, card, empty, note, notice } from "../parts/widgets.js";
import { balance, join, repair } from "./actions.js";
import { add, waitingNodes } from "./add.js";
import { node } from "./node.js";
import { actionButton } from "./outcome.js";
import { stagedNotice } from "./plan.js";
import { managersCard, upgradeCard, versionOf } from "./upgrade.js";

/** @typedef {ReturnType<typeof machines>[0]} Machine */

/** With more nodes than this the list has a filter and an order, and shows this many at first. */
const ROWS = 12;
/** The highest comes first. Equal nodes stay in the order of their names.
 * @type {Record<string, (machine: Machine) => Maybe<number>>} */
const ORDERS = {
  trouble: ({ id, state, membership }) =>
    state !== "up" ? 2 : Number(membership !== "normal" || known.health?.findings.some(({ node }) => node === id)),
  name: () => 0,
  requests: ({ row }) => row?.ops_per_second,
  p99: ({ row }) => row?.p99_us,
  CPU: ({ row }) => row?.cpu_percent,
  memory: ({ row }) => row?.process?.resident_bytes,
  disk: ({ disk }) => disk && diskShare(disk),
  hints: ({ row }) => row?.hint_bytes,
};

/** @param {Page} page */
export function nodes(page) {
  if (page.path) return node(page);
  const [notices, tally, below, list] = [el("div.stack"), note(), el("div.columns"), nodeList(page.query)];
  const adding = actionButton("Add a node", add, ".main");
  const actions = [actionButton("Repair", repair), actionButton("Balance", balance), adding];
  const aside = el("div.buttons", null, tally, hasRole("cluster") && actions);
  page.root.append(notices, card("Nodes", aside, list.node), below);

  page.follow(["health", "nodes", "usage", "upgrade"], ({ health, upgrade }) => {
    if (!health) return;
    const states = health.members.map(({ state }) => state);
    const counts = [...new Set(states)].map((state) => `${states.filter((it) => it === state).length} ${state}`);
    update(tally, counts.join(", "));
    update(notices, stagedNotice(health) || waitingNotice());
    list.draw();
    update(below, health.managers.length > 0 && managersCard(health.managers), upgrade && upgradeCard(upgrade));
  });
}

function waitingNotice(ids = waitingNodes()) {
  const admit = hasRole("cluster") && el("div.buttons", null, actionButton("Join", () => join(waitingNodes())));
  return ids.length > 0 && notice("info", `Waiting to join: ${named(ids)}.`, admit);
}

/** @param {URLSearchParams} query */
function nodeList(query) {
  const label = "Name, zone, state or version";
  const filter = el("input", { ...VERBATIM, type: "search", "aria-label": label, placeholder: label });
  filter.value = query.get("filter") ?? "";
  const by = query.get("by");
  const options = Object.keys(ORDERS).map((value) => el("option", { value, selected: value === by }, `By ${value}`));
  const order = el("select", { "aria-label": "Order" }, options);
  const [tools, rows] = [el("div.inline", { hidden: true, input: choose }, filter, order), el("div.machines")];
  const more = button("", showAll);
  let shownMax = ROWS;
  more.hidden = true;

  function choose() {
    remember({ filter: filter.value, by: order.value });
    draw();
  }

  function showAll() {
    shownMax = Infinity;
    draw();
  }

  function draw() {
    const [all, wanted, rank] = [machines(known), filter.value.trim().toLowerCase(), ORDERS[order.value]];
    const found = all.filter(({ id, state, membership, row }) =>
      [nodeLabel(id), state, membership, row?.addr, row?.zone, versionOf(id)].join(" ").toLowerCase().includes(wanted),
    );
    if (all.length > ROWS || wanted) tools.hidden = false;
    if (!tools.hidden) found.sort((one, other) => (rank(other) ?? -1) - (rank(one) ?? -1));
    [more.hidden, more.textContent] = [found.length <= shownMax, `Show all ${found.length} nodes`];
    const none = all.length ? empty("No node matches.") : noNodes();
    update(rows, found.length ? nodeTable(found.slice(0, shownMax)) : none);
  }
  return { node: el("div.stack", null, tools, rows, more), draw };
}

/** @param {Machine} machine */
function nameCell({ id, row, weight }) {
  const details = [row?.addr, row?.zone && `zone ${row.zone}`, (weight ?? 100) !== 100 && `weight ${weight}`];
  return el("span.named", null, nodeLink(id), el("small", null, details.filter(Boolean).join(", ")));
}

/** Marks a figure that a finding of one of these kinds is about.
 * @param {number} id @param {string[]} kinds @param {string} text */
const flagged = (id, kinds, text) =>
  known.health?.findings.some((it) => it.node === id && kinds.includes(it.kind)) ? el("mark", null, text) : text;

/** @param {Machine} machine */
const cpuCell = ({ row }) =>
  (row?.cpu_percent ?? 0) >= 100 * NEAR_LIMIT ? el("mark", null, percent(row?.cpu_percent)) : percent(row?.cpu_percent);

/** @param {Machine} machine */
const memoryCell = ({ id, row }) => flagged(id, ["memory", "memory_low"], bytes(row?.process?.resident_bytes));

/** @param {Machine[]} all */
const nodeTable = (all) =>
  table("Nodes", all, [
    { head: "Node", kind: "wide", cell: nameCell },
    { head: "State", kind: "wide", cell: ({ id }) => nodeState(id) },
    { head: "Version", cell: ({ id }) => versionOf(id) },
    { head: "Uptime", kind: "number", cell: ({ row }) => span(row?.uptime_ms) },
    { head: "Requests/s", kind: "number", cell: ({ row }) => rate(row?.ops_per_second) },
    { head: "p99", kind: "number", cell: ({ row }) => latency(row?.p99_us) },
    { head: "CPU", kind: "number", hint: "Of one core", cell: cpuCell },
    { head: "Memory", kind: "number", hint: "Resident", cell: memoryCell },
    { head: "Keys", kind: "number", cell: ({ row }) => count(row?.keys) },
    { head: "Hints", kind: "number", hint: "Held for other nodes", cell: ({ row }) => bytes(row?.hint_bytes) },
    {
      head: "Clock",
      kind: "number",
      hint: "Ahead of the median of all clocks",
      cell: ({ id, clock_offset_ms: ms }) => flagged(id, ["clock"], ms === null ? UNKNOWN : `${count(ms)} ms`),
    },
    all.some((it) => it.certificate_left_seconds !== null) && {
      head: "Certificate",
      kind: "number",
      hint: "Time until it expires",
      cell: ({ id, certificate_left_seconds: left }) =>
        flagged(id, ["certificate"], left === 0 ? "expired" : seconds(left)),
    },
    { head: "Disk", kind: "wide", cell: ({ disk }) => diskMeter(disk) },
  ]);
