"""The load and the accounting of `collections.sh`.

    large-collections.py ELEMENTS CHANGES ROUNDS SECONDS DIR PID...

DIR has the nodes' directories and outputs, as `node-1` and `node-1.out`.
"""

import contextlib
import http.client
import random
import re
import statistics
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

from resp import Redis

JOB = "j" * 200
FILLED_AT_ONCE = 100
FILLS_IN_FLIGHT = 4
MIB = 2**20
# The wait for disk space ends after this long without a gain.
QUIET_SECONDS = 30

elements, changes, rounds = map(int, sys.argv[1:4])
seconds, top, pids = float(sys.argv[4]), Path(sys.argv[5]), sys.argv[6:]
outputs = [path.read_text() for path in sorted(top.glob("node-*.out"))]
rng = random.Random(1)


def cpu_us() -> float:
    threads = (path for pid in pids for path in Path("/proc", pid).glob("task/*/schedstat"))
    return sum(int(path.read_text().split()[0]) for path in threads) / 1000


def logged_bytes() -> int:
    """The ends of the logs, summed. A segment is named after its first position, and zeros follow its records."""
    newest = (max(node.glob("log-" + "[0-9a-f]" * 16)) for node in top.glob("node-?"))
    return sum(int(path.name[4:], 16) + len(path.read_bytes().rstrip(b"\0")) for path in newest)


def disk_mib() -> float:
    blocks = 0
    for path in top.glob("node-?/*"):
        with contextlib.suppress(FileNotFoundError):
            blocks += path.stat().st_blocks
    return blocks * 512 / MIB


def turns() -> Counter[float]:
    """How many turns of the nodes' loops have taken at most so many milliseconds."""
    counts: Counter[float] = Counter()
    for output in outputs:
        server = http.client.HTTPConnection(re.findall("HTTP at http://(.*)/", output)[0])
        server.request("GET", "/metrics")
        text = server.getresponse().read().decode()
        for bound, count in re.findall(r'gtstore_loop_turn_seconds_bucket\{le="(.*)"\} (\d+)', text):
            counts[float(bound) * 1000] += int(count)
    return counts


@contextlib.contextmanager
def phase(name: str) -> Iterator[None]:
    before, began = turns(), time.monotonic()
    yield
    counts = turns() - before
    bound = min(bound for bound, count in counts.items() if count == counts[float("inf")])
    print(f"{name}: {time.monotonic() - began:.1f} s; the longest turn took {bound / 2:.1f} to {bound:.1f} ms")


def member(size: int) -> str:
    return f"member:{rng.randrange(max(size, 1)):09}"


# By kind: the command that fills it, the words for an element, and a change that keeps its size.
KINDS: dict[str, tuple[str, Callable[[int], str], Callable[[str, int], list[str]]]] = {
    "list": ("LPUSH", lambda _: JOB, lambda key, _: [f"LPUSH {key} {JOB}", f"RPOP {key}"]),
    "hash": (
        "HSET",
        lambda at: f"member:{at:09} {at:016}",
        lambda key, size: [f"HSET {key} {member(size)} {rng.randrange(10**9):016}"],
    ),
    "sorted": (
        "ZADD",
        lambda at: f"{rng.randrange(10**9)} member:{at:09}",
        lambda key, size: [f"ZADD {key} {rng.randrange(10**9)} {member(size)}"],
    ),
    "stream": ("XADD", lambda _: f"* job {JOB}", lambda key, size: [f"XADD {key} MAXLEN ~ {size} * job {JOB}"]),
}


def fill(redis: Redis, kind: str, size: int) -> None:
    command, words, _ = KINDS[kind]
    starts = range(0, size, FILLED_AT_ONCE)
    for at in range(0, len(starts), FILLS_IN_FLIGHT):
        parts = (range(start, min(start + FILLED_AT_ONCE, size)) for start in starts[at : at + FILLS_IN_FLIGHT])
        if kind == "stream":
            parts = (range(number, number + 1) for part in parts for number in part)
        redis.run(*(f"{command} {kind}{size} {' '.join(map(words, part))}" for part in parts))


def await_compaction() -> None:
    """It would write the garbage of the fill into the next figures."""
    until, logged = time.monotonic() + seconds, -1
    while logged != (logged := logged_bytes()) and time.monotonic() < until:
        time.sleep(1)


def measure(redis: Redis, kind: str, size: int) -> tuple[float, float, float]:
    """For each change: microseconds, those of the servers' CPU, and the bytes of one log."""
    commands = [command for _ in range(changes) for command in KINDS[kind][2](f"{kind}{size}", size)]
    logged, cpu, began = logged_bytes(), cpu_us(), time.monotonic()
    for command in commands:
        redis.run(command)
    took_us, cpu = (time.monotonic() - began) * 1e6, cpu_us() - cpu
    return took_us / changes, cpu / changes, (logged_bytes() - logged) / changes / len(pids)


def main() -> None:
    redis = Redis.at(re.findall("Redis protocol at (.*)", outputs[0])[0])
    redis.run("SET ready yes")
    redis = Redis.at(re.findall(r"(\S+)@0 .* connected 0-", redis.ask("CLUSTER", "NODES") or "")[0])
    sizes = [0, elements // 10, elements]
    table = [f"{'kind':8}{'elements':>9}{'us':>8}{'CPU us':>8}{'log bytes':>11}{'at least':>10}"]
    for kind in KINDS:
        with phase(f"{kind}, filling"):
            for size in sizes:
                fill(redis, kind, size)
        await_compaction()
        with phase(f"{kind}, changing"):
            measured = [[measure(redis, kind, size) for size in sizes] for _ in range(rounds)]
        for size, figures in zip(sizes, zip(*measured, strict=True), strict=True):
            took, cpu, logged = map(statistics.median, zip(*figures, strict=True))
            least = min(figure[2] for figure in figures)
            table.append(f"{kind:8}{size:9}{took:8.0f}{cpu:8.0f}{logged:11.0f}{least:10.0f}")
    full_mib = disk_mib()
    with phase("deleting"):
        began = time.monotonic()
        redis.run(*(f"DEL {kind}{size}" for kind in KINDS for size in sizes))
        print(f"DEL of all: {(time.monotonic() - began) * 1000:.1f} ms")
        least_mib, shrunk = full_mib, began
        while time.monotonic() < min(began + seconds, shrunk + QUIET_SECONDS):
            time.sleep(0.5)
            if disk_mib() < least_mib - 1:
                least_mib, shrunk = disk_mib(), time.monotonic()
    print(f"disk space of all nodes: {full_mib:.0f} MiB before, {least_mib:.0f} MiB after {shrunk - began:.0f} s")
    print(*table, sep="\n")


main()
