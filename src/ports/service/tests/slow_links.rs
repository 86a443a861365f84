//! A slow link makes a large Redis command slow, and nothing worse. Node 1 leads both databases.

use super::stage::{Client, REDIS_PORT, Stage};
use gtstore_node::Options;
use gtstore_node::testing::options;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{Keyspace, Level};
use gtstore_protocol::types::{Health, KeyspaceId, NodeId};

/// The bytes of a large value. It crosses a link in five seconds.
const LARGE: usize = 1_500_000;

fn stage(level: Level, planted: Planted) -> Stage {
    let options = Options { planted, segment_bytes: 64 << 20, cache_bytes: 64 << 20, ..options("") };
    let mut stage = Stage::with(3, options, |table| {
        let second =
            Keyspace { name: "redis-1".to_owned(), ..table.keyspaces[&KeyspaceId::FIRST_STRONG].clone() };
        table.keyspaces.insert(KeyspaceId(KeyspaceId::FIRST_STRONG.0 + 1), second);
        table.level = level;
    });
    stage.cluster.repairs = false;
    stage.cluster.wires.bytes_per_second = Some(LARGE / 5);
    stage
}

/// Asserts that a promise holds, and that the bug breaks it.
#[track_caller]
fn shows(bug: Mutant, holds: impl Fn(Stage) -> bool) {
    assert!(holds(stage(Level::NEWEST, Planted::NONE)));
    assert!(!holds(stage(Level::NEWEST, Planted::one(bug))), "{bug:?} does no harm");
}

impl Stage {
    fn begin_large_set(&mut self, node: u32, key: &str) -> Client {
        let client = self.redis(node, REDIS_PORT);
        self.send_words(client, &["SET", key, &"x".repeat(LARGE)]);
        client
    }

    fn now_ms(&self) -> u64 {
        self.cluster.now().mono.0 / 1000
    }

    /// Lets seven seconds pass. Returns what a client has heard, and whether the leader has never doubted its peers.
    fn watch(&mut self, client: Client) -> (String, bool) {
        let mut are_up = true;
        for _ in 0..70 {
            self.pass(100);
            are_up &= [2, 3].iter().all(|&id| self.cluster.node(1).hears_of(NodeId(id)).0 == Health::Up);
        }
        (self.heard(client), are_up)
    }
}

#[test]
fn a_large_write_takes_its_time_and_crosses_each_link_once() {
    let crosses_once = |mut stage: Stage| {
        let client = stage.begin_large_set(1, "large");
        stage.next(client) == "+OK" && stage.cluster.wires.long_bytes / LARGE == 2
    };
    shows(Mutant::ResendBehindFirst, crosses_once);
    shows(Mutant::ExpireInTransit, crosses_once);
}

#[test]
fn plain_puts_that_queue_on_the_links_all_succeed_through_any_node() {
    let mut stage = stage(Level::NEWEST, Planted::NONE);
    let clients = [1, 2, 3, 1, 2, 3, 1, 2, 3].map(|node| stage.redis(node, REDIS_PORT));
    for client in clients {
        stage.send_words(client, &["SET", &client.conn.0.to_string(), &"x".repeat(LARGE / 5)]);
    }
    assert_eq!(clients.map(|client| stage.next(client)), ["+OK"; 9]);
}

#[test]
fn small_commands_of_any_database_pass_a_large_write() {
    let mut stage = stage(Level::NEWEST, Planted::NONE);
    let clients = [1, 2, 3].map(|node| stage.redis(node, REDIS_PORT));
    assert_eq!(stage.ask(clients[1], "SELECT 1"), "+OK");
    let large = stage.begin_large_set(2, "large");
    for _ in 0..9 {
        stage.pass(1000);
        let began_ms = stage.now_ms();
        clients.iter().for_each(|&client| assert!(stage.ask(client, "INCR count").starts_with(':')));
        assert!(stage.now_ms() < began_ms + 100);
    }
    assert_eq!(stage.watch(large), ("+OK".to_owned(), true));
}

#[test]
fn below_level_12_a_peer_whose_probes_wait_behind_a_large_write_is_not_suspected() {
    let run = |planted| {
        let mut stage = stage(Level::ELEVEN, planted);
        let client = stage.begin_large_set(1, "large");
        stage.watch(client)
    };
    assert_eq!(run(Planted::NONE), ("+OK".to_owned(), true));
    assert!(!run(Planted::one(Mutant::DeafToProgress)).1);
}

#[test]
fn a_large_value_travels_through_another_node_and_back() {
    shows(Mutant::ForwardWithoutRenewal, |mut stage| {
        let client = stage.begin_large_set(3, "large");
        stage.next(client) == "+OK"
            && stage.ask(client, "GET large").len() == LARGE
            && stage.cluster.wires.long_bytes / LARGE == 4
    });
}

#[test]
fn a_forwarder_stays_with_its_leader_when_a_saturated_link_stands_for_a_moment() {
    let mut stage = stage(Level::NEWEST, Planted::NONE);
    let client = stage.begin_large_set(3, "large");
    stage.pass(2000);
    stage.cluster.pause(1);
    stage.pass(700);
    stage.cluster.resume(1);
    assert_eq!((stage.next(client), stage.cluster.wires.long_bytes / LARGE), ("+OK".to_owned(), 3));
}

#[test]
fn a_command_waits_for_a_large_write_of_its_key_only_while_its_node_is_there() {
    shows(Mutant::OutliveForwarder, |mut stage| {
        stage.cluster.wires.bytes_per_second = Some(LARGE / 20);
        let large = stage.begin_large_set(1, "large");
        stage.pass(100);
        let [patient, lost] = [2, 3].map(|node| stage.redis(node, REDIS_PORT));
        stage.send(patient, "APPEND large y");
        stage.send(lost, "DEL large");
        stage.pass(1000);
        stage.cluster.kill(3);
        assert_eq!(stage.next(large), "+OK");
        stage.cluster.wires.bytes_per_second = None;
        assert!(stage.next(patient).starts_with(':'));
        stage.ask(patient, "STRLEN large") == format!(":{}", LARGE + 1)
    });
}

#[test]
fn a_new_leader_waits_for_a_large_value_that_it_lacks() {
    shows(Mutant::FetchByClock, |mut stage| {
        stage.cluster.wires.bytes_per_second = None;
        stage.cluster.cut_off(2);
        let client = stage.begin_large_set(1, "large");
        assert_eq!(stage.next(client), "+OK");
        stage.cluster.kill(1);
        stage.cluster.connect(&[2, 3]);
        stage.cluster.wires.bytes_per_second = Some(LARGE / 5);
        let client = stage.redis(2, REDIS_PORT);
        stage.send(client, "STRLEN large");
        stage.pass(20_000);
        stage.heard(client) == format!(":{LARGE}")
    });
}

#[test]
fn an_owner_that_hangs_while_a_long_step_is_in_transit_is_soon_down() {
    shows(Mutant::BusyInTransit, |mut stage| {
        let client = stage.redis(1, REDIS_PORT);
        let script = "for _, key in ipairs(KEYS) do redis.call('set', key, string.rep('x', 6000000)) end";
        stage.send_words(client, &["EVAL", script, "3", "a", "b", "c"]);
        stage.pass(1500);
        stage.cluster.pause(3);
        stage.pass(2500);
        assert_eq!(stage.heard(client), "");
        stage.cluster.node(1).hears_of(NodeId(3)).0 == Health::Down
    });
}

/// Lets a large write at node 3 be interrupted, and returns whether a newer write of its key stays.
fn keeps_newer_write(mut stage: Stage, interrupt: impl Fn(&mut Stage, Client)) -> bool {
    let old = stage.begin_large_set(3, "key");
    stage.pass(1500);
    interrupt(&mut stage, old);
    let client = stage.redis(2, REDIS_PORT);
    assert_eq!(stage.ask(client, "SET key new"), "+OK");
    stage.pass(30_000);
    stage.ask(client, "STRLEN key") == ":3"
}

#[test]
fn a_large_write_does_not_run_after_its_client_has_left() {
    for bug in [Mutant::OutliveClient, Mutant::RenewStoppedWrite] {
        shows(bug, |stage| keeps_newer_write(stage, |stage, old| stage.hang_up(old, true)));
    }
}

#[test]
fn a_large_write_does_not_run_after_a_lapse_of_its_node() {
    assert!(keeps_newer_write(stage(Level::NEWEST, Planted::NONE), |stage, _| {
        stage.cluster.pause(3);
        stage.pass(2500);
        stage.cluster.resume(3);
    }));
}

#[test]
fn a_client_that_leaves_does_not_end_the_large_write_of_another() {
    let mut stage = stage(Level::NEWEST, Planted::NONE);
    let patient = stage.begin_large_set(3, "key");
    stage.pass(100);
    let impatient = stage.begin_large_set(3, "other");
    stage.pass(1500);
    stage.hang_up(impatient, true);
    assert_eq!(stage.next(patient), "+OK");
}

#[test]
fn a_relay_keeps_a_command_alive_only_while_the_node_of_its_client_is_there() {
    let run = |mut stage: Stage, dies: bool| {
        stage.cluster.connect_pairs(&[(1, 2), (2, 3)]);
        stage.pass(3000);
        stage.cluster.wires.bytes_per_second = Some(LARGE / 20);
        let large = stage.begin_large_set(1, "large");
        stage.pass(100);
        let relayed = stage.redis(3, REDIS_PORT);
        stage.send(relayed, "DEL large");
        stage.pass(1000);
        if dies {
            stage.cluster.kill(3);
        }
        assert_eq!(stage.next(large), "+OK");
        stage.pass(1000);
        stage.ask(large, "EXISTS large")
    };
    assert_eq!(run(stage(Level::NEWEST, Planted::NONE), false), ":0");
    shows(Mutant::OutliveForwarder, |stage| run(stage, true) == ":1");
}

#[test]
fn a_large_transaction_reaches_its_leader_through_another_node() {
    let mut stage = stage(Level::NEWEST, Planted::NONE);
    let body =
        format!(r#"{{"then": [{{"op": "put", "key": "large", "value": "{}"}}]}}"#, "x".repeat(LARGE / 3));
    let response = stage.http(3, "POST /v1/txn?keyspace=redis-0&timeout_ms=30000", &body);
    assert_eq!(response.status, 200, "{response:?}");
}
