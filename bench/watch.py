#!/usr/bin/env python3
"""The clients of bench/watch.sh and bench/mirror.sh.

  watch.py latency GTSTORE_HTTP ETCD_HTTP ROUNDS PUTS   the time from a put's acknowledgement to its event
  watch.py link FILE DELAY_MS                            a far link: see bench/mirror.sh
"""

import asyncio
import base64
import http.client
import json
import os
import pathlib
import re
import statistics
import sys
import threading
import time
from collections.abc import Callable

# The pause between two puts, in seconds.
GAP = 0.002


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def request(connection: http.client.HTTPConnection, method: str, path: str, body: str) -> http.client.HTTPResponse:
    connection.request(method, path, body)
    response = connection.getresponse()
    if response.status >= 300:
        sys.exit(f"{method} {path}: {response.status} {response.read()!r}")
    return response


class Store:
    """A writer and a watcher of one store, on a connection each."""

    def __init__(self, addr: str, keyspace: str) -> None:
        self.keyspace, self.writer = keyspace, http.client.HTTPConnection(addr)
        self.heard: dict[str, float] = {}
        watcher = http.client.HTTPConnection(addr)
        if keyspace == "etcd":
            watched = {"create_request": {"key": encoded("k"), "range_end": encoded("l")}}
            stream = request(watcher, "POST", "/v3/watch", json.dumps(watched))
        else:
            stream = request(watcher, "GET", f"/v1/watch?prefix=k&from=changes&keyspace={keyspace}", "")
        while not re.search(b"created|synced", stream.readline()):
            pass
        threading.Thread(target=self.listen, args=(stream.readline,), daemon=True).start()

    def listen(self, next_line: Callable[[], bytes]) -> None:
        while line := next_line():
            now = time.monotonic()
            if line.startswith(b"data: "):
                self.heard.setdefault(json.loads(line[6:]).get("key", ""), now)
            elif line.startswith(b"{"):
                for event in json.loads(line).get("result", {}).get("events", []):
                    self.heard.setdefault(base64.b64decode(event["kv"]["key"]).decode(), now)

    def put(self, key: str) -> tuple[float, float]:
        """When the put was sent, and when it was acknowledged."""
        time.sleep(GAP)
        sent, value = time.monotonic(), "v" * 100
        if self.keyspace == "etcd":
            body = json.dumps({"key": encoded(key), "value": encoded(value)})
            request(self.writer, "POST", "/v3/kv/put", body).read()
        else:
            request(self.writer, "PUT", f"/v1/kv/{key}?keyspace={self.keyspace}", value).read()
        return sent, time.monotonic()


def latency(gtstore: str, etcd: str, rounds: int, puts: int) -> None:
    stores = [Store(gtstore, "strong"), Store(gtstore, "eventual"), Store(etcd, "etcd")]
    times: list[dict[str, tuple[float, float]]] = [{} for _ in stores]
    for number in range(rounds):
        for store, of_store in zip(stores, times, strict=True):
            of_store.update((key, store.put(key)) for key in (f"k{number}-{at}" for at in range(puts)))
    time.sleep(1)
    print("ms to the event  from the acknowledgement: p50, p99  from the request: p50, p99")
    for store, of_store in zip(stores, times, strict=True):
        if missing := of_store.keys() - store.heard.keys():
            sys.exit(f"{store.keyspace}: {len(missing)} events have not come")
        cells = []
        for end in (1, 0):
            cuts = statistics.quantiles([max(0, store.heard[key] - at[end]) for key, at in of_store.items()], n=100)
            cells += [cuts[49] * 1000, cuts[98] * 1000]
        print(f"{store.keyspace:<10}", *(f"{cell:16.2f}" for cell in cells))


async def carry(
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
    delay: float,
    cut: pathlib.Path,
    count: Callable[[int], None],
) -> None:
    """Passes bytes on, each after the delay, until the link is cut."""
    loop = asyncio.get_running_loop()
    try:
        while (data := await reader.read(1 << 16)) and not cut.exists():
            loop.call_later(delay, writer.write, data)
            count(len(data))
    except OSError:
        pass
    while cut.exists():
        await asyncio.sleep(0.1)
    loop.call_later(delay, writer.close)


async def link(file: pathlib.Path, delay: float) -> None:
    """Leads to the address in a file. While FILE.cut exists, it swallows all bytes. FILE.bytes counts those sent."""
    cut, counter = file.with_suffix(".cut"), os.open(file.with_suffix(".bytes"), os.O_WRONLY | os.O_CREAT)
    sent = 0

    def count(more: int) -> None:
        nonlocal sent
        sent += more
        os.pwrite(counter, b"%20d" % sent, 0)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        host, port = file.read_text().strip().split(":")
        far_reader, far_writer = await asyncio.open_connection(host, int(port))
        there = carry(reader, far_writer, delay, cut, count)
        await asyncio.gather(there, carry(far_reader, writer, delay, cut, lambda _: None))

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    print(f"listening on 127.0.0.1:{server.sockets[0].getsockname()[1]}", flush=True)
    await server.serve_forever()


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["latency", gtstore_addr, etcd_addr, round_count, put_count]:
            latency(gtstore_addr, etcd_addr, int(round_count), int(put_count))
        case ["link", path, delay_ms]:
            asyncio.run(link(pathlib.Path(path), float(delay_ms) / 1000))
        case _:
            sys.exit(__doc__)
