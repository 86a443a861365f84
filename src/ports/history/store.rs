//! The history in memory. Merging entries in any order gives the same result. Entries are dropped by age or by number.

use super::entry::{Body, Entry, Event, Place, Row, Source, Step, Track};
use super::timeline::Timeline;
use crate::history::limits::{
    AGING_MS_MAX, CLOCK_SLACK_MS, ENTRIES_MAX, EVENTS_KEPT, NODES_KEPT, NODES_SHARED_MAX, NODES_WANTED_MAX,
    SAME_EVENT_MS,
};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Epoch, KeyspaceId, NodeId, Now};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The history in memory, shared between threads. The `Recorder` adds to it, and the gateway reads it. At startup, a
/// background thread loads the history files into it.
#[derive(Clone, Debug, Default)]
pub struct SharedStore(Arc<Mutex<Store>>);

impl SharedStore {
    pub fn lock(&self) -> MutexGuard<'_, Store> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug, Default)]
pub struct Store {
    pub(super) tracks: BTreeMap<Track, Timeline>,
    entries: usize,
    /// True once the history's files have been read.
    pub is_loaded: bool,
    /// The error that keeps the history's files from being written, if any.
    pub trouble: Option<String>,
    /// A counter that rises with each new event.
    pub(crate) revision: u64,
    /// The acting manager's clock minus this server's.
    pub(super) offset_ms: i64,
    /// The nodes whose rows this server's users have most recently asked for, oldest request first.
    pub(super) wanted: Vec<NodeId>,
    /// The keyspaces' ids and names. Like `members`, they are taken from the table of `epoch`.
    pub(crate) keyspaces: Vec<(KeyspaceId, String)>,
    pub(crate) members: u64,
    epoch: Epoch,
    /// A clock that moves toward the real time by at most [`AGING_MS_MAX`] per check. Rows are dropped only if they are
    /// stale by both clocks, so a clock that jumps and returns costs few rows.
    steady_time: Option<u64>,
}

impl Store {
    /// Merges an entry into the store, and returns whether it was new and was kept.
    pub fn merge(&mut self, time: u64, entry: &Entry) -> bool {
        let (track, place) = (entry.track(), entry.place());
        if let Track::Series(step, _) = track
            && (self.entries >= ENTRIES_MAX
                || step.floor(entry.at_ms) != entry.at_ms
                || !kept(track, self.members, time).contains(&entry.at_ms))
        {
            return false;
        }
        let entries = self.tracks.entry(track).or_default();
        if entries.get(place).is_some_and(|held| held.weight >= entry.weight) {
            return false;
        }
        self.entries += usize::from(entries.insert(entry.clone()));
        self.revision += u64::from(track == Track::Events);
        let is_over = track == Track::Events && entries.len() > EVENTS_KEPT;
        !is_over || entries.pop_oldest().is_some_and(|oldest| oldest.place() != place)
    }

    /// Updates the keyspaces and the member count from the table, and drops the rows that are too old or far in the
    /// future.
    pub(super) fn follow(&mut self, table: &Table, time: u64) {
        if std::mem::replace(&mut self.epoch, table.epoch) != table.epoch {
            let named = table.keyspaces.iter().filter(|it| !it.1.is_draining());
            self.keyspaces = named.map(|(&id, it)| (id, it.name.clone())).collect();
            self.members =
                table.members.values().filter(|it| !super::changes::is_gone(it.state)).count() as u64;
        }
        let last = self.steady_time.unwrap_or(time);
        let steady = time.clamp(last.saturating_sub(AGING_MS_MAX), last.saturating_add(AGING_MS_MAX));
        self.steady_time = Some(steady);
        self.tracks.retain(|&track, entries| {
            let spans = [time, steady].map(|time| kept(track, self.members, time));
            entries.trim(|at_ms| !spans.iter().any(|span| span.contains(&at_ms)));
            entries.len() > 0
        });
        self.entries = self.tracks.values().map(Timeline::len).sum();
    }

    /// Adopts the acting manager's time. A small difference is ignored, since it is just the message's delay.
    pub(super) fn set_time(&mut self, now: Now, time: u64) {
        let is_off = time.abs_diff(now.wall.0) > CLOCK_SLACK_MS;
        self.offset_ms = if is_off { time.wrapping_sub(now.wall.0).cast_signed() } else { 0 };
    }

    /// Asks the manager to send this node's rows from now on. In a small cluster it sends them anyway.
    pub(crate) fn want(&mut self, node: NodeId) {
        if !self.is_small() && !self.wanted.contains(&node) {
            self.wanted.push(node);
            self.wanted.drain(..self.wanted.len().saturating_sub(NODES_WANTED_MAX));
        }
    }

    /// The history's time in milliseconds.
    #[must_use]
    pub fn time(&self, now: Now) -> u64 {
        now.wall.0.saturating_add_signed(self.offset_ms)
    }

    /// Whether every server has the rows of every node.
    pub(crate) fn is_small(&self) -> bool {
        self.members <= NODES_SHARED_MAX
    }

    pub(crate) fn rows(
        &self,
        track: Track,
        span: RangeInclusive<u64>,
    ) -> impl DoubleEndedIterator<Item = (u64, &Row)> {
        self.within(track, span).filter_map(|entry| match &entry.body {
            Body::Row { row, .. } => Some((entry.at_ms, row)),
            Body::Event(_) => None,
        })
    }

    /// The events within a time span, newest first. An event that only this server has recorded (weight 0) is left out
    /// if a cluster-wide event with the same text is close in time.
    pub(crate) fn events(&self, span: RangeInclusive<u64>) -> impl Iterator<Item = (u64, &Event)> {
        self.within(Track::Events, span).rev().filter_map(|entry| {
            let Body::Event(event) = &entry.body else { return None };
            let near = entry.at_ms.saturating_sub(SAME_EVENT_MS)..=entry.at_ms.saturating_add(SAME_EVENT_MS);
            let is_like =
                |it: &Entry| it.weight > 0 && matches!(&it.body, Body::Event(it) if it.text == event.text);
            (entry.weight > 0 || !self.within(Track::Events, near).any(is_like))
                .then_some((entry.at_ms, &**event))
        })
    }

    /// The nodes that have rows, former members included.
    pub(crate) fn nodes(&self, step: Step) -> impl Iterator<Item = NodeId> {
        self.tracks.keys().filter_map(move |track| match *track {
            Track::Series(its, Source::Node(node)) if its == step => Some(node),
            Track::Series(..) | Track::Events => None,
        })
    }

    /// Each node's row of metrics for the interval that ends at `end`, with the number of readings that the row covers.
    pub(super) fn of_nodes(&self, step: Step, end: u64) -> Vec<(u32, &Row)> {
        let row = |node| {
            let entry = self.get(Track::Series(step, Source::Node(node)), (end, 0))?;
            if let Body::Row { row, .. } = &entry.body { Some((entry.weight, row)) } else { None }
        };
        self.nodes(step).filter_map(row).collect()
    }

    /// The intervals for which some node has metrics, but which lack a cluster-wide sum. Only a few nodes are checked,
    /// as a sample.
    pub(super) fn steps_without_sum(&self) -> BTreeSet<(u64, Step)> {
        let mut steps = BTreeSet::new();
        for step in [Step::Fine, Step::Coarse] {
            for node in self.nodes(step).take(NODES_WANTED_MAX) {
                let ends =
                    self.rows(Track::Series(step, Source::Node(node)), 0..=u64::MAX).map(|row| (row.0, step));
                steps.extend(
                    ends.filter(|it| self.get(Track::Series(step, Source::Cluster), (it.0, 0)).is_none()),
                );
            }
        }
        steps
    }

    pub(super) fn get(&self, track: Track, place: Place) -> Option<&Entry> {
        self.tracks.get(&track)?.get(place)
    }

    fn within(&self, track: Track, span: RangeInclusive<u64>) -> impl DoubleEndedIterator<Item = &Entry> {
        let places = (*span.start(), 0)..=(*span.end(), u32::MAX);
        self.tracks.get(&track).map(|it| it.range(places)).into_iter().flatten()
    }
}

/// The range of times for which a track's entries are kept.
fn kept(track: Track, members: u64, time: u64) -> RangeInclusive<u64> {
    let span_ms = match track {
        Track::Events => return 0..=u64::MAX,
        Track::Series(step, Source::Node(_)) => step.kept_ms() * NODES_KEPT / members.max(NODES_KEPT),
        Track::Series(step, Source::Cluster | Source::Keyspace(_)) => step.kept_ms(),
    };
    time.saturating_sub(span_ms + Step::Coarse.ms())..=time.saturating_add(span_ms)
}
