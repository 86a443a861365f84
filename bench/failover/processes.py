"""Child processes, threads, and waiting for conditions. A server or a thread that fails ends the trial."""

import os
import signal
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import ClassVar, NoReturn, TypeVar

# How long a step may take before the trial counts as stuck. The slowest is Sentinel's demotion of an old master.
PATIENCE_S = 90

T = TypeVar("T")


def fail(reason: str) -> NoReturn:
    """Ends the trial from any thread. The kernel then ends all other processes of its namespace."""
    print(reason, file=sys.stderr, flush=True)
    os._exit(1)


def output(*words: str, text: str = "") -> str:
    done = subprocess.run(words, input=text, capture_output=True, text=True)
    if done.returncode != 0:
        fail(f"`{' '.join(words)}` has failed: {done.stderr}")
    return done.stdout


class Process:
    """A program in a process group of its own. Unless it `may_exit`, the trial fails when it ends by itself."""

    watched: ClassVar[set["Process"]] = set()

    def __init__(self, log: Path, *words: str, may_exit: bool = False, **variables: str) -> None:
        self.log = log
        # The user's own settings and login are for another cluster.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("GTSTORE_")}
        with log.open("a") as file:
            self.child = subprocess.Popen(
                words, stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=inherited | variables, process_group=0
            )
        if not may_exit:
            self.watched.add(self)

    def has_ended(self) -> bool:
        return self.child.poll() is not None

    def send(self, number: signal.Signals) -> None:
        try:
            os.killpg(self.child.pid, number)
        except ProcessLookupError:
            pass

    def stop(self, number: signal.Signals = signal.SIGKILL) -> None:
        self.watched.discard(self)
        self.send(number)
        require(self.has_ended, f"the process of {self.log.name} does not stop", step_s=0.005)

    def tail(self) -> str:
        return "".join(f"\n  {line}" for line in self.log.read_text(errors="replace").splitlines()[-30:])


def poll(seconds: float, condition: Callable[[], T | None], step_s: float = 0.1) -> T | None:
    """The first true result of the condition, or None if there is none in time."""
    end = time.monotonic() + seconds
    while not (result := condition()):
        for process in list(Process.watched):
            if process.has_ended():
                fail(f"The process of {process.log.name} has failed; the end of that log:{process.tail()}")
        if time.monotonic() > end:
            return None
        time.sleep(step_s)
    return result


def require(condition: Callable[[], T | None], otherwise: str, step_s: float = 0.1) -> T:
    result = poll(PATIENCE_S, condition, step_s)
    return result or fail(f"After {PATIENCE_S} seconds, {otherwise}. Run it with --keep DIR to get the logs.")


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))


class Crew:
    """Threads that each repeat a step until they are stopped."""

    def __init__(self, *steps: Callable[[], None]) -> None:
        self.stopping = False
        self.threads = [threading.Thread(target=self.repeat, args=[step], daemon=True) for step in steps]
        for thread in self.threads:
            thread.start()

    def repeat(self, step: Callable[[], None]) -> None:
        try:
            while not self.stopping:
                step()
        except BaseException:
            fail(traceback.format_exc())

    def stop(self) -> None:
        """Lets each finish its step, so that no reply is thrown away."""
        self.stopping = True
        require(lambda: not any(thread.is_alive() for thread in self.threads), "a client does not stop", step_s=0.02)
