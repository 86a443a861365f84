//! Empties a database that is kept together, at one instant (`docs/design/redis.md`, "Flushing"). A
//! [listing](super::listing) runs this task inside itself.
//!
//! ```text
//! a short step --too many keys--> the manager replaces the keyspace --declined--> a long step
//!      '--a lock, or large values--> a long step --refused--> the manager replaces the keyspace
//! ```
//! A database that looks large skips the short step. Each replacement uses up one of the cluster's keyspace ids, so
//! a refusal that may pass leads to none.

use super::ask::{Answer, Ask, What};
use super::errors::{FLUSH_UNKNOWN, refusal};
use super::io::Database;
use super::rerun::Rerun;
use super::task::{Answers, Next, Task, TaskContext};
use super::work::Work;
use crate::limits::REDIS_LATE_DELETE_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::local::Flushed;
use gtstore_values::call::Call;
use gtstore_values::reply::{Fate, Reply};

#[derive(Debug)]
pub(super) struct Flush {
    database: Database,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    New,
    Short,
    /// The manager is asked, perhaps after a long step was refused with this error.
    Replacing(Option<Reply>),
    Long {
        task: Rerun,
        is_declined: bool,
    },
    /// A step may still be applied. This error waits until it cannot, or the client's next write could be flushed.
    Failing(Reply),
}

impl Task for Flush {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        let reply = match &mut self.stage {
            Stage::New if looks_large(&self.database, cx) => return Ok(self.replace(None)),
            Stage::New => {
                self.stage = Stage::Short;
                return Ok(Next::Run(self.database.clone(), self.work()?.commands()));
            }
            Stage::Short => match answers.map_err(refusal)?.pop() {
                Some(Answer::Run(Some(reply))) if is_final(&reply) => return Ok(self.replace(None)),
                Some(Answer::Run(Some(reply))) => reply,
                _ => return self.take_long_step(false, cx),
            },
            Stage::Replacing(error) => match (answers.map_err(refusal)?.pop(), error.take()) {
                (Some(Answer::Flushed(Flushed::Replaced)), _) => Reply::OK,
                (Some(Answer::Flushed(Flushed::Declined)), Some(error)) => error,
                (Some(Answer::Flushed(Flushed::Declined)), None) => return self.take_long_step(true, cx),
                _ => return Err(FLUSH_UNKNOWN),
            },
            Stage::Long { task, is_declined } => match task.step(answers, cx) {
                Err(error) if is_final(&error) && !*is_declined => return Ok(self.replace(Some(error))),
                Ok(Next::Done(reply)) | Err(reply) => reply,
                Ok(next) => return Ok(next),
            },
            Stage::Failing(error) => return Err(error.clone()),
        };
        match reply.fate() {
            None => Ok(Next::Done(reply)),
            Some(Fate::Unknown) if !cx.local.node.is_planted(Mutant::FailFlushEarly) => {
                self.stage = Stage::Failing(reply);
                Ok(Next::Pause(REDIS_LATE_DELETE_MS))
            }
            Some(_) => Err(reply),
        }
    }
}

impl Flush {
    pub(super) fn new(database: Database) -> Self {
        Self { database, stage: Stage::New }
    }

    fn take_long_step(&mut self, is_declined: bool, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        self.stage = Stage::Long { task: Rerun::long(self.database.clone(), self.work()?), is_declined };
        self.step(Ok(Vec::new()), cx)
    }

    fn replace(&mut self, error: Option<Reply>) -> Next {
        self.stage = Stage::Replacing(error);
        Next::Ask(vec![Ask { database: self.database.clone(), key: Key::new(), what: What::Flush }])
    }

    fn work(&self) -> Result<Work, Reply> {
        Ok(Work::of(self.database.clone(), Call::parse(vec!["flushdb".into()])?))
    }
}

/// Goes by this node's copies, which may be incomplete.
fn looks_large(database: &Database, cx: &TaskContext<'_>) -> bool {
    cx.local
        .keyspace_of(database)
        .is_some_and(|id| cx.local.node.estimate_keys(id) >= cx.local.replaced_keys_min)
}

fn is_final(reply: &Reply) -> bool {
    reply.fate() == Some(Fate::Refused)
}
