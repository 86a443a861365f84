//! Streams (`docs/design/streams.md`). This file opens one for a command, and stores what that has changed.
//!
//! | file | owns |
//! |---|---|
//! | `id` | ids, and numbers that sort as bytes |
//! | `records` | how groups, consumers and pending entries are stored |
//! | `entries`, `removal` | XADD, XLEN, XRANGE and XSETID; XTRIM, XDEL and their kin |
//! | `read` | XREAD and XREADGROUP |
//! | `groups`, `pending`, `info` | XGROUP; XACK, XPENDING and claims; XINFO |

pub(in crate::values) mod entries;
pub(in crate::values) mod groups;
mod id;
pub(in crate::values) mod info;
pub(in crate::values) mod pending;
pub(in crate::values) mod read;
mod records;
pub(in crate::values) mod removal;

use super::view::{DAMAGED, Item, NOT_PORTABLE, View};
use super::work::{READ_ENTRY, Work};
use crate::values::kind::Kind;
use crate::values::pages::stream::{Place, Trees};
use crate::values::pages::{Book, is_head};
use crate::values::prefixed::split_prefixed;
use crate::values::reply::Reply;
use bytes::Bytes;
use id::{Id, take_number, write_number};
use std::collections::BTreeMap;
use std::ops::Range;

/// Steps to search one byte of the entries and records in a key's own value.
const HEAD_BYTE_STEPS: usize = 2;

/// An opened stream.
struct Stream<'a> {
    trees: Trees<'a>,
    /// The highest id that it has had.
    last: Id,
    /// The highest id that XDEL and its kin have removed.
    deleted: Id,
    /// How many entries it has ever had.
    added: u64,
    /// How many groups it has ever had.
    groups_made: u64,
    /// The new values of records, which reads do not see.
    changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    work: &'a Work,
    now_ms: u64,
}

/// An entry's fields and values are stored in turn, each after its length.
struct Entry {
    id: Id,
    fields: Bytes,
}

impl View<'_> {
    /// Reads a key's stream. None if the key is missing.
    fn read_stream<T>(
        &self,
        key: &[u8],
        read: impl FnOnce(&mut Stream<'_>) -> Result<T, Reply>,
    ) -> Result<Option<T>, Reply> {
        let (Some(value), blank) = (self.stream_value(key)?, Book::blank()) else { return Ok(None) };
        read(&mut Stream::open(self, self.stream_book(key, &blank)?, key, Some(&value))?).map(Some)
    }

    /// The entries of a key's stream; 0 for any other key.
    pub(in crate::values) fn stream_len(&self, key: &[u8]) -> usize {
        self.read_stream(key, |stream| Ok(stream.len())).ok().flatten().unwrap_or(0)
    }

    /// Changes a key's stream, or nothing if that fails. None if the key is missing, unless it `makes` one.
    fn change_stream<T>(
        &mut self,
        key: &Bytes,
        makes: bool,
        change: impl FnOnce(&mut Stream<'_>) -> Result<T, Reply>,
    ) -> Result<Option<T>, Reply> {
        let (old, blank) = (self.stream_value(key)?, Book::blank());
        if old.is_none() && !makes {
            return Ok(None);
        }
        let book = self.stream_book(key, &blank)?;
        let mark = book.mark();
        let changed = Stream::open(self, book, key, old.as_ref()).and_then(|mut stream| {
            let (result, value) = (change(&mut stream)?, stream.finish(key)?);
            if !is_head(Kind::Stream, &value)
                && old.as_ref().is_none_or(|old| value.len() > old.len() || is_head(Kind::Stream, old))
            {
                self.check_flat(value.len())?;
            }
            Ok((result, value))
        });
        let (result, value) = changed.inspect_err(|_| book.undo(mark))?;
        // Pages change only with their head, even if that stays the same.
        if book.mark() != mark || old.as_ref() != Some(&value) {
            self.put(key, Some(Item::encoded(Kind::Stream, value, self.expiry_ms(key))));
        }
        Ok(Some(result))
    }

    /// A key's value, if that is a stream in pages.
    pub(super) fn stream_head(&self, key: &[u8]) -> Option<&Bytes> {
        self.item(key).filter(|item| item.kind == Kind::Stream)?.head()
    }

    /// A stream that is in pages as one value.
    pub(super) fn flat_stream(&self, key: &[u8], head: &Bytes) -> Result<Bytes, Reply> {
        let flat = self.paged_stream(key, head)?.into_flat(self.flat_bytes_max())?;
        let flat = flat.ok_or_else(|| self.note_over_limit(NOT_PORTABLE))?;
        self.work().charge(HEAD_BYTE_STEPS * flat.len());
        self.check_portable(flat.len()).map(|()| flat)
    }

    pub(super) fn paged_stream(&self, key: &[u8], head: &Bytes) -> Result<Trees<'_>, Reply> {
        Ok(Trees::open(self.book().ok_or_else(|| self.note_over_limit(NOT_PORTABLE))?, key, Some(head))?)
    }

    fn stream_value(&self, key: &[u8]) -> Result<Option<Bytes>, Reply> {
        match self.item(key) {
            Some(item) if item.kind != Kind::Stream => Err(Reply::WRONG_TYPE),
            item => Ok(item.map(|item| item.stored().bytes)),
        }
    }

    fn stream_book<'b>(&'b self, key: &[u8], blank: &'b Book<'b>) -> Result<&'b Book<'b>, Reply> {
        match self.is_paged(key) {
            true => self.book().ok_or_else(|| self.note_over_limit(NOT_PORTABLE)),
            false => Ok(self.book_for(key).unwrap_or(blank)),
        }
    }
}

impl<'a> Stream<'a> {
    fn open(
        view: &'a View<'_>,
        book: &'a Book<'a>,
        key: &[u8],
        value: Option<&Bytes>,
    ) -> Result<Self, Reply> {
        let trees = Trees::open(book, key, value)?;
        view.work().charge(HEAD_BYTE_STEPS * trees.head_bytes());
        let (mut last, mut deleted, mut added, mut groups_made) = (Id::MIN, Id::MIN, 0, 0);
        if value.is_some() {
            let facts = &mut &trees.facts[..];
            (last, deleted) = (Id::take(facts)?, Id::take(facts)?);
            (added, groups_made) = (take_number(facts)?, take_number(facts)?);
        }
        let (work, now_ms) = (view.work(), view.now_ms());
        Ok(Self { trees, last, deleted, added, groups_made, changes: BTreeMap::new(), work, now_ms })
    }

    fn finish(mut self, key: &[u8]) -> Result<Bytes, Reply> {
        let mut facts = Vec::with_capacity(32);
        [self.last, self.deleted].into_iter().for_each(|id| id.write(&mut facts));
        [self.added, self.groups_made].into_iter().for_each(|number| write_number(&mut facts, number));
        self.trees.facts = facts.into();
        self.work.charge(self.changes.len() * READ_ENTRY);
        self.trees.update(self.changes.into_iter())?;
        Ok(self.trees.finish(key)?)
    }

    fn entries(&mut self, range: Range<usize>) -> Result<Vec<Entry>, Reply> {
        self.spend(range.len())?;
        let entry = |(key, fields): (Bytes, Bytes)| Ok(Entry { id: Id::take(&mut &key[..])?, fields });
        self.trees.entries(range)?.into_iter().map(entry).collect()
    }

    fn first_entry(&mut self) -> Result<Option<Entry>, Reply> {
        Ok(self.entries(0..1)?.pop())
    }

    fn last_entry(&mut self) -> Result<Option<Entry>, Reply> {
        Ok(self.entries(self.len().saturating_sub(1)..self.len())?.pop())
    }

    /// The position of each id, and the fields of its entry if it has one.
    fn find(&mut self, ids: &[Id]) -> Result<Vec<Place>, Reply> {
        self.spend(ids.len())?;
        Ok(self.trees.find_entries(&ids.iter().map(|id| id.behind(&[])).collect::<Vec<_>>())?)
    }

    /// How many entries are below an id.
    fn count_below(&mut self, id: Id) -> Result<usize, Reply> {
        match id {
            Id::MIN => Ok(0),
            _ if id > self.last => Ok(self.len()),
            _ => Ok(self.find(&[id])?.pop().ok_or(DAMAGED)?.0),
        }
    }

    /// How many entries are not above an id.
    fn count_through(&mut self, id: Id) -> Result<usize, Reply> {
        match id.next() {
            Some(next) => self.count_below(next),
            None => Ok(self.len()),
        }
    }

    fn len(&self) -> usize {
        self.trees.len()
    }

    /// Counts one search of the trees for this many items.
    fn spend(&self, items: usize) -> Result<(), Reply> {
        self.work.reserve(
            items.saturating_mul(READ_ENTRY).saturating_add(HEAD_BYTE_STEPS * self.trees.head_bytes()),
        )
    }

    /// Its id, and its fields and values.
    fn show(&self, Entry { id, fields }: &Entry) -> Result<Reply, Reply> {
        let (mut rest, mut words) = (&fields[..], Vec::new());
        while !rest.is_empty() {
            let word;
            (word, rest) = split_prefixed(rest).ok_or(DAMAGED)?;
            words.push(Reply::Bulk(fields.slice_ref(word)));
        }
        // Empty fields take far more room in a reply than in a page.
        self.work.reserve(words.len() * 2 * size_of::<Reply>())?;
        Ok(Reply::Array(vec![(*id).into(), Reply::Array(words)]))
    }

    fn show_all(&self, entries: &[Entry]) -> Result<Reply, Reply> {
        entries.iter().map(|entry| self.show(entry)).collect::<Result<_, _>>().map(Reply::Array)
    }
}

/// The first `count` of some positions.
fn first(range: Range<usize>, count: usize) -> Range<usize> {
    range.start..range.start + range.len().min(count)
}

fn number(number: u64) -> Reply {
    Reply::Integer(i64::try_from(number).unwrap_or(i64::MAX))
}

fn text(word: &[u8]) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(word)
}

/// The error for options that a subcommand of XGROUP or XINFO does not have.
fn wrong_options(args: &[Bytes]) -> Reply {
    let (word, name) = (text(&args[1]), text(&args[0]).to_uppercase());
    Reply::error(format!(
        "ERR unknown subcommand or wrong number of arguments for '{word}'. Try {name} HELP."
    ))
}
