//! What a node reports about reaping, for `health`, `status` and `/metrics`.

use super::field::List;
use super::layout::structs;
use crate::limits::MEMBERS_MAX;
use crate::types::NodeId;

/// The state of reaping in the shards that a node leads.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Backlog {
    /// Deleted and expired keys that were due and could not be reaped, as of the latest scan.
    pub waiting: u64,
    /// Keys reaped or trimmed since the node started.
    pub reaped: u64,
    /// The members that reaping waits for.
    pub awaited: Vec<NodeId>,
    /// The members that reaping goes on without.
    pub excluded: Vec<NodeId>,
}

structs! {
    Backlog { waiting, reaped, awaited: List<MEMBERS_MAX>, excluded: List<MEMBERS_MAX> }
}
