//! Finds the backup files of a directory, or of one stream. A *run* is the file that one `backup create` writes, and a
//! *cut* is the snapshot that it is read from.
//!
//! ```text
//! 000041.backup   a run. It gets this name when it is whole and on disk
//! partial, cut    the run that is being written, and what is needed to resume it
//! pruned          a run that `prune` is rewriting
//! 000041.away     an empty file. Without its run, it says that `prune --spare` has the only copy on another disk
//! ```

use crate::exit::{Exit, Failure};
use crate::spool::Spool;
use crate::{interrupt, terminal};
use gtstore_backup::{Chain, Error, Head, History, Listed, Tail, read_head, summarize};
use gtstore_net::whole_file;
use gtstore_protocol::limits::backup::CUT_KEPT_MS;
use gtstore_server::console::say;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, IsTerminal, Seek};
use std::os::fd::AsFd;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

const EXTENSION: &str = "backup";
const AWAY: &str = "away";
/// The names of the files that hold the backup being written, and the description of its snapshot.
pub(super) const PARTIAL: &str = "partial";
pub(super) const CUT: &str = "cut";
const STANDARD_INPUT: &str = "standard input";

/// The backup files that a command has been given, by their numbers.
pub(super) struct Runs {
    all: BTreeMap<u64, Run>,
    /// The source as the user named it, for messages.
    pub(super) name: String,
}

enum Run {
    File(PathBuf),
    /// Standard input if that is a file, or else an unnamed temporary copy of the stream.
    Open(File),
}

/// The backup files, grouped by the cluster that their headers name.
pub(super) struct Catalog {
    pub(super) histories: Vec<History>,
    /// One error for each backup file whose cluster could not be read.
    pub(super) unknown: Vec<Error>,
}

/// A backup directory that this process has locked, so that no other process changes it.
pub(super) struct Directory {
    path: PathBuf,
    pub(super) runs: Runs,
    _lock: File,
}

impl Runs {
    /// Finds the backup files of a directory, or treats a file or `-` as a single backup. Fails if there is none.
    pub(super) fn open(source: &str) -> Result<Self, Failure> {
        let (path, name) = (Path::new(source), source.to_owned());
        let only = |run, name| Self { all: BTreeMap::from([(1, run)]), name };
        if source == "-" {
            terminal::check_stdin()?;
            if io::stdin().is_terminal() {
                return Err(Failure::usage_of(
                    "backup restore",
                    "standard input is a terminal: pipe a backup into it",
                ));
            }
            let run = stdin_as_file().map_or_else(|| copy(|| Ok(io::stdin())), |file| Ok(Run::Open(file)))?;
            return Ok(only(run, STANDARD_INPUT.to_owned()));
        }
        let kind = fs::metadata(path).map_err(|error| io_error(path, error))?;
        if kind.is_file() {
            return Ok(only(Run::File(path.to_owned()), name));
        }
        if !kind.is_dir() {
            let pipe = path.to_owned();
            return Ok(only(copy(move || File::open(pipe))?, name));
        }
        let runs = Self::in_directory(path)?;
        runs.latest().map(|_| runs).ok_or_else(|| no_backup(source))
    }

    fn in_directory(path: &Path) -> Result<Self, Error> {
        let mut all = BTreeMap::new();
        for found in fs::read_dir(path).map_err(|error| io_error(path, error))? {
            let file = found.map_err(|error| io_error(path, error))?.path();
            let run = file.with_extension(EXTENSION);
            if file.extension().is_some_and(|it| it == AWAY) && !run.exists() {
                return Err(Error::Refused(format!(
                    "`backup prune --spare` was killed while it moved a run. Copy the file gtstore-*.backup from its \
                     spare directory to {}. If that file is lost, delete {}",
                    run.display(),
                    file.display()
                )));
            }
            let number = file.file_stem().and_then(|stem| stem.to_str()?.parse().ok());
            all.extend(
                number.filter(|&number| file == file_of(path, number)).map(|it| (it, Run::File(file))),
            );
        }
        Ok(Self { all, name: path.display().to_string() })
    }

    pub(super) fn numbers(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.all.keys().copied()
    }

    pub(super) fn latest(&self) -> Option<u64> {
        self.numbers().next_back()
    }

    /// The name of a backup file in error messages.
    pub(super) fn name_of(&self, number: u64) -> String {
        if let Some(Run::File(path)) = self.all.get(&number) {
            path.display().to_string()
        } else {
            self.name.clone()
        }
    }

    /// A backup file's length in bytes.
    pub(super) fn bytes(&self, number: u64) -> Option<u64> {
        Some(self.read(number).ok()?.0.metadata().ok()?.len())
    }

    pub(super) fn summary(&self, number: u64) -> Result<(Head, Tail), Error> {
        self.read(number).and_then(|(file, name)| summarize(file, &name))
    }

    pub(super) fn head(&self, number: u64) -> Result<Head, Error> {
        self.read(number).and_then(|(file, name)| read_head(file, &name))
    }

    /// Groups the backups by cluster. The cluster of the latest backup comes last.
    pub(super) fn catalog(&self) -> Catalog {
        let (mut listed, mut unknown) = (Vec::new(), Vec::new());
        for number in self.numbers() {
            let read = match self.summary(number) {
                Ok((head, tail)) => Ok(Listed { number, head, tail: Some(tail) }),
                Err(Error::Damaged { .. }) => {
                    self.head(number).map(|head| Listed { number, head, tail: None })
                }
                Err(error) => Err(error),
            };
            match read {
                Ok(run) => listed.push(run),
                Err(error) => unknown.push(error),
            }
        }
        Catalog { histories: History::split(listed), unknown }
    }

    /// The numbers of the backups that backup `last` builds on, oldest first, followed by `last`.
    pub(super) fn chain_of(&self, last: u64) -> Result<Vec<u64>, Error> {
        let (mut chain, mut base) = (vec![last], self.head(last)?.base);
        for number in self.numbers().rev().filter(|&number| number < last) {
            let Some(wanted) = base else { break };
            let head = self.head(number)?;
            // The base is missing. Opening the incomplete chain reports that.
            if head.id != wanted {
                break;
            }
            chain.insert(0, number);
            base = head.base;
        }
        Ok(chain)
    }

    pub(super) fn files(&self, chain: &[u64]) -> Result<Vec<(File, String)>, Error> {
        chain.iter().map(|&number| self.read(number)).collect()
    }

    pub(super) fn chain(&self, last: u64) -> Result<Chain<File>, Error> {
        Chain::open(self.files(&self.chain_of(last)?)?)
    }

    fn read(&self, number: u64) -> Result<(File, String), Error> {
        let opened = match self.all.get(&number) {
            Some(Run::File(path)) => File::open(path),
            Some(Run::Open(file)) => file.try_clone().and_then(|mut file| file.rewind().map(|()| file)),
            None => {
                return Err(Error::Refused(format!(
                    "{} has no run {number}; see `gtstore backup list`",
                    self.name
                )));
            }
        };
        let run = self.name_of(number);
        opened.map(|file| (file, run.clone())).map_err(|error| Error::Io { run, error })
    }
}

impl Directory {
    /// Creates the directory if it is missing, accessible only to its owner, and locks it.
    pub(super) fn make(path: &str) -> Result<Self, Failure> {
        let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
        made.map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => {
                Failure::usage_of("backup create", &format!("{path} is not a directory"))
            }
            _ => io_error(Path::new(path), error).into(),
        })?;
        Self::lock(path)
    }

    pub(super) fn lock(path: &str) -> Result<Self, Failure> {
        let path = PathBuf::from(path);
        let lock = File::open(&path).map_err(|error| io_error(&path, error))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let text = format!("another backup or prune is writing to {}; wait for it", path.display());
                return Err(Failure::new(Exit::Conflict, text));
            }
            // Some network file systems do not support locks.
            Err(TryLockError::Error(error)) => say(format_args!(
                "warning: {} cannot be locked ({error}); make sure that nothing else writes to it",
                path.display()
            )),
        }
        let directory = Self { runs: Runs::in_directory(&path)?, path, _lock: lock };
        directory.runs.numbers().for_each(|number| directory.end_absence(number));
        Ok(directory)
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Creates a file that only its owner can read, replacing any file of that name.
    pub(super) fn begin(&self, name: &str) -> Result<(File, String), Error> {
        let path = self.file(name);
        let _ = fs::remove_file(&path);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        Ok((file.map_err(|error| io_error(&path, error))?, path.display().to_string()))
    }

    /// Syncs a file that [`begin`](Self::begin) has made, and renames it to the backup with this number.
    pub(super) fn finish(&self, file: File, name: &str, number: u64) -> Result<(), Error> {
        let draft = self.file(name);
        let synced = file.sync_all();
        // Some network shares cannot rename an open file.
        drop(file);
        synced
            .and_then(|()| whole_file::rename(&draft, &self.run_file(number)))
            .map_err(|error| io_error(&draft, error))
    }

    pub(super) fn run_file(&self, number: u64) -> PathBuf {
        file_of(&self.path, number)
    }

    /// Creates a marker file that says that this backup is temporarily on another disk, so that no command mistakes an
    /// older one for the latest.
    pub(super) fn begin_absence(&self, number: u64) -> Result<(), Error> {
        let marker = self.run_file(number).with_extension(AWAY);
        File::create(&marker)
            .and_then(|_| whole_file::sync_name(&marker))
            .map_err(|error| io_error(&marker, error))
    }

    /// Removes the marker that `begin_absence` has made, if there is one.
    pub(super) fn end_absence(&self, number: u64) {
        let _ = fs::remove_file(self.run_file(number).with_extension(AWAY));
    }

    pub(super) fn remove(&mut self, number: u64) -> Result<(), Error> {
        let run = self.run_file(number);
        fs::remove_file(&run).map_err(|error| io_error(&run, error))?;
        self.runs.all.remove(&number);
        Ok(())
    }

    /// Lists the backup files again, after one has been added.
    pub(super) fn reread(&mut self) -> Result<(), Error> {
        Runs::in_directory(&self.path).map(|runs| self.runs = runs)
    }

    /// Whether there is an interrupted backup whose snapshot the nodes may still have. A modification time in the
    /// future counts as recent, because a network share's clock may be ahead.
    pub(super) fn may_resume(&self) -> bool {
        let modified = fs::metadata(self.file(PARTIAL)).and_then(|about| about.modified());
        modified.is_ok_and(|at| at.elapsed().unwrap_or_default() < Duration::from_millis(CUT_KEPT_MS))
    }

    /// Removes the files of an unfinished backup.
    pub(super) fn remove_unfinished(&self) {
        let cut = self.file(CUT);
        for file in [self.file(PARTIAL), cut.with_added_extension("draft"), cut] {
            let _ = fs::remove_file(file);
        }
    }

    /// The free space in the directory in bytes, if the file system reports it.
    pub(super) fn free_bytes(&self) -> Option<u64> {
        let found = rustix::fs::statvfs(&self.path).ok().filter(|found| found.f_blocks > 0)?;
        Some(found.f_bavail.saturating_mul(found.f_frsize))
    }
}

pub(super) fn no_backup(directory: &str) -> Failure {
    Failure::new(Exit::NotFound, format!("{directory} has no backup; `gtstore backup create` makes one"))
}

pub(super) fn io_error(path: &Path, error: io::Error) -> Error {
    Error::Io { run: path.display().to_string(), error }
}

fn file_of(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:06}.{EXTENSION}"))
}

/// Standard input, if it is a file at its start. That needs no copy, and so no room on any disk.
fn stdin_as_file() -> Option<File> {
    let mut file = File::from(io::stdin().as_fd().try_clone_to_owned().ok()?);
    (file.metadata().ok()?.is_file() && file.stream_position().ok()? == 0).then_some(file)
}

/// Copies a stream to a temporary file, so that all of it can be checked before any of it is used.
fn copy<R: io::Read>(open: impl FnOnce() -> io::Result<R> + Send + 'static) -> Result<Run, Failure> {
    let copied = interrupt::abandoning(|| {
        let mut spool = Spool::new()?;
        io::copy(&mut open()?, &mut spool).and_then(|_| spool.reader())
    })?;
    copied.map(Run::Open).map_err(|error| Failure::error(format!("the stream cannot be copied: {error}")))
}
