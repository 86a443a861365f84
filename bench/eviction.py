"""The load of `eviction.sh`.

    eviction.py KEYS VALUE_BYTES DIRECTORY

The directory has the nodes' outputs and Redis' socket. Both stores get the same reads.
"""

import itertools
import pathlib
import random
import re
import socket
import sys
import time

from resp import Redis

keys, value_bytes, directory = int(sys.argv[1]), int(sys.argv[2]), pathlib.Path(sys.argv[3])
VALUE = "v" * value_bytes
PIPELINE = max(1, min(100, keys // 20))
POPULATION = range(20 * keys)
WEIGHTS = list(itertools.accumulate((rank + 1) ** -0.99 for rank in POPULATION))


def info(port: Redis, field: str) -> int:
    return int(re.findall(rf"\n{field}:(\d+)", port.ask("INFO", "memory") or "")[0])


def size(port: Redis) -> int:
    return port.number("DBSIZE")


def load(ports: list[Redis], held: int = 0) -> tuple[float, int, int]:
    """Returns the hit rate, the most memory, and the mean number of keys. Redis is steered to hold `held` keys."""
    draw, hits, reads, written, most = random.Random(1), 0, 0, 0, 0
    sizes: list[int] = []
    turns = itertools.cycle(ports)
    while written <= 10 * keys:
        port = next(turns)
        if held:
            room = (held - size(port)) * (value_bytes + 80)
            port.ask("CONFIG", "SET", "maxmemory", str(info(port, "used_memory") + room))
        names = [f"key:{rank:08}" for rank in draw.choices(POPULATION, cum_weights=WEIGHTS, k=PIPELINE)]
        values = port.run(*(f"GET {name}" for name in names))
        missed = [name for name, found in zip(names, values, strict=True) if found is None]
        port.run(*(f"SET {name} {VALUE}" for name in missed))
        written, most = written + len(missed), max(most, info(port, "used_memory"))
        if written > 2 * keys:
            hits, reads = hits + len(names) - len(missed), reads + len(names)
        if written > (2 + len(sizes)) * keys:
            sizes.append(size(port))
    return 100 * hits / reads, most, sum(sizes) // len(sizes)


def connect_redis() -> Redis:
    link = socket.socket(socket.AF_UNIX)
    link.connect(str(directory / "redis.sock"))
    return Redis(link)


outputs = [out.read_text() for out in directory.glob("node-*.out")]
nodes = [Redis.at(re.findall(r"Redis protocol at (.*:\d+)", output)[0]) for output in outputs]
rate, most, held = load(nodes)
percent = 100 * most / info(nodes[0], "maxmemory")
print(f"GTStore  hits {rate:.1f} %  keys {held}  largest size {percent:.1f} % of the bound")
rate, _, held = load([connect_redis()], held)
print(f"Redis    hits {rate:.1f} %  keys {held}")
before, began = size(nodes[0]), time.monotonic()
nodes[0].ask("FLUSHDB")
print(f"FLUSHDB of {before} keys: {1000 * (time.monotonic() - began):.0f} ms, and {size(nodes[1])} are left")
