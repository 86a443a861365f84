// The certificates and invitations by their end: inviting, renewing and revoking.

import { nodePhrase, quoted, UNKNOWN } from "../core/format.js";
import { known } from "../core/poll.js";
import { el, fill, update } from "../parts/dom.js";
import { field } from "../parts/form.js";
import { badge, button, code, link, note, notice } from "../parts/widgets.js";
import { askChange, change, confirmChange, tellSecret } from "./actions.js";
import { expiry, input, listCard, rowButton, select } from "./controls.js";
import { userNames } from "./tokens.js";

/** @type {Record<string, Level>} */
const LEVELS = { valid: "good", renewing: "warn", ended: "bad" };
const KINDS = [["user", "a user"], ["node", "one node"], ["nodes", "several nodes"]];
const HOURS = [["1", "an hour"], ["24", "a day"], ["168", "a week"]];

/** @type {import("../parts/table.js").Column<CertificateRow>[]} */
const COLUMNS = [
  { head: "Name", kind: "wide", cell: ({ name, id }) => el("span.named", null, name, el("small", null, code(id))) },
  {
    head: "For",
    cell: ({ kind, node }) => (node ? link(`#/cluster/nodes/${node}`, nodePhrase(node)) : kind ?? UNKNOWN),
  },
  {
    head: "State",
    cell: ({ state, uses_left: left }) =>
      badge(LEVELS[state] ?? "info", `${state === "ended" ? "expired" : state}${left ? `, ${left} left` : ""}`),
  },
  { head: "Expires", cell: ({ ends, state }) => (ends ? expiry(ends, state in LEVELS) : UNKNOWN) },
  { head: "Actions", cell: action },
];

/** @param {CertificateRow} row */
const isManagers = ({ name, kind, node, state }) => name === "manager" && kind === "server" && !node && state in LEVELS;

/** A certificate that a manager uses cannot be revoked. With more of them than managers, only the server knows which.
 * @param {CertificateRow} row */
function action(row) {
  if (row.state === "revoked") return UNKNOWN;
  const alike = isManagers(row) && known.certificates?.certificates.filter(isManagers);
  if (alike && alike.length <= (known.health?.managers.length || 1)) return note("in use");
  return rowButton("Revoke", row, revoke, ".danger");
}

function invite() {
  const [kind, hours] = [select("For", KINDS), select("To be used within", HOURS)];
  /** @type {Record<string, HTMLInputElement | HTMLSelectElement>} */
  const whom = {
    user: select("User", userNames().map((name) => [name])),
    node: input("name", { required: true, maxlength: 64 }),
    nodes: input("count", { required: true, type: "number", min: 1, max: 256, value: 3 }),
  };
  const choices = [field("User", whom.user), field("The node's name", whom.node), field("How many", whom.nodes)];
  const [slot, at] = [el("div", null, choices[0]), input("at", { placeholder: "HOST:PORT" })];
  kind.addEventListener("change", () => fill(slot, choices[kind.selectedIndex]));
  function preview() {
    const name = whom[kind.value].value || "NAME";
    const power = kind.value === "user" ? `logs in as ${name}` : "makes it a server, which can read all data";
    const options = `--expires ${hours.value}h${at.value && ` --at ${quoted(at.value)}`}`;
    const command = `gtstore certs invite ${kind.value} ${quoted(name)} ${options}`;
    return { effect: `Whoever has the invitation gets a certificate that ${power}.`, command };
  }
  async function submit() {
    const { value } = whom[kind.value];
    const { invitation, managers } = await change("POST", "invitations", {
      kind: kind.value,
      ...(kind.value === "nodes" ? { count: Number(value) } : { name: value }),
      expires_ms: Number(hours.value) * 3600e3,
      at: at.value.split(/[ ,]+/).filter(Boolean),
    });
    const command = kind.value === "user" ? "gtstore certs join" : "gtstore-storage --tls DIR --host MACHINE";
    const words = `The invitation's receiver runs this, on a machine that reaches ${managers.join(" or ")}.`;
    tellSecret(words, `GTSTORE_INVITATION=${invitation} ${command}`);
  }
  const address = field("The manager's address", at, "Only if the receiver needs another.");
  const fields = [el("div.pair", null, field("For", kind), slot, field("To be used within", hours), address)];
  askChange({ title: "Invite", verb: "Create invitation", fields, preview, submit });
}

function renew() {
  const effect = "Every server gets a new key and certificate while it serves. One that is down does when it is back.";
  const question = { title: "Renew all servers?", effect, command: "gtstore certs renew", verb: "Renew" };
  confirmChange(question, () => change("POST", "renew"), "The servers were asked to renew.");
}

/** @param {CertificateRow} row */
function revoke({ id, name, kind, state }) {
  const [noun, holder] = [state === "invited" ? "invitation" : "certificate", name ?? id];
  const loss = kind === "server" ? "Its server is shut out of the cluster" : "Its connections end";
  const stakes =
    state === "invited"
      ? { effect: "It can no longer be used." }
      : { effect: `${loss} at once. This cannot be undone: ${holder} will need a new invitation.`, name: holder };
  const [title, command] = [`Revoke the ${noun} of ${holder}?`, `gtstore certs revoke ${id}`];
  const question = { title, command, verb: `Revoke ${noun}`, ...stakes };
  confirmChange(question, () => change("DELETE", `certificates/${id}`), `Revoked the ${noun} of ${holder}.`);
}

/** @param {Page} page */
export function certificates({ root, follow }) {
  const buttons = [button("Renew servers", renew), button("Invite", invite, ".main")];
  const [list, foot] = [listCard("Certificates", buttons, COLUMNS, "Those of another CA are not listed."), el("div")];
  fill(root, list.box, foot);
  follow(["certificates", "users", "health"], ({ certificates, users }) => {
    for (const it of buttons) it.hidden = !(certificates?.can_sign && users);
    list.show(certificates?.certificates);
    const usual = note("Servers renew by themselves. A user renews with ", code("gtstore certs renew DIR"), ".");
    const foreign = notice("info", "The manager has no CA key. To renew, replace the files in each --tls directory.");
    update(foot, certificates && (certificates.can_sign ? usual : foreign));
  });
}
