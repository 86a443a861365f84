//! The task that first tries to send a MULTI or a command to a single leader, and otherwise leaves it to another task.

use super::ask::Answer;
use super::errors::{UNEXPECTED, refusal};
use super::general::general_task;
use super::io::Database;
use super::task::{Answers, Next, Task, TaskContext};
use super::work::Work;
use gtstore_values::reply::Reply;

#[derive(Debug)]
pub(super) struct Direct {
    database: Database,
    work: Work,
}

impl Task for Direct {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        match answers.map_err(refusal)?.pop() {
            None if let Some(reply) = self.work.reply_if_flushed(cx) => Ok(Next::Done(reply)),
            None => Ok(Next::Run(self.database.clone(), self.work.commands())),
            Some(Answer::Run(None)) => Ok(Next::Become(general_task(std::mem::take(&mut self.work)))),
            Some(Answer::Run(Some(reply))) => Ok(Next::Done(reply)),
            Some(Answer::Data(_) | Answer::Page(_) | Answer::Flushed(_)) => Err(UNEXPECTED),
        }
    }
}

impl Direct {
    /// Creates the task for these commands. If they use several databases, the attempt at a single leader is skipped,
    /// since a batch covers only one database.
    pub(super) fn task(work: Work) -> Box<dyn Task> {
        match work.only_database().cloned() {
            Some(database) => Box::new(Self { database, work }),
            None => general_task(work),
        }
    }
}
