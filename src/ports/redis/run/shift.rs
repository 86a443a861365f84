//! The task for LMOVE and its kin, on which reliable queues rest, if they are in no run.
//!
//! ```text
//! wait for the source's turn --> read its end --> one transaction: a pop that must give that element, and a push
//!                                     ^---------- another client has taken it --'
//! ```
//! So only consumers of the source conflict with it, and not its producers or any user of the target. Blocking
//! ones seldom do, because the source's leader lets one node's go at a time.

use super::across::Across;
use super::ask::{Answer, Ask, Ran};
use super::errors::{CONTENDED, UNEXPECTED, needs_strong, refusal};
use super::io::Database;
use super::task::{Answers, Next, Scene, Task};
use super::work::Work;
use bytes::Bytes;
use gtstore_cluster::values::batch::{Head, decode_replies};
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::table::Flags;
use gtstore_protocol::limits::REDIS_RETRY_MS;

#[derive(Debug)]
pub(super) struct Shift {
    database: Database,
    /// Its words are its name, the source, the target, and the two ends unless they are right and left.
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
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        let ran =
            answers.and_then(|mut answers| answers.pop().map(Answer::ran).transpose()).map_err(refusal)?;
        // The reply for a missing source, which is an error if the command is malformed.
        let nothing = self.call.run(&mut scene.view(scene.time()));
        match (std::mem::replace(&mut self.stage, Stage::Waiting), ran) {
            (Stage::New, _) if scene.local.is_eventual(&self.database) => {
                Err(needs_strong(self.call.spec.name))
            }
            (Stage::New, _) if matches!(nothing, Reply::Error(_)) => Err(nothing),
            (Stage::New, _) => Ok(Next::Queue(self.database.clone(), self.call.args[1].clone())),
            (Stage::Reading, Some(Ran::Replies(mut replies))) => {
                match decode_replies(replies.pop().unwrap_or_default()).next().ok_or(UNEXPECTED)? {
                    Reply::Bulk(element) => self.commit(element, scene),
                    Reply::Nil => Ok(Next::Done(nothing)),
                    error => Err(error),
                }
            }
            (Stage::Moving(element), Some(Ran::Replies(_))) => Ok(Next::Done(Reply::Bulk(element))),
            (Stage::Moving(_), Some(Ran::Unmet(0))) if scene.age_ms >= REDIS_RETRY_MS => {
                // Others have taken each element, which to a blocking one is no error.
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
        let (source, index) = (&self.call.args[1], if self.are_left().0 { "0" } else { "-1" });
        let peek = Call::parse(vec!["lindex".into(), source.clone(), index.into()])?;
        self.stage = Stage::Reading;
        Ok(Next::Ask(vec![Ask::batch(&self.database, source, Head::default().run_all(&[peek], 1))]))
    }

    fn commit(&mut self, element: Bytes, scene: &Scene<'_>) -> Result<Next, Reply> {
        let ((source, target), (pops_left, pushes_left)) =
            ((&self.call.args[1], &self.call.args[2]), self.are_left());
        let pop = Call::parse(vec![if pops_left { "lpop" } else { "rpop" }.into(), source.clone()])?;
        let push = Call::parse(vec![
            if pushes_left { "lpush" } else { "rpush" }.into(),
            target.clone(),
            element.clone(),
        ])?;
        let head = Head { time: Some(scene.time()), ..Head::default() };
        let batches =
            [(source, head.insist(&pop, Some(element.clone()))), (target, head.insist(&push, None))];
        let commit =
            Ask::atomic(batches.into_iter().map(|(key, action)| (&self.database, key, action)), scene);
        self.stage = Stage::Moving(element);
        commit.map_or_else(|_| self.check_target(), |ask| Ok(Next::Ask(vec![ask])))
    }

    /// A source may be too large to be read whole, and a target of another type must still give WRONGTYPE.
    fn check_target(&mut self) -> Result<Next, Reply> {
        let target = &self.call.args[2];
        let length = Call::parse(vec!["llen".into(), target.clone()])?;
        self.stage = Stage::Checking;
        Ok(Next::Ask(vec![Ask::batch(&self.database, target, Head::default().run_all(&[length], 1))]))
    }

    /// For a target that refuses the element, or one too long to be sent twice.
    fn read_whole(&self) -> Next {
        Next::Become(Box::new(Across::new(Work::of(self.database.clone(), self.call.clone()))))
    }

    /// Whether it pops, and whether it pushes, at the left end.
    fn are_left(&self) -> (bool, bool) {
        let is_left = |end: &Bytes| end.eq_ignore_ascii_case(b"left");
        self.call.args.get(3..5).map_or((false, true), |ends| (is_left(&ends[0]), is_left(&ends[1])))
    }
}
