//! The scripts for completion in the real shells, and the man pages in a real formatter.

use super::{Dev, GTSTORE, text};
use crate::common::tell_left_out;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// The search path, with `gtstore` in it.
pub(super) fn path() -> String {
    format!("{}:{}", Path::new(GTSTORE).parent().unwrap().display(), std::env::var("PATH").unwrap())
}

/// Whether a program is installed. Says so if it is not.
pub(super) fn has(program: &str) -> bool {
    let is_there = Command::new(program).arg("--version").output().is_ok();
    if !is_there {
        tell_left_out(&format!("{program} is not installed"));
    }
    is_there
}

#[test]
fn tab_completes_commands_options_keyspaces_and_files_in_each_shell() {
    let (dev, dir) = (Dev::start(1, 1, None), TempDir::new().unwrap());
    std::fs::write(dir.path().join("packages.tsv"), "").unwrap();
    // In place of the program, so that the completed line is shown and not run.
    let show = "\x01printf '<%s>' \r";
    for (shell, command, setup) in [
        ("bash", "bash --norc", "source <(gtstore completions bash)"),
        ("zsh", "zsh -f", "bindkey -e; autoload compinit; compinit -u -D; source <(gtstore completions zsh)"),
        ("fish", "fish -N", "gtstore completions fish | source"),
    ] {
        if !has(shell) {
            continue;
        }
        let command = format!("env GTSTORE_MANAGER={} {command}", dev.manager());
        let mut terminal = super::terminal::Terminal::of(&command, dir.path());
        terminal.types(&format!("{setup}; printf '<%s>' ready\r"));
        terminal.shows("<ready>");
        terminal.types(&format!("gtstore imp\t--keys\tdef\t-o js\tpack\t{show}"));
        terminal.shows("<gtstore><import><--keyspace><default><-o><json><packages.tsv>");
    }
}

#[test]
fn every_man_page_is_formatted_without_a_warning() {
    let dir = TempDir::new().unwrap();
    assert!(Command::new(GTSTORE).arg("man").arg(dir.path().join("man1")).output().unwrap().status.success());
    let pages: Vec<_> =
        std::fs::read_dir(dir.path().join("man1")).unwrap().map(|page| page.unwrap().path()).collect();
    assert!(pages.len() > 30, "{pages:?}");
    if !has("groff") {
        return;
    }
    let output =
        Command::new("groff").args(["-man", "-ww", "-Tascii", "-P-cbou"]).args(&pages).output().unwrap();
    assert_eq!(text(&output.stderr), "");
    for line in
        ["gtstore get --escaped 'photo\\xff'", "gtstore cluster weight NODE W [--apply]", "gtstore-del(1)"]
    {
        assert!(text(&output.stdout).contains(line), "{line}");
    }
}
