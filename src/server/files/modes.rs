//! Makes the files that a server finds in its data directory private. They may come from an earlier release, a copy, or
//! a container runtime that widens modes when it mounts a volume.
//!
//! The directory itself, and the files of others in it, keep their modes: it may be a mount point, or a directory that
//! holds more than this server's files.

use super::{COPIED, LOCK_FILE, MANAGERS_FILE, list, meter};
use crate::{audit, history};
use gtstore_engine::FileName;
use gtstore_net::private;
use std::fs;
use std::io;
use std::path::Path;

/// A server's files and directories that have no [`FileName`].
const OTHER_NAMES: [&str; 7] = [
    LOCK_FILE,
    list::NAME,
    meter::SPARE_FILE,
    meter::START_SPARE_FILE,
    MANAGERS_FILE,
    audit::DIRECTORY,
    history::DIRECTORY,
];

/// Takes the rights of other users from a server's files. A failure is only logged, because a server must also start
/// with files that it does not own, on a full disk, and on a file system without modes.
pub(super) fn restrict(dir: &Path) {
    if let Err(error) = restrict_entries(dir, is_servers) {
        log::warn!(
            "other users of this machine may be able to read the files in {}, whose modes cannot be changed: {error}",
            dir.display()
        );
    }
}

fn is_servers(name: &str) -> bool {
    let stem = name.strip_suffix(".draft").unwrap_or(name);
    FileName::from_text(name).is_some() || OTHER_NAMES.contains(&stem) || name.starts_with(COPIED)
}

/// Restricts the chosen entries of a directory, and everything below them. It goes on after an error, and returns the
/// first one. Symbolic links are not followed.
fn restrict_entries(dir: &Path, is_chosen: fn(&str) -> bool) -> io::Result<()> {
    let mut outcome = Ok(());
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let (path, kind) = (entry.path(), entry.file_type()?);
        if kind.is_symlink() || !is_chosen(&entry.file_name().to_string_lossy()) {
            continue;
        }
        outcome = outcome.and(private::restrict(&path));
        if kind.is_dir() {
            outcome = outcome.and(restrict_entries(&path, |_| true));
        }
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::super::Files;
    use super::*;
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

    #[test]
    fn a_start_makes_the_servers_files_private_and_leaves_all_others_alone() {
        let temp = tempfile::tempdir().unwrap();
        let path = |name: &str| temp.path().join(name);
        let own = ["log-0000000000000000", "table", "access.draft", "audit/keys.jsonl", "copied-1/manifest"];
        let foreign = ["notes", "tls/ca.pem"];
        for file in own.into_iter().chain(foreign).map(path) {
            let above = file.parent().unwrap();
            fs::create_dir_all(above).unwrap();
            fs::write(&file, b"").unwrap();
            fs::set_permissions(above, PermissionsExt::from_mode(0o775)).unwrap();
            fs::set_permissions(file, PermissionsExt::from_mode(0o664)).unwrap();
        }
        symlink("notes", path("lives")).unwrap();

        Files::open(temp.path()).unwrap();
        let mode = |name| path(name).metadata().unwrap().mode() & 0o777;
        assert_eq!(own.map(mode), [0o600; 5]);
        assert_eq!(["audit", "copied-1"].map(mode), [0o700; 2]);
        assert_eq!(foreign.map(mode), [0o664; 2]);
        assert_eq!([".", "tls"].map(mode), [0o775; 2]);
    }
}
