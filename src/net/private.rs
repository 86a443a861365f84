//! Files and directories that only their owner can read. Everything that holds keys, values or secrets is created here,
//! so that neither the umask nor the directory above decides who reads it.

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// The mode of a private file.
pub const FILE_MODE: u32 = 0o600;
/// The mode of a private directory.
const DIRECTORY_MODE: u32 = 0o700;
/// The bits of a mode that give rights to the group and to other users.
const SHARED_BITS: u32 = 0o077;

/// Options with which a newly created file is private.
#[must_use]
pub fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(FILE_MODE);
    options
}

/// A builder of private directories.
#[must_use]
pub fn directory() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(DIRECTORY_MODE);
    builder
}

/// Takes all rights to an existing file or directory from the group and from other users.
pub fn restrict(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.mode() & 0o7777;
    if mode & SHARED_BITS == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !SHARED_BITS))
}
