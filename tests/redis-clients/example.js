const { createClient } = require("redis");

(async () => {
  const r = await createClient({ url: "redis://127.0.0.1:7379" }).connect();
  await r.set("greeting", "hello", { EX: 60 });
  await r.multi().hSet("ann", "city", "Oslo").incr("visits").exec();
  console.log(await r.get("greeting"), await r.hGet("ann", "city"));
  await r.close();
})();
