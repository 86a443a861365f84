// Overview: the verdict with its findings, the servers, the load, and the last events.

import { bytes, capital, count, counted, latency, percent, rate, seconds, sum } from "../core/format.js";
import { errors, latest, p99, peak, requests } from "../core/series.js";
import { chart } from "../parts/chart.js";
import { el, update } from "../parts/dom.js";
import { eventLog } from "../parts/event-log.js";
import * as health from "../parts/health.js";
import { badge, card, facts, figure, link, note, sign } from "../parts/widgets.js";
import { howToConnect } from "./connect.js";

const EVENTS_SHOWN = 5;
const TRENDS = [
  { label: "Requests a second", colour: "accent", of: requests, format: rate },
  { label: "Errors a second", colour: "bad", of: errors, format: rate },
  { label: "Latency, p99", colour: "writes", of: p99, format: latency },
];

/** @param {Page} page */
export function overview(page) {
  const [verdict, connect, servers] = [el("div.stack.first"), el("div.stack"), el("div.stack.first")];
  const [events, about, disk] = [el("div"), el("div"), el("a.tile", { href: "#/cluster/nodes" })];
  page.root.append(
    verdict,
    el("div.tiles", null, TRENDS.map((it) => trend(page, it)), disk),
    servers,
    connect,
    el(
      "div.columns",
      null,
      card("Last events", link("#/activity/events", "All events"), events),
      card("This cluster", link("#/data/keyspaces", "Keyspaces"), about),
    ),
  );
  page.follow(["events"], (known) => update(events, eventLog(known.events?.events.slice(0, EVENTS_SHOWN) ?? [])));
  page.follow(["health", "nodes", "usage"], (known) => {
    if (!known.health) return;
    update(verdict, verdictCard(known.health));
    update(servers, serversCard(known));
    update(disk, fullestDisk(known.usage?.nodes ?? []));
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

/** A figure over its last minutes.
 * @param {Page} page @param {typeof TRENDS[0]} trend */
function trend(page, { label, colour, of, format }) {
  const [now, spark] = [el("div"), chart(page, { format, height: 40, isBare: true })];
  page.follow(["load"], ({ load }) => {
    const values = load ? of(load) : [];
    const most = peak(values) ? `peak ${format(peak(values))}` : "none";
    update(now, figure(label, format(latest(values)), `${most} in 15 min`));
    if (load) spark.draw(load, [{ label, colour, values, isFilled: true }]);
  });
  return el("a.tile", { href: "#/metrics" }, now, spark.node);
}

/** @param {Disk[]} disks */
function fullestDisk(disks) {
  const [disk] = disks.filter((it) => it.disk_size_bytes).sort((a, b) => health.diskShare(b) - health.diskShare(a));
  const used = percent(disk && health.diskShare(disk) * 100);
  return [figure("Fullest disk", used, disk && `used, on node ${disk.id}`), disk && health.diskMeter(disk)];
}

/** @param {Partial<Subjects>} known */
function serversCard(known) {
  /** @param {string} href @param {string} state @param {string} name @param {Child} mark @param {string} words */
  const tile = (href, state, name, mark, words) =>
    el("li", null, el(`a.${health.levelOf(state)}`, { href }, el("b", null, name), mark, note(words)));
  const nodes = health.machines(known).map(({ id, state, row }) => {
    const load = row?.process ? `${rate(row.ops_per_second)} requests/s · ${bytes(row.bytes)}` : row?.addr;
    return tile(`#/cluster/nodes/${id}`, state, health.nodeLabel(id), health.nodeState(id), load ?? "");
  });
  const managers = (known.health?.managers ?? []).map(({ addr, state }) =>
    tile("#/cluster/nodes", state, "Manager", badge(health.levelOf(state), state), addr ?? ""),
  );
  const all = nodes.length ? [nodes, managers].map((tiles) => el("ul.nodes", null, tiles)) : health.noNodes();
  return card("Servers", link("#/cluster/nodes", "Details"), all);
}

/** @param {Partial<Subjects>} known */
function clusterFacts({ health: check, usage, nodes }) {
  if (!check || !usage) return null;
  const isCounted = usage.keyspaces.every(({ keys }) => keys !== null);
  const [keys, size] = [sum(usage.keyspaces, (it) => it.keys), sum(usage.keyspaces, (it) => it.bytes)];
  const hints = sum(nodes?.nodes ?? [], (row) => row.hint_bytes);
  return facts({
    Keys: isCounted && `${count(keys)} in ${counted(usage.keyspaces.length, "keyspace")}`,
    "Data, one copy": isCounted && bytes(size),
    Hints: hints ? link("#/cluster/transfers", bytes(hints)) : "none",
    "Sectors moving": check.moving ? link("#/cluster/transfers", count(check.moving)) : "none",
    "Prepared transactions": !!check.prepared?.length && link("#/activity/transactions", count(check.prepared.length)),
    "Last backup": check.backup_age_seconds === null ? "none known" : `${seconds(check.backup_age_seconds)} ago`,
  });
}
