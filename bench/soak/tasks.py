"""Threads and waits. A failure in any thread ends the run."""

import queue
import threading
import time
from collections.abc import Callable

# How long anything may take, also on a busy machine. The soak judges no latency.
PATIENCE_SECONDS = 180

failures: queue.SimpleQueue[Exception] = queue.SimpleQueue()


class Broken(Exception):
    """The run cannot go on."""


def note(text: str) -> None:
    """Adds a line to soak.log, with the time as the servers' logs have it."""
    now = time.time()
    with open("soak.log", "a") as log:
        log.write(f"{time.strftime('%FT%T', time.gmtime(now))}.{int(now % 1 * 1000):03}Z {text}\n")


def spawn(work: Callable[[], object]) -> threading.Thread:
    def run() -> None:
        try:
            work()
        except Exception as error:
            failures.put(error)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def await_task(thread: threading.Thread) -> None:
    """Waits for one thread, and raises the first failure of any."""
    while thread.is_alive() and failures.empty():
        thread.join(0.2)
    if not failures.empty():
        raise failures.get()


def eventually(holds: Callable[[], object]) -> bool:
    began = time.monotonic()
    while not holds():
        waited = time.monotonic() - began
        if waited > PATIENCE_SECONDS:
            return False
        time.sleep(min(0.2 + waited / 10, 2))
    return True


def wait_for(what: str, holds: Callable[[], object]) -> None:
    if not eventually(holds):
        raise Broken(f"waited in vain for {what}")
