// A list of the cluster's events.

import { capital, moment } from "../core/format.js";
import { el } from "./dom.js";
import { empty, sign } from "./widgets.js";

/** @param {ClusterEvent[]} events */
export function eventLog(events) {
  if (!events.length) return empty("No events.", "This server notes what it sees from its start on.");
  const items = events.map(({ at_ms: at, level, text }) =>
    el(
      "li",
      null,
      el("time", { datetime: new Date(at).toISOString() }, moment(at)),
      sign(level),
      el("span", null, level === "bad" && el("span.unseen", null, "Trouble: "), capital(text)),
    ),
  );
  return el("ol.log", { "aria-label": "Events, newest first" }, items);
}
