// A list of the cluster's events. Each time links to the charts around it.

import { capital, moment, withNames } from "../core/format.js";
import { el } from "./dom.js";
import { empty, note, sign } from "./widgets.js";

const AROUND_MS = 5 * 60e3;

/** An event's text for display. It is capitalised, unless it begins with a user's name.
 * @param {ClusterEvent} event */
export const eventText = ({ text, user }) => withNames(user ? text : capital(text));

/** @param {ClusterEvent[]} events */
export function eventLog(events, timeOf = moment) {
  if (!events.length) return empty("No events.");
  const items = events.map((event) => {
    const { at_ms: at, level, cause } = event;
    const charts = { href: `#/metrics?from=${at - AROUND_MS}&to=${at + AROUND_MS}`, title: "Metrics at that time" };
    const words = [level === "bad" && el("span.unseen", null, "Trouble: "), eventText(event)];
    const time = el("time", { datetime: new Date(at).toJSON() }, el("a", charts, timeOf(at)));
    return el("li", null, time, sign(level), el("div", null, words, cause && note(capital(withNames(cause)))));
  });
  return el("ol.log", { "aria-label": "Events, newest first" }, items);
}
