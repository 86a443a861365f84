//! Adds the cluster's address to `config.toml`. The file belongs to the user, so one line is appended and nothing else
//! changes.

use super::{FILE, Source, TLS_DIR};
use crate::limits::CONFIG_BYTES_MAX;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Adds the manager's addresses to `config.toml` in `dir`, for the cluster whose certificates are in [`TLS_DIR`] there.
/// Returns the file's path.
///
/// # Errors
/// The file has settings that may be another cluster's, or cannot be written. It is unchanged then.
pub fn save_manager(dir: &Path, addrs: &[String]) -> Result<PathBuf, String> {
    let path = dir.join(FILE);
    let saved = open(&path).map_err(|error| error.to_string()).and_then(|(mut file, text)| {
        let Some(line) = addition(&text, addrs)? else { return Ok(()) };
        file.write_all(line.as_bytes()).and_then(|()| file.sync_all()).map_err(|error| {
            // Undo a partial write. Half a line is invalid TOML, which would make every command fail.
            let _ = file.set_len(text.len() as u64);
            error.to_string()
        })
    });
    saved.map_err(|why| format!("{} is left as it is: {why}", path.display()))?;
    Ok(path)
}

/// Opens or creates the file, locks it and reads it. The file is changed in place, which preserves a symlink and its
/// mode.
fn open(path: &Path) -> io::Result<(File, String)> {
    if path.metadata().is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("it is not a regular file"));
    }
    // Create the file with owner-only access, because the user may add a password or token later.
    let file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    file.lock()?;
    let mut text = String::new();
    (&file).take(CONFIG_BYTES_MAX as u64 + 1).read_to_string(&mut text)?;
    Ok((file, text))
}

/// What to append to a file with this text; `None` if it has one of the addresses already.
fn addition(text: &str, addrs: &[String]) -> Result<Option<String>, String> {
    let source = Source::parse(text)?;
    if source.tls.is_some_and(|tls| tls != TLS_DIR) {
        return Err("its 'tls' names other certificates".to_owned());
    }
    if let Some(named) = source.manager {
        let is_same = named.iter().any(|addr| addrs.contains(addr));
        return if is_same { Ok(None) } else { Err(format!("its 'manager' is {}", named.join(","))) };
    }
    if source.password.is_some() || source.token.is_some() {
        return Err("its password or token may be another cluster's".to_owned());
    }
    let start = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    let line = format!("{start}manager = {}\n", serde_json::Value::from(addrs.join(",")));
    let whole = format!("{text}{line}");
    if whole.len() > CONFIG_BYTES_MAX {
        return Err(format!("it would be over the limit of {} KiB", CONFIG_BYTES_MAX >> 10));
    }
    // Validate the result, because the addresses come from an invitation, which anybody may have written.
    Source::parse(&whole).map(|_| Some(line))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    /// The outcome of saving an address in a file with this text, and the text afterwards.
    fn saved(text: &str, addr: &str) -> (Result<PathBuf, String>, String) {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), text).unwrap();
        (save_manager(dir.path(), &[addr.to_owned()]), fs::read_to_string(dir.path().join(FILE)).unwrap())
    }

    #[test]
    fn the_address_is_added_once_below_what_the_user_wrote() {
        let wanted = "# mine\nmember_name = 'x' # too\nmanager = \"db1:7400\"\n";
        for text in ["# mine\nmember_name = 'x' # too", wanted] {
            let (outcome, after) = saved(text, "db1:7400");
            assert_eq!((outcome.is_ok(), after.as_str()), (true, wanted));
        }
    }

    #[test]
    fn a_file_that_may_be_for_another_cluster_stays_as_it_is() {
        for (text, said) in [
            ("manager = 'db9'", "'manager' is db9:7400"),
            ("tls = '/etc/other'", "other certificates"),
            ("token = 'sesame'", "another cluster's"),
            ("not toml", "line 1"),
            (&format!("#{}", "-".repeat(CONFIG_BYTES_MAX - 2)), "over the limit"),
        ] {
            let (outcome, after) = saved(text, "db1:7400");
            let why = outcome.unwrap_err();
            assert!(why.contains(said) && !why.contains("sesame") && after == text, "{why}");
        }
    }

    #[test]
    fn an_address_adds_no_other_setting() {
        let (outcome, after) = saved("", "a:1\"\nallow_plain = true\n#:1");
        assert_eq!((outcome.is_ok(), after.as_str()), (false, ""));
        let (_, after) = saved("", "a\"#\\:1");
        assert_eq!(Source::parse(&after).unwrap().manager.unwrap(), ["a\"#\\:1"]);
    }

    #[test]
    fn a_link_stays_a_link_and_a_new_file_is_private() {
        let (dir, addrs) = (tempfile::tempdir().unwrap(), ["db1:7400".to_owned()]);
        let path = save_manager(dir.path(), &addrs).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);

        let kept = dir.path().join("kept.toml");
        fs::write(&kept, "").unwrap();
        fs::remove_file(&path).unwrap();
        symlink(&kept, &path).unwrap();
        save_manager(dir.path(), &addrs).unwrap();
        assert!(path.is_symlink() && fs::read_to_string(kept).unwrap().contains("db1"));
    }
}
