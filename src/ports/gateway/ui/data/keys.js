// Keys: the keyspace and prefix of the URL, their keys, and the key that is open.

import { remember } from "../core/address.js";
import { drafts } from "../core/drafts.js";
import { keyAddress, keyLetters, keyPath, keyText } from "../core/keys.js";
import { known } from "../core/poll.js";
import { mayList, patterns, readableKeyspaces } from "../core/rights.js";
import { el, fill, update, VERBATIM } from "../parts/dom.js";
import { button, code, empty, keyspaceOptions, link, note, notice } from "../parts/widgets.js";
import { deletePrefix } from "./delete-prefix.js";
import { openKey } from "./editor.js";
import { exportPrefix } from "./export.js";
import { importFile } from "./import.js";
import { KeyList, listAddress } from "./key-list.js";
import { fromField, fromText, pathOf, shown } from "./listing.js";
import { newKey } from "./new-key.js";

const TYPING_MS = 250;

/** @param {Page} page @returns {Navigate} */
export function keys(page) {
  let place = { keyspace: "", path: "" };
  let prefix = "";
  let closeKey = () => {};
  let typing = 0;

  const label = "Key or prefix";
  const field = el("input", { ...VERBATIM, type: "search", placeholder: label, "aria-label": label, input, keydown });
  const change = () => (location.hash = keyAddress({ keyspace: keyspaces.value, path: "" }));
  /** @type {HTMLSelectElement} */
  const keyspaces = el("select", { "aria-label": "Keyspace", change });
  const [list, scopes, editor] = [new KeyList(page), el("div.buttons.scopes"), el("section.card.editor")];
  const form = el("form.inline", { submit }, field, el("button", null, "Open"));
  const [crumbs, actions] = [el("nav.buttons.crumbs", { "aria-label": "Prefix" }), el("div.buttons.prefix-actions")];
  const adder = button("New key", add, ".main");
  const top = el("div.inline.keyspace", null, keyspaces, adder);
  const left = el("section.card", null, top, form, scopes, crumbs, list.node, actions);
  page.root.append(el("div.browser", null, left, editor));

  function showList() {
    clearTimeout(typing);
    update(crumbs, crumbLinks(place, prefix));
    list.show(place, prefix);
    offerActions();
  }

  const openKeyspace = () => known.keyspaces?.find(({ name }) => name === place.keyspace);

  /** @param {string} text @param {(keyspace: Keyspace) => Promise<boolean | void>} act @param {".danger"} [kind] */
  function action(text, act, kind) {
    async function click() {
      const keyspace = openKeyspace();
      if (keyspace && (await act(keyspace))) list.reload();
    }
    return button(text, click, kind);
  }

  async function add() {
    const keyspace = openKeyspace();
    const path = keyspace && (await newKey(keyspace, prefix));
    if (!path || !page.root.isConnected) return;
    // The list keeps its prefix only if the new key is in it.
    location.hash = listAddress({ ...place, path }, keyLetters(path).startsWith(prefix) ? prefix : "");
    list.noteWrite();
  }

  function offerActions() {
    const [writable, which] = [patterns("write", place.keyspace), prefix ? "prefix" : "all"];
    const mayDelete = list.isAllowed() && writable.some((it) => it.prefix && prefix.startsWith(fromField(it)));
    const offers = [
      writable.length > 0 && action("Import…", importFile),
      list.isAllowed() && action(`Export ${which}…`, ({ name }) => exportPrefix({ keyspace: name, prefix })),
      mayDelete &&
        action(`Delete ${which}…`, (it) => deletePrefix({ keyspace: it.name, prefix }), ".danger"),
    ];
    update(actions, openKeyspace() && offers);
    adder.hidden = !openKeyspace() || !writable.length;
  }

  /** @param {KeyboardEvent} event */
  function keydown(event) {
    if (event.key !== "ArrowDown") return;
    event.preventDefault();
    list.view.node.focus();
  }

  function input() {
    prefix = fromText(field.value);
    remember({ prefix: field.value, prefix_base64: null });
    clearTimeout(typing);
    typing = setTimeout(showList, TYPING_MS);
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    location.hash = listAddress({ ...place, path: pathOf(prefix) }, prefix);
  }

  /** @type {Navigate} */
  function navigate(path, query) {
    place = { keyspace: query.get("keyspace") || (path ? "default" : firstKeyspace()), path };
    prefix = prefixOf(place.keyspace, query);
    [keyspaces.value, field.value] = [place.keyspace, shown(prefix)];
    update(scopes, scopeLinks(place.keyspace));
    showList();
    closeKey();
    if (!path) return fill(editor, noKey());
    closeKey = openKey(editor, place, () => list.noteWrite());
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
    offerActions();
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
 * @param {string} keyspace @param {URLSearchParams} query */
function prefixOf(keyspace, query) {
  const base64 = /^([a-z\d+/]{4})*([a-z\d+/]{2}[a-z\d+/=]=)?$/i.exec(query.get("prefix_base64") ?? "")?.[0];
  const given = fromField({ key: query.get("prefix") || undefined, key_base64: base64 });
  if (given || mayList({ keyspace, path: "" })) return given;
  return fromField(patterns("read", keyspace).find((pattern) => pattern.prefix) ?? {});
}

/** Links to the shorter prefixes that the user may list.
 * @param {Place} place @param {string} prefix */
function crumbLinks(place, prefix) {
  const parts = ["", ...(prefix.match(/[^:/]*[:/]|[^:/]+/g) ?? [])];
  const links = parts.slice(0, -1).flatMap((part, at) => {
    const start = parts.slice(0, at + 1).join("");
    if (!mayList({ ...place, path: pathOf(start) })) return [];
    return [link(listAddress(place, start), shown(part) || "All keys"), "› "];
  });
  return links.length > 0 && [...links, shown(parts[parts.length - 1])];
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
