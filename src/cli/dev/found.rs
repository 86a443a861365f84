//! Inspects the directory of an earlier dev cluster to decide which nodes to start.
//!
//! Read-only. Called once, before anything is started.

use crate::options::DevOptions;
use gtstore_engine::FileName;
use gtstore_net::whole_file;
use gtstore_node::identity::Identity;
use gtstore_protocol::limits::MANAGER_BODY_BYTES_MAX;
use gtstore_protocol::ring::{MemberState, Table};
use gtstore_protocol::types::NodeId;
use std::path::Path;

/// The size limit for reading a table or an identity file. A table fits in one message from the manager, and an
/// identity is far smaller.
const FILE_BYTES_MAX: usize = MANAGER_BODY_BYTES_MAX;

#[derive(Debug)]
pub(super) struct Found {
    /// The numbers of the `node-N` directories to start nodes from.
    pub(super) numbers: Vec<u16>,
    /// The highest directory number ever used. Numbers are not reused, so that a missing directory can be restored.
    pub(super) last_number: u16,
    /// Directories that are skipped because their nodes are no longer members.
    pub(super) former: Vec<Former>,
}

/// A directory whose node has left or was evicted, and therefore cannot rejoin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Former {
    /// The `N` of `node-N`.
    pub(super) number: u16,
    pub(super) node: NodeId,
    /// The node's state in the table.
    pub(super) state: MemberState,
}

/// Member counts of an existing cluster.
#[derive(Clone, Copy, Debug, Default)]
struct Members {
    /// Members that are allowed to run.
    present: usize,
    /// The highest id of a current or former member.
    ever: u16,
}

impl Found {
    /// Compares the directory with the manager's table, if there is one.
    pub(super) fn look(dir: &Path, table: &Path, options: &DevOptions) -> Self {
        let table = crate::child::stored_table(table);
        let former: Vec<Former> = table.iter().flat_map(|table| former(dir, table)).collect();
        let members = table.as_ref().map_or_else(Members::default, Members::of);
        let (numbers, last_number) = numbers_to_start(dir, members, &former, options);
        Self { numbers, last_number, former }
    }
}

impl Members {
    fn of(table: &Table) -> Self {
        Self {
            present: table.members.values().filter(|member| !is_over(member.state)).count(),
            ever: u16::try_from(table.members.keys().next_back().map_or(0, |last| last.0))
                .unwrap_or(u16::MAX),
        }
    }
}

/// Whether a node in this state cannot rejoin.
fn is_over(state: MemberState) -> bool {
    match state {
        MemberState::Left | MemberState::Lost | MemberState::Removed => true,
        MemberState::Joining | MemberState::Normal | MemberState::Leaving | MemberState::Waiting => false,
    }
}

/// The directories of former members. An unreadable identity is left for its node to report.
fn former(dir: &Path, table: &Table) -> impl Iterator<Item = Former> {
    node_numbers(dir, "").into_iter().filter_map(move |number| {
        let path = dir.join(format!("node-{number}")).join(FileName::Identity.to_text());
        let identity = Identity::decode(&whole_file::read(&path, FILE_BYTES_MAX).ok()?.into()).ok()?;
        if identity.cluster_id == table.cluster_id && table.has_forgotten(identity.node) {
            return Some(Former { number, node: identity.node, state: MemberState::Left });
        }
        let member = table.members.get(&identity.node)?;
        let is_its = identity.cluster_id == table.cluster_id && identity.disk_uuid == member.disk_uuid;
        let (node, state) = (identity.node, member.state);
        (is_its && is_over(state)).then_some(Former { number, node, state })
    })
}

/// The directory numbers to start nodes from, and the highest number ever used. An existing cluster gets new
/// nodes, numbered above all earlier ones, only if `--nodes` exceeds its member count, missing members included.
fn numbers_to_start(
    dir: &Path,
    members: Members,
    former: &[Former],
    options: &DevOptions,
) -> (Vec<u16>, u16) {
    let mut numbers = node_numbers(dir, "");
    let is_old = members.present > 0;
    let known = if is_old { node_numbers(dir, ".log").last().copied().max(Some(members.ever)) } else { None };
    let mut last = numbers.last().copied().max(known).unwrap_or(0);
    numbers.retain(|&number| former.iter().all(|former| former.number != number));
    let there = members.present.max(numbers.len());
    if options.nodes_given || !is_old {
        for _ in there..options.nodes {
            last = last.saturating_add(1);
            numbers.push(last);
        }
    }
    (numbers, last)
}

/// The sorted numbers of the `node-N` directories or, given an `ending`, of the `node-N{ending}` files.
fn node_numbers(dir: &Path, ending: &str) -> Vec<u16> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let wanted =
        entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir() == ending.is_empty()));
    let number = |name: String| name.strip_circumfix("node-", ending)?.parse().ok();
    let mut numbers: Vec<u16> =
        wanted.filter_map(|entry| entry.file_name().into_string().ok()).filter_map(number).collect();
    numbers.sort_unstable();
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execute::Runs;
    use crate::options::{Globals, Program};
    use crate::parse::{Parsed, parse};
    use gtstore_protocol::ring::Member;
    use gtstore_protocol::types::{ClusterId, DiskUuid};

    #[test]
    fn nodes_are_found_again_by_their_directories() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["node-2", "node-10", "node-x", "manager"] {
            std::fs::create_dir(dir.path().join(name)).unwrap();
        }
        std::fs::write(dir.path().join("node-3"), b"a file").unwrap();
        assert_eq!(node_numbers(dir.path(), ""), [2, 10]);
    }

    fn options(nodes: &str) -> DevOptions {
        let args = format!("dev {nodes}").split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let Ok(Parsed::Run(_, command)) = parse(&args, &Globals::default()) else { panic!("{nodes}") };
        let Runs::Program(Program::Dev(options)) = command.runs else { panic!("{nodes}") };
        options
    }

    #[test]
    fn no_number_is_given_out_twice_and_new_nodes_come_only_if_asked_for() {
        let dir = tempfile::tempdir().unwrap();
        let to_start = |present, ever, nodes: &str| {
            numbers_to_start(dir.path(), Members { present, ever }, &[], &options(nodes))
        };
        assert_eq!(to_start(0, 0, ""), (vec![1, 2, 3], 3));
        std::fs::create_dir(dir.path().join("node-1")).unwrap();
        std::fs::create_dir(dir.path().join("node-3")).unwrap();
        assert_eq!(to_start(3, 3, ""), (vec![1, 3], 3), "node-2 is missing");
        assert_eq!(to_start(3, 3, "--nodes 3"), (vec![1, 3], 3));
        assert_eq!(to_start(3, 3, "--nodes 5"), (vec![1, 3, 4, 5], 5));
        std::fs::remove_dir(dir.path().join("node-3")).unwrap();
        assert_eq!(to_start(3, 3, "--nodes 4"), (vec![1, 4], 4), "node-3 was there");
        std::fs::write(dir.path().join("node-6.log"), b"").unwrap();
        assert_eq!(to_start(3, 3, "--nodes 4"), (vec![1, 7], 7), "node-6 was never a member, and ran");
        assert_eq!(to_start(1, 3, ""), (vec![1], 6));
    }

    #[test]
    fn a_node_that_is_no_member_any_more_is_not_started_whatever_its_directory_is_called() {
        let dir = tempfile::tempdir().unwrap();
        let mut table = Table::new(ClusterId(1), 1, 1);
        // Node 2's directory was emptied, so that it joined again, as node 4.
        let members = [(1, 1, MemberState::Normal), (3, 3, MemberState::Left), (4, 2, MemberState::Normal)];
        for (id, number, state) in members {
            let (node, disk_uuid) = (NodeId(id), DiskUuid(id.into()));
            let member = Member { addr: String::new(), disk_uuid, zone: String::new(), weight: 100, state };
            table.members.insert(node, member);
            let place = dir.path().join(format!("node-{number}"));
            std::fs::create_dir(&place).unwrap();
            let identity = Identity { cluster_id: ClusterId(1), node, disk_uuid, ..Identity::default() };
            std::fs::write(place.join(FileName::Identity.to_text()), identity.encode()).unwrap();
        }
        let file = dir.path().join("table");
        std::fs::write(&file, gtstore_protocol::wire::encode_table(&table)).unwrap();
        let found = Found::look(dir.path(), &file, &options(""));
        assert_eq!((found.numbers, found.last_number), (vec![1, 2], 4));
        assert_eq!(found.former, [Former { number: 3, node: NodeId(3), state: MemberState::Left }]);
        assert_eq!(
            Found::look(dir.path(), &file, &options("--nodes 3")).numbers,
            [1, 2, 5],
            "the next node is 5"
        );
    }
}
