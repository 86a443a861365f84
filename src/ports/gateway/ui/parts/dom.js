// Elements, made and kept up to date. Text from the cluster goes into text nodes only: nothing here, and nothing that
// uses it, ever parses a string as HTML.

const SVG = "http://www.w3.org/2000/svg";

/** For fields that take keys, values and commands. */
export const VERBATIM = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };

/** `el("td.number", {title: "..."}, "text", child)`. Properties that are functions listen to that event.
 * @template {string} Name
 * @param {Name} name
 * @param {Maybe<Record<string, Maybe<string | number | boolean> | ((event: any) => unknown)>>} [props]
 * @param {Children[]} children */
export function el(name, props, ...children) {
  const [tag, ...classes] = name.split(".");
  const node = document.createElement(tag);
  if (classes.length) node.className = classes.join(" ");
  for (const [key, value] of Object.entries(props ?? {})) {
    if (typeof value === "function") node.addEventListener(key, value);
    else if ((value ?? false) !== false) node.setAttribute(key, value === true ? "" : String(value));
  }
  fill(node, ...children);
  return /** @type {ElementOf<Name>} */ (node);
}

/** An element of index.html.
 * @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** Replaces an element's children.
 * @param {Element} node @param {Children[]} children */
export function fill(node, ...children) {
  node.replaceChildren(...children.flat().flatMap((child) => (child ? [child] : [])));
}

/** Shows new children, but keeps the old nodes that look the same, so that focus and selection survive a poll. A node
 * that is kept has its old listeners, so a button for a row needs a `value` that names the row.
 * @param {Element} node @param {Children[]} children */
export function update(node, ...children) {
  const focused = document.activeElement;
  patch(node, el("div", null, ...children));
  if (!focused || focused.isConnected) return;
  // A link or button that was replaced hands the focus to the one with the same purpose.
  const [heirs, wanted] = [[...node.querySelectorAll("a, button")], purposeOf(focused)];
  const heir = heirs.find((it) => purposeOf(it) === wanted);
  if (heir instanceof HTMLElement) heir.focus({ preventScroll: true });
}

/** @param {Element} control */
function purposeOf(control) {
  return control.getAttribute("href") ?? `${control.getAttribute("value")} ${control.textContent}`;
}

/** @param {Node} shown @param {Node} wanted */
function patch(shown, wanted) {
  const [old, fresh] = [[...shown.childNodes], [...wanted.childNodes]];
  fresh.forEach((child, at) => {
    if (!old[at]) shown.appendChild(child);
    else if (old[at].isEqualNode(child)) return;
    else if (child.nodeName === "BUTTON") old[at].replaceWith(child);
    else if (old[at].cloneNode().isEqualNode(child.cloneNode())) patch(old[at], child);
    else old[at].replaceWith(child);
  });
  old.slice(fresh.length).forEach((child) => child.remove());
}

/** One of the symbols in index.html. Always shown with a label.
 * @param {string} name */
export function icon(name, classes = "icon") {
  const [svg, use] = ["svg", "use"].map((tag) => document.createElementNS(SVG, tag));
  svg.setAttribute("class", classes);
  svg.setAttribute("aria-hidden", "true");
  use.setAttribute("href", `#icon-${name}`);
  svg.append(use);
  return svg;
}
