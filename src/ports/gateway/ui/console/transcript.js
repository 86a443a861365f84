// The lines that were asked and answered, the latest at the bottom.

import { count } from "../core/format.js";
import { el, fill } from "../parts/dom.js";

const LINES_MAX = 200;
const LETTERS_MAX = 20000;

/** @param {string} greeting */
export function transcript(greeting) {
  const node = el("div.transcript", { role: "log", tabindex: 0 }, el("p.asked", null, greeting));
  /** @param {"asked" | "good" | "bad"} kind @param {string} text */
  function add(kind, text) {
    const rest = text.length > LETTERS_MAX && ` … and ${count(text.length - LETTERS_MAX)} more characters`;
    node.append(el(`p.${kind}`, null, text.slice(0, LETTERS_MAX), rest));
    if (node.children.length > LINES_MAX) node.firstElementChild?.remove();
    node.scrollTop = node.scrollHeight;
  }
  return { node, add, clear: () => fill(node) };
}
