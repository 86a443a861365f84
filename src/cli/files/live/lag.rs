//! How far a copy is behind its source, from samples of the source's offset. It does no I/O.

use crate::limits::SOURCE_QUIET;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Most samples that are kept. Beyond that, a new sample replaces the latest one, which can only make the reported lag
/// too high.
const SAMPLES_MAX: usize = 10_000;

pub(super) struct Lag {
    /// The samples that the copy has not reached yet.
    samples: VecDeque<Sample>,
    applied: u64,
    /// The copy has every change that the source had made by this time.
    in_step_at: Instant,
    /// The time of the latest write seen from the source, used to tell when its writers have stopped. Deletes are not
    /// counted, because the source keeps sending them for keys that expire.
    written_by: Instant,
    /// Whether the latest question to the source has failed.
    is_interrupted: bool,
}

struct Sample {
    /// The time just before the source was asked.
    at: Instant,
    offset: u64,
}

impl Lag {
    /// Starts measuring after a snapshot has been stored. `at` is when the snapshot was requested, and `applied` is its
    /// replication offset.
    pub(super) fn new(at: Instant, applied: u64) -> Self {
        Self { samples: VecDeque::new(), applied, in_step_at: at, written_by: at, is_interrupted: false }
    }

    pub(super) fn note_sample(&mut self, at: Instant, offset: u64) {
        if std::mem::take(&mut self.is_interrupted) {
            self.note_write(at);
        }
        self.samples.truncate(SAMPLES_MAX - 1);
        self.samples.push_back(Sample { at, offset });
        self.note_applied(self.applied);
    }

    /// Notes that the source could not give its offset. The wait for its writers then begins anew at its next answer,
    /// because a replica calls the link to its master up before it has the commands that it has missed.
    pub(super) fn note_failed_sample(&mut self) {
        self.is_interrupted = true;
    }

    pub(super) fn note_applied(&mut self, offset: u64) {
        self.applied = offset;
        while let Some(sample) = self.samples.pop_front_if(|sample| sample.offset <= offset) {
            self.in_step_at = sample.at;
        }
    }

    pub(super) fn note_write(&mut self, now: Instant) {
        self.written_by = now;
    }

    /// An upper bound on the age of the oldest change that the copy lacks.
    pub(super) fn time(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.in_step_at)
    }

    /// The bytes of the commands that the copy is known to lack.
    pub(super) fn bytes(&self) -> u64 {
        self.samples.back().map_or(0, |sample| sample.offset - self.applied)
    }

    pub(super) fn has_applied(&self, offset: u64) -> bool {
        self.applied >= offset
    }

    /// Whether the copy has all that the source had at `time`, and the source is quiet and still answers.
    pub(super) fn is_complete_since(&self, time: Instant) -> bool {
        !self.is_interrupted && self.in_step_at >= time.max(self.written_by + SOURCE_QUIET)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_complete_only_when_the_source_was_asked_after_the_writers_stopped() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut lag = Lag::new(at(0), 10);
        lag.note_sample(at(5), 70);
        lag.note_sample(at(6), 90);
        lag.note_applied(70);
        assert_eq!((lag.time(at(7)).as_secs(), lag.bytes()), (2, 20));
        lag.note_write(at(7));
        lag.note_applied(90);
        assert!(!lag.is_complete_since(at(6)), "the source was written a moment ago");
        // A source that cannot be reached may have any change.
        assert!(lag.time(at(60)).as_secs() == 54 && !lag.is_complete_since(at(6)));
        lag.note_sample(at(61), 90);
        assert!(lag.is_complete_since(at(61)) && !lag.is_complete_since(at(62)));
    }

    #[test]
    fn the_first_answer_after_a_failed_one_does_not_complete_a_copy() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut lag = Lag::new(at(0), 10);
        lag.note_failed_sample();
        lag.note_sample(at(5), 10);
        assert!(!lag.is_complete_since(at(1)));
        lag.note_sample(at(6), 10);
        assert!(lag.is_complete_since(at(1)));
        lag.note_failed_sample();
        assert!(!lag.is_complete_since(at(1)), "the source may have been demoted");
    }
}
