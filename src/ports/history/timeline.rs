//! The history's entries of one series, or its events, in the order of their times.
//!
//! Nearly all entries are added at one end, and dropped at the other. A tree that is filled in this way leaves half of
//! each node empty, so the entries are kept in a sorted queue instead.

use super::entry::{Entry, Place};
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::collections::vec_deque::Iter;
use std::ops::RangeInclusive;

#[derive(Debug, Default)]
pub(super) struct Timeline(VecDeque<Entry>);

impl Timeline {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn get(&self, place: Place) -> Option<&Entry> {
        self.0.get(self.find(place).ok()?)
    }

    /// Adds an entry, or replaces the one at its place. Returns whether the place was free.
    pub(super) fn insert(&mut self, entry: Entry) -> bool {
        match self.find(entry.place()) {
            Ok(at) => {
                self.0[at] = entry;
                false
            }
            Err(at) => {
                // All series fill at the same pace, so doubling would raise a server's memory in large steps.
                if self.0.len() == self.0.capacity() {
                    self.0.reserve_exact(self.0.len() / 8 + 4);
                }
                self.0.insert(at, entry);
                true
            }
        }
    }

    pub(super) fn pop_oldest(&mut self) -> Option<Entry> {
        self.0.pop_front()
    }

    /// Drops entries from both ends for as long as their times are stale.
    pub(super) fn trim(&mut self, is_stale: impl Fn(u64) -> bool) {
        while self.0.pop_front_if(|entry| is_stale(entry.at_ms)).is_some() {}
        while self.0.pop_back_if(|entry| is_stale(entry.at_ms)).is_some() {}
        if self.0.capacity() > 2 * self.0.len() + 4 {
            self.0.shrink_to_fit();
        }
    }

    /// The entries within a span of places, oldest first.
    pub(super) fn range(&self, places: RangeInclusive<Place>) -> Iter<'_, Entry> {
        let from = self.0.partition_point(|entry| compare(entry, *places.start()).is_lt());
        let to = self.0.partition_point(|entry| compare(entry, *places.end()).is_le());
        self.0.range(from..to.max(from))
    }

    fn find(&self, place: Place) -> Result<usize, usize> {
        self.0.binary_search_by(|entry| compare(entry, place))
    }
}

/// Orders an entry and a place. It compares their times first, which mostly saves computing an event's checksum.
fn compare(entry: &Entry, place: Place) -> Ordering {
    entry.at_ms.cmp(&place.0).then_with(|| entry.place().cmp(&place))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::entry::{Body, Event, Tone};
    use gtstore_engine::testing::Rng;
    use std::collections::BTreeMap;

    fn event(at_ms: u64, text: String, weight: u32) -> Entry {
        let [kind, cause, user, deed] = Default::default();
        let event = Event { kind, tone: Tone::Info, node: None, text, cause, user, deed };
        Entry { at_ms, weight, body: Body::Event(Box::new(event)) }
    }

    #[test]
    fn it_has_what_a_tree_would_have_whatever_the_order_of_entries() {
        let (mut rng, mut timeline, mut tree) = (Rng::new(1), Timeline::default(), BTreeMap::new());
        for weight in 0..2000 {
            let entry = event(rng.below(30), rng.below(4).to_string(), weight);
            let (place, other) = (entry.place(), (rng.below(30), rng.any() as u32));
            assert_eq!(timeline.insert(entry.clone()), tree.insert(place, entry).is_none());
            assert_eq!((timeline.get(place), timeline.get(other)), (tree.get(&place), tree.get(&other)));
            let within = tree.iter().filter(|it| (other..=place).contains(it.0)).map(|it| it.1);
            assert!(timeline.range(other..=place).eq(within));
            if rng.once_in(50) {
                assert_eq!(timeline.pop_oldest(), tree.pop_first().map(|it| it.1));
                timeline.trim(|at_ms| !(10..20).contains(&at_ms));
                tree.retain(|place, _| (10..20).contains(&place.0));
            }
            assert_eq!(timeline.len(), tree.len());
        }
    }

    #[test]
    fn its_memory_follows_its_length() {
        let mut timeline = Timeline::default();
        for at_ms in 0..1000 {
            timeline.insert(event(at_ms, String::new(), 1));
            assert!(timeline.0.capacity() <= timeline.len() * 9 / 8 + 4);
        }
        timeline.trim(|at_ms| at_ms < 990);
        assert_eq!((timeline.len(), timeline.0.capacity()), (10, 10));
    }
}
