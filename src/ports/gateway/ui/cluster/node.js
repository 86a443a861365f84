// The page of one node: its trouble, load, storage, process and events.

import { remember } from "../core/address.js";
import { bytes, count, latency, nodes, percent, rate, seconds, span } from "../core/format.js";
import { hasRole } from "../core/rights.js";
import { followHistory } from "../core/series.js";
import { causeList } from "../parts/causes.js";
import { chart } from "../parts/chart.js";
import { el, update } from "../parts/dom.js";
import { eventLog } from "../parts/event-log.js";
import { diskMeter, isReplaceable, machines, nodeLabel, nodeState } from "../parts/health.js";
import { card, empty, facts, figure, link } from "../parts/widgets.js";
import { drain, join, weigh } from "./actions.js";
import { replace } from "./add.js";
import { actionButton, attempt } from "./outcome.js";
import { stagedNotice } from "./plan.js";
import { versionOf } from "./upgrade.js";

/** @typedef {ReturnType<typeof machines>[0]} Machine */

const EVENTS_SHOWN = 6;

/** @param {Page} page */
export function node(page) {
  const id = Number(page.path);
  const [top, bottom, log, lines] = [el("div.stack"), el("div.columns"), el("div"), chart(page, { format: rate })];
  const more = link(`#/activity/events?node=${id}`, "All its events");
  const charts = link(`#/metrics?node=${id}`, "All its charts");
  const history = el("div.columns", null, card("Requests a second", charts, lines.node), card("Events", more, log));
  page.root.append(top, history, bottom);

  // The Replace button of a cause links here with `do=replace`.
  let wantsReplace = page.query.get("do") === "replace";
  remember({ do: null });

  page.follow(["health", "nodes", "usage", "upgrade"], (known) => {
    const [{ health }, machine] = [known, machines(known).find((it) => it.id === id)];
    history.hidden = bottom.hidden = !machine;
    if (!health) return;
    if (!machine) return update(top, empty(`There is no node ${page.path}.`, link("#/cluster/nodes", "All nodes")));
    if (wantsReplace && known.nodes && isReplaceable(id)) attempt(() => replace(id));
    if (known.nodes) wantsReplace = false;
    const causes = causeList(health, id);
    const offersReplace = causes && causes.querySelector("[href$='do=replace']");
    update(
      top,
      el("div.buttons.node", null, el("h2", null, nodeLabel(id)), nodeState(id), !offersReplace && actions(machine)),
      stagedNotice(health),
      causes && card("What to do", null, causes),
      machine.state !== "down" && el("div.tiles", null, figures(machine).map((it) => el("div.tile", null, it))),
    );
    update(bottom, storageCard(machine), networkCard(machine, health));
  });
  followHistory(page, "events", () => ({ node: page.path }), ({ events }) => {
    update(log, eventLog(events.slice(0, EVENTS_SHOWN)));
    lines.mark(events);
  });
  followHistory(page, "series", () => ({ node: page.path, series: "requests" }), (steps) => {
    lines.draw(steps, [{ label: "Requests", colour: "accent", values: steps.series.requests, isFilled: true }]);
  });
}

/** @param {Machine} machine */
function actions({ id, state, membership }) {
  if (!hasRole("cluster")) return null;
  const stays = state !== "down" && !["leaving", "lost"].includes(membership);
  return el(
    "div.buttons",
    null,
    stays && membership === "waiting" && actionButton("Join", () => join([id]), ".main"),
    stays && [actionButton("Weight", () => weigh(id)), actionButton("Drain", () => drain(id), ".danger")],
    isReplaceable(id) && actionButton("Replace…", () => replace(id), ".danger"),
  );
}

/** @param {Machine} machine */
const figures = ({ id, row }) => [
  figure("Latency, p99", latency(row?.p99_us), `p50 ${latency(row?.p50_us)}`),
  figure("CPU", percent(row?.cpu_percent), "of one core"),
  figure("Memory", bytes(row?.process?.resident_bytes), "resident"),
  figure("Uptime", span(row?.uptime_ms), `version ${versionOf(id)}, table epoch ${count(row?.epoch)}`),
];

/** @param {Machine} machine */
function storageCard({ id, row, disk, weight }) {
  const all = facts({
    Disk: diskMeter(disk),
    Log: bytes(disk?.log_bytes),
    Keys: `${count(row?.keys)}, with ${bytes(row?.bytes)}`,
    Sectors: `${count(row?.sectors)}, first owner of ${count(row?.first_in)}`,
    Weight: count(weight),
    "Damaged sectors": !!row?.damaged && count(row.damaged),
    "Hints for others": bytes(row?.hint_bytes),
    "Syncs, p99": latency(row?.process?.sync_p99_us),
  });
  return card("Storage", link(`#/cluster/ring?node=${id}`, "On the ring"), all);
}

/** @param {Machine} machine @param {Health} health */
function networkCard({ id, row, clock_offset_ms: offset, certificate_left_seconds: left }, { hearing }) {
  const [process, view] = [row?.process, hearing.find(({ observer }) => observer === id)];
  const unheard = Object.keys(view?.unheard ?? {});
  const all = facts({
    Address: row?.addr,
    HTTP: row?.http,
    Zone: row?.zone,
    Hears: view && (unheard.length ? `all but ${nodes(unheard)}` : "all nodes"),
    Connections: process && `${count(process.connections)} native, ${count(process.http_connections)} HTTP`,
    Traffic: process && `${bytes(process.received_bytes)} in, ${bytes(process.sent_bytes)} out`,
    "Clock offset": offset !== null && `${count(offset)} ms`,
    Certificate: left !== null && (left ? `expires in ${seconds(left)}` : "expired"),
  });
  return card("Network", link("#/cluster/network", "Who hears whom"), all);
}
