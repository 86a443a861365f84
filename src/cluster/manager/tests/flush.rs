//! Tests that a keyspace is flushed, deleted or renamed only while the seal that has stopped its writes is still in
//! force.

use super::bench::Bench;
use super::*;
use crate::limits::SEAL_HOLD_MS;
use gtstore_protocol::limits::members::FENCE_WAIT_MS;
use gtstore_protocol::ring::{Durability, Edit};

const STRONG: KeyspaceId = KeyspaceId::FIRST_STRONG;
const EVENTUAL: KeyspaceId = KeyspaceId(1);

/// Three nodes, with a strong keyspace and an eventual one of three copies.
fn cluster(planted: Planted) -> Bench {
    let mut bench = Bench::of(Options { n: Some(3), planted, ..Bench::options() }, 3, |_| "");
    let strong = KeyspaceSettings::strong(3, Durability::Sync);
    for (name, settings) in [("redis-0", strong), ("carts", KeyspaceSettings::majority(3))] {
        ask(&mut bench, ClientRequest::CreateKeyspace { name: name.to_owned(), settings });
    }
    bench
}

/// Sends a client's request once a new table is allowed, and returns the manager's immediate outputs.
fn ask(bench: &mut Bench, message: ClientRequest) -> Vec<Output> {
    bench.pass(300);
    bench.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message })
}

fn ask_as_node(bench: &mut Bench, message: NodeToManager) -> Vec<Output> {
    bench.pass(300);
    bench.tell(Input::Node { conn: ConnId(1), message })
}

/// Has these nodes report that they hold the latest table, and advances the clock by `ms`. Returns the manager's
/// outputs.
fn confirm(bench: &mut Bench, nodes: &[u64], ms: u64) -> Vec<Output> {
    let vitals = Vitals { epoch: bench.manager.table().epoch, ..Vitals::default() };
    let report = |&node: &u64| Input::Node {
        conn: ConnId(node),
        message: NodeToManager::Report { vitals, silent: Vec::new() },
    };
    let mut said: Vec<Output> = nodes.iter().flat_map(|node| bench.tell(report(node))).collect();
    bench.now_ms += ms;
    said.extend(bench.tell(Input::Tick));
    said
}

/// Finds the reply to a request to stop a keyspace's writes. It holds the epoch of the seal, or `None` for a refusal.
fn sealed(said: &[Output]) -> Option<Option<Epoch>> {
    said.iter().find_map(|output| match output {
        Output::Node { message: ManagerToNode::Sealed { seal, .. }, .. } => Some(*seal),
        Output::Reply { message: ClientReply::TableIsCurrent(seal), .. } => Some(Some(*seal)),
        Output::Reply { message: ClientReply::Data(_), .. } => Some(None),
        _ => None,
    })
}

fn is_declined(said: &[Output]) -> bool {
    said.contains(&super::super::flush::flushed(ConnId(1), STRONG, false))
}

fn want_seal() -> NodeToManager {
    NodeToManager::WantSeal { keyspace: STRONG, name: "redis-0".to_owned() }
}

/// Has node 1 stop the writes of the strong keyspace, and returns the epoch of that seal.
fn seal(bench: &mut Bench) -> Epoch {
    assert_eq!(sealed(&ask_as_node(bench, want_seal())), None);
    sealed(&confirm(bench, &[1, 2, 3], 0)).unwrap().unwrap()
}

#[test]
fn a_seal_is_confirmed_once_a_majority_has_had_it_for_the_grace() {
    for (nodes, ms, is_confirmed) in
        [(&[1, 2][..], 100, None), (&[1, 2], 500, Some(true)), (&[1], FENCE_WAIT_MS, Some(false))]
    {
        let mut bench = cluster(Planted::NONE);
        ask_as_node(&mut bench, want_seal());
        let answer = sealed(&confirm(&mut bench, nodes, ms));
        assert_eq!(answer.map(|seal| seal.is_some()), is_confirmed, "{nodes:?} after {ms} ms");
    }
}

#[test]
fn a_flush_is_answered_once_the_nodes_have_the_new_keyspace() {
    let mut bench = cluster(Planted::NONE);
    let seal = seal(&mut bench);
    let done = super::super::flush::flushed(ConnId(1), STRONG, true);
    assert!(!ask_as_node(&mut bench, NodeToManager::Flush { keyspace: STRONG, seal }).contains(&done));
    assert!(confirm(&mut bench, &[1, 2, 3], 0).contains(&done));
    let table = bench.manager.table();
    let (successor, _) = table.keyspace("redis-0").unwrap();
    assert!(successor != STRONG && table.origin_of(successor) == STRONG && table.sealed().next().is_none());
}

#[test]
fn an_order_that_comes_after_its_seal_was_lifted_is_declined_also_under_a_later_seal() {
    for (planted, is_kept) in [(Planted::NONE, true), (Planted::one(Mutant::FlushWithoutSeal), false)] {
        let mut bench = cluster(planted);
        let first = seal(&mut bench);
        bench.pass(SEAL_HOLD_MS + 300);
        assert_eq!(bench.manager.table().seal_of(STRONG), None);
        assert!(seal(&mut bench) > first);
        let said = ask_as_node(&mut bench, NodeToManager::Flush { keyspace: STRONG, seal: first });
        assert_eq!([is_declined(&said), !bench.manager.table().is_draining(STRONG)], [is_kept; 2]);
    }
}

#[test]
fn a_manager_that_starts_again_lifts_the_seals() {
    let mut bench = cluster(Planted::NONE);
    seal(&mut bench);
    bench.manager = Manager::new(bench.manager.table().clone(), Bench::options());
    bench.pass(MEMBERS_AWAITED_MS + 10_000);
    assert_eq!(bench.manager.table().seal_of(STRONG), None);
}

#[test]
fn a_node_deletes_key_by_key_if_it_is_of_an_earlier_release_or_a_manager_is_silent() {
    let mut bench = cluster(Planted::NONE);
    let seen = WallMs(bench.now_ms);
    assert!(is_declined(&ask_as_node(&mut bench, NodeToManager::WantFlush { keyspace: STRONG, seen })));
    bench.manager.is_group_short = true;
    assert_eq!(sealed(&ask_as_node(&mut bench, want_seal())), Some(None));
    assert_eq!(bench.manager.table().state_of(STRONG).sealed_in, Epoch(0));
}

#[test]
fn a_deletion_and_a_rename_need_their_seal() {
    let orders: [fn(Epoch) -> Edit; 2] = [
        |seal| Edit::DeleteSealed { seal, origin: EVENTUAL },
        |seal| Edit::RenameSealed { seal, name: "old".to_owned() },
    ];
    for (order, delay_ms, is_kept) in [
        (orders[0], 0, false),
        (orders[0], SEAL_HOLD_MS, true),
        (orders[1], 0, false),
        (orders[1], SEAL_HOLD_MS, true),
    ] {
        let mut bench = cluster(Planted::NONE);
        ask(&mut bench, Edit::Seal("carts".to_owned()).request(EVENTUAL));
        let seal = sealed(&confirm(&mut bench, &[1, 2, 3], 0)).unwrap().unwrap();
        bench.pass(delay_ms);
        ask(&mut bench, order(seal).request(EVENTUAL));
        let table = bench.manager.table();
        assert_eq!(
            (table.keyspace("carts").is_some(), table.sealed().count()),
            (is_kept, 0),
            "{:?}",
            order(seal)
        );
    }
}

#[test]
fn a_keyspace_is_not_sealed_while_most_of_its_owners_are_down() {
    let mut bench = cluster(Planted::NONE);
    bench.pass(MEMBERS_AWAITED_MS);
    [2, 3].into_iter().for_each(|node| bench.die(node));
    for (keyspace, name) in [(STRONG, "redis-0"), (EVENTUAL, "carts")] {
        assert_eq!(sealed(&ask(&mut bench, Edit::Seal(name.to_owned()).request(keyspace))), Some(None));
    }
    assert!(bench.manager.table().states.is_empty());
}

#[test]
fn a_request_for_a_seal_that_a_rename_has_overtaken_is_refused() {
    let mut bench = cluster(Planted::NONE);
    let seal = seal(&mut bench);
    ask(&mut bench, Edit::RenameSealed { seal, name: "archive".to_owned() }.request(STRONG));
    assert_eq!(sealed(&ask_as_node(&mut bench, want_seal())), Some(None));
    ask(&mut bench, Edit::Seal("redis-0".to_owned()).request(STRONG));
    assert_eq!(bench.manager.table().seal_of(STRONG), None);
}

#[test]
fn a_rename_by_a_client_of_an_earlier_release_ends_the_seal_of_a_flush() {
    let mut bench = cluster(Planted::NONE);
    let seal = seal(&mut bench);
    ask(&mut bench, Edit::Rename("archive".to_owned()).request(STRONG));
    assert!(is_declined(&ask_as_node(&mut bench, NodeToManager::Flush { keyspace: STRONG, seal })));
    assert_eq!(bench.manager.table().keyspace("archive").map(|(id, _)| id), Some(STRONG));
}
