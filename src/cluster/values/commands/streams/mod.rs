//! Streams (`docs/design/collections.md`, "Streams"). This file opens one for a command, and stores what that has
//! changed.
//!
//! | file | owns |
//! |---|---|
//! | `id` | ids, and numbers that sort as bytes |
//! | `records` | how groups, consumers and pending entries are stored |
//! | `entries`, `removal` | XADD, XLEN, XRANGE and XSETID; XTRIM, XDEL and their kin |
//! | `read` | XREAD and XREADGROUP |
//! | `groups`, `pending`, `info` | XGROUP; XACK, XPENDING and claims; XINFO |
//! | `backlog` | how many entries wait for a group |
//! | `dump` | a stream's side of DUMP and RESTORE |

pub(crate) mod backlog;
mod dump;
pub(crate) mod entries;
pub(crate) mod groups;
mod id;
pub(crate) mod info;
pub(crate) mod pending;
pub(crate) mod read;
mod records;
pub(crate) mod removal;

use super::Conversion;
use super::view::{DAMAGED, Item, NOT_PORTABLE, View};
use super::work::{READ_ENTRY, Work};
use crate::footprint::{BUFFER, CHANGE, ITEM, STREAM_ENTRY};
use crate::kind::Kind;
use crate::limits::{STREAM_READ_BYTES, STREAM_READ_MEMORY_PART};
use crate::pages::stream::{Place, Trees};
use crate::pages::{PageCache, is_head};
use crate::prefixed::split_prefixed;
use crate::reply::Reply;
use bytes::Bytes;
use id::{Id, take_number, write_number};
use std::collections::BTreeMap;
use std::ops::Range;

/// The work of searching one byte of the entries and records in a key's own value, in steps of about a nanosecond.
const HEAD_BYTE_STEPS: usize = 2;

/// An opened stream.
struct Stream<'a> {
    trees: Trees<'a>,
    /// The highest id that the stream has ever had.
    last: Id,
    /// The highest id that XDEL, XDELEX or XACKDEL has removed.
    deleted: Id,
    /// How many entries the stream has ever had.
    added: u64,
    /// How many consumer groups the stream has ever had.
    groups_made: u64,
    /// The command's changes to the records of groups, consumers and pending entries, where `None` deletes. Reads
    /// during the command do not see them.
    changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    work: &'a Work,
    page_cache: &'a PageCache<'a>,
    /// The bytes of entries and new records at which a read ends its reply.
    read_bytes: usize,
    now_ms: u64,
}

/// An entry of a stream. Its fields and values alternate in `fields`, each after its length.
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
        let (Some(value), blank) = (self.stream_value(key)?, PageCache::blank()) else { return Ok(None) };
        read(&mut Stream::open(self, self.stream_page_cache(key, &blank)?, key, Some(&value))?).map(Some)
    }

    /// The number of entries in a key's stream; 0 for any other key.
    pub(crate) fn stream_len(&self, key: &[u8]) -> usize {
        self.read_stream(key, |stream| Ok(stream.len())).ok().flatten().unwrap_or(0)
    }

    /// Changes a key's stream. If `change` fails, nothing is changed. Returns `None` if the key is missing, unless
    /// `makes` asks to create the stream.
    fn change_stream<T>(
        &mut self,
        key: &Bytes,
        makes: bool,
        change: impl FnOnce(&mut Stream<'_>) -> Result<T, Reply>,
    ) -> Result<Option<T>, Reply> {
        let (old, blank) = (self.stream_value(key)?, PageCache::blank());
        if old.is_none() && !makes {
            return Ok(None);
        }
        let page_cache = self.stream_page_cache(key, &blank)?;
        let mark = page_cache.mark();
        let changed = Stream::open(self, page_cache, key, old.as_ref()).and_then(|mut stream| {
            let (result, value) = (change(&mut stream)?, stream.finish(key)?);
            if !is_head(Kind::Stream, &value)
                && old.as_ref().is_none_or(|old| value.len() > old.len() || is_head(Kind::Stream, old))
            {
                self.check_flat(value.len())?;
            }
            Ok((result, value))
        });
        let (result, value) = changed.inspect_err(|_| page_cache.undo(mark))?;
        // Pages may change only together with the key's value, so that is written even if it stays the same.
        if page_cache.mark() != mark || old.as_ref() != Some(&value) {
            self.put(key, Some(Item::encoded(Kind::Stream, value, self.expiry_ms(key))));
        }
        Ok(Some(result))
    }

    /// A key's value, if that is a stream in pages.
    pub(super) fn stream_head(&self, key: &[u8]) -> Option<&Bytes> {
        self.item(key).filter(|item| item.kind == Kind::Stream)?.head()
    }

    /// Copies a stream that is stored in pages into a single value.
    pub(super) fn flat_stream(&self, key: &[u8], head: &Bytes) -> Result<Bytes, Reply> {
        let flat = self.paged_stream(key, head)?.into_flat(self.flat_bytes_max())?;
        let flat = flat.ok_or_else(|| self.note_over_limit(NOT_PORTABLE))?;
        self.work().charge(HEAD_BYTE_STEPS * flat.len());
        self.check_portable(flat.len()).map(|()| flat)
    }

    pub(super) fn paged_stream(&self, key: &[u8], head: &Bytes) -> Result<Trees<'_>, Reply> {
        Ok(Trees::open(
            self.page_cache().ok_or_else(|| self.note_over_limit(NOT_PORTABLE))?,
            key,
            Some(head),
        )?)
    }

    fn stream_value(&self, key: &[u8]) -> Result<Option<Bytes>, Reply> {
        match self.item(key) {
            Some(item) if item.kind != Kind::Stream => Err(Reply::WRONG_TYPE),
            item => Ok(item.map(|item| item.stored().bytes)),
        }
    }

    fn stream_page_cache<'b>(
        &'b self,
        key: &[u8],
        blank: &'b PageCache<'b>,
    ) -> Result<&'b PageCache<'b>, Reply> {
        match self.is_paged(key) {
            true => self.page_cache().ok_or_else(|| self.note_over_limit(NOT_PORTABLE)),
            false => Ok(self.page_cache_for(key).unwrap_or(blank)),
        }
    }
}

impl<'a> Stream<'a> {
    fn open(
        view: &'a View<'_>,
        page_cache: &'a PageCache<'a>,
        key: &[u8],
        value: Option<&Bytes>,
    ) -> Result<Self, Reply> {
        let trees = Trees::open(page_cache, key, value)?;
        view.work().charge(HEAD_BYTE_STEPS * trees.head_bytes());
        let (mut last, mut deleted, mut added, mut groups_made) = (Id::MIN, Id::MIN, 0, 0);
        if value.is_some() {
            let facts = &mut &trees.facts[..];
            (last, deleted) = (Id::take(facts)?, Id::take(facts)?);
            (added, groups_made) = (take_number(facts)?, take_number(facts)?);
        }
        let (work, now_ms) = (view.work(), view.now_ms());
        // A transaction's commit must deliver what its trial has delivered, whatever memory is free by then.
        let read_bytes = match view.conversion {
            Conversion::AtOnce => {
                STREAM_READ_BYTES.min(page_cache.limits().memory_bytes() / STREAM_READ_MEMORY_PART)
            }
            Conversion::Deferred | Conversion::Due => STREAM_READ_BYTES,
        };
        let changes = BTreeMap::new();
        Ok(Self { trees, last, deleted, added, groups_made, changes, work, page_cache, read_bytes, now_ms })
    }

    fn finish(mut self, key: &[u8]) -> Result<Bytes, Reply> {
        let mut facts = Vec::with_capacity(32);
        [self.last, self.deleted].into_iter().for_each(|id| id.write(&mut facts));
        [self.added, self.groups_made].into_iter().for_each(|number| write_number(&mut facts, number));
        self.trees.facts = facts.into();
        self.work.charge(self.changes.len() * READ_ENTRY);
        self.hold(self.changes.len(), CHANGE)?;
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

    /// Charges the work and the memory of one search of the trees for this many items.
    fn spend(&self, items: usize) -> Result<(), Reply> {
        self.work.reserve(
            items.saturating_mul(READ_ENTRY).saturating_add(HEAD_BYTE_STEPS * self.trees.head_bytes()),
        )?;
        self.hold(items, STREAM_ENTRY)
    }

    /// As [`View::hold`].
    fn hold(&self, count: usize, bytes_each: usize) -> Result<(), Reply> {
        Ok(self.page_cache.hold(count.saturating_mul(bytes_each))?)
    }

    /// An entry as a reply: its id, and its fields and values.
    fn show(&self, Entry { id, fields }: &Entry) -> Result<Reply, Reply> {
        let (mut rest, mut words) = (&fields[..], Vec::new());
        while !rest.is_empty() {
            let word;
            (word, rest) = split_prefixed(rest).ok_or(DAMAGED)?;
            words.push(Reply::Bulk(fields.slice_ref(word)));
        }
        // Charge for the number of words, because even an empty one takes far more memory in a reply than in a page.
        self.work.reserve(words.len() * 2 * size_of::<Reply>())?;
        // The entry, its id and its list of words are three more items, in three buffers.
        self.hold(1, (words.capacity() + 3) * ITEM + 2 * BUFFER)?;
        Ok(Reply::Array(vec![(*id).into(), Reply::Array(words)]))
    }

    fn show_all(&self, entries: &[Entry]) -> Result<Reply, Reply> {
        entries.iter().map(|entry| self.show(entry)).collect::<Result<_, _>>().map(Reply::Array)
    }
}

/// The first `count` positions of a range.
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
