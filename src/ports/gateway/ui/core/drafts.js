// The values that the user has typed and not saved. They outlast the view, but not the page or the user.

/** By their keys' addresses.
 * @type {Map<string, import("../data/value-form.js").Draft>} */
export const drafts = new Map();
