// The lines of a tree, and its keyboard. Only the lines in sight have elements.

import { el, update } from "../parts/dom.js";

/** @typedef {import("./prefix-tree.js").Row} Row */

/** As in tree.css. */
const ROW_PX = 30;
const ROWS_AROUND = 12;

/** `draw` makes the cells of lines. Enter presses the link in a line.
 * @param {{draw: (rows: Row[]) => Children[], toggle: (row: Row) => void}} owner */
export function treeView({ draw, toggle }) {
  /** @type {Row[]} */
  let rows = [];
  let chosen = 0;
  const lines = el("div", { role: "none" });
  const roles = { role: "tree", "aria-label": "Keys", tabindex: 0 };
  const node = el("div.keys", { ...roles, scroll: paint, keydown, click }, lines);

  function paint() {
    lines.style.paddingTop = "0";
    lines.style.height = `${rows.length * ROW_PX}px`;
    const first = Math.max(Math.floor(node.scrollTop / ROW_PX) - ROWS_AROUND, 0);
    const seen = rows.slice(first, first + Math.ceil(innerHeight / ROW_PX) + ROWS_AROUND);
    lines.style.paddingTop = `${first * ROW_PX}px`;
    update(lines, draw(seen).map((cells, at) => line(first + at, cells)));
    node.setAttribute("aria-activedescendant", seen.includes(rows[chosen]) ? `line-${chosen}` : "");
  }

  /** @param {number} at @param {Children} cells */
  function line(at, cells) {
    const { level, isOpen } = rows[at];
    const state = { "aria-level": level, "aria-expanded": isOpen?.toString(), "aria-selected": String(at === chosen) };
    const item = el("div", { id: `line-${at}`, role: "treeitem", ...state }, cells);
    item.style.setProperty("--level", String(level - 1));
    return item;
  }

  /** @param {number} at */
  function choose(at) {
    chosen = Math.max(Math.min(at, rows.length - 1), 0);
    node.scrollTop = Math.min(Math.max(node.scrollTop, (chosen + 1) * ROW_PX - node.clientHeight), chosen * ROW_PX);
    paint();
  }

  /** @param {{target: Element}} event */
  function click({ target }) {
    const item = target.closest("[role=treeitem]");
    if (!item) return;
    chosen = Number(item.id.slice("line-".length));
    node.focus({ preventScroll: true });
    if (!target.closest("a") && rows[chosen].isOpen !== undefined) toggle(rows[chosen]);
  }

  /** @param {KeyboardEvent} event */
  function keydown(event) {
    const [row, page] = [rows[chosen], Math.floor(node.clientHeight / ROW_PX)];
    if (!row || event.altKey || event.ctrlKey || event.metaKey) return;
    const parent = rows.slice(0, chosen).map(({ level }) => level).lastIndexOf(row.level - 1);
    const step = {
      ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, End: rows.length, Home: -chosen, Enter: 0, " ": 0,
      ArrowRight: row.isOpen ? 1 : 0,
      ArrowLeft: row.isOpen || parent < 0 ? 0 : parent - chosen,
    }[event.key];
    if (step === undefined) return;
    event.preventDefault();
    choose(chosen + step);
    const toggles = [" ", row.isOpen ? "ArrowLeft" : "ArrowRight"].includes(event.key);
    if (event.key === "Enter") lines.querySelector(`#line-${chosen}`)?.querySelector("a")?.click();
    else if (row.isOpen !== undefined && toggles) toggle(row);
  }

  /** The chosen line stays chosen, wherever it is now.
   * @param {Row[]} fresh */
  function show(fresh) {
    const id = chosen > 0 && rows[chosen]?.id;
    [rows, chosen] = [fresh, Math.max(fresh.findIndex((row) => row.id === id), 0)];
    paint();
  }

  return { node, show, paint, choose };
}
