//! The port's orders that wait for other nodes, and the answers that have come for them.

use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::local::ChannelEvent;
use gtstore_protocol::wire::peer::Tally;
use std::collections::{BTreeMap, VecDeque};

#[derive(Debug, Default)]
pub(super) struct Waits {
    /// By ticket: the nodes that are awaited, and the answers of the others.
    open: BTreeMap<u64, (usize, Vec<Tally>)>,
    /// For the caller to take.
    pub(super) events: Vec<ChannelEvent>,
}

/// What one node is awaited for, in the order of the numbers.
pub(super) type Queue = VecDeque<Wait>;

#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    /// An item's number, or an interest's version.
    pub(super) number: u64,
    pub(super) ticket: u64,
    pub(super) since: Instant,
}

impl Waits {
    /// Begins the wait for this many nodes.
    pub(super) fn begin(&mut self, ticket: u64, nodes: usize) {
        match nodes {
            0 => self.events.push(ChannelEvent::Done { ticket, tallies: Vec::new() }),
            _ => drop(self.open.insert(ticket, (nodes, Vec::new()))),
        }
    }

    pub(super) fn note(&mut self, queue: &Queue, number: u64, tally: Tally) {
        let wait = queue.binary_search_by_key(&number, |wait| wait.number).ok().and_then(|at| queue.get(at));
        if let Some((_, tallies)) = wait.and_then(|wait| self.open.get_mut(&wait.ticket)) {
            tallies.push(tally);
        }
    }

    /// Ends the first waits of a queue, as long as they are over.
    pub(super) fn end(&mut self, queue: &mut Queue, mut is_over: impl FnMut(&Wait) -> bool) {
        while let Some(Wait { ticket, .. }) = queue.pop_front_if(|wait| is_over(wait)) {
            let Some((nodes, tallies)) = self.open.get_mut(&ticket) else { continue };
            *nodes -= 1;
            if *nodes == 0 {
                self.events.push(ChannelEvent::Done { ticket, tallies: std::mem::take(tallies) });
                self.open.remove(&ticket);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }
}
