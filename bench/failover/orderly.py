"""Nothing fails, so no job may come twice: not for a client that closes at once, and not when a node is restarted."""

import itertools
import signal
import sys
import time
from argparse import Namespace
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from . import judge
from .clients import Client, Producer, connect
from .network import Host, Network
from .processes import PATIENCE_S, Crew, fail, poll
from .stores import GTStore
from .table import print_table

POPS = [("BRPOP", "list"), ("BZPOPMIN", "sorted"), ("LPOP", "list"), ("ZPOPMIN", "sorted")]
WORKERS_PER_POP = 6
# A client that gave up on a pop would be a failure, after which a job may come twice.
TIMEOUT_S = 60
# Each closed connection keeps a port for a minute, and the ports must not run out.
ONE_SHOT_PAUSE_S = 0.01
# A job that a node returns by mistake comes within this time.
RETURN_S = 15


class Trial:
    def __init__(self, store: GTStore) -> None:
        self.store = store
        self.received: list[int] = []
        self.received_by_one_shots: list[int] = []
        self.producers = [
            Producer(self.client(0), "list", itertools.count(0, 2)),
            Producer(self.client(1), "sorted", itertools.count(1, 2), is_sorted=True),
        ]

    def client(self, number: int) -> Client:
        """Each connection goes to the next node, so that the master and the others all have clients."""
        addresses = itertools.islice(itertools.cycle(self.store.addresses), number, None)
        return Client(lambda: connect(next(addresses)), TIMEOUT_S)

    def work(self, client: Client, command: str, queue: str, count: Iterator[int]) -> None:
        if (job := client.pop(command, queue)) is None:
            time.sleep(0.02)
            return
        self.received.append(job)
        # Otherwise a restarted node would never get workers again.
        if next(count) % 1000 == 0:
            client.close()

    def pop_once(self, client: Client, command: str, queue: str) -> None:
        if (job := client.pop(command, queue)) is not None:
            self.received_by_one_shots.append(job)
        client.close()
        time.sleep(ONE_SHOT_PAUSE_S)

    def start_workers(self) -> Crew:
        workers = itertools.product(POPS, range(WORKERS_PER_POP))
        return Crew(
            *(partial(self.work, self.client(number), *pop, itertools.count(1)) for pop, number in workers),
            *(partial(self.pop_once, self.client(number), *pop) for number, pop in enumerate(POPS)),
        )

    def added(self) -> int:
        return sum(len(producer.acknowledged) for producer in self.producers)

    def await_added(self, count: float) -> None:
        while (before := self.added()) < count:
            if not poll(PATIENCE_S, lambda: self.added() > before):
                fail(f"No job has been added for {PATIENCE_S} seconds.")

    def await_quiet(self) -> None:
        """Returns once the queues are drained, and nothing more has come for as long as a return may take."""

        def has_more(before: int) -> bool:
            return len(self.received) + len(self.received_by_one_shots) > before

        end = time.monotonic() + PATIENCE_S
        while poll(RETURN_S, partial(has_more, len(self.received) + len(self.received_by_one_shots))):
            if time.monotonic() > end:
                return


def run(options: Namespace, directory: Path) -> bool:
    store = GTStore(Network(directory, rtt_ms=0), directory / "gtstore", "sync")
    trial = Trial(store)
    began = time.monotonic()
    producers, workers = Crew(*(producer.step for producer in trial.producers)), trial.start_workers()
    # Each node stays away for a share of the jobs, as long as a store might wait before it returns what the node took.
    share = options.jobs / (2 * options.restarts + 1)
    stopped: list[Host] = []
    masters = 0
    for number in range(options.restarts):
        trial.await_added(share * (2 * number + 1))
        store.await_well()
        store.count_returned()
        master = store.master()
        host = master if number % 2 == 0 else min(store.others(master), key=stopped.count)
        stopped.append(host)
        masters += host is master
        role = "the master" if host is master else "not the master"
        print(f"after {trial.added():,} jobs: {host.name}, {role}, is restarted", file=sys.stderr)
        store.servers[host].stop(signal.SIGTERM)
        trial.await_added(max(share * (2 * number + 2), trial.added() + share / 2))
        store.start(host)
    trial.await_added(options.jobs)
    store.await_well()
    producers.stop()
    rate = trial.added() / (time.monotonic() - began)
    trial.await_quiet()
    workers.stop()

    received = trial.received + trial.received_by_one_shots
    lost = judge.jobs_lost((job for producer in trial.producers for job in producer.acknowledged), received)
    repeated, returned = judge.jobs_repeated(received), store.count_returned()
    figures = {
        "Jobs": trial.added(),
        "Jobs a second": round(rate),
        "Taken by one-shot clients": len(trial.received_by_one_shots),
        "Restarts": f"{len(stopped)}, {masters} of the master",
        "Lost": lost,
        "Repeated": repeated,
        "Returned": "no metric" if returned is None else returned,
    }
    print_table(list(figures), [list(figures.values())])
    return lost == repeated == 0
