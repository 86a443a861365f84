#!/usr/bin/env python3
"""The clients of bench/prefix.sh.

  prefix.py GTSTORE HTTP REDIS TURNS_FILE KEYS ROUNDS PID...
"""

import json
import pathlib
import re
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable

from resp import Redis

MATCHES = 10


class Listings:
    """The ways to list the prefix. Each returns the number of keys that it has found."""

    def __init__(self, gtstore: str, http: str, redis: str) -> None:
        self.gtstore, self.url, self.redis = gtstore, f"http://{http}", Redis.at(redis)
        self.scan_calls = 0
        self.redis.ask("SELECT", "listed")

    def fill(self, keys: int) -> None:
        names = [f"svc/{at}" for at in range(MATCHES)]
        for first in range(0, keys, 500):
            # The other keys sort on both sides of the prefix.
            names += [f"{'user' if at % 2 else 'cart'}:{at:012}" for at in range(first, min(first + 500, keys))]
            self.redis.run(*(f"SET {name} value" for name in names))
            names = []

    def key_bytes(self) -> float:
        with urllib.request.urlopen(f"{self.url}/metrics") as metrics:
            found = re.search(rb"^gtstore_memory_key_bytes (\S+)", metrics.read(), re.MULTILINE)
        return float(found[1]) if found else sys.exit("the node does not report its memory")

    def command(self) -> int:
        return len(subprocess.check_output([self.gtstore, "-k", "listed", "keys", "svc/"]).split())

    def http(self) -> int:
        with urllib.request.urlopen(f"{self.url}/v1/keys?keyspace=listed&prefix=svc/") as page:
            return len(json.load(page)["keys"])

    def watch(self) -> int:
        with urllib.request.urlopen(f"{self.url}/v1/watch?keyspace=listed&prefix=svc/") as events:
            puts = 0
            while (line := events.readline()) and b"synced" not in line:
                puts += b'"put"' in line
            return puts

    def elements(self, count: str | None) -> int:
        return len([self.redis.reply("an element") for _ in range(int(count or 0))])

    def keys(self) -> int:
        return self.elements(self.redis.ask("KEYS", "svc/*"))

    def scan(self) -> int:
        cursor, found, self.scan_calls = "0", 0, 0
        while self.scan_calls == 0 or cursor != "0":
            self.redis.ask("SCAN", cursor, "MATCH", "svc/*")
            cursor = self.redis.reply("SCAN") or "0"
            found += self.elements(self.redis.reply("SCAN"))
            self.scan_calls += 1
        return found


def cpu_ms(pids: list[str]) -> float:
    stats = (stat for pid in pids for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat"))
    return sum(int(stat.read_text().split()[0]) for stat in stats) / 1e6


def cost_ms(pids: list[str], listing: Callable[[], int]) -> float:
    before = cpu_ms(pids)
    if (found := listing()) != MATCHES:
        sys.exit(f"{listing.__name__} has found {found} keys instead of {MATCHES}")
    # A listing may end before the slowest owner has made its last page.
    time.sleep(0.02)
    return cpu_ms(pids) - before


def main() -> None:
    gtstore, http, redis, turns_file, keys, rounds, *pids = sys.argv[1:]
    listings, turns = Listings(gtstore, http, redis), pathlib.Path(turns_file)
    listings.fill(int(keys))
    # Nodes read their memory about once a second.
    time.sleep(2)
    bytes_before, turns_before = listings.key_bytes(), len(turns.read_text().splitlines())
    print(f"the first SCAN: {cost_ms(pids, listings.scan):.0f} ms of CPU time, {listings.scan_calls} calls\n")
    print("| repeated | CPU ms of all nodes |\n|---|---|")
    ways = {
        "gtstore keys": listings.command,
        "/v1/keys": listings.http,
        "a watch": listings.watch,
        "KEYS": listings.keys,
        "a whole SCAN": listings.scan,
    }
    for name, listing in ways.items():
        print(f"| {name} | {statistics.median(cost_ms(pids, listing) for _ in range(int(rounds))):.1f} |")
    longest_us = max((int(line.split()[0]) for line in turns.read_text().splitlines()[turns_before:]), default=1000)
    time.sleep(2)
    print(f"\ncalls of a repeated SCAN: {listings.scan_calls}")
    print(f"memory: {(listings.key_bytes() - bytes_before) / int(keys):.1f} bytes more a key")
    print(f"the longest turn: at most {longest_us / 1000:.1f} ms of CPU time")


if __name__ == "__main__":
    main()
