// Transfers and hints: data on its way to new owners, and writes kept for nodes that were away.

import { el, empty, progress, setText, table } from "./dom.js";
import { bytes, count, counted, nodes, span } from "./format.js";

const rate = (value) => (value == null ? "–" : `${bytes(value)}/s`);
const left = (seconds) => (seconds == null ? "–" : span(seconds * 1000));

export function transfers(page) {
  moves(page);
  hints(page);
}

/** A part of the page that shows either its table or why there is none. */
function part(page, title, rows, nothing) {
  const words = el("p.note");
  const bar = el("progress.wide", { "aria-label": title });
  const full = el("div", { hidden: true }, bar, words, rows.node);
  page.root.append(el("section", null, el("h2", null, title), nothing, full));
  return (values, text, done, total) => {
    nothing.hidden = values.length > 0;
    full.hidden = !values.length;
    bar.max = Math.max(total, 1);
    bar.value = done;
    setText(words, text);
    rows.update(values);
  };
}

function moves(page) {
  const rows = table(
    "Who sends to whom",
    [
      { head: "From", text: ({ from }) => `node ${from}` },
      { head: "To", text: ({ to }) => `node ${to}` },
      {
        head: "Done",
        text: ({ keys, keys_total: total }) => `${keys} of ${total}`,
        build: ({ keys, keys_total: total }) =>
          progress(keys, total, `${count(keys)} of ${count(total)} keys`),
      },
      { head: "Sectors", number: true, text: ({ done, copies }) => `${count(done)} of ${count(copies)}` },
      { head: "Keys", number: true, text: ({ keys }) => count(keys) },
      { head: "Sent", number: true, text: (pair) => bytes(pair.bytes) },
      { head: "Speed", number: true, text: (pair) => rate(pair.bytes_per_second) },
      { head: "Time left", number: true, text: (pair) => (pair.done === pair.copies ? "done" : left(pair.seconds_left)) },
    ],
    ({ from, to }) => `${from} ${to}`,
  );
  const show = part(
    page,
    "Sectors on their way",
    rows,
    empty(
      "Nothing is moving.",
      "When nodes join, leave or are replaced, their sectors are handed over here while the cluster serves.",
    ),
  );
  page.follow("transfers", (all) => {
    const speed = all.bytes_per_second ? ` at ${rate(all.bytes_per_second)}` : "";
    const time = all.seconds_left ? ` About ${left(all.seconds_left)} left.` : "";
    const words =
      `${count(all.moves_done)} of ${counted(all.moves, "copy", "copies")} of sectors handed over: ` +
      `${count(all.keys)} of ${count(all.keys_total)} keys, ${bytes(all.bytes)}${speed}.${time}`;
    show(all.pairs, words, sectorsDone(all.pairs), all.copies);
  });
}

/**
 * Progress in sectors. A silent node reports no keys, so they are missing
 * in the sum of keys, and its sectors are not done.
 */
function sectorsDone(pairs) {
  const share = ({ keys, keys_total: total, done, copies }) => (total ? (keys / total) * copies : done);
  return pairs.reduce((sum, pair) => sum + share(pair), 0);
}

function hints(page) {
  const rows = table(
    "Hints by holder",
    [
      { head: "Held by", text: ({ holder }) => `node ${holder}` },
      { head: "Owed to", text: (hint) => `node ${hint.owed_to}` },
      {
        head: "Handed over",
        text: ({ delivered, hints }) => `${delivered} of ${delivered + hints}`,
        build: ({ delivered, hints }) =>
          progress(delivered, delivered + hints, `${count(delivered)} of ${count(delivered + hints)} writes`),
      },
      { head: "Waiting", number: true, text: ({ hints }) => count(hints) },
      { head: "Size", number: true, text: (hint) => bytes(hint.bytes) },
      {
        head: "Missed in all",
        number: true,
        hint: "Since the holder's last restart",
        text: ({ missed }) => count(missed),
      },
      {
        head: "Dropped",
        number: true,
        hint: "Over the limit, since the holder's last restart: anti-entropy repairs these writes",
        text: ({ dropped }) => count(dropped),
      },
    ],
    ({ holder, owed_to: owedTo }) => `${holder} ${owedTo}`,
  );
  const show = part(
    page,
    "Hints: writes that nodes have missed",
    rows,
    empty(
      "No node is owed anything.",
      "Other nodes hold hints for a node that is away, and deliver them when it is back.",
    ),
  );
  page.follow("hints", ({ hints, silent }) => {
    const waiting = hints.reduce((sum, hint) => sum + hint.hints, 0);
    const done = hints.reduce((sum, hint) => sum + hint.delivered, 0);
    const unheard = silent.length ? ` What ${nodes(silent)} may keep is not known: no answer.` : "";
    show(
      hints,
      `${waiting ? `${counted(waiting, "write")} waiting` : "All have been handed over"}.${unheard}`,
      done,
      done + waiting,
    );
  });
}
