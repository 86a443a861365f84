// Colours for canvases, which cannot read the style sheets themselves.

const NODE_COLOURS = 9;

/** The current value of a CSS custom property, in a form that a canvas accepts.
 * @param {string} name */
export function colour(name, opacity = 1) {
  const probe = document.createElement("i");
  probe.style.color = `var(--${name})`;
  document.body.append(probe);
  const value = getComputedStyle(probe).color;
  probe.remove();
  return value.replace(")", `, ${opacity})`);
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
