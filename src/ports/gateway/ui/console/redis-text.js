// Command lines and replies as redis-cli reads and prints them. Pure.

import { bytesOf, ESCAPES, inQuotes } from "../core/redis.js";
import { wrong } from "./words.js";

/** @param {string} line */
export function splitRedis(line) {
  const word = /\s*([^\s"']*)(?:"((?:\\.|[^"\\])*)"|'((?:\\'|[^'])*)')?(?:\s+|$)/y;
  const words = [];
  while (word.lastIndex < line.length) {
    const found = word.exec(line);
    if (!found) throw wrong("Invalid argument(s)");
    const [, plain, double = "", single = ""] = found;
    const escaped = (double.match(/\\x[\da-fA-F]{2}|\\.|[^\\]+/gu) ?? []).flatMap((part) => {
      if (/^\\x../.test(part)) return [parseInt(part.slice(2), 16)];
      return [...bytesOf(part.startsWith("\\") ? ESCAPES[part[1]] ?? part.slice(1) : part)];
    });
    words.push(Uint8Array.from([...bytesOf(plain + single.replace(/\\'/g, "'")), ...escaped]));
  }
  return words;
}

/** @param {import("../core/redis.js").Reply} reply @returns {string} */
export function replyText(reply) {
  if (reply === null) return "(nil)";
  if (Array.isArray(reply)) {
    const width = `${reply.length}) `.length;
    const items = reply.map((item) => replyText(item).replace(/\n/g, `\n${" ".repeat(width)}`));
    return items.map((item, at) => `${at + 1}) `.padStart(width) + item).join("\n") || "(empty array)";
  }
  if (typeof reply === "number" || reply.integer) return `(integer) ${reply.integer ?? reply}`;
  return reply.error === undefined ? reply.status ?? inQuotes(reply) : `(error) ${reply.error}`;
}
