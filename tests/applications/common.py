"""What the Python programs share. run.sh starts each in an empty directory, with two URLs of one database."""

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
import time

URL, OTHER_URL = os.environ["REDIS_URL"], os.environ["OTHER_URL"]
# How long a condition may take, in seconds. It is generous because the machine may be busy.
PATIENCE = 90


def equal(actual, expected):
    assert actual == expected, f"{actual!r:.500} is not {expected!r:.500}"


def until(condition):
    """Polls until the condition is true, and returns its value."""
    deadline = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(0.05)
    return value


async def until_async(condition):
    async with asyncio.timeout(PATIENCE):
        while not (value := await condition()):
            await asyncio.sleep(0.05)
    return value


def record(name):
    """Counts a run of a job outside the store, and returns how many there have been."""
    with open(f"{name}.runs", "a") as file:
        file.write(f"{time.time()}\n")
    return len(runs(name))


def runs(name):
    """The times at which a job has run."""
    with contextlib.suppress(FileNotFoundError), open(f"{name}.runs") as file:
        return [float(line) for line in file]
    return []


@contextlib.contextmanager
def worker(*arguments):
    """Runs `python -m ARGUMENTS` at the other node. After a success it must stop when it is asked to."""
    process = subprocess.Popen([sys.executable, "-m", *arguments], env={**os.environ, "REDIS_URL": OTHER_URL})
    try:
        yield
        assert process.poll() is None, "the worker has ended by itself"
    finally:
        process.send_signal(signal.SIGTERM)
        process.wait(PATIENCE)
