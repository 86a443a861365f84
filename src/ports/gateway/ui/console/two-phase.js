// The form of the earlier two-phase-commit store's leader or follower, with its message log.

import { exchange, refusalOf } from "../core/api.js";
import { hasRole } from "../core/rights.js";
import { el, VERBATIM } from "../parts/dom.js";
import { button } from "../parts/widgets.js";
import { transcript } from "./transcript.js";

const NOTES = {
  leader:
    "PUT and DELETE take effect at once. REGISTER takes a host as the key and a port as the value, and asks " +
    "the storage node there to join.",
  follower:
    "PUT and DELETE only vote, and hold the key. COMMIT or ABORT decides the vote on that key, or the only " +
    "open vote if the key is empty.",
};

/** @param {About} about */
export function twoPhaseForm({ role, rights }) {
  const [key, value] = ["key", "value"].map((name) => el("input", { ...VERBATIM, name }));
  const log = transcript(`${location.host} is a ${role}. ${NOTES[role]}`);

  /** @param {string} name */
  async function send(name) {
    const params = { key: key.value, ...((name === "PUT" || name === "REGISTER") && { val: value.value }) };
    const [method, path] = ["GET", "PUT", "DELETE"].includes(name) ? [name, ""] : ["POST", name.toLowerCase()];
    const asked = [name, ...Object.values(params)].filter(Boolean).join(" ");
    try {
      const { response, text } = await exchange(method, `/${path}?${new URLSearchParams(params)}`);
      const status = [response.status, response.headers.get("X-GTStore-Reason")].filter(Boolean).join("; ");
      log.add(response.ok ? "good" : "bad", `${asked}: ${text || (response.ok ? "done" : "refused")} (${status})`);
    } catch (error) {
      log.add("bad", `${asked}: ${refusalOf(error).message}`);
    }
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    send("GET");
  }

  const changes = [
    ...(rights.write.length ? ["PUT", "DELETE"] : []),
    ...(role === "leader" && hasRole("cluster") ? ["REGISTER"] : []),
    ...(role === "follower" && hasRole("transactions") ? ["COMMIT", "ABORT"] : []),
  ];
  const fields = [el("label", null, "Key ", key), el("label", null, "Value ", value), el("button", null, "GET")];
  const form = el("form.buttons", { submit }, fields, changes.map((name) => button(name, () => send(name))));
  return { node: el("div.pane", null, log.node, form), field: key };
}
