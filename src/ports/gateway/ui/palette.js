// Colours for canvases, which cannot read style.css themselves.

const NODE_COLOURS = 9;

/** The current value of a CSS custom property, in a form that a canvas accepts. */
export function colour(name) {
  const probe = document.createElement("i");
  probe.style.color = `var(--${name})`;
  document.body.append(probe);
  const value = getComputedStyle(probe).color;
  probe.remove();
  return value;
}

/** The name of a node's colour: by its own number alone, so that it stays when others come and go. */
export function nodeColour(id) {
  return `node-${((id - 1) % NODE_COLOURS) + 1}`;
}
