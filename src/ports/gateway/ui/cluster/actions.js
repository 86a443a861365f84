// Join, Drain, Weight, Balance, Repair and Cancel: what each asks, and how it is worded.

import { ask } from "../core/api.js";
import { nodePhrase, nodes, nodeWord } from "../core/format.js";
import { confirmAction } from "../parts/confirm.js";
import { inform } from "../parts/dialog.js";
import { el } from "../parts/dom.js";
import { askForm, field } from "../parts/form.js";
import { memberOf } from "../parts/health.js";
import { optionsOf } from "../parts/widgets.js";
import { changeMembers } from "./plan.js";

/** @param {number[]} ids */
export const join = (ids) =>
  changeMembers(ids.map((node) => ({ change: "join", node })), {
    title: `Let ${nodes(ids)} join?`,
    effect: "The other nodes hand over a share of their sectors. All keys are served meanwhile.",
    verb: "Apply the plan",
    command: () => `gtstore cluster join ${ids.map(nodeWord).join(" ")} --apply`,
  });

/** @param {number} node */
export const drain = (node) =>
  changeMembers([{ change: "leave", node }], {
    title: `Drain ${nodePhrase(node)}?`,
    effect: "It hands all its data to the other nodes, leaves the cluster for good, and stops.",
    verb: "Drain the node",
    command: () => `gtstore cluster leave ${nodeWord(node)} --apply`,
  });

/** @param {number} node */
export function weigh(node) {
  const input = el("input", { type: "number", min: 0, max: 65535, required: true, value: memberOf(node)?.weight });
  const submit = (weight = input.valueAsNumber) =>
    changeMembers([{ change: "weight", node, weight }], {
      title: `Give ${nodePhrase(node)} the weight ${weight}?`,
      effect: "Sectors move until the shares follow the weights, as far as copies and zones allow.",
      verb: "Apply the plan",
      command: () => `gtstore cluster weight ${nodeWord(node)} ${weight} --apply`,
    });
  const fields = [field("Weight", input, "100 is usual, 200 twice the share, and 0 none.")];
  return askForm({ title: `Weight of ${nodePhrase(node)}`, fields, verb: "Show the plan", submit });
}

export function balance() {
  const options = Object.entries({ count: "The number of sectors", load: "The requests of the last 30 seconds" });
  const by = el("select", null, optionsOf(options));
  const submit = () =>
    changeMembers([{ change: `balance-${by.value}` }], {
      title: `Balance by ${by.value}?`,
      effect: "All keys are served while sectors move.",
      verb: "Apply the plan",
      command: ({ epoch }) => `gtstore cluster plan --balance ${by.value}\ngtstore cluster apply --epoch ${epoch}`,
    });
  const fields = [field("Even out", by, "A single hot key cannot be spread.")];
  return askForm({ title: "Balance the nodes", fields, verb: "Show the plan", submit });
}

export async function repair() {
  const isAgreed = await confirmAction({
    title: "Repair all sectors?",
    effect: "Each node compares its copies with the other owners now, and they exchange the writes that one lacks.",
    command: "gtstore repair",
    verb: "Begin the repair",
  });
  if (!isAgreed) return;
  await ask("POST", "/v1/cluster/repair");
  location.hash = "#/cluster/transfers";
}

export async function cancelMoves() {
  const isAgreed = await confirmAction({
    title: "Call off the moves?",
    effect: `Sectors that have not arrived stay where they are, draining nodes stay members, and a change of the
      number of copies is undone. The copies of evicted nodes are still rebuilt.`,
    command: "gtstore cluster cancel",
    verb: "Call them off",
  });
  if (!isAgreed) return;
  /** @type {{effects: string[]}} */
  const { effects } = await ask("POST", "/v1/cluster/cancel");
  inform("Done", effects.map((text) => el("p", null, text)));
}
