//! The task for an XREADGROUP on several streams that is in no run.
//!
//! Redis delivers nothing if one of the streams lacks the group, but each leader sees only its own. So this task first
//! reads whether one would fail, and then leaves the command to [`Multi`].

use super::across::Across;
use super::ask::{Ask, Ran};
use super::errors::{UNEXPECTED, needs_strong, refusal};
use super::io::Database;
use super::multi::Multi;
use super::task::{Answers, Next, Scene, Task};
use super::work::{Work, only_key};
use gtstore_cluster::values::batch::{Head, decode_replies};
use gtstore_cluster::values::call::{Access, Call};
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::table::Keys;

#[derive(Debug)]
pub(super) struct GroupRead {
    pub(super) database: Database,
    pub(super) call: Call,
}

impl Task for GroupRead {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        let answers = answers.map_err(refusal)?;
        if scene.local.is_eventual(&self.database) {
            return Err(needs_strong(self.call.spec.name));
        }
        let work = || Work::of(self.database.clone(), self.call.clone());
        if answers.is_empty() {
            let Some(probes) = self.call.probe().and_then(|probe| probe.by_stream()) else {
                return Ok(Next::Become(Box::new(Across::new(work()))));
            };
            let asks = probes
                .into_iter()
                .map(|(key, it)| Ask::batch(&self.database, &key, Head::default().run_all(&[it], 1)));
            return Ok(Next::Fetch(asks.collect()));
        }
        for answer in answers {
            let Ran::Replies(replies) = answer.ran().map_err(refusal)? else { return Err(UNEXPECTED) };
            if let Some(error) = replies.into_iter().flat_map(decode_replies).find(|it| it.fate().is_some()) {
                return Ok(Next::Done(error));
            }
        }
        Ok(Next::Become(Box::new(Multi::new(work()))))
    }
}

impl GroupRead {
    pub(super) fn takes(call: &Call) -> bool {
        call.spec.keys == Keys::Streams
            && call.access() != Access::Read
            && call.keys().next().is_some()
            && only_key(call).is_none()
    }
}
