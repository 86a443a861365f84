// A read of one key, drawn: who was asked when, how long each took, and which version each had.

import { get } from "./api.js";
import { el, setText, sign, table } from "./dom.js";
import { keyRoute, latency, nodes } from "./format.js";
import { isUp } from "./standing.js";

const ROLES = {
  forwarder: "passes it on",
  coordinator: "coordinates",
  replica: "is an owner",
  fallback: "stands in",
};

/** The roles that should hold a complete copy. */
const HOLDERS = new Set(["coordinator", "replica"]);

/** Fills `box` for the key at `path`. `found` is what a read answered: the versions that there should be. */
export async function drawTrace(box, path, query, found) {
  const isStrong = found.version != null;
  const rows = traceTable(isStrong);
  const [place, words] = [el("p.note"), el("p.note")];
  const again = el("button", { type: "button", click: () => look() }, "Read again");
  box.append(el("h3", null, "Copies"), place, rows.node, el("p.buttons", null, again, words));

  async function look() {
    try {
      const { sector, owners } = await get(keyRoute("owners", path, query));
      place.replaceChildren(
        "In ",
        el("a", { href: `#/ring/${sector}` }, `sector ${sector}`),
        `, on ${nodes(owners.map(({ id }) => id))}. `,
        isStrong
          ? "This key is strong: its leader answers once a majority of the owners has confirmed."
          : "A version is named node.incarnation:write, after the node that made it.",
      );
      const trace = await traceAll(path, query, owners);
      const most = Math.max(trace.ms * 1000, 1);
      const current = currentOf(trace.steps, found);
      rows.update(trace.steps.map((step) => ({ ...step, most, differs: differs(step, current) })));
      setText(words, `The read took ${latency(trace.ms * 1000)}, there and back.`);
    } catch (refusal) {
      setText(words, `The copies could not be read: ${refusal.message}.`);
    }
  }
  await look();
}

/**
 * Waits for every replica that is up. Waiting for more would count as a failed request. Without a majority
 * of owners up, the read uses its default quorum.
 */
async function traceAll(path, query, owners) {
  const { nodes } = await get("/v1/cluster/status");
  const up = new Set(nodes.filter(isUp).map(({ id }) => id));
  const there = owners.filter(({ id }) => up.has(id)).length;
  const byDefault = () => get(keyRoute("trace", path, query));
  if (there <= owners.length / 2) return byDefault();
  // A replica may have just failed without being detected yet.
  return get(keyRoute("trace", path, `r=${there}`, query)).catch((refusal) => {
    if (!refusal.status) throw refusal;
    return byDefault();
  });
}

/** The owners of a strong key confirm their leader and report no versions, so that column is left out. */
function traceTable(isStrong) {
  return table(
    "What each node did",
    [
      { head: "Node", number: true, text: ({ node }) => `${node}` },
      { head: "Part", text: ({ role }) => ROLES[role] ?? role },
      {
        head: "Version",
        text: versionText,
        build: (step) => el("span.versions", null, step.differs ? sign("warn") : null, versionText(step)),
      },
      {
        head: "Took",
        number: true,
        text: (step) =>
          step.answered_us == null ? "no answer yet" : latency(step.answered_us - step.asked_us),
      },
      {
        head: "From asked to answered",
        text: (step) => `${step.asked_us} ${step.answered_us} ${step.most}`,
        build: bar,
      },
    ].filter(({ head }) => !isStrong || head !== "Version"),
    ({ node, role }) => `${node} ${role}`,
  );
}

/**
 * The versions that replicas should hold: those that the read returned, plus those that most replicas have.
 * The latter are tombstones and expired values, which a read does not return.
 */
function currentOf(steps, { versions }) {
  const found = versions.map(({ dot }) => dot);
  const votes = new Map();
  for (const { role, answered_us: answered, dots } of steps) {
    if (answered == null || !HOLDERS.has(role) || !found.every((dot) => dots.includes(dot))) continue;
    const held = inOrder(dots);
    votes.set(held, (votes.get(held) ?? 0) + 1);
  }
  const most = Math.max(...votes.values());
  return [...votes.keys()].find((held) => votes.get(held) === most) ?? inOrder(found);
}

function inOrder(dots) {
  return [...dots].sort().join(", ");
}

function differs({ answered_us: answered, role, dots }, current) {
  // A fallback has only the writes made while the owner was unreachable.
  if (answered == null || role === "forwarder" || (role === "fallback" && !dots.length)) return false;
  return inOrder(dots) !== current;
}

function versionText({ answered_us: answered, role, dots, differs }) {
  if (answered == null || role === "forwarder") return "–";
  return `${inOrder(dots) || "none"}${differs ? " (differs)" : ""}`;
}

/** When within the whole read the node was at work. */
function bar({ asked_us: asked, answered_us: answered, most }) {
  const part = el(answered == null ? "i.open" : "i");
  part.style.marginLeft = `${(100 * asked) / most}%`;
  part.style.width = `${Math.max((100 * ((answered ?? most) - asked)) / most, 1)}%`;
  return el("span.span", { "aria-hidden": "true" }, part);
}
