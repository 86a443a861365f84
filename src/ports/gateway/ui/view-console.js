// Console: the page of the two-phase-commit store's leader or follower, with its message log.

import { raw } from "./api.js";
import { el, sign } from "./dom.js";
import { clock } from "./format.js";

const LINES_MAX = 200;
const NOTES = {
  leader:
    "PUT and DELETE take effect at once. REGISTER takes a host as the key and a port as the value, and asks " +
    "the storage node there to join.",
  follower:
    "PUT and DELETE only vote, and hold the key. COMMIT or ABORT decides the vote on that key, or the only " +
    "open vote if the key is empty.",
};

export function console_(page) {
  const key = el("input", { name: "key", autocomplete: "off", autocapitalize: "off", spellcheck: "false" });
  const value = el("input", {
    name: "value",
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: "false",
  });
  const log = el("ol.log.console", { role: "log", "aria-label": "Messages", tabindex: 0 });
  const hint = el("li.info", null, sign("info"), el("span", null, "Answers appear here."));
  log.append(hint);

  function say(isGood, text) {
    hint.remove();
    const level = isGood ? "good" : "bad";
    const time = el("time", null, clock(Date.now()));
    log.append(el(`li.${level}`, null, time, sign(level), el("span", null, text)));
    if (log.children.length > LINES_MAX) log.firstElementChild.remove();
    log.scrollTop = log.scrollHeight;
  }

  async function send(name, method, path) {
    const asked = [name, key.value, name === "PUT" || name === "REGISTER" ? value.value : ""]
      .filter(Boolean)
      .join(" ");
    try {
      const { ok, status, text, reason } = await raw(method, path);
      say(ok, `${asked}: ${text || (ok ? "done" : "no reason given")} (${status}${reason ? `; ${reason}` : ""})`);
    } catch (refusal) {
      say(false, `${asked}: ${refusal.message}`);
    }
  }

  const pair = () => new URLSearchParams({ key: key.value, val: value.value });
  const one = () => new URLSearchParams({ key: key.value });
  const button = (name, act) =>
    el("button", { type: name === "GET" ? "submit" : "button", click: act }, name);
  const buttons = el(
    "div.buttons",
    null,
    button("GET", () => send("GET", "GET", `/?${one()}`)),
    button("PUT", () => send("PUT", "PUT", `/?${pair()}`)),
    button("DELETE", () => send("DELETE", "DELETE", `/?${one()}`)),
  );
  const ofRole = {
    leader: [button("REGISTER", () => send("REGISTER", "POST", `/register?${pair()}`))],
    follower: [
      button("COMMIT", () => send("COMMIT", "POST", `/commit?${one()}`)),
      button("ABORT", () => send("ABORT", "POST", `/abort?${one()}`)),
    ],
  };
  let shownRole = null;
  const head = el("section");
  page.follow("about", ({ role }) => {
    if (shownRole === role) return;
    shownRole = role;
    head.replaceChildren(el("h2", null, `${location.host} is a ${role}`), el("p.note", null, NOTES[role]));
    for (const other of Object.values(ofRole).flat()) other.remove();
    buttons.append(...ofRole[role]);
  });
  page.root.append(
    head,
    el(
      "form.console",
      { submit: (event) => event.preventDefault() },
      el("label", null, "Key ", key),
      el("label", null, "Value ", value),
      buttons,
    ),
    log,
  );
}
