// Overview: the verdict with its findings, the servers, the load, and the last events.

import { bytes, capital, count, counted, rate, seconds, sum } from "../core/format.js";
import { el, update } from "../parts/dom.js";
import { eventLog } from "../parts/event-log.js";
import * as health from "../parts/health.js";
import { badge, card, facts, link, note, sign } from "../parts/widgets.js";
import { howToConnect } from "./connect.js";
import { trends } from "./trends.js";

/** With more nodes, each is a small cell, and only this many that are in trouble get a tile. */
const TILES_MAX = 12;

/** @param {Page} page */
export function overview(page) {
  const [verdict, connect, servers] = [el("div.stack.first"), el("div.stack"), el("div.stack.first")];
  const [events, about] = [el("div"), el("div")];
  page.root.append(
    verdict,
    trends(page),
    servers,
    connect,
    el(
      "div.columns",
      null,
      card("Last events", link("#/activity/events", "All events"), events),
      card("This cluster", link("#/data/keyspaces", "Keyspaces"), about),
    ),
  );
  page.follow(["events"], (known) => update(events, known.events && eventLog(known.events.events)));
  page.follow(["health", "nodes", "usage"], (known) => {
    if (!known.health) return;
    update(verdict, verdictCard(known.health));
    update(servers, serversCard(known));
    update(about, clusterFacts(known));
    update(connect, howToConnect(known));
  });
}

/** @param {Health} check */
function verdictCard({ state, verdict, findings }) {
  const level = health.levelOf(state);
  const words = el("div", null, el("h2", null, capital(state)), el("p.effect", null, verdict));
  const causes = findings.length > 0 && health.findingList(findings, verdict);
  return el(`section.verdict.${level}`, null, el("header", { role: "status" }, sign(level), words), causes);
}

/** @param {Partial<Subjects>} known */
function serversCard(known) {
  /** @param {string} href @param {string} state @param {string} name @param {Child} mark @param {string} words */
  const tile = (href, state, name, mark, words) =>
    el("li", null, el(`a.${health.levelOf(state)}`, { href }, el("b", null, name), mark, note(words)));
  const machines = health.machines(known);
  const isLarge = machines.length > TILES_MAX;
  const named = machines.filter(({ state, membership }) => !isLarge || state !== "up" || membership !== "normal");
  const nodes = named.slice(0, TILES_MAX).map(({ id, state, row }) => {
    const load = row?.process ? `${rate(row.ops_per_second)} requests/s · ${bytes(row.bytes)}` : row?.addr;
    return tile(`#/cluster/nodes/${id}`, state, health.nodeLabel(id), health.nodeState(id), load ?? "");
  });
  const managers = (known.health?.managers ?? []).map(({ addr, state }) =>
    tile("#/cluster/nodes", state, "Manager", badge(health.levelOf(state), state), addr ?? ""),
  );
  const lists = [nodes, managers].map((tiles) => tiles.length > 0 && el("ul.nodes", null, tiles));
  const all = machines.length ? lists : health.noNodes();
  return card("Servers", link("#/cluster/nodes", "Details"), isLarge && cells(machines), all);
}

/** The number of nodes in each state, and a cell for each node.
 * @param {Member[]} members */
function cells(members) {
  const counts = [...new Set(members.map(({ state }) => state))].map((state) =>
    badge(health.levelOf(state), `${members.filter((it) => it.state === state).length} ${state}`),
  );
  const each = members.map(({ id, state }) => {
    const title = `${health.nodeLabel(id)}: ${state}`;
    // Tab skips the cells. Keyboard users reach the nodes through the tiles and the table of nodes.
    const props = { href: `#/cluster/nodes/${id}`, title, "aria-label": title, tabindex: -1 };
    return el(`a.${health.levelOf(state)}`, props, `${id}`);
  });
  return [el("div.buttons", null, counts), el("div.node-cells", null, each)];
}

/** @param {Partial<Subjects>} known */
function clusterFacts({ health: check, usage, nodes }) {
  if (!check || !usage) return null;
  const isCounted = usage.keyspaces.every(({ keys }) => keys !== null);
  const [keys, size] = [sum(usage.keyspaces, (it) => it.keys), sum(usage.keyspaces, (it) => it.bytes)];
  const hints = sum(nodes?.nodes ?? [], (row) => row.hint_bytes);
  return facts({
    Keys: isCounted && `${health.estimated(count(keys))} in ${counted(usage.keyspaces.length, "keyspace")}`,
    "Data, one copy": isCounted && health.estimated(bytes(size)),
    Hints: hints ? link("#/cluster/transfers", bytes(hints)) : "none",
    "Sectors moving": check.moving ? link("#/cluster/transfers", count(check.moving)) : "none",
    "Prepared transactions": !!check.prepared?.length && link("#/activity/transactions", count(check.prepared.length)),
    "Last backup": check.backup_age_seconds === null ? "none known" : `${seconds(check.backup_age_seconds)} ago`,
  });
}
