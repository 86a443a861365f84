//! `backup prune --spare`: for a backup directory that is too full to merge backups in place. It merges a chain into
//! one full backup on another disk, removes the chain, and copies the result into the space that was freed.
//!
//! Meanwhile the file on the other disk is the backup's only copy. So the operator chooses the disk, and the file's
//! name is printed.

use super::prune::{DRAFT, merge};
use super::runs::{Directory, Runs, io_error};
use crate::exit::{CommandResult, Failure};
use gtstore_backup::{Chain, Error};
use gtstore_net::whole_file;
use gtstore_protocol::text::human_bytes;
use gtstore_server::console::say;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// A full backup, verified and synced, that is stored outside the backup directory.
pub(super) struct Spare {
    path: PathBuf,
    number: u64,
    bytes: u64,
}

impl Spare {
    /// Merges backup `number` and the backups that it builds on into a new file in the directory `place`.
    pub(super) fn write(place: &str, runs: &Runs, number: u64, is_quiet: bool) -> Result<Self, Error> {
        let path = Path::new(place).join(format!("gtstore-{:032x}.backup", runs.head(number)?.id));
        let (name, failed) = (path.display().to_string(), |error| io_error(&path, error));
        // The chain has been verified, so a file left by an earlier attempt is not needed.
        let _ = fs::remove_file(&path);
        let mut file =
            OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).map_err(failed)?;
        let written = merge(runs, number, (&mut file, &name), is_quiet).and_then(|bytes| {
            file.sync_all().and_then(|()| whole_file::sync_name(&path)).map_err(failed)?;
            Chain::open([(File::open(&path).map_err(failed)?, name)])?.verify(|_| Ok(()))?;
            Ok(bytes)
        });
        let bytes = written.inspect_err(|_| drop(fs::remove_file(&path)))?;
        Ok(Self { path, number, bytes })
    }

    /// Replaces this backup and the `old` ones before it with the merged file from the other disk. Ctrl-C does not
    /// interrupt this.
    pub(super) fn bring_back(self, directory: &mut Directory, old: &[u64]) -> CommandResult {
        let chain = [old, &[self.number]].concat();
        let freed: u64 = chain.iter().filter_map(|&number| directory.runs.bytes(number)).sum();
        if let Some(room) = directory.free_bytes().map(|free| free.saturating_add(freed))
            && room < self.bytes
        {
            let _ = fs::remove_file(&self.path);
            return Err(Failure::error(format!(
                "run {} needs {}, and would have only {}; keep fewer runs, or free some space",
                self.number,
                human_bytes(self.bytes),
                human_bytes(room)
            )));
        }
        let remedy = format!("copy {} to {}", self.path.display(), directory.run_file(self.number).display());
        say(format_args!("note: if this command is killed before it ends, {remedy}"));
        self.replace(directory, &chain).map_err(|error| {
            let _ = fs::remove_file(directory.file(DRAFT));
            Failure::from(error)
                .followed_by(&format!("Run {} is safe. Make room, and {remedy}.", self.number))
        })?;
        Ok(fs::remove_file(&self.path).map_err(|error| io_error(&self.path, error))?)
    }

    fn replace(&self, directory: &mut Directory, chain: &[u64]) -> Result<(), Error> {
        let mut source = File::open(&self.path).map_err(|error| io_error(&self.path, error))?;
        directory.begin_absence(self.number)?;
        chain.iter().rev().try_for_each(|&number| directory.remove(number))?;
        let (mut file, run) = directory.begin(DRAFT)?;
        io::copy(&mut source, &mut file).map_err(|error| Error::Io { run, error })?;
        directory.finish(file, DRAFT, self.number)?;
        directory.end_absence(self.number);
        directory.reread()
    }
}
