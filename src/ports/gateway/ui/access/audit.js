// The audit of all servers, newest first. A search reads their files, so it is made on request and never polled.

import { remember } from "../core/address.js";
import { get } from "../core/api.js";
import { count, moment, quoted, UNKNOWN } from "../core/format.js";
import { queryOf } from "../core/keys.js";
import { known } from "../core/poll.js";
import { el, fill, update } from "../parts/dom.js";
import { field } from "../parts/form.js";
import { table } from "../parts/table.js";
import { badge, button, card, empty, note, notice, refusalNotice } from "../parts/widgets.js";
import { askChange, change, tell } from "./actions.js";
import { checkbox, input, select, serverName } from "./controls.js";

const TRAILS = [
  ["", "Changes and refusals"],
  ["changes", "Changes of access"],
  ["cluster", "Changes of the cluster"],
  ["refusals", "Refusals"],
  ["keys", "Reads and writes"],
];
const HOURS = [["", "Any time"], ["1", "The last hour"], ["24", "The last day"], ["168", "The last week"]];

/** @type {import("../parts/table.js").Column<AuditEntry>[]} */
const COLUMNS = [
  { head: "Time", cell: ({ time }) => el("time", { title: time }, moment(Date.parse(time))) },
  { head: "User", cell: ({ user }) => user ?? UNKNOWN },
  {
    head: "What",
    kind: "wide",
    cell({ trail, action, detail, count: times }) {
      const name = trail === "refusals" ? badge("bad", `${action} refused`) : el("b", null, action);
      return el("p", null, name, ` ${detail}`, times > 1 && el("small", null, ` (${count(times)} times)`));
    },
  },
  { head: "From", kind: "wide", cell: (it) => el("small", null, it.from ?? UNKNOWN, " ", it.protocol) },
  { head: "Server", kind: "wide", cell: (entry) => el("small", null, serverName(entry)) },
];

function chooseKeyspaces() {
  const audited = known.security?.audited ?? [];
  const names = new Set([...(known.keyspaces ?? []).map(({ name }) => name), ...audited]);
  const boxes = [...names].map((name) => checkbox(name, audited.includes(name)));
  const chosen = () => boxes.flatMap(({ box }) => (box.checked ? [box.value] : []));
  const preview = () => ({
    effect: `${recorded(chosen())} A line names the key, and never has the value.`,
    command: `gtstore security audit ${chosen().map(quoted).join(" ") || "--none"}`,
  });
  const submit = () => change("PUT", "audited", { keyspaces: chosen() }).then(() => tell("good", recorded(chosen())));
  askChange({ title: "Record reads and writes", verb: "Save", fields: boxes.map((it) => it.label), preview, submit });
}

/** @param {string[]} keyspaces */
const recorded = (keyspaces) => `Reads and writes are recorded in ${keyspaces.join(", ") || "no keyspace"}.`;

/** @param {AuditPage} page */
function lines({ entries, missing, cut }) {
  const gaps = missing.map((server) => `${serverName(server)} (${server.why})`).join(", ");
  return [
    gaps && notice("warn", el("strong", null, "The lines of these servers are missing: "), gaps, "."),
    entries.length ? table("Audit", entries, COLUMNS) : empty("No lines.", "Nothing that was recorded matches."),
    cut && notice("warn", "This millisecond may have more lines. Narrow the search, or run gtstore audit."),
  ];
}

/** @param {Page} page */
export function audit({ root, query, follow }) {
  const [trail, hours] = [select("Show", TRAILS, query.get("trail")), select("When", HOURS, query.get("hours"))];
  const [user, text] = ["user", "text"].map((name) => input(name, { type: "search", value: query.get(name) }));
  const [result, scope] = [el("div.stack.audit", { tabindex: -1 }), el("div.buttons")];
  let searches = 0;

  /** @param {string[]} cursors Where each page after the first begins, the wanted one first. */
  async function search(cursors) {
    const [own, terms] = [++searches, { trail: trail.value, user: user.value.trim(), text: text.value }];
    const range = { before: cursors[0], within_ms: hours.value && String(Number(hours.value) * 3600e3) };
    remember({ ...terms, hours: hours.value });
    if (result.contains(document.activeElement)) result.focus();
    fill(result, note("Searching all servers…"));
    try {
      const page = await get(`/v1/access/audit?${queryOf({ ...terms, ...range })}`);
      const newer = cursors.length > 0 && button("Newer", () => search(cursors.slice(1)));
      const older = page.next && button("Older", () => search([page.next, ...cursors]));
      if (own === searches) fill(result, lines(page), el("div.buttons", null, newer, older));
    } catch (error) {
      if (own === searches) fill(result, refusalNotice(error));
    }
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    search([]);
  }
  for (const it of [trail, hours]) it.addEventListener("change", submit);
  const fields = [field("Show", trail), field("When", hours), field("User", user), field("Contains", text)];
  fill(root, card("Audit", scope, el("form.terms", { submit }, fields, el("button", null, "Find")), result));
  follow(["security"], ({ security }) => {
    update(scope, security && [note(recorded(security.audited)), button("Choose keyspaces", chooseKeyspaces)]);
  });
  search([]);
}
