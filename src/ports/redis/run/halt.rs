//! Ends the jobs whose clients may have gone on at another node: all after a lapse of the node, and single writes that
//! wait for a slow link.
//!
//! ```text
//! running --halt--> halted: nothing is sent or repeated, and new jobs wait --the old jobs have ended--> running
//! ```
//! A request that the node has already is awaited, since its reply may hold a popped element. New jobs wait so that
//! they share no batch with the old ones.

use super::Runner;
use super::batches::ReplyTo;
use super::flights::Owner;
use gtstore_protocol::types::{ConnId, Instant, RequestId};

impl Runner {
    /// Makes every job that was submitted so far end without a further request to the node.
    pub fn halt(&mut self) {
        self.resume();
        self.flights.halt();
        self.ready.extend(std::mem::take(&mut self.paused).into_iter().map(|(_, id)| id));
    }

    /// Gives up each write that is a second old, if one of its clients `has_left`. The rest of its batch fails too.
    /// Returns the requests that the node has.
    pub fn give_up(&mut self, now: Instant, has_left: impl Fn(ConnId) -> bool) -> Vec<RequestId> {
        let is_task_left = |id: usize| self.tasks.get(id).is_some_and(|task| has_left(task.job_id.conn));
        self.flights.give_up(now, |owner| match owner {
            Owner::Task { id, .. } => is_task_left(id),
            Owner::Batch(id) => self.batches.awaiting(id).any(|to| match to {
                ReplyTo::Job(job_id) => has_left(job_id.conn),
                ReplyTo::Task(id) | ReplyTo::LastRun(id) => is_task_left(id),
                ReplyTo::Part(_) | ReplyTo::Nobody => false,
            }),
        })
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
