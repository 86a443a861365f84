// Colours for canvases, which cannot read the style sheets themselves.

const NODE_COLOURS = 9;

/** Each look-up makes the browser compute the styles of the whole page, so it is done once for a theme.
 * @type {Map<string, string>} */
const found = new Map();
addEventListener("theme", () => found.clear());

/** The current value of a CSS custom property, in a form that a canvas accepts.
 * @param {string} name */
export function colour(name, opacity = 1) {
  const value = found.get(name) ?? lookUp(name);
  found.set(name, value);
  return value.replace(")", `, ${opacity})`);
}

/** @param {string} name */
function lookUp(name) {
  const probe = document.createElement("i");
  probe.style.color = `var(--${name})`;
  document.body.append(probe);
  const value = getComputedStyle(probe).color;
  probe.remove();
  return value;
}

/** The name of a node's colour. It stays when others come and go.
 * @param {number} id */
export const nodeColour = (id) => `node-${((id - 1) % NODE_COLOURS) + 1}`;

/** A square of a colour, for a legend.
 * @param {string} name */
export function swatch(name) {
  const square = document.createElement("i");
  square.className = "swatch";
  square.style.background = `var(--${name})`;
  return square;
}
