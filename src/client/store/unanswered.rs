//! Finds out whether any attempt at an administrative change was sent and never answered.
//!
//! The client retries a change at the next manager. That manager may refuse the change because the first one has
//! already made it, so a refusal alone does not show that nothing was done.

use super::Store;
use crate::{Input, Output};
use gtstore_protocol::types::RequestId;
use gtstore_protocol::wire::client::ClientRequest;

/// The requests that were sent and have had no reply, without the client's own probes and requests for the table.
#[derive(Debug, Default)]
pub(super) struct Unanswered(Vec<RequestId>);

impl Unanswered {
    pub(super) fn note_input(&mut self, input: &Input) {
        if let Input::Reply { request, .. } = input {
            self.0.retain(|sent| sent != request);
        }
    }

    pub(super) fn note_outputs(&mut self, outputs: &[Output]) {
        for output in outputs {
            if let Output::Send { request, message, .. } = output
                && !matches!(message, ClientRequest::Contact | ClientRequest::Table { .. })
            {
                self.0.push(*request);
            }
        }
    }
}

impl Store {
    /// Runs `work`. Also returns whether a request that was sent meanwhile has had no reply.
    #[doc(hidden)]
    pub fn tracking<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> (T, bool) {
        self.unanswered = Some(Unanswered::default());
        let done = work(self);
        (done, self.unanswered.take().is_some_and(|unanswered| !unanswered.0.is_empty()))
    }
}
