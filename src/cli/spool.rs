//! The temporary copy of a pipe, for commands that must check all of their input before they use any of it.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// A file without a name, in `TMPDIR` or else in the current directory. Its errors say how to make room for it.
pub(crate) struct Spool {
    file: File,
    directory: PathBuf,
}

impl Spool {
    pub(crate) fn new() -> io::Result<Self> {
        let create_in = |directory: PathBuf| match tempfile::tempfile_in(&directory) {
            Ok(file) => Ok(Self { file, directory }),
            Err(error) => Err(explained(&directory, &error)),
        };
        // The container image has no /tmp.
        create_in(std::env::temp_dir()).or_else(|error| create_in(PathBuf::from(".")).map_err(|_| error))
    }

    /// A handle from which the copy can be read. It shares its position with the writer, so rewind it first.
    pub(crate) fn reader(&self) -> io::Result<File> {
        self.file.try_clone()
    }
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes).map_err(|error| explained(&self.directory, &error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

fn explained(directory: &Path, error: &io::Error) -> io::Error {
    let text = format!(
        "a temporary copy cannot be kept in {}: {error}; set TMPDIR to a directory with room for it",
        directory.display()
    );
    io::Error::new(error.kind(), text)
}
