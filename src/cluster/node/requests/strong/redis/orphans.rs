//! Finds orphans: pages whose collection has been deleted or replaced (`docs/design/collections.md`).
//!
//! ```text
//! the walk of a shard --pages whose head is dead, has another id, or is on disk--> a job: reads the head, and deletes
//! ```
//! The walk sees only this node's copy, so it only suspects pages. A collection's id never returns to its key, so a job
//! that finds another id in the head cannot be wrong.

use crate::env::Env;
use crate::replica::ballot_of;
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Ballot, Instant, Key, Shard, Term, WallMs};
use gtstore_values::pages::{PageName, collection_id};
use gtstore_values::register::Register;
use std::collections::BTreeMap;

/// The scan decodes a key's value up to this size, to see which pages it refers to. Longer values rarely have pages,
/// and are left to a job.
const HEAD_BYTES_MAX: usize = 32 << 10;

/// The search for the orphans of one shard. It begins anew with the first checkpoint of each term.
#[derive(Debug, Default)]
pub struct Orphans {
    term: Term,
    /// Whether the shard may have pages.
    has_pages: bool,
    /// Whether a page has been written since the latest walk began. That walk may have missed it.
    has_new_pages: bool,
    /// The ballot of the shard's latest write.
    pub written: Ballot,
    /// Keys that were written up to this ballot are known to have left no orphaned pages.
    checked: Ballot,
    /// The next value of `checked`, if the latest walk leaves no suspected collection.
    checking: Ballot,
    /// The ids of the collections that are suspected to be gone and that no job has found alive, each with the ballot
    /// of its key.
    pub doubts: BTreeMap<u64, Option<Ballot>>,
    /// The earliest time for the next walk.
    walk_at: Instant,
}

/// Pages that are suspected to be orphans, because their collection may have been deleted or replaced.
#[derive(Debug)]
pub struct Suspects {
    pub shard: Shard,
    pub owner: Key,
    pub id: u64,
    pub pages: Vec<Key>,
}

impl Orphans {
    /// Whether the shard must be scanned for orphaned pages now. It must have had a checkpoint in the term of `latest`.
    pub fn is_due(&mut self, latest: Ballot, env: &Env) -> bool {
        if self.term != latest.term() {
            let (term, has_new_pages) = (latest.term(), self.has_new_pages);
            *self = Self { term, has_new_pages, written: latest, ..Self::default() };
            return true;
        }
        !self.is_at_rest() && env.now() >= self.walk_at && !env.is_planted(Mutant::WalkOnlyForDead)
    }

    pub fn note_page(&mut self) {
        (self.has_pages, self.has_new_pages) = (true, true);
    }

    pub fn is_at_rest(&self) -> bool {
        !self.has_pages || (self.doubts.is_empty() && self.checking >= self.written)
    }

    /// Notes that a scan begins. All multi-key proposals up to the ballot `merged` have ended long ago.
    pub fn begin(&mut self, merged: Ballot, next_at: Instant) {
        let doubted = std::mem::take(&mut self.doubts).into_values().flatten();
        self.checked =
            doubted.map(|ballot| Ballot(ballot.0.saturating_sub(1))).fold(self.checking, Ballot::min);
        (self.checking, self.walk_at) = (merged, next_at);
        self.has_pages = std::mem::take(&mut self.has_new_pages);
    }

    /// Adds those of `pages` that may be orphans to `suspects`, grouped by collection.
    pub fn judge(&mut self, shard: Shard, pages: Vec<Key>, suspects: &mut Vec<Suspects>, env: &mut Env) {
        let mut places = BTreeMap::new();
        self.has_pages |= !pages.is_empty();
        for page in &pages {
            let Some(name @ PageName { owner, id }) = PageName::of(page) else { continue };
            let place = *places.entry((id, owner)).or_insert_with(|| {
                self.suspects(shard, name, env).then(|| {
                    suspects.push(Suspects { shard, owner: page.slice_ref(owner), id, pages: Vec::new() });
                    suspects.len() - 1
                })
            });
            place.into_iter().for_each(|at| suspects[at].pages.push(page.clone()));
        }
    }

    fn suspects(&mut self, shard: Shard, PageName { owner, id }: PageName<'_>, env: &mut Env) -> bool {
        let now = env.cluster_time().map_or(WallMs::DELETED, |time| time.earliest);
        let engine = &mut env.replica.engine;
        let outline = engine.outline(shard, owner);
        let live =
            outline.as_ref().and_then(|it| it.winner()).filter(|it| it.expiry.is_none_or(|end| end > now));
        let ballot = live.and(outline.as_ref()).and_then(ballot_of);
        let is_alive = live.is_some_and(|sibling| {
            let bytes = engine
                .cached(sibling)
                .filter(|bytes| bytes.len() <= HEAD_BYTES_MAX)
                .map(Bytes::copy_from_slice);
            match bytes.and_then(|bytes| Register::unseal(bytes, sibling.stamp, sibling.expiry).ok()) {
                Some(head) => needs(&head, id),
                None => ballot.is_some_and(|ballot| ballot <= self.checked),
            }
        });
        if !is_alive {
            self.doubts.insert(id, ballot);
        }
        !is_alive
    }
}

pub fn needs(head: &Register, id: u64) -> bool {
    head.value.as_ref().and_then(|value| collection_id(head.kind, value)) == Some(id)
}
