//! The audit trail's files, and the thread that writes them. [`record`] never waits for the disk.
//!
//! ```text
//! DATA_DIR/audit/changes.jsonl  cluster.jsonl  refusals.jsonl  keys.jsonl    and one older of each: keys.1.jsonl
//! ```
//! The process has one audit, as it has one log. Until [`start`], and so in an open cluster, entries are dropped.

use crate::limits::{AUDIT_BATCH, AUDIT_FILE_BYTES_MAX, AUDIT_PERIOD, AUDIT_QUEUE_MAX, LOG_DRAIN_WITHIN};
use gtstore_access::audit::{Entry, Repeats, Trail};
use gtstore_net::clock::wall;
use gtstore_net::private;
use gtstore_protocol::types::WallMs;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

/// The audit's directory in the data directory.
pub(crate) const DIRECTORY: &str = "audit";

static AUDIT: OnceLock<Audit> = OnceLock::new();

struct Audit {
    folder: PathBuf,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// One queue of entries for each audit trail.
    queues: [Queue; Trail::ALL.len()],
    repeats: Repeats,
    /// Whether entries are queued or being written.
    is_busy: bool,
}

#[derive(Default)]
struct Queue {
    entries: Vec<(WallMs, Entry)>,
    /// The number of dropped entries by user, for those whose loss has not been written to the file yet.
    lost: BTreeMap<Option<String>, u64>,
}

/// Starts the audit in a data directory, unless it runs already.
pub(super) fn start(data_dir: &Path) -> Result<(), String> {
    let folder = data_dir.join(DIRECTORY);
    let failed = |error| format!("cannot keep the audit in {}: {error}", folder.display());
    private::directory().recursive(true).create(&folder).map_err(failed)?;
    Trail::ALL.iter().try_for_each(|&trail| append(&folder, trail, "", u64::MAX)).map_err(failed)?;
    let audit = Audit { folder: folder.clone(), state: Mutex::default(), changed: Condvar::new() };
    if AUDIT.set(audit).is_ok() {
        let thread = std::thread::Builder::new().name("audit".to_owned());
        thread.spawn(|| AUDIT.wait().write()).map_err(failed)?;
    }
    Ok(())
}

/// The directory of the files, once the audit runs.
pub(super) fn folder() -> Option<&'static Path> {
    AUDIT.get().map(|audit| audit.folder.as_path())
}

/// A trail's current file, and its older one.
pub(super) fn paths(folder: &Path, trail: Trail) -> (PathBuf, PathBuf) {
    let name = trail.name();
    (folder.join(format!("{name}.jsonl")), folder.join(format!("{name}.1.jsonl")))
}

/// Queues an entry. A refusal that repeats is only counted.
pub(super) fn record(entry: Entry) {
    crate::history::note(&entry);
    let Some(audit) = AUDIT.get() else { return };
    let mut state = audit.lock();
    let admitted = if entry.trail == Trail::Refusals { state.repeats.admit(entry) } else { Some(entry) };
    let Some(entry) = admitted else { return };
    let was_busy = state.is_busy;
    state.push(entry);
    if !was_busy {
        audit.changed.notify_all();
    }
}

/// Writes what is queued or counted, before the process ends.
pub(super) fn finish() {
    let Some(audit) = AUDIT.get() else { return };
    let mut state = audit.lock();
    state.sum_up();
    audit.changed.notify_all();
    drop(audit.changed.wait_timeout_while(state, LOG_DRAIN_WITHIN, |state| state.is_busy));
}

impl State {
    fn push(&mut self, entry: Entry) {
        let queue = &mut self.queues[entry.trail as usize];
        if queue.entries.len() < AUDIT_QUEUE_MAX {
            queue.entries.push((wall(), entry));
        } else {
            *queue.lost.entry(entry.user).or_default() += 1;
        }
        self.is_busy = true;
    }

    fn sum_up(&mut self) {
        self.repeats.sum_up().into_iter().for_each(|entry| self.push(entry));
    }
}

impl Audit {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The body of the audit thread: writes queued entries in batches, and periodically sums up repeated refusals.
    fn write(&self) {
        let mut sum_up_at = Instant::now() + AUDIT_PERIOD;
        loop {
            let timeout = sum_up_at.saturating_duration_since(Instant::now());
            let waited = self.changed.wait_timeout_while(self.lock(), timeout, |state| !state.is_busy);
            let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
            if Instant::now() >= sum_up_at {
                state.sum_up();
                sum_up_at = Instant::now() + AUDIT_PERIOD;
            }
            let queues = std::mem::take(&mut state.queues);
            drop(state);
            for (trail, queue) in Trail::ALL.into_iter().zip(queues) {
                self.store(trail, queue);
            }
            std::thread::sleep(AUDIT_BATCH);
            let mut state = self.lock();
            state.is_busy = state.queues.iter().any(|queue| !queue.entries.is_empty());
            self.changed.notify_all();
        }
    }

    /// Writes a queue. If that fails, its entries are counted as lost.
    fn store(&self, trail: Trail, Queue { entries, lost }: Queue) {
        let loss =
            |(user, &count): (&Option<String>, _)| Entry::lost(trail, user.clone(), count).line(wall());
        let lines: String =
            entries.iter().map(|(time, entry)| entry.line(*time)).chain(lost.iter().map(loss)).collect();
        if !lines.is_empty()
            && let Err(error) = append(&self.folder, trail, &lines, AUDIT_FILE_BYTES_MAX)
        {
            log::warn!("the audit in {} cannot be written: {error}", self.folder.display());
            let mut state = self.lock();
            for (user, count) in entries.into_iter().map(|(_, entry)| (entry.user, 1)).chain(lost) {
                *state.queues[trail as usize].lost.entry(user).or_default() += count;
            }
        }
    }
}

/// Appends lines to a trail's file. The file is rotated before a line that would take it over `bytes_max`.
///
/// The file is opened for each batch, so another program may move it away at any time.
fn append(folder: &Path, trail: Trail, mut lines: &str, bytes_max: u64) -> io::Result<()> {
    let (path, older) = paths(folder, trail);
    loop {
        let mut file = private::options().append(true).create(true).open(&path)?;
        let size = file.metadata()?.len();
        let room = usize::try_from(bytes_max.saturating_sub(size)).unwrap_or(usize::MAX);
        let fits = lines[..lines.floor_char_boundary(room)].rfind('\n').map_or(0, |at| at + 1);
        let (now, later) = lines.split_at(fits);
        if let Err(error) = file.write_all(now.as_bytes()) {
            // Cut off the partial write, because half a line would corrupt the next one.
            return file.set_len(size).and(Err(error));
        }
        if matches!(trail, Trail::Changes | Trail::Cluster) {
            file.sync_data()?;
        }
        if later.is_empty() {
            return Ok(());
        }
        fs::rename(&path, &older)?;
        lines = later;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trail_keeps_its_latest_lines_whole_in_two_files_of_bounded_size() {
        let folder = tempfile::tempdir().unwrap();
        let line = |number: u32| format!("{number:029}\n");
        for batch in 0..10 {
            let lines: String = (batch * 7..batch * 7 + 7).map(line).collect();
            append(folder.path(), Trail::Keys, &lines, 100).unwrap();
        }
        let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!((read("keys.1.jsonl"), read("keys.jsonl")), ((66..69).map(line).collect(), line(69)));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }
}
