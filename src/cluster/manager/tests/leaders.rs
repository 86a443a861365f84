//! Tests that the manager moves a keyspace's leader only to a node that can lead, and says why it does not.

use super::bench::Bench;
use super::*;
use gtstore_protocol::ring::{Durability, Edit, Placement};

const JOBS: KeyspaceId = KeyspaceId::FIRST_STRONG;

fn with_keyspace() -> Bench {
    let mut bench = Bench::of(Options { n: Some(3), ..Bench::options() }, 3, |_| "");
    let (name, settings) = ("jobs".to_owned(), KeyspaceSettings::strong(3, Durability::Os));
    for message in
        [ClientRequest::CreateKeyspace { name, settings }, Edit::Place(Placement::Together).request(JOBS)]
    {
        bench.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message });
        bench.pass(2000);
    }
    bench
}

/// Has node 1 ask for a leader. Returns the refusal, if any.
fn want(bench: &mut Bench, node: u32) -> Option<String> {
    let message = NodeToManager::WantLeader { keyspace: JOBS, node: NodeId(node) };
    let mut said = bench.tell(Input::Node { conn: ConnId(1), message });
    bench.now_ms += 100;
    said.extend(bench.tell(Input::Tick));
    bench.pass(1000);
    said.into_iter().find_map(|output| match output {
        Output::Node { message: ManagerToNode::LeaderRefused { text, .. }, .. } => Some(text),
        _ => None,
    })
}

#[test]
fn a_node_that_is_down_full_or_damaged_is_not_made_the_leader() {
    let troubles: [(fn(&mut Bench), _); 3] = [
        (|bench| bench.die(3), "is not up"),
        (|bench| bench.full.extend([3]), "disk space"),
        (|bench| bench.incomplete.extend([(3, (1, 0))]), "damaged"),
    ];
    for (trouble, why) in troubles {
        let mut bench = with_keyspace();
        trouble(&mut bench);
        bench.pass(1000);
        assert_eq!(want(&mut bench, 2), None);
        assert!(want(&mut bench, 3).is_some_and(|text| text.contains(why)), "{why}");
        let message = Edit::Lead(NodeId(3)).request(JOBS);
        bench.tell(Input::Client { conn: ConnId(99), request: RequestId(2), message });
        bench.pass(1000);
        assert_eq!(bench.manager.table().chosen_leaders, [(JOBS, NodeId(2))].into());
    }
}
