// The choice of a time range, which is kept in the URL: `range=1h` follows the present, and `from` with `to` stays.

import { remember } from "../core/address.js";
import { moment } from "../core/format.js";
import { known } from "../core/poll.js";
import { HOUR_MS } from "../core/series.js";
import { el, update } from "./dom.js";
import { button, choice } from "./widgets.js";

const NAMES = { "15m": "15 min", "1h": "1 h", "6h": "6 h", "24h": "24 h", night: "Last night" };
/** @type {Record<string, number>} */
const SPANS_MS = { "15m": HOUR_MS / 4, "1h": HOUR_MS, "6h": 6 * HOUR_MS, "24h": 24 * HOUR_MS };
const SPAN_MS_MIN = 30e3;
/** The hours at which a night begins and ends. */
const NIGHT = [18, 8];
/** The last time that a `Date` can hold. */
const TIME_MS_MAX = 8.64e15;

/** @param {Page} page @param {"15m" | "all"} usual @param {() => void} changed */
export function timeRange({ query }, usual, changed) {
  const names = usual === "all" ? { all: "All", ...NAMES } : NAMES;
  let name = Object.keys(names).find((it) => it === query.get("range")) ?? usual;
  const given = ["from", "to"].map((it) => Math.round(Number(query.get(it))));
  let fixed = given[0] > 0 && given[1] > given[0] && given[1] < TIME_MS_MAX ? given : null;
  const presets = choice("Time range", names, name, (chosen) => {
    name = chosen;
    set(null);
  });
  const [earlier, later] = [button("‹ Earlier", () => shift(-1)), button("Later ›", () => shift(1))];
  const [words, reset] = [el("span.note.range"), button("Reset zoom", () => set(null))];

  const now = () => known.series?.until_ms ?? Date.now();
  const bounds = () => fixed ?? (name === "night" ? lastNight() : null);
  const inUrl = () => ({ range: fixed ? "" : name, from: fixed && `${fixed[0]}`, to: fixed && `${fixed[1]}` });

  /** The parameters of a query. */
  function params() {
    const [from, to] = bounds() ?? [];
    return to ? { to: `${to}`, span: `${to - from}` } : { span: `${SPANS_MS[name] ?? ""}` };
  }

  /** @param {number} spans */
  function shift(spans) {
    const [from, to] = bounds() ?? [now() - SPANS_MS[name], now()];
    const end = Math.min(to + spans * (to - from), now());
    set(end === now() && name !== "night" ? null : [end - (to - from), end]);
  }

  /** @param {number[] | null} range */
  function set(range) {
    fixed = range && [range[0], Math.max(range[1], range[0] + SPAN_MS_MIN)].map(Math.round);
    remember(inUrl());
    show();
    changed();
  }

  function show() {
    for (const it of presets.querySelectorAll("button")) it.ariaPressed = String(!fixed && it.value === name);
    earlier.disabled = !fixed && name === "all";
    later.disabled = !bounds();
    reset.hidden = !fixed;
    update(words, bounds()?.map(moment).join(" to "));
  }
  show();
  return { node: el("div.buttons", null, presets, earlier, later, reset, words), params, inUrl, zoom: set };
}

function lastNight() {
  const evening = new Date();
  evening.setDate(evening.getDate() - 1);
  return [evening.setHours(NIGHT[0], 0, 0, 0), new Date().setHours(NIGHT[1], 0, 0, 0)];
}
