"""redis-py's Lock: clients of two nodes exclude each other, and a lock can be extended and expires."""

from concurrent.futures import ThreadPoolExecutor

from common import OTHER_URL, PATIENCE, URL, equal
from redis import Redis

one, other = Redis.from_url(URL), Redis.from_url(OTHER_URL)


def count(redis):
    with redis.lock("py:lock", sleep=0.01, blocking_timeout=PATIENCE):
        redis.set("py:count", int(redis.get("py:count") or 0) + 1)


with ThreadPoolExecutor(4) as threads:
    list(threads.map(count, [one, other] * 20))
equal(one.get("py:count"), b"40")

lock = one.lock("py:lock", timeout=600)
assert lock.acquire() and lock.extend(600) and other.ttl("py:lock") > 600
assert lock.reacquire() and other.ttl("py:lock") <= 600
assert not other.lock("py:lock").acquire(blocking=False)
lock.extend(0.1, replace_ttl=True)
assert other.lock("py:lock", sleep=0.01).acquire(blocking_timeout=PATIENCE)
assert not lock.owned()
