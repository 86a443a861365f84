//! The task for commands that only a single leader can execute. Their keys have the same owners, and they read or
//! change more than a transaction holds, or they list the keys of a database that is kept together.
//!
//! It retries while a key is locked or moving, a new leader is being repaired, or the cluster's time is not known.
//! Exceeding a limit is a final error.

use super::ask::Answer;
use super::batches::is_one_run;
use super::errors::{NO_TIME, UNEXPECTED, UNUSABLE, refusal};
use super::io::Database;
use super::task::{Answers, Next, Task, TaskContext};
use super::work::Work;
use crate::limits::REDIS_PAUSE_MS_MAX;
use gtstore_protocol::limits::REDIS_RETRY_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::SectorId;
use gtstore_values::commands::UNREPAIRED;
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::runs::Commands;

#[derive(Debug)]
pub(super) struct Rerun {
    database: Database,
    work: Work,
    /// Whether the leader is to begin with a long step.
    is_long: bool,
}

impl Task for Rerun {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        let obstacle = match answers.map_err(refusal)?.pop() {
            None | Some(Answer::Run(None)) if let Some(reply) = self.work.reply_if_flushed(cx) => {
                return Ok(Next::Done(reply));
            }
            None => return Ok(Next::LastRun(self.database.clone(), self.commands())),
            Some(Answer::Run(Some(error))) if error == Reply::fixed_error(UNREPAIRED) => {
                Fate::Transient.fixed_error(UNREPAIRED)
            }
            Some(Answer::Run(Some(error))) if error.fate() == Some(Fate::Refused) => {
                return Err(self.work.discarded(error));
            }
            Some(Answer::Run(Some(reply))) => return Ok(Next::Done(reply)),
            Some(Answer::Run(None)) if cx.local.time.is_some() => UNUSABLE,
            Some(Answer::Run(None)) => NO_TIME,
            Some(Answer::Data(_) | Answer::Page(_) | Answer::Flushed(_)) => return Err(UNEXPECTED),
        };
        if cx.age_ms < REDIS_RETRY_MS { Ok(Next::Pause(REDIS_PAUSE_MS_MAX)) } else { Err(obstacle) }
    }
}

impl Rerun {
    pub(super) fn new(database: Database, work: Work) -> Self {
        Self { database, work, is_long: false }
    }

    /// The task for a command that is known to need a long step. Its database must be [together](is_together).
    pub(super) fn long(database: Database, work: Work) -> Self {
        Self { database, work, is_long: true }
    }

    /// Whether the commands can be sent to one leader.
    pub(super) fn is_possible(&self, cx: &TaskContext<'_>) -> bool {
        is_one_run(&self.database, &self.commands(), &cx.local)
    }

    /// The database of these commands, if all of them can be sent to one leader together.
    pub(super) fn database_of(work: &Work, cx: &TaskContext<'_>) -> Option<Database> {
        let database = work.only_database().filter(|_| !work.reaches());
        database.filter(|database| is_one_run(database, &work.commands(), &cx.local)).cloned()
    }

    fn commands(&self) -> Box<Commands> {
        let mut commands = self.work.commands();
        commands.is_long = self.is_long;
        commands
    }
}

/// Whether one leader has all keys of a database, and runs any command on them as one step. That needs level 13, and
/// does not hold while the database's placement changes.
pub(super) fn is_together(database: &Database, cx: &TaskContext<'_>) -> bool {
    cx.local.table.zip(cx.local.keyspace_of(database)).is_some_and(|(table, id)| {
        let group_of = cx.local.node.groups_of(id);
        table.level >= Level::THIRTEEN
            && table.has_one_leader(id)
            && table.sector_ids().all(|sector| group_of(sector) == group_of(SectorId(0)))
    })
}

/// Whether the keys of a database are listed in a step at its leader, and nowhere else.
pub(super) fn lists_in_steps(database: &Database, cx: &TaskContext<'_>) -> bool {
    is_together(database, cx) && !cx.local.node.is_planted(Mutant::ListInPages)
}
