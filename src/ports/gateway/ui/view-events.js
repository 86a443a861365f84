// Events: what has happened in the cluster, newest first.

import { el, empty, sign } from "./dom.js";
import { moment } from "./format.js";

const WORDS = { good: "good", bad: "trouble", info: "note" };

export function events(page) {
  const only = el("input", { type: "checkbox", change: () => draw() });
  const log = el("ol.log", { "aria-label": "Events, newest first" });
  const nothing = el("div");
  page.root.append(el("p", null, el("label", null, only, " Only troubles")), nothing, log);

  let shown = [];
  let isDrawn = false;
  function draw() {
    const chosen = only.checked ? shown.filter(({ level }) => level === "bad") : shown;
    nothing.replaceChildren(
      ...(chosen.length
        ? []
        : [
            only.checked && shown.length
              ? empty("No trouble.", "Nothing bad has happened for as far back as the web console knows.")
              : empty(
                  "Nothing has happened yet.",
                  "Nodes that come and go, sectors that move and copies that are repaired are told here.",
                ),
          ]),
    );
    log.replaceChildren(
      ...chosen.map(({ at_ms: at, level, text }) =>
        el(
          `li.${level}`,
          null,
          el("time", { datetime: new Date(at).toISOString() }, moment(at)),
          sign(level),
          el("span.unseen", null, `${WORDS[level]}: `),
          el("span", null, text),
        ),
      ),
    );
  }
  page.follow("events", ({ events }) => {
    if (isDrawn && events.length === shown.length && events[0] === shown[0]) return;
    isDrawn = true;
    shown = events;
    draw();
  });
}
