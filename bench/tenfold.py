"""The table and the verdict of `tenfold.sh`.

    tenfold.py KEYS SMALL.tsv LARGE.tsv

A line has a name, and either KiB of memory or the fields of `Phase`.
"""

import os
import sys
from pathlib import Path
from typing import NamedTuple

RATIO_MAX = 12
TURN_MS_MAX = 100


class Phase(NamedTuple):
    wall_s: float
    cpu_s: float
    turn_cpu_ms: float
    turn_own_ms: float
    turn_wall_ms: float

    def turns(self) -> str:
        return f"{self.turn_cpu_ms:.0f} / {self.turn_own_ms:.0f} / {self.turn_wall_ms:.0f}"


def read(path: str) -> dict[str, list[float]]:
    lines = (line.split("\t") for line in Path(path).read_text().splitlines())
    return {name: [float(figure) for figure in figures] for name, *figures in lines}


def compared(small: float, large: float) -> list[str]:
    return [f"{small:.1f}, {large:.1f}", f"{large / small:.1f}" if small > 0 else ""]


def main() -> None:
    keys, smaller, larger = int(sys.argv[1]), read(sys.argv[2]), read(sys.argv[3])
    turns = ["Longest turn, ms: CPU / own / wall", "With ten times the keys"]
    rows = [[f"{keys:,} and {keys * 10:,} keys", "Wall, s", "Ratio", "CPU, s", "Ratio", *turns]]
    memory, missed = [], []
    for name, figures in smaller.items():
        if len(figures) == 1:
            before, after = figures[0] * 1024, larger[name][0] * 1024
            each = f"{before / keys:.0f}, {after / keys / 10:.0f} bytes a key"
            memory.append([name, each, compared(before, after)[1], "", "", "", ""])
        else:
            small, large = Phase(*figures), Phase(*larger[name])
            before, after = small.cpu_s, large.cpu_s
            times = compared(small.wall_s, large.wall_s) + compared(before, after)
            rows.append([name, *times, small.turns(), large.turns()])
            if max(small.turn_own_ms, large.turn_own_ms) > TURN_MS_MAX:
                missed.append(f"{name}: a turn took over {TURN_MS_MAX} ms")
        if after > before * RATIO_MAX > 0:
            missed.append(f"{name}: grew over {RATIO_MAX} times")
    if not Phase(*larger["fill"]).turn_wall_ms:
        missed.append("fill: no turn was timed, so turns.c does not see the node's loop")
    rows += memory
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in [rows[0], ["-" * width for width in widths], *rows[1:]]:
        print("|", " | ".join(map(str.ljust, row, widths)), "|")
    print("\n".join(missed) or f"Nothing grew over {RATIO_MAX} times, and no turn took over {TURN_MS_MAX} ms.")
    if missed and not os.environ.get("GTSTORE_BENCH_SMOKE"):
        sys.exit(1)


main()
