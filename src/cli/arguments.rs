//! Reads a command's positional arguments and option values, with a usage error for each way they can be wrong.

use super::exit::Failure;
use getopts::Matches;
use gtstore_client::Key;
use gtstore_protocol::text::unescaped;
use gtstore_server::args;
use std::fmt::Display;
use std::str::FromStr;

/// The arguments given to one command.
pub(super) struct Arguments<'a> {
    /// The command's name, for error messages.
    pub(super) name: &'static str,
    /// The command's synopsis, for error messages.
    pub(super) usage: &'static str,
    /// The positional arguments after the name.
    pub(super) words: &'a [String],
    pub(super) matches: &'a Matches,
}

impl Arguments<'_> {
    /// The usage error that shows the command's synopsis.
    pub(super) fn wrong(&self) -> Failure {
        Failure::usage_of(self.name, format!("usage: gtstore {} {}", self.name, self.usage).trim_end())
    }

    /// Requires that there are no positional arguments.
    pub(super) fn none(&self) -> Result<(), Failure> {
        let Some(word) = self.words.first() else { return Ok(()) };
        Err(Failure::usage_of(self.name, &format!("'{}' takes no arguments, but got '{word}'", self.name)))
    }

    /// Requires exactly `N` positional arguments.
    pub(super) fn exactly<const N: usize>(&self) -> Result<[String; N], Failure> {
        self.words.to_vec().try_into().map_err(|_| self.wrong())
    }

    /// Requires at most one positional argument.
    pub(super) fn optional(&self) -> Result<Option<String>, Failure> {
        if self.words.len() > 1 { Err(self.wrong()) } else { Ok(self.words.first().cloned()) }
    }

    /// Requires at least one positional argument.
    pub(super) fn some(&self) -> Result<&[String], Failure> {
        if self.words.is_empty() { Err(self.wrong()) } else { Ok(self.words) }
    }

    /// Converts a word to a key. With `--escaped`, the word is read as `keys` prints it, so that any bytes can be
    /// named.
    pub(super) fn key(&self, word: &str) -> Key {
        if self.has("escaped") {
            unescaped(word.as_bytes()).into()
        } else {
            Key::copy_from_slice(word.as_bytes())
        }
    }

    /// Requires a key and exactly `N` more positional arguments.
    pub(super) fn key_and<const N: usize>(&self) -> Result<(Key, [String; N]), Failure> {
        let (key, words) = self.words.split_first().ok_or_else(|| self.wrong())?;
        Ok((self.key(key), Arguments { words, ..*self }.exactly()?))
    }

    /// Requires a key as the only positional argument.
    pub(super) fn only_key(&self) -> Result<Key, Failure> {
        self.key_and().map(|(key, [])| key)
    }

    /// Requires one or more keys.
    pub(super) fn keys(&self) -> Result<Vec<Key>, Failure> {
        Ok(self.some()?.iter().map(|word| self.key(word)).collect())
    }

    /// Whether the option was given.
    pub(super) fn has(&self, option: &str) -> bool {
        self.matches.opt_present(option)
    }

    /// The option's value as typed.
    pub(super) fn text(&self, option: &str) -> Option<String> {
        self.matches.opt_str(option)
    }

    /// The option's parsed value. `what` describes the valid values, for the error message.
    pub(super) fn value<T: FromStr>(&self, option: &str, what: &str) -> Result<Option<T>, Failure> {
        let wrong = |text| Failure::usage(format!("{} takes {what}, not '{text}'", dashed(option)));
        self.text(option).map(|text| text.parse().map_err(|_| wrong(text))).transpose()
    }

    /// The option's span of time in milliseconds.
    pub(super) fn span_ms(&self, option: &str) -> Result<Option<u64>, Failure> {
        let span = self.text(option).map(|text| args::span_ms(&text)).transpose();
        span.map_err(|why| Failure::usage(format!("--{option}: {why}")))
    }

    /// The option's number of bytes.
    pub(super) fn size(&self, option: &str) -> Result<Option<u64>, Failure> {
        let size = self.text(option).map(|text| args::size(&text)).transpose();
        size.map_err(|why| Failure::usage(format!("--{option}: {why}")))
    }

    /// Requires that no two of these options were given.
    pub(super) fn at_most_one(&self, options: &[&str]) -> Result<(), Failure> {
        let mut given = options.iter().filter(|option| self.has(option));
        let (Some(one), Some(other)) = (given.next(), given.next()) else { return Ok(()) };
        let text = format!("{} and {} do not go together", dashed(one), dashed(other));
        Err(Failure::usage_of(self.name, &text))
    }

    /// Parses the option as a number from 1 to `max`. The client library would read 0 as "not given", and would
    /// silently clamp a larger number.
    pub(super) fn within<T>(&self, option: &str, what: &str, max: T) -> Result<Option<T>, Failure>
    where
        T: FromStr + PartialOrd + From<u8> + Display,
    {
        let what = format!("1 to {max} {what}");
        let Some(number) = self.value(option, &what)? else { return Ok(None) };
        if number >= T::from(1) && number <= max {
            return Ok(Some(number));
        }
        Err(Failure::usage(format!("{} takes {what}, not {number}", dashed(option))))
    }
}

/// The option's name with its dashes, as it is typed.
pub(super) fn dashed(option: &str) -> String {
    format!("{}{option}", if option.len() == 1 { "-" } else { "--" })
}
