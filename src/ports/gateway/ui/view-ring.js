// Ring: who owns which sector, as a picture and as tables that say the same.

import { get } from "./api.js";
import { el, empty, notice, setText, table } from "./dom.js";
import { count, counted, keyRoute, nodes, percent } from "./format.js";
import { nodeColour } from "./palette.js";
import { RingPicture } from "./ring-picture.js";
import { standing, standingSign } from "./standing.js";

const ROWS = 64;
const KEYS = {
  ArrowRight: 1,
  ArrowUp: 1,
  ArrowLeft: -1,
  ArrowDown: -1,
  PageUp: 32,
  PageDown: -32,
  Home: -Infinity,
  End: Infinity,
};

export function ring(page) {
  const canvas = el("canvas");
  const [title, words] = [el("strong"), el("span")];
  const dial = el(
    "div.dial",
    { tabindex: 0, role: "slider", "aria-label": "Sector", "aria-valuemin": 0 },
    canvas,
    el("div.middle", null, title, words),
  );
  const picture = new RingPicture(canvas);
  page.until(() => picture.close());
  page.onTheme(() => picture.redraw());

  const nodeTable = nodesTable((node) => picture.choose({ node }));
  const sectorTable = sectorsTable();
  const legend = el("p.note");
  const nothing = el("div");
  const stranger = el("div");
  const body = el(
    "div.ring",
    null,
    el("div", null, dial, legend),
    el(
      "div",
      null,
      nodeTable.node,
      finder((sector) => choose(sector)),
      sectorTable.node,
    ),
  );
  page.root.append(nothing, stranger, body);

  let shown = null;
  let sector = null;
  /** The URL target that has not been selected yet. */
  let asked = page.path;

  function describe(at) {
    const place = at ?? sector;
    if (place == null) {
      setText(title, counted(shown.owners.length, "sector"));
      setText(words, `${count(shown.n)} copies of each, table epoch ${shown.epoch}`);
    } else {
      setText(title, `Sector ${place}`);
      setText(words, ownersText(shown, place));
    }
    dial.setAttribute("aria-valuenow", place ?? 0);
    dial.setAttribute("aria-valuetext", `${title.textContent}: ${words.textContent}`);
  }

  function choose(at) {
    sector = at == null ? null : Math.min(Math.max(at, 0), shown.owners.length - 1);
    stranger.replaceChildren();
    history.replaceState(null, "", sector == null ? "#/ring" : `#/ring/${sector}`);
    picture.choose({ sector });
    sectorTable.show(shown, sector);
    describe();
  }

  /** Chooses the sector that an address names, or says that there is none. */
  function go(path) {
    const at = /^\d+$/.test(path) ? Number(path) : null;
    const last = shown.owners.length - 1;
    if (at == null || at <= last) return choose(at);
    choose(null);
    const words = `There is no sector ${path}: they are numbered from 0 to ${last}.`;
    return stranger.replaceChildren(notice("warn", words));
  }

  dial.addEventListener(
    "pointermove",
    ({ offsetX, offsetY }) => shown && describe(picture.sectorAt(offsetX, offsetY)),
  );
  dial.addEventListener("pointerleave", () => shown && describe());
  dial.addEventListener(
    "click",
    ({ offsetX, offsetY }) => shown && choose(picture.sectorAt(offsetX, offsetY)),
  );
  dial.addEventListener("keydown", (event) => {
    const step = KEYS[event.key];
    if (event.key === "Escape" && shown) choose(null);
    if (!step || !shown) return;
    event.preventDefault();
    choose(sector == null && Number.isFinite(step) ? 0 : (sector ?? 0) + step);
  });

  page.follow("ring", (ring) => {
    const isEmpty = !ring.owners.some((owners) => owners.length);
    body.hidden = isEmpty;
    nothing.replaceChildren(
      ...(isEmpty
        ? [
            empty(
              "No sector has an owner yet.",
              `Each is given to ${count(ring.n)} nodes as soon as enough have joined.`,
            ),
          ]
        : []),
    );
    if (isEmpty) return;
    shown = ring;
    dial.setAttribute("aria-valuemax", ring.owners.length - 1);
    picture.show(ring);
    nodeTable.show(ring);
    sectorTable.show(ring, sector);
    setText(legend, legendText(ring));
    describe();
    if (asked) go(asked);
    asked = null;
  });
  return (path) => (shown ? go(path) : (asked = path));
}

function legendText({ heat, moves }) {
  const parts = [
    "The sectors go round clockwise. Each node has a track, with a mark for every sector it owns:",
    "a strong one where it comes first.",
  ];
  if (heat?.some((value) => value > 0)) parts.push("Spikes outside show how much is asked of it.");
  if (moves.length) parts.push("What fades from one track to another is moving there.");
  return parts.join(" ");
}

function moveOf({ moves }, sector) {
  return moves.find(({ ranges }) => ranges.some(([first, last]) => first <= sector && sector <= last));
}

function ownersText(ring, sector) {
  const move = moveOf(ring, sector);
  const moving = move ? `; moving from ${move.from} to ${move.to}` : "";
  return `on ${nodes(ring.owners[sector])}${moving}`;
}

/** Nodes with their shares. Choosing one leaves only its sectors bright. */
function nodesTable(choose) {
  let chosen = null;
  const toggle = (id) => {
    chosen = chosen === id ? null : id;
    for (const button of rows.node.querySelectorAll("button")) {
      button.setAttribute("aria-pressed", button.value === String(chosen));
    }
    choose(chosen);
  };
  const share = (head, field) => ({
    head,
    number: true,
    text: (node) => `${node[field]} ${node[`${field}_percent`]}`,
    build: (node) =>
      el(
        "span.named",
        null,
        count(node[field]),
        el("small", null, percent(node[`${field}_percent`])),
      ),
  });
  const rows = table(
    "Shares of the nodes",
    [
      {
        head: "Node",
        text: ({ id }) => `${id}`,
        build: ({ id }) =>
          el(
            "button.swatch",
            {
              value: id,
              "aria-pressed": chosen === id,
              title: `Show only the sectors of node ${id}`,
              click: () => toggle(id),
            },
            el(`i.${nodeColour(id)}`),
            `Node ${id}`,
          ),
      },
      { head: "State", text: (node) => standing(node).words, build: standingSign },
      share("Sectors", "sectors"),
      share("Keys", "keys"),
    ],
    ({ id }) => id,
  );
  return { node: rows.node, show: (ring) => rows.update(ring.nodes) };
}

/** Says where a key is. */
function finder(choose) {
  const answer = el("output");
  const input = el("input", {
    name: "key",
    autocomplete: "off",
    spellcheck: "false",
    required: true,
    placeholder: "a key",
  });
  const find = async (event) => {
    event.preventDefault();
    try {
      const { sector, owners } = await get(keyRoute("owners", encodeURIComponent(input.value)));
      setText(answer, `In sector ${sector}, on ${nodes(owners.map(({ id }) => id))}.`);
      choose(sector);
    } catch (refusal) {
      setText(answer, `Not found out: ${refusal.message}.`);
    }
  };
  return el(
    "form.inline",
    { submit: find },
    el("label", null, "Where is ", input),
    el("button", null, "Find"),
    answer,
  );
}

/** All sectors, a page at a time: the page of the chosen one. */
function sectorsTable() {
  let first = 0;
  let shown = null;
  let chosen = null;
  const rows = table(
    "Sectors and their owners",
    [
      { head: "Sector", number: true, text: ({ sector }) => count(sector) },
      { head: "Owners, in order", text: ({ owners }) => owners.join(", ") },
      {
        head: "Asked",
        number: true,
        hint: "How much, in relation to the mean of all sectors",
        text: ({ heat }) => heat,
      },
      { head: "Moving", text: ({ move }) => (move ? `${move.from} to ${move.to}` : "") },
    ],
    ({ sector }) => sector,
  );
  const turn = (pages) => () => {
    first += pages * ROWS;
    draw();
  };
  const [back, on] = [
    el("button", { type: "button", click: turn(-1) }, "Before"),
    el("button", { type: "button", click: turn(1) }, "Next"),
  ];
  const where = el("span");
  const node = el(
    "details",
    { toggle: () => draw() },
    el("summary", null, "All sectors as a table"),
    el("p.pager", null, back, where, on),
    rows.node,
  );

  function draw() {
    if (!shown || !node.open) return;
    const { owners, heat } = shown;
    const mean = heat ? heat.reduce((sum, value) => sum + value, 0) / heat.length : 0;
    const end = Math.min(first + ROWS, owners.length);
    back.disabled = first === 0;
    on.disabled = end === owners.length;
    setText(where, `${first} to ${end - 1} of ${owners.length}`);
    rows.update(
      owners.slice(first, end).map((owners, at) => ({
        sector: first + at,
        owners,
        heat: mean ? `${(heat[first + at] / mean).toFixed(1)} ×` : "–",
        move: moveOf(shown, first + at),
      })),
    );
    rows.node.querySelector(".chosen")?.classList.remove("chosen");
    rows.row(chosen)?.classList.add("chosen");
  }

  function show(ring, sector) {
    shown = ring;
    if (sector != null && sector !== chosen) first = sector - (sector % ROWS);
    chosen = sector;
    draw();
  }
  return { node, show };
}
