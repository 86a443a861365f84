//! Tracks what one other server still has to be sent: new entries first, then a *sweep*, which sends all stored entries
//! that it may lack.
//!
//! A connection delivers in order or closes, and each new one begins with a sweep. So nothing is acknowledged.

use super::entry::{Entry, Letter, Place, Source, Step, Track};
use super::store::Store;
use crate::history::limits::{BACKLOG_MAX, LETTER_ENTRIES_MAX};
use gtstore_protocol::types::{Instant, NodeId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Link {
    /// The other server's id, 0 for a manager; `None` until it has sent a message. Until then it gets no entries, since
    /// it might not accept them yet.
    peer: Option<NodeId>,
    /// The nodes whose rows the peer wants, according to its last message.
    wanted: Vec<NodeId>,
    unheard: u32,
    /// The nodes whose rows this server has asked for in its last message to the peer.
    asked: Vec<NodeId>,
    fresh: BTreeSet<(Track, Place)>,
    /// The progress of sending the stored entries: for each series or event list, the position of the newest entry that
    /// is still to be sent, or `None` once all are sent.
    sweeps: BTreeMap<Track, Option<Place>>,
    /// When the next message is sent even if it has no entries.
    greet_at: Instant,
    plan_at: Instant,
}

impl Link {
    /// Records what a message says about its sender. Returns whether the number of members that the peer does not hear
    /// has changed.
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
        // Queue the entry only if the sending of its track's stored entries has begun. Otherwise it will be sent with
        // those, or the peer does not want the track.
        if self.sweeps.contains_key(&entry.track()) {
            self.fresh.insert((entry.track(), entry.place()));
        }
        if self.fresh.len() > BACKLOG_MAX {
            self.fresh.clear();
            self.sweeps.clear();
        }
    }

    /// The entries for the next message; `None` if no message is due.
    pub(super) fn next(&mut self, now: Instant, store: &Store, may_sweep: bool) -> Option<Vec<Entry>> {
        // `plan` visits every series. In a large cluster that is too slow to do for each link at each tick.
        if store.is_small() || self.plan_at <= now {
            self.plan_at = now.after_ms(Step::Fine.ms());
            self.plan(store);
        }
        let fresh = std::iter::from_fn(|| self.fresh.pop_first()).take(LETTER_ENTRIES_MAX);
        let mut entries: Vec<_> = fresh.filter_map(|(track, place)| store.get(track, place)).collect();
        for (track, cursor) in self.sweeps.iter_mut().filter(|_| may_sweep) {
            let Some((below, held)) = cursor.take().zip(store.tracks.get(track)) else { continue };
            let mut rest = held.range((0, 0)..=below).rev();
            entries.extend(rest.by_ref().take(LETTER_ENTRIES_MAX - entries.len()));
            *cursor = rest.next().map(Entry::place);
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

    /// Starts sending the stored entries of each series or event list that is new or that the peer now wants, and stops
    /// sending those that it no longer wants.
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
