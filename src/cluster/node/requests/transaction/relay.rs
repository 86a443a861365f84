//! The task that passes a step on to its leader, for a coordinator that cannot reach the leader itself.

use super::phase::writes_whole;
use super::task::{Next, Replies, Steps, Task, only};
use crate::env::Env;
use crate::limits::STEP_MS;
use gtstore_protocol::limits::REQUEST_TTL_MS_MAX;
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::peer::{StepReply, StepRequest};

/// A step, and the connection on which it came.
#[derive(Debug)]
pub(super) struct Relay {
    pub(super) conn: ConnId,
    pub(super) request: StepRequest,
}

impl Task for Relay {
    fn start(&mut self, env: &mut Env) -> Next {
        let StepRequest { ref address, ref step, wait_ms, .. } = self.request;
        let waits_until = env.now().after_ms(wait_ms.min(REQUEST_TTL_MS_MAX).into());
        Next::Steps(Steps {
            steps: vec![(address.clone(), step.clone())],
            deadline: waits_until.after_ms(STEP_MS),
            retries_until_deadline: false,
            waits_until,
            uses_relays: false,
        })
    }

    fn on(&mut self, replies: Replies, _: &mut Env) -> Next {
        // Report the relay's own timeout as `Expired`, which the coordinator takes for a busy leader. Otherwise it
        // would turn to another owner.
        let refused = |reason| {
            StepReply::Refused(if reason == Rejection::Contended { Rejection::Expired } else { reason })
        };
        Next::Relayed(self.conn, self.request.id, only(replies).unwrap_or_else(refused))
    }

    fn could_write_late(&self) -> bool {
        writes_whole(&self.request.step)
    }
}
