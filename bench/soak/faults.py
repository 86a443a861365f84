"""The faults and operations of one round. Five threads run them side by side, so that they meet in ever new ways.

At most one node and one manager are away at a time. The manual then allows no loss, and promises service.
"""

import json
import random
import time
from collections import Counter
from functools import partial

from .bank import Bank
from .cluster import Cluster
from .containers import Server
from .tally import Tally, Wrong
from .tasks import note, spawn, wait_for
from .workload import CONFLICT

# How each begins and ends.
OUTAGES = {
    "killed": (Server.kill, Server.start),
    "paused": (Server.pause, Server.resume),
    "cut off": (Server.cut_off, Server.reconnect),
}
# The exit codes for an unknown keyspace and an unknown certificate.
USAGE, NOT_FOUND = 2, 3


class Round:
    def __init__(self, cluster: Cluster, bank: Bank, tallies: list[Tally], counts: Counter[str], seconds: float):
        self.cluster, self.bank, self.tallies, self.counts, self.seconds = cluster, bank, tallies, counts, seconds
        self.leaver = next(node for node in cluster.nodes if node not in cluster.lasting)
        self.backup_floor = bank.floor()

    def run(self, seed: str) -> None:
        lanes = [self.strike_nodes, self.strike_managers, self.replace_node, self.renew, self.back_up]
        threads = [spawn(partial(lane, random.Random(f"{seed} {lane.__name__}"))) for lane in lanes]
        time.sleep(self.seconds)
        for thread in threads:
            thread.join()
        self.leaver.remove()
        self.cluster.await_health()
        self.restore()

    def count(self, kind: str, subject: str = "") -> None:
        self.counts[kind] += 1
        note(f"== {kind} {subject}")

    def rest(self, dice: random.Random, share_max: float) -> None:
        time.sleep(dice.uniform(0, share_max * self.seconds))

    def strike(self, role: str, kind: str, server: Server, dice: random.Random) -> None:
        """The outage lasts until every workload has made progress in it."""
        begin, end = OUTAGES[kind]
        begin(server)
        self.count(f"{role} {kind}", server.name)
        self.rest(dice, 0.15)
        marks = [(tally, tally.counts["progress"]) for tally in self.tallies]
        for tally, mark in marks:
            wait_for(f"progress of {tally.name} while {server.name} is {kind}", partial(tally.has_passed, mark))
        if role == "manager":
            self.cluster.insist("keyspace set default --r 2")
        end(server)
        note(f"== {server.name} is back")

    def strike_nodes(self, dice: random.Random) -> None:
        for kind in dice.sample(list(OUTAGES), len(OUTAGES)):
            self.rest(dice, 0.2)
            # A node that has left cannot start again.
            spared = [*self.cluster.lasting, self.leaver] if kind == "killed" else []
            self.strike("node", kind, dice.choice([node for node in self.cluster.nodes if node not in spared]), dice)

    def strike_managers(self, dice: random.Random) -> None:
        for kind in dice.sample(list(OUTAGES), len(OUTAGES)):
            self.rest(dice, 0.2)
            victim = self.cluster.acting()
            if kind == "killed" and victim in self.cluster.lasting:
                victim = self.cluster.managers[-1]
            self.strike("manager", kind, victim, dice)

    def replace_node(self, dice: random.Random) -> None:
        cluster, joiner, leaver = self.cluster, self.cluster.new_node(), self.leaver
        self.rest(dice, 0.3)
        cluster.start_node(joiner)
        wait_for(f"{joiner.name} to be ready", lambda: joiner.logged(" ready on "))
        cluster.nodes = [*cluster.nodes, joiner]
        wait_for(f"{joiner.name} to get its share", lambda: cluster.state_of(joiner) == "normal")
        self.count("node joined", joiner.name)
        self.rest(dice, 0.2)
        line = f"cluster leave {leaver.peer_host}:7401 --apply"
        wait_for(line, lambda: cluster.run(line).returncode == 0 or cluster.state_of(leaver) != "normal")
        wait_for(f"{leaver.name} to leave", leaver.has_left)
        cluster.nodes = [node for node in cluster.nodes if node is not leaver]
        leaver.kill()
        cluster.insist(f"certs revoke {leaver.peer_host}", NOT_FOUND)
        self.count("node left", leaver.name)

    def renew(self, dice: random.Random) -> None:
        self.rest(dice, 0.8)
        servers = [server for server in self.cluster.managers + self.cluster.nodes if server is not self.leaver]
        old = {path: path.read_text() for path in (server.directory / "tls/cert.pem" for server in servers)}
        self.cluster.insist("certs renew")
        wait_for("new certificates on all servers", lambda: all(path.read_text() != old[path] for path in old))
        self.count("certificates renewed")

    def back_up(self, dice: random.Random) -> None:
        self.rest(dice, 0.8)
        self.backup_floor = self.bank.floor()
        self.cluster.insist("backup create backups --users")
        self.cluster.once("backup prune backups --keep 3")
        self.cluster.once("backup verify backups")
        self.count("backup verified")

    def restore(self) -> None:
        self.cluster.insist("backup restore backups -k bank --as restored", CONFLICT)
        records = map(json.loads, self.cluster.insist("export - -k restored").splitlines())
        try:
            self.bank.audit({record["key"]: int(record["value"]) for record in records}, self.backup_floor)
        except Wrong as verdict:
            self.bank.tally.record(verdict, "the restored backup")
        self.cluster.insist("keyspace delete restored --yes", USAGE)
        self.count("bank restored")
