// Metrics: the load that the nodes remember, with one cursor over all charts and the nodes' events as marks.

import { remember } from "../core/address.js";
import { capital, clock, counted, latency, nodes, rate, sum } from "../core/format.js";
import { known } from "../core/poll.js";
import { errors, perSecond, requestsAt } from "../core/series.js";
import { chart } from "../parts/chart.js";
import { el, update } from "../parts/dom.js";
import { nodeColour } from "../parts/palette.js";
import { card, choice, link, note } from "../parts/widgets.js";

/** @typedef {import("../parts/chart.js").Line} Line */

const RANGES = { 2: "2 min", 5: "5 min", 15: "15 min" };
/** More lines than this cannot be told apart. */
const LINES_MAX = 9;
/** More nodes than this are counted and not named. */
const NAMES_MAX = 5;

/** @type {{title: string, isLatency?: boolean, lines: (load: Load) => Line[]}[]} */
const PANELS = [
  {
    title: "Requests a second",
    lines: (load) => [
      { label: "Reads", colour: "accent", values: perSecond(load, ({ reads }) => reads), isFilled: true },
      { label: "Writes", colour: "writes", values: perSecond(load, ({ writes }) => writes), isDashed: true },
    ],
  },
  {
    title: "Errors a second",
    lines: (load) => [{ label: "Errors", colour: "bad", values: errors(load), isFilled: true }],
  },
  { title: "Read latency", isLatency: true, lines: (load) => quantiles(load, "read", "accent") },
  { title: "Write latency", isLatency: true, lines: (load) => quantiles(load, "write", "writes") },
  { title: "Requests a second, by node", lines: byNode },
];

/** @param {Page} page */
export function metrics(page) {
  let minutes = Object.keys(RANGES).find((it) => it === page.query.get("minutes")) ?? "15";
  const range = choice("Time range", RANGES, minutes, (chosen) => {
    minutes = chosen;
    remember({ minutes });
    draw();
  });
  const words = el("p.note.coverage");
  const charts = PANELS.map(({ isLatency }) => chart(page, { format: isLatency ? latency : rate, isLog: isLatency }));
  page.root.append(
    el("div.buttons", null, range, words),
    el("div.columns", null, PANELS.map(({ title }, at) => card(title, null, charts[at].node))),
    note("Flags mark ", link("#/activity/events", "events"), " of nodes. Prometheus finds more series at /metrics."),
  );

  function draw() {
    if (!known.load) return;
    const load = { ...known.load, points: known.load.points.slice((-Number(minutes) * 60000) / known.load.step_ms) };
    const events = known.events?.events.filter(({ kind, level }) => kind === "node" && level !== "info");
    PANELS.forEach(({ lines }, at) => charts[at].draw(load, lines(load), events));
    update(words, coverage(load));
  }
  page.follow(["load"], draw);
}

/** @param {Load} load @param {"read" | "write"} kind @param {string} colour */
const quantiles = ({ points }, kind, colour) => [
  { label: "p99", colour, values: points.map((point) => point[`${kind}_p99_us`] || null) },
  { label: "p50", colour, values: points.map((point) => point[`${kind}_p50_us`] || null), isDashed: true },
];

/** A line for each node; for many nodes only the busiest, the mean and the idlest.
 * @param {Load} load */
function byNode(load) {
  const ids = Object.keys(load.since).map(Number);
  const each = ids.map((id) => ({ label: `Node ${id}`, colour: nodeColour(id), values: requestsAt(load, id) }));
  if (each.length <= LINES_MAX) return each.map((line, at) => ({ ...line, isDashed: at % 2 === 1 }));
  const steps = load.points.map((_, at) => each.flatMap(({ values }) => values[at] ?? []));
  /** @param {(...rates: number[]) => number} of */
  const over = (of) => steps.map((rates) => (rates.length ? of(...rates) : null));
  return [
    { label: "Busiest node", colour: "node-6", values: over(Math.max) },
    { label: "Mean", colour: "accent", values: over((...rates) => sum(rates, Number) / rates.length) },
    { label: "Idlest node", colour: "node-3", values: over(Math.min), isDashed: true },
  ];
}

/** The errors, and what the charts lack: a node forgets its figures when it stops.
 * @param {Load} load */
function coverage({ points, silent, since }) {
  /** @param {(number | string)[]} ids */
  const named = (ids) => (ids.length > NAMES_MAX ? counted(ids.length, "node") : nodes(ids));
  const failed = sum(points, (point) => point.failed);
  const young = Object.keys(since).filter((id) => since[id] > points[0].at_ms);
  const none = young.length || silent.length ? "No request that is known of" : "No request";
  const start = Math.max(...young.map((id) => since[id]));
  return [
    `${failed ? counted(failed, "request") : none} failed.`,
    young.length > 0 && ` Before ${clock(start)}, figures of ${named(young)} may be missing.`,
    silent.length > 0 && ` ${capital(named(silent))} did not answer, so the sums may be too low.`,
  ];
}
