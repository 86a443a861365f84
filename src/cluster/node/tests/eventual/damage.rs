//! A damaged value that has expired holds nothing up, even if no other owner has a copy to repair it with.

use super::*;
use crate::tests::terms;
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{Terms, Write};

/// Long enough for a repair, and for a key to be reaped after it.
const REPAIRED_MS: u64 = 40_000;

/// Four nodes, of which nodes 1 to 3 own an expired key. Nodes 1 and 2 have reaped it. Node 3 has missed that order,
/// and cannot read its value.
fn damaged_after_reaping(planted: Planted) -> Cluster {
    let mut cluster = Cluster::new(4, 3, Durability::Sync, planted);
    let write = Write { ttl_ms: Some(1000), ..cluster.new_write(Content::Value("a".into())) };
    assert_eq!(cluster.send_write(1, terms(), write), "stored");
    // The restart empties the cache.
    cluster.cut_power(3);
    cluster.damage_first_value(3, cluster.shard());
    cluster.hold(|message| matches!(message, (Reap, _, 3)));
    cluster.until(|cluster| !cluster.has_key(1) && !cluster.has_key(2));
    cluster.lose_held();
    cluster.connect(&NODES);
    assert!(cluster.has_key(3));
    cluster
}

#[test]
fn a_damaged_value_that_the_other_owners_have_reaped_is_reaped_too() {
    shows(Mutant::AwaitExpiredValue, ["gone"], ["kept"], |planted| {
        let mut cluster = damaged_after_reaping(planted);
        cluster.repairs = true;
        cluster.pass(REPAIRED_MS);
        [if OWNERS.into_iter().any(|owner| cluster.has_key(owner)) { "kept" } else { "gone" }.to_owned()]
    });
}

#[test]
fn a_damaged_value_that_has_expired_fails_no_read_of_all_copies() {
    shows(Mutant::AwaitExpiredValue, ["missing"; 2], ["failed"; 2], |planted| {
        [1, 3].map(|at| {
            damaged_after_reaping(planted).fetch_with(at, Terms { quorum: 3, strict: true, ..terms() })
        })
    });
}

#[test]
fn a_damaged_value_that_has_expired_holds_up_no_move() {
    shows(Mutant::AwaitExpiredValue, ["true"], ["false"], |planted| {
        let mut cluster = damaged_after_reaping(planted);
        cluster.repairs = true;
        cluster.begin_move(&NODES);
        cluster.pass(REPAIRED_MS);
        [cluster.has_arrived.to_string()]
    });
}

#[test]
fn a_damaged_value_that_has_expired_holds_up_no_rebuild_of_another_owner() {
    shows(Mutant::AwaitExpiredValue, ["0"], ["1"], |planted| {
        let mut cluster = damaged_after_reaping(planted);
        let other = cluster.new_write(Content::Value("other".into()));
        cluster.send_write(2, Terms { key: "other".into(), ..terms() }, other);
        cluster.damage_first_value(2, cluster.shard());
        // Append another record, so that recovery cannot mistake the damage for a torn write at the end of the log.
        let later = cluster.new_write(Content::Value("later".into()));
        cluster.send_write(2, Terms { key: "later".into(), ..terms() }, later);
        cluster.cut_power(2);
        let quarantined = |cluster: &Cluster| cluster.node(2).engine().quarantined().count().to_string();
        assert_eq!(quarantined(&cluster), "1");
        cluster.repairs = true;
        cluster.pass(REPAIRED_MS);
        [quarantined(&cluster)]
    });
}

#[test]
fn an_owner_whose_clock_is_ahead_takes_no_live_value_from_the_others_for_its_damaged_one() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let write = Write { ttl_ms: Some(3_600_000), ..cluster.new_write(Content::Value("a".into())) };
    assert_eq!(cluster.send_write(1, terms(), write), "stored");
    cluster.cut_power(3);
    cluster.damage_first_value(3, cluster.shard());
    assert_eq!(cluster.fetch(3), "a");
    (cluster.host(3).clock_error_ms, cluster.repairs) = (7_200_000, true);
    cluster.pass(REPAIRED_MS);
    cluster.host(3).clock_error_ms = 0;
    cluster.pass(REPAIRED_MS);
    assert_eq!(cluster.fetch_with(3, Terms { quorum: 3, strict: true, ..terms() }), "a");
}
