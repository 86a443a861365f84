//! An empty file that holds disk space, to be released when the disk is full.
//!
//! `statvfs` does not show most quotas, and on a copy-on-write file system even overwriting needs room. Space that is
//! allocated in advance is the only reserve that holds on all of them.

use gtstore_net::platform::Platform;
use gtstore_net::private;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// A spare file grows in this many steps, so that a failed attempt shows how much space is left.
const STEPS: u64 = 32;
/// The smallest step, in bytes.
const STEP_BYTES_MIN: u64 = 256 << 10;

/// One spare file. Its content means nothing, and it may be missing.
#[derive(Debug)]
pub(super) struct Spare {
    path: PathBuf,
    /// The disk space that the file holds, in bytes.
    bytes: u64,
}

impl Spare {
    /// Adopts the file at `path`, if there is one. A sparse copy of it holds no space.
    pub(super) fn at(path: PathBuf) -> Self {
        let bytes = fs::metadata(&path).map_or(0, |found| allocated_bytes(&found));
        Self { path, bytes }
    }

    /// The disk space that the file holds, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Grows the file to `bytes`. Returns false if space ran out; the file then holds nearly all that was left.
    ///
    /// # Errors
    /// Any other I/O error, as on a file system that cannot preallocate.
    pub(super) fn grow(&mut self, bytes: u64) -> io::Result<bool> {
        match self.allocate(bytes) {
            Ok(()) => Ok(true),
            Err(error) if lacks_space(&error) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn allocate(&mut self, bytes: u64) -> io::Result<()> {
        let file = private::options().write(true).create(true).truncate(false).open(&self.path)?;
        let step = (bytes / STEPS).max(STEP_BYTES_MIN);
        while self.bytes < bytes {
            let more = step.min(bytes - self.bytes);
            Platform::current().preallocate(&file, self.bytes, more)?;
            // ZFS reports success, and allocates nothing.
            if allocated_bytes(&file.metadata()?) < self.bytes + more {
                return Err(ErrorKind::Unsupported.into());
            }
            self.bytes += more;
        }
        Ok(())
    }

    /// Cuts the file to `bytes`.
    ///
    /// # Errors
    /// Any I/O error.
    pub(super) fn shrink(&mut self, bytes: u64) -> io::Result<()> {
        OpenOptions::new().write(true).open(&self.path)?.set_len(bytes)?;
        self.bytes = bytes;
        Ok(())
    }

    /// Frees the space, and returns whether there was any. The file is removed, because btrfs refuses to truncate one
    /// when a quota is used up.
    pub(super) fn release(&mut self) -> bool {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                log::warn!("cannot remove {}: {error}", self.path.display());
                false
            }
            Ok(()) | Err(_) => std::mem::take(&mut self.bytes) > 0,
        }
    }
}

fn allocated_bytes(file: &fs::Metadata) -> u64 {
    file.len().min(file.blocks().saturating_mul(512))
}

/// Whether the disk is full or a quota is used up.
pub(super) fn lacks_space(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}
