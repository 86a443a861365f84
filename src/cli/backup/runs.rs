//! The runs of a backup: the files of a directory, or one stream.
//!
//! ```text
//! 000041.backup   a run. It gets this name when it is whole and on disk
//! partial, cut    the run that is being written, and what is needed to resume it
//! ```

use crate::exit::{Exit, Failure};
use crate::{interrupt, terminal};
use gtstore_backup::{Chain, Error, Head, Tail, summarize};
use gtstore_net::whole_file;
use gtstore_server::console::say;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, IsTerminal, Seek};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

const EXTENSION: &str = "backup";
const STANDARD_INPUT: &str = "standard input";

/// The runs that a command has been given, by their numbers.
pub(super) struct Runs {
    all: BTreeMap<u64, Run>,
    /// What the user has named.
    pub(super) name: String,
}

enum Run {
    File(PathBuf),
    /// A copy of standard input, without a name.
    Copied(File),
}

/// A directory that this process alone may change.
pub(super) struct Directory {
    path: PathBuf,
    pub(super) runs: Runs,
    _lock: File,
}

impl Runs {
    /// Finds the runs of a directory, or takes a file or `-` for one. There is at least one.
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
            return Ok(only(copy(|| Ok(io::stdin()))?, STANDARD_INPUT.to_owned()));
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

    /// What errors call a run.
    pub(super) fn name_of(&self, number: u64) -> String {
        if let Some(Run::File(path)) = self.all.get(&number) {
            path.display().to_string()
        } else {
            self.name.clone()
        }
    }

    /// A run's length in bytes.
    pub(super) fn bytes(&self, number: u64) -> Option<u64> {
        Some(self.read(number).ok()?.0.metadata().ok()?.len())
    }

    pub(super) fn summary(&self, number: u64) -> Result<(Head, Tail), Error> {
        self.read(number).and_then(|(file, name)| summarize(file, &name))
    }

    /// The numbers of a run's chain, up to that run.
    pub(super) fn chain_of(&self, last: u64) -> Result<Vec<u64>, Error> {
        let (mut chain, mut base) = (vec![last], self.summary(last)?.0.base);
        for number in self.numbers().rev().filter(|&number| number < last) {
            let Some(wanted) = base else { break };
            let (head, _) = self.summary(number)?;
            // Opening the chain then says that its start is missing.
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
            Some(Run::Copied(file)) => file.try_clone().and_then(|mut file| file.rewind().map(|()| file)),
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
    /// Makes the directory if there is none, for its owner alone, and locks it.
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
            // As on some network file systems.
            Err(TryLockError::Error(error)) => say(format_args!(
                "warning: {} cannot be locked ({error}); make sure that nothing else writes to it",
                path.display()
            )),
        }
        Ok(Self { runs: Runs::in_directory(&path)?, path, _lock: lock })
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Begins a file that only its owner can read, in the place of any other of that name.
    pub(super) fn begin(&self, name: &str) -> Result<(File, String), Error> {
        let path = self.file(name);
        let _ = fs::remove_file(&path);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        Ok((file.map_err(|error| io_error(&path, error))?, path.display().to_string()))
    }

    /// Syncs a file that [`begin`](Self::begin) has made, and gives it the name of a run.
    pub(super) fn finish(&self, (file, name): (&File, &str), number: u64) -> Result<(), Error> {
        let (draft, run) = (self.file(name), file_of(&self.path, number));
        file.sync_all()
            .and_then(|()| whole_file::rename(&draft, &run))
            .map_err(|error| io_error(&draft, error))
    }

    pub(super) fn remove(&self, number: u64) -> Result<(), Error> {
        let run = file_of(&self.path, number);
        fs::remove_file(&run).map_err(|error| io_error(&run, error))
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

/// Copies a stream to a temporary file, so that all of it can be checked before any of it is used.
fn copy<R: io::Read>(open: impl FnOnce() -> io::Result<R> + Send + 'static) -> Result<Run, Failure> {
    let copied = interrupt::abandoning(|| {
        let mut file = tempfile::tempfile()?;
        io::copy(&mut open()?, &mut file).map(|_| file)
    })?;
    copied.map(Run::Copied).map_err(|error| {
        let place = std::env::temp_dir();
        Failure::error(format!("the stream cannot be copied to {}: {error}; set TMPDIR", place.display()))
    })
}
