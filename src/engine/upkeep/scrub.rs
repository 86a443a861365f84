//! The scrub: reads sealed segments slowly, to find corruption before a reader does.
//!
//! It tracks its position and pace. [`salvage`](super::salvage) handles the damage it finds.

use crate::limits::{RECORD_BYTES_MAX, SCAN_BYTES, SCRUB_EVERY_MS};
use crate::log::reads::Purpose;
use crate::log::scan::records_in;
use crate::{Engine, FileName, ReadFault, Stretch};
use bytes::Bytes;
use gtstore_protocol::types::Instant;

/// The scrub's progress.
#[derive(Debug, Default)]
pub(crate) struct Scrub {
    /// Log position of the next byte to verify.
    position: u64,
    /// The log position at which this round stops: the end of the log when it began. Without that bound, a round could
    /// follow a fast writer forever, and old segments would never be verified again.
    until: Option<u64>,
    /// The number of bytes to read next. It grows when a record is larger than the usual read.
    length: u32,
    /// When the next range is to be read; `None` until the scrub first runs.
    due: Option<Instant>,
    reading: bool,
    /// When this round began, and the bytes it has verified.
    began: Instant,
    round_bytes: u64,
}

impl Scrub {
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.due.filter(|_| !self.reading)
    }
}

impl Engine {
    /// Reads the next stretch when it is due.
    pub(crate) fn scrub_on(&mut self, now: Instant) {
        let rate = self.settings.scrub_bytes_per_second;
        if rate == 0 || self.scrub.reading {
            return;
        }
        let due = *self.scrub.due.get_or_insert_with(|| now.after_ms(SCAN_PAUSE_MS));
        if now < due {
            return;
        }
        let (position, until) = (self.scrub.position, *self.scrub.until.get_or_insert(self.log.end()));
        let next = self
            .segments
            .sealed(self.log.watermark())
            .find(|&(start, segment)| start < until && segment.end > position && !segment.damaged);
        let Some((start, _)) = next else {
            return self.end_round(now);
        };
        let from = position.max(start);
        self.scrub.position = from;
        self.scrub.reading = true;
        let length = self.scrub.length.clamp(SCAN_BYTES, RECORD_BYTES_MAX as u32 + SCAN_BYTES);
        self.scrub.due = Some(now.after_ms(u64::from(length) * 1000 / rate.max(1)));
        self.reads.scan(start, from, length, Purpose::Scrub);
    }

    /// Ends a round. The next starts no sooner than a day after this one started.
    fn end_round(&mut self, now: Instant) {
        if self.scrub.round_bytes > 0 {
            log::info!("scrub: {} bytes of the log are intact", self.scrub.round_bytes);
        }
        let next = self.scrub.began.after_ms(SCRUB_EVERY_MS).max(now.after_ms(SCAN_PAUSE_MS));
        self.scrub = Scrub { due: Some(next), began: next, ..Scrub::default() };
        self.segments.salvage_again();
    }

    /// Verifies a stretch that was read.
    pub(crate) fn scrub_with(&mut self, now: Instant, stretch: Stretch, result: Result<Bytes, ReadFault>) {
        self.scrub.reading = false;
        let Some(end) = self.segments.get(stretch.segment).map(|segment| segment.end) else {
            // The segment was compacted meanwhile.
            return;
        };
        let outcome = result.and_then(|bytes| records_in(stretch, end, &bytes, |_, _| {}));
        match outcome {
            Ok(next) => {
                // If no whole record fitted, read twice as much.
                self.scrub.length = if next > stretch.position { SCAN_BYTES } else { stretch.length * 2 };
                self.scrub.position = next;
                self.scrub.round_bytes += next - stretch.position;
            }
            // Retry after a pause instead of at the usual pace.
            Err(ReadFault::Busy | ReadFault::Failed) => self.scrub.due = Some(now.after_ms(SCAN_PAUSE_MS)),
            Err(fault @ (ReadFault::Missing | ReadFault::Damaged)) => {
                log::error!(
                    "scrub: {fault} in {} from log position {} on: what lies there is not served",
                    FileName::Segment(stretch.segment).to_text(),
                    stretch.position
                );
                self.note_damaged(stretch.segment);
                self.scrub.position = end;
            }
        }
    }
}

/// How long a scrub that has nothing to do waits before it looks again, in milliseconds.
const SCAN_PAUSE_MS: u64 = 10_000;
