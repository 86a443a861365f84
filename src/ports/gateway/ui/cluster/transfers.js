// Transfers: sectors on their way to new owners, a repair, and the hints for nodes that were away.

import { remember } from "../core/address.js";
import { bytes, count, counted, nodes, seconds, sum } from "../core/format.js";
import { known } from "../core/poll.js";
import { hasRole } from "../core/rights.js";
import { el, update } from "../parts/dom.js";
import { memberOf, nodeLabel, nodeLink } from "../parts/health.js";
import { table } from "../parts/table.js";
import { card, empty, meter, note, notice } from "../parts/widgets.js";
import { cancelMoves, repair } from "./actions.js";
import { actionButton, attempt } from "./outcome.js";

/** @param {Page} page */
export function transfers(page) {
  const mayAct = hasRole("cluster");
  if (mayAct && page.query.get("do") === "repair") attempt(repair);
  remember({ do: null });
  page.follow(["transfers", "repair", "hints", "health"], () => {
    const silent = known.hints?.silent ?? [];
    const isStuck = known.health?.findings.some(({ kind }) => kind === "copies_stuck");
    const isMoving = isStuck || Boolean(known.transfers?.pairs.length);
    const cancel = mayAct && isMoving && actionButton("Cancel the moves", cancelMoves, ".danger");
    update(
      page.root,
      card("Moves", cancel, known.transfers && moves(known.transfers)),
      card("Repair", mayAct && actionButton("Repair", repair), known.repair && repairs(known.repair)),
      card("Hints", silent.length > 0 && note(`No answer from ${nodes(silent)}`), known.hints && hints(known.hints)),
    );
  });
}

/** @param {Subjects["repair"]} all */
function repairs({ nodes: rows, silent }) {
  const [compared, left] = [sum(rows, (it) => it.compared), sum(rows, (it) => it.left)];
  const missed = sum(rows, (it) => it.missed);
  const total = compared + left + missed;
  if (!total) return empty("No repair was asked for.", "Nodes also compare their copies in the background.");
  const keys = `${counted(sum(rows, (it) => it.sent), "key")} sent, ${count(sum(rows, (it) => it.fetched))} fetched`;
  const shards = `${count(compared)} of ${counted(total, "shard")} compared`;
  const absent = silent.filter((id) => memberOf(id)?.membership !== "lost");
  return [
    meter(compared, total, `${left ? "Running" : "Finished"}: ${shards}; ${keys}`),
    missed > 0 && notice("warn", `${counted(missed, "shard")} could not be compared: other owners are away or busy.`),
    absent.length > 0 && notice("warn", `No answer from ${nodes(absent)}.`),
  ];
}

/** @param {Subjects["transfers"]} all */
function moves(all) {
  if (!all.pairs.length) return empty("Nothing is moving.", "Sectors move when nodes join, leave or are replaced.");
  // Overall progress is counted in copies of sectors, not in keys, because a silent node reports no key counts.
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
  const whole = meter(done, all.copies, `${copies} moved, with ${bytes(all.bytes)}${left}`);
  return [whole, el("div.scrolls", null, pairs)];
}

/** @param {number} done @param {number} total */
const progress = (done, total) => meter(done, total, `${count(done)} of ${count(total)}`);

/** The node that some hints are meant for. If it is gone for good, a note says that the present owners get them.
 * @param {number} id */
function hintTarget(id) {
  const isGone = known.health && (memberOf(id)?.membership ?? "lost") === "lost";
  return isGone ? [nodeLabel(id), note("gone: its hints go to the present owners")] : nodeLink(id);
}

/** @param {Subjects["hints"]} all */
function hints(all) {
  if (!all.hints.length) return empty("No hints.", "Nodes hold the writes for one that is away, until it is back.");
  return table("Hints by holder", all.hints, [
    { head: "Held by", kind: "wide", cell: (it) => nodeLink(it.holder) },
    { head: "Owed to", kind: "wide", cell: (it) => hintTarget(it.owed_to) },
    { head: "Handed off", kind: "wide", cell: (it) => progress(it.delivered, it.delivered + it.hints) },
    { head: "Waiting", kind: "number", cell: (it) => count(it.hints) },
    { head: "Size", kind: "number", cell: (it) => bytes(it.bytes) },
    { head: "Missed", kind: "number", hint: "Since the holder's restart", cell: (it) => count(it.missed) },
    { head: "Dropped", kind: "number", hint: "Anti-entropy repairs these writes", cell: (it) => count(it.dropped) },
  ]);
}
