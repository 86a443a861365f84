//! Keeps a crowd of large requests from taking the leader's memory.
//!
//! ```text
//! a job reads much --the others hold less than the cap--> it has a share of the pool, until it is answered
//!        ^         '--else--> it drops what it has, and waits in line
//!        '--------------------------- the pool has room -------'
//! ```
//! A job is judged by what the others hold, so one that is larger than the cap still runs, and the pool exceeds its cap
//! by one job at most. The line is in the order of arrival, and no job with a share waits for one in the line.
//!
//! Between two readings of the memory, replies also get only a part of the budget, and further requests wait. By the
//! next reading the replies count as their clients' buffers.

use super::call::{Behind, Outcome};
use super::ids::JobId;
use super::job::{Job, Jobs, Later, Work};
use crate::env::Env;
use crate::limits::{POOL_BYTES_FREE, PROPOSED_COPIES};
use crate::pool::Pool;
use gtstore_values::register::Ran;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Pacing {
    /// The registers that jobs have read or are reading, and their replies.
    pool: Pool,
    /// The jobs that wait for a share, by their arrival. Some may have ended.
    line: BTreeMap<u64, Waiter>,
}

#[derive(Debug)]
struct Waiter {
    job: JobId,
    /// The share with which the job starts again.
    bytes: usize,
}

impl Pacing {
    /// Sets how many bytes a job may read in its next attempt. Returns false if replies have used up their memory, so
    /// that the job must wait until the node next measures its memory use.
    #[inline]
    pub fn begin(&self, job: &mut Job, env: &Env) -> bool {
        let own = job.reads.share_bytes();
        let has_room = self.pool.taken() - own < env.base.pool_bytes_max && (own > 0 || self.line.is_empty());
        // A step that ends a transaction is never limited, because the jobs that fill the pool may be waiting for it.
        let is_unbounded = has_room || (matches!(job.work, Work::Step(_)) && !job.serves_client());
        job.reads.bytes = 0;
        job.reads.bytes_max =
            if is_unbounded { usize::MAX } else { (own / copies(job)).max(POOL_BYTES_FREE) };
        // A job that has values from the disk never waits here, because they take memory until it has run.
        env.base.reply_room > 0 || !job.reads.loaded.is_empty() || !job.serves_client()
    }

    /// Charges the reply of a job that has finished running to `reply_room`. Resizes the job's share of the pool to
    /// what it holds until it is answered.
    #[inline]
    pub fn note_ran(&self, job: &mut Job, env: &mut Env) {
        let reply_bytes = match &job.work {
            Work::Call(call) => match &call.outcome {
                Some(Outcome::Read(Ok(Some(version)))) => version.value.len(),
                Some(Outcome::Ran(Ran::Replied { replies, .. })) => replies.len(),
                Some(Outcome::Read(_) | Outcome::Ran(_) | Outcome::Held(_)) | None => 0,
            },
            Work::Step(_) => job.reads.bytes,
            Work::Rewrite(_) | Work::Reclaim(..) => 0,
        };
        env.base.reply_room = env.base.reply_room.saturating_sub(reply_bytes);
        if reply_bytes.max(job.reads.bytes) > POOL_BYTES_FREE || job.reads.share.is_some() {
            // A write's registers stay in its proposal.
            let bytes = if job.is_read() { reply_bytes } else { reply_bytes.max(job.reads.bytes) };
            // A long step has been checked against the free memory. Its frame may be in transit for minutes, in which
            // the other jobs need a part of the pool.
            let taken = (bytes * copies(job)).min(if job.is_long() {
                env.base.pool_bytes_max / 2
            } else {
                usize::MAX
            });
            job.reads.release();
            job.reads.share = (bytes > POOL_BYTES_FREE).then(|| self.pool.take(taken));
        }
    }

    /// Charges what a job holds while it waits to the memory pool. Returns false if the job has asked for more than it
    /// may read, and is now queued for a share of the pool instead.
    pub fn may_wait(&mut self, job: &mut Job, later: &Later, env: &Env) -> bool {
        let (own, asked, copies) = (job.reads.share_bytes(), job.reads.bytes, copies(job));
        match later {
            Later::Disk if asked > job.reads.bytes_max => {
                // A job whose share was too small gets the whole pool next, so that it is not sent back to the queue
                // over and over.
                let bytes = (asked * copies).max(if own > 0 { env.base.pool_bytes_max } else { 0 });
                self.line.insert(job.id.arrival, Waiter { job: job.id, bytes });
                job.reads.release();
                job.note(Behind::Calls);
                job.delay();
                return false;
            }
            // These waits may be long, and the registers are likely to have changed by their end.
            Later::Unlock(..) | Later::UnlockOrTimeout(..) | Later::Lead | Later::Precheck => {
                if own.max(asked) > POOL_BYTES_FREE {
                    job.reads.release();
                }
            }
            Later::Disk
            | Later::Cell(_)
            | Later::Pause
            | Later::Space
            | Later::Never
            | Later::DiskFull
            | Later::OutOfMemory => {
                let bytes = asked.min(job.reads.bytes_max);
                if bytes > (own / copies).max(POOL_BYTES_FREE) {
                    job.reads.share = Some(self.pool.take(bytes * copies));
                }
            }
        }
        true
    }

    /// Gives the first jobs in the line their shares while the pool has room, and readies them.
    #[inline]
    pub fn admit(&mut self, jobs: &mut Jobs, env: &Env) {
        while self.pool.taken() < env.base.pool_bytes_max
            && let Some((_, Waiter { job: id, bytes })) = self.line.pop_first()
        {
            if let Some(job) = jobs.get_mut(id) {
                job.reads.share = Some(self.pool.take(bytes));
                jobs.ready.push(id);
            }
        }
    }

    /// The jobs in the line. Some may have ended.
    pub fn waiting(&self) -> impl Iterator<Item = JobId> {
        self.line.values().map(|waiter| waiter.job)
    }

    /// The bytes of all jobs' shares.
    pub fn taken(&self) -> usize {
        self.pool.taken()
    }
}

/// How many times a job's values count against the memory pool. A write's values are copied several times.
fn copies(job: &Job) -> usize {
    if job.is_read() { 1 } else { PROPOSED_COPIES }
}
