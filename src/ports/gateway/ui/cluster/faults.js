// Faults: partitions, for trying out what the cluster does then.

import { ask } from "../core/api.js";
import { nodes, UNKNOWN } from "../core/format.js";
import { known, refresh } from "../core/poll.js";
import { confirmAction } from "../parts/confirm.js";
import { el, fill, update } from "../parts/dom.js";
import { nodeLabel, nodeState } from "../parts/health.js";
import { table } from "../parts/table.js";
import { button, card, code, empty, facts, note, notice, refusalNotice } from "../parts/widgets.js";

/** @param {Page} page */
export function faults(page) {
  const [rows, answer] = [el("div.scrolls"), el("output")];
  const heal = button("Heal everything", () => partition([], "All nodes hear each other again."));
  const buttons = el("div.buttons", { hidden: true }, button("Cut them off", cutOff, ".danger"), heal);
  const words = note(
    "The chosen nodes go on serving clients, but they and the others do not hear each other. ",
    ["Healing ends every partition at once, as ", code("heal"), " does at the prompt of ", code("gtstore dev"), "."],
  );
  const more = processes();
  page.root.append(card("Inject a partition", null, words, rows, buttons, answer), more);

  /** @param {number[][]} groups @param {string} done */
  async function partition(groups, done) {
    try {
      await ask("PUT", "/v1/cluster/faults", { body: JSON.stringify({ partition: groups }) });
      fill(answer, notice("good", done));
      refresh("faults");
    } catch (error) {
      fill(answer, refusalNotice(error));
    }
  }

  async function cutOff() {
    const boxes = [...rows.querySelectorAll("input")];
    const sides = [true, false].map((is) => boxes.filter((box) => box.checked === is).map((box) => Number(box.value)));
    if (sides.some((side) => !side.length)) return fill(answer, notice("info", "Choose some nodes, but not all."));
    const [away, rest] = sides.map(nodes);
    const isAgreed = await confirmAction({
      title: `Cut ${away} off from ${rest}?`,
      effect: "Until you heal it, each side refuses the keys for which it lacks a quorum.",
      command: `partition ${sides.join("|")}   # at the prompt of gtstore dev`,
      verb: "Yes, cut them off",
    });
    if (isAgreed) await partition(sides, `The sides do not hear each other: ${away}; ${rest}.`);
  }

  page.follow(["faults", "health"], ({ faults, health }) => {
    if (!faults || !health) return;
    buttons.hidden = words.hidden = more.hidden = !faults.nodes.length;
    const off = empty("Fault injection is off.", "Nodes allow it with ", code("--allow-fault-injection"), ".");
    update(rows, buttons.hidden ? off : nodeTable(health.members));
  });
}

/** A card with the `gtstore dev` commands that kill or pause a node. The page cannot do that itself, because a stopped
 * process could not be asked to start again. */
function processes() {
  const commands = facts({
    "Kill a node": code("kill NODE"),
    "Start it again": code("restart NODE"),
    "Pause it": code("pause NODE"),
    "Let it go on": code("resume NODE"),
  });
  const how = ["To stop its process, type these at the prompt of ", code("gtstore dev"), "."];
  const words = note("To the other nodes, one that is cut off looks paused. ", how);
  return card("Kill or pause a node", null, words, commands);
}

/** @param {Member[]} members */
function nodeTable(members) {
  /** @param {Member} member */
  const drops = ({ id }) => {
    const told = known.faults?.nodes.find((node) => node.id === id);
    return told ? nodes(told.drops) : UNKNOWN;
  };
  return table("Nodes to cut off", members, [
    { head: "Node", cell: ({ id }) => el("label", null, el("input", { type: "checkbox", value: id }), nodeLabel(id)) },
    { head: "State", cell: ({ id }) => nodeState(id, false) },
    { head: "Ignores", cell: drops },
  ]);
}
