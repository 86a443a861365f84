//! Renews the watches of absent keys (`docs/design/redis.md`, "WATCH").
//!
//! The mark of an absent key says until when it was absent. A leader can check that only as long as it has kept all
//! later tombstones. So this node has the mark checked every few seconds, and replaces it by a later one if it holds.
//!
//! A session shares each such mark with the queue here, and ends the renewals by dropping its watch.

use super::Runner;
use super::ask::Ask;
use super::errors::refusal;
use super::io::{Database, JobId, Local, Watched};
use super::task::{Answers, Next, Task, TaskContext};
use crate::limits::REDIS_WATCH_RENEWAL_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, Key};
use gtstore_protocol::wire::local;
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{Head, Mark};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

/// The job of every renewal. It has no session, so its outcome is dropped.
pub(super) const JOB: JobId = JobId { conn: ConnId(local::CONN.0 - 3), number: 0 };
/// The number of a mark whose key has been written. It lies below every version, so EXEC fails.
const BROKEN: u64 = 0;

/// The absent keys of each WATCH, in the order in which they are due.
#[derive(Debug, Default)]
pub(super) struct Renewals(VecDeque<(Instant, Renewal)>);

/// The absent keys of one WATCH, and the task that renews their marks once.
#[derive(Clone, Debug)]
struct Renewal {
    database: Database,
    /// Each key with the number of its [`Mark::Absent`].
    keys: Vec<(Key, Weak<AtomicU64>)>,
}

impl Renewals {
    /// Begins to renew those keys of a WATCH that are absent.
    pub(super) fn add(&mut self, watched: &mut [Watched], local: &Local<'_>) {
        let share = |watched: &mut Watched| {
            let Mark::Absent(number) = watched.mark else { return None };
            Some((watched.key.clone(), Arc::downgrade(watched.renewed.insert(Arc::new(number.into())))))
        };
        let keys: Vec<_> = watched.iter_mut().filter_map(share).collect();
        if !keys.is_empty() && !local.node.is_planted(Mutant::KeepAbsentMark) {
            self.push(Renewal { database: watched[0].database.clone(), keys }, local.now.mono);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.0.front().map(|&(due, _)| due)
    }

    fn push(&mut self, renewal: Renewal, now: Instant) {
        // Most watches end at once, and need not stay until they are due.
        while self.0.pop_back_if(|(_, last)| !last.keys.iter().any(|key| is_live(&key.1))).is_some() {}
        self.0.push_back((now.after_ms(REDIS_WATCH_RENEWAL_MS), renewal));
    }
}

impl Runner {
    /// Starts the renewals that are due.
    pub(super) fn renew_watches(&mut self, now: Instant) {
        while let Some((_, mut renewal)) = self.renewals.0.pop_front_if(|(due, _)| *due <= now) {
            renewal.keys.retain(|(_, number)| is_live(number));
            if !renewal.keys.is_empty() {
                self.open_jobs += 1;
                self.spawn(JOB, Box::new(renewal.clone()), None);
                self.renewals.push(renewal, now);
            }
        }
    }
}

impl Task for Renewal {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        let answers = answers.map_err(refusal)?;
        if answers.is_empty() {
            // A request would create a database again that an operator has deleted.
            cx.settings(&self.database).ok_or(Reply::OK)?;
            let look = |(key, number): &(Key, Weak<AtomicU64>)| {
                let guard = number.upgrade().map(|number| Mark::Absent(number.load(Relaxed)));
                let guard = guard.filter(|_| !cx.local.node.is_planted(Mutant::RenewChangedMark));
                Ask::single_key(&self.database, key, Head { guard, ..Head::default() }.look())
            };
            return Ok(Next::Ask(self.keys.iter().map(look).collect()));
        }
        for ((_, number), answer) in self.keys.iter().zip(answers) {
            let Some(number) = number.upgrade() else { continue };
            match answer.seen().map_err(refusal)?.map(|seen| seen.mark) {
                Some(Mark::Absent(later)) => number.store(later, Relaxed),
                Some(Mark::Value { .. }) | None => number.store(BROKEN, Relaxed),
            }
        }
        Ok(Next::Done(Reply::OK))
    }
}

impl Watched {
    /// The mark that EXEC checks.
    pub(super) fn guard(&self) -> Mark {
        self.renewed.as_ref().map_or(self.mark, |number| Mark::Absent(number.load(Relaxed)))
    }
}

/// Whether a watch goes on, and its key has not been seen to change.
fn is_live(number: &Weak<AtomicU64>) -> bool {
    number.upgrade().is_some_and(|number| number.load(Relaxed) != BROKEN)
}
