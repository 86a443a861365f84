// Events: what has happened in the cluster, by day and newest first.

import { remember } from "../core/address.js";
import { clock } from "../core/format.js";
import { followHistory } from "../core/series.js";
import { el, update, VERBATIM } from "../parts/dom.js";
import { eventLog } from "../parts/event-log.js";
import { filter } from "../parts/filter.js";
import { timeRange } from "../parts/time-range.js";
import { button, card, choice, empty, notice } from "../parts/widgets.js";

/** How many events are shown at first. It is a power of two, like the number that the servers keep. */
const FIRST_SHOWN = 128;

/** @param {Page} page */
export function events(page) {
  let [level, limit] = [page.query.get("level") === "bad" ? "bad" : "", FIRST_SHOWN];
  const [log, trouble] = [el("div.stack"), el("div.stack")];
  const [range, node] = [timeRange(page, "all", changed), filter(page, "node", changed)];
  const levels = choice("Show", { "": "Everything", bad: "Only trouble" }, level, (chosen) => {
    level = chosen;
    changed();
  });
  const props = { type: "search", name: "text", placeholder: "User, keyspace, word", "aria-label": "Filter by text" };
  const text = el("input", { ...VERBATIM, ...props, value: page.query.get("text"), input: changed });
  const older = button("Show older events", () => {
    limit *= 2;
    ask();
  });
  older.hidden = true;
  page.root.append(el("div.filters", null, range.node, el("div.buttons", null, levels, node, text)));
  page.root.append(trouble, log, older);

  const ask = followHistory(
    page,
    "events",
    () => ({ ...range.params(), node: node.value, trouble: level && "true", text: text.value, limit: `${limit}` }),
    (found) => {
      update(log, found.events.length ? byDay(found.events) : empty("No events.", "None fits this range and filter."));
      older.hidden = !found.more;
    },
    (why) => update(trouble, why && notice("warn", `The events cannot be read: ${why}.`)),
  );

  function changed() {
    remember({ level, text: text.value });
    limit = FIRST_SHOWN;
    ask();
  }
}

/** @param {ClusterEvent[]} all */
function byDay(all) {
  const days = all.map(({ at_ms: at }) => new Date(at).toDateString());
  return [...new Set(days)].map((day) => {
    const title = new Date(day).toLocaleDateString("en-GB", { dateStyle: "full" });
    return card(title, null, eventLog(all.filter((_, at) => days[at] === day), clock));
  });
}
