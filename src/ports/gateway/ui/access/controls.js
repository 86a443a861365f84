// The controls and cells that the pages of the Access view share.

import { clusterNow } from "../core/clock.js";
import { count, moment, span } from "../core/format.js";
import { el, update, VERBATIM } from "../parts/dom.js";
import { nodeLabel } from "../parts/health.js";
import { table } from "../parts/table.js";
import { badge, card, empty, note, optionsOf } from "../parts/widgets.js";

export const DAY_MS = 86400e3;
const SOON_MS = 14 * DAY_MS;
const ROWS_MAX = 200;

/** @param {string} name @param {Parameters<typeof el>[1]} [props] */
export const input = (name, props) => el("input", { ...VERBATIM, name, ...props });

/** @param {string} label @param {string[][]} options @param {Maybe<string>} [chosen] */
export const select = (label, options, chosen) => el("select", { "aria-label": label }, optionsOf(options, chosen));

/** @param {string} text @param {boolean} checked */
export function checkbox(text, checked, hint = "") {
  const box = el("input", { type: "checkbox", value: text, checked });
  return { box, label: el("label", null, box, text, hint && el("small", null, ` ${hint}`)) };
}

/** A button for a table row. Its `value` is the row, because a redraw would otherwise keep an equal-looking button that
 * acts on another row.
 * @template Row @param {string} text @param {Row} row @param {(row: Row) => unknown} act */
export const rowButton = (text, row, act, kind = "") =>
  el(`button${kind}`, { type: "button", value: JSON.stringify(row), click: () => act(row) }, text);

/** @param {NamedServer} server */
export const serverName = ({ node, addr }) => (node ? nodeLabel(node) : `Manager ${addr}`);

/** @param {string} time */
export function expiry(time, warns = true) {
  const [title, leftMs] = [moment(Date.parse(time)), Date.parse(time) - clusterNow()];
  const words = leftMs > 0 ? `in ${span(leftMs)}` : `${span(-leftMs)} ago`;
  return el("time", { title }, warns && leftMs < SOON_MS ? badge(leftMs > 0 ? "warn" : "bad", words) : words);
}

/** A card with a table and a filter. `show` takes the rows.
 * @template {object} Row
 * @param {string} title @param {Child[]} buttons @param {import("../parts/table.js").Column<Row>[]} columns
 * @param {string} purpose Shown while there are no rows. */
export function listCard(title, buttons, columns, purpose) {
  /** @type {Row[] | undefined} */
  let rows;
  const [box, noun] = [el("div.stack"), title.toLowerCase()];
  const filter = input("filter", { type: "search", placeholder: "Filter", "aria-label": `Filter the ${noun}` });
  function show(fresh = rows) {
    rows = fresh;
    if (!rows) return;
    const found = rows.filter((row) => Object.values(row).join(" ").toLowerCase().includes(filter.value.toLowerCase()));
    if (!found.length) return update(box, empty(`No ${noun}.`, rows.length ? "None matches the filter." : purpose));
    const more = found.length > ROWS_MAX && note(`The filter finds the other ${count(found.length - ROWS_MAX)}.`);
    update(box, table(title, found.slice(0, ROWS_MAX), columns), more);
  }
  filter.addEventListener("input", () => show());
  return { box: card(title, el("div.buttons", null, filter, buttons), box), show };
}
