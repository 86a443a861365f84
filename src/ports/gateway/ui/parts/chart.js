// Lines over time, drawn by uPlot in the page's colours. All charts of a view share one cursor.

import { clock } from "../core/format.js";
import { latest } from "../core/series.js";
import { el } from "./dom.js";
import { colour } from "./palette.js";

/** @typedef {import("../core/series.js").Series} Series */
/** @typedef {{label: string, colour: string, values: Series, isDashed?: boolean, isFilled?: boolean}} Line */
/** A bare chart has only its lines.
 * @typedef {{format: (value: Maybe<number>) => string, height?: number, isBare?: boolean, isLog?: boolean}} Look */
/** uPlot comes without types.
 * @typedef {(plot: any, ...rest: any[]) => unknown} Hook */

/** Grid steps. Whole numbers, so that no two labels are equal. */
const STEPS = Array.from({ length: 30 }, (_, at) => [1, 2, 5][at % 3] * 10 ** Math.floor(at / 3));
/** A chart begins where its data does, but has at least this many points. */
const POINTS_MIN = 12;

/** @param {Page} page @param {Look} look */
export function chart(page, look) {
  const node = el("div.chart", { "aria-hidden": look.isBare && "true" });
  const size = () => ({ width: Math.max(node.clientWidth, 60), height: look.height ?? 180 });
  /** @type {any} */
  let plot = null;
  /** @type {{lines: Line[], data: unknown[], events: ClusterEvent[]}} */
  let shown = { lines: [], data: [], events: [] };

  function rebuild() {
    plot?.destroy();
    const hooks = { draw: [(/** @type {any} */ drawn) => drawMarks(drawn, shown.events)] };
    const all = { ...size(), ...options(look, shown.lines), hooks };
    plot = shown.lines.length ? new /** @type {any} */ (window).uPlot(all, shown.data, node) : null;
  }

  /** @param {Load} load @param {Line[]} lines @param {ClusterEvent[]} [events] Shown as vertical marks. */
  function draw({ points }, lines, events = []) {
    const first = Math.min(points.findIndex(({ reads }) => reads !== undefined), points.length - POINTS_MIN);
    const rows = [points.map((point) => point.at_ms / 1000), ...lines.map(({ values }) => values)];
    const [before, now] = [shown.lines, lines].map((all) => all.map(({ label }) => label).join());
    shown = { lines, data: rows.map((row) => row.slice(first < 0 ? -POINTS_MIN : first)), events };
    if (plot && before === now) plot.setData(shown.data);
    else rebuild();
  }

  const resizing = new ResizeObserver(() => plot && plot.width !== size().width && plot.setSize(size()));
  resizing.observe(node);
  page.onTheme(rebuild);
  page.until(() => {
    resizing.disconnect();
    plot?.destroy();
  });
  return { node, draw };
}

/** @param {Look} look @param {Line[]} lines */
function options({ format, isBare, isLog }, lines) {
  const font = `11px ${getComputedStyle(document.body).fontFamily}`;
  const axis = { show: !isBare, stroke: colour("muted"), font, ticks: { show: false } };
  /** @type {Record<string, Hook>} */
  const hooks = {
    // The scale reaches at least the first grid line, so that the axis has a label.
    linear: (_, __, most) => [0, Math.max(most * 1.15, 1)],
    decades: (_, least, most) => [decade(least ?? 100), decade(most ?? 1000) * 10],
    powers: (_, __, least, most) => STEPS.filter((step, at) => at % 3 === 0 && step >= least && step <= most),
    times: (_, /** @type {number[]} */ ticks, __, ___, step) =>
      ticks.map((at) => clock(at * 1000).slice(0, step < 60 ? 8 : 5)),
    values: (_, /** @type {number[]} */ ticks) => ticks.map((at) => (at === null ? "" : format(at))),
    time: (_, at) => (at ? clock(at * 1000) : "now"),
    value: (plot, there, line, at) => format(typeof at === "number" ? there : latest(plot.data[line])),
    dash: (_, line) => (lines[line - 1].isDashed ? "dashed" : "solid"),
  };
  const { linear, decades, powers, times, values, time, value, dash } = hooks;
  const steps = isLog ? { splits: powers } : { incrs: STEPS, space: 32 };
  return {
    padding: isBare ? [2, 0, 1, 0] : [10, 24, 0, 0],
    legend: { show: !isBare, markers: { dash } },
    cursor: { show: !isBare, y: false, drag: { x: false }, sync: { key: "load" }, points: { size: 7 } },
    scales: { y: isLog ? { distr: 3, range: decades } : { range: linear } },
    axes: [
      { ...axis, grid: { show: false }, size: 28, space: 80, values: times },
      { ...axis, ...steps, grid: { stroke: colour("line"), width: 1 }, size: 56, values },
    ],
    series: [
      { label: "Time", value: time },
      ...lines.map((line) => ({
        label: line.label,
        stroke: colour(line.colour),
        fill: line.isFilled ? colour(line.colour, 0.12) : undefined,
        width: 1.75,
        dash: line.isDashed ? [5, 4] : undefined,
        points: { show: true, size: 4, fill: colour(line.colour), filter: lonely },
        value,
      })),
    ],
  };
}

/** The power of ten at or below a value.
 * @param {number} value */
const decade = (value) => 10 ** Math.floor(Math.log10(value));

/** Isolated values, which no line would make visible.
 * @param {{data: unknown[][]}} plot @param {number} line */
function lonely({ data }, line) {
  const has = data[line].map((value) => value !== null);
  return [...has.keys()].filter((at) => has[at] && !has[at - 1] && !has[at + 1]);
}

/** @param {any} plot @param {ClusterEvent[]} events */
function drawMarks(plot, events) {
  const { ctx: pen, bbox: area } = plot;
  pen.save();
  for (const { at_ms: at, level } of events) {
    const x = Math.round(plot.valToPos(at / 1000, "x", true));
    if (x < area.left || x > area.left + area.width) continue;
    pen.fillStyle = colour(level, 0.7);
    pen.fillRect(x, area.top, devicePixelRatio, area.height);
    pen.fillRect(x, area.top, 6 * devicePixelRatio, 5 * devicePixelRatio);
  }
  pen.restore();
}
