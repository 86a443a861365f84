//! One session's part in pub/sub: its subscriptions, what holds its output back, and how far behind its client is.

use super::registry::Subscriptions;
use crate::limits::{REDIS_SUBSCRIBER_BYTES_HIGH, REDIS_SUBSCRIBER_BYTES_MAX, REDIS_SUBSCRIBER_READS_MS};
use crate::redis::resp::Protocol;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::{Instant, KeyspaceId};
use gtstore_protocol::wire::peer::Topic;
use gtstore_values::commands::glob;

#[derive(Debug, Default)]
pub(in crate::redis::session) struct Subscriber {
    pub(super) subscriptions: Subscriptions,
    /// When the session asked for the first of its present subscriptions, and when the latest took effect.
    pub(super) subscribed: (Instant, Instant),
    /// Changes of settings that peers have not confirmed yet. The session's output waits for them.
    pub(super) unconfirmed: usize,
    /// The session starts no further request until the peers have confirmed its changes of settings.
    pub(super) is_held: bool,
    /// How many of the session's replies wait for answers from other nodes.
    pub(super) deferred: usize,
    /// The database whose leader orders the session's messages.
    pub(super) database: KeyspaceId,
    /// The session publishes nothing before this time, because a subscriber is behind.
    pub(super) publish_at: Instant,
    /// When the session was given a message, if that was in this turn.
    pub(super) fed_at: Option<Instant>,
    /// The bytes that the connection had not sent after the last turn.
    unsent_bytes: usize,
    /// [`REDIS_SUBSCRIBER_BYTES_HIGH`], lowered to suit the memory budget when the session was last given a message.
    bytes_high: usize,
    /// Until this time, the client counts as reading its messages.
    reads_until: Instant,
}

impl Subscriber {
    #[inline]
    pub(in crate::redis::session) fn is_subscribed(&self) -> bool {
        self.subscriptions.bytes > 0
    }

    /// Whether a subscription may match the channel of a keyspace notification.
    pub(super) fn may_hear_events(&self) -> bool {
        const PREFIX: &[u8] = b"__key";
        self.subscriptions.all().any(|(topic, name)| match topic {
            Topic::Channel => name.starts_with(PREFIX),
            Topic::Pattern => glob::plain_prefix(name).iter().zip(PREFIX).all(|(one, other)| one == other),
            Topic::ShardChannel => false,
        })
    }

    /// Whether the session accepts only the commands of a subscriber. In RESP2, a client cannot tell other replies from
    /// messages.
    #[inline]
    pub(in crate::redis::session) fn only_listens(&self, protocol: Protocol) -> bool {
        self.is_subscribed() && protocol == Protocol::Two
    }

    #[inline]
    pub(in crate::redis::session) fn is_held(&self) -> bool {
        self.is_held && self.unconfirmed > 0
    }

    /// Whether a reply of the session waits for answers from other nodes.
    pub(in crate::redis::session) fn has_deferred(&self) -> bool {
        self.deferred > 0
    }

    /// The bytes of memory that the session's subscriptions take.
    pub(in crate::redis::session) fn bytes(&self) -> usize {
        self.subscriptions.bytes
    }

    pub(in crate::redis::session) fn count(&self, topic: Topic) -> usize {
        self.subscriptions.of(topic).len()
    }

    /// Notes that the session was given a push of another kind, which counts against the same limit on unread bytes.
    pub(in crate::redis::session) fn note_fed(&mut self, now: Instant) {
        self.fed_at = Some(now);
    }

    /// Ends a turn. Returns whether the session's output must wait.
    #[inline]
    pub(in crate::redis::session) fn end_turn(&mut self) -> bool {
        self.is_held = self.unconfirmed > 0;
        self.is_held
    }

    /// Notes that the connection was given `added` bytes in this turn, and has `unsent` bytes queued. The session holds
    /// `kept` more. Returns whether this turn's messages have taken the total over the limit.
    #[inline]
    pub(in crate::redis::session) fn overflows(
        &mut self,
        added: usize,
        unsent: usize,
        kept: usize,
        budget: Budget,
    ) -> bool {
        let before = std::mem::replace(&mut self.unsent_bytes, unsent);
        let Some(now) = self.fed_at.take() else { return false };
        let bytes_max = budget.per_request(REDIS_SUBSCRIBER_BYTES_MAX);
        self.bytes_high = bytes_max / (REDIS_SUBSCRIBER_BYTES_MAX / REDIS_SUBSCRIBER_BYTES_HIGH);
        // The client counts as reading only if bytes have left a large backlog. From a small backlog they may just have
        // moved into the kernel's socket buffer.
        if before > self.bytes_high / 2 && unsent < before + added {
            self.reads_until = now.after_ms(REDIS_SUBSCRIBER_READS_MS);
        }
        unsent + kept > bytes_max
    }

    /// Whether the client is far behind, and would catch up if publishers gave it time.
    pub(super) fn is_behind(&self, now: Instant) -> bool {
        self.unsent_bytes > self.bytes_high && now < self.reads_until
    }
}
