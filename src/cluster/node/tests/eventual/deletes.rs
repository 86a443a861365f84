//! A deleted value does not return when its tombstone is reaped, wherever a copy of it has been waiting.

use super::*;
use crate::tests::terms;
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{Terms, Write};

/// Long enough for a tombstone to be reaped, if nothing holds that up.
const REAPED_MS: u64 = 10_000;

impl Cluster {
    /// Lets hints and repairs through, and waits until the key is reaped or back. Returns what a get finds then.
    fn fetch_after_repairs(&mut self) -> String {
        self.repairs = true;
        self.hold(|_| false);
        self.pass(3 * REAPED_MS);
        let found = self.fetch(3);
        assert!(found != "missing" || !self.has_key(1), "the tombstone is never reaped");
        found
    }
}

#[test]
fn a_tombstone_stays_while_a_fallback_has_a_hint_of_the_value() {
    shows(Mutant::ReapWithHints, ["missing"], ["a"], |planted| {
        let mut cluster = Cluster::with_fallback(planted);
        cluster.connect(&[1, 2, 4]);
        cluster.store(1, "a");
        // Node 3 is back for the delete, but does not get its hint yet.
        cluster.connect(&NODES);
        cluster.remove(1);
        cluster.pass(REAPED_MS);
        [cluster.fetch_after_repairs()]
    });
}

#[test]
fn a_tombstone_stays_while_an_owner_has_the_value() {
    shows(Mutant::ReapUnequal, ["missing"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.store(1, "a");
        cluster.connect(&[1, 2]);
        cluster.remove(1);
        // Node 3 is back and takes part in reaping, but the final message to remove the key would not reach it.
        cluster.hold(|message| matches!(message, (Reap, _, 3)));
        cluster.connect(&OWNERS);
        cluster.pass(REAPED_MS);
        cluster.lose_held();
        cluster.connect(&OWNERS);
        [cluster.fetch_after_repairs()]
    });
}

#[test]
fn a_value_that_arrives_after_its_tombstone_was_reaped_is_refused() {
    shows(Mutant::ReapWithoutFence, ["missing"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.hold(|message| matches!(message, (Store, 1, 3)));
        cluster.store(1, "a");
        cluster.remove(2);
        cluster.until(|cluster| !OWNERS.into_iter().any(|owner| cluster.has_key(owner)));
        [cluster.fetch_after_repairs()]
    });
}

#[test]
fn a_write_that_only_an_absent_owner_has_loses_to_a_later_delete() {
    // The write has either missed its quorum, or was acknowledged with W = 1.
    for (quorum, outcome) in [(2, "unknown"), (1, "stored")] {
        shows(Mutant::ReapDeleteWithoutOwner, [outcome, "missing"], [outcome, "a"], |planted| {
            let mut cluster = Cluster::of_three(planted);
            cluster.hold(|message| matches!(message, (Store, 1, _)));
            let write = cluster.new_write(Content::Value("a".into()));
            let outcome = cluster.send_write(1, Terms { quorum, ..terms() }, write);
            cluster.lose_held();
            cluster.connect(&[2, 3]);
            cluster.remove(2);
            cluster.pass(3 * REAPED_MS);
            cluster.repairs = true;
            cluster.hold(|_| false);
            cluster.connect(&OWNERS);
            cluster.pass(REAPED_MS);
            [outcome, cluster.fetch(3)]
        });
    }
}

#[test]
fn a_tombstone_whose_stamp_only_one_clock_has_reached_holds_up_no_other() {
    const AHEAD_MS: u64 = 36_000_000;
    // A node takes such a stamp only while it does not know the cluster's time.
    let mut cluster = Cluster::of_three(Planted::one(Mutant::TakeFastStamp));
    cluster.host(1).clock_error_ms = AHEAD_MS as i64;
    let stamp = Stamp::at(WallMs(cluster.now().wall.0 + AHEAD_MS));
    let ahead = Write { stamp, ..cluster.new_write(Content::Tombstone) };
    assert_eq!(cluster.send_write(1, Terms { key: "other".into(), ..terms() }, ahead), "stored");
    cluster.pass(REAPED_MS);
    // If the tombstone with the future timestamp had been reaped, all new keys would get even later timestamps, and the
    // delete below could not be reaped.
    cluster.host(1).clock_error_ms = 0;
    cluster.pass(REAPED_MS);
    cluster.remove(2);
    cluster.until(|cluster| !cluster.has_key(2));
}
