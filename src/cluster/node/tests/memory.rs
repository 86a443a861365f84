//! Tests of what a node refuses as it nears its memory budget.

use super::*;
use crate::limits::MEMORY_RESERVE_BYTES;
use gtstore_protocol::memory::{Budget, Pressure};
use gtstore_protocol::ring::{Durability, Level};
use gtstore_protocol::types::Room;
use gtstore_protocol::wire::field::{decode, encode};
use gtstore_protocol::wire::peer::Heartbeat;

/// One percent of the budget in these tests.
const PERCENT: u64 = 10 << 20;

fn stage_at(level: Level) -> Stage {
    let budget = Budget { bytes: 100 * PERCENT + MEMORY_RESERVE_BYTES };
    let table = Table { level, ..table(1, settled(&[1, 2, 3])) };
    Stage::opened(SimDisk::default(), &table, Options { budget, ..options("node1") })
}

fn fill(stage: &mut Stage, percent: u64) -> Pressure {
    stage.node.note_memory(0, percent * PERCENT);
    stage.node.memory_pressure()
}

#[test]
fn without_memory_a_put_is_refused_by_that_name_and_a_delete_goes_on() {
    let mut stage = stage_at(Level::ELEVEN);
    assert_eq!(fill(&mut stage, 76), Pressure::Short);
    stage.ask(put(5, None, "value"));
    for peer in [2, 3] {
        let asked = stage.asked(peer);
        assert!(matches!(asked[..], [(_, PeerRequest::Forward { .. })]), "{asked:?}");
        stage.answer(peer, asked[0].0, PeerReply::Forwarded(DataReply::refused(Reason::OUT_OF_MEMORY)));
    }
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::OUT_OF_MEMORY)));
    stage.ask(delete(6));
    assert!(is_store(&stage.asked(2)));
    assert_eq!(fill(&mut stage, 65), Pressure::Tight);
    stage.ask(put(7, None, "value"));
    assert!(is_store(&stage.asked(2)));
}

#[test]
fn copies_from_peers_are_taken_longer_than_puts_but_not_up_to_the_budget() {
    let (mut stage, copy) = (stage_at(Level::ELEVEN), object_of(3, Stamp(1)));
    for (percent, is_taken) in [(76, true), (81, false), (10, true)] {
        fill(&mut stage, percent);
        assert_eq!(
            stage.node.env.replica.takes_copy((Default::default(), b"other"), &copy, false, Durability::Sync),
            is_taken,
            "{percent} %"
        );
    }
}

#[test]
fn peers_hear_of_the_lack_of_memory_in_a_form_that_their_level_knows() {
    for (level, lacks_memory, room) in [(Level::ELEVEN, true, Room::Enough), (Level::TEN, false, Room::Low)] {
        let mut stage = stage_at(level);
        fill(&mut stage, 76);
        let heard: Heartbeat = decode(encode(&stage.node.heartbeat())).unwrap();
        assert_eq!((heard.lacks_memory, heard.vitals.room), (lacks_memory, room));
    }
}

#[test]
fn a_budget_that_changes_is_followed_down_and_up() {
    let mut stage = stage_at(Level::ELEVEN);
    for (percent, pressure) in [(50, Pressure::Last), (100, Pressure::Ample), (60, Pressure::Short)] {
        let budget = Budget { bytes: percent * PERCENT + MEMORY_RESERVE_BYTES };
        stage.node.set_budget(budget);
        assert_eq!((fill(&mut stage, 46), stage.node.budget()), (pressure, budget), "{percent} %");
    }
}
