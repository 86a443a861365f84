//! One state for each node, from what all servers see of it.

use super::links::Sight;
use crate::service::Side;
use crate::survey::Survey;
use gtstore_protocol::types::{Health, NodeId};
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum NodeState {
    Up,
    /// The node has not answered the survey, or a peer suspects it.
    Suspected,
    /// Some servers reach the node, and some nodes do not.
    CutOff,
    /// The cluster is partitioned, and the node's side either refuses some keys or is not larger than every other side.
    Partitioned,
    /// No server reaches the node, so its copies count as missing.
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
