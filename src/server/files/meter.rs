//! Measures a storage node's free disk space, and preallocates a part of its disk reserve in empty [spare
//! files](super::spare), which are deleted to make room when the disk is full.
//!
//! ```text
//! holding: free = what statvfs shows + the spare, which grows with the data
//!   |  ^
//!   |  '--a quarter more than the spare can be allocated again
//!   '--a write, or the spare's growth, finds no room--> short: the spare is released; free = what can be allocated
//! ```
//! The spare is at most half of the reserve, so the other half stays free for other programs. A node that meets a
//! hidden quota is below its reserve at once: it refuses puts, and has the spare's space for deletes and compaction.

use super::spare::Spare;
use crate::limits::{SPARE_BYTES, START_SPARE_BYTES};
use crate::log_thread::{Gauge, Reading};
use gtstore_engine::{FileName, Reserve};
use gtstore_protocol::memory::Pressure;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

pub(super) const SPARE_FILE: &str = "spare";
pub(super) const START_SPARE_FILE: &str = "spare-start";
/// The spare file, which sets space aside for when the disk is full, is the data size divided by this number. It thus
/// fits into a small quota and costs an empty node little.
const SPARE_PART: u64 = 4;
/// The spare file, which sets space aside for when the disk is full, grows in steps of this many bytes, so that it does
/// not grow with every write.
const SPARE_STEP_BYTES: u64 = 1 << 20;
/// The pause after counting the directory's files, as a multiple of the time that the count took.
const COUNT_REST_TIMES: u32 = 100;
/// The longest pause between two counts of the directory's files. Without a cap, a process pause during one count would
/// delay the next for very long.
const COUNT_REST_MAX: Duration = Duration::from_secs(10);

/// The [`Gauge`] of a data directory.
#[derive(Debug)]
pub(super) struct Meter {
    directory: PathBuf,
    /// The most bytes that the directory may use, if the operator has said so.
    quota: Option<u64>,
    /// The free bytes below which writes may wait for the space that compaction frees.
    tight_bytes: u64,
    /// The spare file whose space is released for deletes and compaction when the disk is full.
    spare: Spare,
    spare_bytes_max: u64,
    /// The spare file whose space is released for the writes of the next startup.
    start_spare: Spare,
    /// Whether the spare file's space was released because the disk was full, and has not been allocated again.
    is_short: bool,
    count: Count,
}

/// The last count of the directory's files.
#[derive(Debug)]
struct Count {
    bytes: u64,
    /// The log thread's total of written bytes at the time of the count.
    written_bytes: u64,
    next_at: Instant,
    /// Whether files have been removed since, so that the count is too high.
    is_too_high: bool,
}

impl Count {
    /// The count, with all that has been written since. `written_bytes` is the log thread's total now.
    fn with(&self, written_bytes: u64) -> u64 {
        self.bytes + (written_bytes - self.written_bytes)
    }
}

/// The free and total bytes of the file system of `path`; `None` if it has no size, like a tmpfs with `size=0`.
pub(super) fn file_system(path: &Path) -> io::Result<Option<Reading>> {
    let found = rustix::fs::statvfs(path)?;
    let [free, size] = [found.f_bavail, found.f_blocks].map(|blocks| blocks.saturating_mul(found.f_frsize));
    Ok((size > 0).then_some(Reading { free, size }))
}

impl Meter {
    /// Adopts the spare files that are there. It makes none before the first reading.
    pub(super) fn new(directory: &Path, quota: Option<u64>, reserve_bytes: u64) -> Self {
        let reserve = Reserve { bytes: reserve_bytes, segment_bytes: 0 };
        Self {
            directory: directory.to_owned(),
            quota,
            tight_bytes: reserve.line(Pressure::Tight),
            spare: Spare::at(directory.join(SPARE_FILE)),
            spare_bytes_max: reserve.line(Pressure::Last).min(SPARE_BYTES.1),
            start_spare: Spare::at(directory.join(START_SPARE_FILE)),
            is_short: false,
            count: Count { bytes: 0, written_bytes: 0, next_at: Instant::now(), is_too_high: false },
        }
    }

    /// Releases one spare file so that a write during startup can succeed. Returns false if none is left.
    pub(super) fn release_for_start(&mut self) -> bool {
        self.start_spare.release() || self.spare.release()
    }

    /// The total size of the data files in bytes. Between counts, everything written is assumed to add to it. Near
    /// the quota, a removal ends the pause between counts, because writes may be waiting for that space.
    fn used_bytes(&mut self, written_bytes: u64) -> u64 {
        let began = Instant::now();
        let free = self.quota.map(|quota| quota.saturating_sub(self.count.with(written_bytes)));
        let is_urgent = self.count.is_too_high && free.is_some_and(|free| free < self.tight_bytes);
        // Keep the last count if the directory cannot be opened, for example because no file descriptor is free.
        if (began >= self.count.next_at || is_urgent)
            && let Ok(files) = fs::read_dir(&self.directory)
        {
            let is_data =
                |file: &fs::DirEntry| file.file_name().to_str().and_then(FileName::from_text).is_some();
            let found = files.flatten().filter(is_data).filter_map(|file| file.metadata().ok());
            let bytes = found.map(|found| found.len()).sum();
            let rest = (began.elapsed() * COUNT_REST_TIMES).min(COUNT_REST_MAX);
            self.count = Count { bytes, written_bytes, next_at: began + rest, is_too_high: false };
        }
        self.count.with(written_bytes)
    }

    /// The size in bytes that the spare file should have, which sets space aside for when the disk is full.
    fn spare_bytes_due(&mut self, written_bytes: u64) -> u64 {
        if self.spare.bytes() >= self.spare_bytes_max {
            return self.spare_bytes_max;
        }
        let part = (self.used_bytes(written_bytes) / SPARE_PART).next_multiple_of(SPARE_STEP_BYTES);
        part.max(SPARE_BYTES.0).min(self.spare_bytes_max)
    }

    /// Resizes the file that sets space aside for a full disk to `due` bytes, if there is room. `shown` is the free
    /// space according to `statvfs`. Returns the free bytes, including those that the file holds.
    fn keep_spare(&mut self, due: u64, shown: u64, is_full: bool) -> io::Result<u64> {
        let held = self.spare.bytes();
        let needed = if self.is_short { due + due / 4 } else { due };
        if held > due && due == self.spare_bytes_max {
            // The node was restarted with a smaller reserve.
            self.spare.shrink(due)?;
        }
        if held >= needed || shown < needed - held {
            return Ok(shown + held);
        }
        // If a write is waiting for space, growing the file only measures what is free, and it is released again below.
        if self.spare.grow(needed)? && !is_full {
            self.is_short = false;
            self.spare.shrink(due)?;
            return Ok(shown + held);
        }
        let free = self.spare.bytes();
        self.make_room();
        Ok(free)
    }

    /// Maintains both spare files and returns the free bytes. `shown` is the free space according to `statvfs`.
    fn free_bytes(&mut self, shown: u64, written_bytes: u64, is_full: bool) -> u64 {
        let (due, held) = (self.spare_bytes_due(written_bytes), self.spare.bytes());
        let lacking = START_SPARE_BYTES.saturating_sub(self.start_spare.bytes());
        // Do not set space aside for the next startup on a full disk, where waiting writes and deletes need it more.
        let may_grow = !is_full && !self.is_short;
        let grown = if lacking > 0 && may_grow { self.start_spare.grow(START_SPARE_BYTES) } else { Ok(true) };
        grown.and_then(|_| self.keep_spare(due, shown, is_full)).unwrap_or_else(|error| {
            log::debug!("no spare file can be kept in {}: {error}", self.directory.display());
            // If the file system cannot preallocate, the released space can never be set aside again, so stop waiting
            // for that.
            self.is_short &= error.kind() != io::ErrorKind::Unsupported;
            shown + held
        })
    }
}

impl Gauge for Meter {
    fn read(&mut self, written_bytes: u64, is_full: bool) -> io::Result<Option<Reading>> {
        let disk = file_system(&self.directory)?;
        let disk =
            disk.map(|disk| Reading { free: self.free_bytes(disk.free, written_bytes, is_full), ..disk });
        let Some(size) = self.quota else { return Ok(disk) };
        let free = size.saturating_sub(self.used_bytes(written_bytes));
        let disk = disk.unwrap_or(Reading { free, size });
        Ok(Some(Reading { free: disk.free.min(free), size: disk.size.min(size) }))
    }

    fn note_removal(&mut self) {
        self.count.is_too_high = true;
    }

    fn make_room(&mut self) -> bool {
        self.is_short = self.spare_bytes_max > 0;
        self.spare.release()
    }

    fn allocates(&self) -> bool {
        self.is_short
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn near_the_quota_a_removed_file_counts_as_free_at_once() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join(FileName::Segment(0).to_text());
        fs::File::create(&path).unwrap().set_len(40 * MIB).unwrap();
        let mut meter = Meter::new(temp.path(), Some(100 * MIB), 24 * MIB);
        let free = |meter: &mut Meter, written| meter.read(written * MIB, false).unwrap().unwrap().free / MIB;
        assert_eq!(free(&mut meter, 0), 60);
        // As after a count during which the process did not run.
        meter.count.next_at = Instant::now() + COUNT_REST_MAX;
        fs::remove_file(&path).unwrap();
        meter.note_removal();
        assert_eq!([free(&mut meter, 10), free(&mut meter, 20)], [50, 100]);
    }

    #[test]
    fn the_spare_grows_with_the_data_up_to_half_the_reserve_and_returns_after_a_full_disk() {
        let temp = tempfile::tempdir().unwrap();
        let length = |name| fs::metadata(temp.path().join(name)).map_or(0, |found| found.len());
        let mut meter = Meter::new(temp.path(), Some(100 * MIB), 24 * MIB);
        for (data, spare) in [(0, 4), (32, 8), (80, 12)] {
            let segment = fs::File::create(temp.path().join(FileName::Segment(0).to_text())).unwrap();
            segment.set_len(data * MIB).unwrap();
            meter.count.next_at = Instant::now();
            let reading = meter.read(0, false).unwrap();
            assert_eq!(reading, Some(Reading { free: (100 - data) * MIB, size: 100 * MIB }));
            assert_eq!((length(SPARE_FILE), length(START_SPARE_FILE)), (spare * MIB, START_SPARE_BYTES));
        }
        meter.make_room();
        meter.read(0, true).unwrap();
        assert_eq!((length(SPARE_FILE), length(START_SPARE_FILE)), (0, START_SPARE_BYTES));
        meter.read(0, false).unwrap();
        assert_eq!((length(SPARE_FILE), meter.allocates()), (12 * MIB, false));
        Meter::new(temp.path(), None, 4 * MIB).read(0, false).unwrap();
        assert_eq!(length(SPARE_FILE), 2 * MIB, "the reserve was lowered");
    }
}
