//! The task for commands that only a single leader can execute, after a first attempt there has failed. They combine
//! keys with the same owners, and read or change more than a transaction holds.
//!
//! It retries while a key is locked or moving, or the cluster's time is not known. Exceeding a limit is a final error.

use super::ask::Answer;
use super::batches::is_one_run;
use super::errors::{NO_TIME, UNEXPECTED, UNUSABLE, refusal};
use super::io::Database;
use super::task::{Answers, Next, Task, TaskContext};
use super::work::Work;
use crate::limits::REDIS_PAUSE_MS_MAX;
use gtstore_protocol::limits::REDIS_RETRY_MS;
use gtstore_values::reply::{Fate, Reply};

#[derive(Debug)]
pub(super) struct Rerun {
    database: Database,
    work: Work,
}

impl Task for Rerun {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        match answers.map_err(refusal)?.pop() {
            None => Ok(Next::LastRun(self.database.clone(), self.work.commands())),
            Some(Answer::Run(Some(error))) if error.fate() == Some(Fate::Refused) => {
                Err(self.work.discarded(error))
            }
            Some(Answer::Run(Some(reply))) => Ok(Next::Done(reply)),
            Some(Answer::Run(None)) if cx.age_ms < REDIS_RETRY_MS => Ok(Next::Pause(REDIS_PAUSE_MS_MAX)),
            Some(Answer::Run(None)) => Err(if cx.local.time.is_some() { UNUSABLE } else { NO_TIME }),
            Some(Answer::Data(_) | Answer::Page(_) | Answer::Flushed(_)) => Err(UNEXPECTED),
        }
    }
}

impl Rerun {
    pub(super) fn new(database: Database, work: Work) -> Self {
        Self { database, work }
    }

    /// The database of these commands, if all of them can be sent to one leader together.
    pub(super) fn database_of(work: &Work, cx: &TaskContext<'_>) -> Option<Database> {
        let database = work.only_database().filter(|_| !work.reaches());
        database.filter(|database| is_one_run(database, &work.commands(), &cx.local)).cloned()
    }
}
