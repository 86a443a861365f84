//! The task for commands that can be split by key: each key's leader executes the commands for that key (a
//! single-key action), and a transaction makes them atomic.
//!
//! Nothing is read first, so there are no conflicts but those with WATCH. One key needs no transaction. MGET, MSET,
//! DEL, EXISTS and reads of streams are split into one command for each key. If they are too large for a transaction,
//! they run as a long step in a database that is kept together, and otherwise separately.
//!
//! Each key has a share of a transaction's work and replies. An MGET that exceeds a share reads its keys separately, to
//! learn their sizes, and then again together with shares that fit.

use super::across::Across;
use super::ask::{Ask, KeyCommands, Ran};
use super::errors::{CONTENDED, REPLY_LOST, needs_strong, partly_done, refusal};
use super::eventual::Eventual;
use super::io::DatabaseCall;
use super::rerun::{Rerun, is_together};
use super::streams::StreamByStream;
use super::task::{Answers, Next, Task, TaskContext};
use super::work::{Form, Name, Work, only_key};
use bytes::Bytes;
use gtstore_protocol::limits::{REDIS_RETRY_MS, REDIS_TRIAL_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::client::Rejection;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{Head, Mark, decode_replies, sharers};
use gtstore_values::table::{Flags, Keys};
use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct Multi {
    work: Work,
    stage: Stage,
    /// The size of the replies for each key in bytes, once a separate read has measured it.
    reply_bytes: Vec<usize>,
}

/// Whether the commands for the keys are sent in one transaction or separately.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Way {
    Together,
    Apart,
    /// Separately, only to measure the size of their replies. This is done only for reads.
    Measuring,
}

#[derive(Debug)]
enum Stage {
    New,
    /// The per-key commands are in flight. For each client command, `placements` has the indexes of the keys whose
    /// replies make up its reply.
    Sent {
        placements: Vec<Vec<usize>>,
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

/// The client's commands, split by key.
struct Split {
    parts: Vec<Part>,
    /// For each command, the index in `parts` of each of its pieces.
    placements: Vec<Vec<usize>>,
}

impl Task for Multi {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        let Stage::Sent { placements, way } = &self.stage else {
            return answers.map_err(refusal).and_then(|_| self.begin(Way::Together, cx));
        };
        let failed = if *way == Way::Together || !self.work.writes() { refusal } else { partly_done };
        let mut batches = Vec::new();
        for answer in answers.map_err(failed)? {
            match (answer.ran().map_err(failed)?, self.work.form) {
                (Ran::Replies(replies), _) => batches.extend(replies),
                (Ran::Unmet(_), _) => return Ok(Next::Done(Reply::NilArray)),
                (Ran::OverShare | Ran::TooManyReplies, Form::Exec) => return Ok(self.read_first()),
                (Ran::OverShare, Form::Single) if cx.age_ms >= REDIS_RETRY_MS => return Err(CONTENDED),
                (Ran::OverShare, Form::Single) if !self.work.writes() => {
                    return self.begin(Way::Measuring, cx);
                }
                (Ran::OverShare | Ran::TooManyReplies, Form::Single) => return self.begin(Way::Apart, cx),
            }
        }
        if *way == Way::Measuring && batches.iter().map(Bytes::len).sum::<usize>() <= VALUE_BYTES_MAX {
            self.reply_bytes = batches.iter().map(Bytes::len).collect();
            return self.begin(Way::Together, cx);
        }
        let mut batches: Vec<_> = batches.into_iter().map(decode_replies).collect();
        let mut replies = Vec::with_capacity(placements.len());
        for (DatabaseCall { call, .. }, placement) in self.work.calls.iter().zip(placements) {
            let pieces = placement.iter().map(|&at| batches.get_mut(at)?.next());
            let joined = pieces
                .collect::<Option<Vec<_>>>()
                .ok_or(REPLY_LOST)?
                .into_iter()
                .reduce(|first, second| join(call, first, second));
            replies.push(joined.unwrap_or_else(|| call.run(&mut cx.view(cx.time()))));
        }
        Ok(Next::Done(self.work.reply(replies.into_iter()).reply))
    }
}

impl Multi {
    pub(super) fn new(work: Work) -> Self {
        Self { work, stage: Stage::New, reply_bytes: Vec::new() }
    }

    /// Sends each key's commands.
    fn begin(&mut self, way: Way, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        // The commands of a MULTI share one request, so one of them takes about half as much as a key of an MGET.
        let keys = self.work.calls.iter().map(|it| it.call.keys().count()).sum::<usize>();
        let keys = keys.saturating_sub(self.work.calls.len() / 2);
        cx.check_memory(keys).map_err(|error| self.work.discarded(error))?;
        if self.work.calls.iter().any(|it| cx.local.is_eventual(&it.database)) {
            let only = self.work.calls.pop().filter(|_| self.work.form == Form::Single);
            let DatabaseCall { database, call } = only.ok_or_else(|| needs_strong("multi"))?;
            return Ok(Next::Become(Box::new(Eventual::new(database, call, false))));
        }
        if let Some(reply) = self.work.reply_if_flushed(cx) {
            return Ok(Next::Done(reply));
        }
        // A leader would refuse a key that is too long. So execute the commands at this node instead, on fetched copies
        // of the keys, where such a key reads as missing.
        if self.work.calls.iter().flat_map(|it| it.call.keys()).any(|key| key.len() > cx.key_bytes_max()) {
            return Ok(self.read_first());
        }
        if way == Way::Apart
            && let Some(next) = self.stay_whole(cx)
        {
            return Ok(next);
        }
        if way == Way::Apart
            && let Some(task) = StreamByStream::of(&self.work)
        {
            return Ok(Next::Become(Box::new(task)));
        }
        let Some(Split { parts, placements }) = self.split(cx) else { return Ok(self.read_first()) };
        let together = if way == Way::Together { parts.len() } else { 1 };
        // All keys of a transaction must be executed at the same time value, which must not change before the commit.
        let time = (together > 1).then(|| cx.time());
        if time.is_some()
            && let Some(pause) = self.work.await_time(cx)?
        {
            return Ok(pause);
        }
        let all_calls = parts.iter().map(|part| part.calls.len()).sum();
        let batches = parts.iter().enumerate().map(|(at, Part { name, guard, calls })| {
            let head = Head { time, seed: cx.seed.wrapping_add(at as u64), guard: *guard };
            // If a key's replies were measured, its share of the transaction's budget is four times their size.
            let sharers = match self.reply_bytes.get(at) {
                Some(&bytes) => together.min(REDIS_TRIAL_BYTES_MAX / (4 * bytes.max(1))),
                None => sharers(calls.len(), all_calls, together),
            };
            KeyCommands { database: &name.database, key: &name.key, action: head.run_all(calls, sharers) }
        });
        let next = if together > 1 {
            match Ask::atomic(batches, cx) {
                Ok(ask) => Next::Ask(vec![ask]),
                Err(Rejection::TransactionTooLarge) if self.work.form == Form::Single => {
                    return self.begin(Way::Apart, cx);
                }
                Err(reason) => return Err(refusal(reason)),
            }
        } else {
            Next::Fetch(batches.map(|it| Ask::single_key(it.database, it.key, it.action)).collect())
        };
        self.stage = Stage::Sent { placements, way };
        Ok(next)
    }

    /// How a command that is too large for a transaction goes on, unless its keys are to run separately.
    fn stay_whole(&mut self, cx: &TaskContext<'_>) -> Option<Next> {
        let database = self.work.only_database()?;
        if cx.settings(database).is_none() {
            self.stage = Stage::New;
            return Some(Next::Ask(vec![Ask::first_use(database)]));
        }
        if !is_together(database, cx) || cx.local.node.is_planted(Mutant::SplitLargeCommand) {
            return None;
        }
        let task = Rerun::long(database.clone(), self.work.clone());
        Some(if task.is_possible(cx) { Next::Become(Box::new(task)) } else { self.read_first() })
    }

    /// Splits the work by key; `None` if some command combines keys, and so cannot be split.
    fn split(&self, cx: &TaskContext<'_>) -> Option<Split> {
        let guarded = |(name, mark)| Part { name, guard: Some(mark), calls: Vec::new() };
        let mut parts: Vec<Part> = self.work.guards().into_iter().map(guarded).collect();
        let mut places: BTreeMap<Name, usize> = parts.iter().map(|part| part.name.clone()).zip(0..).collect();
        let mut placements = Vec::with_capacity(self.work.calls.len());
        for DatabaseCall { database, call } in &self.work.calls {
            let placement = pieces(call, cx.string_bytes_max(database))?.into_iter().map(|(key, piece)| {
                let at = *places.entry(Name { database: database.clone(), key }).or_insert_with_key(|name| {
                    parts.push(Part { name: name.clone(), guard: None, calls: Vec::new() });
                    parts.len() - 1
                });
                parts[at].calls.push(piece);
                at
            });
            placements.push(placement.collect());
        }
        Some(Split { parts, placements })
    }

    fn read_first(&mut self) -> Next {
        Next::Become(Box::new(Across::new(std::mem::take(&mut self.work))))
    }
}

/// Splits a command into commands on one key each; `None` if it cannot be split. An MSET that will fail is not split,
/// since it must fail as a whole.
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
    let piece = |words: &[Key]| Call {
        spec: call.spec,
        args: [name].into_iter().chain(words).cloned().collect(),
        loan: None,
    };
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
