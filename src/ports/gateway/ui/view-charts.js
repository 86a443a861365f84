// Charts: the last 15 minutes, one point for every 5 seconds.

import { chart } from "./chart.js";
import { el, setText } from "./dom.js";
import { counted, latency, minute, nodes as named, perSecond, rate as shown } from "./format.js";
import { nodeColour } from "./palette.js";

const DASH = [5, 4];
/** More lines than this cannot be told apart. */
const LINES_MAX = 12;
/** More nodes than this are counted and not named. */
const NAMES_MAX = 5;

/** A chart under its title, with one sentence that says what it shows. */
function panel(page, title, options) {
  const [words, box] = [el("p.note"), el("div.chart")];
  page.root.append(el("section.panel", null, el("h2", null, title), words, box));
  const lines = chart(box, { ...options, sync: "load" });
  page.until(lines.close);
  page.onTheme(lines.redraw);
  return { draw: lines.draw, say: (text) => setText(words, text) };
}

export function charts(page) {
  const rate = panel(page, "Operations per second", {
    format: shown,
    lines: [
      { label: "Reads", colour: "reads" },
      { label: "Writes", colour: "writes", dash: DASH },
      { label: "Failed", colour: "bad" },
    ],
  });
  const time = panel(page, "Latency", {
    format: latency,
    lines: [
      { label: "Reads, p50", colour: "reads", width: 2.5 },
      { label: "Reads, p99", colour: "reads", width: 1 },
      { label: "Writes, p50", colour: "writes", width: 2.5, dash: DASH },
      { label: "Writes, p99", colour: "writes", width: 1, dash: DASH },
    ],
  });
  let byNode = null;

  page.follow("load", (load) => {
    const { points, step_ms: step, nodes, silent, since } = load;
    const times = points.map(({ at_ms }) => at_ms / 1000);
    const rates = ["reads", "writes", "failed"].map((name) =>
      points.map((point) => perSecond(point[name], step)),
    );
    // A line at zero all along would only draw the eye.
    if (!rates[2].some((failed) => failed > 0)) rates[2].fill(null);
    rate.draw(times, rates);
    rate.say(rateText(load));
    const fields = ["read_p50_us", "read_p99_us", "write_p50_us", "write_p99_us"];
    time.draw(
      times,
      fields.map((name) => points.map((point) => point[name])),
    );
    time.say(timeText(points));

    const busy = points.flatMap((point) => Object.keys(point.nodes).map(Number));
    const ids = inOrder([...busy, ...nodes]);
    if (ids.length && byNode?.ids.join() !== ids.join()) {
      byNode?.remove();
      byNode = nodesPanel(page, ids);
    }
    // The page may have fetched a node's metrics before it restarted.
    const done = (id, { at_ms: end, nodes }) => nodes[id] ?? (end > since[id] ? 0 : null);
    byNode?.draw(
      times,
      points.map((point) => ids.map((id) => perSecond(done(id, point), step))),
    );
  });
}

/** Each number once, the lowest first. */
function inOrder(numbers) {
  return [...new Set(numbers)].sort((one, other) => one - other);
}

/** A line for each node; for many nodes only the busiest, the mean and the idlest. */
function nodesPanel(page, ids) {
  const isFew = ids.length <= LINES_MAX;
  const lines = isFew
    ? ids.map((id) => ({
        label: `Node ${id}`,
        colour: nodeColour(id),
        dash: id % 2 ? undefined : DASH,
      }))
    : [
        { label: "Busiest node", colour: "node-6" },
        { label: "Mean", colour: "accent", width: 2.5 },
        { label: "Idlest node", colour: "node-3", dash: DASH },
      ];
  const { draw, say } = panel(page, "Operations per second, by node", { format: shown, lines });
  say("Counted where clients ask. Lines far apart mean that some nodes are asked more than others.");
  const section = page.root.lastElementChild;
  const mean = (rates) => rates.reduce((sum, rate) => sum + rate, 0) / rates.length;
  const summary = (rates) =>
    rates.length ? [Math.max(...rates), mean(rates), Math.min(...rates)] : [null, null, null];
  return {
    ids,
    remove: () => section.remove(),
    draw: (times, rows) => {
      const drawn = isFew ? rows : rows.map((rates) => summary(rates.filter((rate) => rate != null)));
      draw(
        times,
        lines.map((_, at) => drawn.map((row) => row[at])),
      );
    },
  };
}

function rateText({ points, step_ms: step, silent, since }) {
  const totals = points.map(({ reads, writes }) => perSecond(reads + writes, step));
  const failed = points.reduce((sum, point) => sum + point.failed, 0);
  // A node that started within the window has no data for the time before.
  const young = Object.keys(since).filter((id) => since[id] > points[0].at_ms);
  const known = young.length || silent.length ? " that is known of" : "";
  const parts = [
    totals.some((total) => total > 0)
      ? `Now ${shown(totals.at(-1))}; at most ${shown(Math.max(...totals))} in the last 15 minutes.`
      : `Nothing${known} has been asked in the last 15 minutes.`,
    failed ? `${counted(failed, "request")} failed.` : `No request${known} failed.`,
  ];
  if (young.length) {
    const from = minute(Math.min(...young.map((id) => since[id])));
    parts.push(`${subject(young)} ${young.length === 1 ? "tells" : "tell"} nothing of the time before ${from}.`);
  }
  if (silent.length) parts.push(`${subject(silent)} ${silent.length === 1 ? "does" : "do"} not answer.`);
  return parts.join(" ");
}

/** "Node 3", "Nodes 1 and 2", "9 nodes" */
function subject(ids) {
  const words = ids.length > NAMES_MAX ? counted(ids.length, "node") : named(ids);
  return words[0].toUpperCase() + words.slice(1);
}

function timeText(points) {
  const worst = Math.max(...points.flatMap((point) => [point.read_p99_us ?? 0, point.write_p99_us ?? 0]));
  return worst
    ? `In the slowest 5 seconds the p99 was ${latency(worst)}.`
    : "There is nothing to measure yet.";
}
