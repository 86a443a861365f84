// Requests, errors, p99 and the fullest disk, each with its last hour.

import { latency, percent, rate, seconds } from "../core/format.js";
import { followHistory, latest, p99, peak } from "../core/series.js";
import { chart } from "../parts/chart.js";
import { el, update } from "../parts/dom.js";
import { figure } from "../parts/widgets.js";

const SERIES = "requests,failed,read_p99_us,write_p99_us,disk_used_percent,disk_left_seconds";
const YEAR_SECONDS = 365 * 86400;

/** @typedef {import("../core/series.js").Series} Series */
/** @type {{label: string, colour: string, of: (steps: Steps) => Series, format: typeof rate, says?: typeof left}[]} */
const TRENDS = [
  { label: "Requests a second", colour: "accent", of: (it) => it.series.requests, format: rate },
  { label: "Errors a second", colour: "bad", of: (it) => it.series.failed, format: rate },
  { label: "Latency, p99", colour: "writes", of: p99, format: latency },
  { label: "Fullest disk", colour: "node-3", of: (it) => it.series.disk_used_percent, format: percent, says: left },
];

/** @param {Page} page */
export function trends(page) {
  const tiles = TRENDS.map((it) => ({
    ...it,
    now: el("div", null, figure(it.label, it.format(null), null)),
    spark: chart(page, { format: it.format, height: 40, isBare: true }),
  }));
  followHistory(page, "series", () => ({ series: SERIES }), (steps) => {
    for (const { label, colour, of, format, says, now, spark } of tiles) {
      const values = of(steps);
      const most = `${peak(values) ? `peak ${format(peak(values))}` : "none"} in the last hour`;
      const isKnown = latest(steps.series.requests) !== null;
      update(now, figure(label, format(latest(values)), isKnown ? (says?.(steps) ?? most) : "no figures now"));
      spark.draw(steps, [{ label, colour, values, isFilled: true }]);
    }
  });
  return el("div.tiles", null, tiles.map((it) => el("a.tile", { href: "#/metrics?range=1h" }, it.now, it.spark.node)));
}

/** When the first disk is full, at the pace of the last day.
 * @param {Steps} steps */
function left({ series }) {
  const time = latest(series.disk_left_seconds);
  if (time === null) return "no growth measured yet";
  if (time > YEAR_SECONDS) return "room for over a year";
  return time ? `a disk is full in about ${seconds(time)}` : "a disk is full";
}
