//! The engine's requests to the disk, and the disk's replies. The shell or the simulator carries them out.

use super::log::record::SEGMENT_HEADER_BYTES;
use super::storage::{FileName, ReadFault, Storage, is_lost};
use bytes::Bytes;
use std::io;

/// The number of a disk request. A later one is never done before an earlier one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Ticket(pub u64);

/// The number of a read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ReadId(pub u64);

/// What the disk is asked to write. Carried out in order, by one thread.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskRequest {
    /// Append these records to the log.
    Append {
        /// The batch's number.
        ticket: Ticket,
        /// The segment they go to, by the log position at which it begins. When it is another
        /// than that of the append before, the earlier one is sealed: synced, never written again.
        segment: u64,
        /// Log position of the first byte.
        position: u64,
        /// Whole records.
        bytes: Bytes,
        /// Whether something waits for it to be synced.
        sync: bool,
    },
    /// Replace a small file whole: written beside it, synced, renamed over it, directory synced.
    /// Before a manifest or an identity, which say what the log has, everything written earlier is synced.
    Replace {
        /// The request's number.
        ticket: Ticket,
        /// Which file.
        file: FileName,
        /// Its new content.
        bytes: Bytes,
    },
    /// Remove files that nothing needs any more, once all before is synced.
    Remove {
        /// The request's number.
        ticket: Ticket,
        /// Which files; one that is not there is no error.
        files: Vec<FileName>,
    },
}

/// What the disk has done. Events come in ticket order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskEvent {
    /// Everything up to and including this ticket is written: it survives the process.
    Written(Ticket),
    /// Everything up to and including this ticket is synced: it survives the machine.
    Synced(Ticket),
    /// Nothing can be written at present: the disk is full. What was asked for waits, in order,
    /// and is tried again until there is room.
    Full,
    /// There is room again: what waited has begun to be written.
    Room,
    /// The bytes that are free for us on the disk. Told at first and when they have changed.
    Free(u64),
}

/// What is to be read from the disk. Carried out in any order, beside the writes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReadRequest {
    /// Bytes that a request waits for.
    Value(Stretch),
    /// Bytes for work in the background.
    Scan(Stretch),
    /// The same as they are on the disk, whatever is in memory: to find out whether they have rotted.
    Scrub(Stretch),
    /// Write the index file of a sealed segment, from what the segment holds.
    Index {
        /// The request's number.
        id: ReadId,
        /// The segment.
        segment: u64,
        /// The log position at which it ends.
        end: u64,
    },
}

/// Some bytes of a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stretch {
    /// The read's number.
    pub id: ReadId,
    /// The segment.
    pub segment: u64,
    /// The first byte, by its log position.
    pub position: u64,
    /// How many.
    pub length: u32,
}

impl Stretch {
    /// Its first byte, by the offset in the segment's file; none if that is no place in it.
    #[must_use]
    pub fn offset(&self) -> Option<u64> {
        self.position.checked_sub(self.segment)?.checked_add(SEGMENT_HEADER_BYTES as u64)
    }

    /// Reads it with what reads so many bytes of its segment from an offset on, or finds no such segment.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn read_with(
        &self,
        read_at: impl FnOnce(u64, usize) -> io::Result<Option<Bytes>>,
    ) -> Result<Bytes, ReadFault> {
        let offset = self.offset().ok_or(ReadFault::Failed)?;
        match read_at(offset, self.length as usize) {
            Ok(Some(bytes)) => Ok(bytes),
            Ok(None) => Err(ReadFault::Missing),
            Err(error) => {
                log::warn!("{} cannot be read: {error}", FileName::Segment(self.segment).to_text());
                Err(if is_lost(&error) { ReadFault::Damaged } else { ReadFault::Failed })
            }
        }
    }
}

/// What came of a [`ReadRequest`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReadDone {
    /// The read's number.
    pub id: ReadId,
    /// The bytes: fewer than asked for where the segment ends, none for an index file.
    pub result: Result<Bytes, ReadFault>,
}

/// Carries out a [`Stretch`] over a [`Storage`].
///
/// # Errors
/// It cannot be read.
pub fn read_stretch(storage: &mut impl Storage, stretch: &Stretch) -> Result<Bytes, ReadFault> {
    stretch.read_with(|offset, length| storage.read_at(FileName::Segment(stretch.segment), offset, length))
}
