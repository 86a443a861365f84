//! The members in one status: their states as letters and words, whether they make a quorum, and notes on them.

use super::names::{Names, mention};
use gtstore_protocol::ring::{MemberState, Table};
use gtstore_protocol::types::Health;
use gtstore_protocol::wire::client::{ClusterStatus, NodeStatus};

/// The legend for [`state_letters`].
pub const LETTERS: &str = "State: U up, S suspected, C cut off, D down; \
                                  N normal, J joining, L leaving, W waiting, G evicted";

/// Two letters, as in `nodetool status`. The first is Up, Suspected, Cut off or Down. The second is Joining, Normal,
/// Leaving, Waiting, `G` for evicted, or `X` for left.
pub fn state_letters(node: &NodeStatus) -> String {
    let health = match node.health {
        Health::Up => 'U',
        Health::Suspected => 'S',
        Health::CutOff => 'C',
        Health::Down => 'D',
    };
    let state = match node.state {
        MemberState::Joining => 'J',
        MemberState::Normal => 'N',
        MemberState::Leaving => 'L',
        MemberState::Left | MemberState::Removed => 'X',
        MemberState::Waiting => 'W',
        MemberState::Lost => 'G',
    };
    [health, state].iter().collect()
}

/// A member state's stable name in JSON and plain output.
pub fn word(state: MemberState) -> &'static str {
    match state {
        MemberState::Joining => "joining",
        MemberState::Normal => "normal",
        MemberState::Leaving => "leaving",
        MemberState::Left => "left",
        MemberState::Waiting => "waiting",
        MemberState::Lost => "lost",
        MemberState::Removed => "removed",
    }
}

/// Counts the normal and joining members.
pub(crate) fn joined(status: &ClusterStatus) -> usize {
    let joined = |node: &&NodeStatus| matches!(node.state, MemberState::Joining | MemberState::Normal);
    status.nodes.iter().filter(joined).count()
}

/// Whether enough nodes are up for a quorum of the default keyspace, counting fallbacks. If not, every request that
/// needs more than one copy is refused.
pub fn is_served(status: &ClusterStatus, table: &Table) -> bool {
    let needed = table.keyspace("").map_or(1, |(_, keyspace)| keyspace.settings.r.max(keyspace.settings.w));
    // A node that waits to join is neither an owner nor a fallback.
    status.nodes.iter().filter(|row| row.health <= Health::Suspected && row.sectors.0 > 0).count()
        >= needed.into()
}

/// Explains what happens next to waiting, leaving and evicted members.
pub fn advice(status: &ClusterStatus, names: &Names) -> Option<String> {
    let named = |state: MemberState| {
        let nodes = status.nodes.iter().filter(|node| node.state == state);
        let ids: Vec<String> = nodes.map(|node| names.label(node.node)).collect();
        (!ids.is_empty()).then(|| mention(&ids.join(", ")))
    };
    let waiting = named(MemberState::Waiting).map(|ids| {
        format!("Waiting: {ids}: owns nothing until it is to join: 'gtstore cluster join NODE...'.")
    });
    let leaving = named(MemberState::Leaving).map(|ids| {
        format!(
            "Leaving: {ids}: hands over what it has, as 'gtstore cluster transfers' shows. Stop it when \
             its log says\n'safe to stop', or when it is no longer in this table."
        )
    });
    let lost = status.nodes.iter().filter(|node| node.state == MemberState::Lost).map(|lost| {
        let id = mention(&names.label(lost.node));
        let is_namesake = |it: &&NodeStatus| {
            let has_name = names.of(lost.node).is_some_and(|name| names.of(it.node) == Some(name));
            it.node > lost.node && it.state == MemberState::Joining && (it.addr == lost.addr || has_name)
        };
        match status.nodes.iter().find(is_namesake) {
            Some(new) => format!("Evicted: {id}: {} takes its place.", mention(&names.label(new.node))),
            None => format!(
                "Evicted: {id}: it cannot rejoin; with an empty directory its machine joins as a new node."
            ),
        }
    });
    let dead = status.nodes.iter().find(|node| node.health == Health::Down && node.sectors.0 > 0);
    // Do not suggest a new node as the dead node's replacement if it shares its address with another member. Such a
    // node is meant to replace that member, and the health check has its own finding that says so.
    let has_own_addr =
        |node: &&NodeStatus| status.nodes.iter().all(|it| it.node == node.node || it.addr != node.addr);
    let is_empty = |node: &&NodeStatus| node.state == MemberState::Joining && node.sectors.0 == 0;
    let new = status.nodes.iter().filter(is_empty).find(has_own_addr);
    let successor = dead.zip(new).filter(|_| status.moving == 0).map(|(dead, new)| {
        let (dead, new) = (names.word(dead.node), names.word(new.node));
        format!(
            "Joining: {}: it waits while {} is down. If that is lost for good: 'gtstore cluster replace {dead} {new} \
             --apply'.",
            mention(&new),
            mention(&dead)
        )
    });
    let lines: Vec<String> = [successor, waiting, leaving].into_iter().flatten().chain(lost).collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::{Incarnation, NodeId};
    use gtstore_protocol::wire::Vitals;

    fn node(id: u32, state: MemberState) -> NodeStatus {
        NodeStatus {
            node: NodeId(id),
            addr: format!("n{id}:1"),
            zone: String::new(),
            state,
            health: Health::Up,
            sectors: (0, 0),
            incarnation: Incarnation(1),
            vitals: Vitals::default(),
        }
    }

    #[test]
    fn a_node_that_is_no_ordinary_member_is_explained() {
        let status = |nodes| ClusterStatus { nodes, ..ClusterStatus::default() };
        let usual = [MemberState::Normal, MemberState::Joining].map(|state| node(1, state));
        assert_eq!(advice(&status(usual.to_vec()), &Names::default()), None);
        let others =
            [node(4, MemberState::Waiting), node(5, MemberState::Waiting), node(2, MemberState::Lost)];
        assert_eq!(others.iter().map(state_letters).collect::<Vec<_>>(), ["UW", "UW", "UG"]);
        let said = advice(&status(others.to_vec()), &Names::default()).unwrap();
        assert!(said.starts_with("Waiting: node 4, 5: owns nothing"), "{said}");
        assert!(said.contains("\nEvicted: node 2: it cannot rejoin"), "{said}");
        let successor = NodeStatus { addr: "n2:1".to_owned(), ..node(6, MemberState::Joining) };
        let said = advice(&status(vec![node(2, MemberState::Lost), successor]), &Names::default());
        assert_eq!(said.unwrap(), "Evicted: node 2: node 6 takes its place.");
    }

    #[test]
    fn a_successor_is_not_offered_the_place_of_another_dead_node() {
        let dead = |id| NodeStatus { health: Health::Down, sectors: (4, 1), ..node(id, MemberState::Normal) };
        let said = |addr: &str| {
            let new = NodeStatus { addr: addr.to_owned(), ..node(3, MemberState::Joining) };
            advice(
                &ClusterStatus { nodes: vec![dead(1), dead(2), new], ..ClusterStatus::default() },
                &Names::default(),
            )
        };
        assert!(said("n3:1").unwrap().contains("cluster replace 1 3 --apply"));
        assert_eq!(said("n2:1"), None);
    }
}
