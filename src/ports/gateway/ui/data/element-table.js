// One page of a collection's elements, with its filter. It holds no more than a page, however large the collection is.

import { refusalOf } from "../core/api.js";
import { count } from "../core/format.js";
import { keyWord, redis, wordText } from "../core/redis.js";
import { el, fill, update, VERBATIM } from "../parts/dom.js";
import { table } from "../parts/table.js";
import { button, choice, empty, notice } from "../parts/widgets.js";

/** @typedef {import("./sources.js").Row} Row @typedef {import("./sources.js").Source} Source */
/** Where a page begins: `skip` elements after a cursor, since one request may return more than fits on a page.
 * @typedef {{cursor: string, skip: number}} Start */
/** @typedef {{rows: Row[], searched: number, next?: Start}} Sheet */

const ROWS = 50;
/** Elements in one request, which keeps a search from holding up a node. */
const STEP_MAX = 2000;
/** A search that has read more elements than this is not repeated automatically when the collection changes. */
const SEARCHED_LIVE_MAX = 2000;
const TYPING_MS = 250;

/** Yields a page as it grows.
 * @param {Place} place @param {Source} source @param {Start} start @param {string} filter @param {boolean} isReversed
 * @returns {AsyncGenerator<Sheet & {isDone: boolean}>} */
async function* search(place, source, { cursor, skip }, filter, isReversed) {
  /** @param {Row} row */
  const matches = ({ words }) => words.some((word) => wordText(word ?? "", Infinity).toLowerCase().includes(filter));
  /** @type {Row[]} */
  const rows = [];
  // The first request asks for exactly one page of rows, so that the next page can begin right at a cursor.
  for (let [size, sizeMax, searched] = [ROWS, filter ? STEP_MAX : ROWS, 0]; ; ) {
    const step = { cursor, size, isReversed };
    const replies = await redis(place.keyspace, [source.command(keyWord(place), step)]).catch((error) => {
      if (step.size === 1 || !/^TOOLARGE|too large|too much work/.test(refusalOf(error).message)) throw error;
    });
    if (!replies) {
      size = sizeMax = Math.ceil(size / 8);
      continue;
    }
    const { rows: read, next } = source.parse(replies[0], step);
    for (; skip < read.length; skip++, searched++) {
      if (filter && !matches(read[skip])) continue;
      if (rows.length === ROWS) return yield { rows, searched, next: { cursor, skip }, isDone: true };
      rows.push(read[skip]);
    }
    yield { rows, searched, isDone: next === null };
    if (next === null) return;
    [cursor, skip] = [next, skip - read.length];
    // A full page only needs to know whether another follows.
    size = !filter && rows.length === ROWS ? 1 : Math.min(4 * size, sizeMax);
  }
}

/** `actions` are the buttons of each row, by their texts.
 * @param {Place} place @param {Source} source @param {Record<string, false | ((row: Row) => unknown)>} actions
 * @param {Child} [adder] */
export function elementTable(place, source, actions, adder) {
  const [noun, { start, orders }] = [source.title.toLowerCase(), source];
  /** @param {string} label */
  const props = (label) => ({ ...VERBATIM, type: "search", placeholder: label, "aria-label": label, input });
  const filter = el("input.filter", props(`Filter ${noun}`));
  const from = start && el("input", { ...props(start.label), pattern: start.pattern, size: 11 });
  const order = orders && choice("Order", { usual: orders[0], reverse: orders[1] }, "usual", reorder);
  const [previous, next] = [button("Previous", () => turn(starts.slice(0, -1))), button("Next", forward)];
  const again = button("Changed: search again", () => read());
  const [body, status] = [el("div.stack.sheet"), el("span.note")];
  const foot = el("div.buttons.pager", null, status, again, previous, next);
  const node = el("div.stack.elements", null, el("div.buttons", null, filter, from, order, adder), body, foot);
  /** Where the pages up to the shown one begin.
   * @type {Start[]} */
  let starts = [{ cursor: "", skip: 0 }];
  /** @type {Sheet} */
  let sheet = { rows: [], searched: 0 };
  let [reads, typing, isReversed, isReading, isOutdated] = [0, 0, false, false, false];

  function input() {
    clearTimeout(typing);
    typing = setTimeout(() => turn([{ cursor: from?.validity.valid ? from.value : "", skip: 0 }]), TYPING_MS);
  }

  /** @param {string} name */
  function reorder(name) {
    isReversed = name === "reverse";
    input();
  }

  function forward() {
    if (sheet.next) turn([...starts, sheet.next]);
  }

  /** @param {Start[]} wanted */
  async function turn(wanted) {
    if (!wanted.length) return;
    [starts, sheet.next] = [wanted, undefined];
    await read();
    body.firstElementChild?.scrollTo(0, 0);
  }

  /** Ends a read that is under way. */
  async function read() {
    const number = ++reads;
    const pages = search(place, source, starts[starts.length - 1], filter.value.toLowerCase(), isReversed);
    [isReading, isOutdated, again.hidden] = [true, false, true];
    try {
      for await (const page of pages) {
        if (page.isDone && page.rows.length) await source.complete?.(place, page.rows);
        if (number !== reads || !node.isConnected) return;
        if (page.isDone || page.searched > SEARCHED_LIVE_MAX) draw(page, page.isDone);
      }
    } catch (error) {
      const trouble = `The ${noun} cannot be read: ${refusalOf(error).message}. `;
      if (number !== reads) return;
      fill(body, notice("bad", trouble, button("Try again", () => read())));
      fill(status);
    }
    isReading = false;
    if (isOutdated) follow();
  }

  /** Reads the page again after the collection has changed. After a long search it only offers to do so. */
  function follow() {
    if (isReading) isOutdated = true;
    else if (sheet.searched > SEARCHED_LIVE_MAX) again.hidden = false;
    else read();
  }

  /** A button is kept only while its place has the same element, so the focus never passes to another one.
   * @param {Row} row */
  function buttons(row) {
    const [at, value] = [sheet.rows.indexOf(row), wordText(row.words[0])];
    const all = Object.entries(actions).map(
      ([text, act]) => act && el("button", { type: "button", value, click: () => act(sheet.rows[at]) }, text),
    );
    return el("span.row-actions", null, all);
  }

  /** @param {Sheet} page @param {boolean} isDone */
  function draw(page, isDone) {
    sheet = page;
    const [{ rows, searched }, before] = [page, ROWS * (starts.length - 1)];
    const hasActions = Object.values(actions).some(Boolean);
    const all = table(source.title, rows, [...source.columns, hasActions && { head: "", kind: "wide", cell: buttons }]);
    update(body, rows.length ? all : isDone && empty(filter.value ? `No ${noun} match.` : `No ${noun} here.`));
    const shown = rows.length > 0 && `Rows ${count(before + 1)} to ${count(before + rows.length)}. `;
    update(status, shown, filter.value && `${count(searched)} searched${isDone ? "." : " so far…"}`);
    [previous.disabled, next.disabled] = [!before, !page.next];
    previous.hidden = next.hidden = !before && !page.next;
  }

  previous.hidden = next.hidden = again.hidden = true;
  return { node, read, follow };
}
