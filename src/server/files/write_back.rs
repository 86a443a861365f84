//! Asks the kernel for the failed write-backs that a node's last process could not record, because it was killed.
//!
//! The kernel may drop the pages that it could not write, and the log then looks as if it had ended earlier. Linux
//! keeps such an error in two places, and each reports it only once:
//!
//! - The file reports it to its next sync. That may have been the sync in which the process was killed, and the error
//!   is also forgotten when the inode leaves the cache.
//! - The file system reports it to its next `syncfs`, for as long as it is mounted. That needs Linux 5.8, and does not
//!   work through an overlay.

use super::Files;
use gtstore_engine::{FileName, Manifest, Storage};
use gtstore_net::platform::Platform;
use std::fs::File;
use std::io::{self, ErrorKind};

impl Files {
    /// Whether neither the log nor its file system reports a failed write-back. This waits for all unsynced data of the
    /// file system, including that of other programs.
    pub(crate) fn is_written_back(&mut self) -> bool {
        log::info!("the log may have unsynced writes, so its file system is synced before recovery");
        // Ask both even if one fails, or the other would report the same error after the next kill.
        let of_tail = self.sync_tail();
        let outcome = match Platform::current().sync_file_system(&self.directory) {
            Err(error) if error.kind() == ErrorKind::Unsupported => of_tail,
            of_file_system => of_tail.and(of_file_system),
        };
        if let Err(error) = &outcome {
            log::warn!("a write to the disk has failed, so the log may lack its last writes: {error}");
        }
        outcome.is_ok()
    }

    /// Syncs the segments that the manifest does not list yet. Those that it lists were synced before it was written.
    fn sync_tail(&mut self) -> io::Result<()> {
        let high_water = Manifest::read(self)?.and_then(Result::ok).map_or(0, |manifest| manifest.high_water);
        let is_in_tail = |file: &FileName| matches!(file, FileName::Segment(start) if *start >= high_water);
        let tail = self.list()?.into_iter().filter(is_in_tail);
        // Recovery deals with a segment that cannot be opened.
        let segments = tail.flat_map(|file| File::open(self.path_of(file)));
        // Ask each of them, or recovery would fail at the error that a later one still has.
        let errors: Vec<_> = segments.filter_map(|segment| segment.sync_data().err()).collect();
        errors.into_iter().next().map_or(Ok(()), Err)
    }
}
