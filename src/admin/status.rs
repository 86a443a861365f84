//! Separates the known values in a status row from zeros that mean "unknown".

use gtstore_protocol::types::{Epoch, NodeId, Room};
use gtstore_protocol::wire::client::NodeStatus;

/// A node's vitals; `None` where the observer does not know them.
pub struct Known {
    pub keys: Option<u64>,
    pub bytes: Option<u64>,
    pub pending: Option<u32>,
    pub epoch: Option<u64>,
    pub incarnation: Option<u32>,
    pub damaged: Option<u16>,
    pub hint_bytes: Option<u64>,
    pub repairs: Option<u32>,
    pub room: Option<Room>,
    pub refused: Option<u32>,
}

impl Known {
    pub fn of(node: &NodeStatus, observer: NodeId) -> Self {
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
