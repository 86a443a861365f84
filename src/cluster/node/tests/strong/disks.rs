//! Disks that hang or fill up.

use super::*;
use crate::Options;
use crate::io::Input;
use crate::tests::options;
use gtstore_engine::DiskEvent;

#[test]
fn a_hanging_disk_and_one_refusal_hold_a_write_up_for_a_second_at_most() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.host(3).is_stalled = true;
    cluster.tell(2, Input::Disk(DiskEvent::Full));
    let (add, deadline) =
        (cluster.command(Condition::Always, Action::Add(1)), cluster.now().mono.after_ms(1000));
    let id = cluster.begin(1, &add);
    cluster.pass(50);
    assert!(!cluster.results.contains_key(&id));
    cluster.tell(2, Input::Disk(DiskEvent::Room));
    assert_eq!([cluster.answer(id), cluster.get(1)], ["applied", "1"]);
    assert!(cluster.now().mono <= deadline);
}

#[test]
fn with_most_owners_below_the_reserve_puts_are_refused_and_gets_and_deletes_go_on() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    (2..=3).for_each(|id| cluster.tell(id, Input::Disk(DiskEvent::Free(999))));
    cluster.pass(2000);
    assert_eq!([cluster.put(1, "b"), cluster.get(1)], ["disk full", "a"]);
    assert_eq!([cluster.act(1, Action::Delete), cluster.get(1)], ["applied", "missing"]);
}

#[test]
fn an_owner_that_is_not_needed_keeps_its_reserve_for_the_day_on_which_it_is() {
    shows(Mutant::VoteWhenSpare, ["not stored", "a"], ["stored", "a"], |planted| {
        let mut cluster = Cluster::with_reserve(planted);
        cluster.leave_free(3, 700_000);
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.pass(100);
        let stored = if cluster.stores_key(3) { "stored" } else { "not stored" };
        cluster.kill(1);
        cluster.pass(3000);
        [stored.to_owned(), cluster.get(2)]
    });
}

#[test]
fn an_owner_at_the_last_stage_helps_a_new_leader_to_serve_the_keys_that_it_has() {
    shows(Mutant::RefuseRewrites, ["a", "applied"], ["failed", "applied"], |planted| {
        let mut cluster = Cluster::with_reserve(planted);
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.leave_free(3, 400_000);
        // Node 3 misses this key, so the next leader makes no checkpoint, and writes each key again.
        let write = cluster.command(Condition::Always, Action::Put("b".into()));
        let id = cluster.begin_of(1, b"other", &write);
        assert_eq!(cluster.answer(id), "applied");
        cluster.kill(1);
        cluster.pass(3000);
        [cluster.get(2), cluster.act(2, Action::Delete)]
    });
}

impl Cluster {
    /// Three nodes whose disks have a reserve of a million bytes.
    pub(super) fn with_reserve(planted: Planted) -> Self {
        Self::with(3, 3, Durability::Sync, Options { planted, disk_reserve_bytes: 1_000_000, ..options("") })
    }

    /// Reports the free bytes of a node's disk, and lets its peers hear of it.
    fn leave_free(&mut self, id: u32, bytes: u64) {
        self.tell(id, Input::Disk(DiskEvent::Free(bytes)));
        self.pass(2000);
    }
}
