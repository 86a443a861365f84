// Network: who hears whom as a matrix, and what each side of a partition refuses.

import { capital, counted, nodes } from "../core/format.js";
import { el, update } from "../parts/dom.js";
import { nodeLink, nodeState, noNodes } from "../parts/health.js";
import { badge, card, facts, note } from "../parts/widgets.js";

/** Above this many nodes the cells shrink. */
const ROOMY_MAX = 12;
/** By what an observer sees: the level, and a mark that needs no colour.
 * @type {Record<string, [Level, string]>} */
const CELLS = { up: ["good", "✓"], suspected: ["warn", "!"], unknown: ["info", "?"] };

/** @param {Page} page */
export function network(page) {
  page.follow(["health"], ({ health }) => {
    if (!health) return;
    if (!health.members.length) return update(page.root, noNodes());
    const legend = note("Each row is one server's view: heard (✓), suspected (!), not heard (✕), or unknown (?).");
    update(
      page.root,
      health.sides.length > 1 && el("div.columns.sides", null, health.sides.map(sideCard)),
      card("Who hears whom", null, legend, matrix(health)),
    );
  });
}

/** @param {Side} side */
function sideCard(side) {
  /** @param {Refused} refused */
  const effect = ({ sectors, keyspaces }) =>
    sectors ? badge("bad", `refused in ${counted(sectors, "sector")} of ${keyspaces.join(", ")}`) : null;
  const stoodIn = side.without_quorum.sectors;
  const sloppy = stoodIn ? badge("warn", `served, with fallbacks in ${counted(stoodIn, "sector")}`) : null;
  const all = facts({
    "Strong keys": effect(side.without_majority) ?? badge("good", "served"),
    "Eventual keys": effect(side.unserved) ?? sloppy ?? badge("good", "served"),
    Puts: effect(side.unwritable),
  });
  return card(capital(nodes(side.nodes)), note("one side of the partition"), all);
}

/** @param {Health} health */
function matrix({ members, hearing }) {
  const [ids, isRoomy] = [members.map(({ id }) => id), members.length <= ROOMY_MAX];
  const rows = [...ids, 0].map((observer) => {
    const view = hearing.find((it) => it.observer === observer);
    const cells = ids.map((id) => {
      const seen = view ? (view.unheard[id] ?? "up") : "unknown";
      const [level, mark] = CELLS[seen] ?? ["bad", "✕"];
      const words = `node ${id}: ${seen}`;
      return id === observer ? el("td") : el(`td.${level}`, { title: words, "aria-label": words }, mark);
    });
    const name = observer ? [nodeLink(observer), " ", nodeState(observer)] : "Manager";
    return el("tr", null, el("th", { scope: "row" }, name), cells);
  });
  const heads = ["hears node", ...ids].map((head) => el("th", { scope: "col" }, `${head}`));
  const whole = el("table", null, el("thead", null, el("tr", null, heads)), el("tbody", null, rows));
  return el(isRoomy ? "div.matrix" : "div.matrix.dense", null, whole);
}
