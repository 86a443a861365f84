import redis

r = redis.Redis(port=7379, decode_responses=True)
r.set("greeting", "hello", ex=60)
with r.lock("lock:ann", timeout=10):
    r.pipeline().hset("ann", "city", "Oslo").incr("visits").execute()
print(r.get("greeting"), r.hget("ann", "city"))
