//! The task for LMOVE and similar commands, on which reliable queues rest, if no single leader can execute them.
//!
//! ```text
//! wait in the source's queue --> read its end --> one transaction: a pop that must give that element, and a push
//!                                     ^---------- another client has taken it --'
//! ```
//! So only consumers of the source conflict with the move, and not its producers or any user of the target. Blocking
//! moves seldom conflict, because the source's leader wakes the waiters of one node at a time.

use super::across::Across;
use super::ask::{Answer, Ask, KeyCommands, Ran};
use super::errors::{CONTENDED, UNEXPECTED, needs_strong, refusal};
use super::io::Database;
use super::task::{Answers, Next, Task, TaskContext};
use super::work::Work;
use bytes::Bytes;
use gtstore_protocol::limits::REDIS_RETRY_MS;
use gtstore_protocol::wire::client::Action;
use gtstore_values::call::Call;
use gtstore_values::loans::taking;
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{Head, decode_replies};
use gtstore_values::table::Flags;

#[derive(Debug)]
pub(super) struct Shift {
    database: Database,
    /// The command. Its words are its name, the source, the target, and then the two ends, which RPOPLPUSH and
    /// BRPOPLPUSH leave out.
    call: Call,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    New,
    Waiting,
    Reading,
    Moving(Bytes),
    /// The move has failed, and the target's type is read.
    Checking,
}

impl Task for Shift {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        let ran =
            answers.and_then(|mut answers| answers.pop().map(Answer::ran).transpose()).map_err(refusal)?;
        // The reply for a missing source, which is an error if the command is malformed.
        let nothing = self.call.run(&mut cx.view(cx.time()));
        match (std::mem::replace(&mut self.stage, Stage::Waiting), ran) {
            (Stage::New, _) if cx.local.is_eventual(&self.database) => Err(needs_strong(self.call.spec.name)),
            (Stage::New, _) if matches!(nothing, Reply::Error(_)) => Err(nothing),
            (Stage::New, _) => Ok(Next::Queue(self.database.clone(), self.call.args[1].clone())),
            (Stage::Reading, Some(Ran::Replies(mut replies))) => {
                match decode_replies(replies.pop().unwrap_or_default()).next().ok_or(UNEXPECTED)? {
                    Reply::Bulk(element) => self.commit(element, cx),
                    Reply::Nil => Ok(Next::Done(nothing)),
                    error => Err(error),
                }
            }
            (Stage::Moving(element), Some(Ran::Replies(_))) => Ok(Next::Done(Reply::Bulk(element))),
            (Stage::Moving(_), Some(Ran::Unmet(0))) if cx.age_ms >= REDIS_RETRY_MS => {
                // Other clients have taken every element that was tried. For a blocking move that is no error.
                if self.call.spec.flags.has(Flags::BLOCKING) {
                    Ok(Next::Done(nothing))
                } else {
                    Err(CONTENDED)
                }
            }
            (Stage::Waiting, _) | (Stage::Moving(_), Some(Ran::Unmet(0))) => self.read(),
            (Stage::Moving(_), _) => self.check_target(),
            (Stage::Checking, Some(Ran::Replies(mut replies))) => {
                match decode_replies(replies.pop().unwrap_or_default()).next().ok_or(UNEXPECTED)? {
                    error @ Reply::Error(_) => Err(error),
                    _ => Ok(self.read_whole()),
                }
            }
            (Stage::Reading | Stage::Checking, _) => Err(UNEXPECTED),
        }
    }
}

impl Shift {
    pub(super) fn takes(call: &Call) -> bool {
        call.spec.flags.has(Flags::MOVES)
    }

    pub(super) fn new(database: Database, call: Call) -> Self {
        Self { database, call, stage: Stage::New }
    }

    fn read(&mut self) -> Result<Next, Reply> {
        let (source, index) = (&self.call.args[1], if self.pops_left() { "0" } else { "-1" });
        let peek = Call::parse(vec!["lindex".into(), source.clone(), index.into()])?;
        self.stage = Stage::Reading;
        Ok(Next::Ask(vec![Ask::single_key(&self.database, source, Head::default().run_all(&[peek], 1))]))
    }

    fn commit(&mut self, element: Bytes, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        let (source, target) = (&self.call.args[1], &self.call.args[2]);
        let pop = match self.call.loan {
            Some(id) => taking(id, source.clone(), target.clone(), [self.pops_left(), self.pushes_left()]),
            None => Call::parse(vec![if self.pops_left() { "lpop" } else { "rpop" }.into(), source.clone()])?,
        };
        let push = Call::parse(vec![
            if self.pushes_left() { "lpush" } else { "rpush" }.into(),
            target.clone(),
            element.clone(),
        ])?;
        let head = Head { time: Some(cx.time()), ..Head::default() };
        let (database, mut push) = (&self.database, head.insist(&push, None));
        // The push adds only the element that the pop removes, so it is allowed even if the disk or the keyspace is
        // full.
        if let Action::Redis { grows, .. } = &mut push {
            *grows = false;
        }
        let batches = [
            KeyCommands { database, key: source, action: head.insist(&pop, Some(element.clone())) },
            KeyCommands { database, key: target, action: push },
        ];
        let commit = Ask::atomic(batches.into_iter(), cx);
        self.stage = Stage::Moving(element);
        commit.map_or_else(|_| self.check_target(), |ask| Ok(Next::Ask(vec![ask])))
    }

    /// Reads the target's type. A target of another type must give WRONGTYPE even if the source is too large for the
    /// task that takes over.
    fn check_target(&mut self) -> Result<Next, Reply> {
        let target = &self.call.args[2];
        let length = Call::parse(vec!["llen".into(), target.clone()])?;
        self.stage = Stage::Checking;
        Ok(Next::Ask(vec![Ask::single_key(&self.database, target, Head::default().run_all(&[length], 1))]))
    }

    /// Hands the move to [`Across`], because the target has refused the element, or the element is too long to be sent
    /// twice.
    fn read_whole(&self) -> Next {
        Next::Become(Box::new(Across::new(Work::of(self.database.clone(), self.call.clone()))))
    }

    /// A command that names no ends, such as RPOPLPUSH, pops at the right.
    fn pops_left(&self) -> bool {
        self.call.args.get(3..5).is_some_and(|ends| ends[0].eq_ignore_ascii_case(b"left"))
    }

    /// A command that names no ends, such as RPOPLPUSH, pushes at the left.
    fn pushes_left(&self) -> bool {
        self.call.args.get(3..5).is_none_or(|ends| ends[1].eq_ignore_ascii_case(b"left"))
    }
}
