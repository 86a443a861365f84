"""Reads the options, says what the machine lacks, and runs one trial in namespaces that end with it.

  compare, libraries, orderly   the trials
  judge                         what was lost or repeated, from what the clients saw
  clients                       clients without a library
  faults, stores, network       what fails, and where it runs
  clocks                        the clocks of a host that can be paused
"""

import argparse
import os
import platform
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Collection
from pathlib import Path

from . import compare, libraries, orderly
from .faults import KINDS
from .stores import PROGRAMS

# With its own process ids and mounts, a trial leaves no server and no namespace behind, however it ends.
ISOLATED = ["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]
TRIALS = {"compare": compare.run, "libraries": libraries.run, "orderly": orderly.run}
DURABILITIES = ["os", "sync"]


def some_of(known: Collection[str]) -> Callable[[str], list[str]]:
    def names(text: str) -> list[str]:
        if not set(text.split(",")) <= set(known):
            raise argparse.ArgumentTypeError(f"takes some of {','.join(known)}")
        return text.split(",")

    return names


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError("takes a number above 0")
    return int(text)


def parse(words: list[str]) -> argparse.Namespace:
    trial, words = (words[0], words[1:]) if words and words[0] in TRIALS else ("compare", words)
    parser = argparse.ArgumentParser("bench/failover.sh", usage="see %(prog)s --help", add_help=False)
    parser.set_defaults(trial=trial)
    parser.add_argument("--keep", type=Path)
    parser.add_argument("--inside", type=Path)
    if trial == "orderly":
        parser.add_argument("--jobs", type=positive, default=1_000_000)
        parser.add_argument("--restarts", type=positive, default=6)
        return parser.parse_args(words)
    parser.add_argument("--rtt-ms", type=float, default=2)
    if trial == "compare":
        parser.add_argument("--rounds", type=positive, default=2)
        parser.add_argument("--faults", type=some_of(KINDS), default=KINDS)
        parser.add_argument("--peer", default="valkey-server")
        parser.add_argument("--durability", choices=DURABILITIES, default="sync")
    else:
        parser.add_argument("--libraries", type=some_of(libraries.NAMES), default=["sidekiq", "celery", "rq"])
        parser.add_argument("--durabilities", type=some_of(DURABILITIES), default=["sync"])
        parser.add_argument("--count", type=positive, default=10)
        parser.add_argument("--faults", type=some_of(libraries.KINDS), default=libraries.KINDS)
    return parser.parse_args(words)


def missing(options: argparse.Namespace) -> list[str]:
    """All that the trial needs and this machine lacks, each with its remedy."""
    # The PATH of a user who is not root often lacks the directories of `ip` and `nft`.
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    programs = {
        "unshare": "install util-linux",
        "ip": "install iproute2",
        "ss": "install iproute2",
        "nft": "install nftables",
        str(PROGRAMS / "gtstore-storage"): "run `cargo build --release`, or set GTSTORE_BIN",
    }
    if options.trial == "compare":
        programs[options.peer] = "install Valkey, or name another program, as in `--peer redis-server`"
    pauses = "pause" in getattr(options, "faults", [])
    if pauses:
        programs["cc"] = "install a C compiler, or leave `pause` out of --faults"
    if options.trial == "libraries":
        programs |= {libraries.command(name)[0]: "run tests/applications/install.sh" for name in options.libraries}
        programs |= {name: "run tests/applications/install.sh" for name in options.libraries if name == "sidekiq"}
    lacks = [f"{program}: {remedy}" for program, remedy in programs.items() if not shutil.which(program)]
    if pauses and platform.machine() != "x86_64":
        lacks.append("an x86-64 processor, to stop a machine's clocks: leave `pause` out of --faults")
    if os.geteuid() != 0:
        lacks.append("root, to make network namespaces: run it with sudo")
    elif shutil.which("unshare") and subprocess.run([*ISOLATED, "true"], capture_output=True).returncode != 0:
        lacks.append("the right to make namespaces: a container needs `--privileged`")
    if getattr(options, "rtt_ms", 0) > 0 and not Path("/dev/net/tun").exists():
        lacks.append("/dev/net/tun, to delay packets: run `modprobe tun`, or do without the delay with `--rtt-ms 0`")
    return lacks


def main() -> int:
    options = parse(sys.argv[1:])
    if options.inside:
        return 0 if TRIALS[options.trial](options, options.inside) else 1
    if lacks := missing(options):
        sys.exit("\n  ".join(["This machine lacks:", *lacks]))
    if options.keep and options.keep.exists():
        sys.exit(f"{options.keep} exists already")
    for ending in signal.SIGINT, signal.SIGTERM:
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as temporary:
        directory = Path(options.keep or temporary).resolve()
        directory.mkdir(parents=True, exist_ok=True)
        trial = [sys.executable, "-Bum", "failover", *sys.argv[1:], "--inside", str(directory)]
        return subprocess.run([*ISOLATED, *trial]).returncode


if __name__ == "__main__":
    sys.exit(main())
