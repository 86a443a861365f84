"""The clients of `bench/scripts.sh --abuse`.

  scripts.py PORT SECONDS
"""

import math
import os
import re
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from resp import Redis, Refused

P99_MS_MAX = 300
# The bystander's pause between two commands, in seconds.
GAP = 0.002
# A server that keeps more than this for one subscriber has no limit.
UNREAD_BYTES_MAX = 512 << 20
SCRIPTS = {
    "endless loop": "while true do end",
    "loop in pcall": "while true do pcall(function() while true do end end) end",
    "growing string": "local text = 'x' while true do text = text .. text end",
    "growing table": "local all = {} for at = 1, 1e9 do all[at] = string.rep('x', 1e4) .. at end",
    "slow pattern": "return string.find(string.rep('a', 3000), '.-.-.-.-.-b')",
}


def connect(port: int) -> Redis:
    return Redis.at(f"127.0.0.1:{port}", timeout=60)


def run_script(text: str, port: int) -> str:
    try:
        reply = connect(port).ask("EVAL", text, "1", "abused")
    except Refused as refused:
        return refused.error
    sys.exit(f"{text}: it was not stopped, and answered {reply}")


def never_read(port: int) -> str:
    """Publishes until the subscriber is gone, and then looks at what that was told."""
    subscriber, publisher, message = connect(port), connect(port), "x" * 65_536
    subscriber.ask("SUBSCRIBE", "abused")
    for sent in range(0, UNREAD_BYTES_MAX, len(message)):
        reply = publisher.ask("PUBLISH", "abused", message)
        if reply == "0":
            end = b""
            try:
                while more := subscriber.socket.recv(1 << 20):
                    end = (end + more)[-1000:]
            except ConnectionResetError:
                pass
            error = re.search(rb"-([A-Z]+ .*)\r\n$", end)
            if not error:
                sys.exit("the subscriber was closed without an error")
            return f"closed after {sent >> 20} MiB: {error[1].decode()}"
        if reply != "1":
            sys.exit(f"PUBLISH: {reply}")
    sys.exit("the subscriber was not closed")


def repeat(abuse: Callable[[int], str], port: int, seconds: float) -> list[str]:
    end, errors = time.monotonic() + seconds, [abuse(port)]
    while time.monotonic() < end:
        errors.append(abuse(port))
    return errors


def nobody(_port: int) -> str:
    time.sleep(0.1)
    return ""


def measure(name: str, abuse: Callable[[int], str], port: int, seconds: float) -> float:
    """Prints a row, and returns the bystander's p99 in milliseconds."""
    bystander, times_ms = connect(port), list[float]()
    with ThreadPoolExecutor(1) as thread:
        abusing = thread.submit(repeat, abuse, port, seconds)
        while not times_ms or not abusing.done():
            for command in ("SET", "bystander", "value"), ("GET", "bystander"):
                began = time.monotonic()
                try:
                    bystander.ask(*command)
                except Refused as refused:
                    sys.exit(f"{name}: the other client's {command[0]} got {refused.error}")
                times_ms.append((time.monotonic() - began) * 1000)
                time.sleep(GAP)
    errors = abusing.result()
    times_ms.sort()
    p50, p99, longest = (times_ms[math.ceil(share * len(times_ms)) - 1] for share in (0.5, 0.99, 1))
    print(f"{name:17} {len(errors):5} {len(times_ms):8} {p50:7.1f} {p99:7.1f} {longest:7.1f}  {errors[-1]}", flush=True)
    return p99


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    abuses: dict[str, Callable[[int], str]] = {"nothing": nobody}
    abuses |= {name: partial(run_script, text) for name, text in SCRIPTS.items()}
    abuses["silent subscriber"] = never_read
    print(f"{'abuse':17} times commands  p50 ms  p99 ms  max ms  last error")
    worst = max(measure(name, abuse, int(sys.argv[1]), float(sys.argv[2])) for name, abuse in abuses.items())
    if worst >= P99_MS_MAX and not os.environ.get("GTSTORE_BENCH_SMOKE"):
        sys.exit(f"a p99 has reached {P99_MS_MAX} ms")


if __name__ == "__main__":
    main()
