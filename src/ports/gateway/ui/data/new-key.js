// The dialog that adds a key. It refuses a name that is taken.

import { refusalOf } from "../core/api.js";
import { capital, quoted } from "../core/format.js";
import { keyArgument, keyText } from "../core/keys.js";
import { may } from "../core/rights.js";
import { el, fill, VERBATIM } from "../parts/dom.js";
import { askForm, field } from "../parts/form.js";
import { note, optionsOf } from "../parts/widgets.js";
import { COLLECTION_NAMES, createCollection } from "./collection.js";
import { ttlInput } from "./element-forms.js";
import { fromText, pathOf, toText } from "./listing.js";
import { valueField } from "./value-field.js";
import { identity, read, writeIfUnchanged } from "./versions.js";

/** Resolves to the path of the new key, or to "" if the user has cancelled. The name begins as `prefix`.
 * @param {Keyspace} keyspace @param {string} prefix */
export async function newKey({ name: keyspace, strong }, prefix) {
  const key = el("input", { ...VERBATIM, name: "key", required: true });
  const type = el("select", { name: "type" }, optionsOf([["string", "String"], ...COLLECTION_NAMES]));
  const [value, ttl, command] = [valueField("Value", 5), ttlInput(-1), el("pre")];
  const ofString = [value.node, field("TTL in seconds", ttl), note("The same on the command line:"), command];
  const [strings, others] = [el("div.stack", null, ofString), note("Its first element is asked for next.")];
  const place = () => ({ keyspace, path: pathOf(fromText(key.value)) });

  function input() {
    const isString = type.value === "string";
    [strings.hidden, others.hidden, ttl.disabled, value.area.disabled] = [!isString, isString, !isString, !isString];
    const options = `-k ${quoted(keyspace)}${ttl.value && ` --ttl ${ttl.value}s`} --file VALUE`;
    fill(command, `gtstore put ${options} ${key.value ? keyArgument(place().path) : "KEY"}`);
  }

  async function submit() {
    const [at, taken] = [place(), `The key ${keyText(place().path)} exists already. Choose another name.`];
    if (!may("write", at) || !may("read", at)) throw new Error("You need the rights to read and to write this key.");
    const found = await read(at).catch((error) => {
      throw new Error(refusalOf(error).code === "wrong_kind" ? taken : `${capital(error.message)}.`);
    });
    if (found.versions.length) throw new Error(taken);
    if (type.value !== "string") return createCollection(at, type.value);
    if (await writeIfUnchanged(at, { base: identity(found), body: value.bytes(), ttl: ttl.value })) return true;
    throw new Error(taken);
  }

  key.value = toText(prefix) ?? "";
  input();
  // Only a strong keyspace has collections.
  const parts = [field("Key", key), strong && field("Type", type), strings, others];
  const fields = [el("div.stack.element-form", { input }, parts)];
  const isMade = await askForm({ title: `New key in ${keyspace}`, verb: "Create the key", fields, submit });
  return isMade ? place().path : "";
}
