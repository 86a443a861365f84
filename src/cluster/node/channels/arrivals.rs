//! Merges the streams of all nodes into one order for the Redis port.
//!
//! While a parcel is the first that is announced, its sender's stream is passed on up to the parcel's end. No stream is
//! ever reordered, so a connection's messages keep their order whatever the leaders announce.

use crate::limits::ANNOUNCED_WAIT_MS;
use gtstore_protocol::types::{Instant, NodeId};
use gtstore_protocol::wire::local::ChannelEvent;
use gtstore_protocol::wire::peer::Item;
use std::collections::{BTreeMap, VecDeque};

#[derive(Debug, Default)]
pub(super) struct Arrivals {
    announced: VecDeque<Expected>,
    /// The events of each stream that wait, each with the time at which it waits no longer.
    held: BTreeMap<NodeId, VecDeque<(Instant, ChannelEvent)>>,
    /// The parcels that have been passed on, each with the time until which its announcement may still come.
    ended: BTreeMap<u64, Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Expected {
    parcel: u64,
    sender: NodeId,
    /// When the parcel is given up, because its sender may have died.
    until: Instant,
}

impl Arrivals {
    pub(super) fn expect(&mut self, parcel: u64, sender: NodeId, until: Instant) {
        self.announced.push_back(Expected { parcel, sender, until });
    }

    /// Takes the next events of a node's stream. Without `is_ordered` they wait for no announcement.
    pub(super) fn add(&mut self, from: NodeId, events: Vec<ChannelEvent>, is_ordered: bool, now: Instant) {
        for event in events {
            let is_of_parcel = matches!(
                event,
                ChannelEvent::Item { item: Item::Message(_) | Item::Receivers(_) | Item::Cue(_), .. }
            );
            let until = now.after_ms(if is_ordered && is_of_parcel { ANNOUNCED_WAIT_MS } else { 0 });
            self.held.entry(from).or_default().push_back((until, event));
        }
    }

    /// Passes on all that is due. A parcel is not awaited unless this node `hears` its sender.
    pub(super) fn release(
        &mut self,
        now: Instant,
        hears: impl Fn(NodeId) -> bool,
        out: &mut Vec<ChannelEvent>,
    ) {
        let Self { announced, held, ended } = self;
        while let Some(&Expected { parcel, sender, until }) = announced.front() {
            while !ended.contains_key(&parcel)
                && let Some((_, event)) = held.get_mut(&sender).and_then(VecDeque::pop_front)
            {
                pass(event, ended, now, out);
            }
            if ended.remove(&parcel).is_none() {
                if now < until && hears(sender) {
                    break;
                }
                log::debug!("later messages overtake those of node {sender}, which have not come in time");
            }
            announced.pop_front();
        }
        held.retain(|_, events| {
            while let Some((_, event)) = events.pop_front_if(|(until, _)| *until <= now) {
                pass(event, ended, now, out);
            }
            !events.is_empty()
        });
    }

    pub(super) fn tick(&mut self, now: Instant) {
        self.ended.retain(|_, until| now < *until);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.announced.is_empty() && self.held.is_empty() && self.ended.is_empty()
    }
}

fn pass(event: ChannelEvent, ended: &mut BTreeMap<u64, Instant>, now: Instant, out: &mut Vec<ChannelEvent>) {
    match event {
        ChannelEvent::Item { item: Item::Sent(parcel), .. } => {
            ended.insert(parcel, now.after_ms(ANNOUNCED_WAIT_MS));
        }
        event => out.push(event),
    }
}
