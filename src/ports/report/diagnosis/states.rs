//! One state for each node, from what all servers see of it.

use super::links::Sight;
use crate::report::service::Side;
use crate::report::survey::Survey;
use gtstore_protocol::types::{Health, NodeId};
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum NodeState {
    Up,
    /// It is late to answer the survey or a peer.
    Suspected,
    /// Some servers reach it, and some nodes do not.
    CutOff,
    /// The cluster is split, and it is not on a largest side that serves all keys.
    Partitioned,
    /// No server reaches it, so its copies count as missing.
    Down,
}

impl NodeState {
    /// The stable name in JSON.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Suspected => "suspected",
            Self::CutOff => "cut off",
            Self::Partitioned => "partitioned",
            Self::Down => "down",
        }
    }
}

pub(crate) fn node_states(survey: &Survey, sides: &[Side]) -> BTreeMap<NodeId, NodeState> {
    let is_main = |side: &Side| {
        side.refused() == 0 && sides.iter().filter(|other| other.nodes.len() >= side.nodes.len()).count() == 1
    };
    let state = |node| {
        let sight = Sight::of(survey, node);
        let side = sides.iter().find(|side| sides.len() > 1 && side.nodes.contains(&node));
        if !sight.is_up() {
            return NodeState::Down;
        }
        if side.is_some_and(|side| !is_main(side)) {
            return NodeState::Partitioned;
        }
        let is_reached = survey.views.contains_key(&node) || survey.denials.contains_key(&node);
        match sight.worst_among(|peer| side.is_none_or(|side| side.nodes.contains(&peer))) {
            Health::Up if is_reached => NodeState::Up,
            Health::Up | Health::Suspected => NodeState::Suspected,
            Health::CutOff | Health::Down => NodeState::CutOff,
        }
    };
    survey.status.nodes.iter().map(|row| (row.node, state(row.node))).collect()
}
