// Events: what this server has seen happen in the cluster, newest first.

import { remember } from "../core/address.js";
import { known } from "../core/poll.js";
import { el, update } from "../parts/dom.js";
import { eventLog } from "../parts/event-log.js";
import { card, choice } from "../parts/widgets.js";

/** @param {Page} page */
export function events(page) {
  let level = page.query.get("level") === "bad" ? "bad" : "";
  const [log, node] = [el("div"), Number(page.query.get("node"))];
  const filter = choice("Show", { "": "All", bad: "Only trouble" }, level, (chosen) => {
    level = chosen;
    remember({ level });
    draw();
  });
  page.root.append(card(node ? `Events of node ${node}` : "Events, as this server saw them", filter, log));

  function draw() {
    const chosen = known.events?.events.filter((it) => (!level || it.level === level) && (!node || it.node === node));
    update(log, chosen && eventLog(chosen));
  }
  page.follow(["events"], draw);
}
