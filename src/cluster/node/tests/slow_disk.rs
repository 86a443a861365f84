//! Tests that a coordinator whose own disk is slow gets the value for a read from another owner.

use super::*;
use crate::limits::HEDGE_DELAY_US;

#[test]
fn a_read_that_waits_for_our_own_disk_asks_another_owner_for_the_value_itself() {
    let table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&table);
    stage.ask(put(5, None, "value"));
    stage.sync();
    let (request, message) = stage.asked(2).pop().unwrap();
    let PeerRequest::Store { records, .. } = message else { panic!("{message:?}") };
    let object = object_in(&records);
    stage.answer(2, request, PeerReply::STORED);
    // After a restart the value is on the disk, and not in memory.
    let mut stage = Stage::on(stage.disk, &table);
    stage.ask(get());
    assert_eq!(stage.wanted().len(), 1);
    let mut asked: Vec<_> =
        [2, 3].iter().flat_map(|&peer| stage.asked(peer).into_iter().map(move |ask| (peer, ask))).collect();
    let Some((first, (request, PeerRequest::Read { digest: Some(_), .. }))) = asked.pop() else {
        panic!("{asked:?}")
    };
    stage.answer(first, request, PeerReply::Read(ReadReply::Same));
    assert_eq!(stage.told(), None, "nobody has sent the value");
    stage.now_us += HEDGE_DELAY_US.1;
    stage.tell(Input::Tick);
    let other = 5 - first;
    let asked = stage.asked(other);
    let [(request, PeerRequest::Read { digest: None, .. })] = asked[..] else { panic!("{asked:?}") };
    stage.answer(other, request, PeerReply::Read(ReadReply::Held(object)));
    assert!(matches!(stage.told(), Some(DataResult::Found { .. })), "the disk is still waited for");
}
