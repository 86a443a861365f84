// Creates, changes, renames and deletes a keyspace. A setting has the same name in the API and on the command line.

import { ask, refusalOf } from "../core/api.js";
import { bytes, counted, quoted } from "../core/format.js";
import { queryOf } from "../core/keys.js";
import { known, refresh } from "../core/poll.js";
import { confirmAction } from "../parts/confirm.js";
import { el, VERBATIM } from "../parts/dom.js";
import { askForm, field } from "../parts/form.js";
import { facts, notice, optionsOf } from "../parts/widgets.js";

/** @typedef {Record<string, string>} Settings */

const KINDS = {
  lww: "Eventual: the latest write wins",
  siblings: "Eventual: concurrent writes become siblings",
  strong: "Strong: linearizable, with transactions and Redis types",
};
const DURABILITIES = {
  sync: "sync: on disk before the reply",
  os: "os: may be lost in a power failure",
  memory: "memory: lost at a restart",
};
const WHEN_FULL = { refuse: "refuse writes", evict: "evict unused keys", "evict-expiring": "evict keys with a TTL" };
/** @type {Settings} */
const BEYOND = {
  refuse: "writes that add data are refused",
  evict: "keys not used lately are deleted",
  "evict-expiring": "keys with a TTL that were not used lately are deleted",
};
const LOST_POPS = { return: "return: may come twice", drop: "drop: may be lost" };
/** The default for a new keyspace depends on the cluster's level, so the form leaves it to the server. */
const NEW_LOST_POPS = { "": "default: return", ...LOST_POPS };
const READS = { confirmed: "confirmed: by a majority, each time", leased: "leased: faster, relies on clocks" };
const NEW_READS = { "": READS.confirmed, leased: READS.leased };
/** @type {Settings} */
const LABELS = {
  n: "Copies (N)", r: "Read quorum (R)", w: "Write quorum (W)", durability: "Durability",
  max_bytes: "Size limit", when_full: "When full", max_value_bytes: "Longest Redis value", lost_pops: "Lost pops",
  reads: "Reads",
};

/** Browsers take `.` and `..` out of a path, so those names are left to the command line. */
function nameField(value = "") {
  const pattern = "(?!\\.\\.?$)[\\w.\\-]{1,64}";
  const input = el("input", { ...VERBATIM, name: "name", value, required: true, pattern });
  return { input, node: field("Name", input, "1 to 64 of a-z A-Z 0-9 _ . -") };
}

/** A size as it would be typed, without rounding.
 * @param {Maybe<number>} size */
function exactSize(size) {
  const power = [3, 2, 1].find((it) => size && size % 1024 ** it === 0) ?? 0;
  return size ? `${size / 1024 ** power}${["", "KiB", "MiB", "GiB"][power]}` : "";
}

/** The fields for a new keyspace, or those that can be changed in an `old` one.
 * @param {Keyspace} [old] */
function settingsForm(old) {
  /** @param {string} name */
  const copies = (name) => el("input", { name, type: "number", min: 1, required: true });
  const [kind, durability, whenFull] = Object.entries({ kind: KINDS, durability: DURABILITIES, when_full: WHEN_FULL })
    .map(([name, texts]) => el("select", { name }, optionsOf(Object.entries(texts))));
  const [n, r, w] = ["n", "r", "w"].map(copies);
  const bound = el("input", { ...VERBATIM, name: "max_bytes", placeholder: "none, or as 2GiB" });
  const longest = el("input", { ...VERBATIM, name: "max_value_bytes", placeholder: "8MiB", required: Boolean(old) });
  const lostPops = el("select", { name: "lost_pops" }, optionsOf(Object.entries(old ? LOST_POPS : NEW_LOST_POPS)));
  const reads = el("select", { name: "reads" }, optionsOf(Object.entries(old ? READS : NEW_READS)));
  const rows = [[n, r, w], [durability], [bound, whenFull], [longest, lostPops], [reads]];
  const nodes = rows.map((row) => el("div.settings-row", null, row.map((it) => field(LABELS[it.name], it))));

  const useMajorities = () => (r.value = w.value = String(Math.floor(Number(n.value) / 2) + 1));
  function fitKind() {
    const isStrong = kind.value === "strong";
    r.disabled = w.disabled = isStrong;
    nodes[3].hidden = longest.disabled = lostPops.disabled = !isStrong;
    nodes[4].hidden = reads.disabled = !isStrong;
    durability.options[2].disabled = isStrong || Boolean(old);
    if (isStrong && durability.value === "memory") durability.value = "sync";
    if (isStrong) useMajorities();
  }
  n.value = String((old ?? known.keyspaces?.find(({ name }) => name === "default"))?.n ?? 3);
  useMajorities();
  if (old) {
    [kind.value, r.value, w.value] = [old.strong ? "strong" : old.conflict, String(old.r), String(old.w)];
    [durability.value, whenFull.value, lostPops.value] = [old.durability, old.when_full, old.lost_pops ?? "drop"];
    reads.value = old.reads ?? "confirmed";
    [bound.value, longest.value] = [old.max_bytes, old.max_value_bytes].map(exactSize);
    [kind.disabled, durability.disabled] = [true, old.durability === "memory"];
  }
  fitKind();
  kind.addEventListener("change", fitKind);
  n.addEventListener("input", useMajorities);
  const read = () =>
    Object.fromEntries(rows.flat().map((it) => [it.name, it.disabled ? "" : it.value.replace(/ /g, "")]));
  return { fields: [field("Kind", kind, "It cannot be changed later."), ...nodes], kind, read };
}

/** @param {string} verb @param {string[]} names @param {Settings} settings */
function commandOf(verb, names, settings = {}) {
  const options = Object.entries(settings).flatMap(([name, value]) =>
    value ? [`--${name.replace(/_/g, "-")}`, ...(name === "strong" ? [] : [value])] : [],
  );
  const words = names.some((name) => name.startsWith("-")) ? [...options, "--", ...names] : [...names, ...options];
  return `gtstore keyspace ${verb} ${words.map(quoted).join(" ")}`;
}

/** @param {string} method @param {string} path @param {Settings} settings */
const send = (method, path, settings = {}) =>
  ask(method, `/v1/keyspaces/${path}?${queryOf(settings)}`).finally(() => {
    refresh("keyspaces");
    refresh("usage");
  });

/** @param {string} name */
function contentOf(name) {
  const size = known.usage?.keyspaces.find((it) => it.name === name);
  return typeof size?.keys === "number" ? `about ${counted(size.keys, "key")} (${bytes(size.bytes)})` : "all its keys";
}

/** What a user may not expect of these settings.
 * @param {Settings} settings */
function warnings({ n, r, w, max_bytes: bound, when_full: whenFull }) {
  const isBounded = parseFloat(bound) > 0;
  const when = isBounded ? `Beyond ${bound}` : "When memory or disk space runs short";
  return [
    r && Number(r) + Number(w) <= Number(n) && notice("warn", "R + W is not above N: a read may miss the last write."),
    (isBounded || whenFull !== "refuse") && notice("warn", `${when}, ${BEYOND[whenFull]}.`),
  ];
}

export function createKeyspace() {
  const [{ input, node }, { fields, kind, read }] = [nameField(), settingsForm()];
  async function submit() {
    const [name, isStrong, settings] = [input.value, kind.value === "strong", read()];
    if (known.keyspaces?.some((it) => it.name === name)) throw new Error(`There is a keyspace ${name} already.`);
    Object.assign(settings, isStrong ? { strong: "true" } : { conflict: kind.value });
    if (!settings.max_bytes && settings.when_full === "refuse") delete settings.when_full;
    const copies = counted(Number(settings.n), "copy", "copies");
    const isAgreed = await confirmAction({
      title: `Create keyspace ${name}?`,
      effect: `It is ${isStrong ? "strong" : "eventual"}, begins empty, and keeps ${copies} of each key.`,
      details: el("div.stack", null, warnings(settings)),
      command: commandOf("create", [name], settings),
      verb: "Yes, create it",
    });
    return isAgreed && send("PUT", name, settings);
  }
  return askForm({ title: "New keyspace", fields: [node, ...fields], verb: "Review", submit });
}

/** @param {Keyspace} old */
export function changeKeyspace(old) {
  const [{ name }, { fields, read }] = [old, settingsForm(old)];
  const before = read();
  async function submit() {
    const after = read();
    const changed = Object.keys(after).filter((it) => after[it] !== before[it]);
    if (!changed.length) throw new Error("Nothing is changed yet.");
    const settings = Object.fromEntries(changed.map((it) => [it, after[it] || "0"]));
    // Beside a new N, a quorum that is left out becomes a majority.
    if (settings.n) Object.assign(settings, { r: after.r, w: after.w });
    // Without a policy, the removal of the bound would end eviction.
    if (parseFloat(settings.max_bytes) === 0 && after.when_full !== "refuse") settings.when_full = after.when_full;
    const steps = changed.map((it) => [LABELS[it], `${before[it] || "none"} → ${after[it] || "none"}`]);
    const how = Number(after.n) > old.n ? "made" : "dropped";
    const isAgreed = await confirmAction({
      title: `Change keyspace ${name}?`,
      effect: settings.n
        ? `Copies of ${contentOf(name)} are ${how} while the keyspace serves.`
        : `This applies at once to ${contentOf(name)}.`,
      details: el("div.stack", null, facts(Object.fromEntries(steps)), warnings(after)),
      command: commandOf("set", [name], settings),
      verb: "Yes, change it",
    });
    return isAgreed && send("POST", `${name}/set`, settings);
  }
  return askForm({ title: `Settings of ${name}`, fields, verb: "Review", submit });
}

/** @param {Keyspace} keyspace */
export function renameKeyspace({ name }) {
  const { input, node } = nameField(name);
  async function submit() {
    const isAgreed = await confirmAction({
      title: `Rename ${name} to ${input.value}?`,
      effect: `Its keys stay. Requests that name ${name} are then refused, and users' rights go by the new name.`,
      command: commandOf("rename", [name, input.value]),
      verb: "Yes, rename it",
    });
    return isAgreed && send("POST", `${name}/rename`, { to: input.value });
  }
  return askForm({ title: `Rename ${name}`, fields: [node], verb: "Review", submit });
}

/** After a refusal it asks again, and says why.
 * @param {Keyspace} keyspace @returns {Promise<void>} */
export async function deleteKeyspace(keyspace, trouble = "") {
  const { name } = keyspace;
  const isAgreed = await confirmAction({
    title: `Delete keyspace ${name}?`,
    effect: `It is deleted on every node, with ${contentOf(name)}. This cannot be undone.`,
    details: trouble && notice("bad", `That has failed: ${trouble}.`),
    command: commandOf("delete", [name]),
    verb: "Yes, delete it",
    name,
  });
  if (isAgreed) await send("DELETE", name).catch((error) => deleteKeyspace(keyspace, refusalOf(error).message));
}
