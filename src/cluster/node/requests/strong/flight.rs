//! A flight: the jobs of one turn that share a proposal, with the keys that they have opened.
//!
//! ```text
//! reads                         Confirm --> answers
//! changes of single keys        Accept ---> answers
//! changes that belong together  Hold -----> answers, and Merge --> Release
//! ```
//! Merges and releases are no reason to send a message at once. Any number of flights may be under way, since none has
//! a key of another.

use super::ids::{CellId, FlightId, JobId};
use super::job::{Job, Work};
use crate::limits::{BATCH_BYTES_MAX, FRAME_BYTES_FULL};
use crate::node::env::Env;
use crate::values::events::Event;
use gtstore_protocol::types::{Key, KeyspaceId, SectorId, Shard, WallMs};
use gtstore_protocol::wire::peer::FrameId;
use slab::Slab;
use std::ops::{Index, IndexMut};

#[derive(Debug, Default)]
pub(super) struct Flights {
    pub(super) all: Slab<Flight>,
    /// Those that are not proposed yet, each with the number of its owners or its group.
    pub(super) drafts: Vec<(FlightId, u32)>,
}

#[derive(Debug)]
pub(super) struct Flight {
    pub(super) kind: Kind,
    pub(super) keyspace: KeyspaceId,
    /// In any order, with repeats.
    pub(super) sectors: Vec<SectorId>,
    pub(super) cells: Vec<CellId>,
    pub(super) jobs: Vec<JobId>,
    /// For keyspace notifications, once it is carried.
    pub(super) events: Vec<(Key, Event)>,
    /// When the registers of a held frame need a walk of their shard.
    pub(super) dues: Vec<(SectorId, WallMs)>,
    pub(super) bytes: usize,
    pub(super) is_traced: bool,
    pub(super) frame: FrameId,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Confirm,
    Accept,
    Hold,
    Merge,
}

impl Flights {
    /// The draft that takes further keys of a shard, if there is one.
    #[inline]
    pub(super) fn find_draft(&self, kind: Kind, shard: Shard, env: &Env) -> Option<FlightId> {
        let (class, bytes_max) =
            (class_of(kind, shard, env), if kind == Kind::Hold { FRAME_BYTES_FULL } else { BATCH_BYTES_MAX });
        let is_meant = |&&(id, of): &&(FlightId, u32)| {
            (of, self.all[id].kind, self.all[id].keyspace) == (class, kind, shard.0)
        };
        self.drafts.iter().rfind(is_meant).map(|draft| draft.0).filter(|&id| self.all[id].bytes < bytes_max)
    }

    /// That draft, or a new one.
    #[inline]
    pub(super) fn draft(&mut self, kind: Kind, shard: Shard, env: &Env) -> FlightId {
        self.find_draft(kind, shard, env).unwrap_or_else(|| {
            let (sectors, cells, jobs, bytes, is_traced, frame) = Default::default();
            let id = self.all.insert(Flight {
                kind,
                keyspace: shard.0,
                sectors,
                cells,
                jobs,
                events: Vec::new(),
                dues: Vec::new(),
                bytes,
                is_traced,
                frame,
            });
            self.drafts.push((id, class_of(kind, shard, env)));
            id
        })
    }

    /// The draft that confirms reads of sectors which have the owners of a shard.
    #[inline]
    pub(super) fn confirm(&mut self, shard: Shard, sectors: &[SectorId], env: &Env) -> FlightId {
        let id = self.draft(Kind::Confirm, shard, env);
        self.all[id].sectors.extend_from_slice(sectors);
        id
    }

    /// The bytes of the registers that are drafted or proposed in some keyspaces, and not decided yet.
    pub(super) fn bytes(&self, is_meant: impl Fn(KeyspaceId) -> bool) -> usize {
        let open = self.all.iter().filter(|(_, it)| it.kind != Kind::Merge && is_meant(it.keyspace));
        open.map(|(_, flight)| flight.bytes).sum()
    }

    #[inline]
    pub(super) fn board(&mut self, flight: FlightId, id: JobId, job: &Job) {
        self.all[flight].jobs.push(id);
        self.all[flight].is_traced |= matches!(&job.work, Work::Call(call) if call.is_traced);
    }
}

/// Registers that stand alone share a proposal with any of the same owners.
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
    /// Whether further jobs may run on its keys.
    pub(super) fn has_room(&self) -> bool {
        self.bytes < FRAME_BYTES_FULL
    }

    #[inline]
    pub(super) fn add(&mut self, cell: CellId, sector: SectorId, bytes: usize) {
        self.cells.push(cell);
        self.sectors.push(sector);
        self.bytes += bytes;
    }
}
