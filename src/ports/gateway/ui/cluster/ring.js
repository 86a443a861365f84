// Ring: who owns which sector of a keyspace, and how many of its copies can be reached.

import { remember } from "../core/address.js";
import { get, refusalOf } from "../core/api.js";
import { counted, nodes, rate } from "../core/format.js";
import { keyRoute } from "../core/keys.js";
import { known } from "../core/poll.js";
import { el, fill, update, VERBATIM } from "../parts/dom.js";
import { card, choice, empty, keyspaceOptions, note, notice } from "../parts/widgets.js";
import { drawRing, sectorAt, tracked } from "./ring-picture.js";
import { copiesText, healthSummary, movesText, sectorsTable, sharesTable } from "./ring-tables.js";
import { byOwners, sectorsOf } from "./sectors.js";

/** @typedef {import("./ring-picture.js").Scene} Scene */

const COLOURINGS = { health: "Health", load: "Load", owner: "Owner" };
/** @type {Record<string, string>} */
const RIMS = { health: "how many copies can be reached", load: "the load: stronger is more", owner: "the first owner" };
/** @type {Record<string, number>} */
const STEPS = {
  ArrowRight: 1, ArrowUp: 1, ArrowLeft: -1, ArrowDown: -1, PageUp: 32, PageDown: -32, Home: -Infinity, End: Infinity,
};

/** @param {Page} page */
export function ring(page) {
  const by = Object.keys(COLOURINGS).find((name) => name === page.query.get("by")) ?? "health";
  const sector = /^\d+$/.test(page.path) ? Number(page.path) : null;
  /** @type {Scene} */
  const scene = { sectors: [], around: [], members: [], by, sector, node: Number(page.query.get("node")) || null };
  const keyspaces = el("select", { "aria-label": "Keyspace", change: () => choose({}) });
  const [told, summary, shares, legend] = [el("div.stack"), el("div.buttons.copies"), el("div.scrolls"), note()];
  const [picture, all] = [dial(page, scene, choose), sectorsTable(scene)];
  const body = el(
    "div.columns.ring",
    { hidden: true },
    card("Sectors", choice("Colour by", COLOURINGS, by, (by) => choose({ by })), picture.node, legend),
    el("div.stack", null, card("Copies", keyspaces, summary, shares), finder(keyspaces, choose), all.node),
  );
  const nothing = empty("No sector has an owner yet.", "They are given out as soon as enough nodes have joined.");
  nothing.hidden = true;
  page.root.append(told, nothing, body);

  /** @param {Partial<Scene>} change */
  function choose(change) {
    const { by, node, sector } = Object.assign(scene, change);
    const path = sector === null ? "cluster/ring" : `cluster/ring/${sector}`;
    if (body.isConnected) remember({ by, node: node?.toString(), keyspace: keyspaces.value }, path);
    fill(told);
    draw();
  }

  function draw() {
    const { ring, health } = known;
    if (!ring || !health || !known.keyspaces) return;
    nothing.hidden = ring.owners.some((owners) => owners.length);
    body.hidden = !nothing.hidden;
    if (body.hidden) return;
    const wanted = keyspaces.value || page.query.get("keyspace");
    const keyspace = known.keyspaces.find(({ name }) => name === wanted) ?? known.keyspaces[0];
    update(keyspaces, keyspaceOptions(known.keyspaces));
    keyspaces.value = keyspace.name;
    [scene.sectors, scene.members] = [sectorsOf(ring, health, keyspace), health.members];
    scene.around = byOwners(scene.sectors);
    if ((scene.sector ?? 0) >= ring.owners.length) {
      choose({ sector: null });
      fill(told, notice("warn", `There is no sector ${page.path}: the last is ${ring.owners.length - 1}.`));
    }
    picture.draw();
    all.draw();
    update(summary, healthSummary(scene.sectors, health.sides.length > 1));
    update(shares, sharesTable(scene, (id) => choose({ node: scene.node === id ? null : id })));
    const moving = ring.moves.length > 0 && " Purple sectors are moving to that node.";
    const whom = tracked(scene) === scene.members ? "each node" : "the node that you choose, or those in trouble";
    const isGrey = scene.by !== "owner" && scene.members.some(({ state }) => state === "down");
    const tracks = `The inner tracks show the sectors of ${whom}.${isGrey ? " A grey track's node is down." : ""}`;
    update(legend, `The outer ring shows ${RIMS[scene.by]}. ${tracks}`, moving);
  }
  page.follow(["ring", "health", "keyspaces"], draw);
}

/** The picture, on which pointer and keys choose a sector.
 * @param {Page} page @param {Scene} scene @param {(change: Partial<Scene>) => void} choose */
function dial(page, scene, choose) {
  const [canvas, middle] = [el("canvas"), el("div.middle")];
  const node = el("div.dial", { tabindex: 0, role: "slider", "aria-label": "Sector" }, canvas, middle);

  /** @param {number | null} pointed */
  function describe(pointed) {
    const it = scene.sectors[pointed ?? scene.sector ?? -1];
    const [title, ...lines] = it
      ? [`Sector ${it.id}`, nodes(it.owners), copiesText(it), movesText(it) || `${rate(it.load)} requests/s`]
      : [counted(scene.sectors.length, "sector"), `on ${counted(scene.members.length, "node")}`];
    update(middle, el("strong", null, title), lines.map((line) => note(line)));
    node.setAttribute("aria-valuemax", `${scene.sectors.length - 1}`);
    node.setAttribute("aria-valuenow", `${it?.id ?? 0}`);
    node.setAttribute("aria-valuetext", [title, ...lines].join(", "));
  }

  function draw() {
    drawRing(canvas, scene);
    if (!node.matches(":hover:not(:focus)")) describe(null);
  }

  node.addEventListener("pointermove", (event) => describe(sectorAt(node, event, scene)));
  node.addEventListener("pointerleave", () => describe(null));
  node.addEventListener("click", (event) => choose({ sector: sectorAt(node, event, scene) }));
  node.addEventListener("keydown", (event) => {
    if (event.key === "Escape") choose({ sector: null });
    if (!STEPS[event.key]) return;
    event.preventDefault();
    const next = scene.around.findIndex(({ id }) => id === scene.sector) + STEPS[event.key];
    choose({ sector: scene.around[Math.min(Math.max(next, 0), scene.around.length - 1)].id });
  });
  const resizing = new ResizeObserver(draw);
  resizing.observe(node);
  page.until(() => resizing.disconnect());
  page.onTheme(draw);
  return { node, draw };
}

/** @param {HTMLSelectElement} keyspaces @param {(change: Partial<Scene>) => void} choose */
function finder(keyspaces, choose) {
  const [answer, key] = [el("output"), el("input", { ...VERBATIM, required: true, "aria-label": "Key" })];
  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    try {
      /** @type {{sector: number, owners: {id: number}[]}} */
      const found = await get(keyRoute("owners/", { keyspace: keyspaces.value, path: encodeURIComponent(key.value) }));
      fill(answer, `In sector ${found.sector}, on ${nodes(found.owners.map(({ id }) => id))}.`);
      choose({ sector: found.sector });
    } catch (error) {
      fill(answer, notice("bad", `Not found out: ${refusalOf(error).message}.`));
    }
  }
  return card("Where is a key?", null, el("form.inline", { submit }, key, el("button", null, "Find")), answer);
}
