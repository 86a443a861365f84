// Lines over time, drawn by uPlot in the page's colours. All charts of a view share one cursor.

import { clock, moment } from "../core/format.js";
import { latest } from "../core/series.js";
import { el, update } from "./dom.js";
import { eventText } from "./event-log.js";
import { colour } from "./palette.js";

/** @typedef {import("../core/series.js").Series} Series */
/** @typedef {object} Line
 * @property {string} label @property {string} colour @property {Series} values
 * @property {boolean} [isDashed] @property {boolean} [isFilled] */
/** @typedef {object} Look
 * @property {(value: Maybe<number>) => string} format @property {number} [height] @property {boolean} [isLog]
 * @property {boolean} [isBare] It has only its lines.
 * @property {boolean} [isBinary] Its grid has powers of two.
 * @property {boolean} [isShare] Its values are percentages of a limit, and its axis always reaches 100.
 * @property {(range: number[]) => void} [zoom] Gets the times that were dragged over. */
/** uPlot comes without types.
 * @typedef {(plot: any, ...rest: any[]) => unknown} Hook */

/** Grid steps. Whole numbers, so that no two labels are equal. */
const STEPS = Array.from({ length: 39 }, (_, at) => [1, 2, 5][at % 3] * 10 ** Math.floor(at / 3));
const BINARY_STEPS = Array.from({ length: 53 }, (_, at) => 2 ** at);
const SHARE_STEPS = [25, 50, 100, 200, 500];
/** A chart begins where its data does, but has at least this many points. */
const POINTS_MIN = 12;
const DENSE_POINTS = 400;
/** The cursor names the events within this many pixels, and a shorter drag is a click. */
const NEAR_PX = 6;
const EVENTS_NAMED = 4;

/** @param {Page} page @param {Look} look */
export function chart(page, look) {
  const marked = el("div.marked");
  const node = el("div.chart", { "aria-hidden": look.isBare && "true" }, marked);
  const size = () => ({ width: Math.max(node.clientWidth, 60), height: look.height ?? 180 });
  node.style.minHeight = `${size().height}px`;
  /** @type {any} */
  let plot = null;
  /** @type {{lines: Line[], data: unknown[]}} */
  let shown = { lines: [], data: [] };
  /** @type {ClusterEvent[]} */
  let events = [];

  function rebuild() {
    plot?.destroy();
    const colours = Object.fromEntries(["good", "info", "warn", "bad"].map((it) => [it, colour(it)]));
    /** @type {Record<string, Hook[]>} */
    const hooks = {
      draw: [(drawn) => drawMarks(drawn, events, colours)],
      setCursor: [(drawn) => nameMarks(drawn, events, marked)],
      setSelect: [(drawn) => zoomIn(drawn, look)],
    };
    const all = { ...size(), ...options(look, shown.lines), hooks };
    plot = shown.lines.length ? new /** @type {any} */ (window).uPlot(all, shown.data, node) : null;
  }

  /** @param {Steps} steps They must have the series `requests`. @param {Line[]} lines */
  function draw({ series: { requests }, first_ms: start, step_ms: step }, lines) {
    const first = Math.min(requests.findIndex((value) => value !== null), requests.length - POINTS_MIN);
    const rows = [requests.map((_, at) => (start + at * step) / 1000), ...lines.map(({ values }) => values)];
    const [before, now] = [shown.lines, lines].map((all) => all.map((it) => [it.label, widthOf(it)]).join());
    shown = { lines, data: rows.map((row) => row.slice(Math.max(first, 0))) };
    if (plot && before === now) plot.setData(shown.data);
    else rebuild();
  }

  /** Shows events as vertical marks.
   * @param {ClusterEvent[]} all */
  function mark(all) {
    if (all.length === events.length && all[0]?.at_ms === events[0]?.at_ms) return;
    events = all;
    plot?.setData(shown.data);
  }

  const resizing = new ResizeObserver(() => plot && plot.width !== size().width && plot.setSize(size()));
  resizing.observe(node);
  page.onTheme(rebuild);
  page.until(() => {
    resizing.disconnect();
    plot?.destroy();
  });
  return { node, draw, mark };
}

/** @param {Look} look @param {Line[]} lines */
function options({ format, isBare, isLog, isBinary, isShare, zoom }, lines) {
  const font = `11px ${getComputedStyle(document.body).fontFamily}`;
  const axis = { show: !isBare, stroke: colour("muted"), font, ticks: { show: false } };
  /** @type {Record<string, Hook>} */
  const hooks = {
    // The scale reaches at least the first grid line, so that the axis has a label.
    linear: (_, __, most) => [0, isShare ? Math.max(most, 100) * 1.08 : Math.max(most * 1.15, 1)],
    decades: (_, least, most) => [decade(least ?? 100), decade(most ?? 1000) * 10],
    powers: (_, __, least, most) => STEPS.filter((step, at) => at % 3 === 0 && step >= least && step <= most),
    times: (_, /** @type {number[]} */ ticks, __, ___, step) =>
      ticks.map((at) => clock(at * 1000).slice(0, step < 60 ? 8 : 5)),
    values: (_, /** @type {number[]} */ ticks) => ticks.map((at) => (at === null ? "" : format(at))),
    time: (_, at) => (at ? moment(at * 1000) : "latest"),
    value: (plot, there, line, at) => format(typeof at === "number" ? there : latest(plot.data[line])),
    dash: (_, line) => (lines[line - 1].isDashed ? "dashed" : "solid"),
  };
  const { linear, decades, powers, times, values, time, value, dash } = hooks;
  const incrs = isBinary ? BINARY_STEPS : isShare ? SHARE_STEPS : STEPS;
  const steps = isLog ? { splits: powers } : { incrs, space: isShare ? 24 : 28 };
  const drag = { x: !!zoom, setScale: false, dist: NEAR_PX };
  // Only the cursor is shared, or each chart would zoom for one drag.
  const sync = { key: "time", filters: { pub: (/** @type {string} */ type) => !/down|up|click/.test(type) } };
  return {
    padding: isBare ? [2, 0, 1, 0] : [10, 24, 0, 0],
    legend: { show: !isBare, markers: { dash } },
    cursor: { show: !isBare, y: false, drag, sync, points: { size: 7 } },
    scales: { y: isLog ? { distr: 3, range: decades } : { range: linear } },
    axes: [
      { ...axis, grid: { show: false }, size: 28, space: 80, values: times },
      { ...axis, ...steps, grid: { stroke: colour("line"), width: 1 }, size: 64, values },
    ],
    series: [
      { label: "Time", value: time },
      ...lines.map((line) => ({
        label: line.label,
        stroke: colour(line.colour),
        fill: line.isFilled ? colour(line.colour, 0.12) : undefined,
        width: widthOf(line),
        dash: line.isDashed ? [5, 4] : undefined,
        points: { show: true, size: 4, fill: colour(line.colour), filter: lonely },
        value,
      })),
    ],
  };
}

/** A dense line is thin, which shows its spikes and is quicker to draw.
 * @param {Line} line */
const widthOf = ({ values }) => (values.filter((value) => value !== null).length > DENSE_POINTS ? 1 : 1.75);

/** The power of ten at or below a value.
 * @param {number} value */
const decade = (value) => 10 ** Math.floor(Math.log10(value));

/** Isolated values, which no line would make visible.
 * @param {{data: unknown[][]}} plot @param {number} line */
function lonely({ data }, line) {
  const has = data[line].map((value) => value !== null);
  return [...has.keys()].filter((at) => has[at] && !has[at - 1] && !has[at + 1]);
}

/** @param {any} plot @param {Look} look */
function zoomIn(plot, { zoom }) {
  const { left, width } = plot.select;
  if (width >= NEAR_PX) zoom?.([left, left + width].map((x) => plot.posToVal(x, "x") * 1000));
  for (const each of /** @type {any} */ (window).uPlot.sync("time").plots) each.setSelect({ width: 0 }, false);
}

/** Trouble is drawn last, so that it stays on top.
 * @param {any} plot @param {ClusterEvent[]} events @param {Record<string, string>} colours */
function drawMarks(plot, events, colours) {
  const { ctx: pen, bbox: area } = plot;
  pen.save();
  for (const level of ["info", "good", "warn", "bad"]) {
    const places = events.filter((it) => it.level === level).map((it) => plot.valToPos(it.at_ms / 1000, "x", true));
    pen.fillStyle = colours[level];
    for (const x of new Set(places.map(Math.round))) {
      if (x < area.left || x > area.left + area.width) continue;
      pen.globalAlpha = level === "bad" ? 0.6 : 0.25;
      pen.fillRect(x, area.top, devicePixelRatio, area.height);
      pen.globalAlpha = 1;
      pen.fillRect(x, area.top, 6 * devicePixelRatio, 5 * devicePixelRatio);
    }
  }
  pen.restore();
}

/** @param {any} plot @param {ClusterEvent[]} events @param {HTMLElement} box */
function nameMarks(plot, events, box) {
  const { left } = plot.cursor;
  const near = events.filter((it) => left >= 0 && Math.abs(plot.valToPos(it.at_ms / 1000, "x") - left) <= NEAR_PX);
  const lines = near.reverse().slice(0, EVENTS_NAMED).map((it) => `${clock(it.at_ms)} ${eventText(it)}`);
  if (near.length > lines.length) lines.push(`and ${near.length - lines.length} more`);
  box.classList.toggle("left", left > plot.bbox.width / devicePixelRatio / 2);
  update(box, lines.map((line) => el("p", null, line)));
}
