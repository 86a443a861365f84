//! Frees the disk space of large files gradually.
//!
//! Freeing 64 MiB at once stalls every sync on the file system, for about 40 ms on ext4 with `discard`. So a removed
//! file is unlinked immediately and then truncated step by step on a background thread. If the process exits, the OS
//! frees the rest.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

/// Bytes freed per step: about a millisecond of disk time.
const PIECE_BYTES: u64 = 1 << 20;
/// Pause between steps.
const PAUSE: Duration = Duration::from_millis(10);
/// Queue capacity: the number of files that compaction removes at once. Further files are freed immediately, because
/// their space is needed sooner.
const WAITING_MAX: usize = 8;

/// The queue of removed files. Its thread starts with the first large file.
#[derive(Debug, Default)]
pub(super) struct Trash(Option<SyncSender<File>>);

impl Trash {
    /// Removes a file.
    ///
    /// # Errors
    /// Any I/O error, including a missing file.
    pub(super) fn remove(&mut self, path: &Path) -> io::Result<()> {
        let is_large = fs::symlink_metadata(path)?.len() > PIECE_BYTES;
        let open = if is_large { OpenOptions::new().write(true).open(path).ok() } else { None };
        fs::remove_file(path)?;
        // Never truncate a file that has another hard link, such as a backup's.
        let is_gone = |file: &File| file.metadata().is_ok_and(|found| found.nlink() == 0);
        if let Some(file) = open.filter(is_gone) {
            self.take(file);
        }
        Ok(())
    }

    /// Queues a file. If the thread cannot start or the queue is full, closes the file, which frees it all at once.
    fn take(&mut self, file: File) {
        if self.0.is_none() {
            let (sender, files) = sync_channel(WAITING_MAX);
            let begun = thread::Builder::new().name("trash".to_owned()).spawn(move || give_back(&files));
            self.0 = begun.is_ok().then_some(sender);
        }
        if let Some(sender) = &self.0 {
            let _ = sender.try_send(file);
        }
    }
}

fn give_back(files: &Receiver<File>) {
    for file in files {
        let mut left = file.metadata().map_or(0, |found| found.len());
        while left > 0 {
            left = left.saturating_sub(PIECE_BYTES);
            if file.set_len(left).is_err() {
                break;
            }
            thread::sleep(PAUSE);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::time::Instant;

    #[test]
    fn a_removed_file_has_no_name_at_once_and_no_bytes_soon() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("large");
        fs::write(&path, vec![1; 3 * PIECE_BYTES as usize]).unwrap();
        let held = File::open(&path).unwrap();
        let mut trash = Trash::default();
        trash.remove(&path).unwrap();
        assert!(!path.exists());
        let start = Instant::now();
        while held.metadata().unwrap().len() > 0 {
            assert!(start.elapsed() < Duration::from_secs(60), "its bytes stay");
            thread::sleep(PAUSE);
        }
        assert_eq!(trash.remove(&path).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn what_has_another_name_keeps_its_bytes() {
        let temp = tempfile::tempdir().unwrap();
        let (path, backup) = (temp.path().join("large"), temp.path().join("backup"));
        fs::write(&path, vec![1; 2 * PIECE_BYTES as usize]).unwrap();
        fs::hard_link(&path, &backup).unwrap();
        let mut trash = Trash::default();
        trash.remove(&path).unwrap();
        assert!(trash.0.is_none(), "it was to be emptied");
        let mut bytes = Vec::new();
        File::open(&backup).unwrap().read_to_end(&mut bytes).unwrap();
        assert_eq!(bytes.len() as u64, 2 * PIECE_BYTES);
    }
}
