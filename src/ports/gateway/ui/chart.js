// Lines over time, drawn by uPlot in the page's colours.

import { colour } from "./palette.js";
import { clock, minute } from "./format.js";

const { uPlot } = window;
/** Grid steps. Whole numbers, so that no two labels are equal. */
const STEPS = Array.from({ length: 30 }, (_, at) => [1, 2, 5][at % 3] * 10 ** Math.floor(at / 3));
/** Line width in pixels. */
const WIDTH = 1.75;
const FONT = "12px system-ui, sans-serif";

/**
 * A chart in `box`. `lines`: `{label, colour, dash, width}`, with the names of colours; `format` makes a
 * value readable; `bare` leaves only the lines. Returns `{draw(times, values), close()}`.
 */
export function chart(box, { lines, format, height = 190, bare = false, sync = null }) {
  let plot = null;
  let last = null;

  function options() {
    const [text, grid] = [colour("muted"), colour("line")];
    const axis = { stroke: text, font: FONT, grid: { stroke: grid, width: 1 }, ticks: { show: false } };
    return {
      width: Math.max(box.clientWidth, 60),
      height,
      // On the right there is room for half of the last time.
      padding: bare ? [2, 0, 2, 0] : [8, 20, 0, 0],
      legend: {
        show: !bare,
        markers: {
          width: (_, line) => (lines[line - 1].width ?? WIDTH) + 0.5,
          dash: (_, line) => (lines[line - 1].dash ? "dashed" : "solid"),
        },
      },
      cursor: { show: !bare, y: false, sync: sync && { key: sync }, points: { size: 7 } },
      // The scale reaches at least the first grid line, so that the axis has a label.
      scales: { y: { range: (_, __, most) => [0, Math.max(most * 1.1, 1)] } },
      axes: [
        {
          ...axis,
          show: !bare,
          grid: { show: false },
          size: 30,
          space: 70,
          values: (_, ticks) => ticks.map((at) => minute(at * 1000)),
        },
        { ...axis, show: !bare, size: 66, space: 36, incrs: STEPS, values: (_, ticks) => ticks.map((at) => (at ? format(at) : "0")) },
      ],
      series: [
        { label: "Time", value: (_, at) => (at == null ? "now" : clock(at * 1000)) },
        ...lines.map((line) => ({
          label: line.label,
          stroke: colour(line.colour),
          width: line.width ?? WIDTH,
          dash: line.dash,
          points: { show: true, size: 4, fill: colour(line.colour), filter: lonely },
          value: (self, value, series, at) => format(at == null ? self.data[series].at(-1) : value),
        })),
      ],
    };
  }

  function draw(times, values) {
    last = [times, ...values];
    if (plot) plot.setData(last);
    else if (times.length) plot = new uPlot(options(), last, box);
  }

  function redraw() {
    plot?.destroy();
    plot = null;
    if (last) draw(last[0], last.slice(1));
  }

  const resizing = new ResizeObserver(() => {
    if (plot && box.clientWidth && box.clientWidth !== plot.width)
      plot.setSize({ width: box.clientWidth, height });
  });
  resizing.observe(box);
  return {
    draw,
    redraw,
    close: () => {
      resizing.disconnect();
      plot?.destroy();
    },
  };
}

/** Isolated values, which no line would make visible. */
function lonely({ data }, line) {
  const values = data[line];
  const isLonely = (at) => values[at] != null && values[at - 1] == null && values[at + 1] == null;
  return Array.from(values.keys()).filter(isLonely);
}
