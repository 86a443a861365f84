//! Delivers an item from any node to this node's subscribers, in as many turns as that takes. An item is a message, or
//! a query of PUBSUB.

use super::registry::{Name, Registry};
use super::subscriber::Subscriber;
use crate::limits::{REDIS_DELIVERY_STEPS_PER_TURN, REDIS_DELIVERY_STEPS_PER_VISIT, REDIS_MATCH_STEPS_MAX};
use crate::redis::resp::{encode, encode_push};
use crate::redis::session::activity::Metrics;
use crate::redis::session::state::{Session, Stage};
use bytes::Bytes;
use gtstore_access::{Keys, Need};
use gtstore_node::Bit;
use gtstore_protocol::limits::channels::{ITEM_BYTES_MAX, ITEM_OVERHEAD_BYTES};
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_protocol::wire::codec::SHARED_BYTES_MIN;
use gtstore_protocol::wire::peer::{Audience, Item, Publication, Tally, Topic};
use gtstore_values::commands::glob;
use gtstore_values::is_for_sentinel;
use gtstore_values::reply::Reply;
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

const SLOW_PATTERN: Reply = Reply::fixed_error(
    "ERR a pattern of this connection takes too long to match; subscribe to a simpler one",
);

/// The sessions that may receive messages, with what a delivery updates.
pub(in crate::redis::session) struct Readers<'a> {
    pub(in crate::redis::session) now: Instant,
    pub(in crate::redis::session) sessions: &'a mut BTreeMap<ConnId, Box<Session>>,
    pub(in crate::redis::session) touched: &'a mut Vec<ConnId>,
    pub(in crate::redis::session) metrics: &'a mut Metrics,
}

/// The progress in delivering the oldest message or PUBSUB query, and the work done in this turn of the event loop.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    pub(super) steps: usize,
    /// The last channel or pattern that was handled, if the delivery was interrupted at the end of a turn.
    after: Option<Name>,
    /// Whether the message's receivers are only counted, for a script.
    only_counts: bool,
    count: u32,
    is_behind: bool,
    names: Vec<Bytes>,
    name_bytes: usize,
}

impl Delivery {
    pub(super) fn has_used_turn(&self) -> bool {
        self.steps >= REDIS_DELIVERY_STEPS_PER_TURN
    }

    /// Continues to deliver a message, or to answer a PUBSUB query. Returns this node's result, or `None` if the budget
    /// for this turn of the event loop runs out first.
    pub(super) fn advance(
        &mut self,
        (item, published): (&Item, Instant),
        registry: &Registry,
        readers: &mut Readers<'_>,
    ) -> Option<Tally> {
        self.steps += REDIS_DELIVERY_STEPS_PER_VISIT;
        let tally = match item {
            Item::Message(message) | Item::Receivers(message) => {
                self.only_counts = matches!(item, Item::Receivers(_));
                self.publish((message, published), registry, readers)?
            }
            Item::Names { topic, pattern } => self.list(*topic, pattern.as_deref(), registry)?,
            Item::Counts { topic, names } => {
                self.steps += names.len() * REDIS_DELIVERY_STEPS_PER_VISIT;
                let count = |name| registry.subscribers(*topic, name).map_or(0, BTreeSet::len) as u32;
                Tally::Counts(names.iter().map(count).collect())
            }
            Item::LostEvents => {
                readers.end_missed(Instant(0), published, Subscriber::may_hear_events);
                Tally::Counts(Vec::new())
            }
            // The sessions take it from the hub, and answer it.
            Item::Survey(_) => return None,
            // The hub deals with these itself.
            Item::Invalidation(_) | Item::Sent(_) | Item::Cue(_) => Tally::Counts(Vec::new()),
        };
        *self = Self { steps: self.steps, ..Self::default() };
        Some(tally)
    }

    fn publish(
        &mut self,
        sent @ (message, _): (&Publication, Instant),
        registry: &Registry,
        readers: &mut Readers<'_>,
    ) -> Option<Tally> {
        let (is_sharded, channel) = (message.audience == Audience::Shard, &message.channel);
        let (topic, kind) =
            if is_sharded { (Topic::ShardChannel, "smessage") } else { (Topic::Channel, "message") };
        let after = self.after.take();
        if let Some(conns) = registry.subscribers(topic, channel).filter(|_| after.is_none()) {
            self.push((kind, None), sent, conns, readers);
        }
        let has_patterns = !is_sharded && registry.count(Topic::Pattern) > 0;
        let mut bits: SmallVec<Bit, 32> =
            Bit::of_patterns_for(channel).take_while(|_| has_patterns).collect();
        bits.sort_unstable();
        bits.dedup();
        for bit in bits {
            let first = (bit, Bytes::new());
            let start = after
                .as_ref()
                .filter(|after| after.0 >= bit)
                .map_or(Bound::Included(&first), Bound::Excluded);
            for (name, conns) in registry.from(Topic::Pattern, start).take_while(|(name, _)| name.0 == bit) {
                match self.matches(&name.1, channel) {
                    Some(true) => self.push(("pmessage", Some(&name.1)), sent, conns, readers),
                    Some(false) => {}
                    None => conns.iter().for_each(|&conn| readers.end_for_pattern(conn)),
                }
                self.pause_after(name)?;
            }
        }
        Some(Tally::Delivered { count: self.count, is_behind: self.is_behind })
    }

    fn list(&mut self, topic: Topic, pattern: Option<&[u8]>, registry: &Registry) -> Option<Tally> {
        let after = self.after.take();
        for (name, _) in registry.from(topic, after.as_ref().map_or(Bound::Unbounded, Bound::Excluded)) {
            let Some(is_meant) = self.matches(pattern.unwrap_or(b"*"), &name.1) else {
                return Some(Tally::TooMany);
            };
            if is_meant {
                self.name_bytes += ITEM_OVERHEAD_BYTES + name.1.len();
                self.names.push(name.1.clone());
            }
            if self.name_bytes > ITEM_BYTES_MAX {
                return Some(Tally::TooMany);
            }
            self.pause_after(name)?;
        }
        Some(Tally::Names(std::mem::take(&mut self.names)))
    }

    /// Whether a channel matches a pattern; `None` if the pattern takes too long.
    fn matches(&mut self, pattern: &[u8], channel: &[u8]) -> Option<bool> {
        let mut left = REDIS_MATCH_STEPS_MAX;
        let is_match = glob::matches_within(pattern, channel, &mut left);
        self.steps += REDIS_DELIVERY_STEPS_PER_VISIT + REDIS_MATCH_STEPS_MAX - left;
        is_match
    }

    /// Returns `None` if the budget for this turn is used up. The delivery then resumes after this name in the next
    /// turn.
    fn pause_after(&mut self, name: &Name) -> Option<()> {
        self.after = self.has_used_turn().then(|| name.clone());
        self.after.is_none().then_some(())
    }

    /// Writes a message to the subscribers of its channel, or of a pattern.
    fn push(
        &mut self,
        (kind, pattern): (&'static str, Option<&Bytes>),
        (message, published): (&Publication, Instant),
        conns: &BTreeSet<ConnId>,
        readers: &mut Readers<'_>,
    ) {
        let words = pattern.into_iter().chain([&message.channel, &message.payload]).cloned().map(Reply::Bulk);
        let words: SmallVec<Reply, 4> = std::iter::once(Reply::bulk(kind)).chain(words).collect();
        let bytes = message.channel.len() + message.payload.len();
        self.steps += conns.len() * (REDIS_DELIVERY_STEPS_PER_VISIT + bytes.min(SHARED_BYTES_MIN) / 4);
        for conn in conns {
            let Some(session) = readers.sessions.get_mut(conn) else { continue };
            // A message that was delayed is not for clients that subscribed after it was published.
            if session.stage != Stage::Open || session.subscriber.subscribed.0 > published {
                continue;
            }
            if let (Audience::Readers { keyspace, key }, Some(caller)) = (&message.audience, &session.caller)
                && !caller.meets(Need::Read(Keys::One(keyspace, key)))
            {
                continue;
            }
            self.count += 1;
            if self.only_counts {
                continue;
            }
            encode_push(&words, session.choices.protocol, &mut session.out);
            session.caller.iter().for_each(|caller| caller.charge(readers.now, 0, bytes));
            session.subscriber.fed_at = Some(readers.now);
            session.touch(readers.touched);
            self.is_behind |= session.subscriber.is_behind(readers.now);
            readers.metrics.delivered += 1;
        }
    }
}

impl Readers<'_> {
    /// Writes a message of this node's sentinel to those of `conns` that are subscribed to its channel. At the Redis
    /// port only Sentinel's own patterns count, because an application that listens to `*` does not expect such a
    /// message.
    pub(in crate::redis::session) fn push_local(
        &mut self,
        conns: &BTreeSet<ConnId>,
        channel: &'static str,
        payload: &Bytes,
    ) {
        for conn in conns {
            let Some(session) = self.sessions.get_mut(conn).filter(|it| it.stage == Stage::Open) else {
                continue;
            };
            let own = &session.subscriber.subscriptions;
            let by_name =
                own.of(Topic::Channel).contains(channel.as_bytes()).then(|| vec![Reply::bulk("message")]);
            let by_patterns = (own.of(Topic::Pattern).iter())
                .filter(|pattern| session.is_sentinel || is_for_sentinel(Topic::Pattern, pattern))
                .filter(|pattern| glob::matches(pattern, channel.as_bytes()))
                .map(|pattern| vec![Reply::bulk("pmessage"), Reply::Bulk(pattern.clone())]);
            let pushes: Vec<_> = by_name.into_iter().chain(by_patterns).collect();
            for mut words in pushes {
                words.extend([Reply::bulk(channel), Reply::Bulk(payload.clone())]);
                encode_push(&words, session.choices.protocol, &mut session.out);
                session.subscriber.fed_at = Some(self.now);
                session.touch(self.touched);
                self.metrics.delivered += 1;
            }
        }
    }

    /// Closes those of `conns` that are subscribed, because this node's sentinel has nothing to tell them.
    pub(in crate::redis::session) fn end_local(&mut self, conns: &BTreeSet<ConnId>) {
        for conn in conns {
            let Some(session) = self.sessions.get_mut(conn) else { continue };
            if session.stage == Stage::Open && session.subscriber.is_subscribed() {
                log::warn!(
                    "the Sentinel subscriber at {} is closed: this node names no master",
                    session.peer
                );
                session.stage = Stage::Ended;
                session.touch(self.touched);
                self.metrics.count_closed("missed", 1);
            }
        }
    }

    /// Closes the subscribers of one sort that may have missed a message between `from` and `to`. They get no error
    /// reply, because clients subscribe again only after a lost connection.
    pub(super) fn end_missed(&mut self, from: Instant, to: Instant, is_meant: fn(&Subscriber) -> bool) {
        let mut count = 0;
        for session in self.sessions.values_mut().filter(|it| it.stage == Stage::Open && !it.is_sentinel) {
            let (first, latest) = session.subscriber.subscribed;
            if from <= latest && first <= to && is_meant(&session.subscriber) {
                session.stage = Stage::Ended;
                session.touch(self.touched);
                count += 1;
            }
        }
        if count > 0 {
            log::warn!(
                "{count} Redis subscribers are closed: they may have missed messages from another node"
            );
            self.metrics.count_closed("missed", count);
        }
    }

    fn end_for_pattern(&mut self, conn: ConnId) {
        let Some(session) = self.sessions.get_mut(&conn).filter(|it| it.stage == Stage::Open) else { return };
        log::warn!("the Redis subscriber at {} is closed: its pattern takes too long to match", session.peer);
        encode(&SLOW_PATTERN, session.choices.protocol, &mut session.out);
        session.stage = Stage::Ended;
        session.touch(self.touched);
        self.metrics.count_closed("pattern", 1);
    }
}
