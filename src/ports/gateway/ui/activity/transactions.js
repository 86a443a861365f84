// Transactions: those that are prepared and wait for a decision, and the buttons that decide them.

import { ask, refusalOf } from "../core/api.js";
import { capital, count, counted, nodes, span } from "../core/format.js";
import { keyAddress, keyPath, keyText } from "../core/keys.js";
import { refresh } from "../core/poll.js";
import { may } from "../core/rights.js";
import { confirmAction } from "../parts/confirm.js";
import { el, fill, update } from "../parts/dom.js";
import { table } from "../parts/table.js";
import { badge, card, code, empty, link, note, notice } from "../parts/widgets.js";
import { showDetails } from "./parts.js";
import { writesOf } from "./writes.js";

/** From this age on, `gtstore health` reports a transaction as a problem. */
const OVERDUE_MS = 60000;
const KEYS_SHOWN = 8;

/** Opens the page of prepared transactions. The rest of the URL's path is the id of a transaction to highlight.
 * @param {Page} page */
export function transactions(page) {
  const [rows, answer] = [el("div"), el("output")];
  const words = note(
    "A prepared transaction holds its keys: reads get the old values, and writes are refused. " +
      "Decide it here only if the program that prepared it will not, and decide as it did.",
  );
  page.root.append(answer, card("Prepared transactions", null, words, rows));

  /** @param {Prepared} it */
  const buttons = (it) =>
    ["commit", "abort"].map((verb) =>
      // The `value` is the id, so that a redraw by `update` does not reuse this button for another transaction.
      el("button", { value: it.id, click: () => decide(it, verb, answer) }, capital(verb)),
    );

  page.follow(["transactions"], (known) => {
    const all = known.transactions?.transactions;
    if (!all?.length) {
      return update(rows, all && empty("No transaction waits for a decision.", "Ordinary ones finish by themselves."));
    }
    const shown = table("Prepared transactions, oldest first", all, [
      { head: "Id", kind: "wide", cell: ({ id }) => el(id === page.path ? "mark" : "span", null, code(id)) },
      { head: "Age", cell: ({ age_ms: age }) => badge(age > OVERDUE_MS ? "warn" : "info", span(age)) },
      { head: "By", cell: ({ node, voters }) => (voters.length ? `votes of ${nodes(voters)}` : nodes([node])) },
      { head: "Keys", kind: "wide", cell: heldKeys },
      { head: "Decide", kind: "wide", cell: (it) => el("span.inline", null, writesButton(it), buttons(it)) },
    ]);
    update(rows, shown);
  });
}

/** @param {Prepared} prepared */
const writesButton = ({ id }) =>
  el("button", { value: id, click: () => showDetails(`Transaction ${id.slice(0, 8)}`, writesOf(id)) }, "Writes");

/** @param {Prepared} prepared @param {string} verb @param {HTMLElement} answer */
async function decide({ id, key_count: keys }, verb, answer) {
  const writes = verb === "commit" ? "take effect" : "are discarded";
  const isAgreed = await confirmAction({
    title: `${capital(verb)} transaction ${id.slice(0, 8)}?`,
    effect: `Its writes ${writes}, and ${counted(keys, "key is", "keys are")} released. This cannot be undone.`,
    details: writesOf(id),
    command: `gtstore tx ${verb} ${id}`,
    verb: `Yes, ${verb} it`,
  });
  if (!isAgreed) return;
  try {
    const { result } = await ask("POST", `/v1/transactions/${id}/${verb}`);
    fill(answer, notice("good", "Transaction ", code(id), ` is ${result}.`));
  } catch (error) {
    const { status, message } = refusalOf(error);
    fill(answer, notice("bad", `${capital(message)}.`, [0, 504].includes(status) && " It is safe to try again."));
  }
  refresh("transactions");
  refresh("health");
}

/** @param {Prepared} prepared */
function heldKeys({ keys, key_count: total }) {
  const shown = keys.slice(0, KEYS_SHOWN).map((held) => {
    const place = { keyspace: held.keyspace, path: keyPath(held) };
    const [name, where] = [code(keyText(place.path)), el("small", null, ` in ${held.keyspace}`)];
    return el("li", null, may("read", place) ? link(keyAddress(place), name) : name, where);
  });
  return el("ul.held", null, shown, total > shown.length && el("li", null, `and ${count(total - shown.length)} more`));
}
