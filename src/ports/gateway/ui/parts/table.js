// A table from rows and columns. A wide one becomes a card for each row on a narrow screen.

import { el } from "./dom.js";

const COLUMNS_ON_PHONES = 4;

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} head
 * @property {(row: Row) => Children} cell
 * @property {"number" | "wide"} [kind] A number is aligned to the right. A wide cell has its own line in a card.
 * @property {string} [hint]
 */

/** @template Row @param {string} caption @param {Row[]} rows @param {(Column<Row> | false)[]} wanted */
export function table(caption, rows, wanted) {
  const columns = wanted.flatMap((column) => (column ? [column] : []));
  const heads = columns.map(({ head, kind, hint }) => el("th", { class: kind, scope: "col", title: hint }, head));
  const lines = rows.map((row) =>
    el("tr", null, columns.map(({ head, kind, cell }) => el("td", { class: kind, "data-head": head }, cell(row)))),
  );
  return el(
    columns.length > COLUMNS_ON_PHONES ? "div.table.cards" : "div.table",
    null,
    el("table", { "aria-label": caption }, el("thead", null, el("tr", null, heads)), el("tbody", null, lines)),
  );
}
