//! The engine's requests to the disk, and the disk's replies. The server or the simulator carries the requests out.

use super::storage::{FileName, ReadFault, Storage, is_lost};
use bytes::Bytes;
use std::io;

/// Bytes before the first record of a segment.
pub const SEGMENT_HEADER_BYTES: usize = 24;

/// The sequence number of a disk request. Requests complete in ticket order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Ticket(pub u64);

/// Matches a [`ReadDone`] to its [`ReadRequest`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ReadId(pub u64);

/// A write to the disk. One thread carries these out, in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskRequest {
    /// Append these records to the log.
    Append {
        /// The batch's number.
        ticket: Ticket,
        /// The target segment, named by its starting log position. If it differs from the previous append's, the
        /// previous segment is sealed: synced and never written again.
        segment: u64,
        /// Log position of the first byte.
        position: u64,
        /// Whole records.
        bytes: Bytes,
        /// Whether a write is waiting for this batch to be synced.
        sync: bool,
    },
    /// Replace a small file atomically: write a temporary file, sync it, rename it, and sync the directory. The
    /// manifest, the identity file and the fence file make claims about the log, so all earlier writes are synced
    /// before one of them is replaced.
    Replace {
        /// The request's number.
        ticket: Ticket,
        /// The file to replace.
        file: FileName,
        /// The file's new content.
        bytes: Bytes,
    },
    /// Remove obsolete files, after syncing all earlier writes.
    Remove {
        /// The request's number.
        ticket: Ticket,
        /// The files. A missing file is not an error.
        files: Vec<FileName>,
    },
}

/// Progress of the disk. Events come in ticket order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskEvent {
    /// Everything up to and including this ticket is written: it survives the process.
    Written(Ticket),
    /// Everything up to and including this ticket is synced: it survives the machine.
    Synced(Ticket),
    /// The disk is full. Requests stay queued in order and are retried until there is space.
    Full,
    /// There is space again, and queued requests are being written.
    Room,
    /// Free bytes available to this process. Reported at startup and on change, unless the disk has no size.
    Free(u64),
    /// The disk's size in bytes. Reported at startup and on change, unless the disk has no size.
    Size(u64),
}

/// A read from the disk. Reads run in any order, concurrently with writes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReadRequest {
    /// Read a value that a request is waiting for.
    Value(Stretch),
    /// Read many values that bulk work is waiting for.
    Gather(Gather),
    /// A read for background work: compaction, or rescuing the records of a damaged segment.
    Scan(Stretch),
    /// Bytes read from the device, bypassing the page cache, to detect corruption.
    Scrub(Stretch),
    /// Build the index file of a sealed segment from its records.
    Index {
        /// The request's number.
        id: ReadId,
        /// The segment.
        segment: u64,
        /// The log position at which the segment ends.
        end: u64,
    },
}

/// A byte range of a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stretch {
    /// The read's number.
    pub id: ReadId,
    /// The segment.
    pub segment: u64,
    /// Log position of the first byte.
    pub position: u64,
    /// Length in bytes.
    pub length: u32,
}

impl Stretch {
    /// The file offset of the first byte; `None` if the position cannot be in this segment.
    #[must_use]
    pub fn offset(&self) -> Option<u64> {
        self.position.checked_sub(self.segment)?.checked_add(SEGMENT_HEADER_BYTES as u64)
    }

    /// Reads this range through `read_at(offset, length)`, which returns `None` if the segment is missing.
    ///
    /// # Errors
    /// The segment is missing, or the read fails.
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

/// Byte ranges that are read together. The result has their bytes one after another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Gather {
    /// The read's number, which each of its stretches has too.
    pub id: ReadId,
    /// The ranges, in the log's order.
    pub stretches: Vec<Stretch>,
}

impl Gather {
    /// The length of all ranges in bytes.
    #[must_use]
    pub fn length(&self) -> usize {
        self.stretches.iter().map(|stretch| stretch.length as usize).sum()
    }

    /// Reads the ranges through `read`. The result ends with the first one that is cut short.
    ///
    /// # Errors
    /// The read of a range fails.
    pub fn read_with(
        &self,
        mut read: impl FnMut(&Stretch) -> Result<Bytes, ReadFault>,
    ) -> Result<Bytes, ReadFault> {
        if let [only] = &self.stretches[..] {
            return read(only);
        }
        let mut all = Vec::with_capacity(self.length());
        for stretch in &self.stretches {
            let bytes = read(stretch)?;
            all.extend_from_slice(&bytes);
            if bytes.len() != stretch.length as usize {
                break;
            }
        }
        Ok(all.into())
    }
}

impl ReadRequest {
    /// The number by which the result names this request.
    #[must_use]
    pub fn id(&self) -> ReadId {
        match self {
            Self::Value(stretch) | Self::Scan(stretch) | Self::Scrub(stretch) => stretch.id,
            Self::Gather(Gather { id, .. }) | Self::Index { id, .. } => *id,
        }
    }
}

/// The result of a [`ReadRequest`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReadDone {
    /// The read's number.
    pub id: ReadId,
    /// The bytes read, which are fewer than requested if the segment ends first. Empty for a request to build an index
    /// file.
    pub result: Result<Bytes, ReadFault>,
}

/// Reads a [`Stretch`] from a [`Storage`].
///
/// # Errors
/// The segment is missing, or the read fails.
pub fn read_stretch(storage: &mut impl Storage, stretch: &Stretch) -> Result<Bytes, ReadFault> {
    stretch.read_with(|offset, length| storage.read_at(FileName::Segment(stretch.segment), offset, length))
}
