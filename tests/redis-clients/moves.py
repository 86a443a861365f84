"""The cluster client of redis-py follows a join, beside a plain one. tests/system/redis/stock.rs adds the node."""

import sys

import redis

options = {"host": "127.0.0.1", "port": int(sys.argv[1])}
plain = redis.Redis(**options)
plain.set("first", 1)
cluster = redis.RedisCluster(client_name="moves@cluster", **options)
print("connected", flush=True)
sys.stdin.readline()
for count in range(1, 100_000):
    key = f"key:{count % 100}"
    assert cluster.incr(key) == int(plain.get(key))
    if len(cluster.get_primaries()) == 4:
        print("followed", flush=True)
        break
