#!/usr/bin/env python3
"""Counts the round trips between nodes that a Redis client waits for, which loopback hides.

    bench/round-trips.py [--rtt-ms 200] [--tries 3] [--only REGEX] [--programs DIR]

Three nodes reach each other through proxies that delay all bytes. A count is the fastest try with the delay, less the
fastest without it, divided by the delay. So it needs no optimised build and no idle machine.
"""

import argparse
import asyncio
import contextlib
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial

sys.dont_write_bytecode = True
from resp import Redis, Refused  # noqa: E402

from ports import reserve_port  # noqa: E402

# The longest wait for the cluster to start, or for a reply.
PATIENCE_SECONDS = 120
# A try at the node with this address. It returns its seconds.
Try = Callable[[str], float]


class Network:
    """Proxies on a thread of their own, which hold all bytes for `one_way` seconds."""

    def __init__(self) -> None:
        self.one_way, self.loop = 0.0, asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def front(self, port: int) -> int:
        """Returns the port of a new proxy for this port."""
        serving = asyncio.start_server(partial(self.connect, port), "127.0.0.1", 0)
        return int(asyncio.run_coroutine_threadsafe(serving, self.loop).result().sockets[0].getsockname()[1])

    async def connect(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port)
            await asyncio.gather(self.carry(reader, far_writer), self.carry(far_reader, writer))

    async def carry(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        held: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

        async def deliver() -> None:
            with contextlib.closing(target):
                while (next_up := await held.get())[1] and not target.is_closing():
                    await asyncio.sleep(next_up[0] - time.monotonic())
                    target.write(next_up[1])

        delivering = asyncio.create_task(deliver())
        with contextlib.suppress(OSError):
            while data := await source.read(1 << 20):
                held.put_nowait((time.monotonic() + self.one_way, data))
        held.put_nowait((0, b""))
        await delivering


@contextlib.contextmanager
def cluster(programs: str, network: Network) -> Iterator[list[str]]:
    """Runs a manager and three nodes, and gives the nodes' Redis addresses."""
    with contextlib.ExitStack() as stack:
        directory, manager = stack.enter_context(tempfile.TemporaryDirectory()), f"127.0.0.1:{reserve_port()}"

        def start(program: str, name: str, *flags: str) -> None:
            words = [f"{programs}/{program}", "--http", "off", "--data-dir", f"{directory}/{name}", *flags]
            process = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            stack.callback(process.wait)
            stack.callback(process.kill)

        start("gtstore-manager", "manager", "--listen", manager)
        addresses = [f"127.0.0.1:{reserve_port()}" for _ in range(3)]
        for number, address in enumerate(addresses):
            port = reserve_port()
            places = ["--listen", f"127.0.0.1:{port}", "--advertise", f"127.0.0.1:{network.front(port)}"]
            # The time of a sync varies, and would blur the count of round trips.
            redis = ["--redis", address, "--redis-durability", "os"]
            start("gtstore-storage", f"node{number}", "--manager", manager, *redis, *places)
        yield addresses


def master(address: str, *first: str) -> str:
    """Waits until the command `first` succeeds, and returns the address of the leader of database 0."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, Refused), Redis.at(address, PATIENCE_SECONDS) as redis:
            redis.ask(*first)
            host, port = redis.elements(redis.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"))
            return f"{host}:{port}"
        time.sleep(0.2)
    raise SystemExit("the cluster does not serve")


def send(redis: Redis, pipeline: list[str]) -> None:
    words = (command.split() for command in pipeline)
    text = "".join(f"*{len(each)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in each) for each in words)
    redis.socket.sendall(text.encode())


def skip_reply(redis: Redis) -> None:
    """Reads a whole reply, with its elements."""
    is_array = redis.replies.peek(1)[:1] == b"*"
    length = redis.reply("a command")
    for _ in range(int(length or 0) if is_array else 0):
        skip_reply(redis)


def exchange(redis: Redis, pipeline: list[str]) -> None:
    send(redis, pipeline)
    for _ in pipeline:
        skip_reply(redis)


def dialogue(*pipelines: list[str], before: tuple[str, ...] = ()) -> Try:
    """Sends each pipeline when the last is answered, on a new connection. The commands `before` are not timed."""

    def attempt(address: str) -> float:
        with Redis.at(address, PATIENCE_SECONDS) as redis:
            exchange(redis, list(before))
            began = time.monotonic()
            for pipeline in pipelines:
                exchange(redis, pipeline)
            return time.monotonic() - began

    return attempt


def hand_off(network: Network, wait: str, push: list[str]) -> Try:
    """From a push until a worker that is blocked at the same node has its job."""

    def attempt(address: str) -> float:
        with Redis.at(address, PATIENCE_SECONDS) as worker, Redis.at(address, PATIENCE_SECONDS) as producer:
            send(worker, [wait])
            # The worker has found nothing by then, and its first poll is not due yet.
            time.sleep(0.2 + 6 * network.one_way)
            began = time.monotonic()
            send(producer, push)
            skip_reply(worker)
            seconds = time.monotonic() - began
            for _ in push:
                skip_reply(producer)
            return seconds

    return attempt


def workloads(network: Network) -> dict[str, Try]:
    multi = ["MULTI", "SADD queues default", "LPUSH filled job", "EXEC"]
    read_group = "XREADGROUP GROUP workers one BLOCK 0 STREAMS stream >"
    return {
        "GET": dialogue(["GET key:0"]),
        "SET": dialogue(["SET key:0 v"]),
        "WATCH, then GET, then MULTI": dialogue(["WATCH key:0"], ["GET key:0"], ["MULTI", "SET key:0 v", "EXEC"]),
        "A pipeline of 200 GETs": dialogue([f"GET key:{n}" for n in range(200)]),
        "A pipeline of 20 MULTIs": dialogue(multi * 20),
        "A PUBLISH that has receivers": dialogue(["PUBLISH heard m"]),
        "SUBSCRIBE to a channel that has receivers": dialogue(["SUBSCRIBE heard"]),
        "A pipeline of 20 SETs, each with a PUBLISH": dialogue(["SET key:0 v", "PUBLISH heard m"] * 20),
        "A pipeline of 5,000 SETs": dialogue([f"SET key:{n} v" for n in range(5000)]),
        "A job of a backlog, with BRPOP": dialogue(["BRPOP backlog 0"], before=("LPUSH backlog job",)),
        "A job, from LPUSH to a blocked BRPOP": hand_off(network, "BRPOP queue 0", ["LPUSH queue job"]),
        "A job, from XADD to a blocked XREADGROUP": hand_off(network, read_group, ["XADD stream * job 1"]),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rtt-ms", type=float, default=200, help="the delay of one round trip")
    parser.add_argument("--tries", type=int, default=3)
    parser.add_argument("--only", default="", help="a regular expression for the names of workloads")
    parser.add_argument("--programs", default=os.environ.get("GTSTORE_BIN", "target/release"))
    args, network = parser.parse_args(), Network()

    chosen = {name: attempt for name, attempt in workloads(network).items() if re.search(args.only, name)}
    # The delay is there from the start. A link would take one that begins later for a queue, and send less at a time.
    network.one_way = args.rtt_ms / 2000
    with cluster(args.programs, network) as addresses:
        # This has a leader elected in every sector.
        master(addresses[0], "MSET", *(word for n in range(5000) for word in (f"key:{n}", "v")))

        def fastest(attempt: Try, is_at_leader: bool) -> float:
            seconds = []
            for _ in range(args.tries):
                # On a busy machine the leader may change.
                leader = master(addresses[0], "PING")
                seconds.append(attempt(next(it for it in addresses if (it == leader) == is_at_leader)))
            return min(seconds)

        def measure() -> list[list[float]]:
            return [[fastest(attempt, True), fastest(attempt, False)] for attempt in chosen.values()]

        with contextlib.ExitStack() as stack:
            subscribers = [stack.enter_context(Redis.at(address, PATIENCE_SECONDS)) for address in addresses]
            subscribers[0].ask("XGROUP", "CREATE", "stream", "workers", "$", "MKSTREAM")
            for subscriber in subscribers:
                exchange(subscriber, ["SUBSCRIBE heard"])
            delayed = measure()
            network.one_way = 0
            direct = measure()
    print("| Round trips | At the leader | At another node |\n|---|---|---|")
    for name, fars, nears in zip(chosen, delayed, direct, strict=True):
        counts = (max(0, far - near) * 1000 / args.rtt_ms for far, near in zip(fars, nears, strict=True))
        print(f"| {name} |", *(f"{count:.1f} |" for count in counts))


if __name__ == "__main__":
    main()
