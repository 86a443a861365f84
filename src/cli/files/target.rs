//! The destination of an export. A file is written as `FILE.partial` and renamed when complete, so an existing
//! file is either untouched or fully replaced. A file that cannot be renamed over, such as one mounted into a
//! container, is overwritten with the complete export instead. Only its owner can read a new file.

use crate::exit::{CommandResult, Failure};
use gtstore_net::{private, random};
use gtstore_protocol::text::printable;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const STDOUT: &str = "standard output";

/// An export's destination, being written.
pub(crate) enum Target<'a> {
    /// Standard output, a device or a pipe, which is written directly.
    Straight { out: Box<dyn Write + 'a>, name: String },
    /// A regular file, which is written under a temporary name first.
    Beside {
        file: BufWriter<File>,
        /// The temporary path.
        partial: PathBuf,
        /// The final path.
        path: PathBuf,
    },
}

impl<'a> Target<'a> {
    /// Opens the named file, or `out` for `-`.
    pub(crate) fn open(out: &'a mut dyn Write, name: &str) -> Result<Self, Failure> {
        if name == "-" {
            return Ok(Self::straight(out, io::stdout().is_terminal(), STDOUT));
        }
        Self::open_file(name).map_err(|error| cannot_write(Path::new(name), &error))
    }

    fn straight(out: impl Write + 'a, is_terminal: bool, name: &str) -> Self {
        let out: Box<dyn Write> = if is_terminal { Box::new(Printable(out)) } else { Box::new(out) };
        Target::Straight { out, name: name.to_owned() }
    }

    fn open_file(name: &str) -> io::Result<Self> {
        let straight = |there: File| {
            let is_terminal = there.is_terminal();
            Ok(Self::straight(BufWriter::new(there), is_terminal, name))
        };
        // Replace the target of a symbolic link, not the link.
        let (path, there) = match OpenOptions::new().write(true).open(name) {
            Ok(there) if !there.metadata()?.is_file() => return straight(there),
            // The path names an open file descriptor, such as `/dev/stdout`. Append to it directly: if the file were
            // replaced by a rename, the process that holds the descriptor would still have the old file.
            Ok(_) if is_descriptor(Path::new(name)) => {
                return straight(OpenOptions::new().append(true).open(name)?);
            }
            Ok(there) => (fs::canonicalize(name)?, Some(there.metadata()?)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => (behind_links(Path::new(name)), None),
            Err(error) => return Err(error),
        };
        let mut partial = OsString::from(&path);
        partial.push(".partial");
        let partial = PathBuf::from(partial);
        let file = match alone(&partial) {
            Ok(file) => file,
            // The file exists, but no new file can be created beside it, so the export is first written to the system's
            // temporary directory. Other users share that directory, so this file stays readable only by its owner.
            Err(error) if there.is_some() && is_read_only(&error) => {
                let (file, partial) = temporary()?;
                return Ok(Target::Beside { file: BufWriter::new(file), partial, path });
            }
            Err(error) => return Err(error),
        };
        if let Some(there) = there {
            // An export that its owner has shared with `chmod` stays shared.
            file.set_permissions(there.permissions())?;
        }
        Ok(Target::Beside { file: BufWriter::new(file), partial, path })
    }

    pub(crate) fn writer(&mut self) -> &mut dyn Write {
        match self {
            Target::Straight { out, .. } => out,
            Target::Beside { file, .. } => file,
        }
    }

    /// Whether it is a plain file, which is written whole or not at all.
    pub(crate) fn is_file(&self) -> bool {
        matches!(self, Target::Beside { .. })
    }

    /// Whether [`finish`](Self::finish) would replace a file that is not empty.
    pub(crate) fn replaces_content(&self) -> bool {
        matches!(self, Target::Beside { path, .. } if fs::metadata(path).is_ok_and(|old| old.len() > 0))
    }

    /// Completes the export. A file is synced, then renamed.
    pub(crate) fn finish(mut self) -> CommandResult {
        let done = match &mut self {
            Target::Straight { out, .. } => out.flush(),
            Target::Beside { file, partial, path } => {
                match file.flush().and_then(|()| file.get_ref().sync_all()) {
                    Ok(()) => return replace(partial, path),
                    Err(error) => Err(error),
                }
            }
        };
        done.map_err(|error| self.discard(error))
    }

    /// Removes what was written of a file. Returns a clause that says so.
    pub(crate) fn abandon(self) -> String {
        let Target::Beside { partial, path, .. } = self else { return String::new() };
        // The reason for giving up matters more than a failure to clean up.
        let _ = fs::remove_file(&partial);
        format!("; {} was removed{}", partial.display(), old(&path))
    }

    /// Abandons the export after a write error.
    pub(crate) fn discard(self, error: io::Error) -> Failure {
        match self {
            // The reader closed the pipe.
            Target::Straight { .. } if error.kind() == io::ErrorKind::BrokenPipe => error.into(),
            // Errors of standard output already name it.
            Target::Straight { name, .. } if name == STDOUT => error.into(),
            Target::Straight { name, .. } => cannot_write(Path::new(&name), &error),
            Target::Beside { ref path, .. } => {
                Failure::error(cannot_write(path, &error).text + &self.abandon())
            }
        }
    }

    /// Keeps an incomplete export. Returns a clause that says where it is.
    pub(crate) fn keep_partial(mut self) -> Result<String, Failure> {
        if let Err(error) = self.writer().flush() {
            return Err(self.discard(error));
        }
        Ok(match self {
            Target::Straight { .. } => String::new(),
            Target::Beside { partial, path, .. } => {
                format!("; what could be read is in {}{}", partial.display(), old(&path))
            }
        })
    }
}

/// Wraps a terminal, and escapes the control characters written to it. Each write must end with a whole character.
struct Printable<W>(W);

impl<W: Write> Write for Printable<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write_all(printable(bytes).as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// A path followed by its chain of link targets. Use it only on links that the OS has just resolved: others may loop.
fn link_steps(path: &Path) -> impl Iterator<Item = PathBuf> {
    std::iter::successors(Some(path.to_owned()), |path| {
        let target = fs::read_link(path).ok()?;
        Some(path.parent().unwrap_or(Path::new("")).join(target))
    })
}

/// The final target of a dangling symbolic link, or the path itself if it is no link.
fn behind_links(path: &Path) -> PathBuf {
    link_steps(path).last().unwrap_or_else(|| path.to_owned())
}

/// Whether a path names an open descriptor, as `/dev/stdout` and `/dev/fd/3` do. Other files below `/dev` are files
/// like any other: `/dev/shm` is full of them.
fn is_descriptor(path: &Path) -> bool {
    link_steps(path).any(|step| {
        let folder = step.parent().and_then(|folder| fs::canonicalize(folder).ok());
        // On Linux `/dev/fd` is a link to `/proc/self/fd`.
        folder.is_some_and(|folder| {
            folder == Path::new("/dev/fd") || folder.starts_with("/proc") && folder.ends_with("fd")
        })
    })
}

/// Opens an empty file and locks it against other exports while it stays open.
fn alone(partial: &Path) -> io::Result<File> {
    loop {
        let file = private::options().write(true).create(true).truncate(false).open(partial)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let text = format!("another export is writing {}", partial.display());
                return Err(io::Error::new(io::ErrorKind::WouldBlock, text));
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
        // Another export may have renamed this file between our open and our lock.
        let is_still_there =
            fs::metadata(partial).is_ok_and(|now| file.metadata().is_ok_and(|ours| now.ino() == ours.ino()));
        if is_still_there {
            file.set_len(0)?;
            // An earlier export may have left the file with a wider mode. Some file systems have no modes to change.
            let _ = private::restrict(partial);
            return Ok(file);
        }
    }
}

/// Whether an error says that no file can be created in a directory.
fn is_read_only(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem)
}

/// Creates a file in the temporary directory, which only this user can open.
fn temporary() -> io::Result<(File, PathBuf)> {
    let path = std::env::temp_dir().join(format!("gtstore-{:032x}.partial", random::id()?));
    let file = private::options().write(true).create_new(true).open(&path).map_err(|error| {
        let text =
            format!("no file can be created in its directory or in {}: {error}; set TMPDIR", path.display());
        io::Error::new(error.kind(), text)
    })?;
    Ok((file, path))
}

/// Puts the complete file in its place. If that fails, the complete file is kept.
fn replace(partial: &Path, path: &Path) -> CommandResult {
    if fs::rename(partial, path).is_ok() {
        return gtstore_net::whole_file::sync_name(path).map_err(|error| cannot_write(path, &error));
    }
    overwrite(partial, path).map_err(|error| {
        let failure = cannot_write(path, &error);
        Failure::error(format!("{failure}; it may be incomplete, and the whole is in {}", partial.display()))
    })
}

fn overwrite(partial: &Path, path: &Path) -> io::Result<()> {
    let (mut source, mut target) =
        (File::open(partial)?, OpenOptions::new().write(true).truncate(true).open(path)?);
    io::copy(&mut source, &mut target)?;
    target.sync_all()?;
    fs::remove_file(partial)
}

fn old(path: &Path) -> String {
    if path.exists() { format!(", {} is as it was", path.display()) } else { String::new() }
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::error(format!("cannot write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{PermissionsExt, symlink};

    fn begun(path: &Path) -> Target<'static> {
        let mut target = Target::open_file(path.to_str().unwrap()).unwrap();
        target.writer().write_all(b"new").unwrap();
        target
    }

    #[test]
    fn two_exports_to_one_file_never_write_over_each_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("all");
        let first = begun(&path);
        let error = Target::open_file(path.to_str().unwrap()).err().unwrap();
        assert!(error.to_string().contains("another export is writing"), "{error}");
        first.finish().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        begun(&path).finish().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
    }

    #[test]
    fn an_earlier_file_is_replaced_by_a_whole_one_alone() {
        let dir = tempfile::tempdir().unwrap();
        let (path, partial) = (dir.path().join("all"), dir.path().join("all.partial"));
        fs::write(&path, b"old").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        let said = begun(&path).keep_partial().unwrap();
        assert!(said.contains("all.partial") && said.contains("all is as it was"), "{said}");
        assert_eq!((fs::read(&path).unwrap(), fs::read(&partial).unwrap()), (b"old".into(), b"new".into()));

        let failure = begun(&path).discard(io::Error::other("the disk is full"));
        assert!(failure.text.contains(".partial was removed"), "{failure}");
        assert_eq!((fs::read(&path).unwrap(), partial.exists()), (b"old".into(), false));

        begun(&path).finish().unwrap();
        assert_eq!((fs::read(&path).unwrap(), partial.exists()), (b"new".into(), false));
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_new_export_is_private_until_its_owner_shares_it() {
        let dir = tempfile::tempdir().unwrap();
        let (path, partial) = (dir.path().join("all"), dir.path().join("all.partial"));
        let exported_mode = || {
            begun(&path).finish().unwrap();
            fs::metadata(&path).unwrap().mode() & 0o777
        };
        assert_eq!(exported_mode(), 0o600);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        assert_eq!(exported_mode(), 0o644);
        fs::rename(&path, partial).unwrap();
        assert_eq!(exported_mode(), 0o600, "a leftover does not pass its mode on");
    }

    #[test]
    fn a_file_that_cannot_be_renamed_over_is_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("all");
        fs::write(&path, b"old and long").unwrap();
        let (mut file, partial) = temporary().unwrap();
        file.write_all(b"new").unwrap();
        let failure = replace(&partial, &dir.path().join("no/folder")).unwrap_err();
        assert!(failure.text.contains("the whole is in") && partial.exists(), "{failure}");
        overwrite(&partial, &path).unwrap();
        assert_eq!((fs::read(&path).unwrap(), partial.exists()), (b"new".into(), false));
    }

    #[test]
    fn a_link_stays_a_link_and_a_device_a_device() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("file"), dir.path().join("link"));
        fs::write(&file, b"old").unwrap();
        symlink(&file, &link).unwrap();
        begun(&link).finish().unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read(&file).unwrap(), b"new");
        assert!(matches!(begun(Path::new("/dev/null")), Target::Straight { .. }));
        if cfg!(target_os = "linux") {
            let full = begun(Path::new("/dev/full")).finish().unwrap_err();
            assert!(full.text.starts_with("cannot write /dev/full: No space left"), "{full}");
        }
        let open = File::open(&file).unwrap();
        let fd = PathBuf::from(format!("/dev/fd/{}", open.as_raw_fd()));
        begun(&fd).finish().unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"newnew", "what somebody has open is not replaced");
        let to_fd = dir.path().join("to-fd");
        symlink(&fd, &to_fd).unwrap();
        begun(&to_fd).finish().unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"newnewnew", "nor by way of a link");
        assert!(Target::open_file(dir.path().to_str().unwrap()).is_err(), "a directory is no file");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_file_in_shared_memory_is_replaced_like_any_other() {
        let dir = tempfile::tempdir_in("/dev/shm").unwrap();
        let path = dir.path().join("fd");
        fs::write(&path, b"old").unwrap();
        begun(&path).finish().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
    }

    #[test]
    fn a_link_without_a_file_is_given_one() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link, further) =
            (dir.path().join("file"), dir.path().join("link"), dir.path().join("further"));
        symlink("file", &link).unwrap();
        symlink(&link, &further).unwrap();
        begun(&further).finish().unwrap();
        assert!(fs::symlink_metadata(&further).unwrap().is_symlink());
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read(&file).unwrap(), b"new");
    }
}
