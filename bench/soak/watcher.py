"""A watch of a workload's keyspace for the whole run. After a break or a silence it resumes at any node."""

import http.client
import json
import time
from contextlib import suppress
from typing import Any

from .clients import TIMEOUT_SECONDS, Client, Unanswered, read_line
from .tally import Lost, Tally, Wrong
from .tasks import eventually
from .workload import Contents, Watched, judged


class Watcher:
    def __init__(self, workload: Watched) -> None:
        self.workload, self.tally = workload, Tally(f"watch of {workload.name}")
        self.position = "present"
        self.view: Contents = {}
        # The lowest version that each strong key may still show.
        self.versions: dict[str, int] = {}
        # Keys that have not come again since a reset.
        self.unconfirmed: set[str] = set()

    def run(self) -> None:
        client = self.workload.client(self.tally)
        while True:
            with judged(client), suppress(Unanswered, OSError, http.client.HTTPException):
                self.follow(client)
            client.close()
            time.sleep(0.2)

    def follow(self, client: Client) -> None:
        with client.call("watch", lambda: client.request("GET", "watch", f"prefix=&from={self.position}")) as stream:
            heard = time.monotonic()
            while time.monotonic() < heard + TIMEOUT_SECONDS:
                fields = {}
                while line := read_line(stream):
                    name, _, text = line.partition(": ")
                    fields[name] = text
                if "data" in fields:
                    heard, event = time.monotonic(), json.loads(fields["data"])
                    # A node that has left or is cut off ends the stream, and the watch resumes at another.
                    if event["event"] == "error" and event["code"] == "unavailable":
                        return
                    self.tally.count("answered")
                    self.apply(event)
                self.position = fields.get("id", self.position)

    def apply(self, event: Any) -> None:
        key = event.get("key")
        self.unconfirmed.discard(key)
        match event["event"]:
            case "put":
                values = sorted(sibling["value"] for sibling in event.get("siblings", [event]))
                version = int(event.get("version", 0))
                if version < self.versions.get(key, 0):
                    raise Wrong(f"{key[:20]} goes back to version {version}, below {self.versions[key]}")
                self.workload.check_event(key, values, version)
                self.view[key], self.versions[key] = values, version
                self.tally.count("progress")
            case "deleted":
                self.forget(key)
            case "reset":
                self.unconfirmed = set(self.view)
            case "synced":
                while self.unconfirmed:
                    self.forget(self.unconfirmed.pop())
            case _:
                raise Wrong(f"the event {event}")

    def forget(self, key: str) -> None:
        if self.view.pop(key, None) and self.versions[key]:
            self.versions[key] += 1

    def differences(self, client: Client) -> list[object]:
        stored, view = self.workload.contents(client), self.view.copy()
        return [(key[:20], view.get(key), stored.get(key)) for key in stored | view if view.get(key) != stored.get(key)]

    def settle(self, client: Client) -> None:
        if not eventually(lambda: not self.differences(client)):
            raise Lost(f"the watcher and the store go on differing: {self.differences(client)}")
