//! `partition 1,2|3,4,5` and `heal`: simulate a network partition between running nodes, and end it.
//!
//! The nodes drop the messages themselves (`--allow-fault-injection`, which `dev` gives to its
//! nodes); clients and the manager go on reaching all of them.

use super::{SharedCluster, lock};
use crate::ask::ask_each;
use crate::exit::{CommandResult, Failure};
use crate::interrupt;
use crate::output::joined;
use gtstore_admin::survey::{self, Roster};
use gtstore_client::StoreOptions;
use gtstore_protocol::types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

/// The nodes on one side of a partition, which can still reach each other.
type Group = BTreeSet<NodeId>;

/// `partition GROUPS`.
pub(super) fn part(shared: &SharedCluster, groups: &str, out: &mut dyn Write) -> CommandResult {
    let nodes = running(shared);
    let id_of = |word: &str| word.parse().ok().or_else(|| lock(shared).find(word).ok().map(|node| node.id));
    let groups = parse(groups, id_of).map_err(|why| Failure::usage_of("dev", &why))?;
    if let Some(node) = groups.iter().flatten().find(|node| !nodes.contains_key(node)) {
        return Err(Failure::usage_of("dev", &format!("no node {node} runs here; see 'processes'")));
    }
    tell(nodes, &groups)?;
    Ok(writeln!(out, "the groups do not hear each other; 'heal' ends that")?)
}

pub(super) fn heal(shared: &SharedCluster, out: &mut dyn Write) -> CommandResult {
    tell(running(shared), &[])?;
    Ok(writeln!(out, "all nodes hear each other again")?)
}

/// The running nodes and their addresses.
fn running(shared: &SharedCluster) -> BTreeMap<NodeId, String> {
    let mut cluster = lock(shared);
    let nodes = cluster.nodes.iter_mut();
    let running = nodes.filter_map(|node| (node.id != 0 && node.process.pid().is_some()).then_some(&*node));
    running.map(|node| (NodeId(node.id), node.addr.clone())).collect()
}

/// Makes every node drop the messages of the other groups.
fn tell(nodes: BTreeMap<NodeId, String>, groups: &[Group]) -> CommandResult {
    let mut store = interrupt::open_store(StoreOptions::new(&joined(nodes.values(), ",")))?;
    let answers = ask_each(&mut store, &Roster::of(nodes), |node| survey::partition(groups, node));
    let failed = answers.into_iter().filter_map(|(node, answer)| Some((node, answer.err()?)));
    let failed: Vec<String> = failed.map(|(node, why)| format!("node {node} was not told: {why}")).collect();
    if failed.is_empty() { Ok(()) } else { Err(Failure::error(failed.join("\n"))) }
}

/// Parses groups of nodes, as in `1,2|3,4,5`. A node may be in at most one group. `id_of` gives the number of the node
/// that a word names.
fn parse(text: &str, id_of: impl Fn(&str) -> Option<u32>) -> Result<Vec<Group>, String> {
    let wrong = || format!("'{text}' is no partition: name two groups of nodes or more, as in 1,2|3,4,5");
    let mut named = BTreeSet::new();
    let mut groups = Vec::new();
    for part in text.split('|') {
        let mut group = Group::new();
        for word in part.split(',') {
            let node = id_of(word.trim()).filter(|&id| id != 0).map(NodeId).ok_or_else(wrong)?;
            if !named.insert(node) {
                return Err(format!("node {node} is named twice"));
            }
            group.insert(node);
        }
        groups.push(group);
    }
    if groups.len() < 2 { Err(wrong()) } else { Ok(groups) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Vec<Group>, String> {
        super::parse(text, |word| word.trim_start_matches("node-").parse().ok())
    }

    #[test]
    fn bars_separate_groups_and_commas_nodes() {
        let group = |ids: &[u32]| ids.iter().copied().map(NodeId).collect::<Group>();
        assert_eq!(parse("1, 2|3,node-4|5").unwrap(), [group(&[1, 2]), group(&[3, 4]), group(&[5])]);
    }

    #[test]
    fn what_parts_nothing_is_refused() {
        for text in ["", "1", "1,2", "1|", "1|x", "1|0", "1,2|2,3", "|"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
