#!/usr/bin/env python3
"""Overfills a cache on three small nodes in containers, beside keys that must stay, and kills its leader twice.

    bench/full-cache.py [--seconds 600] [--times 10] [--memory-mib 128] [--disk-mib 256] [--programs DIR] [--image NAME]

Redis database 0 evicts only keys with a TTL, and has no bound. Values of 4 KB fill the disks, and small entries with
long keys fill the memory. The two take turns, until --times the size of a node's disk and memory is written. A queue
and sessions without a TTL share the database. The load lasts longer than --seconds if the nodes are too slow for it.

It prints the nodes that were killed for memory, the writes that were refused for want of room, and the keys without a
TTL that are gone. It fails unless all are 0, and also if a node fails or the cache stalls. Needs Docker. Without
--image, tools/package/image.sh makes one of the programs. As root, each disk is an ext4 file system of its own.
Otherwise --disk-quota-bytes stands for its size.
"""

import argparse
import contextlib
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import count
from typing import TypeVar

sys.dont_write_bytecode = True
from resp import Redis, Refused  # noqa: E402

from ports import reserve_port  # noqa: E402

T = TypeVar("T")

MIB = 1 << 20
# The shares of the cache's bytes after which the leader is killed: once among small entries, and once among large ones.
KILLS_AT = (0.45, 0.75)
AWAY_SECONDS = 5
# The longest wait for a server to start, or for a command to succeed.
PATIENCE_SECONDS = 120
QUEUED_JOBS = 2000
# The keys of one pipeline differ only in their last three digits, so that one replacement makes the next pipeline.
ROUND = b"#" * 9


class Entries:
    """A pipeline that writes entries of one size. Their TTL outlasts the trial, so only eviction makes room."""

    def __init__(self, number: int, key_bytes: int, value_bytes: int) -> None:
        self.number, self.bytes = number, number * (key_bytes + value_bytes)
        keys = (b"cache:%s%03d" % (ROUND, n) for n in range(number))
        words = ([b"SET", key.ljust(key_bytes, b"k"), b"v" * value_bytes, b"EX", b"86400"] for key in keys)
        self.text = b"".join(b"*5\r\n" + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in each) for each in words)


def output(*words: str) -> str:
    return subprocess.run(words, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def free_address() -> str:
    return f"127.0.0.1:{reserve_port()}"


class Node:
    """A container, which is started again whenever it ends."""

    def __init__(self, name: str) -> None:
        self.name, self.redis = name, free_address()
        self.is_killed = self.is_removed = False
        self.memory_kills = self.failures = 0

    def start(self, stack: contextlib.ExitStack, directory: str, manager: str, args: argparse.Namespace) -> None:
        data, memory = f"{directory}/{self.name}", f"{args.memory_mib}m"
        flags = ["--manager", manager, "--listen", free_address(), "--http", "off", "--redis", self.redis]
        os.mkdir(data)
        if os.getuid() == 0:
            output("mkfs.ext4", "-q", "-m", "0", "-b", "4096", f"{data}.disk", f"{args.disk_mib}m")
            output("mount", "-o", "loop", f"{data}.disk", data)
            stack.callback(output, "umount", data)
        else:
            flags += ["--disk-quota-bytes", f"{args.disk_mib}MiB"]
        box = ["--name", self.name, "--network", "host", "--memory", memory, "--memory-swap", memory]
        box += ["--no-healthcheck", "--user", f"{os.getuid()}:{os.getgid()}", "--volume", f"{data}:/data"]
        output("docker", "run", "--detach", *box, args.image, "gtstore-storage", *flags)
        stack.callback(self.remove)
        threading.Thread(target=self.attend, daemon=True).start()

    def attend(self) -> None:
        while True:
            code = output("docker", "wait", self.name)
            if self.is_removed:
                return
            if self.is_killed:
                self.is_killed = False
            elif code == "137":
                self.memory_kills += 1
            else:
                self.failures += 1
            time.sleep(AWAY_SECONDS)
            # Docker now and then fails to start a container that was just killed.
            while not self.is_removed and subprocess.call(["docker", "start", self.name], stdout=subprocess.DEVNULL):
                time.sleep(1)

    def kill(self) -> None:
        self.is_killed = True
        output("docker", "kill", self.name)

    def remove(self) -> None:
        self.is_removed = True
        output("docker", "rm", "--force", "--volumes", self.name)


class Client:
    """A connection to the leader, which repeats a request until it succeeds, and counts the errors by their text."""

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes, self.errors = nodes, Counter[str]()
        self.connection: Redis | None = None

    def leader(self) -> Node:
        for node in self.nodes:
            with contextlib.suppress(OSError, Refused, StopIteration), Redis.at(node.redis, 5) as sentinel:
                address = sentinel.elements(sentinel.ask("SENTINEL", "get-master-addr-by-name", "mymaster"))
                return next(it for it in self.nodes if it.redis == ":".join(map(str, address)))
        raise ConnectionError("no node names the leader")

    def insist(self, request: Callable[[Redis], T]) -> T:
        until = time.monotonic() + PATIENCE_SECONDS
        while True:
            try:
                self.connection = self.connection or Redis.at(self.leader().redis, 30)
                return request(self.connection)
            except Refused as refused:
                why = refused.error
                self.errors[why] += 1
            except OSError as error:
                why, self.connection = str(error), None
            if time.monotonic() > until:
                raise TimeoutError(f"a request has failed for {PATIENCE_SECONDS} seconds: {why}")
            time.sleep(0.2)

    def ask(self, *words: str) -> str | None:
        return self.insist(lambda redis: redis.ask(*words))

    def elements(self, *words: str) -> list[str | None]:
        return self.insist(lambda redis: redis.elements(redis.ask(*words)))

    def write(self, entries: Entries, round_number: int) -> None:
        def send(redis: Redis) -> None:
            redis.socket.sendall(entries.text.replace(ROUND, b"%09d" % round_number))
            refusals = []
            for _ in range(entries.number):
                try:
                    redis.reply("SET")
                except Refused as refused:
                    refusals.append(refused)
            if refusals:
                self.errors.update(refused.error for refused in refusals[1:])
                raise refusals[0]

        self.insist(send)


class Trial:
    """The three loads, and what they were promised."""

    def __init__(self, nodes: list[Node]) -> None:
        self.cache, self.keeper = Client(nodes), Client(nodes)
        self.is_over = threading.Event()
        self.jobs: set[str] = set()
        self.sessions: list[str] = []
        self.stalls: list[str] = []
        self.written_bytes, self.longest_seconds, self.kills = 0, 0.0, 0

    def fill(self, args: argparse.Namespace) -> None:
        large, small = Entries(50, 24, 4000), Entries(500, 240, 16)
        turns = [(large, args.disk_mib), (small, args.memory_mib)] * 2
        total_bytes, began = args.times * (args.disk_mib + args.memory_mib) * MIB, time.monotonic()
        rounds = count()
        for entries, size_mib in turns:
            for _ in range(0, int(args.times * size_mib * MIB / 2), entries.bytes):
                share = self.written_bytes / total_bytes
                time.sleep(max(0.0, began + share * args.seconds - time.monotonic()))
                if self.kills < len(KILLS_AT) and share >= KILLS_AT[self.kills]:
                    self.cache.insist(lambda _: self.cache.leader()).kill()
                    self.kills += 1
                sent = time.monotonic()
                self.cache.write(entries, next(rounds))
                self.longest_seconds = max(self.longest_seconds, time.monotonic() - sent)
                self.written_bytes += entries.bytes

    def keep(self) -> None:
        """Adds sessions and jobs. A job is removed by its name, so that no lost reply looks like a lost job."""
        for turn in count():
            if self.is_over.wait(0.1):
                return
            session = f"session:{turn}"
            self.keeper.ask(*(("HSET", session, "user") if turn % 2 else ("SET", session)), "s" * 200)
            self.sessions.append(session)
            jobs = [f"job:{turn}:{n}:{'j' * 100}" for n in range(10)]
            self.keeper.ask("RPUSH", "queue", *jobs)
            self.jobs.update(jobs)
            if len(self.jobs) > QUEUED_JOBS:
                for job in map(str, self.keeper.elements("LRANGE", "queue", "0", "9")):
                    self.jobs.discard(job)
                    self.keeper.ask("LREM", "queue", "1", job)

    @contextlib.contextmanager
    def noting_stalls(self) -> Iterator[None]:
        try:
            yield
        except TimeoutError as stall:
            self.stalls.append(str(stall))

    def run(self, args: argparse.Namespace) -> None:
        keeper = threading.Thread(target=self.noting_stalls()(self.keep), daemon=True)
        keeper.start()
        with self.noting_stalls():
            self.fill(args)
        self.is_over.set()
        keeper.join()

    def gone(self) -> int:
        """The acknowledged sessions and the waiting jobs that are missing."""
        groups = [self.sessions[at : at + 100] for at in range(0, len(self.sessions), 100)]
        found = sum(int(self.keeper.ask("EXISTS", *group) or 0) for group in groups)
        return len(self.sessions) - found + len(self.jobs - set(self.keeper.elements("LRANGE", "queue", "0", "-1")))


def judge(nodes: list[Node], args: argparse.Namespace) -> bool:
    trial, began = Trial(nodes), time.monotonic()
    trial.run(args)
    seconds, gone = time.monotonic() - began, trial.gone()
    errors = trial.cache.errors + trial.keeper.errors
    print(f"{trial.written_bytes / MIB:.0f} MiB of cache in {seconds:.0f} s, with {trial.kills} kills of the leader")
    print(f"  keys at the end: {trial.keeper.ask('DBSIZE')}, of which {len(trial.sessions)} are sessions")
    print(f"  the slowest pipeline, with its retries: {trial.longest_seconds:.1f} s")
    for error, times in errors.most_common():
        print(f"  {times} times: {error}")
    for stall in trial.stalls:
        print(f"  {stall}")
    faults = {
        "nodes killed for memory": sum(node.memory_kills for node in nodes),
        "nodes that failed otherwise": sum(node.failures for node in nodes),
        "writes refused for want of room": sum(times for error, times in errors.items() if error.startswith("OOM")),
        "keys and jobs without a TTL that are gone": gone,
    }
    for what, number in faults.items():
        print(f"{what}: {number}")
    return not any(faults.values()) and not trial.stalls


def try_cluster(stack: contextlib.ExitStack, args: argparse.Namespace) -> bool:
    directory, address = stack.enter_context(tempfile.TemporaryDirectory()), free_address()
    words = [f"{args.programs}/gtstore-manager", "--listen", address, "--http", "off", "--log-level", "error"]
    manager = stack.enter_context(subprocess.Popen([*words, "--data-dir", f"{directory}/manager"]))
    stack.callback(manager.terminate)
    nodes = [Node(f"gtstore-cache-{os.getpid()}-{number}") for number in (1, 2, 3)]
    for node in nodes:
        node.start(stack, directory, address, args)
    gtstore, holds = [f"{args.programs}/gtstore", "-m", address], False
    try:
        Client(nodes).ask("SET", "first", "use")
        output(*gtstore, "keyspace", "set", "redis-0", "--when-full", "evict-expiring")
        holds = judge(nodes, args)
    finally:
        if not holds:
            sys.stdout.flush()
            subprocess.call([*gtstore, "health"])
            for node in nodes:
                print(f"the end of the log of {node.name}:", flush=True)
                subprocess.call(["docker", "logs", "--tail", "30", node.name])
    return holds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=600, help="the time over which the cache is written")
    parser.add_argument("--times", type=float, default=10, help="how many times a node's disk and memory is written")
    parser.add_argument("--memory-mib", type=int, default=128, help="each container's memory")
    parser.add_argument("--disk-mib", type=int, default=256, help="each node's disk")
    parser.add_argument("--programs", default=os.environ.get("GTSTORE_BIN", "target/release"))
    parser.add_argument("--image", help="an image of those programs")
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        if not args.image:
            args.image = f"gtstore-cache-{os.getpid()}"
            environment = os.environ | {"GTSTORE_IMAGE": args.image}
            subprocess.run(["tools/package/image.sh", args.programs], env=environment, check=True)
            stack.callback(output, "docker", "rmi", args.image)
        holds = try_cluster(stack, args)
    sys.exit(0 if holds else 1)


if __name__ == "__main__":
    main()
