// Transactions: those that are prepared and wait for a decision, and the buttons that decide them.

import { ask } from "./api.js";
import { refresh } from "./cluster.js";
import { el, empty, sign, state, table } from "./dom.js";
import { count, keyPath, keyText, nodes, span } from "./format.js";

/** From this age on, `gtstore health` reports a transaction as a problem. */
const OVERDUE_MS = 60000;
const KEYS_SHOWN = 8;
const QUESTIONS = {
  commit: "Its writes take effect.",
  abort: "Its writes are discarded.",
};

export function transactions(page) {
  const answer = el("output");
  const nothing = empty(
    "No transaction waits for a decision.",
    "Ordinary transactions finish by themselves. Prepared ones appear here.",
  );

  async function decide(id, word) {
    if (!confirm(`Really ${word} transaction ${id}? ${QUESTIONS[word]} This cannot be undone.`)) return;
    try {
      const { result } = await ask("POST", `/v1/transactions/${id}/${word}`);
      answer.replaceChildren(sign("good"), " Transaction ", el("code.id", null, id), ` is ${result}.`);
    } catch (refusal) {
      const isUnknown = refusal.status === 0 || refusal.status === 504;
      const what = isUnknown ? "The outcome is unknown, and it is safe to try again" : "Not done";
      answer.replaceChildren(sign("bad"), ` ${what}: ${refusal.message}`);
    }
    refresh("transactions");
  }

  const rows = table(
    "Prepared transactions, oldest first",
    [
      { head: "Transaction", text: ({ id }) => id, build: ({ id }) => el("code.id", null, id) },
      {
        head: "Waits for",
        text: ({ age_ms: age }) => span(age),
        build: ({ age_ms: age }) => state(age > OVERDUE_MS ? "warn" : "info", span(age)),
      },
      { head: "Keys", text: ({ keys }) => JSON.stringify(keys), build: heldKeys },
      {
        head: "Prepared by",
        hint: "Any node can decide it",
        text: ({ node, voters }) => (voters.length ? `votes of ${nodes(voters)}` : nodes([node])),
      },
      {
        head: "Decide",
        text: ({ id }) => id,
        build: ({ id }) =>
          el(
            "span.buttons.decide",
            null,
            el("button", { click: () => decide(id, "commit") }, "Commit"),
            el("button.danger", { click: () => decide(id, "abort") }, "Abort"),
          ),
      },
    ],
    ({ id }) => id,
  );
  rows.node.hidden = nothing.hidden = true;

  page.root.append(
    el(
      "p.note",
      null,
      "A prepared transaction holds its keys until it is committed or aborted: reads get the old values, and " +
        "writes are refused. Decide it here only if the program that prepared it will not, and decide as it did.",
    ),
    rows.node,
    nothing,
    answer,
  );
  page.follow("transactions", ({ transactions: all }) => {
    rows.update(all);
    rows.node.hidden = !all.length;
    nothing.hidden = all.length > 0;
  });
}

function heldKeys({ keys, key_count: total }) {
  const shown = keys.slice(0, KEYS_SHOWN).map((held) => {
    const path = keyPath(held);
    const href = `#/keys/${path}?${new URLSearchParams({ keyspace: held.keyspace })}`;
    return el("li", null, el("a", { href }, keyText(path)), el("small", null, ` in ${held.keyspace}`));
  });
  const rest = total > shown.length ? el("li", null, `and ${count(total - shown.length)} more`) : null;
  return el("ul.held", null, shown, rest);
}
