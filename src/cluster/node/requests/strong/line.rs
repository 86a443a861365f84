//! The blocked Redis commands that wait for one key, in the order of their arrival, and whose turn it is.
//!
//! ```text
//! enters --> waits --the key has an element for it--> has a turn --it has popped--> leaves
//!              ^---------- it has found nothing -----------'  '--silence--> its node is passed over until it is heard
//! ```
//! Only the waiters of one node have turns together. That node sends their pops in order, and two nodes would race.

use crate::limits::{WAITER_LEASE_MS, WAITERS_LOOKED_MAX};
use gtstore_protocol::types::{Ballot, ConnId, Instant, NodeId};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Line {
    /// By arrival and id. An arrival may lie before the start of this node's clock.
    waiters: BTreeMap<(i64, u64), Waiter>,
    arrivals: BTreeMap<u64, i64>,
    /// The nodes that have let a turn lapse.
    silent: Vec<NodeId>,
}

/// A waiter's node, and the connection on which that is told; none for this node.
pub(super) type Origin = (NodeId, Option<ConnId>);

#[derive(Debug)]
struct Waiter {
    origin: Origin,
    expires: Instant,
    /// When its turn lapses, if it has one.
    turn: Option<Instant>,
    /// It has lapsed. The waiter may still come, but no element is kept for it.
    is_late: bool,
    /// The ballot of the register for which it was last woken. It is woken once for each, since this node's copy may be
    /// stale and show an element that no pop finds.
    told: Option<Ballot>,
}

impl Waiter {
    fn is_heard(&self, silent: &[NodeId], is_up: impl Fn(NodeId) -> bool) -> bool {
        !self.is_late && is_up(self.origin.0) && !silent.contains(&self.origin.0)
    }
}

impl Line {
    pub(super) fn len(&self) -> usize {
        self.waiters.len()
    }

    pub(super) fn has(&self, id: u64) -> bool {
        self.arrivals.contains_key(&id)
    }

    /// Adds a waiter, or renews its lease and ends its turn.
    pub(super) fn enter(&mut self, id: u64, origin: Origin, waited_us: u64, now: Instant) {
        let arrival = now.0.cast_signed().saturating_sub_unsigned(waited_us);
        let place = (*self.arrivals.entry(id).or_insert(arrival), id);
        let told = self.waiters.get(&place).and_then(|waiter| waiter.told);
        self.waiters.insert(
            place,
            Waiter { origin, expires: now.after_ms(WAITER_LEASE_MS), turn: None, is_late: false, told },
        );
        self.silent.retain(|&node| node != origin.0);
    }

    pub(super) fn leave(&mut self, id: u64, node: NodeId) {
        if let Some(arrival) = self.arrivals.remove(&id) {
            self.waiters.remove(&(arrival, id));
        }
        self.silent.retain(|&other| other != node);
    }

    /// The elements that a pop must leave to others. One that is not in the line comes last.
    pub(super) fn ahead_of(&self, id: u64, is_up: impl Fn(NodeId) -> bool) -> usize {
        let place = self.arrivals.get(&id).map_or((i64::MAX, 0), |&arrival| (arrival, id));
        if self.waiters.get(&place).is_some_and(|waiter| waiter.turn.is_some()) {
            return 0;
        }
        let ahead = self.waiters.range(..place).take(WAITERS_LOOKED_MAX);
        ahead.filter(|(_, waiter)| waiter.is_heard(&self.silent, &is_up)).count()
    }

    /// Gives turns to the first waiters, for a key with this ballot and this many elements.
    pub(super) fn give_turns(
        &mut self,
        (ballot, elements): (Ballot, usize),
        until: Instant,
        is_up: impl Fn(NodeId) -> bool,
        mut wake: impl FnMut(Origin, u64),
    ) {
        let (mut first, looked) = (None, self.waiters.iter_mut().take(WAITERS_LOOKED_MAX));
        let heard = looked.filter(|(_, waiter)| waiter.is_heard(&self.silent, &is_up));
        for (&(_, id), waiter) in heard.take(elements) {
            if *first.get_or_insert(waiter.origin.0) != waiter.origin.0 {
                break;
            }
            if waiter.turn.is_none() && waiter.told.replace(ballot) != Some(ballot) {
                waiter.turn = Some(until);
                wake(waiter.origin, id);
            }
        }
    }

    /// Wakes all waiters that have known the key under another ballot. A new one reads the key after it has entered.
    pub(super) fn tell_all(&mut self, ballot: Ballot, mut wake: impl FnMut(Origin, u64)) {
        for (&(_, id), waiter) in &mut self.waiters {
            if waiter.told.replace(ballot).is_some_and(|told| told != ballot) {
                wake(waiter.origin, id);
            }
        }
    }

    /// Drops the waiters whose lease is over, and passes over the nodes whose turns have lapsed. Returns whether others
    /// may have moved up.
    pub(super) fn expire(&mut self, now: Instant) -> bool {
        let before = (self.waiters.len(), self.silent.len());
        for ((_, id), _) in self.waiters.extract_if(.., |_, waiter| waiter.expires <= now) {
            self.arrivals.remove(&id);
        }
        for waiter in self.waiters.values_mut().filter(|waiter| waiter.turn.is_some_and(|until| until <= now))
        {
            if !std::mem::replace(&mut waiter.is_late, true) && !self.silent.contains(&waiter.origin.0) {
                self.silent.push(waiter.origin.0);
            }
        }
        before != (self.waiters.len(), self.silent.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = Instant(100);
    const LAPSE: Instant = Instant(200);

    /// Waiter 0 has waited longest. Each is on the node at its position.
    fn line(nodes: &[u32]) -> Line {
        let mut line = Line::default();
        for (id, &node) in nodes.iter().enumerate().rev() {
            line.enter(id as u64, (NodeId(node), None), 1000 - id as u64, NOW);
        }
        line
    }

    fn turns(line: &mut Line, ballot: u64, elements: usize) -> Vec<u64> {
        let mut woken = Vec::new();
        line.give_turns((Ballot(ballot), elements), LAPSE, |_| true, |_, id| woken.push(id));
        woken
    }

    #[test]
    fn turns_go_by_arrival_to_one_node_at_a_time() {
        let mut line = line(&[1, 1, 2, 1]);
        assert_eq!([turns(&mut line, 1, 1), turns(&mut line, 2, 9)], [[0], [1]]);
        assert_eq!([1, 2, 3, 77].map(|id| line.ahead_of(id, |_| true)), [0, 2, 3, 4]);
        [0, 1].into_iter().for_each(|id| line.leave(id, NodeId(1)));
        assert_eq!(turns(&mut line, 3, 7), [2]);
    }

    #[test]
    fn a_waiter_that_has_found_nothing_keeps_its_place_and_is_woken_only_by_a_change() {
        let mut line = line(&[1, 2]);
        assert_eq!(turns(&mut line, 1, 1), [0]);
        line.enter(0, (NodeId(1), None), 0, NOW);
        assert_eq!([turns(&mut line, 1, 1), turns(&mut line, 2, 1)], [vec![], vec![0]]);
    }

    #[test]
    fn a_silent_node_is_passed_over_until_it_is_heard_and_forgotten_in_the_end() {
        let mut line = line(&[1, 1, 2]);
        assert_eq!(turns(&mut line, 1, 1), [0]);
        assert!(!line.expire(NOW) && line.expire(LAPSE));
        assert_eq!(turns(&mut line, 1, 1), [2]);
        line.leave(0, NodeId(1));
        assert_eq!(turns(&mut line, 2, 1), [1]);
        assert!(line.expire(NOW.after_ms(WAITER_LEASE_MS)) && line.len() == 0 && !line.has(1));
    }
}
