//! What answers may take of the memory: values are let in while there is room for them, so that whatever was
//! begun can be answered.
//!
//! A read that finds no room is told to ask again. A write never is: what it has come to is small, and told
//! whatever others leave unread.

use super::http::Response;
use super::problem::{NO_ROOM, no_room};
use super::{Asker, Gateway, Output};
use crate::client::{Answer, Error, ErrorKind, Outcome, Reason};
use crate::limits::{HTTP_HEAD_BYTES_MAX, HTTP_VALUE_BYTES_MAX};
use crate::text::json_bytes_len_max;
use crate::types::Now;
use bytes::Bytes;

impl Gateway {
    /// So many bytes more may all connections hold: told before every step.
    pub fn make_room(&mut self, free_bytes: usize) {
        self.free_bytes = free_bytes;
    }

    /// Answers a request. Who has only read may be told to ask again instead, when there is no room for what
    /// was read. What a write has come to is always told: it takes little, beside values that were let in.
    pub(super) fn respond(&mut self, now: Now, asker: Asker, response: Response, out: &mut Vec<Output>) {
        self.value_bytes -= asker.value_bytes;
        let has_room = asker.head_only || self.has_room(0, response.body.len());
        let response = if asker.only_reads && !has_room { no_room() } else { response };
        *self.responses.entry(response.status).or_default() += 1;
        let mut response = response.with("Date", self.date(now));
        response.head_only |= asker.head_only;
        response.closes |= asker.closes;
        if !response.head_only {
            self.free_bytes = self.free_bytes.saturating_sub(response.body.len());
        }
        out.push(Output::Respond { conn: asker.conn, response });
    }

    /// Whether an answer that has so many bytes may have so many more. Small ones always have room.
    fn has_room(&self, held: usize, more: usize) -> bool {
        held + more <= HTTP_HEAD_BYTES_MAX || self.value_bytes + more <= self.free_bytes
    }

    /// Lets a read's outcome in if its values have room: in their own answer, and beside all others.
    pub(super) fn weigh(&mut self, asker: &mut Asker, outcome: Outcome) -> Outcome {
        let Ok(Answer::Found { values, context, .. }) = &outcome else { return outcome };
        if asker.value_bytes > HTTP_VALUE_BYTES_MAX {
            let what = "the values before this one fill the answer: ask for it again, with fewer others";
            return Err(Error::new(ErrorKind::Failed, what));
        }
        // Only a batch tells values as JSON that could not be told to ask again: see `respond`.
        let size = |value: &Bytes| if asker.only_reads { value.len() } else { json_bytes_len_max(value) };
        let values: usize = values.iter().map(|version| size(&version.value)).sum();
        // In hex. That of a few writers is small.
        let bytes = values + context.vector.entries().len().saturating_sub(16) * 32;
        if !self.has_room(asker.value_bytes, bytes) {
            return Err(Error { reason: Some(Reason::Overloaded), ..Error::new(ErrorKind::Failed, NO_ROOM) });
        }
        asker.value_bytes += bytes;
        self.value_bytes += bytes;
        outcome
    }
}
