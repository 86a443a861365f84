//! One session's part in pub/sub: its subscriptions, what holds its output back, and how far behind its client is.

use super::registry::Subscriptions;
use crate::limits::{REDIS_SUBSCRIBER_BYTES, REDIS_SUBSCRIBER_READS_MS};
use crate::redis::resp::Protocol;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::peer::Topic;

#[derive(Debug, Default)]
pub(in crate::redis::session) struct Subscriber {
    pub(super) subscriptions: Subscriptions,
    /// When it made the first of its present subscriptions, and the latest.
    pub(super) subscribed: (Instant, Instant),
    /// The orders that other nodes must have before its output leaves.
    pub(super) holds: usize,
    /// It starts no further request until they are done.
    pub(super) is_held: bool,
    /// Its replies that wait for the tallies of the nodes.
    pub(super) deferred: usize,
    /// It publishes nothing before then, because a subscriber is behind.
    pub(super) publish_at: Instant,
    /// When it was given a message, if that was in this turn.
    pub(super) fed_at: Option<Instant>,
    /// What its connection had not sent after the last turn.
    unsent_bytes: usize,
    /// Until then its client counts as reading.
    reads_until: Instant,
}

impl Subscriber {
    #[inline]
    pub(in crate::redis::session) fn is_subscribed(&self) -> bool {
        self.subscriptions.bytes > 0
    }

    /// Whether it takes only the commands of a subscriber. RESP2 cannot tell other replies from messages.
    #[inline]
    pub(in crate::redis::session) fn only_listens(&self, protocol: Protocol) -> bool {
        self.is_subscribed() && protocol == Protocol::Two
    }

    #[inline]
    pub(in crate::redis::session) fn is_held(&self) -> bool {
        self.is_held && self.holds > 0
    }

    /// The memory of its subscriptions.
    pub(in crate::redis::session) fn bytes(&self) -> usize {
        self.subscriptions.bytes
    }

    pub(in crate::redis::session) fn count(&self, topic: Topic) -> usize {
        self.subscriptions.of(topic).len()
    }

    /// A turn ends. Returns whether its output must wait.
    #[inline]
    pub(in crate::redis::session) fn end_turn(&mut self) -> bool {
        self.is_held = self.holds > 0;
        self.is_held
    }

    /// Its connection was given `added` bytes, and has not sent `unsent`. Returns whether messages have taken those,
    /// with the `kept` ones, over the limit.
    #[inline]
    pub(in crate::redis::session) fn overflows(&mut self, added: usize, unsent: usize, kept: usize) -> bool {
        let before = std::mem::replace(&mut self.unsent_bytes, unsent);
        let Some(now) = self.fed_at.take() else { return false };
        // Below that, it may only be the kernel that takes bytes.
        if before > REDIS_SUBSCRIBER_BYTES.0 / 2 && unsent < before + added {
            self.reads_until = now.after_ms(REDIS_SUBSCRIBER_READS_MS);
        }
        unsent + kept > REDIS_SUBSCRIBER_BYTES.1
    }

    /// Whether its client is far behind, and would catch up if publishers gave it time.
    pub(super) fn is_behind(&self, now: Instant) -> bool {
        self.unsent_bytes > REDIS_SUBSCRIBER_BYTES.0 && now < self.reads_until
    }
}
