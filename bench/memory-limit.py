#!/usr/bin/env python3
"""Fills a node in a container with small keys until it refuses, beside clients that waste its memory.

    bench/memory-limit.py [--limits 128m,1g] [--seconds 300] [--programs DIR] [--image NAME]

Beside the keys there are large collections, stuck subscribers, slow readers and greedy scripts. Once the node is full,
and again after it has reopened, crowds of clients ask for large values on the disk or send such values, and read no
reply. For each limit it prints whether the node was not killed, warned before it refused, refused only when it was well
filled, went on with reads and deletes, reopened, and took writes again after deletes. It fails if one of them does not
hold. The load lasts longer than --seconds if the node is not full by then. Needs Docker. Without --image,
tools/package/image.sh makes one of the programs.
"""

import argparse
import contextlib
import os
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable

sys.dont_write_bytecode = True
from resp import Redis  # noqa: E402

from ports import reserve_port  # noqa: E402

GREEDY = "local t = {} for i = 1, 1e6 do t[i] = string.rep('x', 65536) .. i end"
# The keys of one round differ only in their last three digits. A round is made by one replacement in these texts, so
# that ten million keys cost the client little CPU time.
KEYS_AT_ONCE = 1000
ROUND = b"#" * 9
SETS = b"".join(b"SET key:%s%03d 0123456789abcdef\r\n" % (ROUND, n) for n in range(KEYS_AT_ONCE))
DELETE = b"DEL%s\r\n" % b"".join(b" key:%s%03d" % (ROUND, n) for n in range(KEYS_AT_ONCE))
STORED = b"+OK\r\n" * KEYS_AT_ONCE
# The clients of a crowd. There are as many large values in a strong keyspace, and in an eventual one.
CROWD = 300
LARGE = "x" * 1_000_000
# How long a crowd stays. That is longer than the timeout of a request.
CROWD_SECONDS = 3


def output(*words: str) -> str:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def in_round(text: bytes, first_key: int) -> bytes:
    return text.replace(ROUND, b"%09d" % (first_key // KEYS_AT_ONCE))


def cold_keys(client: int, count: int) -> str:
    return " ".join(f"cold:{(client * count + n) % CROWD}" for n in range(count))


# What each client of a crowd sends. Those that begin with "HTTP" go to that port.
CROWDS: dict[str, Callable[[int], str]] = {
    # Scripts take several rounds, so they come first: behind the backlog of another crowd, few of them would run.
    "script": lambda n: f"EVAL \"return redis.call('GET', KEYS[1])\" 1 cold:{n}\r\n",
    "GET": lambda n: f"GET cold:{n}\r\n",
    "pipelined GET": lambda n: "".join(f"GET {key}\r\n" for key in cold_keys(n, 20).split()),
    "MGET": lambda n: f"MGET {cold_keys(n, 5)}\r\n",
    "HGETALL": lambda _: "HGETALL large\r\n",
    "eventual GET": lambda n: f"SELECT default\r\nGET cold:{n}\r\n",
    "eventual MGET": lambda n: f"SELECT default\r\nMGET {cold_keys(n, 5)}\r\n",
    "SET": lambda _: f"*3\r\n$3\r\nSET\r\n$4\r\nsent\r\n${len(LARGE)}\r\n{LARGE}\r\n",
    "HTTP strong get": lambda n: f"GET /v1/kv/cold:{n}?keyspace=redis-0 HTTP/1.1\r\nHost: localhost\r\n\r\n",
    "HTTP eventual get": lambda n: f"GET /v1/kv/cold:{n} HTTP/1.1\r\nHost: localhost\r\n\r\n",
}


def free_address() -> str:
    return f"127.0.0.1:{reserve_port()}"


def comes_true(condition: Callable[[], object], seconds: float = 120, pause: float = 0.2) -> bool:
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        with contextlib.suppress(OSError, SystemExit):
            if condition():
                return True
        time.sleep(pause)
    return False


class Trial:
    """One node under one limit, and what was seen of it."""

    def __init__(self, programs: str, limit: str) -> None:
        self.programs, self.name = programs, f"gtstore-memory-{os.getpid()}-{limit}"
        self.manager, self.redis, self.http = free_address(), free_address(), free_address()
        self.is_over = threading.Event()
        self.keys = 0
        self.warned_at: int | None = None
        self.refused_at: int | None = None
        self.filled_share = 0.0
        self.killed_by: str | None = None

    def connect(self) -> Redis:
        return Redis.at(self.redis, 30)

    def metric(self, name: str) -> float:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{self.http}/metrics") as page:
            return next(float(line.split()[1]) for line in page if line.startswith(f"{name} ".encode()))

    def fill(self) -> None:
        client = self.connect()
        while not self.is_over.is_set():
            client.socket.sendall(in_round(SETS, self.keys))
            # An error is longer than OK, so this many bytes always come.
            replies = client.replies.read(len(STORED))
            if replies != STORED:
                if b"out of memory" in replies and self.refused_at is None:
                    # A busy node may not answer. The refusal is then noted at the next attempt.
                    budget = self.metric("gtstore_memory_budget_bytes")
                    self.filled_share = self.metric("gtstore_memory_key_bytes") / budget
                    self.refused_at = self.keys
                return
            self.keys += KEYS_AT_ONCE

    def watch_health(self) -> None:
        said = output(f"{self.programs}/gtstore", "-m", self.manager, "health")
        if "low on memory" in said and self.warned_at is None and self.refused_at is None:
            self.warned_at = self.keys

    def grow_collections(self) -> None:
        client, fields = self.connect(), (f"{time.monotonic_ns()}:{n}" for n in range(200))
        client.run(*(f"HSET large {field} {'v' * 200}" for field in fields))
        client.ask("HGETALL", "large")

    def feed_stuck_subscribers(self) -> None:
        stuck, publisher = [self.connect() for _ in range(20)], self.connect()
        for n, subscriber in enumerate(stuck):
            subscriber.ask("SUBSCRIBE", f"room:{n}")
        # The last few are left, because the node has room for what they leave unread.
        while sum(publisher.number("PUBLISH", f"room:{n}", "x" * 65536) for n in range(20)) > 5:
            if self.is_over.is_set():
                return
        self.is_over.wait(3)

    def read_slowly(self) -> None:
        readers = [self.connect() for _ in range(20)]
        for reader in readers:
            reader.socket.sendall(b"GET big\r\n" * 40)
        self.is_over.wait(5)

    def run_greedy_script(self) -> None:
        self.connect().ask("EVAL", GREEDY, "0")

    def store_cold_values(self) -> None:
        for database in ("0", "default"):
            client = self.connect()
            client.ask("SELECT", database)
            for n in range(CROWD):
                if not comes_true(lambda: client.ask("SET", f"cold:{n}", LARGE), 30):  # noqa: B023
                    sys.exit(f"the node takes no large value: {output('docker', 'logs', self.name)}")

    def send_crowds(self) -> None:
        for name, request_of in CROWDS.items():
            with contextlib.ExitStack() as stack:
                with contextlib.suppress(OSError):
                    address = self.http if name.startswith("HTTP") else self.redis
                    crowd = [stack.enter_context(Redis.at(address, 30).socket) for _ in range(CROWD)]
                    for n, client in enumerate(crowd):
                        with contextlib.suppress(ConnectionError):
                            client.sendall(request_of(n).encode())
                time.sleep(CROWD_SECONDS)
            if not self.is_running():
                self.killed_by = self.killed_by or name
                return

    def has_cold_value(self) -> bool:
        return self.connect().ask("GET", "cold:0") == LARGE

    def repeat(self, work: Callable[[], None]) -> None:
        while not self.is_over.is_set():
            # Being refused or closed is what these clients are there for.
            with contextlib.suppress(OSError, SystemExit):
                work()
            self.is_over.wait(0.5)

    def is_running(self) -> bool:
        return output("docker", "inspect", "-f", "{{.State.Running}}", self.name).strip() == "true"

    def has_first_keys(self) -> bool:
        return self.connect().ask("GET", "kept") == "yes"

    def takes_writes_after_deletes(self) -> bool:
        with contextlib.suppress(OSError, SystemExit):
            client = self.connect()
            client.ask("DEL", "large")
            for first in range(0, self.keys // 3, KEYS_AT_ONCE):
                client.socket.sendall(in_round(DELETE, first))
                client.reply("DEL")
            return comes_true(lambda: self.connect().ask("SET", "again", "yes"))
        return False

    def judge(self, seconds: float) -> dict[str, bool]:
        if not comes_true(lambda: self.connect().ask("MSET", "kept", "yes", "doomed", "yes", "big", "x" * 500_000)):
            sys.exit(f"the node does not start: {output('docker', 'logs', self.name)}")
        self.store_cold_values()
        works = [self.fill, self.watch_health, self.grow_collections]
        works += [self.feed_stuck_subscribers, self.read_slowly, self.run_greedy_script]
        for work in works:
            threading.Thread(target=self.repeat, args=(work,), daemon=True).start()
        until = time.monotonic() + seconds
        comes_true(lambda: self.refused_at is not None or not self.is_running(), 1800, pause=2)
        self.send_crowds()
        while time.monotonic() < until and self.is_running():
            self.send_crowds()
        goes_on = comes_true(self.has_first_keys, 10) and comes_true(lambda: self.connect().ask("DEL", "doomed"), 10)
        self.is_over.set()
        goes_on = goes_on and comes_true(self.has_cold_value, 10)
        has_lived = self.is_running()
        output("docker", "kill", self.name)
        output("docker", "wait", self.name)
        output("docker", "start", self.name)
        reopens = comes_true(self.has_first_keys, 300)
        self.send_crowds()
        return {
            "not killed": has_lived,
            "warned before refusing": self.warned_at is not None and self.refused_at is not None,
            "refused only when keys took 40 % or more": self.filled_share >= 0.4,
            "reads and deletes go on": goes_on,
            "reopens": reopens,
            "takes writes again after deletes": self.takes_writes_after_deletes(),
            "not killed after reopening": self.is_running(),
        }


def try_limit(programs: str, image: str, limit: str, seconds: float) -> bool:
    trial = Trial(programs, limit)
    with tempfile.TemporaryDirectory() as directory:
        words = [f"{programs}/gtstore-manager", "--listen", trial.manager, "--http", "off", "--data-dir", directory]
        manager = subprocess.Popen([*words, "--sectors", "64", "--rep", "1"], stdout=subprocess.DEVNULL)
        try:
            box = ["--name", trial.name, "--network", "host", "--memory", limit, "--memory-swap", limit]
            node = ["--manager", trial.manager, "--listen", free_address(), "--http", trial.http]
            node += ["--redis", trial.redis]
            output("docker", "run", "--detach", *box, image, "gtstore-storage", *node)
            verdicts = trial.judge(seconds)
            print(f"{limit}: {trial.keys} keys; warned at {trial.warned_at}, refused at {trial.refused_at}")
            print(f"  keys took {trial.filled_share:.1%} of the memory at the first refusal")
            if trial.killed_by:
                print(f"  the node was dead after this crowd: {trial.killed_by}")
            for what, holds in verdicts.items():
                print(f"  {what}: {'yes' if holds else 'NO'}")
            if not all(verdicts.values()):
                print(output("docker", "logs", "--tail", "30", trial.name))
            return all(verdicts.values())
        finally:
            output("docker", "rm", "--force", "--volumes", trial.name)
            manager.terminate()
            manager.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--limits", default="128m,1g", help="the containers' memory, as Docker spells it")
    parser.add_argument("--seconds", type=float, default=300, help="the load's duration under each limit")
    parser.add_argument("--programs", default=os.environ.get("GTSTORE_BIN", "target/release"))
    parser.add_argument("--image", help="an image of those programs")
    args = parser.parse_args()
    image = args.image or f"gtstore-memory-{os.getpid()}"
    if not args.image:
        subprocess.run(["tools/package/image.sh", args.programs], env=os.environ | {"GTSTORE_IMAGE": image}, check=True)
    try:
        held = [try_limit(args.programs, image, limit, args.seconds) for limit in args.limits.split(",")]
    finally:
        if not args.image:
            output("docker", "rmi", image)
    sys.exit(0 if all(held) else 1)


if __name__ == "__main__":
    main()
