//! Small files that are read and replaced whole: certificates, keys, settings, tables and the access list.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Reads a regular file of at most `bytes_max`. Anything else is refused before it is opened, since a pipe may block.
pub fn read(path: &Path, bytes_max: usize) -> io::Result<Vec<u8>> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    read_any(path, bytes_max)
}

/// Like [`read`], for a path that the user has named. That may be a pipe, as in `<(command)`.
pub fn read_any(path: &Path, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(bytes_max as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > bytes_max {
        let text = format!("it is over the limit of {} KiB", bytes_max >> 10);
        return Err(io::Error::new(ErrorKind::FileTooLarge, text));
    }
    Ok(bytes)
}

/// Replaces a file atomically and durably. The permissions in `mode` are set before any content is written.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let draft = path.with_added_extension("draft");
    // Remove a leftover draft first, because it would keep its old permissions.
    let _ = fs::remove_file(&draft);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&draft)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    rename(&draft, path)
}

/// Renames a file durably.
pub fn rename(source: &Path, target: &Path) -> io::Result<()> {
    fs::rename(source, target)?;
    sync_name(target)
}

/// Makes a file's name durable. Some SMB and FUSE mounts cannot sync a directory, and leave that to their server.
pub fn sync_name(file: &Path) -> io::Result<()> {
    match File::open(file.with_file_name("."))?.sync_all() {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        synced => synced,
    }
}
