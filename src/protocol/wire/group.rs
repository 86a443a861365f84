//! The managers as one of them sees them: the reply to `gtstore cluster managers`.

use super::field::{Clipped, List, Max};
use super::layout::{enums, structs};
use crate::limits::{ADDR_BYTES_MAX, MANAGERS_MAX, TEXT_BYTES_MAX};
use crate::types::DiskUuid;

/// The managers of a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupView {
    /// The id of the manager that has answered.
    pub observer: DiskUuid,
    /// The number of its decree; 0 for a sole manager or a candidate.
    pub decree: u64,
    /// Empty at a candidate.
    pub managers: Vec<ManagerView>,
    /// The observer acts, and the group and the connected nodes have synced the last change of the group. Former
    /// managers may then be stopped.
    pub is_settled: bool,
}

/// One manager of the group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ManagerView {
    pub addr: String,
    /// The id of its data directory. A sole manager has a new one at each start.
    pub id: DiskUuid,
    pub state: State,
    /// Why it does not vote; empty if it does.
    pub why: String,
}

/// What a manager does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    /// It serves the nodes, and makes tables.
    Acting,
    /// It votes, and can take over.
    Standby,
    /// It answers, and does not vote yet.
    Joining,
    /// It does not answer, or cannot write.
    Down,
}

impl State {
    /// Its name in output.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Acting => "acting",
            Self::Standby => "standby",
            Self::Joining => "joining",
            Self::Down => "down",
        }
    }

    /// Whether it counts toward a majority.
    #[must_use]
    pub fn votes(self) -> bool {
        matches!(self, Self::Acting | Self::Standby)
    }
}

impl GroupView {
    /// The manager that acts.
    #[must_use]
    pub fn acting(&self) -> Option<&ManagerView> {
        self.managers.iter().find(|manager| manager.state == State::Acting)
    }

    /// How many managers vote.
    #[must_use]
    pub fn voters(&self) -> usize {
        self.managers.iter().filter(|manager| manager.state.votes()).count()
    }
}

structs! {
    GroupView { observer, decree, managers: List<MANAGERS_MAX>, is_settled }
    ManagerView { addr: Max<ADDR_BYTES_MAX>, id, state, why: Clipped<TEXT_BYTES_MAX> }
}

enums! {
    State, "manager state" { 1 => Acting, 2 => Standby, 3 => Joining, 4 => Down }
}
