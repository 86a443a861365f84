//! The house rules, as a test: what a reviewer should never have to say.
//!
//! Words that are not allowed are put together from pieces here, so that
//! this file keeps its own rules.

#![allow(clippy::expect_used, reason = "where the sources cannot be read the test has failed")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const LINES_MAX: usize = 800;
const COLUMNS_MAX: usize = 120;

/// One Rust file.
struct Source {
    /// From the package's root, with forward slashes.
    path: String,
    text: String,
}

impl Source {
    /// Numbered lines, from 1.
    fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        (1..).zip(self.text.lines())
    }

    /// Numbered lines without what follows `//`.
    fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        self.lines().map(|(number, line)| (number, line.split("//").next().unwrap_or_default()))
    }
}

fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut paths = Vec::new();
    for folder in ["src", "tests", "tools", "bench"] {
        collect(&root.join(folder), &mut paths);
    }
    paths.sort();
    assert!(paths.len() > 20, "the sources are not where this test looks for them");
    let read = |path: PathBuf| {
        let short = path.strip_prefix(root).expect("below the root").to_string_lossy().replace('\\', "/");
        Source { path: short, text: fs::read_to_string(&path).expect("source files are text") }
    };
    paths.into_iter().map(read).collect()
}

fn collect(folder: &Path, paths: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    for path in entries.map(|entry| entry.expect("a readable folder").path()) {
        if path.is_dir() {
            collect(&path, paths);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            paths.push(path);
        }
    }
}

/// Fails with every place where a rule is broken, each as `file:line: what`.
fn report(rule: &str, broken: &[String]) {
    assert!(broken.is_empty(), "{rule}\n  {}\n", broken.join("\n  "));
}

/// Whether `word` stands in `line` and no identifier runs into it from the left.
fn has_path(line: &str, word: &str) -> bool {
    let joins = |before: char| before.is_alphanumeric() || before == '_';
    line.match_indices(word).any(|(at, _)| !line[..at].ends_with(joins))
}

#[test]
fn every_file_says_what_it_is_for() {
    let bare = |source: &Source| !source.text.starts_with("//!");
    let broken: Vec<_> =
        sources().iter().filter(|source| bare(source)).map(|source| format!("{}:1", source.path)).collect();
    report("every file begins with `//!`: what it owns, what it must never do, who calls it", &broken);
}

#[test]
fn no_file_is_too_long_to_read() {
    let mut broken = Vec::new();
    for source in sources() {
        let count = source.text.lines().count();
        if count > LINES_MAX {
            broken.push(format!("{}:{LINES_MAX}: it has {count} lines", source.path));
        }
    }
    report("a file has at most 800 lines, better 400: split it where its subjects part", &broken);
}

#[test]
fn no_line_is_too_wide() {
    let mut broken = Vec::new();
    for source in sources() {
        for (number, line) in source.lines() {
            let columns = line.chars().count();
            if columns > COLUMNS_MAX {
                broken.push(format!("{}:{number}: {columns} columns", source.path));
            }
        }
    }
    report("a line has at most 120 columns; a long string goes on behind a `\\`", &broken);
}

#[test]
fn nothing_is_left_to_be_done_later() {
    let words = [["TO", "DO"].concat(), ["FIX", "ME"].concat(), ["XX", "X"].concat()];
    let mut broken = Vec::new();
    for source in sources() {
        for (number, line) in source.lines() {
            for word in words.iter().filter(|word| has_path(line, word)) {
                broken.push(format!("{}:{number}: {word}", source.path));
            }
        }
    }
    report("what is worth doing is done now, or written down outside the code", &broken);
}

/// The crates that use no sockets, files, clocks, threads or randomness.
const PURE: [&str; 12] = [
    "src/protocol",
    "src/engine",
    "src/lua",
    "src/cluster/access",
    "src/cluster/values",
    "src/cluster/manager",
    "src/cluster/node",
    "src/admin",
    "src/backup",
    "src/mirror",
    "src/ports",
    "tools/sim",
];

/// Their `clippy.toml` forbids those parts of `std`. This keeps out the libraries that offer the same.
#[test]
fn pure_crates_depend_on_nothing_that_reaches_outside() {
    const OUTSIDE: [&str; 10] = [
        "fastrand",
        "gtstore-client",
        "gtstore-net",
        "mio",
        "nix",
        "rand",
        "rustix",
        "rustls",
        "signal-hook",
        "socket2",
    ];
    let mut broken = Vec::new();
    for folder in PURE {
        let tree = Command::new(env!("CARGO"))
            .args(["tree", "--frozen", "--all-features", "--edges=normal", "--prefix=none"])
            .current_dir(folder)
            .output()
            .expect("cargo runs");
        assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
        let tree = String::from_utf8_lossy(&tree.stdout);
        let names = tree.lines().filter_map(|line| line.split(' ').next());
        broken.extend(names.filter(|name| OUTSIDE.contains(name)).map(|name| format!("{folder}: {name}")));
        let lints = fs::read_to_string(Path::new(folder).join("clippy.toml")).unwrap_or_default();
        if !lints.contains("disallowed-methods") {
            broken.push(format!("{folder}: its clippy.toml is not that of a pure crate"));
        }
    }
    report("time, randomness and the world enter a pure crate as inputs, and leave it as outputs", &broken);
}

#[test]
fn tests_wait_on_conditions() {
    let sleep = ["thread", "::sleep"].concat();
    let mut broken = Vec::new();
    for source in sources().iter().filter(|source| source.path.starts_with("tests/")) {
        let mut function = String::new();
        for (number, line) in source.code() {
            if let Some((_, rest)) = line.split_once("fn ") {
                function =
                    rest.chars().take_while(|&letter| letter.is_alphanumeric() || letter == '_').collect();
            }
            let helper = ["poll", "wait", "until"].iter().any(|name| function.contains(name));
            if line.contains(&sleep) && !helper {
                broken.push(format!("{}:{number}: in `{function}`", source.path));
            }
        }
    }
    report("a test pauses only inside a helper named for polling or waiting on a condition", &broken);
}

/// `stopwatch` fails a test that has no core of its own, so such a test cannot bound wall time.
#[test]
fn system_tests_read_the_clock_through_the_gate() {
    let is_test = |source: &&Source| {
        source.path.starts_with("tests/system/") && !source.path.starts_with("tests/system/common/")
    };
    let mut broken = Vec::new();
    for source in sources().iter().filter(is_test) {
        let readings = source.code().filter(|(_, line)| has_path(line, "Instant::now"));
        broken.extend(readings.map(|(number, _)| format!("{}:{number}", source.path)));
    }
    report("bound wall time with `stopwatch` in a `#[test(timed)]`, and let time pass with `Timer`", &broken);
}

#[test]
fn the_page_of_the_library_lists_every_method_of_the_blocking_client() {
    let page = include_str!("../docs/client.md");
    let mut broken = Vec::new();
    for source in sources().iter().filter(|source| source.path.starts_with("src/client/store")) {
        let (mut owner, mut before) = ("", "");
        for (number, line) in source.code() {
            if std::mem::replace(&mut before, line).trim() == "#[doc(hidden)]" {
                continue;
            }
            if let Some(rest) = line.strip_prefix("impl ") {
                owner = rest.split([' ', '<']).next().unwrap_or_default();
            }
            let Some(method) =
                line.strip_prefix("    pub fn ").and_then(|rest| rest.split(['(', '<']).next())
            else {
                continue;
            };
            let table = page.split("\n\n").find(|table| table.starts_with(&format!("| `{owner}` |")));
            let mut names = table.unwrap_or_default().lines().filter_map(|row| row.split('|').nth(1));
            if owner != "StoreOptions" && !names.any(|names| names.contains(&format!("`{method}`"))) {
                broken.push(format!("{}:{number}: {owner}::{method}", source.path));
            }
        }
    }
    report("docs/client.md has each public method in the first column of its type's table", &broken);
}

/// The Redis port knows a limit's error by its first words. A reworded error would no longer be counted.
#[test]
fn the_errors_that_count_as_refusals_by_limits_still_exist() {
    const TABLE: &str = "src/ports/redis/session/refusals.rs";
    let (table, others): (Vec<_>, Vec<_>) = sources().into_iter().partition(|source| source.path == TABLE);
    let others: Vec<_> =
        others.iter().filter(|it| it.path.starts_with("src/") && !it.path.contains("test")).collect();
    let mut broken = Vec::new();
    for (number, line) in table[0].code() {
        for (_, words) in line.split('"').skip(1).step_by(2).filter_map(|text| text.split_once(' ')) {
            if !others.iter().any(|source| source.text.contains(words)) {
                broken.push(format!("{TABLE}:{number}: no error says `{words}`"));
            }
        }
    }
    report("name each limit's error as it is worded now", &broken);
}
