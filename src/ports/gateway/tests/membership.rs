//! The routes that change the cluster. `tests/system/http/membership.rs` has their safeguards.

use super::*;
use crate::gateway::direct::{Heard, Order};
use gtstore_protocol::wire::hello::{LIMITS, Welcome};

const PLAN: &str = "/v1/cluster/plan";
const APPLY: &str = "/v1/cluster/apply";
const CANCEL: &str = "/v1/cluster/cancel";
const REPAIR: &str = "/v1/cluster/repair";
const UPGRADE: &str = "/v1/cluster/upgrade";
const LINKS: &str = "/v1/cluster/links";
/// The mock node whose cluster has a manager that accepts membership changes.
const LED: Node = Node::Follows;

pub(super) const CASES: &[Case] = &[
    ("get", PLAN, PLAN, "", LED, 200),
    ("get", PLAN, "/v1/cluster/plan?x", "", LED, 400),
    ("post", PLAN, "/v1/cluster/plan?change=weight&node=1&weight=50", "", LED, 200),
    ("post", PLAN, "/v1/cluster/plan?change=weight&node=1&weight=65536", "", LED, 400),
    ("post", PLAN, "/v1/cluster/plan?change=leave&node=1&by=2", "", LED, 400),
    ("post", PLAN, "/v1/cluster/plan?change=leave&node=9", "", LED, 404),
    // The mock manager would accept the replacement, but the gateway refuses it because node 1 still answers.
    ("post", PLAN, "/v1/cluster/plan?change=replace&node=1", "", LED, 409),
    ("post", PLAN, "/v1/cluster/plan?change=balance-load", "", LED, 409),
    ("delete", PLAN, PLAN, "", LED, 200),
    ("delete", PLAN, "/v1/cluster/plan?x", "", LED, 400),
    ("post", APPLY, "/v1/cluster/apply?epoch=3", "", LED, 200),
    ("post", APPLY, APPLY, "", LED, 400),
    ("post", APPLY, "/v1/cluster/apply?epoch=4", "", LED, 409),
    ("post", CANCEL, CANCEL, "", LED, 200),
    ("post", CANCEL, "/v1/cluster/cancel?x", "", LED, 400),
    ("get", REPAIR, REPAIR, "", ONE, 200),
    ("get", REPAIR, "/v1/cluster/repair?x", "", ONE, 400),
    ("post", REPAIR, REPAIR, "", ONE, 200),
    ("post", REPAIR, "/v1/cluster/repair?x", "", ONE, 400),
    ("post", REPAIR, REPAIR, "", Node::Waits, 503),
    ("get", UPGRADE, UPGRADE, "", LED, 200),
    ("get", UPGRADE, "/v1/cluster/upgrade?x", "", LED, 400),
    ("post", UPGRADE, "/v1/cluster/upgrade?level=9", "", LED, 200),
    ("post", UPGRADE, UPGRADE, "", LED, 400),
    ("post", UPGRADE, "/v1/cluster/upgrade?level=10", "", LED, 409),
    ("get", LINKS, LINKS, "", ONE, 200),
    ("get", LINKS, "/v1/cluster/links?x", "", ONE, 400),
];

/// Answers a dial as a server of an older release (cluster level 9), which must not be sent any request.
pub(super) fn old_server(order: &Order) -> Heard {
    let Order::Dial(addr, _) = order else { panic!("an old server cannot read {order:?}") };
    let server = if addr == "m:1" { Server::Manager } else { Server::Node(NodeId(1)) };
    let (cluster_id, incarnation) = (ClusterId(7), Incarnation(1));
    Heard::Welcomed(Welcome { version: 1, cluster_id, server, incarnation, capabilities: LIMITS, nonce: 0 })
}

#[test]
fn an_old_server_is_known_by_its_welcome_and_is_sent_nothing() {
    let mut bench = Bench::new(LED);
    let upgrade = json_of(&mut bench, UPGRADE);
    assert_eq!(upgrade["servers"].as_array().unwrap().last().unwrap()["version"], "0.1.0");
    assert_eq!(json_of(&mut bench, LINKS).to_string(), r#"{"nodes":[]}"#);
}
