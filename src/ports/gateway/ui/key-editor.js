// One key: its value or its concurrent values, and how to change, settle and delete them.

import { ask, get } from "./api.js";
import { el, notice } from "./dom.js";
import { bytes, counted, fromBase64, hex, keyRoute, keyText, moment } from "./format.js";
import { drawTrace } from "./trace.js";

const SURE_MS = 5000;
/** The second click of a double click must not confirm the prompt that the first one opened. */
const DOUBLE_CLICK_MS = 700;

/** Unsaved drafts by key URL: `{text, ttl, dots}`, where `dots` names the versions to be replaced. */
const drafts = new Map();

/** Links to the keys that have unsaved drafts. */
export function unsavedKeys() {
  return Array.from(drafts.keys(), (name) => el("a", { href: `#/keys/${name}` }, keyText(name.split("?")[0])));
}

/** Fills `box` with a key. `path` is the key as it stands in an address; `changed` is called after each change. */
export async function openKey(box, path, keyspace, changed) {
  const query = keyspace === "default" ? "" : `keyspace=${encodeURIComponent(keyspace)}`;
  const name = query ? `${path}?${query}` : path;
  box.opened = name;
  /** Whether another key was opened while a request was in flight. */
  const isLeft = () => box.opened !== name;
  const title = el("h2.key", { tabindex: -1 }, keyText(path));
  const answer = el("output", { role: "status" });
  const read = () => get(keyRoute("siblings", path, query));
  let found;
  let isBusy = false;
  try {
    found = await read();
  } catch (refusal) {
    if (!isLeft()) box.replaceChildren(title, notice("bad", `It cannot be read: ${refusal.message}.`));
    return;
  }
  if (isLeft()) return;

  /** Returns null if the key has changed. A strong keyspace checks that atomically, by the context. */
  async function writeIfUnchanged(method, params, body) {
    if (found.version == null && dots(await read()) !== dots(found)) return null;
    const headers = found.context ? { "X-GTStore-Context": found.context } : {};
    return ask(method, keyRoute("kv", path, query, params), { body, headers }).catch((refusal) => {
      if (refusal.status !== 412) throw refusal;
      return null;
    });
  }

  /** Carries out a change, says how it went, and shows the key as it is then. `sent` is the draft in it, if any. */
  async function change(method, params, body, sent) {
    if (isBusy) return;
    isBusy = true;
    try {
      const done = await writeIfUnchanged(method, params, body);
      if (!done) {
        // A user who repeats the change after the warning intends to replace this version.
        found = await read();
        answer.replaceChildren(overtaken(found));
        return;
      }
      if (drafts.get(name) === sent) drafts.delete(name);
      changed();
      if (isLeft()) return;
      await openKey(box, path, keyspace, changed);
      if (isLeft()) return;
      box.querySelector("output")?.prepend(notice("good", doneText(done)));
      // The pressed button is gone, and the focus with it. Restore it so that the user can keep typing.
      box.querySelector(drafts.has(name) ? "textarea" : "h2")?.focus({ preventScroll: true });
    } catch (refusal) {
      answer.replaceChildren(notice("bad", `${refusal.message}.`.replace("..", ".")));
    } finally {
      isBusy = false;
    }
  }

  const { versions } = found;
  const copies = el("div");
  const draft = drafts.get(name);
  if (draft) {
    const drop = () => {
      drafts.delete(name);
      openKey(box, path, keyspace, changed);
    };
    answer.replaceChildren(unsaved(found, draft, drop));
  }
  const keep = (typed) => (typed ? drafts.set(name, Object.assign(typed, { dots: dots(found) })) : drafts.delete(name));
  box.replaceChildren(
    title,
    versions.length > 1
      ? siblings(versions, (version) => change("PUT", lifetime(secondsLeft(version)), content(version)))
      : facts(found),
    form(versions, change, draft, keep),
    answer,
    copies,
  );
  drawTrace(copies, path, query, found);
}

function doneText({ result, coordinator, answered, replicas, needed }) {
  const word = result === "deleted" ? "Deleted" : "Stored";
  return `${word} by node ${coordinator}: ${answered} of ${replicas} copies confirmed, ${needed} needed.`;
}

/** The dots of the versions that were read, or a strong key's version. */
function dots({ version, versions }) {
  return version ?? versions.map(({ dot }) => dot).join(" ");
}

/** Notes that the form holds an earlier draft, and warns if it would replace an unseen version. */
function unsaved(found, draft, drop) {
  const isSame = dots(found) === draft.dots;
  return notice(
    "warn",
    "What you have typed here is not saved. ",
    isSame ? null : "Since then the key has changed. ",
    isSame ? null : shower(found.versions),
    el("button", { type: "button", click: drop }, "Discard my text"),
  );
}

/** A button that reveals the values. The draft is kept. */
function shower(versions) {
  const show = ({ target }) => target.replaceWith(...versions.map(valueOf));
  return versions.length ? el("button", { type: "button", click: show }, "Show what it has now") : null;
}

function valueOf(version) {
  return el("pre", { tabindex: 0 }, version.value ?? hex(bytesOf(version)));
}

/** Reports that a change was not made because it would have replaced an unseen version. */
function overtaken({ versions }) {
  const [version] = versions;
  const now =
    versions.length > 1
      ? `It has ${counted(versions.length, "value")} now.`
      : version
        ? `It has ${bytes(version.bytes)} now, written ${moment(version.wall_ms)}.`
        : "It is gone now.";
  return notice(
    "warn",
    `Nothing was done: this key has changed since it was opened here. ${now} To replace that, do it again. `,
    shower(versions),
  );
}

function facts({ versions: [version], version: number }) {
  if (!version) return el("p.note", null, "There is no such key yet. Saving a value makes it.");
  const until = version.expires_ms == null ? "" : `, expires ${moment(version.expires_ms)}`;
  const strong = number == null ? "" : `, version ${number}`;
  return el("p.note", null, `${bytes(version.bytes)}, written ${moment(version.wall_ms)}${until}${strong}`);
}

/** A value as text, or null if a text field would alter it, as it does by normalising line endings. */
function asText({ value }) {
  if (value == null) return null;
  const others = value.replaceAll("\r\n", "");
  const isMixed = others !== value && others.includes("\n");
  return isMixed || /[\r\0]/.test(others) ? null : value;
}

/** Seconds until a value expires; an empty string if it never does. */
function secondsLeft({ expires_ms: until }) {
  return until == null ? "" : `${Math.max(Math.ceil((until - Date.now()) / 1000), 1)}`;
}

/** The query parameter for a TTL in seconds, if there is one. */
function lifetime(seconds) {
  return seconds && `ttl=${seconds}`;
}

function content(version) {
  return version.value ?? fromBase64(version.value_base64);
}

function siblings(versions, keep) {
  return el(
    "div",
    null,
    notice(
      "warn",
      `This key has ${counted(versions.length, "value")}: each was written without knowledge of the others. ` +
        "Keep one, or save another in their place.",
    ),
    el(
      "ul.siblings",
      null,
      versions.map((version) =>
        el(
          "li",
          null,
          valueOf(version),
          el(
            "p.note",
            null,
            `${bytes(version.bytes)}, written ${moment(version.wall_ms)}, version ${version.dot}`,
          ),
          el("button", { type: "button", click: () => keep(version) }, "Resolve to this"),
        ),
      ),
    ),
  );
}

function bytesOf(version) {
  return version.value == null ? fromBase64(version.value_base64) : new TextEncoder().encode(version.value);
}

/** `draft` is the earlier draft, if any. `keep` receives the current draft, or nothing if the value is unchanged. */
function form(versions, change, draft, keep) {
  // The value to edit. There is none for a new key or for concurrent values.
  const only = versions.length === 1 ? versions[0] : null;
  const text = only ? asText(only) : "";
  const value = el("textarea", {
    rows: 6,
    spellcheck: "false",
    autocapitalize: "off",
    "aria-label": "Value",
    placeholder:
      text == null
        ? `This cannot be edited as text: ${hex(bytesOf(only), 32)}\nWhat you type takes its place.`
        : versions.length > 1
          ? "Or write another value here."
          : "",
  });
  value.value = text ?? "";
  const ttl = el("input", { type: "number", min: 1, step: 1, placeholder: "never", inputmode: "numeric" });
  ttl.value = only ? secondsLeft(only) : "";
  const [shownText, shownTtl] = [value.value, ttl.value];
  const isTyped = () => value.value !== shownText;
  const isOtherTtl = () => ttl.value !== shownTtl;

  const button = el("button.main", null, "Save");
  const allow = () => (button.disabled = versions.length > 0 && !isTyped() && !(only && isOtherTtl()));
  const typed = () => {
    allow();
    draft = isTyped() || isOtherTtl() ? { text: value.value, ttl: isOtherTtl() ? ttl.value : null } : undefined;
    keep(draft);
  };
  if (draft) {
    value.value = draft.text;
    ttl.value = draft.ttl ?? ttl.value;
  }
  allow();
  const save = (event) => {
    event.preventDefault();
    // Text fields make every line end a plain one.
    const written = text?.includes("\r\n") ? value.value.replaceAll("\n", "\r\n") : value.value;
    const seconds = only && !isOtherTtl() ? secondsLeft(only) : ttl.value;
    change("PUT", lifetime(seconds), only && !isTyped() ? content(only) : written, draft);
  };
  return el(
    "form",
    { submit: save, input: typed },
    value,
    el(
      "div.buttons",
      null,
      button,
      versions.length ? remover(() => change("DELETE", "")) : null,
      el("label", null, "Expires after ", ttl, " seconds"),
    ),
  );
}

/** A button that asks for confirmation, and looks disabled while it ignores clicks. */
function remover(remove) {
  let isAsked = false;
  const press = () => {
    if (button.ariaDisabled === "true") return undefined;
    if (isAsked) return remove();
    isAsked = true;
    button.textContent = "Yes, delete it";
    // A button that is really disabled would lose the focus.
    button.ariaDisabled = "true";
    setTimeout(() => (button.ariaDisabled = "false"), DOUBLE_CLICK_MS);
    return setTimeout(() => {
      isAsked = false;
      button.textContent = "Delete";
    }, SURE_MS);
  };
  const button = el("button.danger", { type: "button", click: press }, "Delete");
  return button;
}
