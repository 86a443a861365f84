// The command that starts a new node, with its invitation where the cluster has TLS.

import { ask } from "../core/api.js";
import { quoted } from "../core/format.js";
import { known } from "../core/poll.js";
import { hasRole } from "../core/rights.js";
import { confirmAction } from "../parts/confirm.js";
import { el, fill, VERBATIM } from "../parts/dom.js";
import { field } from "../parts/form.js";
import { button, code, note, refusalNotice } from "../parts/widgets.js";

const LOOPBACK = /^(127\.|localhost:|\[::1\])/;
const INVITE = "gtstore certs invite nodes 1";

/** Where a node finds the managers. A sole one may not know its own address, but its nodes do. */
function managerAddrs() {
  const own = known.health?.managers.flatMap(({ addr }) => addr ?? []) ?? [];
  const dialed = known.nodes?.nodes.flatMap(({ manager }) => manager || []) ?? [];
  const all = [...dialed, ...own].filter((addr) => !/^(0\.0\.0\.0|\[::\]):/.test(addr));
  return own.length > 1 ? own.join(",") : (all.find((addr) => !LOOPBACK.test(addr)) ?? all[0] ?? "MANAGER");
}

/** `draw` brings the command up to date with the cluster.
 * @param {string} [firstZone] */
export function startCommand(firstZone) {
  const host = el("input", { ...VERBATIM, placeholder: "auto", input: draw });
  const zone = el("input", { ...VERBATIM, value: firstZone, input: draw });
  const hostField = field("Host of the new node", host, "As the other machines reach it.");
  const [line, answer, copy] = [el("pre.start"), el("output"), button("Copy", copyLine)];
  const hasTls = Boolean(known.about?.user || known.health?.members.some((it) => it.certificate_left_seconds !== null));
  const invites = hasTls && hasRole("admin") && button("Make an invitation", invite);
  let invitation = "INVITATION";

  function draw() {
    const addrs = known.nodes?.nodes.map(({ addr }) => addr) ?? [];
    const isLocal = addrs.length > 0 && addrs.every((addr) => LOOPBACK.test(addr));
    const port = Math.max(...addrs.map((addr) => Number(addr.split(":").pop()))) + 1;
    const words = [
      hasTls && `GTSTORE_INVITATION=${invitation}`,
      `gtstore-storage --manual --manager ${quoted(managerAddrs())}`,
      isLocal ? `--listen 127.0.0.1:${port}` : `--host ${quoted(host.value.trim() || "auto")}`,
      hasTls && `--tls tls-${isLocal ? port : "node"}`,
      !isLocal && known.about?.mode !== "closed" && "--open",
      zone.value.trim() && `--zone ${quoted(zone.value.trim())}`,
    ];
    hostField.hidden = isLocal;
    const text = words.filter(Boolean).join(" ");
    if (text !== line.textContent) [line.textContent, copy.textContent] = [text, "Copy"];
  }

  // `navigator.clipboard` is missing on a page without TLS.
  function copyLine() {
    getSelection()?.selectAllChildren(line);
    if (document.execCommand("copy")) copy.textContent = "Copied";
  }

  async function invite() {
    const effect = "For an hour, whoever holds the invitation can start one node, and so read all data.";
    if (!(await confirmAction({ title: "Invite a node?", effect, command: INVITE, verb: "Invite it" }))) return;
    try {
      const body = JSON.stringify({ kind: "nodes", count: 1 });
      ({ invitation } = await ask("POST", "/v1/access/invitations", { body }));
      fill(answer, note("The command now has the invitation. It is shown only this once."));
      draw();
    } catch (error) {
      fill(answer, refusalNotice(error));
    }
  }

  if (hasTls && !invites) fill(answer, note("An administrator gets the INVITATION with ", code(INVITE), "."));
  const fields = el("div.pair", null, hostField, field("Zone", zone, "Optional: copies go to different zones."));
  const how = el("p", null, "Run this on the new node's machine, in an empty directory:");
  const buttons = el("div.buttons", null, invites, copy);
  return { node: el("div.stack.newcomer", null, fields, how, line, buttons, answer), draw };
}
