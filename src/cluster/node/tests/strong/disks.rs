//! Disks that hang or fill up.

use super::*;
use crate::io::Input;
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
