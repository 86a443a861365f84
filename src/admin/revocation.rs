//! Decides when a revocation holds at every node that is up. The command line and HTTP report success only then.

use crate::limits::{REVOCATION_ABSENT_MS, REVOCATION_WAIT_MS};
use gtstore_access::Version;
use gtstore_access::admin::{Link, Standing};
use gtstore_protocol::types::{Health, NodeId};
use gtstore_protocol::wire::client::ClusterStatus;

/// How far a revocation has spread.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Spread {
    /// Every node that is up has stored it.
    Complete,
    /// It is too early to tell, so the caller asks the manager again.
    Pending,
    /// These nodes may be up, and have not confirmed it in time.
    Lacking(Vec<NodeId>),
}

/// Judges the manager's replies, `waited_ms` after it has stored `version` of the access list.
///
/// A node that is still connected counts as up even if it is silent, since a paused process serves again at once. A
/// node without a certificate is left out, because it has no users.
#[must_use]
pub fn spread(standing: &Standing, status: &ClusterStatus, version: Version, waited_ms: u64) -> Spread {
    let mut missing = standing.unconfirmed(version);
    missing.retain(|&(_, link)| link != Link::Plain);
    let is_heard = |node| status.nodes.iter().any(|row| row.node == node && row.health != Health::Down);
    let up = missing.iter().filter(|&&(node, link)| link != Link::Away || is_heard(node));
    let up: Vec<NodeId> = up.map(|&(node, _)| node).collect();
    if missing.is_empty() || (up.is_empty() && waited_ms >= REVOCATION_ABSENT_MS) {
        Spread::Complete
    } else if waited_ms < REVOCATION_WAIT_MS {
        Spread::Pending
    } else {
        Spread::Lacking(up)
    }
}

/// The message for a revocation that these nodes have not confirmed.
#[must_use]
pub fn lacking(nodes: &[NodeId]) -> String {
    let nodes = nodes.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(", ");
    format!(
        "the change is stored, but the earlier rules may still apply at {nodes}. A node gets the change once it \
         reaches a manager or another node; see `gtstore security status`"
    )
}

/// The message for a revocation after which the manager could not be asked about the nodes.
#[must_use]
pub fn unknown(why: &str) -> String {
    format!(
        "the change is stored, but it is not known which nodes have it ({why}); see `gtstore security status`"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_access::Mode;
    use gtstore_protocol::ring::MemberState;
    use gtstore_protocol::wire::client::NodeStatus;

    const NODE: NodeId = NodeId(1);
    const VERSION: Version = Version { era: 1, number: 5, author: 1 };

    /// The verdicts at once, after the wait for absent nodes, and after the whole wait.
    fn verdicts(link: Link, health: Health) -> [Spread; 3] {
        let standing =
            Standing { mode: Mode::CLOSED, version: VERSION, audited: Vec::new(), nodes: vec![(NODE, link)] };
        let (addr, zone, sectors, incarnation, vitals) = Default::default();
        let row = NodeStatus {
            node: NODE,
            addr,
            zone,
            state: MemberState::Normal,
            health,
            sectors,
            incarnation,
            vitals,
        };
        let status = ClusterStatus { nodes: vec![row], ..ClusterStatus::default() };
        [0, REVOCATION_ABSENT_MS, REVOCATION_WAIT_MS]
            .map(|waited_ms| spread(&standing, &status, VERSION, waited_ms))
    }

    #[test]
    fn a_revocation_is_complete_only_if_no_node_that_may_serve_lacks_it() {
        use Spread::{Complete, Lacking, Pending};
        let earlier = Link::Certified(Some(Version { number: 4, ..VERSION }));
        assert_eq!(verdicts(Link::Certified(Some(VERSION)), Health::CutOff), [Complete, Complete, Complete]);
        assert_eq!(verdicts(Link::Away, Health::Down), [Pending, Complete, Complete]);
        for (link, health) in [(earlier, Health::Up), (earlier, Health::Down), (Link::Away, Health::CutOff)] {
            assert_eq!(verdicts(link, health), [Pending, Pending, Lacking(vec![NODE])]);
        }
    }
}
