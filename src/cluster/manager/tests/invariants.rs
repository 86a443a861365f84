//! Tests that `check_invariants` fails on a broken manager state. The other tests show that it passes on valid states.

use super::bench::Bench;
use super::*;

#[test]
fn a_table_that_is_published_before_it_is_durable_is_noticed() {
    let after_a_join = |planted| {
        let mut manager = Manager::open(&mut SimDisk::default(), Options { planted, ..options() }).unwrap();
        let join = Input::Node { conn: ConnId(1), message: NodeToManager::Join(newcomer()) };
        manager.handle(NOW, join, &mut Vec::new());
        manager.check_invariants()
    };
    assert_eq!(after_a_join(Planted::NONE), Ok(()));
    assert_eq!(
        after_a_join(Planted::one(Mutant::TellBeforeDurable)),
        Err("epoch 2 was published, but only epoch 1 is durable".to_owned())
    );
}

#[test]
fn a_corrupted_state_is_noticed() {
    let assert_noticed = |expected: &str, corrupt: fn(&mut Manager)| {
        let mut manager = Bench::new(2).manager;
        corrupt(&mut manager);
        let broken = manager.check_invariants().unwrap_err();
        assert!(broken.contains(expected), "{broken}");
    };
    assert_noticed("is not being stored", |manager| manager.table.epoch.0 += 1);
    assert_noticed("is durable already", |manager| manager.storing = Some(manager.next_ticket));
    assert_noticed("is awaited", |manager| manager.behind = Some((ConnId(1), manager.table.epoch)));
    assert_noticed("none is being stored", |manager| manager.queued.sent_when_durable.push(Output::Stopped));
    assert_noticed("two joins", |manager| manager.queued.joins = vec![(ConnId(5), newcomer()); 2]);
    assert_noticed("queued changes", |manager| {
        let reply_to = ReplyAddress { conn: ConnId(9), request: RequestId(1), since: NOW.mono };
        manager.queued.commands = vec![(reply_to, ClusterCommand::Plan); QUEUED_CHANGES_MAX + 1];
    });
}
