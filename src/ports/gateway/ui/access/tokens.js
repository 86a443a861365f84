// The tokens by their end: making and revoking one.

import { moment, quoted, UNKNOWN } from "../core/format.js";
import { known } from "../core/poll.js";
import { el, fill } from "../parts/dom.js";
import { field } from "../parts/form.js";
import { button, code } from "../parts/widgets.js";
import { askChange, change, confirmChange, tellSecret } from "./actions.js";
import { DAY_MS, expiry, input, listCard, rowButton, select } from "./controls.js";

const SPANS = [["1", "in a day"], ["30", "in 30 days"], ["90", "in 90 days"], ["365", "in a year"], ["", "never"]];

/** @type {import("../parts/table.js").Column<TokenRow>[]} */
const COLUMNS = [
  { head: "User", cell: ({ user }) => el("span.named", null, user) },
  { head: "Id", cell: ({ id }) => code(id) },
  { head: "Note", kind: "wide", cell: ({ note }) => note || UNKNOWN },
  { head: "Created", cell: ({ created }) => moment(Date.parse(created)) },
  { head: "Expires", cell: ({ expires }) => (expires ? expiry(expires) : "never") },
  { head: "Actions", kind: "wide", cell: (row) => rowButton("Revoke", row, revoke, ".danger") },
];

/** The users to give a login to. Administrators come last, so that none is chosen by default. */
export function userNames() {
  const rank = (/** @type {UserRow} */ { roles }) => Number(roles.includes("admin"));
  return [...(known.users ?? [])].sort((a, b) => rank(a) - rank(b)).map(({ user }) => user);
}

/** @param {string[]} names */
export function createToken(names) {
  const [user, days] = [select("User", names.map((name) => [name])), select("Expires", SPANS, "90")];
  const note = input("note", { maxlength: 100, placeholder: "what it is for" });
  function preview() {
    const expires = days.value ? `${days.value}d` : "never";
    const options = `--expires ${expires}${note.value && ` --note ${quoted(note.value)}`}`;
    const effect = `Whoever has the token logs in with all rights of ${user.value}.`;
    return { effect, command: `gtstore token create ${quoted(user.value)} ${options}` };
  }
  async function submit() {
    const body = { user: user.value, note: note.value, expires_ms: Number(days.value) * DAY_MS || null };
    const { token } = await change("POST", "tokens", body);
    tellSecret(`The token of ${body.user}, for GTSTORE_TOKEN, a Bearer header, or AUTH in Redis.`, token);
  }
  const fields = [el("div.pair", null, field("User", user), field("Expires", days)), field("Note", note)];
  askChange({ title: "Create a token", verb: "Create token", fields, preview, submit });
}

/** @param {TokenRow} row */
function revoke({ id, user, note }) {
  const effect = `Clients that log in as ${user} with this token${note && ` (${note})`} are refused at once.`;
  const question = { title: `Revoke ${id}?`, effect, command: `gtstore token revoke ${id}`, verb: "Revoke token" };
  confirmChange(question, () => change("DELETE", `tokens/${id}`), `Revoked the token ${id}.`);
}

/** @param {Page} page */
export function tokens({ root, follow }) {
  const create = button("Create a token", () => createToken(userNames()), ".main");
  const list = listCard("Tokens", [create], COLUMNS, "A token logs a program in with the rights of a user.");
  fill(root, list.box);
  follow(["tokens", "users"], ({ tokens, users }) => {
    create.hidden = !users;
    list.show(tokens?.sort((a, b) => (a.expires ?? "never").localeCompare(b.expires ?? "never")));
  });
}
