//! The task for SENTINEL FAILOVER. The node chooses the new leader, and asks the manager for it.

use super::ask::{Answer, Ask, What};
use super::errors::{UNEXPECTED, refusal};
use super::io::Database;
use super::task::{Answers, Next, Task, TaskContext};
use gtstore_protocol::types::{Key, NodeId};
use gtstore_protocol::wire::local::FailedOver;
use gtstore_values::reply::{Fate, Reply};

#[derive(Debug)]
pub(super) struct Failover {
    pub(super) database: Database,
    /// The master that is to give way.
    pub(super) from: NodeId,
}

impl Task for Failover {
    fn step(&mut self, answers: Answers, _: &TaskContext<'_>) -> Result<Next, Reply> {
        let (database, what) = (self.database.clone(), What::Failover { from: self.from });
        match answers.map_err(refusal)?.pop() {
            None => Ok(Next::Ask(vec![Ask { database, key: Key::new(), what }])),
            Some(Answer::Run(Some(reply))) => Ok(Next::Done(reply)),
            Some(Answer::Run(None) | Answer::Data(_) | Answer::Page(_) | Answer::Flushed(_)) => {
                Err(UNEXPECTED)
            }
        }
    }
}

/// The reply to SENTINEL FAILOVER. An error begins with the word that Redis uses for it.
pub(super) fn reply_to(outcome: &FailedOver) -> Reply {
    match outcome {
        FailedOver::Done => Reply::OK,
        FailedOver::InProgress => Reply::fixed_error("INPROG Failover already in progress"),
        FailedOver::NoSuccessor => Reply::fixed_error(
            "NOGOODSLAVE no other owner of the database is up, has caught up, has room and has a Redis port; see \
             `gtstore health`",
        ),
        FailedOver::Refused(why) => Reply::error(format!("ERR {why}")),
        FailedOver::Unknown => Fate::Unknown.fixed_error(
            "ERR outcome unknown: the manager has not confirmed the failover, and may yet carry it out; see `gtstore \
             health`",
        ),
    }
}
