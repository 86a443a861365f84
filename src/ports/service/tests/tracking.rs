//! Which invalidations a tracking client gets, and when.

use super::stage::{Client, REDIS_PORT, Stage};
use crate::limits::{REDIS_TRACKED_BYTES_MAX, REDIS_TRACKED_KEY_BYTES, REDIS_TRACKING_SILENCE_MS};
use gtstore_node::testing::STEP_MS;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::{Mutant, Planted};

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
