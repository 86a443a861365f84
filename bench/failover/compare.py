"""GTStore and Valkey take turns through the same faults of their masters, under the same clients."""

import itertools
import sys
import time
from argparse import Namespace
from functools import partial
from pathlib import Path

from . import judge
from .clients import Client, Locker, Producer, Writer, to_master
from .faults import fault
from .network import Network
from .processes import Crew, poll, require, sleep_until
from .stores import GTStore, Store, Valkey
from .table import print_table

WRITERS = WORKERS = MUTEXES = 8
TIMEOUT_S = 2
JOB_S = 0.005
CALM_S = 1
FAULT_S = 5
# A fault other than the outage goes on until the clients are served again, or for this much longer.
PAUSE_MAX_S = 30
# A job that a store has not returned this long after the fault counts as lost.
RETURN_S = 15
KEYS_AT_ONCE = 500
TITLES = {
    "kill": "The master is killed",
    "hang": "It hangs",
    "pause": "Its machine is paused",
    "dead": "Its machine dies",
    "outage": f"Its network is out for {FAULT_S} s",
    "cut": "It is cut from its replicas only",
}


class Episode:
    """One fault of one store. It has keys and a queue of its own, which are read back when all faults are over."""

    def __init__(self, store: Store, kind: str, name: str) -> None:
        self.store, self.kind, self.queue = store, kind, f"{name}:jobs"
        self.clients: list[Client] = []
        self.writers = [Writer(self.client(), f"{name}:{number}") for number in range(WRITERS)]
        self.producer = Producer(self.client(), self.queue, itertools.count())
        self.lockers = [Locker(self.client(), f"{name}:mutex:{number}") for number in range(MUTEXES)]
        self.received: list[int] = []
        self.began = self.pause_s = self.round_trip_ms = 0.0
        self.writes = self.writes_lost = self.jobs_lost = self.jobs_repeated = self.extra_tokens = 0

    def client(self) -> Client:
        self.clients.append(Client(partial(to_master, self.store.sentinels), TIMEOUT_S))
        return self.clients[-1]

    def work(self, client: Client) -> None:
        if (job := client.pop("BRPOP", self.queue)) is not None:
            self.received.append(job)
            time.sleep(JOB_S)

    def is_served_since(self, moment: float) -> bool:
        return all(writer.times and writer.times[-1] > moment for writer in self.writers)

    def run(self) -> None:
        self.store.await_well()
        for locker in self.lockers:
            require(locker.create, f"{self.store.name} takes no token")
        workers = [partial(self.work, self.client()) for _ in range(WORKERS)]
        crew = Crew(self.producer.step, *(it.step for it in self.writers), *(it.step for it in self.lockers), *workers)
        calm = time.monotonic() + CALM_S
        self.round_trip_ms = self.store.round_trip_ms()
        require(lambda: self.is_served_since(calm) and self.received, f"{self.store.name} serves no clients")
        master = self.store.master()
        self.began = time.monotonic()
        with fault(self.kind, self.store, master):
            sleep_until(self.began + FAULT_S)
            if self.kind != "outage":
                poll(PAUSE_MAX_S, partial(self.is_served_since, time.monotonic()))
        # The clients go on while the old master comes back, since that is when it can do more harm.
        master.await_late_commands()
        self.store.await_well()
        poll(PAUSE_MAX_S, partial(self.is_served_since, time.monotonic()))
        ended = time.monotonic()
        crew.stop()
        for client in self.clients:
            client.close()
        self.pause_s = max(judge.longest_pause(writer.times, self.began, ended) for writer in self.writers)

    def read_back(self) -> None:
        client = self.client()

        def read(*words: str) -> list[int | None]:
            def attempt() -> tuple[list[str | None]] | None:
                reply = client.ask(*words, is_array=True)
                return None if reply is None else (reply,)

            (reply,) = require(attempt, f"{self.store.name} does not answer {words[0]}")
            return [None if value is None else int(value) for value in reply]

        acknowledged = {key: value for writer in self.writers for key, value in writer.acknowledged.items()}
        keys = list(acknowledged)
        values = [it for at in range(0, len(keys), KEYS_AT_ONCE) for it in read("MGET", *keys[at : at + KEYS_AT_ONCE])]
        # What is still in the queue would reach the next worker.
        jobs = self.received + [job for job in read("LRANGE", self.queue, "0", "-1") if job is not None]
        self.extra_tokens = judge.extra_tokens(len(read("LRANGE", it.mutex, "0", "-1")) for it in self.lockers)
        client.close()
        self.writes = len(keys)
        self.writes_lost = judge.writes_lost(acknowledged, dict(zip(keys, values, strict=True)))
        self.jobs_lost = judge.jobs_lost(self.producer.acknowledged, jobs)
        self.jobs_repeated = judge.jobs_repeated(jobs)


def row(title: str, episodes: list[Episode]) -> list[object]:
    pauses = sorted(episode.pause_s for episode in episodes)
    return [
        title,
        episodes[0].store.name,
        sum(episode.writes_lost for episode in episodes),
        sum(episode.jobs_lost for episode in episodes),
        sum(episode.jobs_repeated for episode in episodes),
        sum(episode.extra_tokens for episode in episodes),
        " to ".join(dict.fromkeys([f"{pauses[0]:.1f}", f"{pauses[-1]:.1f}"])) + " s",
    ]


def run(options: Namespace, directory: Path) -> bool:
    network = Network(directory, options.rtt_ms, can_pause="pause" in options.faults)
    peer = Valkey(network, directory / "peer", options.peer, options.durability)
    ours = GTStore(network, directory / "gtstore", options.durability)
    episodes: list[Episode] = []
    for number, kind, store in itertools.product(range(options.rounds), options.faults, (ours, peer)):
        episodes.append(episode := Episode(store, kind, str(len(episodes))))
        episode.run()
        print(f"round {number + 1}, {kind}: {store.name} paused for {episode.pause_s:.1f} s", file=sys.stderr)
    sleep_until(episodes[-1].began + RETURN_S)
    for episode in episodes:
        episode.read_back()

    groups = itertools.product(dict.fromkeys(options.faults), (ours, peer))
    rows = [row(TITLES[group[0]], [it for it in episodes if (it.kind, it.store) == group]) for group in groups]
    rows += [row("All faults", [it for it in episodes if it.store is store]) for store in (ours, peer)]
    heads = ["Fault", "Store", "Acknowledged writes lost", "Jobs lost", "Jobs repeated", "Extra tokens", "Pause"]
    print_table(heads, rows)
    print(f"Rounds: {options.rounds}. The counts are their sums. The clients' timeout is {TIMEOUT_S} s.")
    sentinel_settings = [f"{name} {value}" for name, value in peer.SENTINEL_SETTINGS.items()]
    for store, version, settings in (
        (ours, ours.version, [f"durability {options.durability}"]),
        (peer, peer.version, peer.settings + sentinel_settings),
    ):
        own = [episode for episode in episodes if episode.store is store]
        writes, jobs = sum(it.writes for it in own), sum(len(it.producer.acknowledged) for it in own)
        turns = sum(locker.turns for it in own for locker in it.lockers)
        work = f"{writes:,} writes, {jobs:,} jobs, {turns:,} turns at a mutex"
        round_trip_ms = sorted(episode.round_trip_ms for episode in own)[len(own) // 2]
        print(f"{store.name} {version}: {work}, {round_trip_ms:.1f} ms between nodes")
        print(*(f"  {setting}" for setting in settings), sep="\n")
    return not any(episode.writes_lost or episode.jobs_lost for episode in episodes if episode.store is ours)
