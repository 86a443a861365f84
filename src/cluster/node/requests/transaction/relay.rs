//! The job that passes a step on to its leader, for a coordinator that is cut off from that one.

use super::job::{For, Job, Next, Replies, Steps, only};
use crate::limits::STEP_MS;
use crate::node::env::Env;
use gtstore_protocol::limits::REQUEST_TTL_MS_MAX;
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::peer::{StepReply, StepRequest};

/// A step, and the connection on which it came.
#[derive(Debug)]
pub(super) struct Relay(pub(super) ConnId, pub(super) StepRequest);

impl Job for Relay {
    fn start(&mut self, env: &mut Env) -> Next {
        let StepRequest { ref address, ref step, wait_ms, .. } = self.1;
        let waits_until = env.now().after_ms(wait_ms.min(REQUEST_TTL_MS_MAX).into());
        Next::Steps(Steps {
            steps: vec![(address.clone(), step.clone())],
            deadline: waits_until.after_ms(STEP_MS),
            insists: false,
            asker: For::Peer(waits_until),
        })
    }

    fn on(&mut self, replies: Replies, _: &mut Env) -> Next {
        // A relay's deadline is no reason for the coordinator to leave the leader.
        let refused = |reason| {
            StepReply::Refused(if reason == Rejection::Contended { Rejection::Expired } else { reason })
        };
        Next::Relayed(self.0, self.1.id, only(replies).unwrap_or_else(refused))
    }
}
