// The ring on a canvas: the sectors clockwise from the top, and a track for each node with a mark for each sector that
// it owns. The rim shows each sector's health, load or first owner.

import { colour, nodeColour } from "../parts/palette.js";

/** @typedef {import("./sectors.js").Sector} Sector */
/**
 * @typedef {object} Scene
 * @property {Sector[]} sectors By number.
 * @property {Sector[]} around In the order of the picture.
 * @property {Member[]} members
 * @property {string} by "health", "load" or "owner".
 * @property {number | null} sector The one that the user has chosen.
 * @property {number | null} node Likewise.
 */
/** Paints the sectors between two radii. `paintOf` gives a sector's colour, or "".
 * @typedef {(inner: number, outer: number, paintOf: (sector: Sector) => string) => void} Band */

const TURN = 2 * Math.PI;
/** Fractions of the picture's radius. */
const TRACKS = { inner: 0.46, outer: 0.82 };
const RIM = { inner: 0.86, alone: 0.66, outer: 0.98 };
/** More tracks than this are too thin to find one in. */
const TRACKS_SEEN = 24;
/** A fraction of a track's thickness. */
const GAP = 0.3;
const LOAD_SHADES = 10;

/** The sector under the pointer, or null.
 * @param {HTMLElement} dial @param {MouseEvent} event @param {Scene} scene */
export function sectorAt({ clientWidth }, { offsetX, offsetY }, { around }) {
  const [right, down] = [offsetX, offsetY].map((at) => (2 * at) / clientWidth - 1);
  const distance = Math.hypot(right, down);
  if (distance < TRACKS.inner || distance > 1) return null;
  return around[Math.floor(((Math.atan2(down, right) / TURN + 1.25) % 1) * around.length)].id;
}

/** @param {HTMLCanvasElement} canvas @param {Scene} scene */
export function drawRing(canvas, scene) {
  const [pen, { around: sectors }] = [canvas.getContext("2d"), scene];
  // Twice the screen's pixels, since a sector is about one pixel wide.
  const radius = Math.round(canvas.clientWidth * devicePixelRatio);
  if (!pen || !radius) return;
  canvas.width = canvas.height = 2 * radius;
  pen.translate(radius, radius);
  /** @param {number} sector */
  const angle = (sector) => (sector / sectors.length - 0.25) * TURN;
  /** @type {Band} */
  const band = (inner, outer, paintOf) => {
    const paints = sectors.map(paintOf);
    pen.lineWidth = (outer - inner) * radius;
    // Neighbours of one colour are one arc, so that no seam shows.
    for (let start = 0, end = 0; start < paints.length; start = end) {
      while (paints[end] === paints[start]) end += 1;
      if (!paints[start]) continue;
      pen.strokeStyle = paints[start];
      pen.beginPath();
      pen.arc(0, 0, ((inner + outer) / 2) * radius, angle(start), angle(end));
      pen.stroke();
    }
  };
  drawTracks(band, scene);
  band(tracked(scene).length ? RIM.inner : RIM.alone, RIM.outer, rimPaint(scene));
  if (scene.sector === null) return;
  pen.rotate(angle(sectors.findIndex(({ id }) => id === scene.sector) + 0.5));
  pen.fillStyle = colour("text");
  pen.fillRect((TRACKS.inner - 0.03) * radius, -0.005 * radius, (1.03 - TRACKS.inner) * radius, 0.01 * radius);
}

/** The name of the colour of a node's track. It is the node's colour in the charts, or grey while the node is down.
 * @param {Member} member @param {string} by */
export const trackColour = ({ id, state }, by) => (state === "down" && by !== "owner" ? "track" : nodeColour(id));

/** Of many nodes only the chosen one has a track, or else those in trouble or in change.
 * @param {Scene} scene */
export function tracked({ members, node }) {
  if (members.length <= TRACKS_SEEN) return members;
  const notable = members.filter((it) => (node ? it.id === node : it.state !== "up" || it.membership !== "normal"));
  return notable.slice(0, TRACKS_SEEN);
}

/** @param {Band} band @param {Scene} scene */
function drawTracks(band, scene) {
  const [{ by, node }, shown] = [scene, tracked(scene)];
  const thickness = (TRACKS.outer - TRACKS.inner) / shown.length;
  const [ground, arriving] = [colour("sunken"), colour("writes")];
  shown.forEach((member, track) => {
    const own = colour(trackColour(member, by), node && node !== member.id ? 0.15 : 1);
    const outer = TRACKS.outer - track * thickness;
    band(outer - thickness * (1 - GAP), outer, ({ owners, moves }) =>
      owners.includes(member.id) ? own : moves.some(({ to }) => to === member.id) ? arriving : ground,
    );
  });
}

/** @param {Scene} scene @returns {(sector: Sector) => string} */
function rimPaint({ sectors, members, by }) {
  if (by === "owner") {
    const paints = new Map(members.map(({ id }) => [id, colour(nodeColour(id))]));
    return ({ owners }) => paints.get(owners[0]) ?? "";
  }
  if (by === "load") {
    const most = Math.max(...sectors.map(({ load }) => load)) || 1;
    const shades = Array.from({ length: LOAD_SHADES }, (_, at) => colour("writes", (at + 1) / LOAD_SHADES));
    return ({ load }) => shades[Math.ceil((load / most) * (LOAD_SHADES - 1))];
  }
  const paints = new Map(["good", "warn", "bad"].map((level) => [level, colour(`${level}-fill`)]));
  return ({ level }) => paints.get(level) ?? "";
}
