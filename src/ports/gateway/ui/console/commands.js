// The commands of the prompt: those of `gtstore` that the HTTP API can serve, with the same names and operands.

import { ask, get } from "../core/api.js";
import { bytes, capital, count, counted, nodeName, nodes, span } from "../core/format.js";
import { keyPath, keyRoute, keyText, queryOf, valueText } from "../core/keys.js";
import { known, refresh } from "../core/poll.js";
import { hasRole } from "../core/rights.js";
import { parseTransaction } from "./transaction.js";
import { spanMs, split, takeOptions, wrong } from "./words.js";

/**
 * @typedef {{use: (keyspace: string) => void, clear: () => void}} Session
 * @typedef {object} Call
 * @property {string[]} args
 * @property {import("./words.js").Word[]} operands
 * @property {Record<string, string | undefined>} options
 * @property {string} keyspace
 * @property {Session} session
 */
/** `usage` also gives the number of operands. `needs` is "read", "write" or a role.
 * @typedef {{name: string, usage: string, options: string[], needs: string, run: Run}} Command */
/** @typedef {(call: Call) => Promise<string | void> | string | void} Run */

const KEYS_SHOWN = 200;
const [IN, TTL] = ["-k KEYSPACE", "--ttl SPAN"];
const SETTINGS = ["--strong", "--n N", "--r N", "--w N", "--conflict KIND", "--durability KIND"];

/** @type {(name: string, usage: string, options: string[], needs: string, run: Run) => Command} */
const command = (name, usage, options, needs, run) => ({ name, usage, options, needs, run });

const COMMANDS = [
  command("get", "KEY", [IN, "-r N"], "read", (call) => read(call, call.args[0])),
  command("mget", "KEY...", [IN, "-r N"], "read", readMany),
  command("keys", "[PREFIX]", [IN], "read", listKeys),
  command("put", "KEY VALUE", [IN, TTL, "-w N", "--if-absent", "--if-version V"], "write", put),
  command("del", "KEY", [IN], "write", async (call) => done(await ask("DELETE", route("kv/", call)))),
  command("incr", "KEY [BY]", [IN, TTL], "write", (call) => post(call, { op: "incr", by: call.args[1] })),
  command("append", "KEY TEXT", [IN, TTL], "write", (call) => post(call, { op: "append" }, call.args[1])),
  command("cas", "KEY OLD NEW", [IN, TTL], "write", compareAndSet),
  command("ttl", "KEY", [IN], "read", (call) => post(call, { op: "ttl" })),
  command("expire", "KEY SPAN", [IN], "write", (call) => post(call, { op: "expire", ttl: ttlOf(call.args[1]) })),
  command("persist", "KEY", [IN], "write", (call) => post(call, { op: "persist" })),
  command("txn", "TEXT...", [IN, "--prepare"], "", transact),
  command("tx list", "", [], "transactions", listPrepared),
  command("tx commit", "ID", [], "transactions", ({ args }) => decide(args[0], "commit")),
  command("tx abort", "ID", [], "transactions", ({ args }) => decide(args[0], "abort")),
  command("keyspace list", "", [], "", listKeyspaces),
  command("keyspace create", "NAME", SETTINGS, "keyspaces", createKeyspace),
  command("use", "KEYSPACE", [], "", async ({ args, session }) => session.use((await get(keyspaceAt(args[0]))).name)),
  command("owners", "KEY", [IN], "", owners),
  command("health", "", [], "", health),
  command("status", "", [], "", status),
  command("clear", "", [], "", ({ session }) => session.clear()),
  command("help", "[COMMAND...]", [], "", help),
];

/** The commands that the user's rights allow at all.
 * @returns {Command[]} */
export const offered = () =>
  COMMANDS.filter(({ needs }) =>
    needs === "read" || needs === "write" ? known.about?.rights[needs].length : !needs || hasRole(needs),
  );

/** Runs a line, and returns its output.
 * @param {string} given @param {string} keyspace @param {Session} session */
export async function run(given, keyspace, session) {
  const line = given.replace(/^\s*(gtstore\s+)?/, "");
  const words = split(line, /^txn\s/.test(line));
  const found = COMMANDS.find(({ name }) => name.split(" ").every((part, at) => words[at]?.text === part));
  if (!found) throw wrong("no such command here; 'help' lists them, and Redis commands have their own tab");
  const { options, operands } = takeOptions(words.slice(found.name.split(" ").length), found.options);
  const names = found.usage.split(" ").filter(Boolean);
  const isTooMany = operands.length > names.length && !found.usage.includes("...");
  if (isTooMany || operands.length < names.filter((name) => !name.startsWith("[")).length) {
    throw wrong(`usage: ${found.name} ${found.usage}`);
  }
  const args = operands.map(({ text }) => text);
  return (await found.run({ args, operands, options, keyspace: options.k ?? keyspace, session })) ?? "";
}

/** Rows in aligned columns.
 * @param {string[][]} rows */
function columns(rows) {
  const widths = rows[0]?.map((_, at) => Math.max(...rows.map((row) => row[at].length)));
  return rows.map((row) => row.map((cell, at) => cell.padEnd(widths[at])).join("  ").trimEnd()).join("\n");
}

/** @param {Call} call @returns {string} */
function help({ args }) {
  const chosen = offered().filter(({ name }) => name.startsWith(args.join(" ")));
  if (!chosen.length) throw wrong("the web console has no such command");
  const example = chosen.some(({ name }) => name === "txn")
    ? "\n\nA transaction, in a strong keyspace: txn if ann >= 80 then incr ann -80; incr bob 80 else get ann"
    : "";
  return columns(chosen.map(({ name, usage, options }) => [`${name} ${usage}`, options.join(", ")])) + example;
}

// Keys

/** The HTTP API takes a TTL in seconds.
 * @param {string | undefined} text */
function ttlOf(text) {
  if (text === undefined) return undefined;
  if (spanMs(text) % 1000) throw wrong("outside txn, a TTL is whole seconds here");
  return `${spanMs(text) / 1000}`;
}

/** @param {string} name @param {Call} call @param {Call["options"]} [params] */
const route = (name, { keyspace, args, options: { r, w, ttl } }, params) =>
  keyRoute(name, { keyspace, path: encodeURIComponent(args[0]) }, { r, w, ttl: ttlOf(ttl), ...params });

/** An operation's result in words.
 * @param {{result?: string, value?: string, values?: Valued[], ttl_ms?: number | null, version?: string}} answer */
function done({ result, value, values, ttl_ms: ttl, version }) {
  if (values) return values.length ? valueText(values[0]) : "(not found)";
  if (ttl !== undefined) return ttl === null ? "no TTL" : `expires in ${span(ttl)}`;
  return value ?? `OK, ${result}${Number(version) ? `, version ${version}` : ""}`;
}

/** @param {Call} call @param {string} key */
async function read(call, key) {
  /** @type {Found} */
  const { versions } = await get(route("siblings/", { ...call, args: [key] }));
  if (versions.length > 1) return columns(versions.map((it, at) => [`sibling ${at + 1}`, valueText(it)]));
  return done({ values: versions }) || "(empty)";
}

/** @param {Call} call */
async function readMany(call) {
  return columns(await Promise.all(call.args.map(async (key) => [key, await read(call, key)])));
}

/** @param {Call} call */
async function listKeys({ keyspace, args: [prefix] }) {
  /** @type {{keys: Keyed[], next: string | null, gap: string | null}} */
  const { keys, next, gap } = await get(`/v1/keys?limit=${KEYS_SHOWN}&${queryOf({ keyspace, prefix })}`);
  const total = `(${counted(keys.length, "key")}${next ? " so far; the Data view lists more" : ""})`;
  return [...keys.map((key) => keyText(keyPath(key))).sort(), total, ...(gap ? [`warning: ${gap}`] : [])].join("\n");
}

/** @param {Call} call */
async function put(call) {
  const { "if-absent": ifAbsent, "if-version": version } = call.options;
  if (version && !/^\d+$/.test(version)) throw wrong("a version is a number");
  const headers = { ...(ifAbsent && { "If-None-Match": "*" }), ...(version && { "If-Match": version }) };
  return done(await ask("PUT", route("kv/", call), { body: call.args[1], headers }));
}

/** @param {Call} call @param {Call["options"]} params @param {string} [body] */
async function post(call, params, body) {
  return done(await ask("POST", route("kv/", call, params), { body }));
}

/** The old value may be empty, which `route` would leave out.
 * @param {Call} call */
async function compareAndSet(call) {
  const [, old, body] = call.args;
  return done(await ask("POST", `${route("kv/", call)}&op=cas&old=${encodeURIComponent(old)}`, { body }));
}

/** @param {Call} call */
async function owners(call) {
  /** @type {{sector: number, owners: {id: number}[]}} */
  const found = await get(route("owners/", call));
  return `sector ${found.sector}, on ${nodes(found.owners.map(({ id }) => id))}`;
}

// Transactions

/** As in a shell, the whole transaction may be one quoted word, which may be JSON.
 * @param {Call} call */
async function transact({ args, operands, keyspace, options: { prepare } }) {
  const text = () => JSON.stringify(parseTransaction(args.length === 1 ? split(args[0], true) : operands));
  const body = args.length === 1 && args[0].startsWith("{") ? args[0] : text();
  /** @type {{succeeded: boolean, id?: string, results: (Keyed & {result?: string})[]}} */
  const { succeeded, id, results } = await ask("POST", `/v1/txn?${queryOf({ keyspace, prepare })}`, { body });
  if (id) refresh("health");
  const lines = [
    columns(results.map((row) => [keyText(keyPath(row)), done(row)])),
    !succeeded && `The comparisons do not hold: ${results.length ? "else was chosen" : "nothing is changed"}`,
    id ? `OK, prepared ${id}; 'tx commit ID' or 'tx abort ID' releases its keys` : succeeded && "OK, committed",
  ];
  return lines.filter(Boolean).join("\n");
}

/** @returns {Promise<Prepared[]>} */
const prepared = async () => (await get("/v1/transactions")).transactions;

async function listPrepared() {
  const rows = (await prepared()).map((it) => [it.id, span(it.age_ms), counted(it.key_count, "key")]);
  return columns(rows) || "No transaction waits for a decision.";
}

/** @param {string} digits @param {string} verb */
async function decide(digits, verb) {
  if (!/^[0-9a-f]{4,32}$/.test(digits)) throw wrong("give four or more digits of the id");
  // A full id is not looked up in the list of prepared transactions, so a decision can be repeated after the
  // transaction has left that list.
  const all = digits.length === 32 ? [{ id: digits }] : await prepared();
  const ids = all.map(({ id }) => id).filter((id) => id.startsWith(digits));
  if (ids.length !== 1) throw wrong(`${ids.length} prepared transactions begin with ${digits}`);
  const { result } = await ask("POST", `/v1/transactions/${ids[0]}/${verb}`);
  refresh("health");
  return `OK, ${result} ${ids[0]}`;
}

// The cluster

/** @param {string} name */
const keyspaceAt = (name) => `/v1/keyspaces/${encodeURIComponent(name)}`;

async function listKeyspaces() {
  /** @type {Keyspace[]} */
  const all = await get("/v1/keyspaces");
  const rows = all.map((it) => [it.name, it.strong ? "strong" : "eventual", `${it.n}/${it.r}/${it.w}`, it.durability]);
  return columns([["Keyspace", "Kind", "N/R/W", "Durability"], ...rows]);
}

/** @param {Call} call */
async function createKeyspace({ args, options }) {
  const { name } = await ask("PUT", `${keyspaceAt(args[0])}?${queryOf(options)}`);
  refresh("keyspaces");
  return `OK, created keyspace ${name}`;
}

async function health() {
  /** @type {Health} */
  const { state, impact, causes } = await get("/v1/cluster/health");
  const lines = causes.flatMap(({ text, next_step: next }) => [text, `  Next step: ${next}`]);
  return [`${capital(state)}. ${impact}`, ...lines].join("\n");
}

async function status() {
  /** @type {[Health, Subjects["nodes"]]} */
  const [{ members, impact }, all] = await Promise.all([get("/v1/cluster/health"), get("/v1/cluster/status")]);
  const rows = members.map(({ id, state, membership }) => {
    const row = all.nodes.find((it) => it.id === id);
    return [nodeName(id), `${state}, ${membership}`, row?.addr ?? "", count(row?.keys), bytes(row?.bytes)];
  });
  return `${columns([["Node", "State", "Address", "Keys", "Data"], ...rows])}\n${impact}`;
}
