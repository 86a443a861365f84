//! Answers a batch of nothing but GETs from borrowed values. [`Batch::run`] gives the same replies, but needs a copy of
//! each key's register.

use super::Verb;
use super::decode::{Batch, BatchKey, What};
use super::progress::Collector;
use crate::limits::REDIS_RUNS_BYTES;
use crate::reply::Reply;
use crate::single_key::Setting;
use crate::single_key::replies::{encode, encode_bulk};
use bytes::Bytes;

/// The replies to a batch of GETs, which are added in the order of [`Batch::gets`].
#[derive(Debug)]
pub struct GetReplies<'a> {
    replies: Collector,
    count: usize,
    /// The numbers of replies at which the runs end that are not complete yet.
    run_ends: &'a [usize],
}

impl Batch {
    /// The key of each command, if all are GETs.
    #[must_use]
    pub fn gets(&self) -> Option<impl ExactSizeIterator<Item = &BatchKey>> {
        let are_gets = self.steps.iter().all(|step| matches!(step.what, What::Quick(Verb::Get)));
        are_gets.then(|| self.mentions.iter().map(|mention| &self.keys[mention.place]))
    }
}

impl<'a> GetReplies<'a> {
    #[must_use]
    pub fn new(batch: &'a Batch, setting: Setting) -> Self {
        let mut replies =
            Self { replies: Collector::new(batch, setting), count: 0, run_ends: &batch.run_ends };
        replies.end_runs();
        replies
    }

    /// Adds the next GET's string, or `None` for a missing key. Returns false if the replies are too large for a batch.
    #[inline]
    pub fn add(&mut self, value: Option<&[u8]>) -> bool {
        if let (0, Some(value), Some(count)) = (self.count, value, self.run_ends.last()) {
            // The other values are probably of the same length, and growing would copy the replies.
            self.replies.out().reserve((count * (value.len() + 8)).min(REDIS_RUNS_BYTES));
        }
        let fits = match value {
            Some(value) => encode_bulk(value, self.replies.out(), REDIS_RUNS_BYTES),
            None => encode(&Reply::Nil, self.replies.out(), REDIS_RUNS_BYTES),
        };
        self.replies.add(false);
        self.count += 1;
        self.end_runs();
        fits
    }

    /// The encoded replies, for [`decode_progress`](super::decode_progress).
    #[must_use]
    pub fn finish(self) -> Bytes {
        self.replies.finish().all
    }

    #[inline]
    fn end_runs(&mut self) {
        while let Some((&end, later)) = self.run_ends.split_first()
            && end == self.count
        {
            self.replies.end_run(false);
            self.run_ends = later;
        }
    }
}
