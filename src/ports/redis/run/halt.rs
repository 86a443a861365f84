//! Ends all jobs after a lapse of the node, because their clients may have gone on at another node.
//!
//! ```text
//! running --halt--> halted: nothing is sent or repeated, and new jobs wait --the old jobs have ended--> running
//! ```
//! A request that the node has already is awaited, since its reply may hold a popped element. New jobs wait so that
//! they share no batch with the old ones.

use super::Runner;
use gtstore_protocol::types::Instant;

impl Runner {
    /// Makes every job that was submitted so far end without a further request to the node.
    pub fn halt(&mut self) {
        self.resume();
        self.flights.halt();
        self.ready.extend(std::mem::take(&mut self.paused).into_iter().map(|(_, id)| id));
    }

    /// When the oldest write that is unanswered was first due.
    #[must_use]
    pub fn oldest_write(&self) -> Option<Instant> {
        self.flights.oldest_write()
    }

    /// Whether the runner is halted, and the jobs from before have all ended.
    pub(super) fn may_resume(&self) -> bool {
        self.flights.is_halted && self.open_jobs == self.done.len()
    }

    /// Starts the jobs that have waited.
    pub(super) fn resume(&mut self) {
        self.flights.is_halted = false;
        std::mem::take(&mut self.waiting).into_iter().for_each(|(job_id, job)| self.submit(job_id, job));
    }
}
