//! The scripts for completion in the real shells, and the man pages in a real formatter.

use super::terminal::Terminal;
use super::{Dev, GTSTORE, text};
use crate::common::installed;
use std::process::Command;
use tempfile::TempDir;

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
        if installed(shell).is_none() {
            continue;
        }
        let command = format!("env GTSTORE_MANAGER={} {command}", dev.manager());
        let mut terminal = Terminal::of(&command, dir.path());
        terminal.types(&format!("{setup}; printf '<%s>' ready\r"));
        terminal.shows("<ready>");
        terminal.types(&format!("gtstore imp\t--keys\tdef\t-o js\tpack\t{show}"));
        terminal.shows("<gtstore><import><--keyspace><default><-o><json><packages.tsv>");
        terminal.types(&format!("gtstore-manager --prof\tdef\t--conf\tpack\t{show}"));
        terminal.shows("<gtstore-manager><--profile><default><--config><packages.tsv>");
    }
}

#[test]
fn every_man_page_is_formatted_without_a_warning() {
    let dir = TempDir::new().unwrap();
    assert!(Command::new(GTSTORE).arg("man").arg(dir.path().join("man1")).output().unwrap().status.success());
    let pages: Vec<_> =
        std::fs::read_dir(dir.path().join("man1")).unwrap().map(|page| page.unwrap().path()).collect();
    assert!(pages.len() > 30, "{pages:?}");
    for server in [env!("CARGO_BIN_EXE_gtstore-manager"), env!("CARGO_BIN_EXE_gtstore-storage")] {
        let page = dir.path().join("man1").join(server.rsplit('/').next().unwrap()).with_extension("1");
        let page = std::fs::read_to_string(page).unwrap().replace("\\-", "-");
        let help = text(&Command::new(server).arg("--help").output().unwrap().stdout);
        let flags: Vec<_> =
            help.lines().filter_map(|line| line.strip_prefix("        --")?.split(' ').next()).collect();
        let missing: Vec<_> = flags.iter().filter(|flag| !page.contains(&format!("\\fB--{flag}"))).collect();
        assert!(flags.len() > 10 && missing.is_empty(), "{server}: {missing:?} of {flags:?}");
    }
    if installed("groff").is_none() {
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
