// A node's state as an icon and a label.

import { el, empty, state } from "./dom.js";

/** Health, by the first letter of a node's state. */
const HEALTH = {
  U: { level: "good", words: "up" },
  S: { level: "warn", words: "suspected" },
  C: { level: "warn", words: "cut off" },
  D: { level: "bad", words: "down" },
};

/** Membership state, by the second letter. Normal members have no label. */
const MEMBERSHIP = { J: "joining", L: "leaving", W: "waiting", G: "evicted" };

/** Whether the node is up. */
export function isUp({ state }) {
  return state[0] === "U";
}

/** `{level, words}` of a node whose `state` is two letters, as `gtstore status` shows them. */
export function standing({ state }) {
  const { level, words } = HEALTH[state[0]] ?? { level: "info", words: "not heard of yet" };
  const membership = MEMBERSHIP[state[1]];
  const both = level === "good" ? membership : `${words}, ${membership}`;
  return { level, words: membership ? both : words };
}

/** A node's state as a table cell. */
export function standingSign(node) {
  const { level, words } = standing(node);
  return state(level, words);
}

/** The placeholder for a cluster without nodes. */
export function noNodes() {
  return empty("No node has joined yet.", "Start one with ", el("code", null, "gtstore-storage"), ".");
}

/** What a node is called: its number, and its name if it has one. */
export function nodeLabel({ id, name }) {
  return name ? `Node ${id} (${name})` : `Node ${id}`;
}
