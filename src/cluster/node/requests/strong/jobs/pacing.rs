//! Keeps a crowd of large requests from taking the leader's memory faster than the node can measure it.
//!
//! Between two readings of the memory, replies get a share of the budget, and further calls wait. By the next reading
//! the replies count as their clients' buffers. Only a few calls at a time may gather much from the disk.

use super::call::Outcome;
use super::ids::JobId;
use super::job::{Job, Work};
use super::latest::Reads;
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
        let Work::Call(call) = &job.work else { return false };
        // What the disk has delivered takes memory until its job has run, so that job never waits here.
        job.reads.loaded.is_empty()
            && (env.base.reply_room == 0
                || (job.reads.needs_place && !self.take_place(job.id, call.expiry(), env)))
    }

    /// Whether a job that lacks values may wait for the disk. If not, it has dropped what it had, and must pause.
    pub fn may_gather(&mut self, job: &mut Job, env: &Env) -> bool {
        let Work::Call(call) = &job.work else { return true };
        let bytes: usize = job.reads.loaded.values().map(|value| value.len()).sum();
        if bytes < GATHERER_BYTES_MIN || self.take_place(job.id, call.expiry(), env) {
            return true;
        }
        job.reads = Reads { needs_place: true, ..Reads::default() };
        false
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

    fn take_place(&mut self, job: JobId, deadline: Instant, env: &Env) -> bool {
        self.gatherers.retain(|&other, deadline| other != job && *deadline > env.now());
        let has_room = self.gatherers.len() as u64 <= env.base.options.budget.bytes / GATHERER_BUDGET_BYTES;
        if has_room {
            self.gatherers.insert(job, deadline);
        }
        has_room
    }
}
