// Metrics: the history of the cluster, a node or a keyspace, with one cursor over all charts and events as marks.

import { counted, sum } from "../core/format.js";
import { queryOf } from "../core/keys.js";
import { known } from "../core/poll.js";
import { followHistory, latest } from "../core/series.js";
import { chart } from "../parts/chart.js";
import { el, update } from "../parts/dom.js";
import { filter } from "../parts/filter.js";
import { timeRange } from "../parts/time-range.js";
import { card, link, note, notice } from "../parts/widgets.js";
import { BY_NODE, PANELS } from "./panels.js";

const MARKS_MAX = "500";
/** The level from which servers exchange their history. */
const LEVEL_MIN = 10;

/** @param {Page} page */
export function metrics(page) {
  const range = timeRange(page, "15m", changed);
  const [node, keyspace] = [filter(page, "node", changed), filter(page, "keyspace", changed)];
  const [words, trouble, gaps] = [el("p.note.coverage"), el("div.stack"), el("div.stack")];
  const panels = PANELS.map((panel) => {
    const [plot, aside] = [chart(page, { ...panel.look, height: 160, zoom: range.zoom }), note(panel.all, panel.about)];
    return { ...panel, plot, aside, box: card(panel.title, aside, plot.node) };
  });
  page.root.append(el("div.filters", null, range.node, el("div.buttons", null, node, keyspace)), trouble, gaps, words);
  page.root.append(el("div.columns", null, panels.map(({ box }) => box)));

  const nodeChosen = () => (keyspace.value ? "" : node.value);
  const askSeries = followHistory(
    page,
    "series",
    () => ({ ...range.params(), node: nodeChosen(), keyspace: keyspace.value, by_node: keyspace.value ? "" : BY_NODE }),
    draw,
    (why) => update(trouble, why && notice("warn", `The charts are out of date: ${why}.`)),
  );
  const askEvents = followHistory(
    page,
    "events",
    () => ({ ...range.params(), limit: MARKS_MAX }),
    ({ events }) => panels.forEach(({ plot }) => plot.mark(events)),
  );

  function changed() {
    askSeries();
    askEvents();
  }

  /** @param {Steps} steps */
  function draw(steps) {
    node.disabled = !!keyspace.value;
    for (const { all, only, lines, plot, aside, box } of panels) {
      box.hidden = keyspace.value ? only !== "keyspace" : !!(node.value && only);
      aside.hidden = !!(all && nodeChosen());
      if (!box.hidden) plot.draw(steps, lines(steps, Number(nodeChosen())));
    }
    update(gaps, lacks(steps, !!nodeChosen()).map((text) => text && notice("warn", text)));
    update(
      words,
      keyspace.value ? "Sizes are kept for the 32 largest keyspaces. Load is not kept by keyspace." : coverage(steps),
      ` Steps of ${steps.step_ms / 1000} s. Drag over a chart to zoom. Flags mark `,
      link(`#/activity/events?${queryOf(range.inUrl())}`, "the events of this range"),
      ".",
    );
  }
}

/** @param {Steps} steps */
function coverage({ series: { failed }, step_ms: step }) {
  if (failed.every((value) => value === null)) return "Nothing was recorded in this range.";
  const total = Math.round((sum(failed, Number) * step) / 1000);
  return `${total ? `About ${counted(total, "request")}` : "No recorded request"} failed.`;
}

/** Explains why parts of the history are missing, if any are.
 * @param {Steps} steps @param {boolean} isOfNode */
function lacks({ series, unsaved }, isOfNode) {
  const isOld = (known.health?.level ?? LEVEL_MIN) < LEVEL_MIN;
  const isAlone = known.health?.managers.every(({ state }) => state !== "acting");
  const own = "Until then each node's page has that node's charts: choose it in the list of nodes.";
  const isMissing = !isOfNode && latest(series.requests) === null;
  return [
    isMissing && isOld && `The cluster's series begin when its upgrade is finished. ${own}`,
    isMissing && isAlone && `The gap is filled when a manager is back. ${own}`,
    unsaved && `This server keeps its history in memory only: ${unsaved}.`,
  ];
}
