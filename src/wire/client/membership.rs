//! What operators say of the membership, and what they are told: staged changes, what they would come
//! to, and how far sectors have come that move.

use crate::limits::{MEMBERS_MAX, SECTORS_MAX, STAGED_MAX, TEXT_BYTES_MAX};
use crate::ring::{Change, MemberState};
use crate::types::{Epoch, NodeId, SectorId};
use crate::wire::field::{Clipped, List};
use crate::wire::layout::{enums, structs};

/// What an operator wants of the membership. For the manager.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClusterCommand {
    /// Tell what is staged, and what it would come to.
    Plan,
    /// Stage one change more.
    Stage(Change),
    /// Stage that sectors are spread by load, this one: what was lately asked of each, in any unit. A
    /// sector that is not in it has none.
    Balance {
        /// In rising order of sectors.
        loads: Vec<SectorLoad>,
    },
    /// Forget what is staged.
    Revert,
    /// Carry out what is staged, if the table is still of this epoch.
    Apply {
        /// The epoch of the plan that was looked at.
        epoch: Epoch,
    },
    /// Call off the moves that are under way. What is rebuilt for dead nodes goes on.
    Cancel,
}

/// How much was asked of a sector.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SectorLoad {
    /// The sector.
    pub sector: SectorId,
    /// Reads, writes and deletes.
    pub operations: u32,
}

/// What is staged, and what it would come to; or, once applied, what is under way.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterPlan {
    /// The table's epoch.
    pub epoch: Epoch,
    /// What is staged.
    pub staged: Vec<Change>,
    /// A row per member that has not left.
    pub rows: Vec<PlanRow>,
    /// Copies of sectors that move, or would.
    pub moves: u32,
    /// Sectors of which every copy is on dead nodes: their data is lost.
    pub orphans: u16,
    /// Why what is staged cannot be applied now; empty if it can, or nothing is staged.
    pub obstacle: String,
}

/// A member in a plan. Pairs: now, and after it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlanRow {
    /// The member.
    pub node: NodeId,
    /// Its standing.
    pub state: (MemberState, MemberState),
    /// Sectors that it has a copy of.
    pub sectors: (u16, u16),
    /// Sectors that it is first in.
    pub first: (u16, u16),
    /// Copies that it gets.
    pub gets: u16,
    /// Their bytes, as far as it is known how many their givers hold.
    pub bytes: u64,
}

/// A copy of a sector on its way, as its giver sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TransferStatus {
    /// The sector.
    pub sector: SectorId,
    /// Who gets it.
    pub to: NodeId,
    /// Keys that have arrived, durably.
    pub keys: u64,
    /// Keys that there were when it set out.
    pub keys_total: u64,
    /// Bytes that were sent for it.
    pub bytes: u64,
    /// Whether all of it has arrived; the manager has yet to say so.
    pub done: bool,
}

enums! {
    ClusterCommand, "command" {
        1 => Plan,
        2 => Stage(change),
        3 => Revert,
        4 => Apply { epoch },
        5 => Cancel,
        6 => Balance { loads: List<SECTORS_MAX> },
    }
}

structs! {
    SectorLoad { sector, operations }
    ClusterPlan {
        epoch, moves, orphans, obstacle: Clipped<TEXT_BYTES_MAX>, staged: List<STAGED_MAX>, rows: List<MEMBERS_MAX>,
    }
    PlanRow { node, state, sectors, first, gets, bytes }
    TransferStatus { sector, to, keys, keys_total, bytes, done }
}
