"""Counters that one connection increments, and another caches under CLIENT TRACKING.

The reader asks for a counter again only after an invalidation or a lost connection. So if the store misses a change,
the reader keeps the old number for good.
"""

from collections import Counter
from functools import partial

from .clients import Client, Push, Unanswered
from .cluster import Cluster
from .tally import Lost, Wrong
from .tasks import eventually
from .workload import Step, Workload, judged, until_answered

KEYS = [f"price{number}" for number in range(8)]


class CachingClient(Client):
    def __init__(self, cluster: Cluster, keyspace: str, token: str, workload: Workload) -> None:
        super().__init__(cluster, keyspace, token, workload.tally, workload.random.random())
        self.greeting += [("HELLO", 3), ("CLIENT", "TRACKING", "ON")]
        self.cache: dict[str, int] = {}

    def close(self) -> None:
        self.cache.clear()
        super().close()

    def hear(self, push: Push) -> None:
        kind, keys = push
        if kind != "invalidate":
            raise Wrong(f"the push {push}")
        for key in list(self.cache) if keys is None else keys:
            if self.cache.pop(key, None) is not None:
                self.tally.count("progress")

    def fetch(self, key: str) -> int:
        # The invalidations that have arrived are read on the way to this reply.
        self.redis("PING", "tracking")
        if key not in self.cache:
            self.cache[key] = int(self.redis("GET", key) or 0)
        return self.cache[key]


class Tracking(Workload):
    def __init__(self, cluster: Cluster, seed: str) -> None:
        super().__init__(cluster, seed, "tracked", "--strong --durability os --placement together")
        self.reader = CachingClient(cluster, self.name, self.token, self)
        self.sent: Counter[str] = Counter()
        self.acknowledged: Counter[str] = Counter()

    def steps(self) -> list[tuple[Step, float]]:
        return [(self.change, 2)]

    def change(self, writer: Client) -> None:
        key = writer.random.choice(KEYS)
        with judged(self.reader):
            self.await_fresh(key)
        self.sent[key] += 1
        number = writer.redis("INCR", key)
        if number <= self.acknowledged[key]:
            raise Lost(f"{key} is incremented to {number} after {self.acknowledged[key]}")
        self.acknowledged[key] = number
        with judged(self.reader):
            self.await_fresh(key)

    def is_fresh(self, key: str) -> bool:
        try:
            number = self.reader.fetch(key)
        except Unanswered:
            return False
        if number > self.sent[key]:
            raise Wrong(f"{key} is {number} after {self.sent[key]} increments")
        return number >= self.acknowledged[key]

    def await_fresh(self, key: str) -> None:
        if not eventually(partial(self.is_fresh, key)):
            raise Lost(f"{key} stays cached as {self.reader.cache.get(key)}, and is {self.acknowledged[key]}")

    def settle(self, client: Client) -> None:
        for key in KEYS:
            stored, _ = until_answered(client, partial(client.redis, "GET", key))
            if int(stored or 0) < self.acknowledged[key]:
                raise Lost(f"{key} is {stored} after {self.acknowledged[key]}")
            self.acknowledged[key] = int(stored or 0)
            with judged(self.reader):
                self.await_fresh(key)
