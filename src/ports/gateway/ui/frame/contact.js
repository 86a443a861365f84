// Says when the page's own server stops answering, and offers the same view at the other nodes.

import { clock, nodePhrase, span } from "../core/format.js";
import { contact, follow, known } from "../core/poll.js";
import { byId, el, fill } from "../parts/dom.js";
import { memberOf, nodeLabel } from "../parts/health.js";
import { notice } from "../parts/widgets.js";

const GOOD_NEWS_MS = 8000;
/** A shorter loss of contact is mostly one dropped request, and its end is not announced. */
const OUTAGE_MS_MIN = 2000;
const OFFERS_MAX = 6;

/** The members and their states when their addresses were last fetched. */
let locatedFor = "";
let lostSince = 0;

/** Fetches the nodes' HTTP addresses at each change of the members: once they are needed, it is too late. */
function locate() {
  const members = known.health?.members.map(({ id, state }) => `${id} ${state}`).join() ?? "";
  if (members === locatedFor) return;
  locatedFor = members;
  const end = follow("nodes", (trouble) => trouble || end());
}

function offers() {
  const others = (known.nodes?.nodes ?? []).filter(
    ({ id, http }) => http && id !== known.about?.node && memberOf(id)?.state !== "down",
  );
  const links = others.slice(0, OFFERS_MAX).map(({ id, http }) =>
    el("a.button", { href: `${location.protocol}//${http}/${location.hash}` }, `${nodeLabel(id)} at ${http}`),
  );
  return links.length > 0 && el("div.buttons", null, links);
}

function draw() {
  const [{ about }, { lostAt, heardAt }, box] = [known, contact, byId("contact")];
  const server = about?.node ? nodePhrase(about.node, "Node") : about ? "The manager" : "The server";
  document.body.classList.toggle("stale", lostAt > 0);
  if (lostAt) {
    lostSince = lostAt;
    const asOf = heardAt ? `What you see is from ${clock(heardAt)}. ` : "";
    const words = ` ${asOf}The cluster may be well without it, and every other node serves this web console too.`;
    fill(box, notice("bad", el("strong", null, `${server} does not answer.`), words, offers()));
    return;
  }
  if (heardAt - lostSince < OUTAGE_MS_MIN) return fill(box);
  const away = span(heardAt - lostSince);
  const news = notice("good", el("strong", null, `${server} is back.`), ` It was away for ${away}.`);
  fill(box, news);
  setTimeout(() => news.remove(), GOOD_NEWS_MS);
}

export function watchContact() {
  follow("health", locate);
  addEventListener("contact", draw);
  addEventListener("hashchange", () => contact.lostAt && draw());
}
