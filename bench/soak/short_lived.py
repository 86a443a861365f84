"""Keys that are written once with a TTL, and read before and after it ends. No name is used twice."""

import heapq
import itertools
import math
import time
from dataclasses import dataclass
from functools import partial

from .clients import Client, Failed, Unknown
from .cluster import Cluster
from .tally import Lost, Wrong
from .workload import Contents, Step, Watched, until_answered

TTL_SECONDS = 4
# From docs/guarantees.md.
LATE_SECONDS_MAX = 2
# Long names make a leak of dead keys plain, and soon fill the ring of names that nodes keep for watches.
KEY_BYTES = 1000


@dataclass(order=True)
class Read:
    """A read that is due at some time, and what it may find."""

    due: float
    number: int
    present_until: float
    absent_from: float


def key_of(number: int) -> str:
    return str(number).ljust(KEY_BYTES, "-")


class ShortLived(Watched):
    def __init__(self, cluster: Cluster, seed: str, name: str, is_strong: bool) -> None:
        super().__init__(cluster, seed, name, "--strong" if is_strong else "")
        self.quorum = "" if is_strong else "quorum=strict"
        self.numbers = itertools.count()
        # A heap for each client.
        self.reads: list[list[Read]] = [[], []]

    def steps(self) -> list[tuple[Step, float]]:
        return [(partial(self.write, reads), 2.5) for reads in self.reads]

    def write(self, reads: list[Read], client: Client) -> None:
        # Servers count whole milliseconds.
        number, began = next(self.numbers), time.time() - 0.001
        try:
            client.http("PUT", f"kv/{key_of(number)}", f"ttl={TTL_SECONDS}&{self.quorum}", str(number))
            span = began + TTL_SECONDS, time.time() + TTL_SECONDS + LATE_SECONDS_MAX
            self.tally.count("progress")
        except Failed:
            span = 0, 0
        except Unknown:
            span = 0, math.inf
        for delay in client.random.uniform(0, TTL_SECONDS), TTL_SECONDS + LATE_SECONDS_MAX:
            heapq.heappush(reads, Read(time.time() + delay, number, *span))
        while reads and reads[0].due < time.time():
            self.check(heapq.heappop(reads), client)

    def check(self, read: Read, client: Client) -> None:
        key, began = key_of(read.number), time.time()
        response, _ = until_answered(client, lambda: client.http("GET", f"kv/{key}", self.quorum))
        if response.status == 404:
            if (early := read.present_until - time.time()) > 0:
                raise Lost(f"key {read.number} is gone {early:.3f} s early")
        elif began > read.absent_from:
            raise Wrong(f"key {read.number} is there, though it {'expired' if read.absent_from else 'was refused'}")
        else:
            self.check_event(key, [response.text], 0)

    def check_event(self, key: str, values: list[str], version: int) -> None:
        if values != [key.rstrip("-")]:
            raise Wrong(f"key {key.rstrip('-')} is {values}")

    def contents(self, client: Client) -> Contents:
        return {}

    def settle(self, client: Client) -> None:
        for reads in self.reads:
            while reads:
                time.sleep(max(0, reads[0].due - time.time()))
                self.check(heapq.heappop(reads), client)
