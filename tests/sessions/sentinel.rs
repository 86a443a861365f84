//! Sentinel, a port that is a plain Redis, and requests that have waited through a stall.
//!
//! The stage's node is number 1, at `a:7379`. Node 2 is at `[2001:db8::2]:7379`, and clients cannot reach node 3.

use super::stage::{ONE, Stage, TWO};
use gtstore_ports::limits::{
    REDIS_MAP_MS, SENTINEL_ASKED_MS, SENTINEL_LOOK_MS, SENTINEL_REFUSED_MS, SENTINEL_SETTLED_MS,
};
use gtstore_ports::redis::session::{ConnAction, Order};
use gtstore_protocol::types::ConnId;
use gtstore_values::reply::Fate;

/// A connection to the port that is only a sentinel.
const APART: ConnId = ConnId(3);
const ASK: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster";
const FIRST: &str = "*2 $1 a $4 7379";
const SECOND: &str = "*2 $11 2001:db8::2 $4 7379";
const TO_SECOND: &str = "$14 +switch-master $32 mymaster a 7379 2001:db8::2 7379";
const TO_FIRST: &str = "$14 +switch-master $32 mymaster 2001:db8::2 7379 a 7379";
const REFUSED: &str = "CLUSTERDOWN no quorum";

/// A stage whose node leads.
fn stage() -> Stage {
    let mut stage = Stage::new();
    stage.set_leader(1);
    stage.open_sentinel(APART);
    stage
}

/// A stage on which `TWO` listens for switches.
fn with_listener() -> Stage {
    let mut stage = stage();
    stage.ask(TWO, "SUBSCRIBE +switch-master");
    look_for(&mut stage, SENTINEL_SETTLED_MS);
    stage
}

/// Lets time pass in steps, so that no look is left out.
fn look_for(stage: &mut Stage, ms: u64) {
    (0..ms / SENTINEL_LOOK_MS).for_each(|_| stage.pass_ms(SENTINEL_LOOK_MS));
}

#[test]
fn the_master_is_the_leader_or_else_the_lowest_node_that_clients_reach() {
    let mut stage = stage();
    for (leader, master) in [(1, FIRST), (2, SECOND), (3, FIRST)] {
        stage.set_leader(leader);
        assert_eq!([ONE, APART].map(|conn| stage.ask(conn, ASK)), [master; 2], "node {leader} leads");
    }
    assert_eq!(stage.ask(ONE, "SENTINEL GET-MASTER-ADDR-BY-NAME other"), "*-1");
    assert!(stage.ask(ONE, "SENTINEL MASTER other").ends_with("`--redis-sentinel` is mymaster"));
}

#[test]
fn descriptions_begin_with_the_fields_that_clients_read_by_position() {
    let mut stage = stage();
    let [one, two] = [1, 2].map(|node| format!("$40 {node:08x}{:032x}", 7));
    let master = stage.ask(ONE, "SENTINEL MASTER mymaster");
    let first =
        format!("*18 $4 name $8 mymaster $2 ip $1 a $4 port $4 7379 $5 runid {one} $5 flags $6 master");
    assert!(master.starts_with(&first) && master.contains("num-other-sentinels $1 1"), "{master}");
    assert_eq!(stage.ask(ONE, "SENTINEL MASTERS"), format!("*1 {master}"));
    assert_eq!(
        stage.ask(ONE, "SENTINEL SENTINELS mymaster"),
        format!(
            "*1 *10 $4 name {two} $2 ip $11 2001:db8::2 $4 port $4 7379 $5 runid {two} $5 flags $8 sentinel"
        )
    );
    assert_eq!(stage.ask(ONE, "SENTINEL REPLICAS mymaster;SENTINEL SLAVES mymaster"), "*0 *0");
    assert_eq!(stage.ask(ONE, "SENTINEL MYID"), one);
}

#[test]
fn a_node_without_a_majority_names_no_master() {
    let mut stage = stage();
    assert!(stage.ask(ONE, "SENTINEL CKQUORUM mymaster").starts_with("+OK"));
    stage.set_majority(false);
    assert_eq!(stage.ask(TWO, &format!("SENTINEL MASTERS;{ASK};PING")), "*0");
    assert_eq!(stage.action(TWO), ConnAction::End);
    for command in ["SENTINEL FAILOVER mymaster", "SENTINEL CKQUORUM mymaster"] {
        assert!(stage.ask(ONE, command).starts_with("-NOQUORUM"), "{command}");
    }
    assert!(stage.ask(APART, "INFO sentinel").contains("name=mymaster,status=sdown"));
}

#[test]
fn only_the_port_of_the_sentinel_says_that_it_is_one_and_it_has_no_keys() {
    let mut stage = stage();
    assert_eq!(stage.ask(APART, "ROLE"), "*2 $8 sentinel *1 $8 mymaster");
    let info = stage.ask(APART, "INFO");
    assert!(info.contains("redis_mode:sentinel") && info.contains("tcp_port:26379"), "{info}");
    assert!(info.contains("master0:name=mymaster,status=ok,address=a:7379,slaves=0,sentinels=2"), "{info}");
    assert!(!info.contains("role:") && !info.contains("cluster_enabled"), "{info}");
    assert!(stage.ask(APART, "HELLO").contains("mode $8 sentinel"));
    for command in ["*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", "SET k v\n", "MULTI\n", "SELECT 1\n", "PUBLISH c m\n"] {
        stage.send(APART, command);
        assert!(
            stage.jobs.is_empty() && stage.heard(APART).contains("this port is only a sentinel"),
            "{command}"
        );
    }
    assert_eq!(stage.ask(ONE, "INFO sentinel;ROLE"), "$0  *3 $6 master :0 *0");
}

#[test]
fn a_master_is_published_once_and_only_if_it_lasts() {
    let mut stage = with_listener();
    for leader in [2, 1, 2] {
        stage.set_leader(leader);
        look_for(&mut stage, SENTINEL_SETTLED_MS);
        assert_eq!(stage.heard(TWO), "");
    }
    look_for(&mut stage, 10 * SENTINEL_SETTLED_MS);
    assert_eq!(stage.heard(TWO), format!("*3 $7 message {TO_SECOND}"));
}

#[test]
fn a_node_without_a_majority_publishes_nothing_until_it_has_one_again() {
    let mut stage = with_listener();
    stage.set_majority(false);
    stage.set_leader(2);
    look_for(&mut stage, 2 * SENTINEL_SETTLED_MS);
    assert_eq!(stage.heard(TWO), "");
    stage.set_majority(true);
    look_for(&mut stage, 2 * SENTINEL_SETTLED_MS);
    assert_eq!(stage.heard(TWO), format!("*3 $7 message {TO_SECOND}"));
}

#[test]
fn a_client_that_was_given_a_passing_master_is_called_back() {
    let mut stage = with_listener();
    stage.set_leader(2);
    assert_eq!(stage.ask(ONE, ASK), SECOND);
    stage.set_leader(1);
    look_for(&mut stage, 10 * SENTINEL_SETTLED_MS);
    assert_eq!(stage.heard(TWO), format!("*3 $7 message {TO_FIRST}"));
}

#[test]
fn a_change_between_asking_and_subscribing_is_published() {
    let mut stage = stage();
    assert_eq!(stage.ask(ONE, ASK), FIRST);
    stage.set_leader(2);
    stage.ask(TWO, "SUBSCRIBE +switch-master");
    look_for(&mut stage, 2 * SENTINEL_SETTLED_MS);
    assert_eq!(stage.heard(TWO), format!("*3 $7 message {TO_SECOND}"));
}

#[test]
fn a_node_stops_looking_once_nobody_listens_and_forgets_the_old_master() {
    let mut stage = with_listener();
    stage.ask(ONE, ASK);
    stage.sessions.close(TWO);
    look_for(&mut stage, 2 * SENTINEL_ASKED_MS);
    assert_eq!(stage.sessions.deadline(), None);
    stage.set_leader(2);
    stage.ask(ONE, "SUBSCRIBE +switch-master");
    look_for(&mut stage, 2 * SENTINEL_SETTLED_MS);
    assert_eq!(stage.heard(ONE), "");
}

#[test]
fn patterns_hear_of_switches_only_at_the_port_of_the_sentinel_and_nothing_else_there() {
    let mut stage = stage();
    assert_eq!(stage.ask(APART, "PSUBSCRIBE * x*"), "*3 $10 psubscribe $1 * :1 *3 $10 psubscribe $2 x* :2");
    assert_eq!(stage.ask(ONE, "PUBLISH +switch-master forged"), ":0");
    stage.ask(TWO, "PSUBSCRIBE *");
    stage.set_leader(2);
    look_for(&mut stage, 2 * SENTINEL_SETTLED_MS);
    let replica = "$6 +slave $47 slave a:7379 a 7379 @ mymaster 2001:db8::2 7379";
    assert_eq!(
        [APART, TWO].map(|conn| stage.heard(conn)),
        [format!("*4 $8 pmessage $1 * {TO_SECOND} *4 $8 pmessage $1 * {replica}"), String::new()]
    );

    stage.ask(APART, "PUNSUBSCRIBE");
    stage.set_leader(1);
    look_for(&mut stage, 2 * SENTINEL_SETTLED_MS);
    assert_eq!((stage.heard(APART), stage.ask(ONE, "PUBLISH news hello")), (String::new(), ":1".to_owned()));
}

#[test]
fn a_connection_is_closed_once_a_node_without_a_majority_has_refused_it_for_a_second() {
    for (has_majority, action) in [(true, ConnAction::Read), (false, ConnAction::End)] {
        let mut stage = stage();
        stage.set_majority(has_majority);
        for expected in [ConnAction::Read, action] {
            stage.send(ONE, "INCR n\n");
            stage.fail(Fate::Transient, REFUSED);
            assert_eq!((stage.heard(ONE), stage.action(ONE)), (format!("-{REFUSED}"), expected));
            stage.pass_ms(SENTINEL_REFUSED_MS);
        }
        assert_eq!((stage.ask(TWO, "PING"), stage.action(TWO)), ("+PONG".to_owned(), ConnAction::Read));
    }
}

#[test]
fn a_refused_connection_gets_the_replies_in_flight_and_starts_nothing_more() {
    let mut stage = Stage::with(Order::Slot);
    stage.set_majority(false);
    stage.send(ONE, "INCR a\nINCR b\nPING\nINCR c\n");
    stage.pass_ms(SENTINEL_REFUSED_MS);
    stage.fail(Fate::Unknown, "ERR outcome unknown");
    assert_eq!((stage.jobs.len(), stage.action(ONE)), (1, ConnAction::Read));
    assert_eq!(stage.ask(ONE, "INCR d"), "-ERR outcome unknown :1");
    assert_eq!(stage.action(ONE), ConnAction::End);
}

#[test]
fn a_blocked_client_of_a_node_without_a_majority_is_closed_and_gets_no_error() {
    for fate in [Fate::Transient, Fate::Unknown] {
        let mut stage = stage();
        stage.set_majority(false);
        stage.send(ONE, "BRPOP jobs 0\n");
        stage.answer(fate.fixed_error(REFUSED));
        assert_eq!((stage.heard(ONE), stage.action(ONE)), (String::new(), ConnAction::End));
    }
}

#[test]
fn a_node_that_is_no_sentinel_says_so_and_closes_nobody() {
    let mut stage = Stage::with_options(|options| options.sentinel.names.clear());
    assert!(stage.ask(ONE, "SENTINEL MASTERS").starts_with("-ERR unknown command 'sentinel', because"));
    stage.set_majority(false);
    stage.send(ONE, "INCR n\n");
    stage.pass_ms(SENTINEL_REFUSED_MS);
    stage.fail(Fate::Transient, REFUSED);
    assert_eq!(stage.action(ONE), ConnAction::Read);
}

#[test]
fn a_client_that_is_let_go_gets_the_results_in_flight_but_no_error_and_starts_nothing_more() {
    let mut stage = Stage::with(Order::Slot);
    stage.send(ONE, "INCR a\nPING\nINCR b\n");
    stage.send(TWO, "INCR c\n");
    stage.sessions.let_clients_go();
    assert_eq!((stage.ask(ONE, "INCR d").as_str(), stage.action(ONE)), (":1", ConnAction::End));

    let mut stage = Stage::with(Order::Slot);
    stage.send(ONE, "INCR a\n");
    stage.sessions.let_clients_go();
    stage.fail(Fate::Unknown, "ERR outcome unknown");
    assert_eq!((stage.heard(ONE), stage.action(ONE)), (String::new(), ConnAction::End));
}

#[test]
fn after_readonly_a_get_is_answered_from_the_nodes_own_copy_in_its_turn() {
    let mut stage = Stage::with_options(|_| {});
    assert_eq!(stage.ask(ONE, "GET cached"), "$-1");
    assert_eq!(stage.ask(ONE, "READONLY"), "+OK");
    assert_eq!(stage.ask(ONE, "GET other\r\nGET cached"), "$-1 $3 own");
    assert_eq!(stage.ask(ONE, "READWRITE"), "+OK");
    assert_eq!(stage.ask(ONE, "GET cached"), "$-1");
}

#[test]
fn without_cluster_support_every_answer_is_that_of_a_plain_redis() {
    let mut stage = Stage::with_options(|options| options.is_cluster = false);
    stage.set_leader(2);
    assert!(stage.ask(ONE, "INFO cluster").contains("cluster_enabled:0"));
    assert_eq!(stage.ask(ONE, "CONFIG GET cluster-enabled"), "*2 $15 cluster-enabled $2 no");
    for command in ["CLUSTER INFO", "CLUSTER SLOTS", "CLUSTER HELP", "READONLY", "READWRITE", "ASKING"] {
        assert_eq!(stage.ask(ONE, command), "-ERR This instance has cluster support disabled", "{command}");
    }
    stage.ask(ONE, "CLIENT SETNAME shop@cluster");
    for _ in 0..3 {
        stage.pass_ms(REDIS_MAP_MS);
        assert_eq!(stage.ask(ONE, "GET k"), "$-1");
    }
    assert_eq!(stage.ask(ONE, ASK), SECOND);
}
