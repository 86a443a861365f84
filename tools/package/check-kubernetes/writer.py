#!/usr/bin/env python3
"""A light client of the Service, for check-kubernetes.sh.

    writer.py write ADDRESS NAME CA JOURNAL    writes until SIGTERM, and adds each acknowledged key to JOURNAL
    writer.py verify ADDRESS NAME CA JOURNAL   reads every key of JOURNAL back

NAME is the name that the certificates must have, and $GTSTORE_TOKEN the login. It writes to the keyspaces `default` and
`strong`, each through one lasting connection and through new ones. A write is retried once. The exit code is 1 if a
write has failed twice, or if a key is lost.
"""

import http.client
import os
import signal
import socket
import ssl
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

PORT = 8401
TIMEOUT_S = 10
WRITE_PAUSE_S = 0.2
RETRY_PAUSE_S = 1


class Client(http.client.HTTPConnection):
    """A connection to the Service's address that verifies its name. After a failure it connects anew."""

    def __init__(self, address: str, name: str, ca: str) -> None:
        super().__init__(name, PORT)
        self.address = address
        self.tls = ssl.create_default_context(cafile=ca)

    def connect(self) -> None:
        plain = socket.create_connection((self.address, PORT), TIMEOUT_S)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock = self.tls.wrap_socket(plain, server_hostname=self.host)

    def failure_of(self, method: str, keyspace: str, key: str) -> str | None:
        """Puts a key with itself as its value, or checks that it has that value. Returns what went wrong."""
        login = {"Authorization": f"Bearer {os.environ['GTSTORE_TOKEN']}"}
        try:
            self.request(method, f"/v1/kv/{key}?keyspace={keyspace}", key if method == "PUT" else None, login)
            response = self.getresponse()
            body = response.read().decode(errors="replace")
            if response.status == 200 and (method == "PUT" or body == key):
                return None
            failure = f"{response.status} {body.strip()}"
        except (OSError, http.client.HTTPException) as error:
            failure = repr(error)
        self.close()
        return failure


@dataclass
class Counts:
    acknowledged: int = 0
    retried: int = 0
    failed: int = 0
    slowest_s: float = 0


def keep_writing(client: Client, keyspace: str, is_lasting: bool, journal: str, stop: threading.Event) -> Counts:
    counts = Counts()
    while not stop.wait(WRITE_PAUSE_S):
        key, began = os.urandom(8).hex(), time.monotonic()
        if failure := client.failure_of("PUT", keyspace, key):
            print(f"{time.strftime('%T')} retrying a write to {keyspace}: {failure}", flush=True)
            counts.retried += 1
            time.sleep(RETRY_PAUSE_S)
            failure = client.failure_of("PUT", keyspace, key)
        counts.slowest_s = max(counts.slowest_s, time.monotonic() - began)
        if failure:
            print(f"{time.strftime('%T')} FAILED to write to {keyspace}: {failure}", flush=True)
            counts.failed += 1
        else:
            counts.acknowledged += 1
            with open(journal, "a") as file:
                file.write(f"{keyspace} {key}\n")
        if not is_lasting:
            client.close()
    return counts


def write(service: list[str], journal: str) -> bool:
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    signal.signal(signal.SIGINT, lambda *_: stop.set())
    with ThreadPoolExecutor(4) as pool:
        writers = [
            pool.submit(keep_writing, Client(*service), keyspace, is_lasting, journal, stop)
            for keyspace in ("default", "strong")
            for is_lasting in (True, False)
        ]
        counts = [writer.result() for writer in writers]
    failed = sum(each.failed for each in counts)
    print(
        f"{sum(each.acknowledged for each in counts)} writes acknowledged, "
        f"{sum(each.retried for each in counts)} retried, {failed} failed; "
        f"the slowest took {max(each.slowest_s for each in counts):.1f} s"
    )
    return failed == 0 and all(each.acknowledged for each in counts)


def verify(service: list[str], journal: str) -> bool:
    client, lost = Client(*service), 0
    with open(journal) as file:
        written = [line.split() for line in file]
    for keyspace, key in written:
        if client.failure_of("GET", keyspace, key) and (failure := client.failure_of("GET", keyspace, key)):
            print(f"LOST {key} of {keyspace}: {failure}")
            lost += 1
    print(f"{lost} of {len(written)} acknowledged writes are lost")
    return lost == 0 and len(written) > 0


if __name__ == "__main__":
    if len(sys.argv) != 6 or sys.argv[1] not in ("write", "verify"):
        sys.exit(__doc__)
    action = write if sys.argv[1] == "write" else verify
    sys.exit(0 if action(sys.argv[2:5], sys.argv[5]) else 1)
