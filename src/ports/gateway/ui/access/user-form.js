// The dialogs that add a user, change its rights, and set its password.

import { quoted } from "../core/format.js";
import { el } from "../parts/dom.js";
import { field } from "../parts/form.js";
import { button } from "../parts/widgets.js";
import { askChange, change, tell } from "./actions.js";
import { checkbox, input } from "./controls.js";
import { inWords, ruleEditor } from "./rules.js";
import { createToken } from "./tokens.js";

const ROLES = {
  keyspaces: "create, change and delete keyspaces",
  cluster: "change the membership, repair and erase",
  transactions: "prepare and decide transactions",
  backup: "take backups, and thereby read every key and the hashes of all passwords",
  scripts: "run Lua scripts on its keys",
  faults: "inject faults",
  admin: "manage access, and do everything else",
};
/** @typedef {Omit<UserRow, "user" | "password">} Grants */
/** @type {Grants} */
const FIRST = { read: ["default/*"], write: [], roles: [], requests_per_s: null, bytes_per_s: null };

/** @param {string} name */
export const userPath = (name) => `users/${encodeURIComponent(name)}`;

/** @param {Grants} first @returns {{fields: Child[], read: () => Grants}} */
function grantFields(first) {
  const rules = ruleEditor(first);
  const roles = Object.entries(ROLES).map(([role, hint]) => checkbox(role, first.roles.includes(role), hint));
  const limits = [first.requests_per_s, first.bytes_per_s];
  const [requests, bytes] = limits.map((value) => input("limit", { type: "number", min: 1, value }));
  const pair = [field("Requests/s on each node", requests), field("Bytes/s on each node", bytes)];
  const more = el(
    "details",
    { open: first.roles.length > 0 || limits.some(Boolean) },
    el("summary", null, "Roles and limits"),
    el("fieldset", null, roles.map(({ label }) => label), el("div.pair", null, pair)),
  );
  const read = () => ({
    ...rules.read(),
    roles: roles.flatMap(({ box }) => (box.checked ? [box.value] : [])),
    requests_per_s: Number(requests.value) || null,
    bytes_per_s: Number(bytes.value) || null,
  });
  return { fields: [rules.box, more], read };
}

/** @param {string} hint */
function passwordFields(hint) {
  const props = { type: "password", autocomplete: "new-password", minlength: 8 };
  const [password, again] = [input("password", props), input("again", props)];
  const compare = () => again.setCustomValidity(password.value === again.value ? "" : "The two passwords differ.");
  const fields = [field("Password", password, `At least 8 characters. ${hint}`), field("Once more", again)];
  return { password, box: el("div.pair", { input: compare }, fields) };
}

/** @param {string} name @param {Grants} grants */
function effectOf(name, { read, write, roles }) {
  if (roles.includes("admin")) return `${name} may do everything, and manage all users.`;
  const [reads, writes] = [read, write].map((patterns) => patterns.map(inWords).join(" and ") || "nothing");
  return `${name} may read ${reads}, and write ${writes}.${roles.length ? ` Roles: ${roles.join(", ")}.` : ""}`;
}

/** The parts of a user's rights that were edited. Only those are sent, so that another administrator's changes to the
 * rest are kept.
 * @param {Grants} grants @param {Record<string, any>} before */
const differences = (grants, before) =>
  Object.entries(grants).filter(([part, value]) => String(value ?? "") !== String(before[part] ?? ""));

/** @param {[string, unknown]} part */
const option = ([name, value]) =>
  ` --${name === "roles" ? "role" : name.replace(/_/g, "-")} ${quoted(String(value ?? "") || "none")}`;

export function addUser() {
  const title = "Letters, digits and _ . - @";
  const name = input("name", { required: true, maxlength: 64, pattern: "[A-Za-z0-9][\\w.@\\-]*", title });
  const [grants, { password, box }] = [grantFields(FIRST), passwordFields("Optional.")];
  function preview() {
    const options = differences(grants.read(), {}).map(option).join("") + (password.value ? "" : " --no-password");
    const command = `gtstore user add ${quoted(name.value || "NAME")}${options}`;
    return { effect: effectOf(name.value || "The user", grants.read()), command };
  }
  async function submit() {
    await change("PUT", userPath(name.value), { ...grants.read(), password: password.value || null });
    const offer = el("div", null, button("Create a token", () => createToken([name.value])));
    tell("good", `Added ${name.value}.`, !password.value && [" To log in, it needs a token or a certificate.", offer]);
  }
  const fields = [field("Name", name), box, ...grants.fields];
  askChange({ title: "Add a user", verb: "Add user", fields, preview, submit });
}

/** @param {UserRow} row */
export function editUser(row) {
  const { fields, read } = grantFields(row);
  const preview = () => ({
    effect: `${effectOf(row.user, read())} This holds for open connections at once.`,
    command: `gtstore user set ${quoted(row.user)}${differences(read(), row).map(option).join("")}`,
  });
  async function submit() {
    const parts = differences(read(), row);
    if (!parts.length) return;
    await change("POST", userPath(row.user), Object.fromEntries(parts));
    tell("good", `Changed the rights of ${row.user}.`);
  }
  askChange({ title: `Rights of ${row.user}`, verb: "Save rights", fields, preview, submit });
}

/** @param {UserRow} row */
export function setPassword({ user, password: hasOne }) {
  const [{ password, box }, none] = [passwordFields(""), checkbox("Remove the password instead", false)];
  const fields = el("fieldset", null, box);
  password.required = true;
  none.box.addEventListener("change", () => (fields.disabled = none.box.checked));
  const preview = () => ({
    effect: `Every login of ${user} with an earlier password ends. Its tokens and certificates stay.`,
    command: `gtstore user ${none.box.checked ? `set ${quoted(user)} --no-password` : `passwd ${quoted(user)}`}`,
  });
  async function submit() {
    await change("POST", userPath(user), { password: none.box.checked ? null : password.value });
    tell("good", `${none.box.checked ? "Removed" : "Set"} the password of ${user}.`);
  }
  askChange({ title: `Password of ${user}`, verb: "Save", fields: [fields, hasOne && none.label], preview, submit });
}
