//! Draws random commands from `commands.txt`, which explains its own notation.

use gtstore_engine::testing::Rng;
use gtstore_values::table;
use std::collections::BTreeMap;

const TEXT: &str = include_str!("commands.txt");

/// The words of a command.
pub type Words = Vec<String>;

pub struct Grammar {
    pub rng: Rng,
    /// Whether the Redis is a current one. Only then are commands damaged, since errors change between versions.
    is_current: bool,
    rules: BTreeMap<&'static str, &'static str>,
}

impl Grammar {
    pub fn new(seed: u64, is_current: bool) -> Self {
        let rules = TEXT.lines().filter_map(|line| line.strip_prefix('$')?.split_once(" = "));
        Self { rng: Rng::new(seed), is_current, rules: rules.collect() }
    }

    /// The line of each command, in a random order.
    pub fn shuffled(&mut self) -> Vec<&'static str> {
        let commands = TEXT.lines().filter(|line| !line.is_empty() && !line.starts_with(['#', '$']));
        let mut lines: Vec<_> = commands.filter_map(|line| self.offered(line)).collect();
        lines.sort_by_cached_key(|_| self.rng.any());
        lines
    }

    /// The command of a line. One in eight has a word too many, too few, or a wrong one.
    pub fn command(&mut self, line: &str) -> Words {
        let mut words = self.words(line.trim_start_matches('!'));
        if self.is_current && !line.starts_with('!') && self.rng.once_in(8) {
            // Its name stays whole, so that each command runs in each round.
            let has_subcommand =
                table::find(words[0].as_bytes()).is_some_and(|spec| !spec.subcommands.is_empty());
            let name_words = words.len().min(1 + usize::from(has_subcommand));
            let at = self.rng.range(name_words as u64, words.len() as u64) as usize;
            let junk = if self.rng.once_in(3) { Vec::new() } else { self.words("$junk") };
            let end = if junk.is_empty() || self.rng.once_in(2) { words.len().min(at + 1) } else { at };
            words.splice(at..end, junk);
        }
        if self.rng.once_in(4) {
            words[0].make_ascii_lowercase();
        }
        words
    }

    pub fn words(&mut self, template: &str) -> Words {
        self.expand(template)
            .split_whitespace()
            .map(|word| word.replace("''", "").replace('~', " ").replace("<<", "{").replace(">>", "}"))
            .map(|word| word.replace('≈', "~").replace('§', "$"))
            .collect()
    }

    /// Draws one of the choices in `text`, and expands what that holds.
    fn expand(&mut self, text: &str) -> String {
        let choices: Vec<_> =
            split(text, '|').into_iter().filter_map(|choice| self.offered(choice)).collect();
        let mut rest = *self.rng.pick(&choices).unwrap();
        let mut out = String::new();
        while let Some(at) = rest.find(['{', '$']) {
            out += &rest[..at];
            let (mark, after) = rest[at..].split_at(1);
            if mark == "{" {
                let inner = split(after, '}')[0];
                out += &self.expand(inner);
                rest = &after[inner.len() + 1..];
            } else {
                rest = after.trim_start_matches(|letter: char| letter.is_ascii_lowercase());
                out += &match &after[..after.len() - rest.len()] {
                    "lifetime" => self.rng.range(1_000_000, 9_999_999).to_string(),
                    name => self.expand(self.rules[name]),
                };
            }
        }
        out + rest
    }

    fn offered<'a>(&self, choice: &'a str) -> Option<&'a str> {
        choice.strip_prefix('@').map_or(Some(choice), |choice| self.is_current.then_some(choice))
    }
}

/// Splits a text at each `mark` that is outside braces.
fn split(text: &str, mark: char) -> Vec<&str> {
    let mut depth = 0;
    text.split(|letter| {
        let is_mark = letter == mark && depth == 0;
        depth += i32::from(letter == '{') - i32::from(letter == '}');
        is_mark
    })
    .collect()
}
