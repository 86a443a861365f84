"""The load of `eviction.sh`.

    eviction.py KEYS VALUE_BYTES DIRECTORY

The directory has the nodes' outputs and Redis' socket. Both stores get the same reads.
"""

import io
import itertools
import pathlib
import random
import re
import socket
import sys
import time

Port = io.BufferedRWPair

keys, value_bytes, directory = int(sys.argv[1]), int(sys.argv[2]), pathlib.Path(sys.argv[3])
VALUE = b"v" * value_bytes
PIPELINE = max(1, min(100, keys // 20))
POPULATION = range(20 * keys)
WEIGHTS = list(itertools.accumulate((rank + 1) ** -0.99 for rank in POPULATION))


def reply(port: Port) -> bytes | None:
    line = port.readline()
    if line[:1] in (b"", b"-"):
        sys.exit(f"a command has failed: {line!r}")
    if line[:1] != b"$":
        return line[1:-2]
    return None if line == b"$-1\r\n" else port.read(int(line[1:]) + 2)


def ask(port: Port, lines: list[bytes]) -> list[bytes | None]:
    port.write(b"".join(line + b"\r\n" for line in lines))
    port.flush()
    return [reply(port) for _ in lines]


def info(port: Port, field: bytes) -> int:
    return int(re.findall(rb"\n%s:(\d+)" % field, ask(port, [b"INFO memory"])[0] or b"")[0])


def size(port: Port) -> int:
    return int(ask(port, [b"DBSIZE"])[0] or b"")


def load(ports: list[Port], held: int = 0) -> tuple[float, int, int]:
    """Returns the hit rate, the most memory, and the mean number of keys. Redis is steered to hold `held` keys."""
    draw, hits, reads, written, most = random.Random(1), 0, 0, 0, 0
    sizes: list[int] = []
    turns = itertools.cycle(ports)
    while written <= 10 * keys:
        port = next(turns)
        if held:
            room = (held - size(port)) * (value_bytes + 80)
            ask(port, [b"CONFIG SET maxmemory %d" % (info(port, b"used_memory") + room)])
        names = [b"key:%08d" % rank for rank in draw.choices(POPULATION, cum_weights=WEIGHTS, k=PIPELINE)]
        values = ask(port, [b"GET " + name for name in names])
        missed = [name for name, found in zip(names, values, strict=True) if found is None]
        ask(port, [b"SET %s %s" % (name, VALUE) for name in missed])
        written, most = written + len(missed), max(most, info(port, b"used_memory"))
        if written > 2 * keys:
            hits, reads = hits + len(names) - len(missed), reads + len(names)
        if written > (2 + len(sizes)) * keys:
            sizes.append(size(port))
    return 100 * hits / reads, most, sum(sizes) // len(sizes)


def connect_redis() -> Port:
    link = socket.socket(socket.AF_UNIX)
    link.connect(str(directory / "redis.sock"))
    return link.makefile("rwb")


outputs = [out.read_text() for out in directory.glob("node-*.out")]
addresses = [re.findall(r"Redis protocol at (.*):(\d+)", output)[0] for output in outputs]
nodes = [socket.create_connection(address).makefile("rwb") for address in addresses]
rate, most, held = load(nodes)
percent = 100 * most / info(nodes[0], b"maxmemory")
print(f"GTStore  hits {rate:.1f} %  keys {held}  largest size {percent:.1f} % of the bound")
rate, _, held = load([connect_redis()], held)
print(f"Redis    hits {rate:.1f} %  keys {held}")
before, began = size(nodes[0]), time.monotonic()
ask(nodes[0], [b"FLUSHDB"])
print(f"FLUSHDB of {before} keys: {1000 * (time.monotonic() - began):.0f} ms, and {size(nodes[1])} are left")
