// The users with their rights, and the question whether one may read or write a key.

import { get, refusalOf } from "../core/api.js";
import { bytes, capital, count, quoted, UNKNOWN } from "../core/format.js";
import { queryOf } from "../core/keys.js";
import { known } from "../core/poll.js";
import { el, fill, update } from "../parts/dom.js";
import { field } from "../parts/form.js";
import { button, card, code, notice } from "../parts/widgets.js";
import { change, confirmChange } from "./actions.js";
import { input, listCard, rowButton, select } from "./controls.js";
import { inWords } from "./rules.js";
import { addUser, editUser, setPassword, userPath } from "./user-form.js";

/** @type {import("../parts/table.js").Column<UserRow>[]} */
const COLUMNS = [
  {
    head: "User",
    kind: "wide",
    cell: (row) => el("span.named", null, row.user, el("small", null, row.password ? "has a password" : "no password")),
  },
  { head: "Reads", kind: "wide", cell: (row) => patterns(row, row.read) },
  { head: "Writes", kind: "wide", cell: (row) => patterns(row, row.write) },
  { head: "Roles", cell: ({ roles }) => roles.join(", ") || UNKNOWN },
  { head: "Limits", hint: "On each node", cell: limits },
  { head: "Actions", kind: "wide", cell: actions },
];

/** @param {UserRow} row @param {string[]} all */
function patterns({ roles }, all) {
  if (roles.includes("admin")) return "everything";
  return all.length ? el("div.patterns", null, all.map((it) => el("code", { title: inWords(it) }, it))) : "nothing";
}

/** @param {UserRow} row */
function limits({ requests_per_s: requests, bytes_per_s: size }) {
  return [requests && `${count(requests)}/s`, size && `${bytes(size)}/s`].filter(Boolean).join(", ") || UNKNOWN;
}

/** @param {UserRow} row */
function actions(row) {
  const removal = !["admin", known.about?.user].includes(row.user) && rowButton("Remove", row, remove, ".danger");
  return el("div.buttons", null, rowButton("Rights", row, editUser), rowButton("Password", row, setPassword), removal);
}

/** @param {UserRow} row */
function remove({ user }) {
  const effect = `The connections, tokens and certificates of ${user} end at once, and for good. Its keys stay.`;
  const question = { title: `Remove ${user}?`, effect, command: `gtstore user drop ${quoted(user)}`, name: user };
  confirmChange({ ...question, verb: "Remove user" }, () => change("DELETE", userPath(user)), `Removed ${user}.`);
}

/** @param {Page} page */
function trial({ follow }) {
  const [user, keyspace, key] = [select("User", []), select("Keyspace", []), input("key", { required: true })];
  const answer = el("output.columns");
  let judgedBy = "";
  follow(["users", "keyspaces"], ({ users = [], keyspaces = [] }) => {
    update(user, users.map((row) => el("option", { value: row.user }, row.user)));
    update(keyspace, keyspaces.map(({ name }) => el("option", { value: name }, name)));
    if (judgedBy !== JSON.stringify(users)) fill(answer);
    judgedBy = JSON.stringify(users);
  });
  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    const asked = { user: user.value, keyspace: keyspace.value, key: key.value };
    try {
      const verdicts = Object.entries(await get(`/v1/access/check?${queryOf(asked)}`));
      const notices = verdicts.map(([right, { allowed, pattern }]) => {
        const why = pattern ? [", by ", code(pattern)] : allowed ? ", as an administrator" : ": no rule covers it";
        const words = `${asked.user} may ${allowed ? "" : "not "}${right} `;
        return notice(allowed ? "good" : "bad", words, code(asked.key), why, ".");
      });
      fill(answer, notices);
    } catch (error) {
      fill(answer, notice("warn", `${capital(refusalOf(error).message)}.`));
    }
  }
  const fields = [field("User", user), field("Keyspace", keyspace), field("Key", key), el("button", null, "Check")];
  const form = el("form.terms", { submit, input: () => fill(answer) }, fields);
  return card("May a user read or write a key?", null, form, answer);
}

/** @param {Page} page */
export function users(page) {
  const list = listCard("Users", [button("Add a user", addUser, ".main")], COLUMNS, "");
  fill(page.root, list.box, trial(page));
  page.follow(["users"], ({ users }) => list.show(users));
}
