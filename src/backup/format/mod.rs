//! The bytes of a *run*, which is what one `backup create` writes: a head, entries in their order, and a tail.
//!
//! The format is released, and `docs/design/backup.md` draws it. [`blocks`] has its frame. Bytes that are read here
//! come from outside: they never cause a panic, and no length counts before it is checked.

mod blocks;
#[cfg(test)]
mod tests;

use crate::entry::Rank;
use crate::limits::{BLOCK_BYTES, BLOCK_BYTES_MAX};
use crate::{Entry, Error, Value};
use blocks::{BlockReader, BlockWriter, ENTRIES, HEAD, TAIL};
use bytes::Bytes;
use gtstore_protocol::limits::{
    KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX, MEMBERS_MAX, PREPARED_MAX, SECTORS_MAX,
    SIBLINGS_DECODED_MAX, STORED_VALUE_BYTES_MAX,
};
use gtstore_protocol::ring::{KeyspaceLimits, KeyspaceSettings};
use gtstore_protocol::types::{ClusterId, KeyspaceId, NodeId, WallMs};
use gtstore_protocol::wire::backup::CutId;
use gtstore_protocol::wire::client::TransactionId;
use gtstore_protocol::wire::codec::{DecodeError, Reader, Writer};
use gtstore_protocol::wire::field::{Field, List, Max, NoneIsZero, Optional, Trailing, decode, encode};
use gtstore_protocol::wire::layout::structs;
use std::io::{Read, Seek, Write};

/// What a run says before its entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Head {
    /// Names the state that the run leads to.
    pub id: CutId,
    /// The state whose changes it has; `None` if it has every key.
    pub base: Option<CutId>,
    pub cluster: ClusterId,
    /// The time of the cut.
    pub at: WallMs,
    /// The number of the cluster's sectors, on which the order of entries depends.
    pub sectors: u16,
    /// In the order of their ids.
    pub keyspaces: Vec<SavedKeyspace>,
    /// Prepared transactions that waited for a decision. Their writes are left out.
    pub prepared: Vec<TransactionId>,
    /// The encoded users and tokens.
    pub logins: Option<Bytes>,
    /// The limits of the keyspaces that do not have the defaults, if there are any.
    pub limits: Option<Vec<(KeyspaceId, KeyspaceLimits)>>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SavedKeyspace {
    /// Its id in the cluster, which says whether it is strong.
    pub id: KeyspaceId,
    pub name: String,
    pub settings: KeyspaceSettings,
}

/// What a run says after its entries.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Tail {
    /// Of the whole state, the base included, for each keyspace with entries.
    pub totals: Vec<(KeyspaceId, Totals)>,
    /// The number of this run's entries with values, and of those without.
    pub written: u64,
    pub deleted: u64,
    /// The owners whose copies of eventual keys could not all be read.
    pub missed: Vec<NodeId>,
}

/// The sums over some entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Totals {
    /// Pages do not count.
    pub keys: u64,
    /// Of keys and values.
    pub bytes: u64,
    digests: u64,
}

structs! {
    Head {
        id, base: NoneIsZero, cluster, at, sectors, keyspaces: List<KEYSPACES_MAX>,
        prepared: List<{ KEYSPACES_MAX * PREPARED_MAX }>, logins: Optional<Max<BLOCK_BYTES_MAX>>,
        limits: Trailing<List<KEYSPACES_MAX>>,
    }
    SavedKeyspace { id, name: Max<KEYSPACE_NAME_BYTES_MAX>, settings }
    Entry { keyspace, key: Max<KEY_BYTES_MAX>, values: List<SIBLINGS_DECODED_MAX> }
    Value { kind, version, expiry: NoneIsZero, bytes: Max<STORED_VALUE_BYTES_MAX> }
    Tail { totals: List<KEYSPACES_MAX>, written, deleted, missed: List<MEMBERS_MAX> }
    Totals { keys, bytes, digests }
}

impl Head {
    /// The limits that a keyspace had.
    #[must_use]
    pub fn limits_of(&self, keyspace: KeyspaceId) -> KeyspaceLimits {
        self.limits.iter().flatten().find(|it| it.0 == keyspace).map_or(KeyspaceLimits::DEFAULT, |it| it.1)
    }
}

impl Tail {
    /// The keys of all keyspaces.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.totals.iter().fold(0, |keys, (_, totals)| keys.saturating_add(totals.keys))
    }

    /// The totals of one keyspace.
    #[must_use]
    pub fn of(&self, keyspace: KeyspaceId) -> Totals {
        self.totals.iter().find(|totals| totals.0 == keyspace).map(|totals| totals.1).unwrap_or_default()
    }

    /// Counts an entry of the state. Entries come in their order.
    pub(crate) fn count(&mut self, entry: &Entry) {
        if self.totals.last().is_none_or(|last| last.0 != entry.keyspace) {
            self.totals.push((entry.keyspace, Totals::default()));
        }
        if let Some((_, totals)) = self.totals.last_mut() {
            totals.keys += u64::from(!entry.is_page());
            totals.bytes += entry.bytes() as u64;
            totals.digests = totals.digests.wrapping_add(entry.digest());
        }
    }
}

pub(crate) struct RunWriter<W> {
    blocks: BlockWriter<W>,
    entries: Writer,
}

impl<W: Write> RunWriter<W> {
    pub(crate) fn new(out: W, name: &str, head: &Head) -> Result<Self, Error> {
        let mut blocks = BlockWriter::new(out, name)?;
        blocks.write(HEAD, &encode(head))?;
        Ok(Self { blocks, entries: Writer::default() })
    }

    pub(crate) fn add(&mut self, entry: &Entry) -> Result<(), Error> {
        entry.write(&mut self.entries);
        if self.entries.len() >= BLOCK_BYTES { self.end_block() } else { Ok(()) }
    }

    /// Returns the run's length in bytes.
    pub(crate) fn finish(mut self, tail: &Tail) -> Result<u64, Error> {
        if !self.entries.is_empty() {
            self.end_block()?;
        }
        self.blocks.write(TAIL, &encode(tail))?;
        Ok(self.blocks.bytes)
    }

    fn end_block(&mut self) -> Result<(), Error> {
        let entries = std::mem::take(&mut self.entries).into_bytes();
        self.blocks.write(ENTRIES, &entries)?;
        self.entries = Writer::reusing(entries);
        Ok(())
    }
}

pub(crate) struct RunReader<R> {
    blocks: BlockReader<R>,
    pub(crate) head: Head,
    entries: Reader,
    last: Option<Rank>,
    /// Once all entries have been read.
    pub(crate) tail: Option<Tail>,
}

impl<R: Read> RunReader<R> {
    pub(crate) fn new(input: R, name: &str) -> Result<Self, Error> {
        let mut blocks = BlockReader::new(input, name)?;
        let head = match blocks.next()? {
            (HEAD, bytes) => decode::<Head>(bytes).map_err(|error| malformed(&blocks, error))?,
            _ => return Err(malformed(&blocks, DecodeError::Invalid("first block"))),
        };
        if !(1..=SECTORS_MAX).contains(&usize::from(head.sectors)) {
            return Err(malformed(&blocks, DecodeError::Invalid("sectors")));
        }
        Ok(Self { blocks, head, entries: Reader::new(Bytes::new()), last: None, tail: None })
    }

    /// The next entry with its rank; `None` once the tail has been read.
    pub(crate) fn next(&mut self) -> Result<Option<(Rank, Entry)>, Error> {
        while self.entries.left() == 0 {
            if self.tail.is_some() {
                return Ok(None);
            }
            match self.blocks.next()? {
                (ENTRIES, bytes) => self.entries = Reader::new(bytes),
                (TAIL, bytes) => {
                    self.tail = Some(decode(bytes).map_err(|error| malformed(&self.blocks, error))?);
                    self.blocks.end()?;
                }
                _ => return Err(malformed(&self.blocks, DecodeError::Invalid("kind of block"))),
            }
        }
        let entry =
            Entry::read(&mut self.entries, "entry").map_err(|error| malformed(&self.blocks, error))?;
        let rank = entry.rank(self.head.sectors);
        if self.last.replace(rank.clone()).is_some_and(|last| last >= rank) {
            return Err(malformed(&self.blocks, DecodeError::Invalid("order of entries")));
        }
        Ok(Some((rank, entry)))
    }

    pub(crate) fn damage(&self, why: &str) -> Error {
        self.blocks.damage(why)
    }
}

/// Reads the head and the tail of a run, and checks nothing between them.
pub fn summarize(input: impl Read + Seek, name: &str) -> Result<(Head, Tail), Error> {
    let RunReader { mut blocks, head, .. } = RunReader::new(input, name)?;
    let tail = decode(blocks.skip_to_tail()?).map_err(|error| malformed(&blocks, error))?;
    Ok((head, tail))
}

fn malformed(blocks: &BlockReader<impl Read>, error: DecodeError) -> Error {
    blocks.damage(format!("is malformed: {error}"))
}
