"""Histories with known harm, which the judge must find. `bench/failover.sh judge` runs them."""

from unittest import TestCase

from .judge import Harm, Run, extra_tokens, harm_by_fault, jobs_lost, jobs_repeated, longest_pause, writes_lost


class Writes(TestCase):
    def test_a_key_that_is_gone_is_lost(self) -> None:
        self.assertEqual(writes_lost({"a": 1, "b": 2, "c": 3}, {"a": None, "c": 3}), 2)

    def test_a_key_that_fell_back_to_a_given_up_value_is_lost(self) -> None:
        self.assertEqual(writes_lost({"a": 2}, {"a": 1}), 1)

    def test_a_write_that_was_never_acknowledged_may_be_there_or_not(self) -> None:
        self.assertEqual(writes_lost({"a": 2}, {"a": 3, "b": 4, "c": None}), 0)


class Jobs(TestCase):
    def test_a_repeated_job_does_not_make_up_for_a_lost_one(self) -> None:
        self.assertEqual((jobs_lost([1, 2, 3], [1, 3, 3]), jobs_repeated([1, 3, 3])), (1, 1))

    def test_a_job_that_was_never_acknowledged_may_come_once(self) -> None:
        self.assertEqual((jobs_lost([1], [1, 2]), jobs_repeated([1, 2]), jobs_repeated([2, 2, 2])), (0, 0, 2))


class Mutexes(TestCase):
    def test_a_lost_token_does_not_make_up_for_an_extra_one(self) -> None:
        self.assertEqual((extra_tokens([1, 1]), extra_tokens([0, 1, 2, 5])), (0, 5))


class Pauses(TestCase):
    def test_the_longest_gap_counts(self) -> None:
        self.assertEqual(longest_pause([0, 15, 11, 12, 16, 99], 10, 17), 3)

    def test_a_client_that_never_comes_back_pauses_to_the_end(self) -> None:
        self.assertEqual(longest_pause([11], 10, 40), 29)


def harms(without: set[int], more: list[Run], held: tuple[int, ...] = ()) -> list[Harm]:
    """Job N runs at second N unless it is left out, and faults begin at the seconds 10 and 20."""
    runs = [Run(job, job) for job in range(40) if job not in without]
    return harm_by_fault(range(40), more + runs, held, [10, 20])


class Faults(TestCase):
    def test_a_clean_history_has_no_harm(self) -> None:
        self.assertEqual(harms(set(), []), [Harm(), Harm()])

    def test_each_lost_job_is_charged_to_its_fault(self) -> None:
        self.assertEqual(harms({2, 10, 20, 39}, []), [Harm(lost=2), Harm(lost=2)])

    def test_a_job_that_the_library_holds_is_not_lost(self) -> None:
        self.assertEqual(harms({10}, [], held=(10, 11)), [Harm(held=1), Harm()])

    def test_a_job_that_is_returned_during_the_next_fault_is_late_for_its_own(self) -> None:
        self.assertEqual(harms({10}, [Run(10, 27)]), [Harm(delay_s=17), Harm()])

    def test_a_job_that_ran_just_before_a_fault_is_repeated_by_it(self) -> None:
        self.assertEqual(harms({19}, [Run(19, 19.5), Run(19, 25)]), [Harm(), Harm(repeated=1, delay_s=5)])

    def test_a_returned_job_is_not_late_because_a_stalled_worker_runs_it_too(self) -> None:
        self.assertEqual(harms({10}, [Run(10, 14), Run(10, 29)]), [Harm(repeated=1, delay_s=4), Harm()])

    def test_a_job_that_the_library_restores_is_neither_repeated_nor_late(self) -> None:
        self.assertEqual(harms({11}, [Run(10, 35, True), Run(11, 35, True)]), [Harm(restored=2), Harm()])
