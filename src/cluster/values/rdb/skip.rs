//! Skips what is not read, such as arrays and the data of modules.

use super::damaged;
use super::reader::Reader;
use Piece::{Each, Fixed, Length, Slot, Text};
use std::io;

/// A piece of a value in the file.
#[derive(Clone, Copy)]
enum Piece {
    /// A string.
    Text,
    /// A number in the variable-length encoding that RDB uses for lengths.
    Length,
    /// This many bytes.
    Fixed(u64),
    /// An element of an array: a tag, then a string or a number.
    Slot,
    /// A count, then these pieces that many times.
    Each(&'static [Piece]),
}

impl Reader<'_> {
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
        self.skip_pieces(&[Text, Each(&[Length, Length])])
    }

    /// Skips two settings of a stream, the ids that its idempotent producers have used, and two counters.
    pub(super) fn skip_producers(&mut self) -> io::Result<()> {
        self.skip_pieces(&[Length, Length, Each(&[Text, Each(&[Text, Length, Length])]), Length, Length])
    }

    /// Skips a module's data, in which each number or string is preceded by a tag that gives its type.
    fn skip_tagged(&mut self) -> io::Result<()> {
        loop {
            let piece = match self.length()? {
                0 => return Ok(()),
                1 | 2 => Length,
                3 => Fixed(4),
                4 => Fixed(8),
                5 => Text,
                _ => return Err(damaged()),
            };
            self.skip_pieces(&[piece])?;
        }
    }

    pub(super) fn skip_array(&mut self) -> io::Result<()> {
        let (count, has_cursor) = (self.length()?, self.length()? != 0);
        self.skip_pieces(if has_cursor { &[Length] } else { &[] })?;
        (0..count).try_for_each(|_| self.skip_pieces(&[Length, Slot]))
    }

    fn skip_pieces(&mut self, pieces: &[Piece]) -> io::Result<()> {
        pieces.iter().try_for_each(|piece| match *piece {
            Text => self.string().map(drop),
            Length => self.length().map(drop),
            Fixed(bytes) => self.skip(bytes),
            Slot => match self.length()? {
                0 | 3 => self.string().map(drop),
                1 | 2 => self.skip(8),
                _ => Err(damaged()),
            },
            Each(pieces) => (0..self.length()?).try_for_each(|_| self.skip_pieces(pieces)),
        })
    }
}
