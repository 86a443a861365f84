// Transfers: sectors on their way to new owners, and the hints for nodes that were away.

import { bytes, count, counted, nodes, seconds, sum } from "../core/format.js";
import { update } from "../parts/dom.js";
import { nodeLink } from "../parts/health.js";
import { table } from "../parts/table.js";
import { card, empty, meter, note } from "../parts/widgets.js";

/** @param {Page} page */
export function transfers(page) {
  page.follow(["transfers", "hints"], (known) => {
    const silent = known.hints?.silent ?? [];
    update(
      page.root,
      card("Moves", null, known.transfers && moves(known.transfers)),
      card("Hints", silent.length > 0 && note(`No answer from ${nodes(silent)}`), known.hints && hints(known.hints)),
    );
  });
}

/** @param {Subjects["transfers"]} all */
function moves(all) {
  if (!all.pairs.length) return empty("Nothing is moving.", "Sectors move when nodes join, leave or are replaced.");
  // A silent node reports no keys, so the whole is counted in sectors.
  const done = sum(all.pairs, (it) => (it.keys_total ? (it.keys / it.keys_total) * it.copies : it.done));
  const left = all.seconds_left ? `; about ${seconds(all.seconds_left)} left` : "";
  const copies = `${count(all.moves_done)} of ${counted(all.moves, "copy", "copies")} of sectors`;
  const pairs = table("Who sends to whom", all.pairs, [
    { head: "From", cell: ({ from }) => nodeLink(from) },
    { head: "To", cell: ({ to }) => nodeLink(to) },
    { head: "Keys", kind: "wide", cell: (it) => progress(it.keys, it.keys_total) },
    { head: "Sectors", kind: "number", cell: (it) => `${count(it.done)} of ${count(it.copies)}` },
    { head: "Sent", kind: "number", cell: (it) => bytes(it.bytes) },
    { head: "A second", kind: "number", cell: (it) => bytes(it.bytes_per_second) },
    { head: "Time left", kind: "number", cell: (it) => (it.done === it.copies ? "done" : seconds(it.seconds_left)) },
  ]);
  return [meter(done, all.copies, `${copies} moved, with ${bytes(all.bytes)}${left}`), pairs];
}

/** @param {number} done @param {number} total */
const progress = (done, total) => meter(done, total, `${count(done)} of ${count(total)}`);

/** @param {Subjects["hints"]} all */
function hints(all) {
  if (!all.hints.length) return empty("No hints.", "Nodes hold the writes for one that is away, until it is back.");
  return table("Hints by holder", all.hints, [
    { head: "Held by", cell: (it) => nodeLink(it.holder) },
    { head: "Owed to", cell: (it) => nodeLink(it.owed_to) },
    { head: "Delivered", kind: "wide", cell: (it) => progress(it.delivered, it.delivered + it.hints) },
    { head: "Waiting", kind: "number", cell: (it) => count(it.hints) },
    { head: "Size", kind: "number", cell: (it) => bytes(it.bytes) },
    { head: "Missed", kind: "number", hint: "Since the holder's restart", cell: (it) => count(it.missed) },
    { head: "Dropped", kind: "number", hint: "Anti-entropy repairs these writes", cell: (it) => count(it.dropped) },
  ]);
}
