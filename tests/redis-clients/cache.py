"""redis-py's cache serves a key without asking, until another client changes it. Takes the port."""

import sys
import time

import redis
from redis.cache import CacheConfig

port = int(sys.argv[1])
writer, reader = redis.Redis(port=port), redis.Redis(port=port, protocol=3, cache_config=CacheConfig())


def gets():
    return writer.info("commandstats")["cmdstat_get"]["calls"]


def wait_until(condition):
    deadline = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def is_cached(value):
    first, before = reader.get("price"), gets()
    return first == reader.get("price") == value and gets() == before


for price in (b"1", b"2"):
    writer.set("price", price)
    wait_until(lambda price=price: is_cached(price))
reader.set("price", 3)
assert reader.get("price") == b"3"
writer.pexpire("price", 200)
wait_until(lambda: reader.get("price") is None)
print("cached")
