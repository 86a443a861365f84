//! Tests of puts with a forged causal context. A client may send any context, so a false one must harm no key but the
//! one that it is sent for.

use super::*;
use crate::limits::{CLAIMED_SEQ_MAX, HISTORY_ACTORS_MAX};
use gtstore_protocol::limits::ACTORS_MAX;
use gtstore_protocol::version::KeyMarks;

fn claim(entries: impl IntoIterator<Item = (Actor, u64)>, stamp: Stamp) -> Option<Context> {
    let key_mark = KeyMarks::new(CLUSTER, KeyspaceId(0)).of(b"k");
    Some(Context { vector: VersionVector::from_entries(entries), own: None, stamp, key_mark })
}

fn actor(node: u32, incarnation: u32) -> Actor {
    Actor { node: NodeId(node), incarnation: Incarnation(incarnation) }
}

/// Sends a put with W = 1, so that node 1 needs no peer, and returns its result.
fn ask(stage: &mut Stage, client: u128, context: Option<Context>) -> DataResult {
    let mut request = put(client, context, "value");
    request.terms_mut().quorum = 1;
    stage.ask(request);
    stage.sync();
    stage.told().expect("an answer")
}

#[test]
fn a_context_that_claims_writes_not_yet_made_covers_none_of_them() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let actor = stage.node.env.replica.identity.actor();
    let mut request = put(1, claim([(actor, 1_000_000)], Stamp(5)), "first");
    request.terms_mut().quorum = 1;
    stage.ask(request);
    stage.sync();
    let Some(DataResult::Stored { context }) = stage.told() else { panic!("not stored") };
    assert!(context.vector.seq_of(actor) > 1_000_000, "{context:?}");
}

#[test]
fn a_context_that_nothing_could_go_above_is_refused() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let many = |count: usize| (1..=count as u32).map(|node| (actor(node, 1), 1));
    let foreign = [
        claim([(actor(1, 1), CLAIMED_SEQ_MAX + 1)], Stamp(5)),
        claim(many(ACTORS_MAX), Stamp(5)),
        claim([], Stamp(u64::MAX)),
    ];
    for (context, client) in foreign.into_iter().zip(1..) {
        assert_eq!(ask(&mut stage, client, context), DataResult::Refused(Reason::ForeignContext));
    }
    assert_eq!(stage.node.engine().size(), (0, 0));
}

#[test]
fn a_false_claim_is_met_for_its_own_key_alone() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let claimed = claim([(stage.node.env.replica.identity.actor(), CLAIMED_SEQ_MAX)], Stamp(5));
    let answer = ask(&mut stage, 1, claimed);
    assert!(matches!(answer, DataResult::Stored { .. }), "{answer:?}");
    let next = stage.node.env.replica.next_dot(&VersionVector::default(), &VersionVector::default());
    assert_eq!(next.seq, 2, "all further writes of the node would be above the claim");
}

#[test]
fn a_key_with_the_history_of_hundreds_of_lives_is_not_written_until_that_is_trimmed() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let lives = |from: u32| claim((from..from + 300).map(|life| (actor(9, life), 1)), Stamp(5));
    assert!(matches!(ask(&mut stage, 1, lives(1)), DataResult::Stored { .. }));
    let max = HISTORY_ACTORS_MAX as u16;
    assert_eq!(ask(&mut stage, 2, lives(1000)), DataResult::Refused(Reason::HistoryFull { max }));
    let at = (place().keyspace, place().sector);
    let held = stage.node.engine().outline(at, b"k").unwrap();
    assert!(held.context().entries().len() < ACTORS_MAX / 7, "decoders take what all owners merge to");
}

#[test]
fn a_context_of_another_key_is_refused() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let DataResult::Stored { context } = ask(&mut stage, 1, None) else { panic!("not stored") };
    let DataResult::Stored { context } = ask(&mut stage, 2, Some(context)) else { panic!("not stored") };
    let mut request = put(3, Some(context), "value");
    request.terms_mut().key = Key::from_static(b"other");
    stage.ask(request);
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::ForeignContext)));
}
