//! Runs the batches of Redis commands that need a [long step](gtstore_values::step) (`docs/design/redis.md`,
//! "Long steps").
//!
//! ```text
//! a short step is over a limit --> all peers are told that the owners are busy --next turn--> the long step
//!                                  the peers are told that it has ended <--its frame is merged--'
//! ```
//! The notice keeps the peers from taking the silent owners for dead. It only steers: no answer depends on it.

use crate::env::Env;
use crate::limits::{LONG_STEP_COPIES, LONG_STEP_DISK_COPIES, LONG_STEP_TURN_MS};
use crate::requests::strong::jobs::ids::JobId;
use crate::requests::strong::jobs::job::Later;
use gtstore_protocol::types::{Instant, Shard};
use gtstore_values::step::StepLimits;

/// Lets one long step run in a turn, and only after its notice has been sent.
#[derive(Debug, Default)]
pub struct LongSteps {
    /// The job whose notice has been sent and that has yet to run, and the turn of that notice.
    announced: Option<(JobId, Instant)>,
}

impl LongSteps {
    /// Announces a job's long step, and has the job wait for a later turn. Fails while it must wait, also for the step
    /// of another job.
    pub fn take_turn(&mut self, job: JobId, shard: Shard, env: &mut Env) -> Result<(), Later> {
        let now = env.now();
        match self.announced {
            Some((announced, at)) if announced == job && at < now && env.peers.is_announcing(now) => {
                self.announced = None;
                return Ok(());
            }
            // A long step has been announced recently, so wait. An older announcement is replaced, because its job may
            // have ended without running.
            Some((_, at)) if now < at.after_ms(LONG_STEP_TURN_MS) => {}
            Some(_) | None => {
                self.announced = Some((job, now));
                env.announce_busy(shard);
            }
        }
        Err(Later::Pause)
    }
}

/// The limits of a long step now; `None` if the node has too little memory or disk space, or may not run one.
pub fn long_limits(env: &Env) -> Option<StepLimits> {
    let memory = env.replica.memory_figures();
    let free = memory.budget_bytes.saturating_sub(memory.used_bytes + memory.cache_bytes);
    let disk_free = env.replica.put_bytes().unwrap_or(u64::MAX);
    let bytes = (free / LONG_STEP_COPIES).min(disk_free / LONG_STEP_DISK_COPIES);
    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    StepLimits::long(env.base.view.level(), bytes.min(env.base.options.step_bytes))
}
