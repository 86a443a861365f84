//! The task for commands that can be split by key: each key's leader runs its batch, and a transaction joins them.
//!
//! Nothing is read first, so there are no conflicts but those with WATCH. One key needs no transaction. MGET, MSET,
//! DEL, EXISTS and reads of streams are split into one command for each key. If they are too large for a transaction,
//! those run separately.
//!
//! Each key has a share of a transaction's work and replies. An MGET that passes one reads its keys separately, to
//! learn their sizes, and then again together with shares that fit.

use super::across::Across;
use super::ask::{Ask, Ran};
use super::errors::{CONTENDED, REPLY_LOST, needs_strong, partly_done, refusal};
use super::eventual::Eventual;
use super::task::{Answers, Next, Scene, Task};
use super::work::{Form, Name, Work, only_key};
use bytes::Bytes;
use gtstore_cluster::values::batch::{Head, Mark, decode_replies, sharers};
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::table::{Flags, Keys};
use gtstore_protocol::limits::{REDIS_RETRY_MS, REDIS_TRIAL_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::client::Rejection;
use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct Multi {
    work: Work,
    stage: Stage,
    /// The bytes of each batch's replies, once they were measured.
    reply_bytes: Vec<usize>,
}

/// How the batches are sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Way {
    Together,
    Apart,
    /// Apart, to measure their replies. They only read.
    Measuring,
}

#[derive(Debug)]
enum Stage {
    New,
    /// The batches are in flight. Each command has a route: the batch of each of its pieces.
    Sent {
        routes: Vec<Vec<usize>>,
        way: Way,
    },
}

/// What is done with one key.
#[derive(Debug)]
struct Part {
    name: Name,
    guard: Option<Mark>,
    calls: Vec<Call>,
}

impl Task for Multi {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        let Stage::Sent { routes, way } = &self.stage else {
            return answers.map_err(refusal).and_then(|_| self.begin(Way::Together, scene));
        };
        let failed = if *way == Way::Together || !self.work.writes() { refusal } else { partly_done };
        let mut batches = Vec::new();
        for answer in answers.map_err(failed)? {
            match (answer.ran().map_err(failed)?, self.work.form) {
                (Ran::Replies(replies), _) => batches.extend(replies),
                (Ran::Unmet(_), _) => return Ok(Next::Done(Reply::NilArray)),
                (Ran::OverShare | Ran::TooManyReplies, Form::Exec) => return Ok(self.read_first()),
                (Ran::OverShare, Form::Single) if scene.age_ms >= REDIS_RETRY_MS => return Err(CONTENDED),
                (Ran::OverShare, Form::Single) if !self.work.writes() => {
                    return self.begin(Way::Measuring, scene);
                }
                (Ran::OverShare | Ran::TooManyReplies, Form::Single) => return self.begin(Way::Apart, scene),
            }
        }
        if *way == Way::Measuring && batches.iter().map(Bytes::len).sum::<usize>() <= VALUE_BYTES_MAX {
            self.reply_bytes = batches.iter().map(Bytes::len).collect();
            return self.begin(Way::Together, scene);
        }
        let mut batches: Vec<_> = batches.into_iter().map(decode_replies).collect();
        let mut replies = Vec::with_capacity(routes.len());
        for ((_, call), route) in self.work.calls.iter().zip(routes) {
            let pieces = route.iter().map(|&at| batches.get_mut(at)?.next());
            let joined = pieces
                .collect::<Option<Vec<_>>>()
                .ok_or(REPLY_LOST)?
                .into_iter()
                .reduce(|first, second| join(call, first, second));
            replies.push(joined.unwrap_or_else(|| call.run(&mut scene.view(scene.time()))));
        }
        Ok(Next::Done(self.work.reply(replies.into_iter()).0))
    }
}

impl Multi {
    pub(super) fn new(work: Work) -> Self {
        Self { work, stage: Stage::New, reply_bytes: Vec::new() }
    }

    /// Sends the batches.
    fn begin(&mut self, way: Way, scene: &Scene<'_>) -> Result<Next, Reply> {
        if self.work.calls.iter().any(|(database, _)| scene.local.is_eventual(database)) {
            let only = self.work.calls.pop().filter(|_| self.work.form == Form::Single);
            let (database, call) = only.ok_or_else(|| needs_strong("multi"))?;
            return Ok(Next::Become(Box::new(Eventual::new(database, call, false))));
        }
        if self.work.is_flushed(scene) {
            return Ok(Next::Done(Reply::NilArray));
        }
        let Some((parts, routes)) = self.split(scene) else { return Ok(self.read_first()) };
        let together = if way == Way::Together { parts.len() } else { 1 };
        // All keys go by one time, and a commit must do what its trial did.
        let time = (together > 1).then(|| scene.time());
        if time.is_some()
            && let Some(pause) = self.work.await_time(scene)?
        {
            return Ok(pause);
        }
        let all_calls = parts.iter().map(|part| part.calls.len()).sum();
        let batches = parts.iter().enumerate().map(|(at, Part { name, guard, calls })| {
            let head = Head { time, seed: scene.seed.wrapping_add(at as u64), guard: *guard };
            // A measured batch gets room for four times its replies.
            let sharers = match self.reply_bytes.get(at) {
                Some(&bytes) => together.min(REDIS_TRIAL_BYTES_MAX / (4 * bytes.max(1))),
                None => sharers(calls.len(), all_calls, together),
            };
            (&name.0, &name.1, head.run_all(calls, sharers))
        });
        let next = if together > 1 {
            match Ask::atomic(batches, scene) {
                Ok(ask) => Next::Ask(vec![ask]),
                Err(Rejection::TransactionTooLarge) if self.work.form == Form::Single => {
                    return self.begin(Way::Apart, scene);
                }
                Err(reason) => return Err(refusal(reason)),
            }
        } else {
            Next::Fetch(batches.map(|(database, key, action)| Ask::batch(database, key, action)).collect())
        };
        self.stage = Stage::Sent { routes, way };
        Ok(next)
    }

    /// The part of each key and the route of each command; none if a command combines keys.
    fn split(&self, scene: &Scene<'_>) -> Option<(Vec<Part>, Vec<Vec<usize>>)> {
        let guarded = |(name, mark)| Part { name, guard: Some(mark), calls: Vec::new() };
        let mut parts: Vec<Part> = self.work.guards().into_iter().map(guarded).collect();
        let mut places: BTreeMap<Name, usize> = parts.iter().map(|part| part.name.clone()).zip(0..).collect();
        let mut routes = Vec::with_capacity(self.work.calls.len());
        for (database, call) in &self.work.calls {
            let route = pieces(call, scene.string_bytes_max(database))?.into_iter().map(|(key, piece)| {
                let at = *places.entry((database.clone(), key)).or_insert_with_key(|name| {
                    parts.push(Part { name: name.clone(), guard: None, calls: Vec::new() });
                    parts.len() - 1
                });
                parts[at].calls.push(piece);
                at
            });
            routes.push(route.collect());
        }
        Some((parts, routes))
    }

    fn read_first(&mut self) -> Next {
        Next::Become(Box::new(Across::new(std::mem::take(&mut self.work))))
    }
}

/// A command as commands on one key each; none if it cannot be split. An MSET that will fail must do so as a whole.
fn pieces(call: &Call, value_bytes_max: usize) -> Option<Vec<(Key, Call)>> {
    if let Some(key) = only_key(call) {
        return Some(vec![(key.clone(), call.clone())]);
    }
    let (name, rest) = call.args.split_first()?;
    let width = match call.spec.keys {
        _ if call.keys().next().is_none() => return Some(Vec::new()),
        Keys::Streams => return call.by_stream(),
        _ if !call.spec.flags.has(Flags::SPLITS) => return None,
        Keys::Range { step: 1, .. } => 1,
        _ if rest.len() % 2 == 0 && rest.iter().all(|word| word.len() <= value_bytes_max) => 2,
        _ => return None,
    };
    let piece =
        |words: &[Key]| Call { spec: call.spec, args: [name].into_iter().chain(words).cloned().collect() };
    Some(rest.chunks(width).map(|words| (words[0].clone(), piece(words))).collect())
}

/// Joins the replies to two pieces of a command.
fn join(call: &Call, first: Reply, second: Reply) -> Reply {
    match (first, second) {
        (Reply::Keyed(mut first), Reply::Keyed(second)) => {
            first.extend(second);
            Reply::Keyed(first)
        }
        (entries @ Reply::Keyed(_), Reply::NilArray) => entries,
        // The error of one stream must not hide the entries that another has delivered.
        (entries @ Reply::Keyed(_), _) | (_, entries @ Reply::Keyed(_))
            if call.spec.flags.has(Flags::WRITE) =>
        {
            entries
        }
        (Reply::Integer(first), Reply::Integer(second)) => Reply::Integer(first.saturating_add(second)),
        (Reply::Array(mut first), Reply::Array(second)) => {
            first.extend(second);
            Reply::Array(first)
        }
        (error @ Reply::Error(_), _) => error,
        (_, second) => second,
    }
}
