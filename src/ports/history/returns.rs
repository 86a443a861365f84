//! Turns the popped elements that a node has returned into events, and merges bursts of them.
//!
//! The history keeps a fixed number of events. So a node may record a few of these in quick succession, as in a
//! failover, and after that only one now and then. Elements that are returned meanwhile are added to the next event.

use super::entry::{Event, Tone};
use crate::history::limits::{RETURN_EVENTS_BURST, RETURN_EVENTS_EVERY_MS, SAME_EVENT_MS};
use gtstore_protocol::limits::KEYSPACES_MAX;
use gtstore_protocol::types::{Instant, NodeId};
use std::collections::BTreeMap;

/// A node's returned elements that are in no event yet, and when it may record the next event.
pub(super) struct Returns {
    untold: BTreeMap<String, u64>,
    /// The earliest time for the next event.
    next_at: Instant,
    /// When the node may record a whole burst again. Each event postpones that by [`RETURN_EVENTS_EVERY_MS`].
    rested_at: Instant,
}

impl Returns {
    pub(super) fn new(now: Instant) -> Self {
        Self { untold: BTreeMap::new(), next_at: now, rested_at: now }
    }

    pub(super) fn add(&mut self, keyspace: String, elements: u64) {
        // Only renames can bring more names than there are keyspaces. The metric still counts their elements.
        if self.untold.len() < KEYSPACES_MAX || self.untold.contains_key(&keyspace) {
            *self.untold.entry(keyspace).or_default() += elements;
        }
    }

    /// The event for all elements since the last one, if there are any and an event is due.
    pub(super) fn event(&mut self, now: Instant, node: NodeId) -> Option<Event> {
        let is_spent = self.rested_at > now.after_ms((RETURN_EVENTS_BURST - 1) * RETURN_EVENTS_EVERY_MS);
        if self.untold.is_empty() || now < self.next_at || is_spent {
            return None;
        }
        self.next_at = now.after_ms(SAME_EVENT_MS);
        self.rested_at = self.rested_at.max(now).after_ms(RETURN_EVENTS_EVERY_MS);
        let untold = Vec::from_iter(std::mem::take(&mut self.untold));
        let (place, cause) = match &untold[..] {
            [(keyspace, _)] => (keyspace.clone(), String::new()),
            several => {
                let parts = several.iter().map(|(keyspace, elements)| format!("{elements} to {keyspace}"));
                (format!("{} keyspaces", several.len()), Vec::from_iter(parts).join(", "))
            }
        };
        let text = match untold.iter().map(|(_, elements)| elements).sum::<u64>() {
            1 => format!("1 popped element was returned to {place}, because its client may not have got it"),
            all => format!(
                "{all} popped elements were returned to {place}, because their clients may not have got them"
            ),
        };
        Some(Event { cause, ..Event::new("pops", Tone::Warn, Some(node), text) })
    }
}
