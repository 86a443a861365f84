//! Membership commands and their replies: staged changes, their effect, and the progress of sector transfers.

use crate::limits::{MEMBERS_MAX, SECTORS_MAX, STAGED_MAX, TEXT_BYTES_MAX};
use crate::ring::{Change, MemberState};
use crate::types::{Epoch, NodeId, SectorId};
use crate::wire::field::{Clipped, List};
use crate::wire::layout::{enums, structs};

/// An operator's membership command, sent to the manager.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClusterCommand {
    /// Show the staged changes and their effect.
    Plan,
    /// Stage another change.
    Stage(Change),
    /// Stage a rebalance of sectors by their recent load.
    Balance {
        /// The loads, in any unit, in ascending order of sectors. A sector that is not listed has no load.
        loads: Vec<SectorLoad>,
    },
    /// Discard the staged changes.
    Revert,
    /// Apply the staged changes, if the table still has this epoch.
    Apply {
        /// The epoch of the plan that the operator reviewed.
        epoch: Epoch,
    },
    /// Cancel the moves in progress. Rebuilding the copies of dead nodes continues.
    Cancel,
}

/// The load on one sector.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SectorLoad {
    /// The sector.
    pub sector: SectorId,
    /// The number of reads, writes and deletes.
    pub operations: u32,
}

/// The staged changes and their effect or, once they are applied, the moves in progress.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterPlan {
    /// The table's epoch.
    pub epoch: Epoch,
    /// The staged changes.
    pub staged: Vec<Change>,
    /// A row per member that has not left.
    pub rows: Vec<PlanRow>,
    /// How many sector copies are moving, or would move.
    pub moves: u32,
    /// How many sectors have all their copies on dead nodes. Their data is lost.
    pub orphans: u16,
    /// Why the staged changes cannot be applied now; empty if they can, or if there are none.
    pub obstacle: String,
}

/// One member in a plan. Each pair holds the value before and after the plan.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlanRow {
    /// The member.
    pub node: NodeId,
    /// The member's state.
    pub state: (MemberState, MemberState),
    /// How many sectors the member has a copy of.
    pub sectors: (u16, u16),
    /// How many sectors the member is the first owner of.
    pub first: (u16, u16),
    /// How many sector copies the member receives.
    pub gets: u16,
    /// The bytes of the copies that the member receives, as far as their sizes are known.
    pub bytes: u64,
}

/// The transfer of one sector copy, as its source sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TransferStatus {
    /// The sector.
    pub sector: SectorId,
    /// The receiving node.
    pub to: NodeId,
    /// Keys that the receiver has stored durably.
    pub keys: u64,
    /// The number of keys when the transfer started.
    pub keys_total: u64,
    /// Bytes sent so far.
    pub bytes: u64,
    /// Whether the transfer is complete and waits only for the manager to update the table.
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
