"""GTStore and Valkey with Sentinel, each on three hosts, behind the one interface that the faults use."""

import os
import re
import signal
import subprocess
from abc import ABC, abstractmethod
from collections import Counter
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from .clients import FAILURES, MASTER, connect, named_master
from .network import CLIENTS, Host, Network
from .processes import Process, output, require

PROGRAMS = Path(os.environ.get("GTSTORE_BIN", "target/release"))
PORT = 7379


class Store(ABC):
    name: str
    sentinel_port: int

    def __init__(self, network: Network, directory: Path) -> None:
        self.network, self.directory = network, directory
        directory.mkdir()
        self.hosts = [network.add_host() for _ in range(3)]
        self.sentinels = [f"{host.address}:{self.sentinel_port}" for host in self.hosts]
        self.addresses = [f"{host.address}:{PORT}" for host in self.hosts]
        self.servers: dict[Host, Process] = {}

    @abstractmethod
    def start(self, host: Host) -> None:
        """Starts those processes of a host that do not run."""

    @abstractmethod
    def is_well(self) -> bool:
        """Whether all three copies are in step, so that the store can take the next fault."""

    def processes(self, host: Host) -> list[Process]:
        return [self.servers[host]]

    def others(self, host: Host) -> list[Host]:
        return [other for other in self.hosts if other is not host]

    def votes(self) -> Counter[Host]:
        named = [named_master(sentinel) for sentinel in self.sentinels]
        return Counter(self.hosts[self.addresses.index(address)] for address in named if address)

    def agreed_master(self) -> Host | None:
        return next((host for host, count in self.votes().items() if count == len(self.hosts)), None)

    def master(self) -> Host:
        return require(self.agreed_master, f"the sentinels of {self.name} do not agree")

    def await_well(self) -> None:
        require(self.is_well, f"{self.name} is not well", step_s=0.2)

    def round_trip_ms(self) -> float:
        return self.hosts[0].round_trip_ms(self.hosts[1])


class GTStore(Store):
    """The nodes have their default settings. The manager runs beside the clients, and never fails."""

    name, sentinel_port = "GTStore", PORT
    MANAGER, HTTP_PORT = f"{CLIENTS}:7400", 8401

    def __init__(self, network: Network, directory: Path, durability: str) -> None:
        super().__init__(network, directory)
        self.durability = durability
        self.version = output(str(PROGRAMS / "gtstore-storage"), "--version").split()[1]
        self.returned_by: dict[Process, int] = {}
        words = ["--listen", self.MANAGER, "--open", "--http", "off", "--data-dir", str(directory / "manager")]
        self.manager = Process(directory / "manager.log", str(PROGRAMS / "gtstore-manager"), *words)
        for host in self.hosts:
            self.start(host)
        require(self.is_well, "GTStore does not start")

    def start(self, host: Host) -> None:
        self.servers[host] = Process(
            self.directory / f"{host.name}.log",
            *(*host.prefix, str(PROGRAMS / "gtstore-storage"), "--manager", self.MANAGER),
            *("--listen", f"{host.address}:7401", "--http", f"{host.address}:{self.HTTP_PORT}"),
            *("--redis", f"{host.address}:{PORT}", "--redis-durability", self.durability),
            *("--open", "--data-dir", str(self.directory / host.name)),
        )

    def is_well(self) -> bool:
        # The manager may not have noticed a short fault yet, so each node must also show that it serves.
        try:
            for address in self.addresses:
                with connect(address) as redis:
                    redis.ask("SET", "ready", "yes")
        except FAILURES:
            return False
        health = [str(PROGRAMS / "gtstore"), "-m", self.MANAGER, "health"]
        variables = {"GTSTORE_CONFIG": str(self.directory / "config")}
        return subprocess.run(health, capture_output=True, env=variables).returncode == 0

    def count_returned(self) -> int | None:
        """The popped elements that the nodes say they have returned. Call it before a node ends, too."""
        for host, server in self.servers.items():
            try:
                connection = HTTPConnection(host.address, self.HTTP_PORT, timeout=2)
                connection.request("GET", "/metrics", headers={"Connection": "close"})
                metrics = connection.getresponse().read().decode()
            except (OSError, HTTPException):
                continue
            if counts := re.findall(r"^gtstore_redis_returned_elements_total\S* (\d+)", metrics, re.MULTILINE):
                self.returned_by[server] = sum(map(int, counts))
        return sum(self.returned_by.values()) if self.returned_by else None

    def stop(self) -> None:
        for process in self.manager, *self.servers.values():
            process.stop(signal.SIGKILL)


class Valkey(Store):
    """A master and two replicas, with a sentinel beside each. The settings favour safety and a quick failover."""

    sentinel_port = 26379
    # Without the `min-replicas` pair, a master that is cut off would acknowledge writes for as long as the cut lasts.
    SETTINGS = ["appendonly yes", "appendfsync everysec", "min-replicas-to-write 1", "min-replicas-max-lag 2"]
    # GTStore also suspects a silent node after about a second. A split vote is repeated after twice the timeout.
    SENTINEL_SETTINGS = {"down-after-milliseconds": 1000, "failover-timeout": 3000}

    def __init__(self, network: Network, directory: Path, program: str, durability: str) -> None:
        super().__init__(network, directory)
        self.program = program
        words = output(program, "--version").split()
        self.name, self.version = words[0], words[2].removeprefix("v=")
        self.settings = [line.replace("everysec", "always") if durability == "sync" else line for line in self.SETTINGS]
        self.watchers: dict[Host, Process] = {}
        for host in self.hosts:
            (directory / host.name).mkdir()
            lines = [f"port {self.sentinel_port}", f"sentinel monitor {MASTER} {self.hosts[0].address} {PORT} 2"]
            lines += [f"sentinel {name} {MASTER} {value}" for name, value in self.SENTINEL_SETTINGS.items()]
            self.write(host, "sentinel", lines)
            self.start_server(host, self.hosts[0])
        # A sentinel that starts before the replicas are there learns of them only ten seconds later.
        require(lambda: self.has_replicas(self.hosts[0]), f"{self.name} does not start")
        for host in self.hosts:
            self.start_sentinel(host)

    def write(self, host: Host, name: str, lines: list[str]) -> None:
        common = [f'dir "{self.directory / host.name}"', "protected-mode no"]
        (self.directory / host.name / f"{name}.conf").write_text("\n".join([*common, *lines, ""]))

    def launch(self, host: Host, name: str, *words: str) -> Process:
        file = self.directory / host.name / f"{name}.conf"
        return Process(self.directory / f"{host.name}-{name}.log", *host.prefix, self.program, str(file), *words)

    def start_server(self, host: Host, master: Host) -> None:
        role = [] if host is master else [f"replicaof {master.address} {PORT}"]
        self.write(host, "server", [f"port {PORT}", 'save ""', "repl-diskless-sync-delay 0", *self.settings, *role])
        self.servers[host] = self.launch(host, "server")

    def start_sentinel(self, host: Host) -> None:
        self.watchers[host] = self.launch(host, "sentinel", "--sentinel")

    def start(self, host: Host) -> None:
        """The server comes back as a replica of the present master, as a careful operator would start it."""
        votes = require(self.votes, f"no sentinel of {self.name} answers")
        self.start_server(host, votes.most_common(1)[0][0])
        if self.watchers[host].has_ended():
            self.start_sentinel(host)

    def processes(self, host: Host) -> list[Process]:
        return [self.servers[host], self.watchers[host]]

    def has_replicas(self, master: Host) -> bool:
        try:
            with connect(f"{master.address}:{PORT}") as redis:
                return (redis.ask("INFO", "replication") or "").count("state=online") == 2
        except FAILURES:
            return False

    def is_ready(self, sentinel: str) -> bool:
        """Whether a sentinel sees its peers, and two replicas that it could promote."""
        try:
            with connect(sentinel) as redis:
                # After its clock has been corrected, a sentinel takes no part in a failover for 30 seconds.
                if "sentinel_tilt:0" not in (redis.ask("INFO", "sentinel") or ""):
                    return False
                for kind in "sentinels", "replicas":
                    rows = [redis.elements(redis.reply(kind)) for _ in range(redis.number("SENTINEL", kind, MASTER))]
                    words = {word for row in rows for value in row for word in (value or "").split(",")}
                    # The first two are flags, and the last is a state of a replica's link.
                    if len(rows) != 2 or words & {"s_down", "disconnected", "err"}:
                        return False
        except FAILURES:
            return False
        return True

    def is_well(self) -> bool:
        master = self.agreed_master()
        return master is not None and self.has_replicas(master) and all(map(self.is_ready, self.sentinels))
