// Elements, made and kept up to date. Text from the cluster goes into text nodes only: nothing here,
// and nothing that uses it, ever parses a string as HTML.

import { UNKNOWN } from "./format.js";

const COLUMNS_ON_PHONES = 4;
const SVG = "http://www.w3.org/2000/svg";

/** `el("td.number", {title: "..."}, "text", child)`. Properties that are functions listen to that event. */
export function el(name, props, ...children) {
  const [tag, ...classes] = name.split(".");
  const node = document.createElement(tag);
  if (classes.length) node.className = classes.join(" ");
  for (const [key, value] of Object.entries(props ?? {})) {
    if (typeof value === "function") node.addEventListener(key, value);
    else if (value === true) node.setAttribute(key, "");
    else if (value !== false && value != null) node.setAttribute(key, value);
  }
  node.append(...children.flat().filter((child) => child != null));
  return node;
}

/** Sets a text only when it differs: an unchanged page costs nothing, and a selection in it stays. */
export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** One of the icons in index.html: good, bad, warn or info. Always shown with a label. */
export function sign(level) {
  const svg = document.createElementNS(SVG, "svg");
  svg.setAttribute("class", `sign ${level}`);
  svg.setAttribute("aria-hidden", "true");
  const use = document.createElementNS(SVG, "use");
  use.setAttribute("href", `#sign-${level}`);
  svg.append(use);
  return svg;
}

/** An icon with its label. */
export function state(level, words) {
  return el("span.state", null, sign(level), el("span", null, words));
}

/** A message with an icon. */
export function notice(level, ...words) {
  return el(`p.notice.${level}`, null, sign(level), el("span", null, ...words));
}

/** A progress bar with a text label. */
export function progress(done, total, words) {
  return el("progress", { value: done, max: Math.max(total, 1), "aria-label": words, title: words });
}

/** A placeholder that explains why there is nothing to show. */
export function empty(title, ...words) {
  return el("div.empty", null, el("p.title", null, title), el("p", null, ...words));
}

/**
 * A table that keeps its rows. Each column has `head`, `text(row)`, and where more than text is shown
 * `build(row)`, which is called only when the text has changed; `number` aligns it to the right. One that is
 * `optional` is hidden while it is empty in all rows. A wide table becomes `cards` on a narrow screen.
 */
export function table(caption, columns, keyOf) {
  const head = columns.map(({ head, number, hint }) =>
    el(number ? "th.number" : "th", { scope: "col", title: hint }, head),
  );
  const body = el("tbody");
  const node = el(
    columns.length > COLUMNS_ON_PHONES ? "div.table.cards" : "div.table",
    null,
    el("table", null, el("caption", null, caption), el("thead", null, el("tr", null, head)), body),
  );
  const rows = new Map();

  function make() {
    return el(
      "tr",
      null,
      columns.map(({ head, number }) => el(number ? "td.number" : "td", { "data-head": head })),
    );
  }

  function update(values) {
    const keys = new Set(values.map(keyOf));
    for (const [key, row] of rows)
      if (!keys.has(key)) {
        row.remove();
        rows.delete(key);
      }
    values.forEach((value, at) => {
      const key = keyOf(value);
      if (!rows.has(key)) rows.set(key, make());
      const row = rows.get(key);
      if (body.children[at] !== row) body.insertBefore(row, body.children[at] ?? null);
      columns.forEach((column, place) => fill(row.cells[place], column, value));
    });
    columns.forEach(({ optional, text }, place) => {
      if (!optional) return;
      const cells = [head[place], ...Array.from(body.rows, (row) => row.cells[place])];
      const isEmpty = values.every((value) => text(value) === UNKNOWN);
      cells.forEach((cell) => (cell.hidden = isEmpty));
    });
  }
  return { node, update, row: (key) => rows.get(key) };
}

function fill(cell, column, value) {
  const text = column.text(value) ?? "";
  if (!column.build) return setText(cell, text);
  if (cell.shownText === text) return undefined;
  cell.shownText = text;
  return cell.replaceChildren(column.build(value));
}
