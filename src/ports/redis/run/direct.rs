//! The task that tries a MULTI or a blocking command as a run, and otherwise leaves it to another task.
//!
//! A blocking command is repeated while it finds nothing. So it first reads whether a key exists, and a client that
//! waits causes no writes.

use super::ask::Answer;
use super::errors::{UNEXPECTED, refusal};
use super::general::general_task;
use super::io::Database;
use super::task::{Answers, Next, Scene, Task};
use super::work::Work;
use bytes::Bytes;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::runs::Commands;
use gtstore_cluster::values::table::Flags;

#[derive(Debug)]
pub(super) struct Direct {
    database: Database,
    work: Work,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    New,
    Looking,
    Running,
}

impl Task for Direct {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        match (self.stage, answers.map_err(refusal)?.pop(), self.work.only_call()) {
            (Stage::New, _, Some(call)) => {
                let sources =
                    call.keys().take(if call.spec.flags.has(Flags::MOVES) { 1 } else { usize::MAX });
                let words = [Bytes::from_static(b"exists")].into_iter().chain(sources.cloned());
                Ok(match Call::parse(words.collect()) {
                    Ok(look) => self.look(&look),
                    Err(_) => self.run(),
                })
            }
            (Stage::New, _, None) if self.work.is_flushed(scene) => Ok(Next::Done(Reply::NilArray)),
            (Stage::New, _, None) => Ok(self.run()),
            (_, Some(Answer::Run(None)), _) => Ok(Next::Become(general_task(std::mem::take(&mut self.work)))),
            (Stage::Looking, Some(Answer::Run(Some(Reply::Integer(0)))), Some(call)) => {
                Ok(Next::Done(call.run(&mut scene.view(scene.time()))))
            }
            (Stage::Looking, Some(Answer::Run(Some(Reply::Integer(_)))), _) => Ok(self.run()),
            (_, Some(Answer::Run(Some(reply))), _) => Ok(Next::Done(reply)),
            (_, Some(Answer::Data(_) | Answer::Page(_) | Answer::Flushed(_)) | None, _) => Err(UNEXPECTED),
        }
    }
}

impl Direct {
    /// The task for a MULTI, or for one command that blocks. A run has only one database.
    pub(super) fn task(work: Work) -> Box<dyn Task> {
        match work.only_database().cloned() {
            Some(database) => Box::new(Self { database, work, stage: Stage::New }),
            None => general_task(work),
        }
    }

    fn look(&mut self, look: &Call) -> Next {
        let mut commands = Box::<Commands>::default();
        commands.push(look);
        self.stage = Stage::Looking;
        Next::Run(self.database.clone(), commands)
    }

    fn run(&mut self) -> Next {
        self.stage = Stage::Running;
        Next::Run(self.database.clone(), self.work.commands())
    }
}
