"""Transfers in transactions. Each also counts up its teller's key, so the counts in a read fix every balance.

A transfer is conditional on that count. So it can be repeated after an unknown outcome, and a late one does nothing.
"""

import json
from functools import partial
from typing import Any

from .clients import Client
from .cluster import Cluster
from .tally import Lost, Wrong
from .workload import Contents, Step, Watched, until_answered

ACCOUNTS = [f"account{number}" for number in range(12)]
TELLERS = [f"teller{number}" for number in range(3)]

# Balances and counts, by key. A missing key counts as 0.
Numbers = dict[str, int]


class Bank(Watched):
    def __init__(self, cluster: Cluster, seed: str) -> None:
        super().__init__(cluster, seed, "bank", "--strong")
        # For each teller and count, the sum of its transfers up to there. The last may be in flight.
        self.sums = {teller: [dict.fromkeys(ACCOUNTS, 0)] for teller in TELLERS}
        self.acknowledged = dict.fromkeys(TELLERS, 0)
        self.audited = dict.fromkeys(TELLERS, 0)
        self.values: dict[tuple[str, int], list[str]] = {}

    def steps(self) -> list[tuple[Step, float]]:
        return [(self.contents, 1), *((partial(self.transfer, teller), 2) for teller in TELLERS)]

    def floor(self) -> Numbers:
        """The counts that every later call must see."""
        return {teller: max(self.acknowledged[teller], self.audited[teller]) for teller in TELLERS}

    def transfer(self, teller: str, client: Client) -> None:
        (payer, payee), amount = client.random.sample(ACCOUNTS, 2), client.random.randint(1, 10**6)
        changes, sums, floor = {payer: -amount, payee: amount, teller: 1}, self.sums[teller], self.floor()
        count = floor[teller] = len(sums)
        sums.append({account: sums[-1][account] + changes.get(account, 0) for account in ACCOUNTS})
        transaction = {
            "compare": [{"key": teller, "number": count - 1}],
            "then": [{"op": "incr", "key": key, "by": by} for key, by in changes.items()],
            "else": [{"op": "get", "key": teller}],
        }
        answer, is_in_doubt = self.commit(client, transaction)
        found = self.numbers(answer)
        if found.get(teller, 0) < count:
            raise Lost(f"transfer {count} of {teller} finds {found}")
        if found[teller] > count or not (answer["succeeded"] or is_in_doubt):
            raise Wrong(f"transfer {count} of {teller} was applied twice, or although it failed: {answer}")
        self.acknowledged[teller] = count
        if answer["succeeded"]:
            possible = {(0, 0)}
            for other in TELLERS:
                parts = {(part[payer], part[payee]) for part in self.sums[other][floor[other] :]}
                possible = {(a + c, b + d) for a, b in possible for c, d in parts}
            if (found[payer], found[payee]) not in possible:
                raise Wrong(f"no order of the transfers since {floor} gives {found}")
        self.tally.count("progress")

    def commit(self, client: Client, transaction: object) -> tuple[Any, bool]:
        return until_answered(client, lambda: client.http("POST", "txn", body=json.dumps(transaction)).json())

    def numbers(self, answer: Any) -> Numbers:
        found = {}
        for row in answer["results"]:
            if row["status"] != 404:
                value = row["value"] if "value" in row else row["values"][0]["value"]
                self.check_event(row["key"], [value], int(row["version"]))
                found[row["key"]] = int(value)
        return found

    def audit(self, found: Numbers, floor: Numbers) -> None:
        """Checks all keys as of one instant, which was after `floor`."""
        if total := sum(found.get(account, 0) for account in ACCOUNTS):
            raise Wrong(f"the total is {total}: {found}")
        counts = {teller: found.get(teller, 0) for teller in TELLERS}
        if any(counts[teller] < floor[teller] for teller in TELLERS):
            raise Lost(f"the counts are {counts} after {floor}")
        if any(counts[teller] >= len(self.sums[teller]) for teller in TELLERS):
            raise Wrong(f"the counts {counts} include transfers that were not sent")
        for account in ACCOUNTS:
            expected = sum(self.sums[teller][count][account] for teller, count in counts.items())
            if found.get(account, 0) != expected:
                raise Wrong(f"{account} should have {expected}: {found}")

    def audit_copy(self, keyspace: str, floor: Numbers) -> None:
        records = map(json.loads, self.cluster.insist(f"export - -k {keyspace}").splitlines())
        self.audit({record["key"]: int(record["value"]) for record in records}, floor)

    def contents(self, client: Client) -> Contents:
        floor = self.floor()
        answer, _ = self.commit(client, {"then": [{"op": "get", "key": key} for key in ACCOUNTS + TELLERS]})
        found = self.numbers(answer)
        self.audit(found, floor)
        self.audited = {teller: found.get(teller, 0) for teller in TELLERS}
        return {key: [str(number)] for key, number in found.items()}

    def check_event(self, key: str, values: list[str], version: int) -> None:
        if (known := self.values.setdefault((key, version), values)) != values:
            raise Wrong(f"version {version} of {key} is both {known} and {values}")

    def settle(self, client: Client) -> None:
        self.contents(client)
