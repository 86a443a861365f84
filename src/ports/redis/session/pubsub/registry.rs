//! Who is subscribed to what at this node, and the bit filter that summarizes those subscriptions for other nodes.

use crate::limits::REDIS_SUBSCRIPTION_BYTES;
use bytes::Bytes;
use gtstore_node::Bit;
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::peer::Topic;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

pub(super) const TOPICS: [Topic; 3] = [Topic::Channel, Topic::Pattern, Topic::ShardChannel];

/// A channel or pattern, preceded by its bit in the subscription filter. Sorted this way, the patterns that may match a
/// channel lie in a few ranges.
pub(super) type Name = (Bit, Bytes);

/// The subscriptions of all sessions.
#[derive(Debug, Default)]
pub(super) struct Registry {
    /// The subscribers of each name, separately for channels, patterns and shard channels.
    names: [BTreeMap<Name, BTreeSet<ConnId>>; 3],
    filter: Vec<u8>,
}

/// The subscriptions of one session.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    /// The subscribed names, separately for channels, patterns and shard channels.
    names: [BTreeSet<Bytes>; 3],
    /// The bytes of memory that the subscriptions take, here and in the registry.
    pub(super) bytes: usize,
}

impl Registry {
    /// Adds a subscription, unless the session has it.
    pub(super) fn add(&mut self, (conn, own): (ConnId, &mut Subscriptions), topic: Topic, name: &[u8]) {
        if let Some(name) = own.insert(topic, name) {
            let bit = Bit::of(topic, &name);
            self.names[topic as usize].entry((bit, name)).or_default().insert(conn);
            bit.put(&mut self.filter, true);
        }
    }

    /// Removes a subscription, if the session has it. Returns whether the filter has changed.
    pub(super) fn remove(
        &mut self,
        (conn, own): (ConnId, &mut Subscriptions),
        topic: Topic,
        name: &[u8],
    ) -> bool {
        let Some(name) = own.names[topic as usize].take(name) else { return false };
        own.bytes -= REDIS_SUBSCRIPTION_BYTES + name.len();
        let (names, name) = (&mut self.names[topic as usize], (Bit::of(topic, &name), name));
        if names.get_mut(&name).is_some_and(|conns| conns.remove(&conn) && conns.is_empty()) {
            names.remove(&name);
        }
        let first = (name.0, Bytes::new());
        let has_bit =
            |topic| self.from(topic, Bound::Included(&first)).next().is_some_and(|it| it.0.0 == name.0);
        let is_free = !TOPICS.into_iter().any(has_bit);
        name.0.put(&mut self.filter, !is_free);
        is_free
    }

    pub(super) fn subscribers(&self, topic: Topic, name: &Bytes) -> Option<&BTreeSet<ConnId>> {
        self.names[topic as usize].get(&(Bit::of(topic, name), name.clone()))
    }

    /// The names of a topic with their subscribers, in order.
    pub(super) fn from(
        &self,
        topic: Topic,
        start: Bound<&Name>,
    ) -> std::collections::btree_map::Range<'_, Name, BTreeSet<ConnId>> {
        self.names[topic as usize].range((start, Bound::Unbounded))
    }

    /// The number of a topic's names that have subscribers.
    pub(super) fn count(&self, topic: Topic) -> usize {
        self.names[topic as usize].len()
    }

    /// The filter for the present subscriptions, and for those to come that have these bits.
    pub(super) fn filter(&self, coming: impl Iterator<Item = Bit>) -> Bytes {
        let has_any = self.names.iter().any(|names| !names.is_empty());
        let mut filter = if has_any { self.filter.clone() } else { Vec::new() };
        coming.for_each(|bit| bit.put(&mut filter, true));
        filter.into()
    }
}

impl Subscriptions {
    /// Adds a subscription. Returns the stored name, unless the session had it already.
    pub(super) fn insert(&mut self, topic: Topic, name: &[u8]) -> Option<Bytes> {
        // A slice would keep the whole receive buffer alive.
        let name = Bytes::copy_from_slice(name);
        self.names[topic as usize].insert(name.clone()).then(|| {
            self.bytes += REDIS_SUBSCRIPTION_BYTES + name.len();
            name
        })
    }

    pub(super) fn of(&self, topic: Topic) -> &BTreeSet<Bytes> {
        &self.names[topic as usize]
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (Topic, &Bytes)> {
        TOPICS.into_iter().flat_map(|topic| self.of(topic).iter().map(move |name| (topic, name)))
    }

    pub(super) fn len(&self) -> usize {
        self.names.iter().map(BTreeSet::len).sum()
    }
}
