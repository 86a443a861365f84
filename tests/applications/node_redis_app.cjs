// node-redis: a MULTI, a script, patterns as Socket.IO's adapter subscribes to them, and blocking reads.
const { deepStrictEqual: equal } = require("assert");
const { createClient, defineScript } = require("redis");

const add = defineScript({
  NUMBER_OF_KEYS: 1,
  SCRIPT: "return redis.call('GET', KEYS[1]) + ARGV[1]",
  transformArguments: (key, number) => [key, String(number)],
});

(async () => {
  const one = createClient({ url: process.env.REDIS_URL, scripts: { add } });
  const other = createClient({ url: process.env.OTHER_URL });
  await Promise.all([one.connect(), other.connect()]);
  equal(await one.multi().set("node:count", "4").incr("node:count").exec(), ["OK", 5]);
  equal(await one.add("node:count", 2), 7);

  const popped = other.blPop("node:queue", 0);
  await one.rPush("node:queue", "job");
  equal((await popped).element, "job");
  const read = other.xRead({ key: "node:stream", id: "0" }, { BLOCK: 0 });
  const id = await one.xAdd("node:stream", "*", { text: "hello" });
  equal((await read)[0].messages[0].id, id);

  let deliver;
  const received = new Promise((resolve) => (deliver = resolve));
  await other.pSubscribe("node#/#*", (message, channel) => deliver([message, channel]));
  equal(await one.publish("node#/#room#", "hello"), 1);
  equal(await received, ["hello", "node#/#room#"]);
  await Promise.all([one.quit(), other.quit()]);
})();
