// The hottest and the largest keys. The nodes look for them only while somebody asks.
//
// This page reads no key, because each read would show up among the hottest keys.

import { bytes, counted, rate, span } from "../core/format.js";
import { el, update } from "../parts/dom.js";
import { table } from "../parts/table.js";
import { card, empty, meter, note } from "../parts/widgets.js";
import { keyLink, silence } from "./parts.js";

/** @param {Page} page */
export function topKeys(page) {
  const [gaps, hot, large] = [el("div.stack"), el("div.stack.hot"), el("div.stack.large")];
  const cards = [card("Hottest keys", null, hot), card("Largest keys", null, large)];
  page.root.append(gaps, el("div.columns.top-keys", null, cards));
  page.follow(["topKeys"], ({ topKeys: told }) => {
    update(gaps, silence(told));
    update(hot, told && hottest(told));
    update(large, told && largest(told));
  });
}

/** @param {Subjects["topKeys"]} told */
function hottest({ hot, over_ms: over }) {
  if (!over) return empty("Sampling…", "The nodes sample requests while this page is open.");
  if (!hot.length) return empty("No key stands out.", `For ${span(over)}, the load was even or there was none.`);
  /** @param {typeof hot[0]} it */
  const all = (it) => it.reads_per_s + it.writes_per_s;
  return [
    note(`Estimated from a sample of the last ${span(over)}.`),
    table("Hottest keys", hot, [
      { head: "Key", kind: "wide", cell: keyLink },
      { head: "Requests/s", cell: (it) => meter(all(it), all(hot[0]), rate(all(it))) },
      { head: "Writes", kind: "number", cell: (it) => `${Math.round((100 * it.writes_per_s) / all(it))}\u00a0%` },
    ]),
  ];
}

/** @param {Subjects["topKeys"]} told */
function largest({ large, measured, complete }) {
  if (!large.length) return empty(complete ? "There are no keys." : "Measuring…");
  return [
    note(`Among ${counted(measured, "key")}${complete ? "" : " measured so far"}, by the stored bytes of one copy.`),
    table("Largest keys", large, [
      { head: "Key", kind: "wide", cell: keyLink },
      { head: "Size", cell: (it) => meter(it.bytes, large[0].bytes, bytes(it.bytes)) },
    ]),
    note("A collection counts with its index here. The list of keys and MEMORY USAGE estimate only its elements."),
  ];
}
