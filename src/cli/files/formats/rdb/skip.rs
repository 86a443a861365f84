//! Skips the parts of a snapshot that are not imported, such as arrays and the data of modules.
//!
//! Each element takes at least one byte, so even a corrupt count cannot make a loop outlast the input.

use super::{Server, Snapshot, WAY_OUT, damaged};
use crate::files::record::refusal;
use Part::{Each, Fixed, Length, Slot, Text};
use gtstore_protocol::text::quoted;
use std::io;

/// A part of a value in the file.
#[derive(Clone, Copy)]
enum Part {
    /// A string.
    Text,
    /// A number in the variable-length encoding that RDB uses for lengths.
    Length,
    /// This many bytes.
    Fixed(u64),
    /// An element of an array: a tag, then a string or a number.
    Slot,
    /// A count, then these parts that many times.
    Each(&'static [Part]),
}

impl Snapshot<'_> {
    /// Skips a value that is neither a string nor a collection. Returns why its key fails.
    pub(super) fn skip_value(&mut self, kind: u8, key: &[u8]) -> io::Result<String> {
        let what = match (self.server, kind) {
            (_, 7) => self.skip_module().map(|()| "data of a module"),
            (Server::Redis, 28) => self.skip_array().map(|()| "an array"),
            (_, _) => Err(refusal(format!("it has data of an unknown type ({kind}); {WAY_OUT}"))),
        }?;
        Ok(format!("{} is {what}, not a string", quoted(key)))
    }

    /// Skips a module's id and what it has saved.
    pub(super) fn skip_module(&mut self) -> io::Result<()> {
        self.length()?;
        self.skip_tagged()
    }

    /// Skips what modules have attached to the next key.
    pub(super) fn skip_key_metadata(&mut self) -> io::Result<()> {
        (0..self.length()?).try_for_each(|_| self.skip(4).and_then(|()| self.skip_tagged()))
    }

    /// Skips the name and the ranges of a migration of slots.
    pub(super) fn skip_slot_import(&mut self) -> io::Result<()> {
        self.skip_parts(&[Text, Each(&[Length, Length])])
    }

    /// Skips two settings of a stream, the ids that its idempotent producers have used, and two counters.
    pub(super) fn skip_producers(&mut self) -> io::Result<()> {
        self.skip_parts(&[Length, Length, Each(&[Text, Each(&[Text, Length, Length])]), Length, Length])
    }

    /// Skips a module's data, in which each number or string is preceded by a tag that gives its type.
    fn skip_tagged(&mut self) -> io::Result<()> {
        loop {
            let part = match self.length()? {
                0 => return Ok(()),
                1 | 2 => Length,
                3 => Fixed(4),
                4 => Fixed(8),
                5 => Text,
                _ => return Err(damaged()),
            };
            self.skip_parts(&[part])?;
        }
    }

    fn skip_array(&mut self) -> io::Result<()> {
        let (count, has_cursor) = (self.length()?, self.length()? != 0);
        self.skip_parts(if has_cursor { &[Length] } else { &[] })?;
        (0..count).try_for_each(|_| self.skip_parts(&[Length, Slot]))
    }

    fn skip_parts(&mut self, parts: &[Part]) -> io::Result<()> {
        parts.iter().try_for_each(|part| match *part {
            Text => self.string().map(drop),
            Length => self.length().map(drop),
            Fixed(bytes) => self.skip(bytes),
            Slot => match self.length()? {
                0 | 3 => self.string().map(drop),
                1 | 2 => self.skip(8),
                _ => Err(damaged()),
            },
            Each(parts) => (0..self.length()?).try_for_each(|_| self.skip_parts(parts)),
        })
    }
}
