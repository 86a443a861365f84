//! Tests that a backup's reads do not hold up the event loop: a turn that loads one page of values begins no other.

use super::*;
use gtstore_engine::testing::carry_out_read;
use gtstore_protocol::wire::backup::{BackupReply, BackupRequest, Keys};

fn pages(stage: &Stage) -> usize {
    stage.out.iter().filter(|it| matches!(it, Output::Backup { message: BackupReply::Page(_), .. })).count()
}

#[test]
fn a_turn_that_gets_the_values_of_a_page_begins_no_other() {
    let table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&table);
    stage.ask(put(5, None, "value"));
    stage.sync();
    let mut stage = Stage::on(stage.disk, &table);
    for request in [RequestId(1), RequestId(2)] {
        let message = BackupRequest::Read { cut: 1, place: place(), keys: Keys::After(None) };
        stage.tell(Input::Backup { conn: ConnId(60), request, message });
    }
    let wanted = stage.wanted();
    let done = carry_out_read(&mut stage.disk, &wanted[0]);
    // Skip the pause that a backup takes in favour of clients.
    stage.now_us += 100_000;
    stage.tell(Input::Read(done));
    assert_eq!((stage.wanted().len(), pages(&stage)), (0, 1));
    assert!(stage.node.deadline().is_some_and(|at| at <= Instant(stage.now_us)));
    assert_eq!(stage.wanted().len() + pages(&stage), 2, "the next turn goes on");
}
