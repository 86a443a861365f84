//! Writes a run's event log to a file, or prints its matching lines.

use crate::Asked;
use gtstore_server::console::say;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

/// Handles `--follow` and `--log`.
pub(crate) fn tell(asked: &Asked, seed: u64, journal: &[String]) {
    if let Some(text) = &asked.follow {
        follow(journal, text);
    }
    if asked.log.is_some() {
        write(asked, seed, journal);
    }
}

/// Prints the lines that contain `text`, each with the lines that say whether its message arrived.
fn follow(journal: &[String], text: &str) {
    let mut is_of_it = false;
    for line in journal {
        // An indented line says whether the preceding message arrived, was lost or was blocked.
        let is_more = line.get(12..).is_some_and(|rest| rest.starts_with("     "));
        is_of_it = if is_more { is_of_it } else { line.contains(text) };
        if is_of_it {
            println!("{line}");
        }
    }
}

/// Writes the log to the file that was asked for, or to one below the temporary directory.
pub(crate) fn write(asked: &Asked, seed: u64, journal: &[String]) {
    let usual = || std::env::temp_dir().join(format!("gtstore-sim-{seed}.log"));
    let path: PathBuf = asked.log.clone().unwrap_or_else(usual);
    match write_to(&path, journal) {
        Ok(()) => println!("event log: {}", path.display()),
        Err(error) => say(format_args!("gtstore-sim: cannot write {}: {error}", path.display())),
    }
}

fn write_to(path: &Path, lines: &[String]) -> std::io::Result<()> {
    let mut file = BufWriter::new(std::fs::File::create(path)?);
    for line in lines {
        writeln!(file, "{line}")?;
    }
    file.flush()
}
