//! The stream from this node to one peer: the unacknowledged items, and which version of our interest the peer has.
//!
//! ```text
//! floor            floor + sent
//!   | sent, in the window | waiting |        without progress, all from the floor on are sent again
//! ```

use crate::limits::{
    CHANNELS_KEPT_BYTES_MAX, CHANNELS_KEPT_MS, CHANNELS_RESEND_MS_MAX, CHANNELS_RESEND_MS_MIN,
};
use gtstore_protocol::limits::channels::WINDOW_BYTES;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::{Incarnation, Instant};
use gtstore_protocol::wire::peer::{Interest, Item, Post, Receipt};
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(super) struct Outbound {
    /// The unacknowledged items, each with the time at which it was published.
    items: VecDeque<(Instant, Item)>,
    bytes: usize,
    /// The number of the first item in `items`.
    floor: u64,
    sent: usize,
    sent_bytes: usize,
    /// When the latest dropped message was published. Cleared once the receiver knows of the drop.
    dropped_at: Option<Instant>,
    is_drop_sent: bool,
    /// The version of this node's subscription filter that the receiver has acknowledged. `telling` is the version in
    /// flight.
    told: Option<u64>,
    telling: Option<u64>,
    /// When everything in flight is sent again. `resends` counts how often that has happened without progress.
    resend_at: Option<Instant>,
    resends: u32,
}

impl Outbound {
    /// Adds an item, and returns its number.
    pub(super) fn push(&mut self, now: Instant, item: Item, budget: Budget) -> u64 {
        self.bytes += item.bytes();
        self.items.push_back((now, item));
        while self.bytes > budget.cap(CHANNELS_KEPT_BYTES_MAX) && self.items.len() > 1 {
            self.drop_first();
        }
        self.floor + self.items.len() as u64 - 1
    }

    /// The next batch to send, if there is one. `interest` is this node's subscription filter, if the receiver is to
    /// know it. A receiver that answers no probes gets the filter, but no items.
    pub(super) fn post(
        &mut self,
        now: Instant,
        (life, starts): (Incarnation, u32),
        interest: Option<&Interest>,
        is_heard: bool,
    ) -> Option<Post> {
        let interest = interest.filter(|it| self.telling.is_none() && self.told != Some(it.version));
        let (first, mut items) = (self.floor + self.sent as u64, Vec::new());
        while let Some((at, item)) =
            self.items.get(self.sent).filter(|_| is_heard && self.sent_bytes < WINDOW_BYTES)
        {
            (self.sent, self.sent_bytes) = (self.sent + 1, self.sent_bytes + item.bytes());
            items.push((ms_since(now, *at), item.clone()));
        }
        let has_drop = is_heard && self.dropped_at.is_some() && !self.is_drop_sent;
        if items.is_empty() && interest.is_none() && !has_drop {
            return None;
        }
        self.is_drop_sent = true;
        self.telling = self.telling.or(interest.map(|it| it.version));
        self.await_receipt(now);
        let dropped_ms_ago = self.dropped_at.map(|at| ms_since(now, at));
        Some(Post {
            life,
            starts,
            floor: self.floor,
            dropped_ms_ago,
            interest: interest.cloned(),
            first,
            items,
        })
    }

    pub(super) fn on_receipt(&mut self, now: Instant, receipt: &Receipt) {
        let before = (self.floor, self.telling, self.dropped_at);
        self.dropped_at.take_if(|_| receipt.done >= self.floor);
        while self.floor < receipt.done && self.pop().is_some() {}
        self.told = self.told.max(receipt.version);
        self.telling.take_if(|&mut version| receipt.version >= Some(version));
        if before != (self.floor, self.telling, self.dropped_at) {
            (self.resend_at, self.resends) = (None, 0);
            if self.sent > 0 || self.telling.is_some() || self.dropped_at.is_some() {
                self.await_receipt(now);
            }
        }
    }

    /// Drops the items that are too old. If the receiver has not acknowledged in time, prepares a resend.
    /// `may_resend` says that it is heard, and that its link no longer carries the first copy.
    pub(super) fn tick(&mut self, now: Instant, may_resend: bool) {
        while self.items.front().is_some_and(|(at, _)| at.after_ms(CHANNELS_KEPT_MS) <= now) {
            self.drop_first();
        }
        if may_resend && self.resend_at.is_some_and(|at| at <= now) {
            self.rewind();
            self.resends += 1;
        }
    }

    /// Prepares to send everything again: the receiver may have lost all that was in flight, and may have restarted.
    pub(super) fn start_over(&mut self) {
        self.rewind();
        (self.told, self.resends) = (None, 0);
    }

    /// Whether the receiver has acknowledged all items, the notice of any dropped items, and this version of the
    /// subscription filter.
    pub(super) fn is_idle(&self, interest: Option<&Interest>) -> bool {
        self.items.is_empty()
            && self.dropped_at.is_none()
            && interest.is_none_or(|it| self.has_told(it.version))
    }

    pub(super) fn has_told(&self, version: u64) -> bool {
        self.told >= Some(version)
    }

    /// Whether an item is acknowledged, or dropped.
    pub(super) fn is_over(&self, number: u64) -> bool {
        number < self.floor
    }

    fn await_receipt(&mut self, now: Instant) {
        let pause_ms = (CHANNELS_RESEND_MS_MIN << self.resends.min(8)).min(CHANNELS_RESEND_MS_MAX);
        self.resend_at.get_or_insert(now.after_ms(pause_ms));
    }

    fn rewind(&mut self) {
        (self.sent, self.sent_bytes, self.is_drop_sent, self.telling, self.resend_at) = Default::default();
    }

    fn drop_first(&mut self) {
        let is_missed = |item: &Item| match item {
            Item::Invalidation(invalidation) => invalidation.is_total || !invalidation.keys.is_empty(),
            other => matches!(other, Item::Message(_) | Item::LostEvents),
        };
        if let Some((at, _)) = self.pop().filter(|(_, item)| is_missed(item)) {
            (self.dropped_at, self.is_drop_sent) = (Some(at), false);
        }
    }

    fn pop(&mut self) -> Option<(Instant, Item)> {
        let (at, item) = self.items.pop_front()?;
        (self.floor, self.bytes) = (self.floor + 1, self.bytes - item.bytes());
        if self.sent > 0 {
            (self.sent, self.sent_bytes) = (self.sent - 1, self.sent_bytes - item.bytes());
        }
        Some((at, item))
    }
}

/// The milliseconds since `at`. They are rounded down, so that the receiver never dates an event too early.
pub(super) fn ms_since(now: Instant, at: Instant) -> u32 {
    u32::try_from(now.micros_since(at) / 1000).unwrap_or(u32::MAX)
}

pub(super) fn ms_before(now: Instant, ms: u32) -> Instant {
    Instant(now.0.saturating_sub(1000 * u64::from(ms)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use gtstore_protocol::types::NodeId;
    use gtstore_protocol::wire::peer::Invalidation;

    #[test]
    fn the_receiver_is_told_of_a_dropped_invalidation_but_not_of_a_dropped_probe() {
        for keys in [vec![Bytes::from("k")], Vec::new()] {
            let (mut outbound, is_probe) = (Outbound::default(), keys.is_empty());
            let invalidation =
                Invalidation { node: NodeId(2), client: 1, user: String::new(), is_total: false, keys };
            outbound.push(Instant(0), Item::Invalidation(invalidation), Budget::default());
            outbound.tick(Instant(0).after_ms(CHANNELS_KEPT_MS), false);
            assert_eq!(outbound.is_idle(None), is_probe);
        }
    }
}
