//! The manual is true: its links, its examples, its limits and its words.
//!
//! Tests elsewhere run the examples that need more than a local cluster, and write the generated tables.
//! `docs/testing.md` lists them.

mod limits;
mod links;
mod options;
mod sessions;

use std::fs;
use std::path::{Path, PathBuf};

/// Words that people do not search for, each with the one that they do.
const OTHER_WORDS: [(&str, &str); 7] = [
    ("processor", "CPU"),
    ("lifetime", "TTL"),
    ("authority", "CA"),
    ("folder", "directory"),
    ("closed cluster", "secure cluster"),
    ("the web page", "the web console"),
    ("given up", "evicted"),
];

/// A Markdown file.
struct Page {
    /// From the root of the repository.
    path: PathBuf,
    text: String,
}

/// A command in a `console` block.
struct Example {
    /// What stands before the command, such as `$`, `db1$` or `gtstore>`.
    prompt: String,
    command: String,
    output: String,
}

impl Page {
    fn read(path: impl AsRef<Path>) -> Self {
        let path = path.as_ref().to_owned();
        let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        Self { path, text }
    }

    /// The part of the page under this heading of the second level.
    fn section(&self, heading: &str) -> Self {
        let text = self.text.split("\n## ").find(|text| text.lines().next() == Some(heading));
        let text = text.unwrap_or_else(|| panic!("{} has no section {heading:?}", self.path.display()));
        Self { path: self.path.clone(), text: text.to_owned() }
    }

    fn is_for_users(&self) -> bool {
        let is_in = |dir: &str| self.path.parent() == Some(Path::new(dir));
        let is_for_contributors = self.path.ends_with("source.md") || self.path.ends_with("testing.md");
        (is_in("docs") || is_in("docs/reference")) && !is_for_contributors
    }

    /// The text without its code blocks.
    fn prose(&self) -> String {
        self.text.split("```").step_by(2).collect()
    }

    /// What the prose has in backticks.
    fn code_spans(&self) -> Vec<String> {
        self.prose().split('`').skip(1).step_by(2).map(|span| span.replace('\n', " ")).collect()
    }

    fn examples(&self) -> Vec<Example> {
        let blocks =
            self.text.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("console\n"));
        let mut examples: Vec<Example> = Vec::new();
        for line in blocks.flat_map(str::lines) {
            let (first, rest) = line.split_once(' ').unwrap_or_default();
            match examples.last_mut() {
                Some(last) if first == ">" => last.command += &format!("\n{rest}"),
                Some(last) if last.command.ends_with(['\\', '|']) => last.command += &format!("\n{line}"),
                Some(last) if !first.ends_with(['$', '>']) => last.output += &format!("{line}\n"),
                _ => examples.push(Example {
                    prompt: first.into(),
                    command: rest.into(),
                    output: String::new(),
                }),
            }
        }
        examples
    }
}

/// All files at or below these paths, without what builds and installers leave there.
fn files_in(roots: &[&str]) -> Vec<PathBuf> {
    let (mut paths, mut files) = (Vec::from_iter(roots.iter().map(PathBuf::from)), Vec::new());
    while let Some(path) = paths.pop() {
        match fs::read_dir(&path) {
            Ok(_) if path.ends_with("target") || path.ends_with("node_modules") => {}
            Ok(entries) => paths.extend(entries.map(|entry| entry.unwrap().path())),
            Err(_) => files.push(path),
        }
    }
    files.sort();
    files
}

fn pages() -> Vec<Page> {
    let files = files_in(&["README.md", "CHANGELOG.md", "docs", "bench", "tools"]).into_iter();
    files.filter(|path| path.extension().is_some_and(|extension| extension == "md")).map(Page::read).collect()
}

fn users_pages() -> Vec<Page> {
    pages().into_iter().filter(Page::is_for_users).collect()
}

fn report(rule: &str, broken: &[String]) {
    assert!(broken.is_empty(), "{rule}\n  {}\n", broken.join("\n  "));
}

#[test(story)]
fn the_manual_uses_the_words_of_the_field() {
    let mut broken = Vec::new();
    for page in users_pages().into_iter().chain([Page::read("README.md")]) {
        let prose = page.prose().split('`').step_by(2).collect::<String>().replace('\n', " ").to_lowercase();
        for (word, better) in OTHER_WORDS.iter().filter(|(word, _)| prose.contains(word)) {
            broken.push(format!("{}: write {better:?} for {word:?}", page.path.display()));
        }
    }
    report("people search a manual for the words that they know", &broken);
}
