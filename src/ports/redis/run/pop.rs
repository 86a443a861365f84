//! The task for a blocking pop that is in no run. It is repeated until it finds an element, so it reads first.
//!
//! It looks which key is the first that exists, and sends the pop to its leader, guarded by the absence of the keys
//! before it. So it reads no list, and does not conflict with the producers of a busy one. If another client comes
//! first, it answers nil.

use super::ask::{Answer, Ask, Ran};
use super::errors::{REPLY_LOST, UNEXPECTED, needs_strong, refusal};
use super::io::Database;
use super::multi::Multi;
use super::task::{Answers, Next, Scene, Task};
use super::work::{Work, only_key};
use gtstore_cluster::values::batch::{Head, decode_replies};
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::commands::reply_too_large;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::table::{Flags, Keys};
use gtstore_protocol::types::Key;
use std::collections::BTreeSet;

#[derive(Debug)]
pub(super) struct Pop {
    database: Database,
    call: Call,
    /// Without repetitions.
    keys: Vec<Key>,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    New,
    Looking,
    Popping,
}

impl Task for Pop {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        let mut answers = answers.map_err(refusal)?;
        match self.stage {
            Stage::New if scene.local.is_eventual(&self.database) => Err(needs_strong(self.call.spec.name)),
            Stage::New => {
                self.stage = Stage::Looking;
                let look = |key| Ask::batch(&self.database, key, Head::default().look(false));
                Ok(Next::Ask(self.keys.iter().map(look).collect()))
            }
            Stage::Looking => self.pop(answers, scene),
            Stage::Popping => {
                let reply = match answers.pop().ok_or(UNEXPECTED)?.ran().map_err(refusal)? {
                    Ran::Replies(mut replies) => decode_replies(replies.pop().unwrap_or_default()).next(),
                    Ran::Unmet(_) => Some(Reply::NilArray),
                    Ran::OverShare | Ran::TooManyReplies => Some(reply_too_large()),
                };
                reply.map(Next::Done).ok_or(REPLY_LOST)
            }
        }
    }
}

impl Pop {
    /// Whether a command blocks, and has one key or else pops from the first of several.
    pub(super) fn takes(call: &Call) -> bool {
        call.spec.flags.has(Flags::BLOCKING)
            && call.spec.keys != Keys::Streams
            && (only_key(call).is_some() || !call.spec.flags.has(Flags::MOVES))
    }

    pub(super) fn new(database: Database, call: Call) -> Self {
        let mut known = BTreeSet::new();
        let keys = call.keys().filter(|&key| known.insert(key)).cloned().collect();
        Self { database, call, keys, stage: Stage::New }
    }

    fn pop(&mut self, looks: Vec<Answer>, scene: &Scene<'_>) -> Result<Next, Reply> {
        let mut batches = Vec::new();
        for (key, look) in self.keys.iter().zip(looks) {
            let seen = look.seen().map_err(refusal)?.ok_or(UNEXPECTED)?;
            if seen.stored.is_none() {
                batches.push((
                    &self.database,
                    key,
                    Head { guard: Some(seen.mark), ..Head::default() }.store(None),
                ));
                continue;
            }
            let mut pop = self.call.clone();
            match (self.keys.len(), self.call.spec.keys, self.call.keys().count()) {
                (1, ..) => {}
                (_, Keys::Counted { .. }, named) => {
                    drop(pop.args.splice(2..3 + named, ["1".into(), key.clone()]));
                }
                (_, _, named) => drop(pop.args.splice(1..=named, [key.clone()])),
            }
            if batches.is_empty() {
                return Ok(Next::Become(Box::new(Multi::new(Work::of(self.database.clone(), pop)))));
            }
            let head = Head { time: Some(scene.time()), ..Head::default() };
            batches.push((&self.database, key, head.run_all(&[pop], 1)));
            self.stage = Stage::Popping;
            return Ok(Next::Ask(vec![Ask::atomic(batches.into_iter(), scene).map_err(refusal)?]));
        }
        Ok(Next::Done(self.call.run(&mut scene.view(scene.time()))))
    }
}
