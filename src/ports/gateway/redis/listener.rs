//! A subscription that HTTP polls. It keeps a sample of the messages and counts the rest, so it slows no publisher.
//!
//! It is polled and not streamed, because a browser opens at most six connections to one server.

use super::dialogue::{Step, refusal};
use super::json::{Replies, Token, bulk};
use crate::limits::{HTTP_MESSAGE_BYTES_MAX, HTTP_MESSAGES_MAX};
use bytes::Bytes;
use gtstore_access::Principal;
use gtstore_protocol::wire::relay::Served;
use serde_json::{Value, json};

/// What identifies a listener: the user with its rights, the id that the client has chosen, and the words of the
/// PSUBSCRIBE. A poll must match all three. The rights decide which keys' events are kept, so a change of rights begins
/// a new listener.
pub(super) type Identity = (Option<Principal>, String, Vec<Bytes>);

#[derive(Debug)]
pub(super) struct Listener {
    pub(super) identity: Identity,
    messages: Vec<Value>,
    dropped: u64,
}

impl Listener {
    pub(super) fn new(identity: Identity) -> Self {
        Self { identity, messages: Vec::new(), dropped: 0 }
    }

    /// Handles the session's pushed messages. The first poll is answered once all nodes know of the subscription.
    pub(super) fn hear(&mut self, mut pushes: Replies<'_>) -> Option<Step> {
        let mut step = None;
        while let Some(head) = pushes.token() {
            match (head, [pushes.token(), pushes.token(), pushes.token()]) {
                (Token::Error(text), _) => return Some(Step::End(refusal(text))),
                (Token::Array(4), [_, _, Some(Token::Bulk(channel))]) => {
                    if let Some(Token::Bulk(message)) = pushes.token() {
                        self.keep(channel, message);
                    }
                }
                _ => step = Some(Step::Respond(self.take(true))),
            }
        }
        step
    }

    /// The response to a poll.
    pub(super) fn take(&mut self, is_new: bool) -> Served {
        let (messages, dropped) = (std::mem::take(&mut self.messages), std::mem::take(&mut self.dropped));
        Served::Json(
            format!("{}\n", json!({ "new": is_new, "messages": messages, "dropped": dropped })).into(),
        )
    }

    fn keep(&mut self, channel: &[u8], message: &[u8]) {
        if self.messages.len() >= HTTP_MESSAGES_MAX {
            self.dropped += 1;
            return;
        }
        let mut start = message.get(..HTTP_MESSAGE_BYTES_MAX).unwrap_or(message);
        // If the cut falls inside a UTF-8 character, that character is dropped, so that text stays valid.
        if let Err(error) = str::from_utf8(start)
            && error.error_len().is_none()
            && start.len() < message.len()
        {
            start = &start[..error.valid_up_to()];
        }
        self.messages
            .push(json!({ "channel": bulk(channel), "message": bulk(start), "bytes": message.len() }));
    }
}
