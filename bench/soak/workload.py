"""What all workloads share: a keyspace, a user with rights to it alone, and clients that take steps at a rate."""

import random
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TypeVar

from .clients import Client, Failed, Unanswered, Unexpected, Unknown
from .cluster import Cluster
from .tally import Tally, Wrong
from .tasks import wait_for

# The exit codes for an unknown keyspace, an unknown certificate and a name that is taken.
USAGE, NOT_FOUND, CONFLICT = 2, 3, 6

T = TypeVar("T")
Step = Callable[[Client], object]
# The sorted values of each key.
Contents = dict[str, list[str]]


def until_answered(client: Client, call: Callable[[], T]) -> tuple[T, bool]:
    """Repeats a call. Returns its answer, and whether an earlier attempt may have been applied."""
    answers: list[T] = []
    is_in_doubt = False

    def attempt() -> bool:
        nonlocal is_in_doubt
        try:
            answers.append(call())
        except Failed:
            pass
        except Unknown:
            is_in_doubt = True
        except Unexpected as verdict:
            client.tally.record(verdict, client.node.name)
            client.close()
            is_in_doubt = True
        return bool(answers)

    wait_for(f"an answer for {client.tally.name}", attempt)
    return answers[0], is_in_doubt


@contextmanager
def judged(client: Client) -> Iterator[None]:
    try:
        yield
    except Wrong as verdict:
        client.tally.record(verdict, client.node.name)
        client.close()


class Workload(ABC):
    def __init__(self, cluster: Cluster, seed: str, name: str, settings: str) -> None:
        self.cluster, self.name, self.tally = cluster, name, Tally(name)
        self.random = random.Random(f"{seed} {name}")
        cluster.insist(f"keyspace create {name} {settings}", CONFLICT)
        cluster.insist(f"user add {name} --no-password --read {name}/* --write {name}/* --role scripts", CONFLICT)
        self.token = cluster.insist(f"token create {name}").strip()
        wait_for(f"all nodes to know of {name}", self.is_known)

    def is_known(self) -> bool:
        client, nodes = self.client(Tally("set-up")), set[str]()
        with suppress(Wrong, Unanswered):
            while len(nodes) < len(self.cluster.nodes):
                client.http("GET", "kv/absent")
                nodes.add(client.node.name)
                client.close()
        return len(nodes) == len(self.cluster.nodes)

    def client(self, tally: Tally | None = None) -> Client:
        return Client(self.cluster, self.name, self.token, tally or self.tally, self.random.random())

    def drive(self, step: Step, rate: float, is_over: threading.Event) -> None:
        client = self.client()
        while not is_over.wait(client.random.uniform(0, 2 / rate)):
            with judged(client), suppress(Unanswered):
                step(client)
        client.close()

    @abstractmethod
    def steps(self) -> list[tuple[Step, float]]:
        """For each client, its step and the steps in a second."""

    @abstractmethod
    def settle(self, client: Client) -> None:
        """Checks all data, while the cluster is well and the clients rest."""


class Watched(Workload):
    @abstractmethod
    def check_event(self, key: str, values: list[str], version: int) -> None:
        """Checks a watcher's put. An eventual key has version 0."""

    @abstractmethod
    def contents(self, client: Client) -> Contents:
        """What a watcher must come to have after `settle`."""
