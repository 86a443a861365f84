//! What this node has done, in figures: since its start, and in steps over the last quarter of an hour.
//!
//! It counts and never steers. Requests are noted where they are answered, so that each counts once,
//! whoever coordinated it.

use crate::histogram::Histogram;
use crate::limits::{FIGURE_STEP_MS, FIGURE_STEPS_MAX};
use crate::types::WallMs;
use crate::wire::client::{DataResult, FigureStep, Figures, Work};
use std::collections::VecDeque;

/// See the module.
#[derive(Debug, Default)]
pub struct Statistics {
    work: Work,
    copies: Histogram,
    steps: VecDeque<FigureStep>,
    started: WallMs,
}

impl Statistics {
    /// The node starts.
    pub fn start(&mut self, wall: WallMs) {
        self.started = wall;
    }

    /// A client's request was answered after so long.
    pub fn answered(&mut self, wall: WallMs, took_us: u64, result: &DataResult) {
        let step = Self::step_at(&mut self.steps, wall);
        for work in [&mut self.work, &mut step.work] {
            match result {
                DataResult::Stored { .. } => work.writes.note(took_us),
                DataResult::Found { .. } | DataResult::Missing { .. } => work.reads.note(took_us),
                DataResult::Refused(reason) => work.failed += u64::from(reason.is_cluster_fault()),
            }
        }
    }

    /// Another owner has answered for its copy after so long.
    pub fn copy_answered(&mut self, took_us: u64) {
        self.copies.note(took_us);
    }

    /// All of it, of the steps those that end after `since`.
    pub fn tell(&self, since: WallMs) -> Figures {
        let steps = self.steps.iter().filter(|step| step.end > since).cloned().collect();
        let (work, copies) = (self.work.clone(), self.copies.clone());
        Figures { work, copies, steps, heard: Vec::new(), started: self.started }
    }

    /// The step that the time is in. All nodes have the same, as far as their clocks agree.
    fn step_at(steps: &mut VecDeque<FigureStep>, wall: WallMs) -> &mut FigureStep {
        let end = WallMs((wall.0 / FIGURE_STEP_MS + 1) * FIGURE_STEP_MS);
        // A clock that was set back goes on in the latest step.
        if steps.back().is_none_or(|last| last.end < end) {
            if steps.len() >= FIGURE_STEPS_MAX {
                steps.pop_front();
            }
            steps.push_back(FigureStep { end, ..FigureStep::default() });
        }
        let last = steps.len() - 1;
        &mut steps[last]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Epoch;
    use crate::version::Context;
    use crate::wire::client::Reason;

    #[test]
    fn the_latest_steps_are_kept_and_told_once() {
        let mut figures = Statistics::default();
        let read = DataResult::Missing { context: Context::default() };
        for second in 0..10_000u64 {
            figures.answered(WallMs(second * 1000), 100, &read);
        }
        let told = figures.tell(WallMs(0));
        assert_eq!((told.work.reads.count(), told.steps.len()), (10_000, FIGURE_STEPS_MAX));
        assert_eq!(
            told.steps.last().map(|step| (step.end, step.work.reads.count())),
            Some((WallMs(10_000_000), 5))
        );
        assert_eq!(figures.tell(WallMs(9_995_000)).steps.len(), 1);
        figures.answered(WallMs(5), 100, &read);
        assert_eq!(figures.tell(WallMs(9_995_000)).steps[0].work.reads.count(), 6, "a clock set back");
    }

    #[test]
    fn a_caller_s_mistake_is_no_failure_of_the_cluster() {
        let mut figures = Statistics::default();
        for reason in [Reason::KeyTooLong { max: 20 }, Reason::NotOwner(Epoch(3)), Reason::NoQuorum] {
            figures.answered(WallMs(0), 100, &DataResult::Refused(reason));
        }
        assert_eq!(figures.tell(WallMs(0)).work.failed, 1);
    }
}
