//! The pub/sub state for one peer: both streams, the local operations that wait for it, and what may have been missed.

use super::inbound::{Inbound, is_for};
use super::outbound::{Outbound, ms_before};
use super::waits::{Queue, Wait, Waits};
use crate::base::Base;
use crate::limits::{CHANNELS_WAIT_MS, SURVEY_WAIT_MS};
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Incarnation, Instant};
use gtstore_protocol::wire::local::ChannelEvent;
use gtstore_protocol::wire::peer::{Item, Receipt};

#[derive(Debug, Default)]
pub(super) struct Link {
    pub(super) outbound: Outbound,
    pub(super) inbound: Option<Inbound>,
    /// When a message was last withheld from the node, because its filter did not pass it.
    pub(super) withheld_at: Option<Instant>,
    /// The Redis port's operations that wait for the peer to acknowledge an item. Those in `told` wait for it to
    /// acknowledge a version of this node's subscription filter.
    pub(super) asked: Queue,
    pub(super) told: Queue,
    /// The surveys that wait for the peer. They are given up sooner than the operations in `asked`.
    pub(super) surveyed: Queue,
    late: Option<Late>,
    /// The peer's incarnation at the last look, and whether it was known to be down then.
    pub(super) life: Option<Incarnation>,
    pub(super) is_down: bool,
}

/// Subscriptions that were confirmed to their clients before the peer had acknowledged them. They may have missed
/// messages that the peer published meanwhile.
#[derive(Clone, Copy, Debug)]
struct Late {
    /// When the first of these subscriptions was made. `confirmed` is when it was confirmed.
    since: Instant,
    confirmed: Instant,
    /// The version of this node's subscription filter that includes all of these subscriptions.
    version: u64,
}

impl Link {
    /// A new link. Messages that were published up to `withheld_at` count as not sent to the peer. If this node has
    /// subscriptions already, `filter_version` is the version of its subscription filter. They then count as `Late`,
    /// since the peer has not acknowledged them.
    pub(super) fn new(withheld_at: Option<Instant>, filter_version: Option<u64>) -> Self {
        let late = filter_version.map(|version| Late { since: Instant(0), confirmed: Instant(0), version });
        Self { withheld_at, late, ..Self::default() }
    }

    /// Whether an item is to be sent to the node. Until the node has reported its subscription filter, every item is.
    pub(super) fn wants(&self, item: &Item) -> bool {
        self.filter().is_none_or(|filter| is_for(filter, item))
    }

    /// The node's subscription filter, once it has reported that.
    pub(super) fn filter(&self) -> Option<&Bytes> {
        Some(&self.inbound.as_ref()?.interest.as_ref()?.filter)
    }

    pub(super) fn on_receipt(&mut self, receipt: Receipt, waits: &mut Waits, base: &Base) {
        let now = base.now.mono;
        self.outbound.on_receipt(now, &receipt);
        if let Some(late) = self.late.take_if(|late| receipt.version >= Some(late.version))
            && let Some(to) = receipt.withheld_ms_ago.map(|ms| ms_before(now, ms))
            && to >= late.confirmed
            && !base.is_planted(Mutant::TrustLateInterest)
        {
            waits.events.push(ChannelEvent::Missed { from: late.since, to });
        }
        for (number, tally) in receipt.tallies {
            waits.note([&self.asked, &self.surveyed], number, tally);
        }
        for queue in [&mut self.asked, &mut self.surveyed] {
            waits.end(queue, |wait| self.outbound.is_over(wait.number));
        }
        waits.end(&mut self.told, |wait| self.outbound.has_told(wait.number));
    }

    /// Ends the waits that have lasted too long, or all if the node is not heard.
    pub(super) fn give_up(&mut self, now: Instant, is_heard: bool, waits: &mut Waits) {
        let is_over = |wait: &Wait| !is_heard || wait.since.after_ms(CHANNELS_WAIT_MS) <= now;
        waits.end(&mut self.asked, is_over);
        waits.end(&mut self.surveyed, |wait| !is_heard || wait.since.after_ms(SURVEY_WAIT_MS) <= now);
        for wait in self.told.iter().take_while(|wait| is_over(wait)) {
            let late = self.late.get_or_insert(Late { since: wait.since, confirmed: now, version: 0 });
            late.version = wait.number;
        }
        waits.end(&mut self.told, is_over);
    }

    pub(super) fn is_awaited(&self) -> bool {
        !(self.asked.is_empty() && self.told.is_empty() && self.surveyed.is_empty())
    }
}
