"""Clients without a library. They never repeat a command, so whatever comes twice has come twice from the store."""

import random
import time
from collections.abc import Callable, Iterator, Sequence

from resp import Redis, Refused

MASTER = "mymaster"
FAILURES = OSError, Refused
# For a sentinel's answer, and for connecting. The Sentinel client specification advises some hundreds of milliseconds.
DISCOVERY_TIMEOUT_S = 0.5
RETRY_PAUSE_S = 0.05
# Workers always find a job while the queue is kept this long.
BACKLOG = 2000
BATCH = 100
# How long a mutex is held, and then left free.
HELD_S, FREE_S_MAX = 0.01, 0.1


def connect(address: str) -> Redis:
    return Redis.at(address, DISCOVERY_TIMEOUT_S)


def named_master(sentinel: str) -> str | None:
    try:
        with connect(sentinel) as redis:
            return ":".join(map(str, redis.elements(redis.ask("SENTINEL", "get-master-addr-by-name", MASTER)))) or None
    except FAILURES:
        return None


def to_master(sentinels: Sequence[str]) -> Redis:
    """Asks any one sentinel, and checks the role of the server that it names."""
    address = named_master(random.choice(sentinels))
    if not address:
        raise ConnectionError("no master is named")
    redis = connect(address)
    if "role:master" not in (redis.ask("INFO", "replication") or ""):
        redis.close()
        raise ConnectionError(f"{address} is no master")
    return redis


class Client:
    """After an error or a timeout it closes its connection, and dials again for the next command."""

    def __init__(self, dial: Callable[[], Redis], timeout_s: float) -> None:
        self.dial, self.timeout_s = dial, timeout_s
        self.redis: Redis | None = None

    def ask(self, *words: str, is_array: bool = False) -> list[str | None] | None:
        """The reply's elements, or a plain reply as one element. None if the command was not acknowledged."""
        try:
            if not self.redis:
                self.redis = self.dial()
                self.redis.socket.settimeout(self.timeout_s)
            reply = self.redis.ask(*words)
            return self.redis.elements(reply) if is_array else [reply]
        except FAILURES:
            self.close()
            time.sleep(RETRY_PAUSE_S)
            return None

    def pop(self, command: str, queue: str) -> int | None:
        """Takes one job with any pop of a list or a sorted set. A blocking one waits for a second."""
        if command.startswith("B"):
            reply = (self.ask(command, queue, "1", is_array=True) or [])[1:]
        else:
            reply = self.ask(command, queue, is_array=command.startswith("Z")) or []
        return int(reply[0]) if reply and reply[0] else None

    def close(self) -> None:
        if self.redis:
            self.redis.close()
        self.redis = None


class Producer:
    """Keeps a list or a sorted set filled. The numbers of a batch that has failed are not used again."""

    def __init__(self, client: Client, queue: str, numbers: Iterator[int], is_sorted: bool = False) -> None:
        self.client, self.queue, self.numbers, self.is_sorted = client, queue, numbers, is_sorted
        self.acknowledged: list[int] = []

    def step(self) -> None:
        length = self.client.ask("ZCARD" if self.is_sorted else "LLEN", self.queue)
        if not length or int(length[0] or 0) >= BACKLOG:
            time.sleep(0.01)
            return
        for _ in range((BACKLOG - int(length[0] or 0)) // BATCH + 1):
            jobs = [next(self.numbers) for _ in range(BATCH)]
            words = [str(job) for job in jobs for _ in range(2 if self.is_sorted else 1)]
            if not self.client.ask("ZADD" if self.is_sorted else "LPUSH", self.queue, *words):
                return
            self.acknowledged += jobs


class Locker:
    """Uses a list with one token as a mutex. It does not repeat a failed RPUSH, so it never adds a token itself."""

    def __init__(self, client: Client, mutex: str) -> None:
        self.client, self.mutex, self.turns = client, mutex, 0

    def create(self) -> bool:
        return bool(self.client.ask("DEL", self.mutex) and self.client.ask("RPUSH", self.mutex, "1"))

    def step(self) -> None:
        if self.client.pop("BLPOP", self.mutex) is not None:
            time.sleep(HELD_S)
            self.turns += bool(self.client.ask("RPUSH", self.mutex, "1"))
            # At random, so that a fault finds the mutexes in different states.
            time.sleep(random.uniform(0, FREE_S_MAX))


class Writer:
    """Sets one key after the other, each until a SET is acknowledged.

    Each attempt has a higher value, and no key is written after its acknowledgement. So a SET that was given up and
    arrives late leaves an older value, which stays for the judge to see.
    """

    def __init__(self, client: Client, prefix: str) -> None:
        self.client, self.prefix, self.attempt = client, prefix, 0
        self.acknowledged: dict[str, int] = {}
        self.times: list[float] = []

    def step(self) -> None:
        key = f"{self.prefix}:{len(self.acknowledged)}"
        self.attempt += 1
        if self.client.ask("SET", key, str(self.attempt)):
            self.acknowledged[key] = self.attempt
            self.times.append(time.monotonic())
            time.sleep(0.02)
