//! Warnings for a dev cluster that started incomplete.
//!
//! They go to standard error, since standard output lists the running processes. Called once the cluster is ready.

use super::cluster::DevCluster;
use super::found::Former;
use crate::exit::warn;
use crate::output::joined;
use gtstore_admin::diagnosis::explain_damage;
use gtstore_protocol::wire::client::{ClusterStatus, NodeStatus};

/// Members that are not up.
pub(super) fn members(status: &ClusterStatus) -> impl Iterator<Item = &NodeStatus> {
    status.nodes.iter().filter(|node| !node.health.is_up())
}

/// Reports skipped directories, failed starts, missing members and damaged logs.
pub(super) fn tell(cluster: &DevCluster, status: &ClusterStatus) {
    let (failed, former) = (&cluster.failed, &cluster.found.former);
    if !former.is_empty() {
        warn(format_args!("{}\n", left_out(former)));
    }
    for (name, failure) in failed {
        warn(format_args!("{name} was not started, the others were: {failure}\n"));
    }
    for text in lost(status, failed.is_empty()).into_iter().chain(explain_damage(status)) {
        warn(format_args!("{text}\n"));
    }
}

/// Names the directories of former members.
fn left_out(former: &[Former]) -> String {
    let name = |Former { number, node, state }: &Former| format!("node-{number} (node {node} is {state})");
    let all = joined(former.iter().map(name), ", ");
    format!("not started, for they are members no more: {all}.\nTheir directories are left as they are.")
}

/// Explains the effect of missing members. Nodes that failed to start have been reported already.
fn lost(status: &ClusterStatus, all_started: bool) -> Option<String> {
    let missing: Vec<String> = members(status).map(|node| format!("node {}", node.node)).collect();
    if missing.is_empty() {
        return None;
    }
    let moving = match status.moving {
        0 => String::new(),
        moving => format!("\n{moving} sectors are moving; those of a missing node wait until it is there."),
    };
    let advice = if all_started {
        "\nNo directory here started as it. Put that back as it was when its node last ran, and start again."
    } else {
        ""
    };
    Some(format!(
        "missing of the {} members of this cluster: {}.\n\
         What has enough copies on the other nodes is served.{moving}{advice}\n\
         If one is gone for good, 'gtstore cluster replace N --apply', N being its number, has its copies made \
         anew on\nthe others. That takes as many other nodes as there are copies of a key.",
        status.nodes.len(),
        missing.join(", "),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::ring::MemberState;
    use gtstore_protocol::types::{Epoch, Health, Incarnation, NodeId};
    use gtstore_protocol::wire::Vitals;

    fn node(id: u32, up: bool) -> NodeStatus {
        NodeStatus {
            node: NodeId(id),
            addr: String::new(),
            zone: String::new(),
            state: MemberState::Normal,
            health: if up { Health::Up } else { Health::Down },
            sectors: (4, 1),
            incarnation: Incarnation(1),
            vitals: Vitals { epoch: Epoch(1), ..Vitals::default() },
        }
    }

    #[test]
    fn missing_members_are_named_and_a_whole_cluster_is_passed_over() {
        let status = |up| ClusterStatus { nodes: vec![node(1, true), node(2, up)], ..Default::default() };
        assert_eq!(lost(&status(true), true), None);
        let said = lost(&status(false), true).unwrap();
        assert!(said.starts_with("missing of the 2 members of this cluster: node 2."), "{said}");
        assert!(said.contains("Put that back") && !said.contains("moving"), "{said}");
        assert!(said.contains("cluster replace N --apply"), "{said}");
        assert!(!lost(&status(false), false).unwrap().contains("Put that back"));
    }
}
