// The history that the servers keep: series with one value for each step, and events.

import { get, refusalOf } from "./api.js";
import { queryOf } from "./keys.js";
import { known } from "./poll.js";

/** A value is null where nothing is known.
 * @typedef {(number | null)[]} Series */

export const HOUR_MS = 3600e3;

/** Keeps a query's answer up to date while a page is open. It is asked again only when the frame's small polls show a
 * new step or event. Returns a function to call when the query has changed.
 * @template {"series" | "events"} Route
 * @param {Page} page @param {Route} route @param {() => Record<string, Maybe<string>>} params
 * @param {(answer: Subjects[Route]) => void} draw @param {(trouble: string) => void} [report] Gets an error, or "". */
export function followHistory(page, route, params, draw, report) {
  let [asked, awaited, everyMs, turn] = ["", "", 1, 0];
  const stateOf = (/** @type {string} */ path) => {
    const step = Math.floor((known.series?.until_ms ?? 0) / everyMs);
    // The nodes' names may arrive after the answer, which must then be drawn again.
    return [path, step, known.events?.revision, known.health?.members.map(({ name }) => name).join("")].join();
  };
  function ask() {
    const path = `/v1/history/${route}?${queryOf(params())}`;
    // Do not repeat a request in flight. Only the newest one's answer is drawn, so on a slow link none would ever be.
    if (document.hidden || awaited === path || asked === stateOf(path)) return;
    [asked, awaited] = [stateOf(path), path];
    const own = ++turn;
    const show = (/** @type {any} */ answer) => {
      if (own !== turn) return;
      awaited = "";
      // Ask four times per interval of the series, because rows can arrive late: after an outage, or when a node's rows
      // are first requested.
      everyMs = (answer.step_ms ?? 60e3) / 4;
      report?.("");
      draw(answer);
    };
    get(path).then(show, (error) => {
      if (own !== turn) return;
      asked = awaited = "";
      report?.(refusalOf(error).message);
    });
  }
  page.follow(["series", "events", "health"], ask);
  page.until(() => ++turn);
  return ask;
}

/** The higher p99 of reads and writes, in microseconds.
 * @param {Steps} steps */
export const p99 = ({ series }) =>
  series.read_p99_us.map((read, at) => Math.max(read ?? 0, series.write_p99_us[at] ?? 0) || null);

/** @param {Series} series */
export const latest = (series) => series[series.length - 1];

/** @param {Series} series */
export const peak = (series) => Math.max(0, ...series.map(Number));
