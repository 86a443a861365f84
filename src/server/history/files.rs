//! The files of the web console's history (metrics and events), and the thread that reads and writes them. A failure
//! here never affects the server.
//!
//! ```text
//! DATA_DIR/history/fine  coarse  events    and one older of each: fine.1
//! ```
//! Nothing is synced, because the other servers still have whatever a power failure loses here.

use crate::limits::{HISTORY_BATCHES_MAX, HISTORY_EVENT_FILE_BYTES_MAX, HISTORY_FILE_BYTES_MAX};
use gtstore_ports::history::SharedStore;
use gtstore_ports::history::entry::{Entry, Step, Track};
use gtstore_protocol::types::{ClusterId, Now};
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{SystemTime, UNIX_EPOCH};

/// Each file's name, and the time resolution of its rows; `None` for the file of events.
const FILES: [(&str, Option<Step>); 3] =
    [("events", None), ("fine", Some(Step::Fine)), ("coarse", Some(Step::Coarse))];

/// The handle to the thread that writes the history files. The thread ends when this is dropped.
pub(super) struct Files {
    batches: SyncSender<Vec<Entry>>,
    store: SharedStore,
    /// Whether the disk is above its reserve. If not, no history is written, because the reserve is for the commit log.
    pub(super) has_room: bool,
}

impl Files {
    /// Reads the files into `store`, in the background.
    pub(super) fn start(directory: PathBuf, cluster: ClusterId, store: &SharedStore, now: Now) -> Self {
        let (batches, queue) = sync_channel::<Vec<Entry>>(HISTORY_BATCHES_MAX);
        let shared = store.clone();
        let started = std::thread::Builder::new().name("history".to_owned()).spawn(move || {
            load(&directory, cluster, &shared, now);
            for batch in queue {
                report(&shared, save(&directory, cluster, &batch).err().map(|error| error.to_string()));
            }
        });
        store.lock().is_loaded |= started.is_err();
        Self { batches, store: store.clone(), has_room: true }
    }

    /// Queues a batch for writing. It never blocks: the batch is dropped if the disk is full or too slow.
    pub(super) fn append(&self, batch: Vec<Entry>) {
        if !self.has_room {
            report(&self.store, Some("the disk is full".to_owned()));
        } else if !batch.is_empty() && self.batches.try_send(batch).is_err() {
            report(&self.store, Some("the disk is too slow".to_owned()));
        }
    }
}

/// Records the current write error, if any. Of consecutive failures, only the first is logged.
fn report(store: &SharedStore, trouble: Option<String>) {
    let before = std::mem::replace(&mut store.lock().trouble, trouble.clone());
    if let (None, Some(why)) = (before, trouble) {
        log::warn!("the web console's history is kept in memory only: {why}");
    }
}

fn load(directory: &Path, cluster: ClusterId, store: &SharedStore, now: Now) {
    for path in FILES.iter().map(|file| directory.join(file.0)).flat_map(|path| [older(&path), path]) {
        let mut bytes = Vec::new();
        let read =
            File::open(&path).and_then(|file| file.take(HISTORY_FILE_BYTES_MAX).read_to_end(&mut bytes));
        if let Some(error) = read.err().filter(|error| error.kind() != ErrorKind::NotFound) {
            log::warn!("{} cannot be read, and is skipped: {error}", path.display());
        }
        for entry in Entry::read_records(cluster, &bytes) {
            let mut store = store.lock();
            let time = store.time(now);
            store.merge(time, &entry);
        }
    }
    store.lock().is_loaded = true;
}

fn save(directory: &Path, cluster: ClusterId, batch: &[Entry]) -> io::Result<()> {
    if !directory.exists() {
        DirBuilder::new().mode(0o700).create(directory)?;
    }
    let step_of = |entry: &Entry| if let Track::Series(step, _) = entry.track() { Some(step) } else { None };
    let outcomes = FILES.map(|(name, step)| {
        let mut bytes = Vec::new();
        batch.iter().filter(|it| step_of(it) == step).for_each(|it| it.write_record(cluster, &mut bytes));
        if bytes.is_empty() { Ok(()) } else { append(&directory.join(name), step, &bytes) }
    });
    outcomes.into_iter().collect()
}

/// Appends to a history file. The file is rotated first if it is full, or if the hour or day of its last write is over.
fn append(path: &Path, step: Option<Step>, bytes: &[u8]) -> io::Result<()> {
    let period = |time: SystemTime| {
        Some(time.duration_since(UNIX_EPOCH).ok()?.as_millis() / u128::from(step?.kept_ms()))
    };
    let bytes_max = if step.is_some() { HISTORY_FILE_BYTES_MAX } else { HISTORY_EVENT_FILE_BYTES_MAX };
    let now = SystemTime::now();
    if let Ok(found) = fs::metadata(path)
        && (found.len() + bytes.len() as u64 > bytes_max || period(found.modified()?) != period(now))
    {
        fs::rename(path, older(path))?;
    }
    let mut file = File::options().append(true).create(true).mode(0o600).open(path)?;
    // Set the modification time explicitly. The file system's clock may lag, which would rotate the file twice.
    file.write_all(bytes).and(file.set_modified(now))
}

fn older(path: &Path) -> PathBuf {
    path.with_extension("1")
}
