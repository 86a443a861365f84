// ioredis and node-redis, each also as a cluster client. tests/system/redis/stock.rs says what a round is.
const assert = require("node:assert/strict");
const readline = require("node:readline");
const IORedis = require("ioredis");
const { createClient, createCluster } = require("redis");

const [host, port] = ["127.0.0.1", Number(process.argv[2])];
const url = `redis://${host}:${port}`;
const keysOf = (prefix) => Array.from({ length: 50 }, (_, at) => `${prefix}:key:${at}`);
const report = (error) => console.error(error.message);

// Commands that are not awaited one by one are a pipeline in both libraries.
async function pipeline(r, prefix) {
  const keys = keysOf(prefix);
  await Promise.all(keys.map((key) => r.set(key, key)));
  assert.deepEqual(await Promise.all(keys.map((key) => r.get(key))), keys);
}

async function transaction(r, prefix, expected) {
  assert.deepEqual(await r.multi().incr(`{${prefix}}:a`).incr(`{${prefix}}:b`).exec(), expected);
}

async function scan(pages, prefix) {
  const found = new Set();
  for await (const page of pages) page.forEach((key) => found.add(key));
  assert.deepEqual(found, new Set(keysOf(prefix)));
}

// A cluster client learns of a dead node by failing.
async function retry(work, recover) {
  for (let attempt = 0; ; attempt++) {
    try {
      return await work(attempt);
    } catch (error) {
      if (error instanceof assert.AssertionError || attempt === 4) throw error;
      report(error);
      await recover();
    }
  }
}

(async () => {
  const io = new IORedis({ host, port });
  const ioCluster = new IORedis.Cluster([{ host, port }]).on("error", report);
  const node = await createClient({ url }).connect();
  // node-redis asks for the slots again only after MOVED, so the application has to.
  const connect = () =>
    createCluster({ rootNodes: [{ url }], defaults: { socket: { reconnectStrategy: false } } })
      .on("error", report)
      .connect();
  let nodeCluster = await connect();
  const ioSums = [[null, 1], [null, 1]];

  for await (const round of readline.createInterface({ input: process.stdin })) {
    let prefix = `ioredis:${round}`;
    await pipeline(io, prefix);
    await transaction(io, prefix, ioSums);
    await scan(io.scanStream({ match: `${prefix}:key:*`, count: 1000 }), prefix);

    prefix = `node-redis:${round}`;
    await pipeline(node, prefix);
    await transaction(node, prefix, [1, 1]);
    await scan(node.scanIterator({ MATCH: `${prefix}:key:*`, COUNT: 1000 }), prefix);

    await retry(
      async (attempt) => {
        await pipeline(ioCluster, `ioredis-cluster:${round}`);
        await transaction(ioCluster, `ioredis-cluster:${round}:${attempt}`, ioSums);
      },
      () => new Promise((resolve) => ioCluster.refreshSlotsCache(resolve)),
    );
    await retry(
      async (attempt) => {
        await pipeline(nodeCluster, `node-redis-cluster:${round}`);
        await transaction(nodeCluster, `node-redis-cluster:${round}:${attempt}`, [1, 1]);
      },
      async () => (nodeCluster = await connect()),
    );
    console.log("done", round);
  }
  process.exit(0);
})();
