//! The stream from one other node to this one: it passes each item on once and in order, and collects the receipt.

use super::HERE;
use super::outbound::{ms_before, ms_since};
use crate::base::{Base, Requester};
use crate::filter::passes;
use gtstore_protocol::limits::channels::WINDOW_BYTES;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Incarnation, Instant, NodeId};
use gtstore_protocol::wire::local::{ChannelEvent, Origin};
use gtstore_protocol::wire::peer::{Interest, Item, Post, Receipt, Tally};
use std::collections::VecDeque;

#[derive(Debug)]
pub(super) struct Inbound {
    pub(super) life: Incarnation,
    pub(super) starts: u32,
    /// Where receipts are sent; none for this node's stream to itself.
    pub(super) requester: Option<Requester>,
    pub(super) interest: Option<Interest>,
    /// When this node had last left out a message for the sender because the sender's subscription filter did not
    /// match. Recorded when a new filter arrives.
    withheld_at: Option<Instant>,
    /// The number of the next new item.
    next: u64,
    /// The numbers of the items that the Redis port has not answered yet.
    open: VecDeque<u64>,
    tallies: Vec<(u64, Tally)>,
    tally_bytes: usize,
    owes_receipt: bool,
}

impl Inbound {
    pub(super) fn new(life: Incarnation) -> Self {
        let (starts, requester, interest, withheld_at, next, open, tallies, tally_bytes, owes_receipt) =
            Default::default();
        Self {
            life,
            starts,
            requester,
            interest,
            withheld_at,
            next,
            open,
            tallies,
            tally_bytes,
            owes_receipt,
        }
    }

    /// Handles a batch of pub/sub items from a peer. `filter` describes this node's subscriptions, and `withheld_at` is
    /// when this node last left out a message for that peer. Returns what is new.
    pub(super) fn on_post(
        &mut self,
        (node, post): (NodeId, Post),
        filter: &[u8],
        withheld_at: Option<Instant>,
        base: &Base,
    ) -> Vec<ChannelEvent> {
        let now = base.now.mono;
        (self.starts, self.owes_receipt) = (self.starts.max(post.starts), true);
        if post.interest.as_ref().map(|it| it.version) > self.version() {
            (self.interest, self.withheld_at) = (post.interest, withheld_at);
        }
        let mut events = Vec::new();
        if post.floor > self.next {
            self.next = post.floor;
            let dropped = post.dropped_ms_ago.filter(|_| !base.is_planted(Mutant::IgnoreDroppedMessages));
            events
                .extend(dropped.map(|ms| ChannelEvent::Missed { from: Instant(0), to: ms_before(now, ms) }));
        }
        if base.is_planted(Mutant::SkipLostPost) {
            self.next = self.next.max(post.first);
        }
        for (number, (age_ms, item)) in (post.first..u64::MAX).zip(post.items) {
            // An item that follows a lost batch is skipped. The sender repeats all items from the lost one on.
            if number != self.next && !base.is_planted(Mutant::TakePostTwice) {
                continue;
            }
            self.next += u64::from(number == self.next);
            if is_for(filter, &item) && (node == HERE || !matches!(item, Item::Cue(_))) {
                self.open.extend((!matches!(item, Item::Sent(_))).then_some(number));
                let origin = Origin { node, life: self.life, number };
                events.push(ChannelEvent::Item { origin, published: ms_before(now, age_ms), item });
            }
        }
        events
    }

    /// Records the Redis port's answer to the oldest unanswered item. Returns whether the acknowledgement for the
    /// sender is full.
    pub(super) fn on_tally(&mut self, number: u64, tally: Tally) -> bool {
        if self.open.pop_front_if(|open| *open == number).is_some() {
            self.tally_bytes += match &tally {
                Tally::Names(names) => names.iter().map(|name| 4 + name.len()).sum::<usize>(),
                Tally::Counts(counts) => size_of_val(&counts[..]),
                Tally::Part { reply, .. } => reply.len(),
                Tally::Delivered { .. } | Tally::TooMany => 0,
            } + size_of::<(u64, Tally)>();
            self.tallies.push((number, tally));
            self.owes_receipt = true;
        }
        self.tally_bytes >= WINDOW_BYTES
    }

    pub(super) fn take_receipt(&mut self, now: Instant) -> Option<Receipt> {
        std::mem::take(&mut self.owes_receipt).then(|| {
            self.tally_bytes = 0;
            Receipt {
                life: self.life,
                done: self.open.front().copied().unwrap_or(self.next),
                tallies: std::mem::take(&mut self.tallies),
                version: self.version(),
                withheld_ms_ago: self.withheld_at.map(|at| ms_since(now, at)),
            }
        })
    }

    fn version(&self) -> Option<u64> {
        self.interest.as_ref().map(|it| it.version)
    }
}

/// Whether an element of a pub/sub stream may concern a node. `filter` is the bitmap of that node's subscriptions. A
/// message must match it, and a PUBSUB query concerns every node that has a subscription. The others need none.
pub(super) fn is_for(filter: &[u8], item: &Item) -> bool {
    match item {
        Item::Message(message) | Item::Receivers(message) => passes(filter, message),
        Item::Names { .. } | Item::Counts { .. } | Item::LostEvents => !filter.is_empty(),
        Item::Survey(_) | Item::Invalidation(_) | Item::Sent(_) | Item::Cue(_) => true,
    }
}
