//! What Sentinel's clients act on: events, the list of sentinels, closed connections, and SENTINEL FAILOVER.

use super::stage::{Client, REDIS_PORT, SENTINEL_PORT, Stage};
use crate::limits::SENTINEL_MUTE_MS;
use gtstore_node::io::Input;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{Edit, Table};
use gtstore_protocol::types::{KeyspaceId, NodeId};
use gtstore_protocol::wire::manager::ManagerToNode;
use std::collections::BTreeSet;

const DATABASE: KeyspaceId = KeyspaceId::FIRST_STRONG;
const ASK: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster";
const FAILOVER: &str = "SENTINEL FAILOVER mymaster";
const AS_NODE_REDIS: &str =
    "PSUBSCRIBE switch-master [-+]sdown +slave +sentinel [-+]odown +slave-reconf-done";

/// Three nodes that know each other's ports. Node 1 leads database 0, which is together.
fn stage(planted: Planted) -> Stage {
    let mut stage = Stage::planted(3, planted);
    stage.cluster.change_table(|table| table.give_home(DATABASE, &BTreeSet::new()));
    stage.pass(3000);
    stage
}

fn ask_at(stage: &mut Stage, node: u32, port: u16, command: &str) -> String {
    let client = stage.redis(node, port);
    stage.ask(client, command)
}

/// Whether a command is answered by nothing but the end of its connection.
fn is_turned_away(stage: &mut Stage, node: u32, port: u16, command: &str) -> bool {
    let client = stage.redis(node, port);
    stage.send(client, command);
    stage.pass(20);
    stage.heard(client).is_empty() && stage.ended.contains(&client.conn)
}

fn choose(node: NodeId) -> impl FnOnce(&mut Table) {
    move |table| table.edit_keyspace(DATABASE, &Edit::Lead(node)).unwrap()
}

/// Sends SENTINEL FAILOVER, and returns the leader for which the node asks the manager.
fn begin_failover(stage: &mut Stage, operator: Client) -> NodeId {
    stage.send(operator, FAILOVER);
    stage.until(|stage| stage.cluster.wanted_leader.take())
}

#[test]
fn a_node_that_is_cut_off_turns_away_those_who_look_for_the_master() {
    for (planted, is_sound) in [(Planted::NONE, true), (Planted::one(Mutant::DenyMasterName), false)] {
        let mut stage = stage(planted);
        stage.cluster.cut_off(1);
        stage.pass(5000);
        for command in [ASK, "SENTINEL MASTER mymaster", "SENTINEL SENTINELS mymaster"] {
            assert_eq!(is_turned_away(&mut stage, 1, REDIS_PORT, command), is_sound, "{command}");
            assert!(!is_turned_away(&mut stage, 2, REDIS_PORT, command), "{command}");
        }
        for handshake in ["HELLO 3", "PING", "AUTH default any", "SUBSCRIBE +switch-master"] {
            assert_eq!(is_turned_away(&mut stage, 1, SENTINEL_PORT, handshake), is_sound, "{handshake}");
        }
        assert_eq!(ask_at(&mut stage, 1, REDIS_PORT, "PING"), "+PONG");
        assert_eq!(ask_at(&mut stage, 1, REDIS_PORT, "SENTINEL GET-MASTER-ADDR-BY-NAME other"), "*-1");
        assert!(ask_at(&mut stage, 1, SENTINEL_PORT, "SENTINEL CKQUORUM mymaster").starts_with("-NOQUORUM"));
    }
}

#[test]
fn a_node_that_is_cut_off_closes_its_listeners_and_the_others_keep_theirs() {
    for (planted, is_sound) in [(Planted::NONE, true), (Planted::one(Mutant::KeepSentinelListeners), false)] {
        let mut stage = stage(planted);
        let listeners = [1, 2].map(|node| stage.redis(node, SENTINEL_PORT));
        listeners.into_iter().for_each(|listener| drop(stage.ask(listener, AS_NODE_REDIS)));
        stage.cluster.cut_off(1);
        stage.pass(3 * SENTINEL_MUTE_MS);
        assert_eq!(listeners.map(|it| stage.ended.contains(&it.conn)), [is_sound, false]);
    }
}

#[test]
fn the_patterns_of_node_redis_hear_of_an_orderly_failover_at_both_ports() {
    for (planted, is_sound) in [(Planted::NONE, true), (Planted::one(Mutant::OnlySwitchMaster), false)] {
        let mut stage = stage(planted);
        let listeners = [REDIS_PORT, SENTINEL_PORT].map(|port| stage.redis(3, port));
        listeners.into_iter().for_each(|listener| drop(stage.ask(listener, AS_NODE_REDIS)));
        stage.pass(1000);
        stage.cluster.change_table(choose(NodeId(2)));
        stage.pass(3000);
        let event = "*4 pmessage +slave +slave slave node1:6379 node1 6379 @ mymaster node2 6379";
        assert_eq!(listeners.map(|listener| stage.heard(listener) == event), [is_sound; 2]);
    }
}

#[test]
fn a_dead_sentinel_is_still_counted_and_listed_at_the_kind_of_port_that_was_asked() {
    let mut stage = stage(Planted::NONE);
    let listener = stage.redis(1, SENTINEL_PORT);
    stage.ask(listener, "PSUBSCRIBE *");
    stage.pass(1000);
    stage.cluster.kill(2);
    let about = "node2 26379 @ mymaster node1 6379";
    let event = stage.next(listener);
    assert!(event.contains("+sdown sentinel ") && event.ends_with(about), "{event}");
    for port in [REDIS_PORT, SENTINEL_PORT] {
        assert!(ask_at(&mut stage, 1, port, "SENTINEL MASTER mymaster").contains("num-other-sentinels 2"));
        let listed = ask_at(&mut stage, 1, port, "SENTINEL SENTINELS mymaster");
        let (up, down) = listed.split_once(" flags sentinel ").unwrap();
        assert!(up.contains(&format!("ip node3 port {port}")), "{listed}");
        assert!(down.contains(&format!("ip node2 port {port}")) && down.contains("s_down"), "{listed}");
    }
    stage.restart(2);
    let event = stage.next(listener);
    assert!(event.contains("-sdown sentinel ") && event.ends_with(about), "{event}");
}

#[test]
fn a_failover_loses_and_repeats_nothing_while_the_nodes_learn_of_it_one_by_one() {
    for order in [[1, 2, 3], [2, 3, 1], [3, 1, 2]] {
        let mut stage = stage(Planted::NONE);
        let (writers, worker) =
            ([1, 2, 3].map(|node| stage.redis(node, REDIS_PORT)), stage.redis(1, REDIS_PORT));
        stage.send(worker, "BRPOP jobs 0");
        let operator = stage.redis(3, SENTINEL_PORT);
        let successor = begin_failover(&mut stage, operator);
        stage.cluster.change_table_at(&[], choose(successor));
        let mut counts = Vec::new();
        for node in order {
            writers.into_iter().for_each(|writer| stage.send(writer, "INCR n"));
            stage.cluster.publish(&[node]);
            counts.extend(writers.map(|writer| stage.next(writer)));
        }
        counts.sort();
        assert_eq!(counts, Vec::from_iter((1..=9).map(|count| format!(":{count}"))));
        assert_eq!(stage.next(operator), "+OK");
        assert_eq!(stage.ask(writers[2], "LPUSH jobs one"), ":1");
        assert_eq!(stage.next(worker), "*2 jobs one");

        stage.cluster.kill(1);
        stage.restart(1);
        stage.pass(12_000);
        assert_eq!([1, 2, 3].map(|node| ask_at(&mut stage, node, REDIS_PORT, ASK)), ["*2 node2 6379"; 3]);
    }
}

#[test]
fn a_failover_passes_over_an_owner_that_is_down() {
    let mut stage = stage(Planted::NONE);
    stage.cluster.kill(2);
    stage.pass(5000);
    let operator = stage.redis(1, REDIS_PORT);
    assert_eq!(begin_failover(&mut stage, operator), NodeId(3));
}

#[test]
fn a_failover_that_is_not_done_says_why() {
    let mut stage = stage(Planted::NONE);
    let operator = stage.redis(2, REDIS_PORT);
    assert!(stage.ask(operator, "SENTINEL FAILOVER other").starts_with("-ERR No such master"));
    begin_failover(&mut stage, operator);
    assert!(ask_at(&mut stage, 2, REDIS_PORT, FAILOVER).starts_with("-INPROG"));
    assert!(stage.next(operator).starts_with("-ERR outcome unknown"));

    begin_failover(&mut stage, operator);
    let refusal = ManagerToNode::LeaderRefused { keyspace: DATABASE, text: "not now".to_owned() };
    stage.cluster.tell(2, Input::Manager(refusal));
    assert_eq!(stage.next(operator), "-ERR not now");
    stage.cluster.tell(2, Input::ManagerDown);
    assert!(stage.ask(operator, FAILOVER).contains("needs the manager"));

    let mut alone = Stage::new(1);
    assert!(ask_at(&mut alone, 1, REDIS_PORT, FAILOVER).contains("has one copy"));
}
