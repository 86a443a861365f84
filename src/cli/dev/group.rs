//! The names and addresses of a dev cluster's managers.
//!
//! Several managers find each other by their addresses. So those are chosen before the first start, and kept in
//! `DIR/managers`.

use super::ports::{ANY_PORT, preferred};
use crate::exit::Failure;
use gtstore_engine::FileName;
use gtstore_net::whole_file;
use std::io::{self, ErrorKind};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

pub(super) const MANAGER: &str = "manager";
pub(super) const MANAGER_PORT: u16 = 7400;
/// Manager N, from 2 on, prefers this port plus N. The ports above the first manager's port belong to the nodes.
const FURTHER_PORTS: u16 = 7300;
const FILE: &str = "managers";
const FILE_BYTES_MAX: usize = 1024;

/// The name of the manager at this index: `manager`, `manager-2` and so on. It is used at the prompt, and for
/// directories and logs.
pub(super) fn name(at: usize) -> String {
    if at == 0 { MANAGER.to_owned() } else { format!("{MANAGER}-{}", at + 1) }
}

/// The managers' addresses that an earlier run has stored. Empty if that run had a single manager.
pub(super) fn stored(dir: &Path, asked: Option<usize>) -> Result<Vec<String>, Failure> {
    let path = dir.join(FILE);
    let addrs: Vec<String> = match whole_file::read(&path, FILE_BYTES_MAX) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect(),
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(Failure::error(format!("cannot read {}: {error}", path.display()))),
    };
    if !addrs.is_empty() && asked.is_some_and(|count| count != addrs.len()) {
        let (dir, count) = (dir.display(), addrs.len());
        let text = format!(
            "{dir} has a cluster with {count} managers: leave out --managers, or name a new --data-dir"
        );
        return Err(Failure::usage_of("dev", &text));
    }
    Ok(addrs)
}

/// Chooses free ports for this many managers, and stores them.
pub(super) fn choose(dir: &Path, count: usize, any_ports: bool) -> io::Result<Vec<String>> {
    let ports = std::iter::once(MANAGER_PORT).chain(FURTHER_PORTS + 2..).take(count);
    let bind = |port| TcpListener::bind(if any_ports { ANY_PORT.to_owned() } else { preferred(port) });
    // All ports are held open at once, so that they differ.
    let held: Vec<TcpListener> = ports.map(bind).collect::<Result<_, _>>()?;
    let addrs: Vec<String> =
        held.iter().map(|it| Ok(it.local_addr()?.to_string())).collect::<io::Result<_>>()?;
    std::fs::write(dir.join(FILE), addrs.join("\n") + "\n")?;
    Ok(addrs)
}

/// The path of the most recently written table among the managers' directories. Any one manager may have been down, or
/// have lost its directory.
pub(super) fn latest_table(dir: &Path, count: usize) -> PathBuf {
    let tables = (0..count.max(1)).map(|at| dir.join(name(at)).join(FileName::Table.to_text()));
    tables.max_by_key(|path| path.metadata().and_then(|it| it.modified()).ok()).unwrap_or_default()
}
