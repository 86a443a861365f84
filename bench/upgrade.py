#!/usr/bin/env python3
"""The clients of bench/upgrade.sh.

  upgrade.py ports COUNT                             free ports that no outgoing connection will take
  upgrade.py clients DIR OLD NEW RATE REDIS_PORT...  makes DIR/loaded, and runs until that is removed

Each line of DIR/steps has the time at which a step began, and its name.
"""

import collections
import contextlib
import itertools
import json
import os
import pathlib
import random
import socket
import ssl
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from subprocess import PIPE, STDOUT
from typing import Any

import resp

ACCOUNTS = [f"account{number}" for number in range(8)]
# The pause between a client's requests, in seconds.
GAP = 0.02
# How long a Redis client tries, and the watcher may lag in the end, in seconds.
PATIENCE = 10
BRPOP_WORKERS = 6
# The jobs of one push, and the length of the queue from which the producer waits for the BRPOP workers.
BATCH, BACKLOG_MAX = 40, 200
# How long the BRPOP workers wait for missing jobs in the end, in seconds. A lost pop returns after about nine.
RETURN_PATIENCE = 20

errors: list[str] = []
is_over = threading.Event()


def is_free(port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
        return True
    return False


def complain(text: str) -> None:
    errors.append(text)
    print(f"  {time.strftime('%T')} {text}", flush=True)


class Bank:
    """Transfers through one `gtstore shell`, and a `gtstore watch` of all that they write. Nothing is repeated."""

    def __init__(self, programs: str) -> None:
        command = [f"{programs}/gtstore", "-k", "bank", "-o", "json"]
        self.shell = subprocess.Popen([*command, "shell"], stdin=PIPE, stdout=PIPE, stderr=STDOUT, text=True)
        self.watcher = subprocess.Popen([*command, "watch", "--prefix", ""], stdin=PIPE, stdout=PIPE, text=True)
        self.expected: dict[str, int] = dict.fromkeys(ACCOUNTS, 0)
        self.watched: dict[str, int] = {}
        threading.Thread(target=self.watch, daemon=True).start()
        self.transact([f"put {account} 0" for account in ACCOUNTS])

    def watch(self) -> None:
        for event in map(json.loads, self.watcher.stdout or ()):
            if event["event"] == "reset":
                self.watched.clear()
            elif event["event"] == "put":
                self.watched[event["key"]] = int(event["value"])

    def transact(self, operations: list[str]) -> list[dict[str, Any]]:
        print("txn", "; ".join(operations), file=self.shell.stdin, flush=True)
        assert self.shell.stdout
        line = self.shell.stdout.readline()
        if not line.startswith('{"succeeded":true'):
            complain(f"bank: {line.strip()}")
            return []
        return list(json.loads(line)["results"])

    def read(self, keys: list[str]) -> dict[str, int]:
        results = self.transact([f"get {key}" for key in keys])
        return {result["key"]: int(found["value"]) for result in results for found in result["values"]}

    def run(self) -> tuple[str, int]:
        transfers, slowest = 0, 0.0
        while not is_over.wait(GAP):
            (payer, payee), amount, began = random.sample(ACCOUNTS, 2), random.randint(1, 9), time.monotonic()
            changes = {payer: -amount, payee: amount, f"receipt{transfers}": amount}
            # After an error, the receipt tells whether the transfer was applied.
            if self.transact([f"incr {key} {by}" for key, by in changes.items()]) or self.read([f"receipt{transfers}"]):
                self.expected.update({key: self.expected.get(key, 0) + by for key, by in changes.items()})
            transfers, slowest = transfers + 1, max(slowest, time.monotonic() - began)
            if transfers % 5 == 0 and (total := sum(self.read(ACCOUNTS).values())):
                complain(f"bank: the total is {total}")
        keys, stored = list(self.expected), {}
        for at in range(0, len(keys), 100):
            stored.update(self.read(keys[at : at + 100]))
        until = time.monotonic() + PATIENCE
        while stored.items() - self.watched.copy().items() and time.monotonic() < until:
            time.sleep(GAP)
        wrong, missed = len(self.expected.items() - stored.items()), len(stored.items() - self.watched.copy().items())
        self.shell.terminate()
        self.watcher.terminate()
        bank = f"bank: {transfers} transfers, the slowest in {slowest * 1000:.0f} ms, {wrong} keys wrong"
        return f"{bank}\n  watcher: {len(stored)} keys, {missed} missed", wrong + missed


def connect_to(port: str) -> resp.Redis:
    connection = socket.create_connection(("127.0.0.1", int(port)), PATIENCE)
    if tls := os.environ.get("GTSTORE_TLS"):
        context = ssl.create_default_context(cafile=f"{tls}/ca.pem")
        context.load_cert_chain(f"{tls}/cert.pem", f"{tls}/key.pem")
        connection = context.wrap_socket(connection, server_hostname="member.gtstore.internal")
    return resp.Redis(connection)


class Redis:
    """Like a cluster client, it repeats a command at the next node after a lost connection or TRYAGAIN."""

    def __init__(self, ports: list[str]) -> None:
        self.ports = collections.deque(ports)
        self.link: resp.Redis | None = None
        self.retries: collections.Counter[str] = collections.Counter()

    def connect(self) -> resp.Redis:
        self.ports.rotate(-1)
        return connect_to(self.ports[-1])

    def ask(self, command: str) -> str | None:
        """The reply, which must be a number or one word; None for nil or an error. Of BRPOP, it is the element."""
        until = time.monotonic() + PATIENCE
        while True:
            try:
                self.link = self.link or self.connect()
                reply = self.link.run(command)[0]
                return self.link.elements(reply)[1] if reply and command.startswith("BRPOP ") else reply
            except resp.Refused as refused:
                error = refused.error
            except OSError:
                error = "reconnect"
            cause = error.split()[0]
            if cause not in ("reconnect", "TRYAGAIN") or time.monotonic() > until:
                complain(f"queue: {command[:60]}: {error}")
                return None
            self.retries[cause] += 1
            self.link = None
            time.sleep(GAP)


class SentinelClient(Redis):
    """It connects to the master that a sentinel names."""

    def __init__(self, ports: list[str]) -> None:
        super().__init__(ports)
        self.named_connections = 0

    def connect(self) -> resp.Redis:
        self.ports.rotate(-1)
        for port in self.ports:
            try:
                sentinel = connect_to(port)
                with sentinel.socket, sentinel.replies:
                    length = sentinel.ask("SENTINEL", "get-master-addr-by-name", "mymaster")
                    address = [sentinel.reply("SENTINEL") for _ in range(int(length or 0))]
            except (resp.Refused, OSError):
                continue
            if address:
                master = connect_to(str(address[1]))
                self.named_connections += 1
                return master
        raise ConnectionError("no sentinel names a master")


def queue(name: str, producer: Redis, worker: Redis) -> tuple[str, int]:
    """A reliable queue. A job stays in `taken` until it is done, so a lost reply delays or repeats it."""
    jobs, taken = f"{name}:jobs", f"{name}:taken"
    pushed, done = set(), []

    def work() -> None:
        while not is_over.is_set():
            if job := worker.ask(f"BLMOVE {jobs} {taken} LEFT RIGHT 1"):
                done.append(job)
                worker.ask(f"LREM {taken} 1 {job}")

    working = threading.Thread(target=work)
    working.start()
    while not is_over.wait(GAP):
        job = f"job{time.monotonic_ns()}"
        if producer.ask(f"RPUSH {jobs} {job}"):
            pushed.add(job)
    working.join()
    while left := worker.ask(f"LPOP {taken}") or worker.ask(f"LPOP {jobs}"):
        done.append(left)
    lost, retries = len(pushed - set(done)), dict(producer.retries + worker.retries)
    return f"{name}: {len(pushed)} jobs, {lost} lost, {len(done) - len(set(done))} twice; retries: {retries}", lost


def sentinel_queue(ports: list[str]) -> tuple[str, int]:
    producer, worker = SentinelClient(ports), SentinelClient(ports[::-1])
    line, lost = queue("sentinel", producer, worker)
    if not (producer.named_connections and worker.named_connections):
        complain("sentinel: a client has never connected to a master that a sentinel has named")
    return f"{line}; {producer.named_connections + worker.named_connections} connections to a named master", lost


class BusyQueue:
    """Like Sidekiq's and Celery's, its workers take jobs with BRPOP. If such a reply is lost, so is the job."""

    def __init__(self, ports: list[str], steps: pathlib.Path) -> None:
        self.steps = steps
        self.producer, *self.workers = (SentinelClient(ports) for _ in range(1 + BRPOP_WORKERS))
        self.pushed: set[int] = set()
        # Each job that a worker has got, with the time.
        self.done: list[tuple[int, float]] = []
        self.is_drained = threading.Event()

    def produce(self) -> None:
        numbers = itertools.count()
        while not is_over.wait(GAP):
            if len(self.pushed) - len(self.done) < BACKLOG_MAX or self.producer.ask("LLEN brpop:jobs") == "0":
                jobs = list(itertools.islice(numbers, BATCH))
                if self.producer.ask(f"LPUSH brpop:jobs {' '.join(map(str, jobs))}"):
                    self.pushed.update(jobs)

    def work(self, worker: Redis) -> None:
        while not self.is_drained.is_set():
            if job := worker.ask("BRPOP brpop:jobs 1"):
                self.done.append((int(job), time.time()))

    def step_of(self, lost: int) -> str:
        """The step in which a job was lost. The queue is in order, so that is when the next one was taken."""
        taken = min((at for job, at in self.done if job > lost), default=time.time())
        steps = [line.split(" ", 1) for line in self.steps.read_text().splitlines()]
        return next((name for began, name in reversed(steps) if float(began) <= taken), "the start")

    def run(self) -> tuple[str, int]:
        with ThreadPoolExecutor(BRPOP_WORKERS) as pool:
            working = [pool.submit(self.work, worker) for worker in self.workers]
            try:
                self.produce()
                until = time.monotonic() + RETURN_PATIENCE
                while self.pushed.difference(dict(self.done.copy())) and time.monotonic() < until:
                    time.sleep(0.5)
            finally:
                self.is_drained.set()
        for work in working:
            work.result()
        everyone, done = [self.producer, *self.workers], dict(self.done)
        if not (done and all(client.named_connections for client in everyone)):
            complain("brpop: no job was done, or a client has never connected to a master that a sentinel has named")
        lost, twice = sorted(self.pushed.difference(done)), len(self.done) - len(done)
        retries = dict(sum((client.retries for client in everyone), collections.Counter[str]()))
        lines = [f"brpop: {len(self.pushed)} jobs, {len(lost)} lost, {twice} twice; retries: {retries}"]
        lines += [f"{count} lost at {step}" for step, count in collections.Counter(map(self.step_of, lost)).items()]
        return "\n    ".join(lines), len(lost)


def eventual(programs: str, rate: str) -> tuple[str, int]:
    """`gtstore-load`, which in the end reads back what it has written."""
    options = f"--rate {rate} --conns 8 --pipeline 64 --duration 86400 --verify -o json".split()
    load = subprocess.Popen([f"{programs}/gtstore-load", *options], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    is_over.wait()
    load.terminate()
    result = json.loads(load.communicate()[0])
    if result["error_count"]:
        complain(f"eventual: {result['errors']}")
    found, lost = result["read_back"]["operations"], result["read_back"]["error_count"]
    return f"eventual: {result['operations']} requests, {found} keys read back, {lost} lost", lost


def clients(directory: str, old: str, new: str, rate: str, *ports: str) -> None:
    bank, producer, worker = Bank(old), Redis(list(ports)), Redis(list(reversed(ports)))
    producer.ask("DEL queue:jobs")
    loaded = pathlib.Path(directory, "loaded")
    busy = BusyQueue(list(ports), pathlib.Path(directory, "steps"))
    with ThreadPoolExecutor() as pool:
        runs = [pool.submit(bank.run), pool.submit(queue, "queue", producer, worker), pool.submit(busy.run)]
        runs += [pool.submit(sentinel_queue, list(ports)), pool.submit(eventual, new, rate)]
        loaded.touch()
        while loaded.exists():
            time.sleep(0.1)
        is_over.set()
    lines, losses = zip(*(run.result() for run in runs), strict=True)
    print("".join(f"  {line}\n" for line in lines) + f"  {sum(losses)} lost, {len(errors)} errors")
    sys.exit(1 if errors or sum(losses) else 0)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["ports", count]:
            print(*itertools.islice(filter(is_free, random.sample(range(20000, 30000), 1000)), int(count)))
        case ["clients", *arguments]:
            clients(*arguments)
        case _:
            sys.exit(__doc__)
