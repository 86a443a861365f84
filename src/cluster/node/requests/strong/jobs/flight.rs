//! A flight: the jobs of one turn that share a proposal, with the keys that they have opened.
//!
//! ```text
//! reads                         Confirm --> answers
//! changes of single keys        Accept ---> answers
//! changes that belong together  Hold -----> answers, and Merge --> Release
//! ```
//! A merge or a release waits briefly for another message to the same owners. Any number of flights may be under way,
//! since no key is in two of them.

use super::ids::{CellId, FlightId, JobId};
use super::job::{Job, Work};
use crate::env::Env;
use crate::limits::{BATCH_BYTES_MAX, FRAME_BYTES_FULL};
use crate::requests::strong::redis::waste::Noted;
use gtstore_protocol::types::{Instant, Key, KeyspaceId, NodeId, SectorId, Shard, WallMs};
use gtstore_protocol::wire::peer::{FrameId, Spot};
use gtstore_values::events::Event;
use slab::Slab;
use std::collections::BTreeSet;
use std::ops::{Index, IndexMut};

#[derive(Debug, Default)]
pub struct Flights {
    pub all: Slab<Flight>,
    /// The flights (groups of jobs that share a proposal) that are not proposed yet.
    pub drafts: Vec<FlightId>,
    /// The size of the last frame that the other owners had no room for, and until when none as large is proposed.
    pub refused: Option<(usize, Instant)>,
}

#[derive(Debug)]
pub struct Flight {
    pub kind: Kind,
    pub keyspace: KeyspaceId,
    /// What all shards of the flight have in common: see [`class_of`].
    class: u32,
    /// The sectors of the flight's keys, in any order and with repeats. Emptied when the flight is proposed.
    pub sectors: Vec<SectorId>,
    pub cells: Vec<CellId>,
    pub jobs: Vec<JobId>,
    /// What subscribers are to hear if a majority accepts the proposal, in order.
    pub notices: Vec<Notice>,
    /// For an atomic multi-key proposal: when the background sweep must next scan each sector, because one of the
    /// proposal's keys needs cleanup then.
    pub dues: Vec<(SectorId, u32, WallMs)>,
    /// For an atomic multi-key proposal: the values that may have waste. They join their shards' agendas at its end,
    /// because the engine lacks them until then.
    pub waste: Vec<(SectorId, Noted)>,
    /// For an atomic multi-key proposal: the keys of the loans that it writes, which the engine lacks until its end.
    pub loans: BTreeSet<Key>,
    pub bytes: usize,
    pub is_traced: bool,
    pub frame: FrameId,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Reads. A majority confirms that the term still holds.
    Confirm,
    /// Changes of single keys, each of which is chosen by itself.
    Accept,
    /// Changes that are chosen together, as a held frame.
    Hold,
    /// A held frame that is chosen. The owners now store its registers.
    Merge,
}

#[derive(Debug)]
pub enum Notice {
    /// A keyspace notification.
    Event(Key, Event),
    /// The messages that a node has for its batch, up to this spot.
    Parcel(NodeId, Spot),
}

impl Flights {
    /// The unsent proposal of this kind that still has room for keys of a shard, if there is one.
    #[inline]
    pub fn find_draft(&self, kind: Kind, shard: Shard, env: &Env) -> Option<FlightId> {
        let class = class_of(kind, shard, env);
        let bytes_max = if kind == Kind::Hold { FRAME_BYTES_FULL } else { BATCH_BYTES_MAX };
        let is_meant =
            |flight: &Flight| flight.class == class && flight.kind == kind && flight.keyspace == shard.0;
        let latest = self.drafts.iter().copied().rfind(|&id| is_meant(&self.all[id]));
        latest.filter(|&id| self.all[id].bytes < bytes_max)
    }

    /// The unsent proposal of this kind that still has room for keys of a shard. A new one is made if there is none.
    #[inline]
    pub fn draft(&mut self, kind: Kind, shard: Shard, env: &Env) -> FlightId {
        self.find_draft(kind, shard, env).unwrap_or_else(|| {
            let id = self.all.insert(Flight {
                kind,
                keyspace: shard.0,
                class: class_of(kind, shard, env),
                sectors: Vec::new(),
                cells: Vec::new(),
                jobs: Vec::new(),
                notices: Vec::new(),
                dues: Vec::new(),
                waste: Vec::new(),
                loans: BTreeSet::new(),
                bytes: 0,
                is_traced: false,
                frame: FrameId::default(),
            });
            self.drafts.push(id);
            id
        })
    }

    /// Adds reads of `sectors`, which have the same owners as `shard`, to the next request for a majority to confirm
    /// this node's leadership.
    #[inline]
    pub fn confirm(&mut self, shard: Shard, sectors: &[SectorId], env: &Env) -> FlightId {
        let id = self.draft(Kind::Confirm, shard, env);
        self.all[id].sectors.extend_from_slice(sectors);
        id
    }

    pub fn iter(&self) -> impl Iterator<Item = (FlightId, &Flight)> {
        // `take` stops at the last entry, so that the vacant slots behind it are not scanned.
        self.all.iter().take(self.all.len())
    }

    /// The bytes of the registers that are drafted or proposed in some keyspaces, and not decided yet.
    pub fn bytes(&self, is_meant: impl Fn(KeyspaceId) -> bool) -> usize {
        let open = self.all.iter().filter(|(_, it)| it.kind != Kind::Merge && is_meant(it.keyspace));
        open.map(|(_, flight)| flight.bytes).sum()
    }

    /// The bytes of the largest proposal that is drafted or proposed, and not decided yet.
    pub fn largest_bytes(&self) -> usize {
        self.iter().filter(|(_, it)| it.kind != Kind::Merge).map(|(_, it)| it.bytes).max().unwrap_or(0)
    }

    #[inline]
    pub fn add_job(&mut self, flight: FlightId, id: JobId, job: &Job) {
        self.all[flight].jobs.push(id);
        self.all[flight].is_traced |= matches!(&job.work, Work::Call(call) if call.is_traced);
    }
}

/// A number that is equal for shards that may share a proposal: their group for an atomic multi-key proposal, and
/// otherwise their set of owners.
#[inline]
fn class_of(kind: Kind, shard: Shard, env: &Env) -> u32 {
    let route = env.base.view.route_of(shard);
    if kind == Kind::Hold { route.group.0.into() } else { route.owners }
}

impl Index<FlightId> for Flights {
    type Output = Flight;

    fn index(&self, id: FlightId) -> &Flight {
        &self.all[id]
    }
}

impl IndexMut<FlightId> for Flights {
    fn index_mut(&mut self, id: FlightId) -> &mut Flight {
        &mut self.all[id]
    }
}

impl Flight {
    /// Whether the proposal is small enough for further jobs to run on its keys.
    pub fn has_room(&self) -> bool {
        self.bytes < FRAME_BYTES_FULL
    }

    #[inline]
    pub fn add(&mut self, cell: CellId, sector: SectorId, bytes: usize) {
        self.cells.push(cell);
        self.sectors.push(sector);
        self.bytes += bytes;
    }
}
