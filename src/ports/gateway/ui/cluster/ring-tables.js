// The ring in words: the sectors by health, the nodes' shares, and all sectors a page at a time.

import { count, counted, nodeName, percent, rate } from "../core/format.js";
import { el, update } from "../parts/dom.js";
import { nodeLabel, nodeState } from "../parts/health.js";
import { swatch } from "../parts/palette.js";
import { table } from "../parts/table.js";
import { badge, button } from "../parts/widgets.js";
import { trackColour, tracked } from "./ring-picture.js";

/** @typedef {import("./sectors.js").Sector} Sector */
/** @typedef {import("./ring-picture.js").Scene} Scene */

const ROWS = 32;

/** @param {Sector} sector */
export const copiesText = ({ reached, owners }) => `${reached} of ${counted(owners.length, "copy", "copies")}`;

/** @param {Sector} sector */
export const movesText = ({ moves }) =>
  moves.map(({ from, to }) => `moving from ${nodeName(from)} to ${nodeName(to)}`).join(", ");

/** @param {Sector[]} sectors @param {boolean} isSplit */
export function healthSummary(sectors, isSplit) {
  return [...new Set(sectors.map(({ reached }) => reached))].sort().map((reached) => {
    const alike = sectors.filter((sector) => sector.reached === reached);
    const have = counted(alike.length, "sector has", "sectors have");
    return badge(alike[0].level, `${have} ${copiesText(alike[0])}${isSplit ? " on one side" : ""}`);
  });
}

/** @param {Scene} scene @param {(id: number) => void} toggle */
export function sharesTable(scene, toggle) {
  const { sectors, by, node } = scene;
  const members = [...new Set([...tracked({ ...scene, node: null }), ...scene.members])];
  const all = sectors.flatMap(({ owners }) => owners);
  const rows = members.map((member) => ({ ...member, owned: all.filter((id) => id === member.id).length }));
  /** @param {Member} member */
  const chooser = (member) =>
    el(
      "button.quiet",
      { value: member.id, "aria-pressed": String(node === member.id), click: () => toggle(member.id) },
      swatch(trackColour(member, by)),
      nodeLabel(member.id),
    );
  return table("Shares of the nodes", rows, [
    { head: tracked(scene) === scene.members ? "Track, from outside" : "Node", cell: chooser },
    { head: "State", cell: ({ id }) => nodeState(id, false) },
    { head: "Sectors", kind: "number", cell: ({ owned }) => count(owned) },
    { head: "Share", kind: "number", cell: ({ owned }) => percent((100 * owned) / all.length) },
  ]);
}

/** A table of all sectors, a page at a time. It turns to the page of the chosen sector.
 * @param {Scene} scene */
export function sectorsTable(scene) {
  let [first, chosen] = [0, -1];
  const [back, on] = [-ROWS, ROWS].map((step) => button(step < 0 ? "Previous" : "Next", () => draw(step)));
  const rows = el("div");
  const body = el("div.stack", null, el("div.buttons", null, back, on), rows);
  const node = el("details.card", { toggle: () => draw() }, el("summary", null, "All sectors"), body);

  function draw(step = 0) {
    if (!node.open) return;
    const { sector, sectors } = scene;
    if (sector !== null && sector !== chosen) [first, chosen] = [sector - (sector % ROWS), sector];
    first += step;
    [back.disabled, on.disabled] = [first === 0, first + ROWS >= sectors.length];
    const shown = table("Sectors and their owners", sectors.slice(first, first + ROWS), [
      { head: "Sector", cell: ({ id }) => el(id === sector ? "mark" : "span", null, `${id}`) },
      { head: "Owners", cell: (it) => [it.owners.map(nodeName).join(", "), " ", el("small", null, movesText(it))] },
      { head: "Health", cell: (it) => badge(it.level, copiesText(it)) },
      { head: "Requests/s", kind: "number", cell: ({ load }) => rate(load) },
    ]);
    update(rows, shown);
  }
  return { node, draw };
}
