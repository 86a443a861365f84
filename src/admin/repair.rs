//! The progress of a repair as JSON.

use super::json::{json_silent, object};
use super::survey::{Replies, answered};
use gtstore_protocol::wire::client::RepairStatus;
use serde_json::{Map, Value};

pub fn json_repair(rows: &Replies<RepairStatus>) -> Map<String, Value> {
    let nodes = answered(rows).map(|(node, status)| {
        object([
            ("node", node.0.into()),
            ("compared", status.compared.into()),
            ("sent", status.sent.into()),
            ("fetched", status.fetched.into()),
            ("left", status.left.into()),
            ("missed", status.missed.into()),
        ])
    });
    object([("nodes", nodes.collect()), ("silent", json_silent(rows))])
}
