// Nodes: a row for each node, the managers, and the state of an upgrade.

import { bytes, count, latency, percent, rate, span } from "../core/format.js";
import { el, update } from "../parts/dom.js";
import { diskMeter, levelOf, machines, nodeLink, nodeState, noNodes } from "../parts/health.js";
import { table } from "../parts/table.js";
import { badge, card, code, facts, note } from "../parts/widgets.js";

/** @param {Page} page */
export function nodes(page) {
  page.follow(["health", "nodes", "usage"], (known) => {
    const { health, about } = known;
    if (!health || !about) return;
    if (!health.members.length) return update(page.root, noNodes());
    const states = health.members.map(({ state }) => state);
    const tally = [...new Set(states)].map((state) => `${states.filter((it) => it === state).length} ${state}`);
    update(
      page.root,
      card("Nodes", note(tally.join(", ")), nodeTable(known)),
      el("div.columns", null, card("Managers", null, managerTable(health.managers)), upgradeCard(health, about)),
    );
  });
}

/** @param {Partial<Subjects>} known */
const nodeTable = (known) =>
  table("Nodes", machines(known), [
    {
      head: "Node",
      kind: "wide",
      cell: ({ id, row }) =>
        el("span.named", null, nodeLink(id), el("small", null, row?.addr, row?.zone && `, zone ${row.zone}`)),
    },
    { head: "State", cell: ({ id }) => nodeState(id) },
    { head: "Uptime", kind: "number", cell: ({ row }) => span(row?.uptime_ms) },
    { head: "Requests/s", kind: "number", cell: ({ row }) => rate(row?.ops_per_second) },
    { head: "p99", kind: "number", cell: ({ row }) => latency(row?.p99_us) },
    { head: "CPU", kind: "number", hint: "Of one core", cell: ({ row }) => percent(row?.cpu_percent) },
    { head: "Memory", kind: "number", cell: ({ row }) => bytes(row?.process?.resident_bytes) },
    { head: "Keys", kind: "number", cell: ({ row }) => count(row?.keys) },
    { head: "Hints", kind: "number", hint: "Held for other nodes", cell: ({ row }) => bytes(row?.hint_bytes) },
    { head: "Disk", kind: "wide", cell: ({ disk }) => diskMeter(disk) },
  ]);

/** @param {Manager[]} managers */
const managerTable = (managers) =>
  table("Managers", managers, [
    { head: "Manager", cell: ({ addr, why }) => [addr ?? "The manager", why && note(why)] },
    { head: "State", cell: ({ state }) => badge(levelOf(state), state) },
  ]);

/** @param {Health} health @param {About} about */
function upgradeCard({ level, level_max: most }, { version }) {
  return card(
    "Version",
    level !== null && level < most && badge("warn", "upgrade unfinished"),
    facts({ "This server": `${version}, up to level ${most}`, "The cluster's level": count(level) }),
    note(code("gtstore cluster upgrade"), " shows each server's version, and the next step."),
  );
}
