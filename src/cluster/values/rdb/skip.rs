//! Skips what is not read, such as arrays and the data of modules.

use super::reader::Reader;
use super::{PRODUCER_IDS, damaged};
use Piece::{Each, Fixed, Length, Slot, Text};
use std::io;

/// The characters of which the names of modules' types consist. An id has six bits for each.
const NAME_LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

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
        self.skip_tagged().map(drop)
    }

    /// Skips what a module keeps outside its keys, such as the definitions of indexes.
    pub(super) fn skip_module_state(&mut self) -> io::Result<()> {
        // The id has nine letters, and ten bits of a version. A tagged number says when the state is to be loaded.
        let id = self.length()?;
        self.skip_pieces(&[Length, Length])?;
        if self.skip_tagged()? {
            let letter = |at: u64| char::from(NAME_LETTERS[(id >> (58 - 6 * at)) as usize & 63]);
            self.left_out.insert(format!("the data of a module ({})", String::from_iter((0..9).map(letter))));
        }
        Ok(())
    }

    /// Skips what modules have attached to the next key.
    pub(super) fn skip_key_metadata(&mut self) -> io::Result<()> {
        self.left_out.insert("what a module has attached to a key".into());
        (0..self.length()?).try_for_each(|_| self.skip(4).and_then(|()| self.skip_tagged().map(drop)))
    }

    /// Skips the earliest expiry of a set's members, and each member after its own expiry.
    pub(super) fn skip_expiring_set(&mut self) -> io::Result<()> {
        self.skip_pieces(&[Fixed(8), Each(&[Length, Text])])
    }

    /// Skips the paths of a path hash, each with its fields and values.
    pub(super) fn skip_path_hash(&mut self) -> io::Result<()> {
        self.skip_pieces(&[Each(&[Text, Each(&[Text, Text])])])
    }

    /// Skips the name and the ranges of a migration of slots.
    pub(super) fn skip_slot_import(&mut self) -> io::Result<()> {
        self.skip_pieces(&[Text, Each(&[Length, Length])])
    }

    /// Skips two settings of a stream, the ids that its idempotent producers have used, and two counters.
    pub(super) fn skip_producers(&mut self) -> io::Result<()> {
        self.skip_pieces(&[Length, Length])?;
        for _ in 0..self.length()? {
            self.skip_pieces(&[Text, Each(&[Text, Length, Length])])?;
            self.left_out.insert(PRODUCER_IDS.into());
        }
        self.skip_pieces(&[Length, Length])
    }

    /// Skips a module's data, in which each number or string is preceded by a tag that gives its type. Returns whether
    /// it has more than zeros, which are the counts of a module that is loaded and not used.
    fn skip_tagged(&mut self) -> io::Result<bool> {
        let mut has_data = false;
        loop {
            let piece = match self.length()? {
                0 => return Ok(has_data),
                1 | 2 => {
                    has_data |= self.length()? != 0;
                    continue;
                }
                3 => Fixed(4),
                4 => Fixed(8),
                5 => Text,
                _ => return Err(damaged()),
            };
            self.skip_pieces(&[piece])?;
            has_data = true;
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
