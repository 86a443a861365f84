//! Tests that a leader's refusal of a transaction without locks counts only for the one send that it answers. A
//! duplicate of that refusal says nothing of a later send. The test plays the owners.

use super::steps::{key, of};
use crate::tests::cluster::KEYSPACE;
use crate::tests::*;
use gtstore_protocol::ring::{Durability, KeyspaceSettings, Level};
use gtstore_protocol::wire::client::{Op, Rejection, TransactionCall};
use gtstore_protocol::wire::peer::{StepId, StepReply};

/// A step that node 1 has sent: its receiver, the message's id and the step's own.
type Sent = (u32, RequestId, StepId);

/// Node 1 owns nothing, and coordinates a client's increment.
fn coordinating() -> Stage {
    let mut table = Table { level: Level::NEWEST, ..table(1, settled(&[2, 3, 4])) };
    table.create_keyspace(KEYSPACE, KeyspaceSettings::strong(3, Durability::Sync)).unwrap();
    let mut stage = Stage::with(&table);
    let content = Content::Value(TransactionCall::Run(of([Op::increment(key(), 1)])).encoded());
    let (op, stamp) = (OpId { client: ClientId(5), seq: 1 }, Stamp::at(WallMs(1000)));
    let write = Write { op, attempt: 0, stamp, context: None, content, ttl_ms: None };
    let terms = Terms { keyspace: KEYSPACE.to_owned(), ..terms() }.for_command();
    stage.ask(DataRequest::Put { terms, write });
    // Node 1 does not know the cluster's time, so it first has the request's stamp checked at the transaction's record.
    let (leader, request, id) = next_send(&mut stage);
    stage.answer(leader, request, PeerReply::Stepped(vec![(id, StepReply::Undecided { is_aborted: false })]));
    stage
}

/// Lets 10 ms pass. Returns the step that was sent meanwhile.
fn tick(stage: &mut Stage) -> Option<Sent> {
    stage.now_us += 10_000;
    stage.tell(Input::Tick);
    stage.sync();
    (2..=4).find_map(|owner| {
        stage.asked(owner).into_iter().find_map(|(request, message)| match message {
            PeerRequest::Steps(steps) | PeerRequest::TimedSteps { steps, .. } => {
                Some((owner, request, steps[0].id))
            }
            _ => None,
        })
    })
}

fn next_send(stage: &mut Stage) -> Sent {
    (0..100).find_map(|_| tick(stage)).expect("it is not sent")
}

fn refuse(stage: &mut Stage, (owner, request, id): Sent, reason: Rejection) {
    stage.answer(owner, request, PeerReply::Stepped(vec![(id, StepReply::Refused(reason))]));
}

/// What the client is told if every further send is refused.
fn outcome(mut stage: Stage) -> Option<DataResult> {
    (0..300).find_map(|_| {
        if let Some(sent) = tick(&mut stage) {
            refuse(&mut stage, sent, Rejection::Overloaded);
        }
        stage.told()
    })
}

#[test]
fn a_refusal_that_comes_twice_does_not_clear_the_doubt_about_an_earlier_send() {
    let mut stage = coordinating();
    let (leader, ..) = next_send(&mut stage);
    stage.tell(Input::LinkDown { peer: NodeId(leader), lane: Lane::Foreground });
    let second = next_send(&mut stage);
    (0..2).for_each(|_| refuse(&mut stage, second, Rejection::Overloaded));
    assert_eq!(outcome(stage), Some(DataResult::Refused(Reason::Unconfirmed)));
}

#[test]
fn a_refusal_that_comes_twice_does_not_answer_a_later_send() {
    let mut stage = coordinating();
    let first = next_send(&mut stage);
    refuse(&mut stage, first, Rejection::Expired);
    let second = next_send(&mut stage);
    assert_eq!(second.0, first.0, "a busy leader is asked again");
    refuse(&mut stage, first, Rejection::Expired);
    assert_eq!(outcome(stage), Some(DataResult::Refused(Reason::Unconfirmed)));
}
