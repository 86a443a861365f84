"""Says what was lost, repeated or late. It sees only what clients saw, and knows no store, clock or file."""

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import inf
from typing import NamedTuple

# Workers take jobs ahead and run them side by side, so a job may run this long before or after its turn. A fault also
# repeats jobs that ran up to this long before it.
DISORDER_S = 1.5


def writes_lost(acknowledged: Mapping[str, int], found: Mapping[str, int | None]) -> int:
    """The keys that are gone, or have an older value than was acknowledged. Later attempts have higher values."""
    return sum((found.get(key) or 0) < value for key, value in acknowledged.items())


def jobs_lost(acknowledged: Iterable[int], received: Iterable[int]) -> int:
    return len(set(acknowledged).difference(received))


def jobs_repeated(received: Iterable[int]) -> int:
    """The deliveries after each job's first."""
    return sum(count - 1 for count in Counter(received).values())


def extra_tokens(counts: Iterable[int]) -> int:
    """The tokens beyond the first of each mutex. A mutex that has lost its token does not make up for another."""
    return sum(max(0, count - 1) for count in counts)


def longest_pause(times: Iterable[float], began: float, ended: float) -> float:
    """The longest time between `began` and `ended` in which a client was not served."""
    served = [began, *sorted(time for time in times if began < time < ended), ended]
    return max(later - earlier for earlier, later in pairwise(served))


class Run(NamedTuple):
    job: int
    time: float
    # The library itself had put the job back into the queue, as Celery does with those that it had taken ahead.
    is_restored: bool = False


@dataclass
class Harm:
    """What one fault has done to the jobs of a library."""

    lost: int = 0
    # Jobs that have not run, but that the library has in its own records.
    held: int = 0
    restored: int = 0
    repeated: int = 0
    # The longest time from the fault to the run of a job that came again, or out of turn.
    delay_s: float = 0


def harm_by_fault(queued: Sequence[int], runs: Iterable[Run], held: Collection[int], faults: list[float]) -> list[Harm]:
    """Charges each job of `queued`, the acknowledged ones in the queue's order, to the fault at which it was due.

    A job's turn has come once it or any later job has run. So the wait for a returned job may overlap the next fault.
    `faults` has their beginnings. The first also answers for the time before it.
    """
    runs_of: defaultdict[int, list[Run]] = defaultdict(list)
    for run in sorted(runs):
        runs_of[run.job].append(run)
    harms, turn = [Harm() for _ in faults], inf
    for job in reversed(queued):
        own = runs_of.get(job, [])
        turn = min(turn, own[0].time) if own else turn
        at = max(0, bisect_right(faults, turn + DISORDER_S) - 1)
        harm = harms[at]
        harm.held += not own and job in held
        harm.lost += not own and job not in held
        harm.restored += sum(run.is_restored for run in own)
        from_store = [run.time for run in own if not run.is_restored]
        harm.repeated += len(from_store[1:])
        # The run that the store has made up for: the first if that was out of turn, and otherwise the second.
        made_up = from_store[:1] if from_store and from_store[0] > turn + DISORDER_S else from_store[1:2]
        harm.delay_s = max([harm.delay_s, *(time - faults[at] for time in made_up)])
    return harms
