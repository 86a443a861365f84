//! A pipeline waits for few round trips between nodes, and its commands keep their order and meaning.

use super::stage::{Client, REDIS_PORT, Stage};
use gtstore_node::limits::ANNOUNCED_WAIT_MS;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{Edit, LostPops};
use gtstore_protocol::types::KeyspaceId;

/// A cluster of three, whose node 1 has been elected in all sectors.
pub(super) fn warm(planted: Planted) -> Stage {
    let mut stage = Stage::planted(3, planted);
    let (client, keys) =
        (stage.redis(1, REDIS_PORT), String::from_iter((0..2000).map(|at| format!(" warm{at}"))));
    assert_eq!(stage.ask(client, &format!("DEL{keys}")), ":0");
    stage.pass(100);
    stage
}

/// Sends inline commands that are separated by `;`.
pub(super) fn send(stage: &mut Stage, client: Client, commands: &str) {
    stage.send(client, &commands.replace(';', "\r\n"));
}

/// Sends commands, and counts the round trips between nodes until `hearer` has heard `expected`. No time passes.
#[track_caller]
pub(super) fn round_trips(
    stage: &mut Stage,
    (client, commands): (Client, &str),
    (hearer, expected): (Client, &str),
) -> usize {
    stage.cluster.hold(|(_, from, to)| from != to);
    send(stage, client, commands);
    let mut heard = Vec::new();
    for hops in 0..100_usize {
        (0..8).for_each(|_| stage.until(|_| Some(())));
        heard.extend(Some(stage.heard(hearer)).filter(|text| !text.is_empty()));
        if heard.join(" ") == expected {
            stage.cluster.hold(|_| false);
            return hops.div_ceil(2);
        }
        stage.cluster.deliver_held_once();
    }
    panic!("{heard:?} is not {expected}");
}

/// The round trips of a pipeline on a new connection to the leader. `each` gives the commands and replies of each part.
#[track_caller]
fn count(stage: &mut Stage, parts: usize, each: impl Fn(usize) -> (String, String)) -> usize {
    let (client, (commands, replies)): (_, (Vec<_>, Vec<_>)) =
        (stage.redis(1, REDIS_PORT), (1..=parts).map(each).unzip());
    round_trips(stage, (client, &commands.join(";")), (client, &replies.join(" ")))
}

fn subscriber(stage: &mut Stage, node: u32) -> Client {
    let client = stage.redis(node, REDIS_PORT);
    assert_eq!(stage.ask(client, "SUBSCRIBE c"), "*3 subscribe c :1");
    client
}

/// The payloads that a subscriber has heard.
fn messages(stage: &mut Stage, client: Client) -> String {
    stage.heard(client).replace("*3 message c ", "")
}

#[test]
fn transactions_reads_and_bulk_loads_take_few_round_trips() {
    let mut stage = warm(Planted::NONE);
    let multi = |n| {
        let replies = format!("+OK +QUEUED +QUEUED +QUEUED *3 :{n} +PONG :{n} {n} {n}");
        (format!("MULTI;INCR a;PING;LPUSH q x;EXEC;GET a;ECHO {n}"), replies)
    };
    assert_eq!(count(&mut stage, 20, multi), 1);
    assert_eq!(count(&mut stage, 200, |n| (format!("GET key{n}"), "$-1".to_owned())), 1);
    assert_eq!(count(&mut stage, 5000, |n| (format!("SET key{n} {n}"), "+OK".to_owned())), 2);
}

#[test]
fn the_messages_of_a_pipeline_share_one_round_trip_and_keep_their_order() {
    let mut stage = warm(Planted::NONE);
    let (listener, client) = (subscriber(&mut stage, 2), stage.redis(1, REDIS_PORT));
    let script = "EVAL \"return redis.call('publish', 'c', 's')\" 1 a";
    stage.ask(client, script);
    stage.pass(100);
    stage.heard(listener);
    let each = |n| {
        let commands = format!("INCR a;PUBLISH c p{n};MULTI;PUBLISH c m{n};INCR b;EXEC");
        (commands, format!(":{n} :1 +OK +QUEUED +QUEUED *2 :1 :{n}"))
    };
    assert_eq!(count(&mut stage, 20, each), 2);
    assert_eq!(
        messages(&mut stage, listener),
        Vec::from_iter((1..=20).map(|n| format!("p{n} m{n}"))).join(" ")
    );
    send(&mut stage, client, &format!("INCR a;PUBLISH c 1;{script};PUBLISH c 2"));
    stage.pass(100);
    assert_eq!(messages(&mut stage, listener), "1 s 2");
}

#[test]
fn a_message_stays_behind_the_rest_of_its_job() {
    let mut stage = warm(Planted::NONE);
    let (listener, client) = (subscriber(&mut stage, 2), stage.redis(1, REDIS_PORT));
    // The long value is in no batch, so the job has three parts.
    let long = "v".repeat(20_000);
    send(&mut stage, client, &format!("INCR a;PUBLISH c 1;SET b {long};PUBLISH c 2;INCR a"));
    stage.cluster.hold(|(_, from, to)| from != to);
    stage.until(|_| Some(()));
    send(&mut stage, client, "PUBLISH c 3");
    stage.cluster.hold(|_| false);
    stage.pass(100);
    assert_eq!(
        (stage.heard(client), messages(&mut stage, listener)),
        (":1 :1 +OK :1 :2 :1".into(), "1 2 3".into())
    );
}

#[test]
fn a_message_is_sent_only_once_the_writes_before_it_are_stored() {
    for (planted, early) in [(Planted::NONE, ""), (Planted::one(Mutant::PublishBeforeWrites), "done")] {
        let mut stage = warm(planted);
        let (listener, client) = (subscriber(&mut stage, 1), stage.redis(1, REDIS_PORT));
        stage.cluster.hold(|(_, from, to)| from != to);
        send(&mut stage, client, "SET result 1;PUBLISH c done;SET other 1");
        stage.pass(50);
        assert_eq!(messages(&mut stage, listener), early);
    }
}

#[test]
fn a_message_whose_client_was_let_go_is_not_sent() {
    for (planted, late) in [(Planted::NONE, ""), (Planted::one(Mutant::PublishAfterLapse), "old")] {
        let mut stage = warm(planted);
        let (listener, client) = (subscriber(&mut stage, 1), stage.redis(1, REDIS_PORT));
        stage.cluster.hold(|(_, from, to)| from != to);
        send(&mut stage, client, "SET result 1;PUBLISH c old;SET other 1");
        stage.pass(1500);
        stage.cluster.hold(|_| false);
        stage.until(|stage| stage.is_closed(client).then_some(()));
        stage.pass(100);
        assert_eq!(messages(&mut stage, listener), late);
    }
}

#[test]
fn a_transaction_in_a_pipeline_keeps_its_watch() {
    for (planted, reply) in [(Planted::NONE, "*-1"), (Planted::one(Mutant::GatherWatchedMulti), "*1 :2")] {
        let mut stage = warm(planted);
        let client = stage.redis(1, REDIS_PORT);
        send(&mut stage, client, "WATCH a;INCR a;MULTI;INCR a;EXEC;PING");
        stage.pass(100);
        assert_eq!(stage.heard(client), format!("+OK :1 +OK +QUEUED {reply} +PONG"));
    }
}

#[test]
fn transactions_that_fail_or_fit_no_batch_leave_their_neighbours_alone() {
    let mut stage = warm(Planted::NONE);
    let client = stage.redis(2, REDIS_PORT);
    // No batch may name the empty key. The scripts are new to the leader.
    let apart = "MULTI;EVAL \"return 7\" 0;INCR \"\";EVAL \"return 8\" 0;EXEC";
    let others = "MULTI;INCR a;NO;EXEC;MULTI;INCR a;DISCARD;MULTI;EVAL \"return 9\" 1 a;EXEC;MULTI;EXEC";
    send(&mut stage, client, &format!("INCR a;{apart};INCR a;{others};INCR a;MULTI;INCR a"));
    stage.pass(500);
    let heard = stage.heard(client);
    assert!(
        heard.starts_with(":1 +OK +QUEUED +QUEUED +QUEUED *3 :7 :1 :8 :2 +OK +QUEUED -ERR unknown"),
        "{heard}"
    );
    assert!(heard.ends_with("errors. +OK +QUEUED +OK +OK +QUEUED *1 :9 +OK *0 :3 +OK +QUEUED"), "{heard}");
    assert_eq!(stage.ask(client, "EXEC"), "*1 :4");
}

#[test]
fn elements_whose_replies_are_deferred_behind_a_message_come_back_if_their_client_leaves() {
    for (planted, is_whole) in [(Planted::NONE, true), (Planted::one(Mutant::DeliverHeldPop), false)] {
        let mut stage = warm(planted);
        let edit = Edit::LostPops(LostPops::Return);
        stage.cluster.change_table(|table| table.edit_keyspace(KeyspaceId::FIRST_STRONG, &edit).unwrap());
        let [client, other] = [1, 2].map(|node| stage.redis(node, REDIS_PORT));
        assert_eq!(stage.ask(other, "RPUSH q a b c"), ":3");
        subscriber(&mut stage, 3);
        stage.cluster.pause(3);
        send(&mut stage, client, "INCR n;PUBLISH c m;MULTI;LPOP q;EXEC;LPOP q");
        stage.until(|stage| Some(stage.heard(client)).filter(|heard| heard == ":1"));
        stage.send(client, "PING");
        stage.pass(20);
        stage.stalled.insert(client.conn, Vec::new());
        stage.until(|stage| stage.stalled[&client.conn].first().copied());
        stage.hang_up(client, true);
        stage.cluster.resume(3);
        stage.pass(12_000);
        assert_eq!(stage.ask(other, "LLEN q") == ":3", is_whole, "{planted:?}");
    }
}

#[test]
fn a_message_arrives_before_a_later_command_wakes_a_worker() {
    let script = "EVAL \"return redis.call('lpush', KEYS[1], 'j')\" 1 q";
    for push in ["LPUSH q j", "MULTI;LPUSH q j;EXEC", "RENAME ready q", script] {
        for (planted, is_in_order) in [(Planted::NONE, true), (Planted::one(Mutant::OvertakeMessage), false)]
        {
            let mut stage = warm(planted);
            let [client, worker] = [1, 1].map(|node| stage.redis(node, REDIS_PORT));
            send(&mut stage, client, &format!("{script};DEL q;RPUSH ready j"));
            let listener = subscriber(&mut stage, 2);
            stage.send(worker, "BRPOP q 0");
            stage.pass(100);
            // Node 3 makes the majority, while the message cannot reach node 2.
            stage.cluster.hold(|(_, _, to)| to == 2);
            send(&mut stage, client, &format!("INCR a;MULTI;PUBLISH c m;INCR a;EXEC;INCR a;{push}"));
            stage.pass(50);
            assert_eq!(stage.heard(worker).is_empty(), is_in_order, "{push}");
            stage.cluster.hold(|_| false);
            stage.pass(100);
            assert_eq!(messages(&mut stage, listener), "m");
            assert_eq!(stage.heard(worker) == "*2 q j", is_in_order, "{push}");
        }
    }
}

#[test]
fn a_message_arrives_before_the_notification_of_a_later_write() {
    let mut stage = warm(Planted::NONE);
    let [client, listener] = [1, 2].map(|node| stage.redis(node, REDIS_PORT));
    assert_eq!(stage.ask(client, "CONFIG SET notify-keyspace-events E$"), "+OK");
    stage.ask(listener, "SUBSCRIBE c __keyevent@0__:set");
    send(&mut stage, client, "SET a 1;PUBLISH c m;SET b 1");
    stage.pass(100);
    assert_eq!(messages(&mut stage, listener).replace("*3 message __keyevent@0__:set ", ""), "a m b");
}

/// Has a client at node 1 send commands. While their first job is in flight, another client sends `command`.
fn interrupt(stage: &mut Stage, commands: &str, command: &str) -> [Client; 2] {
    let [client, other] = [1, 3].map(|node| stage.redis(node, REDIS_PORT));
    let id = stage.ask(client, "CLIENT ID");
    stage.cluster.hold(|(_, from, to)| from == 1 && to != 1);
    send(stage, client, commands);
    stage.pass(20);
    stage.send(other, &command.replace("$ID", &id[1..]));
    stage.pass(20);
    stage.cluster.hold(|_| false);
    stage.pass(500);
    [client, other]
}

#[test]
fn a_pause_holds_back_the_messages_and_the_rest_of_a_job_in_flight() {
    // The long value is in no batch, so it is left for a second part of the job.
    let rest = format!("INCR a;SET b {}", "v".repeat(20_000));
    for (commands, replies, message) in
        [("INCR a;PUBLISH c m;INCR a", ":1 :1 :2", "m"), (&rest, ":1 +OK", "")]
    {
        let mut stage = warm(Planted::NONE);
        let listener = subscriber(&mut stage, 2);
        let [client, other] = interrupt(&mut stage, commands, "CLIENT PAUSE 2000 WRITE");
        assert_eq!([stage.heard(other), stage.ask(other, "EXISTS b")], ["+OK", ":0"]);
        assert_eq!(messages(&mut stage, listener), "");
        stage.pass(2000);
        assert_eq!([stage.heard(client), messages(&mut stage, listener)], [replies, message]);
    }
}

#[test]
fn the_messages_of_a_killed_client_are_not_sent() {
    let mut stage = warm(Planted::NONE);
    let listener = subscriber(&mut stage, 2);
    let [_, other] = interrupt(&mut stage, "INCR a;PUBLISH c m", "CLIENT KILL ID $ID");
    assert_eq!([stage.heard(other), messages(&mut stage, listener)], [":1", ""]);
}

#[test]
fn a_publisher_that_is_subscribed_gets_its_replies_whole_and_in_order() {
    let mut stage = warm(Planted::NONE);
    let client = stage.redis(1, REDIS_PORT);
    stage.ask(client, "HELLO 3");
    send(
        &mut stage,
        client,
        "INCR a;SUBSCRIBE c;INCR a;MULTI;PING;PUBLISH c m;INCR a;EXEC;INCR a;SUBSCRIBE d",
    );
    stage.pass(200);
    let heard = stage.heard(client);
    assert_eq!(
        heard.replacen(" >3 message c m", "", 1),
        ":1 >3 subscribe c :1 :2 +OK +QUEUED +QUEUED +QUEUED *3 +PONG :1 :3 :4 >3 subscribe d :2"
    );
    assert!(heard.contains(">3 message c m") && heard.contains("*3 +PONG :1 :3"), "{heard}");
}

/// A subscriber in RESP3, which may also use keys.
fn reading_subscriber(stage: &mut Stage, node: u32) -> Client {
    let client = stage.redis(node, REDIS_PORT);
    stage.ask(client, "HELLO 3");
    stage.ask(client, "SUBSCRIBE c __keyspace@0__:k");
    client
}

/// Sends commands at node 2 that set `k` and publish. After each hop between the nodes, a subscriber at `node` sends a
/// read, unless its last is unanswered. Returns what that subscriber has heard, without repeats.
fn race(planted: Planted, (before, commands): (&str, &str), node: u32, first_hop: usize) -> String {
    let mut stage = warm(planted);
    let (watcher, worker) = (reading_subscriber(&mut stage, node), stage.redis(2, REDIS_PORT));
    send(&mut stage, worker, &format!("SET k old;{before}"));
    stage.pass(100);
    stage.heard(watcher);
    stage.cluster.hold(|(_, from, to)| from != to);
    send(&mut stage, worker, commands);
    let (mut heard, mut is_reading) = (Vec::new(), false);
    for hop in 0..20 {
        for _ in 0..8 {
            if hop >= first_hop && !std::mem::replace(&mut is_reading, true) {
                stage.send(watcher, "GET k");
            }
            stage.until(|_| Some(()));
            let words = stage
                .heard(watcher)
                .replace(">3 message c ", "")
                .replace(">3 message __keyspace@0__:k set", "m");
            is_reading &= !(words.contains("old") || words.contains("new"));
            heard.extend(words.split_whitespace().map(str::to_owned));
        }
        stage.cluster.deliver_held_once();
    }
    heard.dedup();
    heard.join(" ")
}

#[test]
fn a_subscriber_gets_a_message_between_the_old_value_and_the_new() {
    let all = [
        ("PING", "INCR a;PUBLISH c m;SET k new"),
        ("PING", "MULTI;SET k new;PUBLISH c m;EXEC;PING"),
        ("WATCH k", "MULTI;PUBLISH c m;SET k new;EXEC"),
        ("PING", "EVAL \"redis.call('publish', 'c', 'm') redis.call('set', 'k', 'new')\" 0"),
        ("PING", "EVAL \"redis.call('publish', 'c', 'm')\" 0;SET k new"),
    ];
    for commands in all {
        let is_in_order = |planted| {
            let mut races = [1, 2, 3].into_iter().flat_map(|node| [(node, 0), (node, 1)]);
            races.all(|(node, hop)| race(planted, commands, node, hop).trim_start_matches("old ") == "m new")
        };
        assert!(is_in_order(Planted::NONE), "{commands:?}");
        assert!(!is_in_order(Planted::one(Mutant::AnswerWithoutCue)), "{commands:?}");
    }
}

#[test]
fn a_subscriber_gets_a_notification_between_the_old_value_and_the_new() {
    for write in ["SET k new", "MSET k new other 1"] {
        for (node, hop) in [1, 2, 3].into_iter().flat_map(|node| [(node, 0), (node, 1)]) {
            let heard = race(Planted::NONE, ("CONFIG SET notify-keyspace-events K$", write), node, hop);
            assert_eq!(heard.trim_start_matches("old "), "m new", "{write} at {node}, from hop {hop}");
        }
    }
}

#[test]
fn pubsub_commands_wait_for_announced_messages_but_not_for_a_node_that_stalls() {
    let mut stage = warm(Planted::NONE);
    let (listener, [worker, other]) =
        (subscriber(&mut stage, 1), [2, 1].map(|node| stage.redis(node, REDIS_PORT)));
    for (stall_ms, expected) in [(50, "first second"), (ANNOUNCED_WAIT_MS + 50, "second first")] {
        stage.cluster.hold(|(_, from, to)| (from, to) == (1, 2));
        send(&mut stage, worker, "DEL k;PUBLISH c first;SET k 1");
        stage.pass(20);
        stage.cluster.pause(2);
        stage.cluster.hold(|_| false);
        assert_eq!(stage.ask(other, "GET k"), "1");
        stage.send(other, "PUBLISH c second");
        stage.pass(stall_ms);
        stage.cluster.resume(2);
        // A parcel that was given up no longer has an announcement, and waits for one like any other.
        stage.pass(if stall_ms < ANNOUNCED_WAIT_MS { 100 } else { ANNOUNCED_WAIT_MS + 100 });
        assert_eq!([messages(&mut stage, listener), stage.heard(other)], [expected, ":1"]);
    }
}

#[test]
fn all_subscribers_get_the_messages_of_two_nodes_in_one_order() {
    for command in
        ["PUBLISH c $", "MULTI;SET k $;PUBLISH c $;EXEC", "EVAL \"redis.call('publish', 'c', '$')\" 0"]
    {
        for (planted, is_sound) in [(Planted::NONE, true), (Planted::one(Mutant::IgnoreAnnouncement), false)]
        {
            let mut stage = warm(planted);
            let listeners = [2, 3].map(|node| subscriber(&mut stage, node));
            // Each of the two nodes has its own message first.
            stage.cluster.hold(|(_, from, to)| from != 1 && to != 1 && from != to);
            for (node, payload) in [(2, "two"), (3, "three")] {
                let client = stage.redis(node, REDIS_PORT);
                send(&mut stage, client, &command.replace('$', payload));
                stage.pass(20);
            }
            stage.cluster.hold(|_| false);
            stage.pass(100);
            let heard = listeners.map(|it| messages(&mut stage, it));
            assert_eq!(heard == ["two three"; 2], is_sound, "{command}: {heard:?}");
        }
    }
}

#[test]
fn notifications_and_messages_come_in_the_order_of_their_commands() {
    let script = "redis.call('publish', 'c', '1') redis.call('set', 'a', 1) redis.call('publish', 'c', '2') \
        redis.call('set', 'b', 1)";
    for commands in [
        "MULTI;PUBLISH c 1;SET a 1;PUBLISH c 2;SET b 1;EXEC".to_owned(),
        format!("EVAL \"{script}\" 0"),
        format!("GET a;MULTI;GET a;EVAL \"{script}\" 0;EXEC;PING"),
    ] {
        for (planted, expected) in
            [(Planted::NONE, "1 a 2 b"), (Planted::one(Mutant::EventsBeforeMessages), "a b 1 2")]
        {
            let mut stage = warm(planted);
            let [client, listener] = [2, 3].map(|node| stage.redis(node, REDIS_PORT));
            assert_eq!(stage.ask(client, "CONFIG SET notify-keyspace-events E$"), "+OK");
            stage.ask(listener, "SUBSCRIBE c __keyevent@0__:set");
            send(&mut stage, client, &commands);
            stage.pass(100);
            let heard = messages(&mut stage, listener).replace("*3 message __keyevent@0__:set ", "");
            assert_eq!(heard, expected, "{commands}");
        }
    }
}

#[test]
fn a_script_has_counted_just_the_clients_that_get_its_message() {
    let script = "EVAL \"redis.call('incr', 'n') return redis.call('publish', 'c', 'm')\" 0";
    let agrees = |planted, hops| {
        let mut stage = warm(planted);
        let (listener, client) = (subscriber(&mut stage, 1), stage.redis(2, REDIS_PORT));
        assert_eq!(stage.ask(client, script), ":1");
        stage.pass(100);
        stage.heard(listener);
        stage.cluster.hold(|(_, from, to)| from != to);
        stage.send(client, script);
        for hop in 0..20 {
            if hop == hops {
                stage.send(listener, "UNSUBSCRIBE c");
            }
            (0..8).for_each(|_| stage.until(|_| Some(())));
            stage.cluster.deliver_held_once();
        }
        stage.heard(client) == format!(":{}", stage.heard(listener).matches("message").count())
    };
    assert!((0..10).all(|hops| agrees(Planted::NONE, hops)));
    assert!(!(0..10).all(|hops| agrees(Planted::one(Mutant::SubscribePastScript), hops)));
}

#[test]
fn the_messages_of_one_multi_keep_their_order_across_databases() {
    let mut stage = warm(Planted::NONE);
    let (listener, client) = (subscriber(&mut stage, 3), stage.redis(2, REDIS_PORT));
    // Database 1 does not exist, so it has a lower id than database 0.
    send(&mut stage, client, "MULTI;PUBLISH c 1;SELECT 1;PUBLISH c 2;EXEC");
    stage.pass(100);
    assert_eq!(messages(&mut stage, listener), "1 2");
}

#[test]
fn a_message_that_nobody_hears_waits_for_no_other_node() {
    let mut stage = warm(Planted::NONE);
    let listeners = [1, 2, 3].map(|node| subscriber(&mut stage, node));
    let client = stage.redis(2, REDIS_PORT);
    stage.pass(100);
    stage.cluster.hold(|(_, from, to)| from != to);
    stage.send(listeners[1], "PING");
    assert_eq!(round_trips(&mut stage, (client, "PUBLISH other 1;PUBLISH other 2"), (client, ":0 :0")), 0);
}

#[test]
fn a_message_waits_only_briefly_for_a_leader_that_stalls() {
    let mut stage = warm(Planted::NONE);
    let (listener, client) = (subscriber(&mut stage, 3), stage.redis(2, REDIS_PORT));
    stage.cluster.pause(1);
    send(&mut stage, client, "PUBLISH c first;PUBLISH c second");
    stage.pass(ANNOUNCED_WAIT_MS + 60);
    assert_eq!(messages(&mut stage, listener), "first second");
    assert_eq!(stage.next(client), ":1 :1");
}

/// A cluster that sends the event `set`, with a subscriber of that and one of another channel, both at node 2.
fn notifying(planted: Planted) -> (Stage, [Client; 2]) {
    let mut stage = warm(planted);
    let events = stage.redis(2, REDIS_PORT);
    assert_eq!(stage.ask(events, "CONFIG SET notify-keyspace-events E$"), "+OK");
    stage.ask(events, "PSUBSCRIBE *:set");
    let other = subscriber(&mut stage, 2);
    stage.pass(500);
    (stage, [events, other])
}

#[test]
fn the_subscribers_of_notifications_are_closed_when_a_leader_dies_with_them() {
    for (planted, is_sound) in [(Planted::NONE, true), (Planted::one(Mutant::ListenPastFailure), false)] {
        for is_back_at_once in [false, true] {
            let (mut stage, subscribers) = notifying(planted);
            let writer = stage.redis(1, REDIS_PORT);
            stage.cluster.hold(|(_, from, to)| (from, to) == (1, 2));
            assert_eq!(stage.ask(writer, "SET k 1"), "+OK");
            stage.cluster.kill(1);
            stage.cluster.hold(|_| false);
            if is_back_at_once {
                stage.restart(1);
            }
            stage.pass(8000);
            assert_eq!(stage.heard(subscribers[0]), "");
            assert_eq!(subscribers.map(|it| stage.is_closed(it)), [is_sound, false], "{is_back_at_once}");
        }
    }
}

#[test]
fn the_subscribers_of_notifications_are_closed_when_a_failed_proposal_is_chosen_after_all() {
    for (planted, is_sound) in [(Planted::NONE, true), (Planted::one(Mutant::DropEventsInSilence), false)] {
        let (mut stage, subscribers) = notifying(planted);
        let writer = stage.redis(1, REDIS_PORT);
        stage.cluster.hold(|(_, _, to)| to == 1);
        stage.send(writer, "SET k 1");
        stage.pass(20);
        stage.cluster.lose_held();
        stage.connect_all();
        assert_eq!(stage.next(writer), "+OK");
        stage.pass(1000);
        assert_eq!(stage.heard(subscribers[0]), "");
        assert_eq!(subscribers.map(|it| stage.is_closed(it)), [is_sound, false]);
    }
}

#[test]
fn a_script_counts_the_receivers_that_its_message_has_now() {
    let publish = "return redis.call('publish', 'c', 'm')";
    // A script that lists keys runs at its client's node.
    for script in [format!("EVAL \"{publish}\" 0"), format!("EVAL \"redis.call('dbsize') {publish}\" 0")] {
        for (planted, count) in [(Planted::NONE, ":3"), (Planted::one(Mutant::ReuseReceivers), ":0")] {
            let mut stage = warm(planted);
            let [client, monitor] = [2, 3].map(|node| stage.redis(node, REDIS_PORT));
            stage.ask(monitor, "PSUBSCRIBE *:alerts");
            assert_eq!(stage.ask(client, &script), ":0");
            stage.pass(100);
            let listeners = [1, 3].map(|node| subscriber(&mut stage, node));
            stage.ask(monitor, "PSUBSCRIBE c*");
            assert_eq!(stage.ask(client, &script), count);
            stage.pass(100);
            assert_eq!(listeners.map(|it| messages(&mut stage, it)), ["m", "m"]);
        }
    }
}
