// Keys: a listing by prefix, and an editor for one key.

import { get } from "./api.js";
import { el, empty, notice, setText } from "./dom.js";
import { bytes, counted, keyPath, keyText } from "./format.js";
import { openKey, unsavedKeys } from "./key-editor.js";

const TYPING_MS = 250;
const KEYS_AT_ONCE = 100;
const KEYS_MAX = 1000;
/** Sparse pages (each scans thousands of keys) after which the user is asked whether to continue. */
const SEARCHES_MAX = 20;

export function keys(page) {
  let keyspace = page.query.get("keyspace") ?? "default";
  let next = null;
  let asked = 0;
  let searches = 0;
  let typing;

  const prefix = el("input", {
    type: "search",
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: "false",
    placeholder: "beginning of a key",
    input: () => {
      clearTimeout(typing);
      typing = setTimeout(list, TYPING_MS);
    },
  });
  const keyspaces = el("select", {
    change: () => {
      keyspace = keyspaces.value;
      // Keep the keyspace in the URL, so that it survives a reload. An open key belongs to the old keyspace.
      location.hash = address("");
      list();
    },
  });
  const choice = el("label", { hidden: true }, "Keyspace ", keyspaces);
  const found = el("ul.keys");
  const words = el("p.note", { role: "status" });
  const more = el("button", { type: "button", hidden: true, click: () => list(next) }, "More");
  const editor = el("section.editor");
  const open = (event) => {
    event.preventDefault();
    if (prefix.value) location.hash = address(encodeURIComponent(prefix.value));
  };
  page.root.append(
    el(
      "div.browser",
      null,
      el(
        "section",
        null,
        el("form.inline", { submit: open }, el("label", null, "Key ", prefix), el("button", null, "Open")),
        choice,
        words,
        found,
        more,
      ),
      editor,
    ),
  );

  const address = (path) =>
    `#/keys/${path}${keyspace === "default" ? "" : `?keyspace=${encodeURIComponent(keyspace)}`}`;

  /** Lists from the start or from a cursor. The response to a superseded request is dropped. */
  async function list(cursor = null) {
    const question = ++asked;
    if (!cursor) searches = 0;
    // After a change the same keys are listed again, so that the list stays where it was scrolled to.
    const limit = cursor ? KEYS_AT_ONCE : Math.min(Math.max(found.children.length, KEYS_AT_ONCE), KEYS_MAX);
    const query = new URLSearchParams({ prefix: prefix.value, limit, keyspace });
    if (cursor) query.set("cursor", cursor);
    try {
      const answer = await get(`/v1/keys?${query}`);
      if (question !== asked) return;
      const rows = answer.keys.map(row);
      if (cursor) found.append(...rows);
      else found.replaceChildren(...rows);
      markOpen();
      next = answer.next;
      const isShort = !answer.keys.length || found.children.length < KEYS_AT_ONCE;
      const goesOn = next && isShort && ++searches % SEARCHES_MAX !== 0;
      more.hidden = !next || goesOn;
      setText(words, goesOn ? searchText() : listText());
      if (goesOn) list(next);
    } catch (refusal) {
      if (question === asked) setText(words, `The keys could not be listed: ${refusal.message}.`);
    }
  }

  function searchText() {
    const some = found.children.length;
    return some ? `${counted(some, "key")} so far, searching on …` : "Searching …";
  }

  function listText() {
    const some = found.children.length;
    if (some) return `${counted(some, "key")}${next ? ", and maybe more" : ""}`;
    if (next) return "None of the keys looked at so far begins like this.";
    return prefix.value
      ? `No key begins like this. Open makes “${prefix.value}”.`
      : "Nothing is stored yet. Type a key, and open it to write it.";
  }

  function row(entry) {
    const path = keyPath(entry);
    const size = entry.versions > 1 ? `${entry.versions} versions` : bytes(entry.bytes);
    return el(
      "li",
      null,
      el("a", { href: address(path) }, el("span", null, keyText(path)), el("small", null, size)),
    );
  }

  function markOpen() {
    for (const link of found.querySelectorAll("a")) {
      if (link.hash === location.hash) link.setAttribute("aria-current", "true");
      else link.removeAttribute("aria-current");
    }
  }

  async function go(path, query) {
    const before = keyspace;
    keyspace = query.get("keyspace") ?? "default";
    keyspaces.value = keyspace;
    if (keyspace !== before) listed = list();
    markOpen();
    if (!path) {
      editor.replaceChildren(empty("No key is open.", "Choose one from the list, or type its name."));
      const unsaved = unsavedKeys().flatMap((link) => [" ", link]);
      if (unsaved.length) editor.prepend(notice("warn", "What you have typed is not saved:", ...unsaved));
      return;
    }
    await Promise.all([openKey(editor, path, keyspace, () => list()), listed]);
    // On a narrow screen the editor opens below the list, out of sight.
    if (editor.getBoundingClientRect().top > innerHeight / 2) editor.scrollIntoView();
  }

  page.until(() => (asked += 1));
  page.follow("keyspaces", (all) => {
    if (keyspaces.children.length === all.length) return;
    const option = ({ name, strong }) => el("option", { value: name }, `${name} (${strong ? "strong" : "eventual"})`);
    keyspaces.replaceChildren(...all.map(option));
    keyspaces.value = keyspace;
    choice.hidden = all.length < 2;
  });
  let listed = list();
  go(page.path, page.query);
  return go;
}
