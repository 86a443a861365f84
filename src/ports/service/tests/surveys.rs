//! The commands that ask every node for its part, while nodes stall, die and restart.

use super::stage::{Client, REDIS_PORT, SENTINEL_PORT, Stage};
use gtstore_node::testing::options;
use gtstore_protocol::ring::Level;

/// The values of these fields of INFO, which are separated by spaces.
#[track_caller]
fn info(stage: &mut Stage, client: Client, fields: &str) -> String {
    let text = stage.ask(client, "INFO all");
    let value = |field| text.split(' ').find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    Vec::from_iter(fields.split(' ').map(|field| value(field).unwrap_or("none"))).join(" ")
}

/// The calls of ECHO, as INFO at a node gives them to a new connection.
#[track_caller]
fn echoes(stage: &mut Stage, node: u32) -> String {
    let client = stage.redis(node, REDIS_PORT);
    let line = info(stage, client, "cmdstat_echo");
    line.trim_start_matches("calls=").split(',').next().unwrap().to_owned()
}

fn echo(stage: &mut Stage, node: u32, times: usize) {
    let client = stage.redis(node, REDIS_PORT);
    (0..times).for_each(|_| assert_eq!(stage.ask(client, "ECHO hi"), "hi"));
}

fn restart(stage: &mut Stage, node: u32) {
    stage.restart(node);
    stage.pass(3000);
}

#[test]
fn a_survey_in_a_multi_ends_without_the_nodes_that_are_silent() {
    let mut stage = Stage::new(5);
    echo(&mut stage, 5, 1);
    stage.cluster.pause(2);
    stage.cluster.kill(3);
    let client = stage.redis(1, REDIS_PORT);
    stage.send(client, "MULTI\r\nCONFIG RESETSTAT\r\nCONFIG RESETSTAT\r\nPING\r\nEXEC\r\nPING after");
    stage.pass(1000);
    assert_eq!(stage.heard(client), "+OK +QUEUED +QUEUED +QUEUED *3 +OK +OK +PONG after");
    assert_eq!(echoes(&mut stage, 5), "none");
}

#[test]
fn counters_do_not_fall_when_any_node_dies_or_restarts() {
    let mut stage = Stage::new(5);
    [(1, 1), (2, 2), (5, 4)].into_iter().for_each(|(node, times)| echo(&mut stage, node, times));
    assert_eq!(echoes(&mut stage, 1), "7");

    stage.cluster.kill(5);
    assert_eq!(echoes(&mut stage, 1), "7");
    assert_eq!(echoes(&mut stage, 3), "7", "a node that has never asked the dead one");
    restart(&mut stage, 5);
    echo(&mut stage, 5, 8);
    assert_eq!([1, 5, 4].map(|node| echoes(&mut stage, node)), ["15"; 3]);

    stage.cluster.kill(2);
    assert_eq!(echoes(&mut stage, 1), "15");
    stage.cluster.kill(1);
    restart(&mut stage, 1);
    echo(&mut stage, 1, 16);
    assert_eq!(echoes(&mut stage, 1), "31", "the node that is asked has restarted, and another is dead");
    restart(&mut stage, 2);
    assert_eq!([1, 2, 3, 4, 5].map(|node| echoes(&mut stage, node)), ["31"; 5]);
}

#[test]
fn a_reset_also_holds_for_a_node_that_has_missed_it() {
    let mut stage = Stage::new(3);
    (1..=3).for_each(|node| echo(&mut stage, node, 1));
    let client = stage.redis(1, REDIS_PORT);
    assert_eq!(stage.ask(client, "GET absent"), "$-1");
    assert_eq!([3, 2].map(|node| echoes(&mut stage, node)), ["3"; 2]);
    stage.cluster.cut_off(3);
    stage.pass(1000);
    assert_eq!(stage.ask(client, "CONFIG RESETSTAT"), "+OK");
    assert_eq!(info(&mut stage, client, "keyspace_misses"), "0");
    stage.connect_all();
    stage.pass(3000);
    echo(&mut stage, 2, 1);
    assert_eq!([3, 2, 1].map(|node| echoes(&mut stage, node)), ["1"; 3]);

    stage.cluster.kill(3);
    restart(&mut stage, 3);
    echo(&mut stage, 3, 1);
    assert_eq!(echoes(&mut stage, 3), "2", "a reset from before a node's start leaves its counts");
}

#[test]
fn info_answers_within_half_a_second_without_a_majority_and_says_what_is_up() {
    const FIELDS: &str = "role connected_slaves gtstore_copies_up gtstore_nodes_answering db0";
    let mut stage = Stage::new(3);
    let client = stage.redis(3, REDIS_PORT);
    assert_eq!(stage.ask(client, "MSET a 1 b 2"), "+OK");
    stage.pass(1000);
    assert_eq!(info(&mut stage, client, FIELDS), "master 1 3 3 keys=2,expires=0,avg_ttl=0");
    assert_eq!(stage.ask(client, "WAIT 1 0"), ":1");
    [1, 2].into_iter().for_each(|node| stage.cluster.pause(node));
    stage.send(client, "INFO");
    stage.pass(500);
    assert!(stage.heard(client).contains("gtstore_nodes_answering:1"));

    stage.pass(20_000);
    let client = stage.redis(3, REDIS_PORT);
    stage.send(client, "INFO");
    stage.pass(20);
    assert!(stage.heard(client).contains("role:master"), "nodes that are known to be silent are not awaited");
    assert_eq!(info(&mut stage, client, FIELDS), "master 0 1 1 keys=2,expires=0,avg_ttl=0");
}

#[test]
fn before_an_upgrade_is_finished_a_node_answers_alone() {
    let mut stage = Stage::with(3, options(""), |table| table.level = Level::ELEVEN);
    let client = stage.redis(2, REDIS_PORT);
    assert_eq!(stage.ask(client, "SET k v"), "+OK");
    let fields = info(&mut stage, client, "gtstore_nodes gtstore_nodes_answering db0");
    assert_eq!(fields, "3 1 keys=1,expires=0,avg_ttl=0");
}

#[test]
fn hits_and_misses_count_keys_as_in_redis_whichever_way_a_read_takes() {
    for nodes in [3, 5] {
        let mut stage = Stage::new(nodes);
        let client = stage.redis(nodes, REDIS_PORT);
        for setup in ["MSET a 1 b 2 c 3", "HSET hash field 1", "SET brief 1 PX 100"] {
            assert!(!stage.ask(client, setup).starts_with('-'));
        }
        stage.pass(200);
        let script =
            "EVAL \"return {redis.call('get', 'a'), redis.call('get', 'b'), redis.call('get', 'x')}\" 0";
        for (commands, expected) in [
            ("GET a", "1 0"),
            ("GET x", "0 1"),
            ("GET brief", "0 1"),
            ("MGET a b c x y", "3 2"),
            ("EXISTS a b x", "2 1"),
            ("HGET hash other", "1 0"),
            ("GET a\r\nINCR n\r\nGET x\r\nGETSET c 4", "2 1"),
            ("MULTI\r\nGET a\r\nGET b\r\nSET c 5\r\nLLEN x\r\nEXEC", "2 1"),
            (script, "2 1"),
            ("BLPOP queue 0.3", "0 0"),
            ("MEMORY USAGE x", "0 1"),
            ("SELECT default\r\nSET a 1\r\nGET a\r\nGET x\r\nSELECT 0", "1 1"),
            ("READONLY\r\nGET a\r\nGET x", "1 1"),
        ] {
            assert_eq!(stage.ask(client, "CONFIG RESETSTAT"), "+OK");
            stage.send(client, commands);
            stage.pass(1000);
            let replies = stage.heard(client);
            let counts = info(&mut stage, client, "keyspace_hits keyspace_misses");
            assert_eq!(counts, expected, "{commands:?} on {nodes} nodes answered {replies}");
        }
    }
}

#[test]
fn a_key_that_expires_leaves_the_count_of_keys_and_is_counted_once() {
    let mut stage = Stage::new(3);
    let client = stage.redis(2, REDIS_PORT);
    for key in ["read", "unread", "replaced", "increased"] {
        assert_eq!(stage.ask(client, &format!("SET {key} 1 PX 1000")), "+OK");
    }
    assert_eq!([stage.ask(client, "SET lasting 1 EX 100"), stage.ask(client, "SET gone 1 EX 1")], ["+OK"; 2]);
    assert_eq!(stage.ask(client, "DEL gone"), ":1");
    stage.pass(1500);
    assert!(info(&mut stage, client, "db0").starts_with("keys=1,expires=1,avg_ttl=98"));
    let replies = ["GET read", "SET replaced 2", "INCR increased"].map(|command| stage.ask(client, command));
    assert_eq!(replies, ["$-1", "+OK", ":1"]);
    stage.pass(30_000);
    assert_eq!(info(&mut stage, client, "expired_keys"), "4");
}

#[test]
fn the_commands_on_clients_cover_all_nodes() {
    let mut stage = Stage::new(3);
    let [operator, waiter, listener, other] = [1, 2, 3, 2].map(|node| stage.redis(node, REDIS_PORT));
    assert_eq!(stage.ask(waiter, "CLIENT SETNAME waiter"), "+OK");
    for client in [listener, other] {
        assert_eq!(stage.ask(client, "SUBSCRIBE news"), "*3 subscribe news :1");
    }
    let id = stage.ask(waiter, "CLIENT ID").replace(':', "");
    stage.send(waiter, "BLPOP queue 0");
    stage.pass(200);
    assert_eq!(info(&mut stage, operator, "connected_clients blocked_clients pubsub_channels"), "4 1 1");
    let listed = stage.ask(operator, "CLIENT LIST");
    assert!(listed.matches(" laddr=").count() == 4 && listed.contains("name=waiter"), "{listed}");
    assert_eq!(stage.ask(operator, &format!("CLIENT UNBLOCK {id}")), ":1");
    assert_eq!(stage.next(waiter), "*-1");
    assert_eq!(stage.ask(operator, "CLIENT KILL TYPE pubsub"), ":2");
    assert_eq!(info(&mut stage, operator, "connected_clients pubsub_channels"), "2 0");

    assert_eq!(stage.ask(operator, "CONFIG SET slowlog-max-len 7"), "+OK");
    assert_eq!(stage.ask(waiter, "CONFIG GET slowlog-max-len"), "*2 slowlog-max-len 7");

    assert_eq!(stage.ask(operator, "CLIENT PAUSE 60000 ALL"), "+OK");
    stage.send(waiter, "SET k v");
    stage.pass(1000);
    assert_eq!(stage.heard(waiter), "");
    let seeker = stage.redis(3, SENTINEL_PORT);
    stage.send(seeker, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster");
    stage.pass(100);
    assert_eq!(stage.heard(seeker), format!("*2 node1 {REDIS_PORT}"));
    assert_eq!(stage.ask(operator, "CLIENT UNPAUSE"), "+OK");
    stage.pass(100);
    assert_eq!(stage.heard(waiter), "+OK");

    assert_eq!(stage.ask(operator, "CLIENT KILL TYPE normal SKIPME no"), ":3");
    assert!(stage.is_closed(operator));
}

#[test]
fn a_command_that_acts_names_the_nodes_that_may_have_missed_it() {
    let mut stage = Stage::new(3);
    let [operator, other] = [1, 2].map(|node| stage.redis(node, REDIS_PORT));
    let id = stage.ask(other, "CLIENT ID").replace(':', "");
    stage.cluster.connect_pairs(&[(1, 2), (2, 3)]);
    for command in [
        "CLIENT PAUSE 0",
        "CLIENT UNPAUSE",
        "CLIENT KILL TYPE pubsub",
        "CLIENT UNBLOCK 1",
        "CONFIG SET slowlog-max-len 5",
        "SLOWLOG RESET",
    ] {
        let reply = stage.ask(operator, command);
        assert!(reply.starts_with("-ERR no answer from node 3,"), "{command}: {reply}");
        stage.pass(2000);
    }
    assert_eq!(stage.ask(operator, &format!("CLIENT KILL ID {id}")), ":1");
    stage.cluster.kill(3);
    stage.pass(20_000);
    assert_eq!(stage.ask(operator, "CLIENT UNPAUSE"), "+OK");
}

#[test]
fn an_entry_of_the_slow_log_keeps_its_id_and_later_ones_have_higher_ids() {
    let mut stage = Stage::new(3);
    let client = stage.redis(1, REDIS_PORT);
    let id_of = |stage: &mut Stage, word: &str| {
        let log = stage.ask(client, "SLOWLOG GET -1");
        let (before, _) = log.split_once(&format!(" *2 ECHO {word} ")).unwrap();
        before.rsplit(" :").nth(2).unwrap().parse::<u64>().unwrap()
    };
    assert_eq!(stage.ask(client, "CONFIG SET slowlog-log-slower-than 0"), "+OK");
    echo(&mut stage, 3, 20);
    stage.ask(client, "ECHO first");
    let first = id_of(&mut stage, "first");
    stage.cluster.kill(3);
    restart(&mut stage, 3);
    let other = stage.redis(2, REDIS_PORT);
    stage.ask(other, "ECHO second");
    assert_eq!(id_of(&mut stage, "first"), first);
    assert!(id_of(&mut stage, "second") > first);
}

#[test]
fn the_commands_of_a_session_that_ask_all_nodes_take_effect_in_their_order() {
    let mut stage = Stage::new(3);
    let [client, rival] = [1, 1].map(|node| stage.redis(node, REDIS_PORT));
    stage.send(client, "MULTI\r\nCONFIG SET slowlog-max-len 50\r\nCONFIG GET slowlog-max-len\r\nEXEC");
    stage.pass(100);
    assert_eq!(stage.heard(client), "+OK +QUEUED +QUEUED *2 +OK *2 slowlog-max-len 50");

    assert_eq!(stage.ask(client, "CONFIG SET slowlog-log-slower-than 0"), "+OK");
    echo(&mut stage, 2, 1);
    // A silent node keeps the rival's equal question in flight.
    stage.cluster.pause(3);
    stage.send(rival, "SLOWLOG GET");
    stage.pass(20);
    stage.send(client, "MULTI\r\nSLOWLOG GET\r\nSLOWLOG RESET\r\nEXEC");
    stage.pass(20);
    stage.cluster.resume(3);
    stage.pass(1000);
    let replies = stage.heard(client);
    assert!(replies.contains("ECHO hi") && replies.ends_with("+OK"), "{replies}");
}

#[test]
fn a_slow_log_that_takes_every_command_begins_with_its_reset() {
    let mut stage = Stage::new(3);
    let client = stage.redis(2, REDIS_PORT);
    assert_eq!(stage.ask(client, "CONFIG SET slowlog-log-slower-than 0"), "+OK");
    assert_eq!(stage.ask(client, "SLOWLOG RESET"), "+OK");
    let log = stage.ask(client, "SLOWLOG GET");
    assert!(log.matches(" *2 SLOWLOG RESET ").count() == 1 && !log.contains("CONFIG"), "{log}");
}

#[test]
fn a_kill_by_age_closes_only_the_older_clients_of_all_nodes() {
    let mut stage = Stage::new(3);
    let old = stage.redis(1, REDIS_PORT);
    let old_id = stage.ask(old, "CLIENT ID");
    stage.pass(3000);
    let [young, killer] = [1, 2].map(|node| stage.redis(node, REDIS_PORT));
    assert_eq!(stage.ask(killer, "CLIENT KILL MAXAGE 0"), "-ERR maxage should be greater than 0");
    assert_eq!(stage.ask(killer, "CLIENT KILL MAXAGE 2"), ":1");
    stage.pass(500);
    assert_eq!(stage.ask(young, "PING"), "+PONG");
    assert_eq!(stage.ask(killer, &format!("CLIENT KILL ID {}", old_id.trim_start_matches(':'))), ":0");
}
