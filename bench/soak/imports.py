"""Each round imports new values for the same keys, under its faults, into a strong and an eventual keyspace."""

import json
from pathlib import Path

from .cluster import Cluster
from .tally import Lost, Tally
from .tasks import eventually
from .workload import CONFLICT

PREFIX = "stock:"
# Enough for several requests of many keys to each node.
RECORDS = 2000


class Imports:
    def __init__(self, cluster: Cluster, strong_keyspace: str) -> None:
        self.cluster, self.tally = cluster, Tally("imports")
        cluster.insist("keyspace create imported", CONFLICT)
        self.keyspaces = strong_keyspace, "imported"
        self.records: dict[str, str] = {}

    def run(self, mark: int) -> None:
        self.records = {f"{PREFIX}{number}": f"{number}:{mark}" for number in range(RECORDS)}
        lines = (json.dumps({"key": key, "value": value}) + "\n" for key, value in self.records.items())
        Path("stock.jsonl").write_text("".join(lines))
        for keyspace in self.keyspaces:
            self.cluster.insist(f"import stock.jsonl -k {keyspace}")
            self.tally.count("answered")

    def differing(self, keyspace: str) -> list[str]:
        lines = self.cluster.insist(f"export - -k {keyspace} --prefix {PREFIX}").splitlines()
        found = {record["key"]: record["value"] for record in map(json.loads, lines)}
        return [key for key in found | self.records if found.get(key) != self.records.get(key)]

    def settle(self) -> None:
        strong, eventual = self.keyspaces
        # A fallback may still hold a write for its owner.
        eventually(lambda: not self.differing(eventual))
        for keyspace in strong, eventual:
            if keys := self.differing(keyspace):
                self.tally.record(Lost(f"{len(keys)} keys are not as imported, such as {keys[:5]}"), keyspace)
