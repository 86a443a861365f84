// Add and Replace: dialogs that show how to start a new node, notice when it is there, and go on to the plan.
//
// The new node is started with --manual, so that its share is reviewed before it joins.

import { capital, nodePhrase, nodes, nodeWord } from "../core/format.js";
import { follow, known } from "../core/poll.js";
import { el, update } from "../parts/dom.js";
import { askForm, field } from "../parts/form.js";
import { downFor, nodeLabel } from "../parts/health.js";
import { notice, optionsOf } from "../parts/widgets.js";
import { join } from "./actions.js";
import { startCommand } from "./newcomer.js";
import { changeMembers } from "./plan.js";

/** @type {(keyof Subjects)[]} */
const FOLLOWED = ["health", "nodes", "keyspaces"];
const NOT_THERE = "Start the new node first. It shows here within seconds.";

/** The running nodes that own nothing yet. */
export const waitingNodes = () =>
  (known.health?.members ?? []).filter((it) => it.membership === "waiting" && it.state !== "down").map(({ id }) => id);

function arrivals(ids = waitingNodes()) {
  if (!ids.length) return notice("info", "Waiting for a new node…");
  return notice("good", `${capital(nodes(ids))} ${ids.length > 1 ? "are" : "is"} ready to join.`);
}

/** A form that is redrawn as the cluster changes.
 * @param {Omit<Parameters<typeof askForm>[0], "verb">} form @param {() => void} draw */
async function askLive(form, draw) {
  const ends = FOLLOWED.map((name) => follow(name, draw));
  draw();
  await askForm({ ...form, verb: "Show the plan" });
  for (const end of ends) end();
}

export function add() {
  const [start, status] = [startCommand(), el("output")];
  function submit() {
    if (!waitingNodes().length) throw new Error(NOT_THERE);
    return join(waitingNodes());
  }
  return askLive({ title: "Add a node", fields: [start.node, status], submit }, () => {
    start.draw();
    update(status, arrivals());
  });
}

/** Whether the other members are enough for all copies.
 * @param {number} dead */
function canSpare(dead) {
  const owners = known.health?.members.filter((it) => it.weight !== 0 && ["normal", "joining"].includes(it.membership));
  return known.keyspaces?.every(({ n }) => n <= (owners ?? []).filter(({ id }) => id !== dead).length);
}

/** @param {number} node */
export function replace(node) {
  const start = startCommand(known.nodes?.nodes.find(({ id }) => id === node)?.zone);
  const [heir, status, spare] = [el("select", { change: draw }), el("output"), el("span")];

  function draw() {
    const [chosen, waiting] = [heir.value, waitingNodes()];
    const fresh = waiting.length ? waiting.map((id) => [`${id}`, nodeLabel(id)]) : [["new", "A new node"]];
    const options = canSpare(node) ? [...fresh, ["others", "The remaining nodes"]] : fresh;
    update(heir, optionsOf(options));
    heir.value = options.some(([value]) => value === chosen) ? chosen : options[0][0];
    update(spare, canSpare(node) ? "The remaining nodes are enough, if they have room." : "Too few nodes remain.");
    start.node.hidden = heir.value !== "new";
    start.draw();
    update(status, heir.value !== "others" && arrivals());
  }

  function submit(by = Number(heir.value) || null) {
    if (heir.value === "new") throw new Error(NOT_THERE);
    return changeMembers([{ change: "replace", node, by }], {
      title: `Replace ${nodePhrase(node)}?`,
      effect: "Its copies are rebuilt from the other owners.",
      verb: "Replace the node",
      command: () => `gtstore cluster replace ${(by ? [node, by] : [node]).map(nodeWord).join(" ")} --apply`,
    });
  }

  const hint = notice(
    "warn",
    el("strong", null, "If its data directory is intact, start the node again instead. "),
    `It has been down${downFor(node)}, and catches up by itself when it returns. A replaced node can never return.`,
  );
  const fields = [hint, field("Rebuild its copies on", heir, spare), start.node, status];
  return askLive({ title: `Replace ${nodePhrase(node)}`, fields, submit }, draw);
}
