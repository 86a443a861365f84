//! The format of a backup file (a *run*), which is what one `backup create` writes: a header (head), the sorted
//! entries, and a trailer (tail).
//!
//! The format has been released and must stay compatible; `docs/design/backup.md` shows it. [`blocks`] implements the
//! container. Input is untrusted: it must never cause a panic, and no length is used before it is checked.

mod blocks;
#[cfg(test)]
mod tests;

use crate::entry::{Bucket, Name, Rank, salted_hash};
use crate::limits::{BLOCK_BYTES, BLOCK_BYTES_MAX};
use crate::{Entry, Error, Value};
use blocks::{BlockReader, BlockWriter, ENTRIES, HEAD, TAIL};
use bytes::Bytes;
use gtstore_protocol::limits::{
    KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX, MEMBERS_MAX, PREPARED_MAX, SECTORS_MAX,
    SIBLINGS_DECODED_MAX, STORED_VALUE_BYTES_MAX,
};
use gtstore_protocol::ring::{KeyspaceLimits, KeyspaceSettings, Level, LostPops, Placement, Reads};
use gtstore_protocol::types::{ClusterId, KeyspaceId, NodeId, SectorId, WallMs};
use gtstore_protocol::wire::backup::CutId;
use gtstore_protocol::wire::client::TransactionId;
use gtstore_protocol::wire::codec::{DecodeError, Reader, Writer};
use gtstore_protocol::wire::field::{
    Field, List, Max, NoneIsZero, Optional, Plain, Trailing, decode, encode,
};
use gtstore_protocol::wire::layout::structs;
use std::io::{Read, Seek, Write};

/// How a backup file encodes deletes. The discriminant is the file's format number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Deletes {
    /// A delete contains its key. Every release can read this format.
    Named = 1,
    /// A delete contains only hashes of its key, so that a backup taken after an erasure does not hold the erased name.
    Hashed = 2,
}

/// What a delete of [`Deletes::Hashed`] has in the place of its key.
struct HashedDelete {
    sector: SectorId,
    is_page: bool,
    tag: u32,
    hash: u64,
}

/// The header of a backup file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Head {
    /// The id of the snapshot that this backup restores.
    pub id: CutId,
    /// The id of the backup that this incremental backup builds on; `None` for a full backup.
    pub base: Option<CutId>,
    pub cluster: ClusterId,
    /// The time of the snapshot.
    pub at: WallMs,
    /// The number of the cluster's sectors, on which the order of entries depends.
    pub sectors: u16,
    /// The saved keyspaces, in the order of their ids.
    pub keyspaces: Vec<SavedKeyspace>,
    /// Prepared transactions that waited for a decision. Their writes are left out.
    pub prepared: Vec<TransactionId>,
    /// The encoded users and tokens.
    pub logins: Option<Bytes>,
    /// The limits of the keyspaces that do not have the defaults, if there are any. Release 0.3.0 refuses a header
    /// with a policy of level 12.
    pub limits: Option<Vec<(KeyspaceId, KeyspaceLimits)>>,
    /// The keyspaces that had the placement `together` (all keys on one set of owners). It may be `None` if there were
    /// none. If this is `Some`, so is `limits`.
    pub together: Option<Vec<KeyspaceId>>,
    /// The keyspaces that returned lost pops. It may be `None` if there were none. If this is `Some`, so is `together`.
    /// Release 0.3.0 refuses a header with this field.
    pub returning: Option<Vec<KeyspaceId>>,
    /// The keyspaces that had leased reads; it may be `None` if there were none. If this is `Some`, so is `returning`.
    pub leased: Option<Vec<KeyspaceId>>,
    /// The cluster's level, which tells the defaults of its settings. It is `None` below level 13, because release
    /// 0.4.0 refuses a header with this field. If this is `Some`, so is `leased`.
    pub level: Option<Level>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SavedKeyspace {
    /// The keyspace's id in the original cluster. The id also shows whether the keyspace is strong.
    pub id: KeyspaceId,
    pub name: String,
    pub settings: KeyspaceSettings,
}

/// The trailer of a backup file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Tail {
    /// The totals of each non-empty keyspace. They describe the whole restored state, including earlier backups of the
    /// chain.
    pub totals: Vec<(KeyspaceId, Totals)>,
    /// `written` counts this file's entries with values, and `deleted` counts its deletes.
    pub written: u64,
    pub deleted: u64,
    /// The owners whose copies could not all be read.
    pub missed: Vec<NodeId>,
    /// What is missing; `None` if the backup is complete. Release 0.2.0 refuses a trailer with this field, so it cannot
    /// mistake a partial backup for a complete one.
    pub gaps: Option<Gaps>,
}

/// What a partial backup could not save.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Gaps {
    /// The keyspaces in which keys may be missing or outdated.
    pub keyspaces: Vec<KeyspaceId>,
    /// Users and tokens were asked for, and are missing.
    pub users: bool,
}

/// The key count, size and checksum of one keyspace's entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Totals {
    /// The number of client keys. Pages of collections are not counted.
    pub keys: u64,
    /// The total bytes of keys and values.
    pub bytes: u64,
    digests: u64,
}

structs! {
    Head {
        id, base: NoneIsZero, cluster, at, sectors, keyspaces: List<KEYSPACES_MAX>,
        prepared: List<{ KEYSPACES_MAX * PREPARED_MAX }>, logins: Optional<Max<BLOCK_BYTES_MAX>>,
        limits: Trailing<List<KEYSPACES_MAX>>, together: Trailing<List<KEYSPACES_MAX>>,
        returning: Trailing<List<KEYSPACES_MAX>>, leased: Trailing<List<KEYSPACES_MAX>>, level: Trailing<Plain>,
    }
    SavedKeyspace { id, name: Max<KEYSPACE_NAME_BYTES_MAX>, settings }
    Entry { keyspace, key: Max<KEY_BYTES_MAX>, values: List<SIBLINGS_DECODED_MAX> }
    Value { kind, version, expiry: NoneIsZero, bytes: Max<STORED_VALUE_BYTES_MAX> }
    Tail { totals: List<KEYSPACES_MAX>, written, deleted, missed: List<MEMBERS_MAX>, gaps: Trailing<Plain> }
    Gaps { keyspaces: List<KEYSPACES_MAX>, users }
    HashedDelete { sector, is_page, tag, hash }
    Totals { keys, bytes, digests }
}

impl Head {
    /// The limits that a keyspace had.
    #[must_use]
    pub fn limits_of(&self, keyspace: KeyspaceId) -> KeyspaceLimits {
        self.limits.iter().flatten().find(|it| it.0 == keyspace).map_or(KeyspaceLimits::DEFAULT, |it| it.1)
    }

    /// The placement that a keyspace had.
    #[must_use]
    pub fn placement_of(&self, keyspace: KeyspaceId) -> Placement {
        let is_together = self.together.as_ref().is_some_and(|all| all.contains(&keyspace));
        if is_together { Placement::Together } else { Placement::Spread }
    }

    /// What a keyspace did with lost pops.
    #[must_use]
    pub fn lost_pops_of(&self, keyspace: KeyspaceId) -> LostPops {
        let returns = self.returning.as_ref().is_some_and(|all| all.contains(&keyspace));
        if returns { LostPops::Return } else { LostPops::Drop }
    }

    /// How a keyspace answered reads.
    #[must_use]
    pub fn reads_of(&self, keyspace: KeyspaceId) -> Reads {
        let is_leased = self.leased.as_ref().is_some_and(|all| all.contains(&keyspace));
        if is_leased { Reads::Leased } else { Reads::Confirmed }
    }
}

impl Tail {
    /// The number of keys in all keyspaces.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.totals.iter().fold(0, |keys, (_, totals)| keys.saturating_add(totals.keys))
    }

    /// The totals of one keyspace.
    #[must_use]
    pub fn of(&self, keyspace: KeyspaceId) -> Totals {
        self.totals.iter().find(|totals| totals.0 == keyspace).map(|totals| totals.1).unwrap_or_default()
    }

    /// Whether keys of a keyspace may be missing or outdated.
    #[must_use]
    pub fn lacks(&self, keyspace: KeyspaceId) -> bool {
        self.gaps.as_ref().is_some_and(|gaps| gaps.keyspaces.contains(&keyspace))
    }

    /// Whether users were asked for, and could not be saved.
    #[must_use]
    pub fn lacks_users(&self) -> bool {
        self.gaps.as_ref().is_some_and(|gaps| gaps.users)
    }

    /// Adds an entry to its keyspace's totals. Entries must be counted in sorted order.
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
    id: CutId,
    sectors: u16,
    deletes: Deletes,
    /// With hashed deletes, the entries of the current bucket. They are buffered because its deletes must be written
    /// first.
    waiting: Vec<(Rank, Entry)>,
}

impl<W: Write> RunWriter<W> {
    pub(crate) fn new(out: W, name: &str, head: &Head, deletes: Deletes) -> Result<Self, Error> {
        let mut blocks = BlockWriter::new(out, name, deletes)?;
        blocks.write(HEAD, &encode(head))?;
        let Head { id, sectors, .. } = *head;
        Ok(Self { blocks, entries: Writer::default(), id, sectors, deletes, waiting: Vec::new() })
    }

    /// Adds an entry. Entries must come in sorted order, and one without values is a delete.
    pub(crate) fn add(&mut self, entry: &Entry) -> Result<(), Error> {
        if self.deletes == Deletes::Named {
            return self.write(entry);
        }
        let (mut rank, mut entry) = (entry.rank(self.sectors), entry.clone());
        if self.waiting.first().is_some_and(|(first, _)| first.bucket != rank.bucket) {
            self.end_bucket()?;
        }
        if entry.values.is_empty() {
            let Bucket { shard: (_, sector), is_page, tag } = rank.bucket;
            let hash = salted_hash(&entry.key, self.id);
            (rank.name, entry.key) = (Name::Hash(hash), encode(&HashedDelete { sector, is_page, tag, hash }));
        }
        self.waiting.push((rank, entry));
        Ok(())
    }

    /// Writes the remaining entries and the trailer. Returns the file's length in bytes.
    pub(crate) fn finish(mut self, tail: &Tail) -> Result<u64, Error> {
        self.end_bucket()?;
        if !self.entries.is_empty() {
            self.end_block()?;
        }
        self.blocks.write(TAIL, &encode(tail))?;
        Ok(self.blocks.bytes)
    }

    fn end_bucket(&mut self) -> Result<(), Error> {
        let mut waiting = std::mem::take(&mut self.waiting);
        waiting.sort_by(|a, b| a.0.cmp(&b.0));
        waiting.iter().try_for_each(|(_, entry)| self.write(entry))
    }

    fn write(&mut self, entry: &Entry) -> Result<(), Error> {
        entry.write(&mut self.entries);
        if self.entries.len() >= BLOCK_BYTES { self.end_block() } else { Ok(()) }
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
    /// The trailer; `None` until all entries have been read.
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

    /// The next entry with its sort key; `None` once the trailer has been read.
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
        let rank = self.rank_of(&entry).map_err(|error| malformed(&self.blocks, error))?;
        if self.last.replace(rank.clone()).is_some_and(|last| last >= rank) {
            return Err(malformed(&self.blocks, DecodeError::Invalid("order of entries")));
        }
        Ok(Some((rank, entry)))
    }

    pub(crate) fn damage(&self, why: &str) -> Error {
        self.blocks.damage(why)
    }

    fn rank_of(&self, entry: &Entry) -> Result<Rank, DecodeError> {
        if self.blocks.deletes == Deletes::Named || !entry.values.is_empty() {
            return Ok(entry.rank(self.head.sectors));
        }
        let HashedDelete { sector, is_page, tag, hash } = decode(entry.key.clone())?;
        Ok(Rank { bucket: Bucket { shard: (entry.keyspace, sector), is_page, tag }, name: Name::Hash(hash) })
    }
}

/// Reads only the header of a backup file.
pub fn read_head(input: impl Read, name: &str) -> Result<Head, Error> {
    RunReader::new(input, name).map(|run| run.head)
}

/// Reads the header and the trailer of a backup file, without verifying the entries between them.
pub fn summarize(input: impl Read + Seek, name: &str) -> Result<(Head, Tail), Error> {
    let RunReader { mut blocks, head, .. } = RunReader::new(input, name)?;
    let tail = decode(blocks.skip_to_tail()?).map_err(|error| malformed(&blocks, error))?;
    Ok((head, tail))
}

fn malformed(blocks: &BlockReader<impl Read>, error: DecodeError) -> Error {
    blocks.damage(format!("is malformed: {error}"))
}
