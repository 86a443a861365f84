"""Sends pipelines of Redis commands over many connections, and prints operations a second and a pipeline's p50 in µs.

Unlike redis-benchmark it can end each pipeline with WAIT, and it fails on an error reply. Each connection has one
pipeline in flight. All requests are encoded beforehand, and replies are only counted, so that the client stays light.
"""

import argparse
import random
import socket
import statistics
import time
from collections.abc import Callable

VALUE, JOB = "v" * 16, "j" * 200

# For each test: the commands of one operation, given a source of random names, and the lines of their replies.
TESTS: dict[str, tuple[Callable[[Callable[[], str]], list[str]], int]] = {
    "set": (lambda name: [f"SET key:{name()} {VALUE}"], 1),
    "get": (lambda name: [f"GET key:{name()}"], 2),
    "incr": (lambda name: [f"INCR counter:{name()}"], 1),
    "mset": (lambda name: ["MSET" + "".join(f" key:{name()} {VALUE}" for _ in range(10))], 1),
    "hset": (lambda name: [f"HSET hash element:{name()} {random.randrange(10**16):016}"], 1),
    "zadd": (lambda name: [f"ZADD sorted {random.randrange(10**6)} element:{name()}"], 1),
    "job": (lambda _: [f"LPUSH queue {JOB}", "LMOVE queue working RIGHT LEFT", "LPOP working"], 5),
}


def encode(command: str) -> str:
    words = command.split()
    return f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)


def await_replies(connection: socket.socket, lines: int) -> None:
    replies = b""
    while replies.count(b"\n") < lines:
        piece = connection.recv(65536)
        replies += piece
        # No value has a minus sign, so this finds errors and missing keys.
        if not piece or b"-" in piece:
            raise SystemExit(f"unexpected replies: {replies[-200:]!r}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("port", type=int)
    parser.add_argument("test", choices=TESTS)
    parser.add_argument("operations", type=int)
    parser.add_argument("--connections", type=int, default=48)
    parser.add_argument("--pipeline", type=int, default=16, help="operations in each")
    parser.add_argument("--names", type=int, default=100_000, help="keys, or elements of the one collection")
    parser.add_argument("--in-order", action="store_true", help="take the names one after the other, to fill all")
    parser.add_argument("--wait", action="store_true", help="end each pipeline of writes with WAIT 1 0")
    options = parser.parse_args()

    commands, lines = TESTS[options.test]
    waits = ["WAIT 1 0"] if options.wait and options.test != "get" else []
    lines = lines * options.pipeline + len(waits)
    numbers = iter(range(2**62))

    def name() -> str:
        return f"{next(numbers) % options.names if options.in_order else random.randrange(options.names):012}"

    def pipeline() -> bytes:
        return "".join(map(encode, [*(c for _ in range(options.pipeline) for c in commands(name)), *waits])).encode()

    requests = [pipeline() for _ in range(-(-options.operations // options.pipeline))]
    connections = [socket.create_connection(("127.0.0.1", options.port)) for _ in requests[: options.connections]]
    for connection in connections:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    began, sent_at, latencies = time.perf_counter(), [0.0] * len(connections), []
    for turn in range(len(requests) + len(connections)):
        at = turn % len(connections)
        if turn >= len(connections):
            await_replies(connections[at], lines)
            latencies.append(time.perf_counter() - sent_at[at])
        if turn < len(requests):
            sent_at[at] = time.perf_counter()
            connections[at].sendall(requests[turn])
    rate = len(requests) * options.pipeline / (time.perf_counter() - began)
    print(f"{rate:.0f} {statistics.median(latencies) * 1e6:.1f}")


main()
