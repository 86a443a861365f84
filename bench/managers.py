"""The work of managers.sh: managers.py BIN DIR faults|all-dead MINUTES EVERY RATE."""

import itertools
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

TAKEOVER_SECONDS_MAX = 5
PATIENCE_SECONDS = 90
NODES = 3
# The exit code of a change whose outcome is unknown.
UNKNOWN = 5


def wait_for(what: str, holds: Callable[[], object], pause: float = 0.2) -> None:
    until = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        if time.monotonic() > until:
            raise SystemExit(f"waited in vain for {what}")
        time.sleep(pause)


def repeat(run: Callable[[str], subprocess.CompletedProcess[str]], line: str) -> str:
    """Repeats a command until it succeeds, and returns its output."""
    until = time.monotonic() + PATIENCE_SECONDS
    while (done := run(line)).returncode:
        if time.monotonic() > until:
            raise SystemExit(f"{line}: {done.stderr}")
        time.sleep(0.3)
    return done.stdout


def reserve_port() -> socket.socket:
    """A socket that keeps other programs from being given its port, while a manager can listen there."""
    held = socket.socket()
    held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    held.bind(("127.0.0.1", 0))
    return held


class Cluster:
    """A secure cluster in the current directory, and a record of the commands that change it."""

    def __init__(self, programs: str) -> None:
        self.programs = Path(programs)
        self.ports = [reserve_port() for _ in range(3)]
        self.managers = [f"127.0.0.1:{held.getsockname()[1]}" for held in self.ports]
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.outcomes: list[tuple[str, int, str]] = []
        self.is_over = threading.Event()

    def form(self) -> None:
        self.run("certs init tls").check_returncode()
        os.environ.update(GTSTORE_MANAGER=",".join(self.managers), GTSTORE_TLS="tls/admin")
        for addr in self.managers:
            self.start_manager(addr)
        wait_for("the managers", self.is_whole)
        for number in range(NODES):
            self.join(f"node{number}")
        self.insist("keyspace create strong --strong")
        wait_for("a healthy cluster", lambda: self.run("health").returncode == 0)

    def start(self, name: str, program: str, options: str) -> None:
        with Path(f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen([self.programs / program, *options.split()], stdout=log, stderr=log)

    def start_manager(self, addr: str) -> None:
        group = f"--managers {','.join(self.managers)} --sectors 64 --tls tls"
        self.start(addr, "gtstore-manager", f"--listen {addr} --http 127.0.0.1:0 --data-dir {addr} {group}")

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def run(self, line: str) -> subprocess.CompletedProcess[str]:
        words = [str(self.programs / "gtstore"), *line.split()]
        return subprocess.run(words, input="", capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)

    def ask(self, line: str) -> Any:
        """A report as JSON, once a manager gives it."""
        return json.loads(repeat(self.run, f"{line} -o json"))

    def change(self, line: str) -> subprocess.CompletedProcess[str]:
        done = self.run(line)
        self.outcomes.append((" ".join(line.split()[:2]), done.returncode, done.stderr.strip()))
        return done

    def insist(self, line: str) -> str:
        """Repeats a change until it is done, and returns its output."""
        return repeat(self.change, line)

    def is_whole(self) -> bool:
        states = sorted(manager["state"] for manager in self.ask("cluster managers")["managers"])
        return states == ["acting", "standby", "standby"]

    def states(self) -> dict[int, str]:
        return {node["id"]: node["state"] for node in self.ask("query")["nodes"]}

    def join(self, name: str) -> None:
        Path(f"{name}.invitation").write_text(self.insist("certs invite nodes 1"))
        login = f"--tls {name}.tls --invitation-file {name}.invitation"
        self.start(name, "gtstore-storage", f"--listen 127.0.0.1:0 --data-dir {name} {login}")
        wait_for(f"{name} to join", lambda: " ready on " in Path(f"{name}.log").read_text())

    def leave(self, name: str) -> None:
        """Has the newest node leave, once it has its share."""
        wait_for(f"{name} to get its share", lambda: list(self.states().values()) == ["normal"] * (NODES + 1), 0.5)
        node = max(self.states())
        line = f"cluster leave {node} --apply"
        wait_for(line, lambda: self.states().get(node) != "normal" or self.change(line).returncode == 0, 0.5)
        wait_for(f"{name} to leave", lambda: node not in self.states(), 0.5)
        self.kill(name)


def change_nodes(cluster: Cluster) -> str:
    count = 0
    while not cluster.is_over.wait(1):
        cluster.join(f"node{NODES + count}")
        cluster.leave(f"node{NODES + count}")
        count += 1
    return f"nodes that joined and left: {count}"


def change_users(cluster: Cluster) -> str:
    """Adds users, and drops most. In the end the list must be what the commands' exit codes have said."""
    exists: dict[str, bool | None] = {}
    last: dict[str, subprocess.CompletedProcess[str]] = {}
    while not cluster.is_over.wait(0.5):
        name = f"user{len(exists)}"
        last[name] = cluster.change(f"user add {name} --no-password")
        exists[name] = {0: True, UNKNOWN: None}.get(last[name].returncode, False)
        if exists[name] and len(exists) % 4:
            last[name] = cluster.change(f"user drop {name}")
            exists[name] = {0: False, UNKNOWN: None}.get(last[name].returncode, True)
    listed = {user["user"] for user in cluster.ask("user list")}
    if wrong := [last[name] for name, told in exists.items() if told not in (None, name in listed)]:
        raise SystemExit(f"the list of users contradicts these commands: {wrong}")
    return f"users added or refused: {len(exists)}, all as their commands said"


def strike(cluster: Cluster, fault: str, away: float) -> float:
    """Takes the acting manager away for a while. Returns the seconds until a change was made without it."""
    wait_for("three managers", cluster.is_whole)
    victim, began = cluster.ask("cluster managers")["acting"], time.monotonic()
    if fault == "paused":
        cluster.processes[victim].send_signal(signal.SIGSTOP)
    else:
        cluster.kill(victim)
    names = (f"probe{time.monotonic_ns()}" for _ in itertools.count())
    wait_for("a takeover", lambda: cluster.change(f"user add {next(names)} --no-password").returncode == 0, 0.1)
    took = time.monotonic() - began
    print(f"the acting manager was {fault}: the next change was done after {took:.1f} s", flush=True)
    time.sleep(max(0, away - took))
    if fault == "wiped":
        shutil.rmtree(victim)
    if fault == "paused":
        cluster.processes[victim].send_signal(signal.SIGCONT)
    else:
        cluster.start_manager(victim)
    return took


def faults(cluster: Cluster, seconds: float, every: float) -> bool:
    began, takeovers = time.monotonic(), []
    with ThreadPoolExecutor() as pool:
        changes = [pool.submit(work, cluster) for work in (change_nodes, change_users)]
        try:
            for turn in range(max(1, round(seconds / every))):
                time.sleep(max(0, began + (turn + 0.25) * every - time.monotonic()))
                takeovers.append(strike(cluster, ("killed", "paused", "wiped")[turn % 3], every / 2))
            time.sleep(max(0, began + seconds - time.monotonic()))
        finally:
            cluster.is_over.set()
        print("\n".join(change.result() for change in changes))
    undone = [outcome for outcome in cluster.outcomes if outcome[1]]
    print(f"longest takeover: {max(takeovers):.1f} s; commands: {len(cluster.outcomes)}, not done: {len(undone)}")
    for (command, code, reason), count in Counter(undone).most_common():
        print(f"  {count} x {command}, exit code {code}: {reason}")
    is_prompt = max(takeovers) <= TAKEOVER_SECONDS_MAX or "GTSTORE_BENCH_SMOKE" in os.environ
    return is_prompt and all(reason and code in (4, UNKNOWN, 6) for _, code, reason in undone)


def all_dead(cluster: Cluster, seconds: float) -> bool:
    for addr in cluster.managers:
        cluster.kill(addr)
    time.sleep(seconds)
    for addr in cluster.managers:
        cluster.start_manager(addr)
    cluster.insist("keyspace create afterwards")
    print(f"all managers were dead for {seconds:.0f} s, and then took a change")
    return True


def measure(cluster: Cluster, mode: str, seconds: float, every: float, rate: str) -> bool:
    cluster.form()
    cluster.outcomes.clear()
    for name in ("default", "strong"):
        load = f"-k {name} --rate {rate} --conns 6 --keys 1000 --duration {seconds + 3} --verify --json {name}.json"
        cluster.start(name, "gtstore-load", load)
    wait_for("the load", lambda: all(keyspace["keys"] for keyspace in cluster.ask("keyspace list")))
    is_good = all_dead(cluster, seconds) if mode == "all-dead" else faults(cluster, seconds, every)
    for name in ("default", "strong"):
        is_good &= cluster.processes.pop(name).wait() == 0
        result = json.loads(Path(f"{name}.json").read_text())
        print(f"keyspace {name}: {result['operations']} reads and writes, errors: {result['error_count']}")
    wait_for("three managers", cluster.is_whole)
    wait_for("a healthy cluster", lambda: cluster.run("health").returncode == 0)
    return is_good


def main() -> None:
    programs, directory, mode, minutes, every, rate = sys.argv[1:]
    os.chdir(directory)
    cluster, is_good = Cluster(programs), False
    try:
        is_good = measure(cluster, mode, float(minutes) * 60, float(every), rate)
    finally:
        for name in list(cluster.processes):
            cluster.kill(name)
            if not is_good:
                tail = Path(f"{name}.log").read_text().splitlines()[-10:]
                print(f"The end of the log of {name}:", *tail, sep="\n  ", file=sys.stderr)
    sys.exit(not is_good)


if __name__ == "__main__":
    main()
