//! The replies to a batch, and how far each of its runs has come: for the node that asked, and for a receipt.
//!
//! ```text
//! replies | each run's replies | row ... | bytes of the rows u32 |
//! row     | twice the number of a run's replies, plus 1 if it is barred | their bytes |
//! ```
//! A receipt has each run's replies up to its last write. After a retry the reads behind that are sent again.

use crate::limits::{REDIS_BATCH_RUNS_MAX, REDIS_RECEIPT_BYTES, REDIS_RECEIPT_BYTES_MAX};
use crate::values::batch::Replies;
use crate::values::batch::replies::{LOST, encode, put_number, take_number};
use crate::values::reply::Reply;
use bytes::Bytes;
use gtstore_protocol::mutant::{Mutant, Planted};

/// Most bytes of one run's row in a receipt's table.
const ROW_BYTES_MAX: usize = 5;

/// What became of a run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// Its commands that have run. The others have had no effect.
    pub count: usize,
    /// Their replies, for [`decode_replies`](crate::values::batch::decode_replies). If there are none
    /// because a limit has barred a MULTI or a command on several keys, it has that limit's error. If there
    /// are none and it is not barred, any bytes ask for the texts of the next command's scripts.
    pub replies: Bytes,
    /// The next command cannot run in a batch now. Otherwise the batch only had no room for it.
    pub is_barred: bool,
}

/// The replies of one version, and their table.
#[derive(Debug, Default)]
struct Sheet {
    replies: Vec<u8>,
    table: Vec<u8>,
    /// Where the present run begins in `replies`, and its number of replies.
    start: usize,
    count: usize,
}

/// Collects the replies of a batch, and says whether a receipt has room for another write.
#[derive(Debug)]
pub(super) struct Collector {
    all: Sheet,
    /// Empty unless the batch writes.
    kept: Sheet,
    writes: bool,
    /// Where the replies that are not kept begin in `all`.
    unkept: usize,
    /// Where the next reply begins in `all`.
    next: usize,
    kept_bytes_max: usize,
    /// The bytes up to which one run's reads are kept, so that it leaves room for the writes of others.
    share_bytes: usize,
    planted: Planted,
}

impl Sheet {
    fn end_run(&mut self, is_barred: bool) {
        put_number(2 * self.count as u64 + u64::from(is_barred), &mut self.table);
        put_number((self.replies.len() - self.start) as u64, &mut self.table);
        (self.start, self.count) = (self.replies.len(), 0);
    }

    fn finish(mut self) -> Bytes {
        self.replies.extend_from_slice(&self.table);
        self.replies.extend_from_slice(&(self.table.len() as u32).to_le_bytes());
        self.replies.into()
    }
}

impl Collector {
    pub(super) fn new(runs: usize, steps: usize, writes: bool, planted: Planted) -> Self {
        let sheet = |reply_bytes: usize| Sheet {
            replies: Vec::with_capacity(steps * reply_bytes + 3 * runs + 16),
            table: Vec::with_capacity(3 * runs),
            ..Sheet::default()
        };
        let (all, kept) = if writes { (sheet(4), sheet(4)) } else { (sheet(32), Sheet::default()) };
        let kept_bytes_max = REDIS_RECEIPT_BYTES_MAX - 4 - runs * ROW_BYTES_MAX;
        let share_bytes = (kept_bytes_max - REDIS_RECEIPT_BYTES) / runs.max(1);
        Self { all, kept, writes, unkept: 0, next: 0, kept_bytes_max, share_bytes, planted }
    }

    /// Where the next reply is encoded. It counts once it is [added](Self::add).
    #[inline]
    pub(super) fn out(&mut self) -> &mut Vec<u8> {
        &mut self.all.replies
    }

    #[inline]
    pub(super) fn bytes(&self) -> usize {
        self.next
    }

    /// Whether the receipt has room for the reply to a write, behind those to the reads that have come before it.
    #[inline]
    pub(super) fn can_keep_write(&self) -> bool {
        let read_bytes = self.next - self.unkept;
        self.kept.replies.len() + read_bytes + REDIS_RECEIPT_BYTES <= self.kept_bytes_max
            && (read_bytes == 0 || self.next - self.all.start <= self.share_bytes)
    }

    #[inline]
    pub(super) fn add(&mut self, is_write: bool) {
        let (start, end) = (self.next, self.all.replies.len());
        (self.next, self.all.count) = (end, self.all.count + 1);
        if !is_write || (self.all.count > 1 && self.planted.is(Mutant::ShortReceipt)) {
            return;
        }
        let fits = self.kept.replies.len() + end - self.unkept <= self.kept_bytes_max;
        match &self.all.replies[self.unkept..if fits { end } else { start }] {
            &[byte] => self.kept.replies.push(byte),
            bytes => self.kept.replies.extend_from_slice(bytes),
        }
        if !fits {
            self.kept.replies.push(LOST);
        }
        (self.unkept, self.kept.count) = (end, self.all.count);
    }

    /// Drops what was encoded and not added.
    pub(super) fn discard(&mut self) {
        self.all.replies.truncate(self.next);
    }

    /// Says why a run is barred, if that is at its first command.
    pub(super) fn explain(&mut self, error: &Reply) {
        if self.all.count == 0 {
            encode(error, &mut self.all.replies, usize::MAX);
            self.next = self.all.replies.len();
        }
    }

    pub(super) fn end_run(&mut self, is_barred: bool) {
        self.all.end_run(is_barred);
        if self.writes {
            self.kept.end_run(false);
        }
        self.unkept = self.next;
    }

    pub(super) fn finish(self) -> Replies {
        Replies { all: self.all.finish(), kept: if self.writes { self.kept.finish() } else { Bytes::new() } }
    }
}

/// What became of each run of a batch; none if the replies were not kept, or cannot be read.
#[must_use]
pub fn decode_progress(mut encoded: Bytes) -> Option<Vec<Progress>> {
    let (rest, table_bytes) = encoded.split_last_chunk()?;
    let table_bytes = usize::try_from(u32::from_le_bytes(*table_bytes)).ok()?;
    let mut table = encoded.slice(rest.len().checked_sub(table_bytes)?..rest.len());
    encoded.truncate(rest.len() - table_bytes);
    let mut runs = Vec::with_capacity((table_bytes / 2).min(REDIS_BATCH_RUNS_MAX));
    while !table.is_empty() {
        let mut number = || usize::try_from(take_number(&mut table)?).ok();
        let (counted, bytes) = (number()?, number().filter(|&bytes| bytes <= encoded.len())?);
        runs.push(Progress {
            count: counted / 2,
            replies: encoded.split_to(bytes),
            is_barred: counted % 2 == 1,
        });
    }
    Some(runs)
}
