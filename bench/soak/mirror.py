"""A mirror of the bank, into another keyspace of the same cluster. It runs through a round, and is then promoted."""

import os
import subprocess
from pathlib import Path

from .bank import Bank
from .cluster import ADMIN_TLS, Cluster
from .tally import Tally, Wrong
from .tasks import Broken, wait_for
from .workload import CONFLICT, USAGE

COPY = "standby"
LOG = Path("mirror.log")


class Mirror:
    def __init__(self, cluster: Cluster, bank: Bank) -> None:
        self.cluster, self.bank, self.tally = cluster, bank, Tally("mirror")

    def start(self) -> None:
        """In a container, so that it is removed with the servers however the run ends."""
        cluster, peers = self.cluster, self.cluster.networks[0]
        line = (
            f"docker run --rm --label {cluster.label} --no-healthcheck --user {os.getuid()}:{os.getgid()}"
            f" --network {peers.name} --ip {peers.subnet[-2]} --volume {Path(ADMIN_TLS).resolve()}:/tls:ro"
            f" {cluster.label} gtstore mirror -k bank --as {COPY}"
            f" --manager {cluster.group} --tls /tls --to {cluster.group} --to-tls /tls"
        )
        with LOG.open("w") as log:
            self.process = subprocess.Popen(line.split(), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_for("the mirror's first copy", lambda: self.is_running() and "caught up" in LOG.read_text())

    def is_running(self) -> bool:
        if self.process.poll() is not None:
            raise Broken(f"the mirror has ended with code {self.process.returncode}: {LOG.read_text()[-2000:]}")
        return True

    def settle(self) -> None:
        """The bank rests, so the promoted copy must have every transfer."""
        self.is_running()
        floor, promotion = self.bank.floor(), self.cluster.ask(f"mirror promote -k {COPY}")
        wait_for("the mirror to end", lambda: self.process.poll() is not None)
        try:
            if not promotion["caught_up"] or self.process.returncode != CONFLICT:
                raise Wrong(f"the mirror ends with code {self.process.returncode} after the promotion {promotion}")
            self.bank.audit_copy(COPY, floor)
            self.tally.count("answered")
        except Wrong as verdict:
            self.tally.record(verdict, "the promoted copy")
        self.cluster.insist(f"keyspace delete {COPY} --yes", USAGE)
        self.cluster.insist(f"del {COPY} -k mirrors")
