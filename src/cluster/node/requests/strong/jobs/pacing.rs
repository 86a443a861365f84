//! Keeps a crowd of large requests from taking the leader's memory faster than the node can measure it.
//!
//! Between two readings of the memory, replies get a share of the budget, and further calls wait. By the next reading
//! the replies count as their clients' buffers. Only a few calls at a time may gather much from the disk.

use super::call::Outcome;
use super::ids::JobId;
use super::job::{Job, Work};
use crate::env::Env;
use crate::limits::{GATHERER_BUDGET_BYTES, GATHERER_BYTES_MIN};
use gtstore_protocol::types::Instant;
use gtstore_values::register::Ran;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Pacing {
    /// The calls that may hold much from the disk while they read more, each with its deadline.
    gatherers: BTreeMap<JobId, Instant>,
}

impl Pacing {
    /// Whether a job must wait before it runs.
    #[inline]
    pub fn holds_back(&mut self, job: &Job, env: &Env) -> bool {
        match &job.work {
            Work::Call(_) if job.reads.loaded.is_empty() => env.base.reply_room == 0,
            // What the disk has delivered takes memory until its job has run, so that job does not wait for a reading.
            Work::Call(call) => !self.may_gather(job, call.expiry(), env),
            Work::Step(_) | Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    /// Counts the reply of a job that has run to its end.
    #[inline]
    pub fn note_ran(&mut self, job: &Job, env: &mut Env) {
        let Work::Call(call) = &job.work else { return };
        let bytes = match &call.outcome {
            Some(Outcome::Read(Ok(Some(version)))) => version.value.len(),
            Some(Outcome::Ran(Ran::Replied { replies, .. })) => replies.len(),
            Some(Outcome::Read(_) | Outcome::Ran(_) | Outcome::Held(_)) | None => 0,
        };
        env.base.reply_room = env.base.reply_room.saturating_sub(bytes);
        if !self.gatherers.is_empty() {
            self.gatherers.remove(&job.id);
        }
    }

    fn may_gather(&mut self, job: &Job, deadline: Instant, env: &Env) -> bool {
        let bytes: usize = job.reads.loaded.values().map(|value| value.len()).sum();
        if bytes < GATHERER_BYTES_MIN || self.gatherers.contains_key(&job.id) {
            return true;
        }
        self.gatherers.retain(|_, deadline| *deadline > env.now());
        let has_room = self.gatherers.len() as u64 <= env.base.options.budget.bytes / GATHERER_BUDGET_BYTES;
        if has_room {
            self.gatherers.insert(job.id, deadline);
        }
        has_room
    }
}
