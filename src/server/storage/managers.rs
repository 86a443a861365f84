//! The addresses of the managers, which a node remembers in its data directory: one `HOST:PORT` on each line.
//!
//! They are stored once a manager has admitted the node, so that a mistyped address does not replace a good one.

use crate::args::check_addr;
use crate::files::MANAGERS_FILE;
use gtstore_net::{private, whole_file};
use gtstore_protocol::ring::Table;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;

const DEFAULT: &str = "127.0.0.1:7400";
/// The size limit for reading the file, which is far more than any list of addresses takes.
const BYTES_MAX: usize = 64 << 10;

/// The managers that a node dials, and their file.
pub(super) struct Managers {
    /// The managers' addresses, in the order in which they are tried.
    pub(super) addrs: Vec<String>,
    dir: PathBuf,
    is_stored: bool,
    /// The version of the manager group in the last cluster table seen, by which a new group is recognized.
    since: u64,
    writer: Option<JoinHandle<()>>,
}

impl Managers {
    /// Chooses the managers to dial. Addresses `named` by the option or the environment take precedence. Without any,
    /// both the remembered addresses and the invitation's are used, because either may be out of date.
    pub(super) fn choose(dir: &Path, named: &[String], invited: &[String]) -> Self {
        let remembered = read(&dir.join(MANAGERS_FILE)).unwrap_or_else(|why| {
            log::warn!("{} is ignored: {why}", dir.join(MANAGERS_FILE).display());
            Vec::new()
        });
        let mut addrs = named.to_vec();
        for addr in remembered.iter().chain(invited).filter(|_| named.is_empty()) {
            if !addrs.contains(addr) {
                addrs.push(addr.clone());
            }
        }
        if addrs.is_empty() {
            addrs.push(DEFAULT.to_owned());
        }
        Self { is_stored: addrs == remembered, addrs, since: 0, dir: dir.to_owned(), writer: None }
    }

    /// The addresses to dial from now on, if the table names a new group of managers. The configured addresses are kept
    /// after the group's, because the group's may not be reachable from here.
    pub(super) fn follow(&mut self, table: &Table) -> Option<Vec<String>> {
        let (group, before) = (&table.managers, std::mem::replace(&mut self.since, table.managers.since));
        let others = self.addrs.iter().filter(|addr| !group.addrs.contains(addr));
        (before != group.since).then(|| group.addrs.iter().chain(others).cloned().collect())
    }

    /// Stores the addresses if they are new. Call this once a manager has admitted the node. The write runs on a
    /// thread, because the event loop must never wait for a sync.
    pub(super) fn remember(&mut self) {
        if std::mem::replace(&mut self.is_stored, true) {
            return;
        }
        let (path, text) = (self.dir.join(MANAGERS_FILE), self.addrs.join("\n") + "\n");
        let write = move || {
            whole_file::replace(&path, text.as_bytes(), private::FILE_MODE)
                .unwrap_or_else(|error| warn_unstored(&error));
        };
        let writer = std::thread::Builder::new().name("managers".to_owned()).spawn(write);
        self.writer = writer.inspect_err(warn_unstored).ok();
    }
}

impl Drop for Managers {
    /// Waits for a write in progress, which must finish while this process still holds the directory's lock.
    fn drop(&mut self) {
        let _ = self.writer.take().map(JoinHandle::join);
    }
}

fn warn_unstored(error: &io::Error) {
    log::warn!("the manager's address cannot be stored ({error}): name it with --manager at the next start");
}

fn read(path: &Path) -> Result<Vec<String>, String> {
    match whole_file::read(path, BYTES_MAX) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).split_whitespace().map(check_addr).collect(),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_managers_win_and_are_remembered_only_once_one_has_admitted_the_node() {
        let dir = tempfile::tempdir().unwrap();
        let list = |addrs: &str| addrs.split_terminator(',').map(str::to_owned).collect::<Vec<_>>();
        let choose = |named, invited| Managers::choose(dir.path(), &list(named), &list(invited));
        assert_eq!(choose("", "").addrs, [DEFAULT]);
        choose("", "a:1,b:2").remember();
        assert_eq!(choose("mistyped:1", "a:1").addrs, ["mistyped:1"]);
        assert_eq!(choose("", "").addrs, ["a:1", "b:2"]);
        choose("c:3", "").remember();
        assert_eq!(choose("", "a:1,c:3").addrs, ["c:3", "a:1"]);
        std::fs::write(dir.path().join(MANAGERS_FILE), b"\xff").unwrap();
        assert_eq!(choose("", "").addrs, [DEFAULT]);
    }
}
