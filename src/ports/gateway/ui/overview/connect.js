// How to store a first key, shown while the cluster has none.

import { quoted } from "../core/format.js";
import { redisCli } from "../core/redis.js";
import { may } from "../core/rights.js";
import { el } from "../parts/dom.js";
import { card, link, note } from "../parts/widgets.js";

/** @param {Partial<Subjects>} known */
export function howToConnect({ usage, nodes, about }) {
  const addr = nodes?.nodes.find((row) => row.process)?.addr;
  if (!addr || !usage?.keyspaces.every(({ keys }) => keys === 0)) return null;
  if (!may("write", { keyspace: "default", path: "greeting" })) return null;
  const user = about?.user ? ` --user ${quoted(about.user)}` : "";
  const ways = {
    "Command line": `gtstore -m ${quoted(addr)}${user} put greeting hello`,
    HTTP: `curl${user} -X PUT -d hello ${location.origin}/v1/kv/greeting`,
    "Redis, at a node's --redis port": `${redisCli()} set greeting hello`,
    Rust: `Store::connect(${JSON.stringify(addr)})?.put("greeting", "hello")?;`,
  };
  const parts = Object.entries(ways).map(([name, text]) => el("div", null, note(name), el("pre", null, text)));
  return card("Store a first key", link("#/console", "Open the console"), el("div.columns", null, parts));
}
