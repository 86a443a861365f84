//! Separates the known values in a status row from zeros that mean "unknown".

use crate::types::{Epoch, NodeId, Room};
use crate::wire::client::NodeStatus;

/// A node's vitals; `None` where the observer does not know them.
pub(crate) struct Known {
    pub(crate) keys: Option<u64>,
    pub(crate) bytes: Option<u64>,
    pub(crate) pending: Option<u32>,
    pub(crate) epoch: Option<u64>,
    pub(crate) incarnation: Option<u32>,
    pub(crate) damaged: Option<u16>,
    pub(crate) hint_bytes: Option<u64>,
    pub(crate) repairs: Option<u32>,
    pub(crate) room: Option<Room>,
    pub(crate) refused: Option<u32>,
}

impl Known {
    pub(crate) fn of(node: &NodeStatus, observer: NodeId) -> Self {
        // A node that has reported has a table, so its epoch is not 0.
        let heard = node.vitals.epoch != Epoch(0);
        // Nodes report their requests in flight only to the manager, and a dead process has none.
        let sees_inside = observer == NodeId(0) || observer == node.node;
        Self {
            keys: heard.then_some(node.vitals.keys),
            bytes: heard.then_some(node.vitals.bytes),
            pending: (heard && node.health.is_up() && sees_inside).then_some(node.vitals.pending),
            epoch: heard.then_some(node.vitals.epoch.0),
            incarnation: (node.incarnation.0 != 0).then_some(node.incarnation.0),
            damaged: heard.then_some(node.vitals.damaged),
            hint_bytes: heard.then_some(node.vitals.hint_bytes),
            repairs: heard.then_some(node.vitals.repairs),
            room: heard.then_some(node.vitals.room),
            refused: heard.then_some(node.vitals.refused),
        }
    }
}
