"""The servers of one store, and what a load costs them."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from resp import Refused

from ports import reserve_port

from .client import Client, Load
from .commands import Connection, Operation

# The longest wait for servers to start, or for a reply.
PATIENCE_SECONDS = 120
# The longest round that sends all its operations.
LOAD_SECONDS = 600

Process = subprocess.Popen[bytes]


@dataclass
class Cost:
    """What one operation of a load has cost."""

    load: Load
    cpu_seconds: float
    leader_seconds: float
    disk_bytes: float
    network_bytes: float


def cpu_seconds(process: Process) -> float:
    """The CPU time of all threads, and of the children that have ended."""
    fields = Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    # This is the clock that clock_getcpuclockid() gives. It counts nanoseconds, and /proc counts only ticks.
    own = time.clock_gettime((~process.pid << 3) | 2)
    return own + (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


class Store:
    """Three servers with one copy each. Once it is started, `nodes` and `ports` begin with the leader or primary."""

    name: str
    # Whether each pipeline that writes ends with a WAIT.
    waits = False

    def __init__(self, client: Client) -> None:
        self.client, self.directory = client, Path(tempfile.mkdtemp(dir=client.directory))
        self.processes: list[Process] = []
        self.nodes: list[Process] = []
        self.ports = [reserve_port() for _ in range(3)]

    def start(self) -> None:
        raise NotImplementedError

    def make_cache(self, size: int) -> None:
        """Has the store evict keys, so that it keeps about this many bytes of them."""
        raise NotImplementedError

    def close(self) -> None:
        for process in self.processes:
            # The group includes a child that rewrites the other server's log.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def connect(self) -> Connection:
        return Connection.at(f"127.0.0.1:{self.ports[0]}", PATIENCE_SECONDS)

    def load(self, operations: Iterable[Operation], connections: int = 1) -> None:
        """Runs operations that are not measured."""
        self.client.prepare(operations, self.waits)
        if error := self.client.run(self.ports[0], connections, LOAD_SECONDS).first_error:
            raise self.failure(f"it could not be filled: {error}")

    def drive(self, operations: Iterable[Operation], connections: int = 8, seconds: float = LOAD_SECONDS) -> Cost:
        """Measures one round."""
        self.client.prepare(operations, self.waits)
        return self.measure(lambda: self.client.run(self.ports[0], connections, seconds))

    def measure(self, work: Callable[[], Load]) -> Cost:
        """Measures the work, and what the servers do right after it."""
        before = self.counters()
        load = work()
        self.settle(0.2)
        cpu, leader, disk, network = (new - old for new, old in zip(self.counters(), before, strict=True))
        count = max(1, load.operations)
        return Cost(load, cpu / count, leader / count, disk / count, max(0, network - load.traffic) / count)

    def settle(self, seconds: float = 1) -> None:
        """Waits until the servers are idle, for these seconds at most."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            before = self.cpu_seconds()
            time.sleep(0.02)
            if self.cpu_seconds() - before < 0.001:
                return

    def cpu_seconds(self) -> float:
        self.check_alive()
        return sum(map(cpu_seconds, self.processes))

    def counters(self) -> tuple[float, float, float, float]:
        cpu, written = self.cpu_seconds(), Path(f"/proc/{self.nodes[1].pid}/io").read_text()
        disk = int(re.findall(r"wchar: (\d+)", written)[0])
        return cpu, cpu_seconds(self.nodes[0]), disk, self.client.loopback_bytes()

    def spawn(self, *words: object) -> Process:
        with (self.directory / "log").open("a") as log:
            process = subprocess.Popen(
                [str(word) for word in words], stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0
            )
        self.processes.append(process)
        return process

    def await_start(self, is_ready: Callable[[Connection], bool]) -> None:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            self.check_alive()
            with contextlib.suppress(OSError, Refused), self.connect() as connection:
                if is_ready(connection):
                    return
            time.sleep(0.05)
        raise self.failure("it does not serve")

    def check_alive(self) -> None:
        if any(process.poll() is not None for process in self.processes):
            raise self.failure("a server has ended")

    def failure(self, what: str) -> SystemExit:
        log = (self.directory / "log").read_text(errors="replace").splitlines()
        return SystemExit("\n".join([*log[-20:], f"{self.name}: {what}"]))


class GTStore(Store):
    name = "GTStore"

    def __init__(self, client: Client, programs: Path, settings: Sequence[str]) -> None:
        """`settings` are options of `gtstore keyspace set` for database 0, each followed by its value."""
        super().__init__(client)
        self.programs, self.settings, self.manager = programs, settings, f"127.0.0.1:{reserve_port()}"

    def start(self) -> None:
        def spawn(program: str, name: str, *flags: str) -> Process:
            return self.spawn(self.programs / program, "--http", "off", "--data-dir", self.directory / name, *flags)

        spawn("gtstore-manager", "manager", "--listen", self.manager)
        for port in self.ports:
            addresses = ["--listen", f"127.0.0.1:{reserve_port()}", "--redis", f"127.0.0.1:{port}"]
            # Like the baseline, the nodes do not wait for the disk unless the settings ask for it.
            options = [*addresses, "--redis-durability", "os"]
            self.nodes.append(spawn("gtstore-storage", f"node-{port}", "--manager", self.manager, *options))
        self.await_start(lambda connection: connection.ask("SET", "ready", "1") == "OK")
        for option, value in zip(self.settings[::2], self.settings[1::2], strict=True):
            self.set_keyspace(option, value)
        # This has a leader elected in every sector.
        keys = [f"warm:{n}" for n in range(4000)]
        self.load([[("SET", key, 1) for key in keys], ("DEL", *keys)])
        self.await_start(self.find_leader)

    def make_cache(self, size: int) -> None:
        self.set_keyspace("--max-bytes", str(size), "--when-full", "evict")

    def find_leader(self, connection: Connection) -> bool:
        _, port = connection.elements(connection.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"))
        at = self.ports.index(int(port or 0))
        self.ports.insert(0, self.ports.pop(at))
        self.nodes.insert(0, self.nodes.pop(at))
        return True

    def set_keyspace(self, *options: str) -> None:
        words = [str(self.programs / "gtstore"), "--manager", self.manager, "keyspace", "set", "redis-0", *options]
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(f"gtstore {' '.join(words[3:])} has failed: {done.stderr.strip()}")


class Baseline(Store):
    """A Valkey or Redis with two replicas. All three sync their logs once a second."""

    name = "the other server"

    def __init__(self, client: Client, program: str, waits: bool) -> None:
        super().__init__(client)
        self.program, self.waits = program, waits

    def start(self) -> None:
        for port in self.ports:
            (directory := self.directory / str(port)).mkdir()
            flags = ["--port", port, "--bind", "127.0.0.1", "--dir", directory, "--appendonly", "yes", "--save", ""]
            flags += ["--repl-diskless-sync-delay", 0, "--client-output-buffer-limit", "replica 0 0 0"]
            flags += ["--replicaof", "127.0.0.1", self.ports[0]] if self.nodes else []
            self.nodes.append(self.spawn(self.program, *flags))
        self.await_start(lambda connection: connection.run("SET ready 1", "WAIT 2 100") == ["OK", "2"])

    def make_cache(self, size: int) -> None:
        # This limit includes the server's own memory, and the overhead of each key.
        limit = size + size // 4 + (12 << 20)
        with self.connect() as connection:
            connection.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", str(limit))
