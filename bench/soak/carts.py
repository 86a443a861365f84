"""Shoppers who read a cart with its siblings, and write it back with the context and one more item.

A value is the number of its write, and the items that it stands for are kept here. So the stored data does not grow.
"""

import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import partial

from .clients import Client, Failed
from .cluster import Cluster
from .tally import Lost, Wrong
from .tasks import eventually
from .workload import Contents, Step, Watched, until_answered

CARTS, SHOPPERS = 8, 3


@dataclass
class Cart:
    """Each set of writes is an integer with a bit for each."""

    writes: int = 0
    # For each value that was not refused: its write, and all that it has merged.
    items: dict[str, int] = field(default_factory=dict)
    acknowledged: int = 0
    # Acknowledged without a fallback, so that a read without one must see them.
    visible: int = 0
    # The dots that visible writes have replaced, numbered in that order. A value may return under another dot,
    # since a node that forwards a write may retry it.
    replaced: dict[str, int] = field(default_factory=dict)
    # Ever returned by a read or a watch.
    seen: int = 0


def members(bits: int) -> list[int]:
    return [number for number in range(bits.bit_length()) if bits >> number & 1]


class Carts(Watched):
    def __init__(self, cluster: Cluster, seed: str) -> None:
        super().__init__(cluster, seed, "carts", "--conflict siblings")
        self.carts = {f"cart{number}": Cart() for number in range(CARTS)}
        self.lock = threading.Lock()

    def steps(self) -> list[tuple[Step, float]]:
        return [(self.shop, 3)] * SHOPPERS

    def merge(self, key: str, values: Iterable[str]) -> int:
        cart, items = self.carts[key], 0
        with self.lock:
            for value in values:
                if value not in cart.items:
                    raise Wrong(f"{key} has {value}, which was refused or never written")
                items |= cart.items[value]
            cart.seen |= items
        return items

    def read(self, key: str, client: Client) -> tuple[dict[str, str], str]:
        """The values by their dots, and their context."""
        cart = self.carts[key]
        visible, replaced = cart.visible, len(cart.replaced)
        response = client.http("GET", f"siblings/{key}")
        answer = response.json()
        siblings = {version["dot"]: version["value"] for version in answer["versions"]}
        items = self.merge(key, siblings.values())
        if not answer["fallbacks"]:
            if missing := visible & ~items:
                raise Lost(f"{key} lacks the writes {members(missing)[-10:]}: {answer}")
            if back := [dot for dot in siblings if cart.replaced.get(dot, replaced) < replaced]:
                raise Wrong(f"{key} has {back}, which were replaced: {answer}")
        return siblings, answer.get("context", "")

    def shop(self, client: Client) -> None:
        key = client.random.choice(list(self.carts))
        siblings, context = self.read(key, client)
        cart, items = self.carts[key], self.merge(key, siblings.values())
        # Others write meanwhile, which makes siblings.
        time.sleep(client.random.uniform(0, 0.3))
        with self.lock:
            value, bit = str(cart.writes), 1 << cart.writes
            cart.writes += 1
            cart.items[value] = items | bit
        try:
            response = client.http("PUT", f"kv/{key}", body=value, header=context and f"X-GTStore-Context: {context}")
        except Failed:
            with self.lock:
                del cart.items[value]
            if cart.seen & bit:
                raise Wrong(f"write {value} of {key} was read, and then refused") from None
            return
        with self.lock:
            cart.acknowledged |= bit
            if not response.json()["fallbacks"]:
                cart.visible |= bit
                for dot in siblings:
                    cart.replaced.setdefault(dot, len(cart.replaced))
        self.tally.count("progress")

    def check_event(self, key: str, values: list[str], version: int) -> None:
        self.merge(key, values)

    def contents(self, client: Client) -> Contents:
        answers = {key: until_answered(client, partial(self.read, key, client))[0] for key in self.carts}
        return {key: sorted(siblings.values()) for key, (siblings, _) in answers.items() if siblings}

    def missing(self, client: Client) -> list[tuple[str, int]]:
        found = self.contents(client)
        lacks = {key: cart.acknowledged & ~self.merge(key, found.get(key, [])) for key, cart in self.carts.items()}
        return [(key, number) for key, bits in lacks.items() for number in members(bits)]

    def settle(self, client: Client) -> None:
        if not eventually(lambda: not self.missing(client)):
            raise Lost(f"these writes never appear: {self.missing(client)}")
