"""Busy workers of real job libraries go through many faults of one cluster. bench/queues.py and queues.rb run them."""

import itertools
import os
import signal
import statistics
import sys
import time
from argparse import Namespace
from collections import Counter
from functools import partial
from pathlib import Path
from typing import NamedTuple

from . import judge
from .faults import fault
from .network import Host, Network
from .processes import PATIENCE_S, Crew, Process, fail, output, poll, sleep_until
from .stores import GTStore
from .table import print_table

NAMES = ["sidekiq", "celery", "rq", "bullmq"]
# Two processes know only sentinels. Each of the other three knows only one node, so that every node has clients.
PROCESSES, WITH_SENTINELS, WORKERS_PER_PROCESS = 5, 2, 5
# The connections that pop. RQ and BullMQ move a job to another key instead, and recover it by rules of their own.
POPPING = {"sidekiq": PROCESSES * WORKERS_PER_PROCESS, "celery": PROCESSES}
REPEATS_PER_CONNECTION = 2
RETURN_S = 15
# Between faults. It is longer than the judge's DISORDER_S, so that each job belongs to one fault.
CALM_S = 2
# The least time between the beginnings of two faults. A job that the next fault hit again as it came back would wait
# twice, and the judge would charge both waits to the first.
APART_S = 11


class Step(NamedTuple):
    kind: str
    is_of_master: bool
    seconds: float


# A node that restarts at once, one that is replaced first, and one that stays away for longer than a return may take.
# The clients of a failed master stay at its successor, even when the old one leads again. A fault of that other node
# brings them back, so one comes before each long fault of the master.
PLAN = [
    Step("hang", True, 6),
    Step("kill", False, 0),
    Step("kill", True, 0),
    Step("kill", True, 1),
    Step("hang", False, 6),
    Step("dead", True, RETURN_S + 1),
    Step("kill", False, 5),
    Step("outage", True, 5),
    Step("outage", False, 5),
    Step("kill", True, 5),
    Step("kill", True, 0),
    Step("dead", False, 5),
    Step("kill", True, 1),
    Step("kill", False, 1),
    Step("kill", True, 0),
]
KINDS = list(dict.fromkeys(step.kind for step in PLAN))


def command(library: str) -> list[str]:
    if library == "sidekiq":
        return ["ruby", "bench/queues.rb"]
    return ["target/applications/bin/python", "bench/queues.py", library]


class Workers:
    """One process of workers, under a supervisor that starts it again when it exits."""

    def __init__(self, library: str, files: Path, **variables: str) -> None:
        self.file = files.with_suffix(".runs")
        self.file.touch()
        variables |= {"RUNS": str(self.file), "WORKERS": str(WORKERS_PER_PROCESS), "WORKER_NAME": files.name}
        self.start = partial(Process, files.with_suffix(".log"), *command(library), "work", may_exit=True, **variables)
        self.process, self.exits = self.start(), 0

    def supervise(self) -> None:
        time.sleep(0.2)
        if self.process.has_ended():
            self.process.send(signal.SIGKILL)
            self.process, self.exits = self.start(), self.exits + 1

    def size(self) -> int:
        return self.file.stat().st_size

    def runs(self) -> list[judge.Run]:
        # The times in the file are those of the wall clock. Its last line may be incomplete.
        offset = time.monotonic() - time.time()
        lines = map(str.split, self.file.read_text().split("\n")[:-1])
        return [judge.Run(int(job), float(at) + offset, bool(restored)) for job, at, *restored in lines]


class Trial:
    """One library on one cluster."""

    def __init__(self, store: GTStore, library: str) -> None:
        self.store, self.library = store, library
        self.sentinels = {"SENTINELS": ",".join(store.sentinels)}
        direct = [{"REDIS_URL": f"redis://{address}/0", "SENTINELS": ""} for address in store.addresses]
        ways = enumerate([self.sentinels] * WITH_SENTINELS + direct)
        self.workers = [Workers(library, store.directory / f"workers{number}", **way) for number, way in ways]
        self.supervisors = Crew(*(workers.supervise for workers in self.workers))
        self.added = store.directory / "added"
        words = [*command(library), "feed", str(self.added)]
        self.producer = Process(store.directory / "producer.log", *words, may_exit=False, **self.sentinels)
        self.beginnings: list[float] = []

    def await_workers(self, needed: int = PROCESSES) -> None:
        """Returns once the first `needed` processes have run a job, and the others have had a moment for it."""
        sizes = {workers: workers.size() for workers in self.workers}

        def idle(count: int) -> list[Workers]:
            return [workers for workers in self.workers[:count] if workers.size() == sizes[workers]]

        poll(CALM_S, lambda: not idle(PROCESSES))
        if not poll(PATIENCE_S, lambda: not idle(needed)):
            tails = "".join(f"\n{workers.process.log.name}:{workers.process.tail()}" for workers in idle(needed))
            fail(f"Workers of {self.library} have run no job for {PATIENCE_S} seconds.{tails}")

    def suffer(self, step: Step) -> None:
        calm = max([time.monotonic() + CALM_S, *(last + APART_S for last in self.beginnings[-1:])])
        self.store.count_returned()
        sleep_until(calm)
        master = self.store.master()
        host = master if step.is_of_master else max(self.store.others(master), key=Host.count_clients)
        self.beginnings.append(time.monotonic())
        with fault(step.kind, self.store, host):
            sleep_until(self.beginnings[-1] + step.seconds)
        self.store.await_well()
        # The workers of one node may back off for long, and the next fault need not wait for that.
        self.await_workers(needed=WITH_SENTINELS)

    def ask_library(self, question: str) -> str:
        variables = [f"{name}={value}" for name, value in self.sentinels.items()]
        return output("env", *variables, *command(self.library), question)

    def left(self) -> set[int]:
        return set(map(int, self.ask_library("left").split()))

    def failed(self) -> Counter[str] | None:
        """The failed jobs by their state. None for Celery, which records no failures without a result backend."""
        return None if self.library == "celery" else Counter(self.ask_library("failed").splitlines())

    def drain(self) -> tuple[list[int], set[int]]:
        """Ends the work. Returns the acknowledged jobs, and those that the library still has."""
        self.await_workers()
        self.producer.stop()
        batches = map(str.split, self.added.read_text().splitlines())
        queued = [job for first, end in batches for job in range(int(first), int(end))]
        sleep_until(self.beginnings[-1] + RETURN_S)
        sizes: list[int] = []
        while sizes != (sizes := [workers.size() for workers in self.workers]):
            time.sleep(1)
        # A job that comes by twice the allowed time is late, and not lost.
        missing = set(queued).difference(run.job for run in self.runs())
        if not missing <= (left := self.left()):
            sleep_until(self.beginnings[-1] + 2 * RETURN_S)
            left |= self.left()
        self.supervisors.stop()
        for workers in self.workers:
            workers.process.stop()
        return queued, left

    def runs(self) -> list[judge.Run]:
        return [run for workers in self.workers for run in workers.runs()]

    def pauses(self, ended: float) -> list[float]:
        """For each fault, the longest pause of a process that knows the sentinels."""
        times = [[run.time for run in workers.runs()] for workers in self.workers[:WITH_SENTINELS]]
        spans = itertools.pairwise([*self.beginnings, ended])
        return [max(judge.longest_pause(own, *span) for own in times) for span in spans]


def complaints(library: str, harms: list[judge.Harm], failed: Counter[str] | None) -> list[str]:
    found = [f"has lost {lost} jobs"] if (lost := sum(harm.lost for harm in harms)) else []
    found += [f"has {count} jobs that are {state}" for state, count in (failed or {}).items()]
    if library in POPPING:
        if max(harm.repeated for harm in harms) > REPEATS_PER_CONNECTION * POPPING[library]:
            found.append(f"has repeated more than {REPEATS_PER_CONNECTION} jobs for each connection in one fault")
        if max(harm.delay_s for harm in harms) > RETURN_S and not os.environ.get("GTSTORE_BENCH_SMOKE"):
            found.append(f"has got a job later than {RETURN_S} seconds after its fault")
    return found


def measure(store: GTStore, library: str, plan: list[Step]) -> tuple[dict[str, object], list[str]]:
    """Prints a row for each fault. Returns their summary, and the goals that were missed."""
    trial = Trial(store, library)
    trial.await_workers()
    round_trip_ms = store.round_trip_ms()
    for number, step in enumerate(plan, 1):
        print(f"{library} on {store.durability}: fault {number} of {len(plan)}, {step.kind}", file=sys.stderr)
        trial.suffer(step)
    ended = time.monotonic()
    queued, left = trial.drain()
    failed, returned = trial.failed(), store.count_returned()
    store.stop()

    runs = trial.runs()
    harms = judge.harm_by_fault(queued, runs, left, trial.beginnings)
    rows = [
        [step.kind, "master" if step.is_of_master else "other", f"{step.seconds} s", f"{pause_s:.1f} s"]
        + [harm.lost, harm.repeated, f"{harm.delay_s:.1f} s", harm.restored, harm.held]
        for step, harm, pause_s in zip(plan, harms, trial.pauses(ended), strict=True)
    ]
    exits = sum(workers.exits for workers in trial.workers)
    print(f"\n{library} on {store.durability}. Worker processes that exited and were started again: {exits}")
    print_table(["Fault", "Node", "Lasts", "Pause", "Lost", "Repeated", "Latest", "Restored", "Held"], rows)
    summary = {
        "Library": library,
        "Durability": store.durability,
        "Round trip": f"{round_trip_ms:.1f} ms",
        "Faults": len(plan),
        "Jobs": len(queued),
        "Jobs a second": statistics.median_low(Counter(int(run.time) for run in runs).values()),
        "Lost": sum(harm.lost for harm in harms),
        "Failed": "no record" if failed is None else failed.total(),
        "Repeated": sum(harm.repeated for harm in harms),
        "Most in one fault": max(harm.repeated for harm in harms),
        "Latest": f"{max(harm.delay_s for harm in harms):.1f} s",
        "Returned": "no metric" if returned is None else returned,
        "Restored": sum(harm.restored for harm in harms),
        "Held": sum(harm.held for harm in harms),
    }
    return summary, [f"{library} on {store.durability} {it}" for it in complaints(library, harms, failed)]


def run(options: Namespace, directory: Path) -> bool:
    network = Network(directory, options.rtt_ms)
    plan = list(itertools.islice(itertools.cycle(it for it in PLAN if it.kind in options.faults), options.count))
    summaries, missed = [], []
    for library, durability in itertools.product(dict.fromkeys(options.libraries), dict.fromkeys(options.durabilities)):
        summary, own = measure(GTStore(network, directory / f"{library}-{durability}", durability), library, plan)
        summaries.append(summary)
        missed += own
    print_table(list(summaries[0]), [list(summary.values()) for summary in summaries])
    for complaint in missed:
        print(complaint, file=sys.stderr)
    return not missed
