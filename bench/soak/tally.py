"""The counts of a workload, and the two verdicts on an answer."""

import threading
from collections import Counter

from .tasks import note

COLUMNS = ("answered", "failed", "unknown", "wrong", "lost")
PRINTED_MAX = 5


class Wrong(Exception):
    """An answer that the manual rules out."""


class Lost(Wrong):
    """An answer that lacks an acknowledged write."""


class Tally:
    def __init__(self, name: str) -> None:
        self.name = name
        self.counts: Counter[str] = Counter()
        self.lock = threading.Lock()

    def count(self, what: str) -> None:
        """Counts one of COLUMNS, or `progress`: an answer that shows a write to have taken effect."""
        with self.lock:
            self.counts[what] += 1

    def record(self, verdict: Wrong, node: str) -> None:
        kind = "lost" if isinstance(verdict, Lost) else "wrong"
        self.count(kind)
        line = f"{kind.upper()}: {self.name} at {node}: {verdict}"
        note(line)
        if self.counts[kind] <= PRINTED_MAX:
            print(line[:500])

    def has_passed(self, progress: int) -> bool:
        return self.counts["progress"] > progress
