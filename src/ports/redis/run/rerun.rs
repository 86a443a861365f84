//! The task for commands that have left their run, and that only a run can carry out: they combine keys of one group,
//! and read or change more than a transaction holds.
//!
//! It repeats the run while a key is locked or moving, or the time is not known. A limit's error is final.

use super::ask::Answer;
use super::batches::is_one_run;
use super::errors::{NO_TIME, UNEXPECTED, UNUSABLE, refusal};
use super::io::Database;
use super::task::{Answers, Next, Scene, Task};
use super::work::Work;
use crate::limits::REDIS_PAUSE_MS;
use gtstore_cluster::values::reply::{Fate, Reply};
use gtstore_protocol::limits::REDIS_RETRY_MS;

#[derive(Debug)]
pub(super) struct Rerun {
    database: Database,
    work: Work,
}

impl Task for Rerun {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        match answers.map_err(refusal)?.pop() {
            None => Ok(Next::LastRun(self.database.clone(), self.work.commands())),
            Some(Answer::Run(Some(error))) if error.fate() == Some(Fate::Refused) => {
                Err(self.work.discarded(error))
            }
            Some(Answer::Run(Some(reply))) => Ok(Next::Done(reply)),
            Some(Answer::Run(None)) if scene.age_ms < REDIS_RETRY_MS => Ok(Next::Pause(REDIS_PAUSE_MS.1)),
            Some(Answer::Run(None)) => Err(if scene.local.time.is_some() { UNUSABLE } else { NO_TIME }),
            Some(Answer::Data(_) | Answer::Page(_) | Answer::Flushed(_)) => Err(UNEXPECTED),
        }
    }
}

impl Rerun {
    pub(super) fn new(database: Database, work: Work) -> Self {
        Self { database, work }
    }

    /// The database of some work, if that can be a run.
    pub(super) fn database_of(work: &Work, scene: &Scene<'_>) -> Option<Database> {
        let database = work.only_database().filter(|_| !work.reaches());
        database.filter(|database| is_one_run(database, &work.commands(), &scene.local)).cloned()
    }
}
