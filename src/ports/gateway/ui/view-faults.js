// Faults: nodes that do not hear each other, for trying out what the cluster does then.

import { ask } from "./api.js";
import { refresh } from "./cluster.js";
import { el, sign, table } from "./dom.js";
import { nodes as named } from "./format.js";
import { nodeLabel, standing, standingSign } from "./standing.js";

export function faults(page) {
  const cut = new Set();
  /** By node: whose messages it drops. */
  let dropped = new Map();
  const answer = el("output");
  const rows = table(
    "Nodes to cut off",
    [
      {
        head: "Cut off",
        text: nodeLabel,
        build: ({ id, name }) =>
          el(
            "label",
            null,
            el("input", {
              type: "checkbox",
              change: ({ target }) => (target.checked ? cut.add(id) : cut.delete(id)),
            }),
            ` ${nodeLabel({ id, name })}`,
          ),
      },
      {
        head: "Is now",
        text: (node) => standing(node).words,
        build: standingSign,
      },
      {
        head: "Does not hear",
        hint: "Whose messages it drops, because it was told to",
        text: ({ id }) => {
          const others = dropped.get(id);
          return others ? (others.length ? named(others) : "–") : "not known";
        },
      },
    ],
    ({ id }) => id,
  );

  let members = [];
  async function partition(groups, done) {
    try {
      await ask("PUT", "/v1/cluster/faults", { body: JSON.stringify({ partition: groups }) });
      answer.replaceChildren(sign("good"), ` ${done}`);
      refresh("faults");
    } catch (refusal) {
      answer.replaceChildren(sign("bad"), ` Not done: ${refusal.message}`);
    }
  }
  function cutOff() {
    const ids = members.map(({ id }) => id);
    const [away, rest] = [ids.filter((id) => cut.has(id)), ids.filter((id) => !cut.has(id))];
    if (!away.length || !rest.length) {
      answer.replaceChildren(sign("info"), " Choose some of the nodes, but not all.");
      return undefined;
    }
    return partition([rest, away], `From now on ${named(away)} and ${named(rest)} do not hear each other.`);
  }

  page.root.append(
    el(
      "p.note",
      null,
      "These nodes take orders to misbehave. Those chosen here run on and answer clients, but hear " +
        "nothing from the others, nor the others from them. Watch the overview: within seconds the cluster finds out. " +
        "To end and restart whole processes, use ",
      el("code", null, "kill"),
      " and ",
      el("code", null, "restart"),
      " at the prompt of ",
      el("code", null, "gtstore dev"),
      ".",
    ),
    el("div.narrow", null, rows.node),
    el(
      "p.buttons",
      null,
      el("button.danger", { click: cutOff }, "Cut them off"),
      el("button", { click: () => partition([], "All nodes hear each other again.") }, "Heal everything"),
    ),
    answer,
  );
  page.follow("status", ({ nodes }) => {
    members = nodes;
    rows.update(members);
  });
  page.follow("faults", ({ nodes }) => {
    dropped = new Map(nodes.map(({ id, drops }) => [id, drops]));
    rows.update(members);
  });
}
