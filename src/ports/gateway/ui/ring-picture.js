// The ring as a picture: the sectors clockwise, and a track for each node with a mark for each sector
// that it owns, a strong one where it comes first. Spikes outside show how much is asked of a sector;
// one that moves fades from its old owner's track to the new one's.

import { colour, nodeColour } from "./palette.js";

const TURN = 2 * Math.PI;
/** Fractions of the picture's radius. */
const TRACKS = { inner: 0.42, outer: 0.85 };
/** More tracks than this are too thin to tell one from its neighbours. */
const TRACKS_SEEN = 24;
/** A fraction of a track's thickness. */
const GAP = 0.16;
const HEAT = { inner: 0.865, longest: 0.115 };
const FADE_MS = 1600;
/** Opacity of a mark: for the first owner, for other owners, and while another node is selected. */
const STRENGTH = { first: 1, further: 0.36, faint: 0.1 };

export class RingPicture {
  constructor(canvas) {
    this.canvas = canvas;
    this.ring = null;
    this.chosen = { sector: null, node: null };
    this.still = document.createElement("canvas");
    this.isCalm = matchMedia("(prefers-reduced-motion: reduce)").matches;
    this.resizing = new ResizeObserver(() => this.redraw());
    this.resizing.observe(canvas);
  }

  close() {
    this.resizing.disconnect();
    cancelAnimationFrame(this.frame);
  }

  /** The sector at a place in the canvas, or null in the middle and outside. */
  sectorAt(x, y) {
    const radius = this.canvas.clientWidth / 2;
    const [right, down] = [x - radius, y - radius];
    const distance = Math.hypot(right, down) / radius;
    if (!this.ring || distance < TRACKS.inner - 0.04 || distance > 1) return null;
    const turn = (Math.atan2(down, right) / TURN + 1.25) % 1;
    return Math.floor(turn * this.ring.owners.length);
  }

  show(ring) {
    this.ring = ring;
    this.moving = [];
    for (const { from, to, ranges } of ring.moves) {
      for (const [first, last] of ranges) {
        for (let sector = first; sector <= last; sector += 1) this.moving.push({ sector, from, to });
      }
    }
    this.redraw();
  }

  choose(chosen) {
    this.chosen = { ...this.chosen, ...chosen };
    this.redraw();
  }

  /** Draws the static parts once, and then only the animation. */
  redraw() {
    const side = Math.round(this.canvas.clientWidth * devicePixelRatio);
    if (!this.ring || !side) return;
    for (const canvas of [this.canvas, this.still]) {
      if (canvas.width !== side) canvas.width = canvas.height = side;
    }
    this.radius = side / 2;
    const ids = this.ring.nodes.map(({ id }) => id);
    this.tracks = new Map(ids.map((id, track) => [id, track]));
    this.colours = new Map(ids.map((id) => [id, colour(nodeColour(id))]));
    const pen = this.still.getContext("2d");
    pen.setTransform(1, 0, 0, 1, 0, 0);
    pen.clearRect(0, 0, side, side);
    pen.translate(this.radius, this.radius);
    for (const id of ids) this.drawTrack(pen, id);
    const leaving = new Set(this.moving.map(({ sector, from }) => `${sector} ${from}`));
    this.ring.owners.forEach((owners, sector) => {
      owners.forEach((owner, place) => {
        if (leaving.has(`${sector} ${owner}`)) return;
        this.mark(pen, sector, owner, place ? STRENGTH.further : STRENGTH.first);
      });
    });
    this.drawHeat(pen);
    this.drawMark(pen);
    cancelAnimationFrame(this.frame);
    this.animate(0);
  }

  /** From the top, clockwise. */
  angle(sector) {
    return (sector / this.ring.owners.length - 0.25) * TURN;
  }

  /** Where a node's track begins and ends; the first node's is the outermost. */
  edges(id) {
    if (this.isAlone()) return [TRACKS.inner * this.radius, TRACKS.outer * this.radius];
    const thickness = (TRACKS.outer - TRACKS.inner) / this.tracks.size;
    const outer = TRACKS.outer - this.tracks.get(id) * thickness;
    return [(outer - thickness * (1 - GAP)) * this.radius, outer * this.radius];
  }

  /** Whether the selected node fills the picture, because its track would be lost among many. */
  isAlone() {
    return this.chosen.node != null && this.tracks.size > TRACKS_SEEN;
  }

  mark(pen, sector, owner, strength) {
    if (!this.tracks.has(owner) || (this.isAlone() && owner !== this.chosen.node)) return;
    const [inner, outer] = this.edges(owner);
    // Slightly too wide, so that the background does not show between neighbours.
    const [start, end] = [this.angle(sector), this.angle(sector + 1) + 0.4 / this.radius];
    const isFaint = this.chosen.node != null && this.chosen.node !== owner;
    pen.globalAlpha = strength * (isFaint ? STRENGTH.faint : 1);
    pen.fillStyle = this.colours.get(owner);
    pen.beginPath();
    pen.arc(0, 0, outer, start, end);
    pen.arc(0, 0, inner, end, start, true);
    pen.fill();
  }

  drawHeat(pen) {
    const { heat } = this.ring;
    const most = Math.max(...(heat ?? [0]));
    if (!(most > 0)) return;
    pen.globalAlpha = 1;
    pen.strokeStyle = colour("heat");
    pen.lineWidth = Math.max((TURN * this.radius * HEAT.inner * 0.7) / heat.length, 0.6);
    pen.beginPath();
    heat.forEach((value, sector) => {
      const angle = this.angle(sector + 0.5);
      const [x, y] = [Math.cos(angle) * this.radius, Math.sin(angle) * this.radius];
      const end = HEAT.inner + (HEAT.longest * value) / most;
      pen.moveTo(x * HEAT.inner, y * HEAT.inner);
      pen.lineTo(x * end, y * end);
    });
    pen.stroke();
  }

  /** The background of a node's track. */
  drawTrack(pen, id) {
    const [inner, outer] = this.edges(id);
    pen.globalAlpha = 1;
    pen.strokeStyle = colour("sunken");
    pen.lineWidth = outer - inner;
    pen.beginPath();
    pen.arc(0, 0, (inner + outer) / 2, 0, TURN);
    pen.stroke();
  }

  /** A hand from the middle to the chosen sector. */
  drawMark(pen) {
    if (this.chosen.sector == null) return;
    const angle = this.angle(this.chosen.sector + 0.5);
    pen.globalAlpha = 1;
    pen.save();
    pen.rotate(angle);
    pen.fillStyle = colour("text");
    pen.beginPath();
    const tip = (TRACKS.inner - 0.005) * this.radius;
    pen.moveTo(tip, 0);
    pen.lineTo(tip - 0.07 * this.radius, -0.025 * this.radius);
    pen.lineTo(tip - 0.07 * this.radius, 0.025 * this.radius);
    pen.fill();
    pen.fillRect(TRACKS.inner * this.radius, -0.75, (1 - TRACKS.inner) * this.radius, 1.5);
    pen.restore();
  }

  animate(now) {
    const pen = this.canvas.getContext("2d");
    pen.setTransform(1, 0, 0, 1, 0, 0);
    pen.globalAlpha = 1;
    pen.clearRect(0, 0, this.canvas.width, this.canvas.height);
    pen.drawImage(this.still, 0, 0);
    if (!this.moving.length) return;
    pen.translate(this.radius, this.radius);
    const faded = this.isCalm ? 0.5 : 0.5 - 0.5 * Math.cos((now / FADE_MS) * TURN);
    for (const { sector, from, to } of this.moving) {
      this.mark(pen, sector, from, 1 - faded);
      this.mark(pen, sector, to, faded);
    }
    if (!this.isCalm) this.frame = requestAnimationFrame((time) => this.animate(time));
  }
}
