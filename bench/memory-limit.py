#!/usr/bin/env python3
"""Fills a node in a container with small keys until it refuses, beside clients that waste its memory.

    bench/memory-limit.py [--limits 128m,1g] [--seconds 300] [--programs DIR] [--image NAME]

Beside the keys there are large collections, stuck subscribers, slow readers and greedy scripts. For each limit it
prints whether the node was not killed, warned before it refused, refused only when it was well filled, went on with
reads and deletes, reopened, and took writes again after deletes. It fails if one of them does not hold. The load lasts
longer than --seconds if the node is not full by then. Needs Docker. Without --image, tools/package/image.sh makes one
of the programs.
"""

import argparse
import contextlib
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable

sys.dont_write_bytecode = True
from resp import Redis, Refused  # noqa: E402

GREEDY = "local t = {} for i = 1, 1e6 do t[i] = string.rep('x', 65536) .. i end"
KEYS_AT_ONCE = 500
# How long the wasteful clients go on at least, once the node is full.
FULL_SECONDS = 15


def output(*words: str) -> str:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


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

    def connect(self) -> Redis:
        return Redis.at(self.redis, 30)

    def metric(self, name: str) -> float:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{self.http}/metrics") as page:
            return next(float(line.split()[1]) for line in page if line.startswith(f"{name} ".encode()))

    def fill(self) -> None:
        client = self.connect()
        while not self.is_over.is_set():
            try:
                client.run(*(f"SET key:{self.keys + n:012} 0123456789abcdef" for n in range(KEYS_AT_ONCE)))
            except Refused as refusal:
                if "out of memory" in refusal.error and self.refused_at is None:
                    self.refused_at = self.keys
                    budget = self.metric("gtstore_memory_budget_bytes")
                    self.filled_share = self.metric("gtstore_memory_key_bytes") / budget
                raise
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
            reader.socket.sendall(b"GET big\r\n" * 200)
        self.is_over.wait(5)

    def run_greedy_script(self) -> None:
        self.connect().ask("EVAL", GREEDY, "0")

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
                client.ask("DEL", *(f"key:{first + n:012}" for n in range(KEYS_AT_ONCE)))
            return comes_true(lambda: self.connect().ask("SET", "again", "yes"))
        return False

    def judge(self, seconds: float) -> dict[str, bool]:
        if not comes_true(lambda: self.connect().ask("MSET", "kept", "yes", "doomed", "yes", "big", "x" * 500_000)):
            sys.exit(f"the node does not start: {output('docker', 'logs', self.name)}")
        works = [self.fill, self.watch_health, self.grow_collections]
        works += [self.feed_stuck_subscribers, self.read_slowly, self.run_greedy_script]
        for work in works:
            threading.Thread(target=self.repeat, args=(work,), daemon=True).start()
        until = time.monotonic() + seconds
        comes_true(lambda: self.refused_at is not None or not self.is_running(), 1800, pause=2)
        comes_true(lambda: not self.is_running(), max(until - time.monotonic(), FULL_SECONDS), pause=2)
        goes_on = comes_true(self.has_first_keys, 10) and comes_true(lambda: self.connect().ask("DEL", "doomed"), 10)
        self.is_over.set()
        has_lived = self.is_running()
        output("docker", "kill", self.name)
        output("docker", "wait", self.name)
        output("docker", "start", self.name)
        return {
            "not killed": has_lived,
            "warned before refusing": self.warned_at is not None and self.refused_at is not None,
            "refused only when keys took 40 % or more": self.filled_share >= 0.4,
            "reads and deletes go on": goes_on,
            "reopens": comes_true(self.has_first_keys, 300),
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
