//! What differs for writes to strong keyspaces, which are safe to repeat, and what follows the refusal of a stamp.
//!
//! A strong key keeps a receipt of each recent write, and answers a repeat from it. The stamp tells the key whether
//! such a receipt could have been dropped already.

use super::Client;
use super::row::{Applied, Job, Phase, Row, RowId};
use crate::client::io::Output;
use crate::limits::{CLIENT_RETRIES_MAX, CLIENT_RETRY_WORTH_MS};
use crate::types::{Now, Stamp};
use crate::version::Context;
use crate::wire::client::{Payload, Rejection};

impl Client {
    /// Whether the call is a write to a strong keyspace, which is applied at most once however often it is sent.
    pub(super) fn is_strong_write(&self, row: &Row) -> bool {
        let Job::Write { terms, write, .. } = &row.job else { return false };
        let listed = || self.route.table()?.keyspace(&terms.keyspace);
        row.payload().is_some_and(Payload::needs_strong)
            || write.context.as_ref().and_then(Context::version).is_some()
            || self.strong.contains(&terms.keyspace)
            || listed().is_some_and(|(id, _)| id.is_strong())
    }

    /// Records that a reply has shown the call's keyspace to be eventual. A strong keyspace may have had the name
    /// before, and the retries that were safe for it are not safe any more.
    pub(super) fn note_eventual(&mut self, row: &Row) {
        let named = row
            .terms()
            .filter(|terms| !terms.keyspace.is_empty() && !row.payload().is_some_and(Payload::needs_strong));
        if let Some(terms) = named {
            self.strong.remove(&terms.keyspace);
            self.route.forget_strong(&terms.keyspace);
        }
    }

    /// Whether the call is a write to a strong keyspace that may have been applied. Such a write is applied at most
    /// once, and a repeat returns its result. The client therefore repeats it until its deadline, instead of reporting
    /// an unknown outcome.
    pub(super) fn is_in_doubt(&self, row: &Row) -> bool {
        matches!(row.job, Job::Write { applied: Applied::Maybe, .. }) && self.is_strong_write(row)
    }

    /// Whether the call is a write to a keyspace that may or may not be strong, and has enough time left to find out
    /// and be repeated.
    pub(super) fn is_worth_classifying(&self, now: Now, row: &Row) -> bool {
        let Job::Write { terms, .. } = &row.job else { return false };
        !terms.keyspace.is_empty()
            && self.route.table().is_none_or(|table| table.keyspace(&terms.keyspace).is_none())
            && row.deadline.ms_left(now.mono) >= CLIENT_RETRY_WORTH_MS
    }

    /// Runs when a request for the routing table has ended. Of the writes with an unknown outcome that waited for it,
    /// repeats those whose keyspace is strong, and fails the others.
    pub(super) fn classify_waiting(&mut self, now: Now, out: &mut Vec<Output>) {
        for id in self.rows_where(|row| row.phase == Phase::Classifying) {
            let Some(row) = self.take(id) else { continue };
            if self.is_in_doubt(&row) {
                self.repeat_later(now, id, row);
            } else {
                self.finish(now, &row, Err(row.error()), out);
            }
        }
    }

    /// Repeats a write that may already have been applied, after a pause.
    pub(super) fn repeat_later(&mut self, now: Now, id: RowId, mut row: Row) {
        row.count_attempt();
        row.wake = now.mono.after_ms(self.jitter.delay_ms(row.retries)).min(row.deadline);
        row.retries = row.retries.saturating_add(1);
        row.phase = Phase::Resting;
        self.park(id, row);
    }

    /// Records the cluster's time, which a node has sent when it refused this call's timestamp as too far off.
    pub(super) fn learn_time(&mut self, now: Now, row: &Row, time: Stamp) {
        if let Some(terms) = row.terms() {
            self.corrections.note_refusal(
                &terms.keyspace,
                time.wall(),
                Now { mono: self.time.to_true(now.mono), ..now },
            );
        }
    }

    /// Sends a write again under a new id and stamp. The caller must be sure that no attempt of it was applied.
    pub(super) fn restamp(&mut self, now: Now, id: RowId, mut row: Row, out: &mut Vec<Output>) {
        if let Job::Write { write, applied, .. } = &mut row.job {
            if !std::mem::take(&mut row.shares_name) {
                self.names.free(write.op);
            }
            *applied = Applied::Unsent;
        }
        row.restamps += 1;
        self.place(now, id, row, out);
    }
}

impl Row {
    /// Whether [`Client::restamp`] can overcome this refusal.
    pub(super) fn needs_restamp(&self, reason: Rejection) -> bool {
        reason == Rejection::WrongClock
            && matches!(self.job, Job::Write { applied: Applied::No, .. })
            && self.restamps < CLIENT_RETRIES_MAX
    }

    /// Whether a stamp was refused that must stay, because an earlier attempt with it may have been applied. The write
    /// is then repeated until its deadline, by which the cluster's time may have reached the stamp.
    pub(super) fn awaits_its_stamp(&self, reason: Rejection) -> bool {
        reason == Rejection::WrongClock && matches!(self.job, Job::Write { applied: Applied::Maybe, .. })
    }
}

/// Whether this refusal of one attempt proves that no earlier attempt of the write was applied either. A strong key
/// remembers recent writes, and would have answered a repeat with the earlier result. An eventual keyspace never
/// applies a command.
pub(super) fn settles_all_attempts(reason: Rejection) -> bool {
    matches!(reason, Rejection::Changed | Rejection::Held | Rejection::NotStrong)
}
