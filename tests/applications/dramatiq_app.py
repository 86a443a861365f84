"""Dramatiq: results, a pipeline, a delayed message, retries, dead letters and a rate limiter."""

import time

import dramatiq
from common import OTHER_URL, PATIENCE, URL, equal, record, runs, until
from dramatiq.brokers.redis import RedisBroker
from dramatiq.rate_limits import ConcurrentRateLimiter
from dramatiq.rate_limits.backends import RedisBackend as LimiterBackend
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend


def add(x, y):
    return x + y


def flaky(name, failures):
    if record(name) <= failures:
        raise ValueError(name)


def connect(url):
    broker = RedisBroker(url=url)
    # redis-py's default would end a longer wait for a result after 5 seconds.
    broker.add_middleware(Results(backend=RedisBackend(url=f"{url}?socket_timeout={PATIENCE}")))
    return (
        broker,
        dramatiq.actor(add, broker=broker, store_results=True),
        dramatiq.actor(flaky, broker=broker, max_retries=2, min_backoff=100, max_backoff=200),
    )


broker, adding, failing = connect(URL)
dramatiq.set_broker(broker)
worker = dramatiq.Worker(connect(OTHER_URL)[0], worker_threads=2, worker_timeout=100)
worker.start()
try:
    equal(adding.send(4, 4).get_result(block=True, timeout=PATIENCE * 1000), 8)
    equal((adding.message(1, 2) | adding.message(3)).run().get_result(block=True, timeout=PATIENCE * 1000), 6)
    due = int(time.time() * 1000) / 1000 + 1
    failing.send_with_options(args=("later", 0), delay=1000)
    failing.send("retried", 2)
    failing.send("hopeless", 9)
    until(lambda: runs("later") and len(runs("retried")) == 3 and broker.client.zcard("dramatiq:default.XQ") == 1)
    broker.join("default", timeout=PATIENCE * 1000)
finally:
    worker.stop()
assert runs("later")[0] >= due
equal([len(runs(name)) for name in ("later", "retried", "hopeless")], [1, 3, 3])

mutex = ConcurrentRateLimiter(LimiterBackend(url=URL), "mutex", limit=1)
with mutex.acquire(), mutex.acquire(raise_on_failure=False) as again:
    assert not again
