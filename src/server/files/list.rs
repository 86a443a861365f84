//! The file `access` in a server's data directory. Only its owner may read it, since it holds hashes of passwords.
//!
//! The file is replaced atomically: written beside the old one, synced, and renamed. A running server does that on a
//! separate thread. The log thread would wait on a full disk, whereas a change of the access list must then be refused.

use gtstore_access::AccessList;
use gtstore_net::{private, whole_file};
use gtstore_protocol::limits::MANAGER_BODY_BYTES_MAX;
use mio::Waker;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{Builder, JoinHandle};

pub(super) const NAME: &str = "access";
/// The size limit for reading the file. An access list fits into one message from the manager, so a valid file is far
/// smaller.
const FILE_BYTES_MAX: usize = 2 * MANAGER_BODY_BYTES_MAX;

/// The file, and the write in progress.
#[derive(Debug)]
pub(crate) struct ListFile {
    dir: PathBuf,
    waker: Arc<Waker>,
    writer: Option<JoinHandle<()>>,
    outcomes: (Sender<io::Result<()>>, Receiver<io::Result<()>>),
}

impl ListFile {
    /// The file in a data directory that this process has locked.
    pub(crate) fn new(dir: &Path, waker: Arc<Waker>) -> Self {
        Self { dir: dir.to_owned(), waker, writer: None, outcomes: channel() }
    }

    /// Starts a write. [`outcome`](Self::outcome) reports its end, after the loop has been woken.
    pub(crate) fn store(&mut self, list: Arc<AccessList>) {
        let (dir, waker, done) = (self.dir.clone(), Arc::clone(&self.waker), self.outcomes.0.clone());
        let write = move || {
            let _ = done.send(replace(&dir, &list.to_file()));
            let _ = waker.wake();
        };
        match Builder::new().name("access".to_owned()).spawn(write) {
            Ok(writer) => self.writer = Some(writer),
            Err(error) => {
                let _ = self.outcomes.0.send(Err(error));
                let _ = self.waker.wake();
            }
        }
    }

    /// Takes the outcome of the last write, if it has finished. A failure is logged.
    pub(crate) fn outcome(&self) -> Option<Result<(), String>> {
        let outcome = self.outcomes.1.try_recv().ok()?.map_err(|error| error.to_string());
        Some(outcome.inspect_err(|error| {
            log::error!("cannot store the access list in {}: {error}", self.dir.display());
        }))
    }

    /// Writes the file on this thread, before the loop runs.
    pub(crate) fn store_now(&self, bytes: &[u8]) -> Result<(), String> {
        replace(&self.dir, bytes)
            .map_err(|error| format!("cannot write {}: {error}", self.dir.join(NAME).display()))
    }

    /// Reads the list; `None` if there is no file.
    ///
    /// # Errors
    /// The file is unreadable or damaged. The server must not start then, because its cluster may require logins.
    pub(crate) fn read(&self) -> Result<Option<AccessList>, String> {
        let path = self.dir.join(NAME);
        let bytes = match whole_file::read(&path, FILE_BYTES_MAX) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(format!("cannot read {}: {error}", path.display())),
        };
        AccessList::from_file(&bytes).map(Some).map_err(|why| {
            format!(
                "the access list {} is damaged: {why}. Remove it and start again, with --tls if the cluster has it: \
                 the list then comes from the other servers",
                path.display()
            )
        })
    }
}

impl Drop for ListFile {
    /// Waits for a write in progress, which must finish while this process still holds the directory's lock.
    fn drop(&mut self) {
        let _ = self.writer.take().map(JoinHandle::join);
    }
}

fn replace(dir: &Path, bytes: &[u8]) -> io::Result<()> {
    whole_file::replace(&dir.join(NAME), bytes, private::FILE_MODE)
}
