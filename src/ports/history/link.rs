//! What one other server is still to be sent: new entries first, then a *sweep* of all that it may lack.
//!
//! A connection delivers in order or closes, and each new one begins with a sweep. So nothing is acknowledged.

use super::entry::{Entry, Letter, Place, Source, Step, Track};
use super::store::Store;
use crate::history::limits::{BACKLOG_MAX, LETTER_ENTRIES_MAX};
use gtstore_protocol::types::{Instant, NodeId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Link {
    /// The other server, 0 for a manager. It gets no entry before it has written, since it might not take them yet.
    peer: Option<NodeId>,
    /// As in its last letter.
    wanted: Vec<NodeId>,
    unheard: u32,
    /// As in the last letter to it.
    asked: Vec<NodeId>,
    fresh: BTreeSet<(Track, Place)>,
    /// For each track, the newest place that the sweep has not sent; `None` once it is over.
    sweeps: BTreeMap<Track, Option<Place>>,
    /// When a letter goes out even without entries.
    greet_at: Instant,
    plan_at: Instant,
}

impl Link {
    /// Takes a letter's head. Returns whether the peer hears more or fewer members than before.
    pub(super) fn hear(&mut self, letter: &Letter) -> bool {
        if self.peer.replace(letter.from).is_none() || self.wanted != letter.wanted {
            (self.greet_at, self.plan_at) = (Instant(0), Instant(0));
        }
        self.wanted.clone_from(&letter.wanted);
        std::mem::replace(&mut self.unheard, letter.unheard) != letter.unheard
    }

    pub(super) fn greet(&mut self) {
        self.greet_at = Instant(0);
    }

    pub(super) fn offer(&mut self, entry: &Entry) {
        // The sweep of any other track has not begun, or the peer does not take it.
        if self.sweeps.contains_key(&entry.track()) {
            self.fresh.insert((entry.track(), entry.place()));
        }
        if self.fresh.len() > BACKLOG_MAX {
            self.fresh.clear();
            self.sweeps.clear();
        }
    }

    /// The entries of the next letter, if one is due.
    pub(super) fn next(&mut self, now: Instant, store: &Store, may_sweep: bool) -> Option<Vec<Entry>> {
        // Planning walks all tracks, which a large cluster cannot afford for each link at each tick.
        if store.is_small() || self.plan_at <= now {
            self.plan_at = now.after_ms(Step::Fine.ms());
            self.plan(store);
        }
        let fresh = std::iter::from_fn(|| self.fresh.pop_first()).take(LETTER_ENTRIES_MAX);
        let mut entries: Vec<_> = fresh.filter_map(|(track, place)| store.get(track, place)).collect();
        for (track, cursor) in self.sweeps.iter_mut().filter(|_| may_sweep) {
            let Some((below, held)) = cursor.take().zip(store.tracks.get(track)) else { continue };
            let mut rest = held.range(..=below).rev();
            entries.extend(rest.by_ref().take(LETTER_ENTRIES_MAX - entries.len()).map(|it| it.1));
            *cursor = rest.next().map(|it| *it.0);
        }
        entries.retain(|entry| entry.weight > 0);
        if entries.is_empty() && now < self.greet_at && self.asked == store.wanted {
            return None;
        }
        self.greet_at = now.after_ms(Step::Fine.ms());
        self.asked.clone_from(&store.wanted);
        Some(entries.into_iter().cloned().collect())
    }

    pub(super) fn is_sweeping(&self) -> bool {
        self.sweeps.values().any(Option::is_some)
    }

    /// Begins the sweep of each track that is new, or that the peer has begun to take.
    fn plan(&mut self, store: &Store) {
        let Some(peer) = self.peer.filter(|_| store.is_loaded) else { return };
        let takes_all = peer == NodeId(0) || store.is_small();
        let nodes = || self.wanted.iter().copied().chain([peer]);
        let takes = |track: &Track| match track {
            Track::Series(_, Source::Node(node)) => takes_all || nodes().any(|it| it == *node),
            Track::Series(..) | Track::Events => true,
        };
        self.sweeps.retain(|track, _| takes(track) && store.tracks.contains_key(track));
        for &track in store.tracks.keys().filter(|track| takes(track)) {
            self.sweeps.entry(track).or_insert(Some((u64::MAX, u32::MAX)));
        }
    }
}
