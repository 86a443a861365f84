//! The disk as a small trait, so that tests can inject crashes and torn writes.

use bytes::Bytes;
use std::{fmt, io};

/// A file of a data directory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FileName {
    /// A segment of the log, named by the log position of its first record.
    Segment(u64),
    /// A segment being rewritten by recovery.
    SegmentDraft(u64),
    /// A sealed segment's records without their values.
    SegmentIndex(u64),
    /// An index file being written.
    SegmentIndexDraft(u64),
    /// The list of segments.
    Manifest,
    /// A small file about to replace [`Manifest`](Self::Manifest).
    ManifestDraft,
    /// The directory's cluster, node, disk id and incarnation.
    Identity,
    /// An empty file whose existence tells the next start that a sync has failed. It is created only if the failure
    /// could not be recorded in the [`Identity`](Self::Identity) file.
    SyncFailed,
    /// The latest cluster table.
    Table,
    /// The fence: a counter by which the node refuses copies that were read before tombstones were removed, so that
    /// deleted keys cannot return.
    Fence,
    /// A small file about to replace [`Fence`](Self::Fence).
    FenceDraft,
    /// The latest known incarnation (restart count) of each other node.
    Lives,
    /// A small file about to replace [`Lives`](Self::Lives).
    LivesDraft,
    /// The time of the last backup.
    LastBackup,
    /// A small file about to replace [`LastBackup`](Self::LastBackup).
    LastBackupDraft,
    /// A manager's Paxos state: what it has learned, promised and voted in its group.
    Decree,
    /// A file about to replace [`Decree`](Self::Decree).
    DecreeDraft,
    /// An unreadable table that was moved aside, numbered from 0.
    TableDamaged(u16),
    /// A small file about to replace [`Identity`](Self::Identity).
    IdentityDraft,
    /// A small file about to replace [`Table`](Self::Table).
    TableDraft,
}

/// One data directory. Calls may block. Callers are startup, the log thread, the event loop when the call need not
/// wait for the device, and the background reader, which writes index files.
pub trait Storage {
    /// Appends to a file, creating it if need be.
    ///
    /// # Errors
    /// An I/O error; the file may then end in part of `bytes`.
    fn append(&mut self, file: FileName, bytes: &[u8]) -> io::Result<()>;

    /// Writes to a segment at `offset`, the end of its records, creating the file if needed. Preallocated space
    /// there is overwritten. More may be preallocated; it reads as zeros.
    ///
    /// # Errors
    /// As for [`append`](Self::append).
    fn extend(&mut self, segment: FileName, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Overwrites existing bytes durably. Until it returns, each page may hold the old or the new bytes.
    ///
    /// # Errors
    /// As for [`sync`](Self::sync). Only on a copy-on-write file system can it fail for lack of space.
    fn overwrite(&mut self, file: FileName, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes a file's content durable.
    ///
    /// # Errors
    /// After a failed sync the page cache cannot be trusted: the process must stop and must not retry. The error
    /// never looks like a full disk, because such errors are retried.
    fn sync(&mut self, file: FileName) -> io::Result<()>;

    /// Makes the directory durable: files created, renamed and removed.
    ///
    /// # Errors
    /// As for [`sync`](Self::sync).
    fn sync_directory(&mut self) -> io::Result<()>;

    /// A whole file; `None` if it does not exist.
    ///
    /// # Errors
    /// An I/O error.
    fn read(&mut self, file: FileName) -> io::Result<Option<Bytes>>;

    /// A stretch of a file: exactly `length` bytes, fewer only where the file ends; `None` if it
    /// does not exist.
    ///
    /// # Errors
    /// An I/O error.
    fn read_at(&mut self, file: FileName, offset: u64, length: usize) -> io::Result<Option<Bytes>>;

    /// Cuts a file to `length` bytes, as after an append that did not fit.
    ///
    /// # Errors
    /// An I/O error.
    fn truncate(&mut self, file: FileName, length: u64) -> io::Result<()>;

    /// Every file of the directory that has a [`FileName`], in order.
    ///
    /// # Errors
    /// An I/O error.
    fn list(&mut self) -> io::Result<Vec<FileName>>;

    /// Removes a file. A missing file is not an error.
    ///
    /// # Errors
    /// An I/O error.
    fn remove(&mut self, file: FileName) -> io::Result<()>;

    /// Renames a file over another.
    ///
    /// # Errors
    /// An I/O error.
    fn rename(&mut self, from: FileName, to: FileName) -> io::Result<()>;
}

/// Why a read failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadFault {
    /// An error that may be temporary; a retry may succeed.
    Failed,
    /// The file is not there.
    Missing,
    /// The data is corrupt, or the device cannot read it.
    Damaged,
    /// Not attempted: too many reads are in flight.
    Busy,
}

impl fmt::Display for ReadFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReadFault::Failed => "the disk gave an error",
            ReadFault::Missing => "the file is not there",
            ReadFault::Damaged => "the data is corrupt",
            ReadFault::Busy => "too much is being read already",
        })
    }
}

impl FileName {
    /// The file's name in the directory.
    #[must_use]
    pub fn to_text(self) -> String {
        match self {
            FileName::Segment(position) => format!("log-{position:016x}"),
            FileName::SegmentDraft(position) => format!("log-{position:016x}.draft"),
            FileName::SegmentIndex(position) => format!("index-{position:016x}"),
            FileName::SegmentIndexDraft(position) => format!("index-{position:016x}.draft"),
            FileName::Manifest => "manifest".to_owned(),
            FileName::ManifestDraft => "manifest.draft".to_owned(),
            FileName::Identity => "identity".to_owned(),
            FileName::SyncFailed => "sync-failed".to_owned(),
            FileName::Table => "table".to_owned(),
            FileName::Fence => "fence".to_owned(),
            FileName::FenceDraft => "fence.draft".to_owned(),
            FileName::Lives => "lives".to_owned(),
            FileName::LivesDraft => "lives.draft".to_owned(),
            FileName::LastBackup => "last-backup".to_owned(),
            FileName::LastBackupDraft => "last-backup.draft".to_owned(),
            FileName::Decree => "decree".to_owned(),
            FileName::DecreeDraft => "decree.draft".to_owned(),
            FileName::TableDamaged(0) => "table.damaged".to_owned(),
            FileName::TableDamaged(number) => format!("table.damaged.{number}"),
            FileName::IdentityDraft => "identity.draft".to_owned(),
            FileName::TableDraft => "table.draft".to_owned(),
        }
    }

    /// The file of this name, if it is one of ours.
    #[must_use]
    pub fn from_text(text: &str) -> Option<Self> {
        let (stem, draft) = match text.strip_suffix(".draft") {
            Some(stem) => (stem, true),
            None => (text, false),
        };
        let file = match stem {
            "identity" => FileName::Identity,
            "sync-failed" if !draft => FileName::SyncFailed,
            "table" => FileName::Table,
            "manifest" => FileName::Manifest,
            "fence" => FileName::Fence,
            "decree" => FileName::Decree,
            "lives" => FileName::Lives,
            "last-backup" => FileName::LastBackup,
            "table.damaged" if !draft => FileName::TableDamaged(0),
            other if other.starts_with("table.damaged.") && !draft => {
                let number = other.strip_prefix("table.damaged.")?.parse().ok()?;
                Some(FileName::TableDamaged(number)).filter(|file| file.to_text() == other)?
            }
            other => match other.split_once('-')? {
                ("log", digits) => FileName::Segment(position(digits)?),
                ("index", digits) => FileName::SegmentIndex(position(digits)?),
                _ => return None,
            },
        };
        Some(if draft { file.draft() } else { file })
    }

    /// The temporary file that is written first and then renamed to this file, for the files that are replaced whole.
    #[must_use]
    pub fn draft(self) -> Self {
        match self {
            FileName::Segment(position) | FileName::SegmentDraft(position) => {
                FileName::SegmentDraft(position)
            }
            FileName::SegmentIndex(position) | FileName::SegmentIndexDraft(position) => {
                FileName::SegmentIndexDraft(position)
            }
            FileName::Manifest | FileName::ManifestDraft => FileName::ManifestDraft,
            FileName::Identity | FileName::IdentityDraft | FileName::SyncFailed => FileName::IdentityDraft,
            FileName::Fence | FileName::FenceDraft => FileName::FenceDraft,
            FileName::Lives | FileName::LivesDraft => FileName::LivesDraft,
            FileName::LastBackup | FileName::LastBackupDraft => FileName::LastBackupDraft,
            FileName::Decree | FileName::DecreeDraft => FileName::DecreeDraft,
            // A table that was moved aside is never written.
            FileName::Table | FileName::TableDraft | FileName::TableDamaged(_) => FileName::TableDraft,
        }
    }
}

/// Parses a log position from a file name. It must be exactly sixteen lower-case hexadecimal digits.
fn position(digits: &str) -> Option<u64> {
    let is_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let whole = digits.len() == 16 && digits.bytes().all(is_hex);
    whole.then(|| u64::from_str_radix(digits, 16).ok()).flatten()
}

/// EIO, which an unreadable disk block returns on every attempt.
const INPUT_OUTPUT_ERROR: i32 = 5;

/// Whether a read error means that the data is permanently lost.
pub(super) fn is_lost(error: &io::Error) -> bool {
    error.raw_os_error() == Some(INPUT_OUTPUT_ERROR)
}

/// The smallest unit in which a file is read or lost: one memory page.
const PAGE_BYTES: u64 = 4096;

/// Like [`Storage::read_at`], with zeros for unreadable pages, which checksums then detect as damage. Use only when
/// the file's length is known: the zeros can make it seem longer.
///
/// # Errors
/// Any I/O error other than EIO.
pub(super) fn read_what_is_left(
    storage: &mut impl Storage,
    file: FileName,
    offset: u64,
    length: usize,
) -> io::Result<Option<Bytes>> {
    match storage.read_at(file, offset, length) {
        Err(error) if is_lost(&error) => {}
        outcome => return outcome,
    }
    log::error!("{} cannot be read whole: part of it is lost", file.to_text());
    let mut found = Vec::new();
    while found.len() < length {
        let at = offset.saturating_add(found.len() as u64);
        let page = usize::try_from(PAGE_BYTES - at % PAGE_BYTES).unwrap_or(usize::MAX);
        let wanted = page.min(length - found.len());
        match storage.read_at(file, at, wanted) {
            Ok(Some(piece)) if piece.len() == wanted => found.extend_from_slice(&piece),
            Ok(last) => {
                found.extend_from_slice(&last.unwrap_or_default());
                break;
            }
            Err(error) if is_lost(&error) => found.resize(found.len() + wanted, 0),
            Err(error) => return Err(error),
        }
    }
    Ok(Some(found.into()))
}

/// Writes a file whole, so that a crash leaves the old content or the new, never part of either.
///
/// # Errors
/// An I/O error; the old content is still there.
pub fn replace(storage: &mut impl Storage, file: FileName, bytes: &[u8]) -> io::Result<()> {
    let draft = file.draft();
    storage.remove(draft)?;
    storage.append(draft, bytes)?;
    storage.sync(draft)?;
    storage.rename(draft, file)?;
    storage.sync_directory()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_read_back_as_themselves() {
        let files = [
            FileName::Segment(0),
            FileName::Segment(u64::MAX),
            FileName::SegmentDraft(77),
            FileName::SegmentIndex(77),
            FileName::SegmentIndexDraft(77),
            FileName::Manifest,
            FileName::ManifestDraft,
            FileName::Identity,
            FileName::SyncFailed,
            FileName::Table,
            FileName::IdentityDraft,
            FileName::TableDraft,
            FileName::Lives,
            FileName::LivesDraft,
            FileName::LastBackup,
        ];
        for file in files {
            assert_eq!(FileName::from_text(&file.to_text()), Some(file));
        }
        for foreign in ["log-", "log-1", "lost+found", "log-000000000000000g", "log-+00000000000000f"] {
            assert_eq!(FileName::from_text(foreign), None, "{foreign}");
        }
    }
}
