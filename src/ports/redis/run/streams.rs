//! The tasks for an XREADGROUP on several streams, if no single leader can execute it.
//!
//! Redis delivers nothing if one of the streams lacks the group, but each leader sees only its own. So [`GroupRead`]
//! first reads whether one would fail, and then leaves the command to [`Multi`]. If the replies are too large for a
//! transaction, [`StreamByStream`] goes on.

use super::across::Across;
use super::ask::{Answer, Ask, Ran};
use super::errors::{REPLY_LOST, UNEXPECTED, needs_strong, refusal};
use super::io::Database;
use super::multi::Multi;
use super::task::{Answers, Next, Task, TaskContext};
use super::work::{Work, only_key};
use gtstore_protocol::limits::REDIS_REPLY_BYTES_MAX;
use gtstore_protocol::types::Key;
use gtstore_values::call::{Access, Call};
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::single_key::{Head, decode_replies};
use gtstore_values::table::Keys;

#[derive(Debug)]
pub(super) struct GroupRead {
    pub(super) database: Database,
    pub(super) call: Call,
}

impl Task for GroupRead {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        let answers = answers.map_err(refusal)?;
        if cx.local.is_eventual(&self.database) {
            return Err(needs_strong(self.call.spec.name));
        }
        let work = || Work::of(self.database.clone(), self.call.clone());
        if answers.is_empty() {
            let Some(probes) = self.call.probe().and_then(|probe| probe.by_stream()) else {
                return Ok(Next::Become(Box::new(Across::new(work()))));
            };
            let asks = probes
                .into_iter()
                .map(|(key, it)| Ask::single_key(&self.database, &key, Head::default().run_all(&[it], 1)));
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

/// Reads the streams one after the other. Entries that one stream has delivered reach the client even if a later stream
/// fails. If the outcome for that stream is unknown, the connection is closed behind them.
#[derive(Debug)]
pub(super) struct StreamByStream {
    database: Database,
    /// The command for each stream that has not been asked yet.
    unasked: std::vec::IntoIter<(Key, Call)>,
    delivered: Vec<(Reply, Reply)>,
    /// The bytes of memory of the delivered entries.
    bytes: usize,
}

impl Task for StreamByStream {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        let reply =
            answers.map_err(refusal).and_then(|mut answers| answers.pop().map(only_reply).transpose());
        self.bytes += reply.iter().flatten().map(Reply::weight).sum::<usize>();
        match reply {
            Ok(Some(Reply::Keyed(entries))) => self.delivered.extend(entries),
            Ok(Some(error @ Reply::Error(_))) | Err(error) => {
                // Reply with the earlier streams' entries, if there are any, since an error would lose them. If this
                // stream may have delivered entries too, also close the connection, so that the client does not assume
                // that the reply is complete.
                let end = if error.fate() == Some(Fate::Unknown) { Next::Last } else { Next::Done };
                return self.take_entries().map(end).ok_or(error);
            }
            Ok(Some(_) | None) => {}
        }
        Ok(match self.unasked.next().filter(|_| self.bytes < cx.cap(REDIS_REPLY_BYTES_MAX) / 2) {
            Some((key, call)) => {
                Next::Fetch(vec![Ask::single_key(&self.database, &key, Head::default().run_all(&[call], 1))])
            }
            None => Next::Done(self.take_entries().unwrap_or(Reply::NilArray)),
        })
    }

    fn has_taken(&self) -> bool {
        !self.delivered.is_empty()
    }
}

impl StreamByStream {
    /// The task for some work, if that is an XREADGROUP on several streams.
    pub(super) fn of(work: &Work) -> Option<Self> {
        let call = work.only_call().filter(|call| GroupRead::takes(call))?;
        let (database, unasked) = (work.only_database()?.clone(), call.by_stream()?.into_iter());
        Some(Self { database, unasked, delivered: Vec::new(), bytes: 0 })
    }

    /// The reply with the entries so far, if there are any. The other streams keep theirs for the next command.
    fn take_entries(&mut self) -> Option<Reply> {
        self.has_taken().then(|| Reply::Keyed(std::mem::take(&mut self.delivered)))
    }
}

/// The reply to a single-key action of one command.
fn only_reply(answer: Answer) -> Result<Reply, Reply> {
    match answer.ran().map_err(refusal)? {
        Ran::Replies(mut replies) => {
            decode_replies(replies.pop().unwrap_or_default()).next().ok_or(REPLY_LOST)
        }
        Ran::Unmet(_) | Ran::OverShare | Ran::TooManyReplies => Err(UNEXPECTED),
    }
}
