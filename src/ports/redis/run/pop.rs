//! The task for one attempt at a blocking pop. It answers nil if it has taken nothing.
//!
//! ```text
//! a run --it can be none--> without a turn: a run on the first key alone
//!             '-----------> with a turn: look at each key --> pop at the first that exists
//! ```
//! Only a run leaves elements to earlier waiters, so the other ways need a turn. The pop there is guarded by the
//! absence of the keys before it. So it reads no list, and does not conflict with the producers of a busy one.

use super::ask::{Answer, Ask, Ran};
use super::direct::Direct;
use super::errors::{REPLY_LOST, UNEXPECTED, needs_strong, refusal};
use super::io::{Database, Waiter};
use super::shift::Shift;
use super::task::{Answers, Next, Scene, Task};
use super::work::{Work, only_key};
use gtstore_cluster::values::batch::{Head, decode_replies};
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::commands::reply_too_large;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::runs::Commands;
use gtstore_cluster::values::table::Keys;
use gtstore_protocol::limits::REDIS_RETRY_MS;
use gtstore_protocol::types::Key;
use std::collections::BTreeSet;

#[derive(Debug)]
pub(super) struct Pop {
    database: Database,
    call: Call,
    waiter: Waiter,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    New,
    Running,
    RunningOnFirst,
    /// At these keys, which do not repeat.
    Looking(Vec<Key>),
    Popping,
}

impl Task for Pop {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        let mut answers = answers.map_err(refusal)?;
        match std::mem::replace(&mut self.stage, Stage::Popping) {
            Stage::New => Ok(self.run(&self.call.clone(), Stage::Running)),
            stage @ (Stage::Running | Stage::RunningOnFirst) => match answers.pop() {
                Some(Answer::Run(Some(reply))) => Ok(Next::Done(reply)),
                Some(Answer::Run(None)) if matches!(stage, Stage::Running) => self.leave_run(scene),
                Some(Answer::Run(None)) => Ok(Next::Done(Reply::NilArray)),
                Some(Answer::Data(_) | Answer::Page(_) | Answer::Flushed(_)) | None => Err(UNEXPECTED),
            },
            Stage::Looking(keys) => self.pop(&keys, answers, scene),
            Stage::Popping => {
                let reply = match answers.pop().ok_or(UNEXPECTED)?.ran().map_err(refusal)? {
                    Ran::Replies(mut replies) => decode_replies(replies.pop().unwrap_or_default()).next(),
                    Ran::Unmet(_) if scene.age_ms < REDIS_RETRY_MS => return Ok(self.look()),
                    Ran::Unmet(_) => Some(Reply::NilArray),
                    Ran::OverShare | Ran::TooManyReplies => Some(reply_too_large()),
                };
                reply.map(Next::Done).ok_or(REPLY_LOST)
            }
        }
    }
}

impl Pop {
    pub(super) fn new(database: Database, call: Call, waiter: Waiter) -> Self {
        Self { database, call, waiter, stage: Stage::New }
    }

    fn run(&mut self, call: &Call, stage: Stage) -> Next {
        let mut commands = Box::<Commands>::default();
        commands.push_pop(self.waiter.id, call);
        self.stage = stage;
        Next::Run(self.database.clone(), commands)
    }

    /// Goes on although its keys span groups, or one of them cannot be used in a run.
    fn leave_run(&mut self, scene: &Scene<'_>) -> Result<Next, Reply> {
        let (database, call) = (self.database.clone(), self.call.clone());
        check(&database, &call, scene)?;
        Ok(match (self.waiter.has_turn, only_key(&call).is_some(), Shift::takes(&call)) {
            (true, true, _) => Next::Become(Direct::task(Work::of(database, call))),
            (true, false, true) => Next::Become(Box::new(Shift::new(database, call))),
            (true, false, false) => self.look(),
            (false, false, false) if let Some(first) = call.keys().next() => {
                self.run(&narrowed(&call, first), Stage::RunningOnFirst)
            }
            (false, ..) => Next::Done(Reply::NilArray),
        })
    }

    fn look(&mut self) -> Next {
        let mut known = BTreeSet::new();
        let keys: Vec<Key> = self.call.keys().filter(|&key| known.insert(key)).cloned().collect();
        let looks = keys.iter().map(|key| Ask::batch(&self.database, key, Head::default().look())).collect();
        self.stage = Stage::Looking(keys);
        Next::Ask(looks)
    }

    fn pop(&self, keys: &[Key], looks: Vec<Answer>, scene: &Scene<'_>) -> Result<Next, Reply> {
        let mut batches = Vec::new();
        for (key, look) in keys.iter().zip(looks) {
            let seen = look.seen().map_err(refusal)?.ok_or(UNEXPECTED)?;
            if seen.stored.is_none() {
                batches.push((
                    &self.database,
                    key,
                    Head { guard: Some(seen.mark), ..Head::default() }.check(),
                ));
                continue;
            }
            let pop = narrowed(&self.call, key);
            if batches.is_empty() {
                return Ok(Next::Become(Direct::task(Work::of(self.database.clone(), pop))));
            }
            let head = Head { time: Some(scene.time()), ..Head::default() };
            batches.push((&self.database, key, head.run_all(&[pop], 1)));
            return Ok(Next::Ask(vec![Ask::atomic(batches.into_iter(), scene).map_err(refusal)?]));
        }
        Ok(Next::Done(Reply::NilArray))
    }
}

/// Refuses a blocking pop that is malformed, or whose keyspace is eventual.
pub(super) fn check(database: &Database, call: &Call, scene: &Scene<'_>) -> Result<(), Reply> {
    if scene.local.is_eventual(database) {
        return Err(needs_strong(call.spec.name));
    }
    Some(call.run(&mut scene.view(scene.time()))).filter(|reply| reply.fate().is_some()).map_or(Ok(()), Err)
}

/// A pop from the first of several keys, as one from this key alone.
fn narrowed(call: &Call, key: &Key) -> Call {
    let (mut pop, named) = (call.clone(), call.keys().count());
    if matches!(call.spec.keys, Keys::Counted { .. }) {
        pop.args.splice(2..3 + named, ["1".into(), key.clone()]);
    } else {
        pop.args.splice(1..=named, [key.clone()]);
    }
    pop
}
