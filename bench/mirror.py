#!/usr/bin/env python3
"""The client of bench/mirror.sh --fields.

  mirror.py fill REDIS FIELDS                    fills a hash
  mirror.py change REDIS COPY BYTES SECONDS      sets a field each second; BYTES is the file in which the link counts
"""

import pathlib
import statistics
import sys
import time

from resp import Redis

FIELDS_AT_ONCE = 1000
# How long a field may take to arrive, and the time between two looks for it, in seconds.
PATIENCE = 60
POLL = 0.005


def fill(source: Redis, fields: int) -> None:
    for first in range(0, fields, FIELDS_AT_ONCE):
        numbers = range(first, min(first + FIELDS_AT_ONCE, fields))
        source.ask("HSET", "users", *(word for at in numbers for word in (f"user:{at}", f"profile {at:012}")))


def change(source: Redis, copy: Redis, counter: pathlib.Path, seconds: int) -> None:
    length, bytes_before = source.number("HLEN", "users"), int(counter.read_text())
    lags = []
    for added in range(1, seconds + 1):
        source.ask("HSET", "users", f"new:{added}", "profile")
        acknowledged = time.monotonic()
        while (there := copy.number("HLEN", "users")) != length + added:
            if there < length + added - 1 or time.monotonic() > acknowledged + PATIENCE:
                sys.exit(f"the copy has {there} of {length + added} fields")
            time.sleep(POLL)
        lags.append(time.monotonic() - acknowledged)
        time.sleep(max(0, 1 - lags[-1]))
    sent = int(counter.read_text()) - bytes_before
    print(f"bytes to the target: {bytes_before} for the first copy, and {sent // seconds} for each HSET")
    print(f"from an HSET to its field in the copy: median {statistics.median(lags):.2f} s, at most {max(lags):.2f} s")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["fill", addr, count]:
            fill(Redis.at(addr), int(count))
        case ["change", addr, copy_addr, path, count]:
            change(Redis.at(addr), Redis.at(copy_addr), pathlib.Path(path), int(count))
        case _:
            sys.exit(__doc__)
