//! Which invalidations a tracking client gets, and when.

use super::stage::{Client, REDIS_PORT, Stage};
use crate::limits::{
    REDIS_TARGET_LEASE_MS, REDIS_TARGET_PROBE_MS, REDIS_TRACKED_BYTES_MAX, REDIS_TRACKED_KEY_BYTES,
    REDIS_TRACKING_SILENCE_MS,
};
use gtstore_node::io::Input;
use gtstore_node::testing::{STEP_MS, options};
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::local::{ChannelOrder, LocalRequest};
use gtstore_protocol::wire::peer::{Invalidation, Item};

fn invalidation(key: &str) -> String {
    format!(">2 invalidate *1 {key}")
}

/// A client of this node that has turned tracking on with these words.
fn track(stage: &mut Stage, node: u32, words: &str) -> Client {
    let client = stage.redis(node, REDIS_PORT);
    stage.ask(client, "HELLO 3");
    assert_eq!(stage.ask(client, &format!("CLIENT TRACKING {words}")), "+OK");
    client
}

#[test]
fn a_cached_key_or_field_is_invalidated_when_it_expires_and_not_before() {
    let paged: String = (0..500).map(|at| format!(" field{at} 1")).collect();
    let expire = "HPEXPIRE k 1500 FIELDS 1 brief";
    for (write, expire, read) in [
        ("SET k 1", "PEXPIRE k 1500", "GET k"),
        ("HSET k brief 1 lasting 1", expire, "HGET k brief"),
        (&format!("HSET k brief 1{paged}"), expire, "HGET k brief"),
    ] {
        let mut stage = Stage::new(3);
        let writer = stage.redis(1, REDIS_PORT);
        stage.ask(writer, write);
        stage.ask(writer, expire);
        let reader = track(&mut stage, 2, "ON");
        assert_eq!(stage.ask(reader, read), "1");
        stage.pass(1400);
        assert_eq!(stage.heard(reader), "", "{write:.30}");
        stage.pass(100 + STEP_MS);
        assert_eq!(stage.heard(reader), invalidation("k"), "{write:.30}");
        assert_eq!(stage.ask(writer, read), "$-1");
    }
}

#[test]
fn the_only_push_after_a_write_at_another_node_names_its_key() {
    let mut stage = Stage::new(3);
    let (reader, writer) = (track(&mut stage, 2, "ON"), stage.redis(1, REDIS_PORT));
    assert_eq!(stage.ask(reader, "GET redis"), "_");
    assert_eq!(stage.ask(writer, "SET redis 1"), "+OK");
    assert_eq!(stage.next(reader), invalidation("redis"));
    assert_eq!(stage.ask(reader, "GET http"), "_");
    assert_eq!(stage.http(3, "PUT /v1/kv/http?keyspace=redis-0", "1").status, 200);
    stage.pass(2 * REDIS_TRACKING_SILENCE_MS);
    assert_eq!(stage.heard(reader), invalidation("http"));
}

#[test]
fn a_node_that_answers_its_first_poll_a_little_late_empties_no_cache() {
    let mut stage = Stage::new(3);
    stage.cluster.pause(3);
    let reader = track(&mut stage, 2, "ON");
    stage.send(reader, "GET k");
    stage.pass(100);
    stage.cluster.resume(3);
    stage.pass(100);
    assert_eq!(stage.heard(reader), "_");
}

#[test]
fn the_death_of_one_node_empties_no_cache() {
    let mut stage = Stage::new(3);
    let (reader, writer) = (track(&mut stage, 3, "ON BCAST PREFIX k"), stage.redis(2, REDIS_PORT));
    stage.cluster.kill(1);
    assert_eq!(stage.ask(writer, "SET k 1"), "+OK");
    stage.pass(2 * REDIS_TRACKING_SILENCE_MS);
    // Each of the two owners names the key, and the two names may arrive together.
    let heard = stage.heard(reader);
    assert!([1, 2].map(|times| vec![invalidation("k"); times].join(" ")).contains(&heard), "{heard}");
}

#[test]
fn the_oldest_keys_are_invalidated_when_the_tracked_ones_pass_their_part_of_the_budget() {
    const KEY_BYTES: usize = 1000;
    let (mut stage, budget) = (Stage::new(1), Budget { bytes: 128 << 20 });
    stage.call(1, |service, _| service.set_budget(budget));
    let reader = track(&mut stage, 1, "ON");
    let key = |at: usize| format!("{at:0>KEY_BYTES$}");
    // An entry also has room for two readers.
    let fitting = budget.cap(REDIS_TRACKED_BYTES_MAX) / (REDIS_TRACKED_KEY_BYTES + KEY_BYTES + 16);
    for keys in Vec::from_iter((0..fitting).map(key)).chunks(50) {
        assert_eq!(stage.ask(reader, &format!("EXISTS {}", keys.join(" "))), ":0");
    }
    for oldest in 0..2 {
        let mut heard = stage.ask(reader, &format!("EXISTS {}", key(fitting + oldest)));
        stage.pass(100);
        heard += &stage.heard(reader);
        assert_eq!(heard.replace(":0", "").trim(), invalidation(&key(oldest)));
    }
}

#[test]
fn a_node_that_hears_most_nodes_but_too_few_owners_closes_its_caching_clients() {
    for (planted, is_closed) in [(Planted::NONE, true), (Planted::one(Mutant::TrackWhenCutOff), false)] {
        let mut stage = Stage::planted(5, planted);
        let client = track(&mut stage, 4, "ON");
        stage.ask(client, "GET key");
        stage.cluster.connect_pairs(&[(1, 2), (1, 3), (2, 3), (1, 5), (2, 5), (3, 5), (3, 4), (4, 5)]);
        stage.pass(6000);
        assert_eq!(stage.is_closed(client), is_closed);
    }
}

const DROP_ALL: &str = "*3 message __redis__:invalidate $-1";

fn message(key: &str) -> String {
    format!("*3 message __redis__:invalidate *1 {key}")
}

/// A subscriber in RESP2, and the command that redirects to it.
fn target(stage: &mut Stage, node: u32) -> (Client, String) {
    let target = stage.redis(node, REDIS_PORT);
    let id = stage.ask(target, "CLIENT ID");
    stage.ask(target, "SUBSCRIBE __redis__:invalidate");
    (target, format!("CLIENT TRACKING ON REDIRECT {} NOLOOP", &id[1..]))
}

/// A client in RESP2 that has sent this command, and has then read the key `k`.
fn redirected(stage: &mut Stage, node: u32, command: &str) -> Client {
    let reader = stage.redis(node, REDIS_PORT);
    assert_eq!(stage.ask(reader, command), "+OK");
    stage.ask(reader, "GET k");
    reader
}

#[test]
fn only_the_target_at_any_node_hears_of_a_change_also_after_a_failover() {
    for node in [4, 5] {
        let mut stage = Stage::new(5);
        let ((target, command), (bystander, _)) = (target(&mut stage, node), target(&mut stage, 4));
        let (reader, writer) = (redirected(&mut stage, 4, &command), stage.redis(2, REDIS_PORT));
        stage.pass(3 * REDIS_TARGET_LEASE_MS);
        assert_eq!(stage.ask(writer, "SET k 1"), "+OK");
        assert_eq!(stage.next(target), message("k"));
        stage.pass(100);
        assert_eq!(stage.ask(reader, "GET k"), "1");
        stage.cluster.kill(1);
        assert_eq!(stage.ask(writer, "SET k 2"), "+OK");
        stage.pass(3 * REDIS_TARGET_LEASE_MS);
        assert_eq!([target, reader, bystander].map(|it| stage.heard(it)), [&message("k"), "", ""]);
        assert!(!stage.is_closed(reader));
        stage.ask(reader, "GET k");
        assert_eq!(stage.ask(writer, "FLUSHDB"), "+OK");
        assert!([message("k").as_str(), DROP_ALL].contains(&stage.next(target).as_str()));
    }
}

#[test]
fn a_client_whose_target_has_gone_is_told_in_resp3_and_closed_in_resp2() {
    for (node, is_killed) in [(2, false), (3, false), (3, true)] {
        let mut stage = Stage::new(3);
        let (target, command) = target(&mut stage, node);
        let (plain, told) = (redirected(&mut stage, 2, &command), track(&mut stage, 2, &command[16..]));
        if is_killed {
            stage.cluster.kill(node);
        } else {
            stage.hang_up(target, true);
        }
        stage.pass(if is_killed { REDIS_TRACKING_SILENCE_MS } else { 0 } + 2 * REDIS_TARGET_PROBE_MS);
        assert!(stage.is_closed(plain));
        let id = command.split(' ').nth(4).unwrap();
        assert_eq!(stage.heard(told), format!(">2 tracking-redir-broken :{id}"));
        assert!(stage.ask(told, "CLIENT TRACKINGINFO").contains("noloop broken_redirect"));
        assert!(stage.ask(told, &command).ends_with("does not exist"));
        assert_eq!(stage.ask(told, "CLIENT TRACKING ON"), "+OK");
        assert!(!stage.ask(told, "CLIENT TRACKINGINFO").contains("broken_redirect"));
    }
}

#[test]
fn a_target_drops_its_cache_when_its_reader_or_that_ones_node_has_gone() {
    for (node, is_killed) in [(2, false), (3, false), (3, true)] {
        let mut stage = Stage::new(3);
        let (target, command) = target(&mut stage, 2);
        let reader = redirected(&mut stage, node, &command);
        if is_killed {
            // The new process renews no lease of the old one.
            stage.cluster.kill(node);
            stage.restart(node);
            stage.pass(REDIS_TARGET_PROBE_MS);
            redirected(&mut stage, node, &command);
        } else {
            stage.hang_up(reader, true);
        }
        stage.pass(if is_killed { REDIS_TARGET_LEASE_MS } else { 0 } + 100);
        assert_eq!(stage.heard(target), DROP_ALL, "{node} {is_killed}");
    }
}

#[test]
fn a_target_in_resp3_needs_no_subscription_and_one_in_resp2_gets_nothing_without() {
    for (protocol, heard) in [(3, invalidation("k")), (2, String::new())] {
        let mut stage = Stage::new(3);
        let target = stage.redis(3, REDIS_PORT);
        stage.ask(target, &format!("HELLO {protocol}"));
        let id = stage.ask(target, "CLIENT ID");
        let reader = redirected(&mut stage, 2, &format!("CLIENT TRACKING ON REDIRECT {}", &id[1..]));
        assert_eq!(stage.ask(reader, "CLIENT GETREDIR"), id);
        assert_eq!(stage.ask(reader, "SET k 1"), "+OK");
        stage.pass(100);
        assert_eq!(stage.heard(target), heard);
    }
}

#[test]
fn a_target_at_another_node_is_not_sought_until_an_upgrade_is_finished() {
    let mut stage = Stage::with(3, options(""), |table| table.level = Level::ELEVEN);
    let (_, command) = target(&mut stage, 2);
    redirected(&mut stage, 2, &command);
    let elsewhere = stage.redis(3, REDIS_PORT);
    assert!(stage.ask(elsewhere, &command).ends_with("does not exist"));
}

#[test]
fn noloop_is_silent_about_an_own_overwrite_unless_that_fails() {
    let mut stage = Stage::new(3);
    let (writer, other) = (track(&mut stage, 2, "ON NOLOOP"), track(&mut stage, 2, "ON NOLOOP"));
    assert_eq!([writer, other].map(|it| stage.ask(it, "GET k")), ["_", "_"]);
    assert_eq!(stage.ask(writer, "SET k 1"), "+OK");
    stage.pass(100);
    assert_eq!([writer, other].map(|it| stage.heard(it)), ["", &invalidation("k")]);
    // These leave the cached value as it is, so the client must not silently stop tracking it.
    for command in ["SETEX k 0 2", "SET k 2 NX"] {
        assert_eq!(stage.ask(writer, "GET k"), "1");
        stage.send(writer, command);
        stage.pass(100);
        assert!(stage.heard(writer).contains(&invalidation("k")), "{command}");
    }
}

#[test]
fn a_target_drops_its_cache_when_a_burst_has_pushed_its_invalidation_out_of_the_stream() {
    for (burst_mb, heard) in [(0, invalidation("k")), (20, ">2 invalidate _".to_owned())] {
        let mut small = options("");
        small.budget = Budget { bytes: 128 << 20 };
        let mut stage = Stage::with(5, small, |_| {});
        let target = stage.redis(5, REDIS_PORT);
        stage.ask(target, "HELLO 3");
        let id = stage.ask(target, "CLIENT ID");
        let reader = redirected(&mut stage, 4, &format!("CLIENT TRACKING ON REDIRECT {}", &id[1..]));
        stage.pass(REDIS_TARGET_PROBE_MS);

        let pairs = (1..=5).flat_map(|one| (1..one).map(move |other| (other, one)));
        stage.cluster.connect_pairs(&Vec::from_iter(pairs.filter(|&pair| pair != (4, 5))));
        assert_eq!(stage.ask(reader, "SET k 1"), "+OK");
        stage.pass(100);
        let keys = vec![vec![b'x'; 1000].into(); 1000];
        let other = Invalidation { node: NodeId(5), client: 0, user: String::new(), is_total: false, keys };
        let send = |_| ChannelOrder::Send { ticket: None, item: Item::Invalidation(other.clone()) };
        stage.cluster.tell(4, Input::Local(LocalRequest::Channels((0..burst_mb).map(send).collect())));
        stage.connect_all();
        stage.pass(3 * REDIS_TARGET_LEASE_MS);
        assert_eq!(stage.heard(target), heard);
        assert!(!stage.is_closed(reader));
    }
}

#[test]
fn a_write_that_is_reported_after_a_read_invalidates_only_the_readers_that_have_not_seen_it() {
    for read in ["GET k", "MULTI\r\nPTTL k\r\nGET k\r\nEXEC"] {
        let mut stage = Stage::new(3);
        let (early, late) = (track(&mut stage, 2, "ON"), track(&mut stage, 2, "ON"));
        let writer = stage.redis(1, REDIS_PORT);
        assert_eq!(stage.ask(early, "GET k"), "_");
        // Node 3 gets the write, and reports it, only after the second read.
        stage.cluster.pause(3);
        assert_eq!(stage.ask(writer, "SET k 1"), "+OK");
        assert_eq!(stage.next(early), invalidation("k"));
        stage.send(late, read);
        stage.pass(20);
        assert!(stage.heard(late).ends_with('1'));
        stage.cluster.resume(3);
        stage.pass(2000);
        assert_eq!([stage.heard(early), stage.heard(late)], ["", ""]);
        assert_eq!(stage.ask(writer, "SET k 2"), "+OK");
        assert_eq!(stage.next(late), invalidation("k"));
    }
}

#[test]
fn a_write_just_after_a_read_invalidates_its_key() {
    for write in ["SET k 1", "PEXPIRE k 50000", "DEL k"] {
        for (planted, is_told) in [(Planted::NONE, true), (Planted::one(Mutant::TrustRecentRead), false)] {
            let mut stage = Stage::planted(3, planted);
            let (reader, writer) = (track(&mut stage, 2, "ON"), stage.redis(1, REDIS_PORT));
            assert_eq!([stage.ask(writer, "SET k 1"), stage.ask(reader, "GET k")], ["+OK", "1"]);
            stage.ask(writer, write);
            stage.pass(20);
            assert!(is_told == (stage.heard(reader) == invalidation("k")), "{write}");
        }
    }
}
