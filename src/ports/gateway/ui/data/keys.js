// Keys: the keyspace and prefix of the URL, their keys, and the key that is open.

import { remember } from "../core/address.js";
import { keyAddress, keyPath, keyText } from "../core/keys.js";
import { known } from "../core/poll.js";
import { mayList, patterns, readableKeyspaces } from "../core/rights.js";
import { el, fill, update, VERBATIM } from "../parts/dom.js";
import { code, empty, keyspaceOptions, link, note, notice } from "../parts/widgets.js";
import { openKey } from "./editor.js";
import { keyList } from "./key-list.js";
import { drafts } from "./value-form.js";

const TYPING_MS = 250;

/** @param {Page} page @returns {Navigate} */
export function keys(page) {
  let place = { keyspace: "", path: "" };
  /** @type {Keyed} */
  let prefix = {};
  let closeKey = () => {};
  let typing = 0;

  const label = "Key or prefix";
  const field = el("input", { ...VERBATIM, type: "search", placeholder: label, "aria-label": label, input });
  const change = () => (location.hash = keyAddress({ keyspace: keyspaces.value, path: "" }));
  /** @type {HTMLSelectElement} */
  const keyspaces = el("select", { "aria-label": "Keyspace", change });
  const [list, scopes, editor] = [keyList(page), el("div.buttons.scopes"), el("section.card.editor")];
  const form = el("form.inline", { submit }, field, el("button", null, "Open"));
  page.root.append(el("div.browser", null, el("section.card", null, keyspaces, form, scopes, list.node), editor));

  function input() {
    prefix = { key: field.value };
    remember({ prefix: field.value, prefix_base64: null });
    clearTimeout(typing);
    typing = setTimeout(() => list.show(place, prefix), TYPING_MS);
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    location.hash = keyAddress({ ...place, path: keyPath(prefix) }, prefix);
  }

  /** @type {Navigate} */
  function navigate(path, query) {
    place = { keyspace: query.get("keyspace") || (path ? "default" : firstKeyspace()), path };
    prefix = prefixOf(place.keyspace, query);
    [keyspaces.value, field.value] = [place.keyspace, keyText(keyPath(prefix))];
    update(scopes, scopeLinks(place.keyspace));
    list.show(place, prefix);
    closeKey();
    if (!path) return fill(editor, noKey());
    closeKey = openKey(editor, place, list.reload);
    // On a narrow screen the editor opens above the list.
    if (editor.getBoundingClientRect().top < 0) scrollTo(0, 0);
  }

  page.until(() => {
    clearTimeout(typing);
    closeKey();
  });
  page.follow(["keyspaces"], () => {
    update(keyspaces, keyspaceOptions(readableKeyspaces()));
    keyspaces.value = place.keyspace;
  });
  navigate(page.path, page.query);
  return navigate;
}

function firstKeyspace() {
  // Names with @ are no keyspaces, but channels.
  const own = known.about?.rights.read.find(({ keyspace }) => !keyspace?.startsWith("@"))?.keyspace;
  return own && !patterns("read", "default").length ? own : "default";
}

/** The URL's prefix, or else the first that the user may list.
 * @param {string} keyspace @param {URLSearchParams} query @returns {Keyed} */
function prefixOf(keyspace, query) {
  const [key, base64] = [query.get("prefix") ?? "", query.get("prefix_base64")];
  if (key || mayList({ keyspace, path: "" })) return { key };
  const own = patterns("read", keyspace).filter((pattern) => pattern.prefix);
  return own.find((pattern) => pattern.key_base64 === base64) ?? own[0] ?? { key };
}

/** Links to what the user may read, unless that is everything.
 * @param {string} keyspace */
function scopeLinks(keyspace) {
  const all = { keyspace, path: "" };
  const links = patterns("read", keyspace).map((pattern) => {
    const path = keyPath(pattern);
    const href = pattern.prefix ? keyAddress(all, pattern) : keyAddress({ keyspace, path });
    return link(href, code(`${keyText(path)}${pattern.prefix ? "*" : ""}`));
  });
  return !mayList(all) && links.length > 0 && [note("You may read"), ...links];
}

function noKey() {
  const unsaved = [...drafts].flatMap(([href, { place }]) => [" ", link(href, keyText(place.path))]);
  return [
    unsaved.length > 0 && notice("warn", "What you have typed is not saved:", unsaved),
    empty("No key is open.", "Choose one from the list, or type its name and open it."),
  ];
}
