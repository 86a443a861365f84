//! The identity of a data directory: its cluster, node id, disk id and incarnations.
//!
//! Each start draws a random incarnation and makes it durable before it issues a dot. So no two writes share a dot,
//! whatever the disk has lost. A counter would repeat in a directory restored from a snapshot, and in two directories
//! cloned from one image.
//!
//! The directory lists its former incarnations with their final log positions. A peer that knows an unlisted one, or a
//! later position, has met a later state of this directory: see `peers::incarnations`.
//!
//! ```text
//! file    | block | the same block again |
//! block   | slot | past | stop | zeros |
//! slot    | magic u64 | cluster u128 | node u32 | disk u128 | incarnation u32 | boot u64 | starts u32
//!         | lacks synced writes u32 (0 none, 1 any, 1 + N those that node N lacked) | crc32c u32 |
//! past    | count u32 | former incarnations, the latest first: incarnation u32, log position u64 | crc32c u32 |
//! stop    | after an orderly stop: log position u64 | low half of the XXH3-64 of the block so far u32 |
//! ```
//! Unsynced writes are lost with the machine's memory, so a start under another boot id doubts them. A node that stops
//! in order has none, and marks that after its last sync. The next start then trusts the log on any machine, as it
//! would have in the same boot, and removes the mark before it serves. The mark says nothing about snapshots: peers
//! detect a restored directory with or without it.
//!
//! A process that is killed loses nothing that it has written, so a start changes the boot id only for a loss that it
//! has found. Recovery cuts off the signs of such a loss, so the doubt is made durable first. Asking the kernel for
//! failed writes uses up its report of them, so the boot id is also changed while a start waits for that answer.
//!
//! A node must be able to start on a full disk, to serve reads. So the two blocks are overwritten in place, one after
//! the other, and the block with more starts wins. An incarnation begins when both are durable: if one is lost later,
//! the other is still current. In format 1 the file ended after the second slot. It keeps that length while the disk
//! has no room to extend it.

use bytes::Bytes;
use gtstore_engine::{FileName, Storage, is_full, replace};
use gtstore_protocol::limits::FORMER_LIVES_MAX;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{Actor, ClusterId, DiskUuid, Incarnation, Lived, NodeId};
use gtstore_protocol::wire::codec::{DecodeError, Reader, Writer};
use std::io;
use twox_hash::XxHash3_64;

const MAGIC: u64 = u64::from_le_bytes(*b"GTSID002");
/// The magic of format 1, which counted incarnations from 1, had a 16-byte boot id, and listed no former incarnations.
const MAGIC_1: u64 = u64::from_le_bytes(*b"GTSID001");
const SLOT_BYTES: usize = 68;
/// At least the disk's unit of writing, so that a torn write damages only one block.
const BLOCK_BYTES: usize = 4096;
const STOP_BYTES: usize = 12;
const _: () = assert!(SLOT_BYTES + 8 + 12 * FORMER_LIVES_MAX + STOP_BYTES <= BLOCK_BYTES);
/// The final log position of an incarnation that has lost nothing.
pub(super) const ALL: u64 = u64::MAX;
/// The final log position of an incarnation whose log has not been recovered yet.
const UNREAD: u64 = 0;
/// Incarnations up to this number come from format 1's counter, so each implies all lower ones.
const COUNTED_MAX: u32 = 1 << 20;

/// The content of the identity file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Identity {
    /// The cluster; 0 before the first join.
    pub cluster_id: ClusterId,
    /// The node; 0 before the first join.
    pub node: NodeId,
    /// The directory's random id.
    pub disk_uuid: DiskUuid,
    /// The present incarnation.
    pub incarnation: Incarnation,
    /// The number of incarnations so far, including this one. It orders them.
    pub starts: u32,
    /// The machine's last boot in which no shard was in doubt. While the machine stays up, even unsynced writes are
    /// intact.
    pub boot_id: u64,
    /// Even synced writes may be missing, until the shards have been compared with all other owners.
    pub lacks_synced: Option<Lack>,
    /// Former incarnations, the latest first.
    pub former: Vec<Lived>,
    /// Set after an orderly stop with no shard in doubt: the log was synced at least up to this position.
    pub stopped_at: Option<u64>,
}

/// Which synced writes a directory may lack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lack {
    /// The writes that the named node lacked when it sent this one `sync` shards that were in doubt.
    InheritedFrom(NodeId),
    /// Any write may be missing: the directory was restored from a snapshot, or several nodes have sent it shards that
    /// were in doubt.
    Any,
}

impl Lack {
    /// The number for the identity file. Earlier releases read every number but 0 as `Any`.
    fn encode(lack: Option<Self>) -> u32 {
        lack.map_or(0, |lack| match lack {
            Self::InheritedFrom(node) => node.0.checked_add(1).unwrap_or(1),
            Self::Any => 1,
        })
    }

    fn decode(number: u32) -> Option<Self> {
        number
            .checked_sub(1)
            .map(|node| if node == 0 { Self::Any } else { Self::InheritedFrom(NodeId(node)) })
    }
}

/// An identity with a new incarnation, and the data that earlier incarnations may have lost.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Raised {
    /// The new identity.
    pub identity: Identity,
    /// This is a restart, so data held only in memory is gone.
    pub lost_memory: bool,
    /// The machine has rebooted without an orderly stop, or a sync has failed, so unsynced writes may be gone.
    pub lost_unsynced: bool,
    planted: Planted,
}

impl Raised {
    /// Records durably that unsynced writes may be lost. Recovery calls this before it cuts a tail that has a hole.
    ///
    /// # Errors
    /// The disk fails.
    pub fn note_loss(&mut self, storage: &mut impl Storage, boot_id: u64) -> io::Result<()> {
        if std::mem::replace(&mut self.lost_unsynced, true) || self.planted.is(Mutant::CutBeforeDoubt) {
            return Ok(());
        }
        self.identity.stopped_at = None;
        self.identity.doubt_unsynced(storage, boot_id)
    }

    /// Records that the log was recovered up to `end`.
    ///
    /// # Errors
    /// A message, if the disk fails.
    pub fn log_read(&mut self, storage: &mut impl Storage, boot_id: u64, end: u64) -> Result<(), String> {
        let unread = self.identity.former.iter_mut().filter(|lived| lived.until == UNREAD);
        unread.for_each(|lived| lived.until = end);
        // If the log ends before the stop mark's position, it was copied at another time than the identity file.
        let is_short = self.identity.stopped_at.is_some_and(|stopped_at| end < stopped_at);
        self.identity.stopped_at.take_if(|_| !self.planted.is(Mutant::KeepStopMark));
        self.lost_unsynced |= is_short;
        self.identity.boot_id = if self.lost_unsynced { !boot_id } else { boot_id };
        self.identity.overwrite(storage).map_err(|error| cannot_write(&error))
    }
}

/// Whether `lives` includes the incarnation of `from`, at least up to its log position.
pub(super) fn goes_on(lives: &[Lived], from: Lived) -> bool {
    let is_it = |own: &Lived| own.life == from.life && own.until >= from.until;
    lives.iter().any(|own| is_it(own) || (own.life.0 <= COUNTED_MAX && from.life < own.life))
}

fn cannot_write(error: &io::Error) -> String {
    let advice = if is_full(error) { "; free a few MiB or raise the quota, and start again" } else { "" };
    format!("the identity file cannot be written: {error}{advice}")
}

/// Appends the CRC-32C of `body`.
pub(super) fn sealed(body: Writer) -> Bytes {
    let body = body.into_bytes();
    let mut out = Writer::default();
    out.raw(&body);
    out.u32(crc32c::crc32c(&body));
    out.into_bytes()
}

impl Identity {
    /// The actor in the dots that this incarnation issues.
    #[must_use]
    pub fn actor(&self) -> Actor {
        Actor { node: self.node, incarnation: self.incarnation }
    }

    /// Whether this directory has had the incarnation.
    #[must_use]
    pub fn has_lived(&self, life: Incarnation) -> bool {
        goes_on(&self.lives().collect::<Vec<_>>(), Lived { life, until: UNREAD })
    }

    /// All incarnations, the present one first.
    pub(super) fn lives(&self) -> impl Iterator<Item = Lived> + '_ {
        std::iter::once(Lived { life: self.incarnation, until: ALL }).chain(self.former.iter().copied())
    }

    /// Records a missed incarnation, or a later position in a known one, once the directory has caught up with it.
    pub(super) fn learn(&mut self, lived: Lived) {
        match self.former.iter_mut().find(|known| known.life == lived.life) {
            Some(known) => known.until = known.until.max(lived.until),
            None => self.former.insert(0, lived),
        }
        self.former.truncate(FORMER_LIVES_MAX);
    }

    /// Begins an incarnation with an unused number. `chance` is the process's random seed, and `until` the final log
    /// position of the incarnation that ends.
    fn begin(&mut self, chance: u128, until: u64) {
        let draw = |salt| {
            let mut seed = chance.to_le_bytes().to_vec();
            seed.extend_from_slice(&self.starts.to_le_bytes());
            Incarnation(XxHash3_64::oneshot_with_seed(salt, &seed) as u32)
        };
        let is_free = |life: &Incarnation| life.0 > COUNTED_MAX && !self.has_lived(*life);
        let next = (0..).map(draw).find(is_free).unwrap_or_default();
        if self.incarnation != Incarnation(0) {
            self.former.insert(0, Lived { life: self.incarnation, until });
            self.shorten_past();
        }
        self.incarnation = next;
        self.starts = self.starts.saturating_add(1);
    }

    /// Keeps the list of former incarnations within its cap. Those in its older half that wrote nothing go first.
    /// Otherwise a long series of killed starts would push out the incarnation that the peers know, and they would
    /// take the directory for a restored one.
    fn shorten_past(&mut self) {
        if self.former.len() > FORMER_LIVES_MAX {
            let wrote_nothing = |&at: &usize| self.former[at].until == self.former[at + 1].until;
            let dropped = (FORMER_LIVES_MAX / 2..FORMER_LIVES_MAX).rfind(wrote_nothing);
            self.former.remove(dropped.unwrap_or(FORMER_LIVES_MAX));
        }
    }

    /// Begins a new incarnation without a restart.
    pub fn begin_life(&mut self, chance: u128) {
        self.begin(chance, ALL);
    }

    /// The file's bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut block = self.encode_block().to_vec();
        block.resize(BLOCK_BYTES, 0);
        block.repeat(2).into()
    }

    fn encode_block(&self) -> Bytes {
        let mut past = Writer::default();
        past.u32(u32::try_from(self.former.len()).unwrap_or(0));
        for lived in &self.former {
            past.u32(lived.life.0);
            past.u64(lived.until);
        }
        let mut out = Writer::default();
        out.raw(&self.encode_slot());
        out.raw(&sealed(past));
        if let Some(position) = self.stopped_at {
            out.u64(position);
            let checked = out.into_bytes();
            return [&checked[..], &stop_sum(&checked)].concat().into();
        }
        // The zeros overwrite the mark of an earlier orderly stop.
        out.raw(&[0; STOP_BYTES]);
        out.into_bytes()
    }

    fn encode_slot(&self) -> Bytes {
        let mut out = Writer::default();
        out.u64(MAGIC);
        out.u128(self.cluster_id.0);
        out.u32(self.node.0);
        out.u128(self.disk_uuid.0);
        out.u32(self.incarnation.0);
        out.u64(self.boot_id);
        out.u32(self.starts);
        out.u32(Lack::encode(self.lacks_synced));
        sealed(out)
    }

    /// Decodes the file. Early versions wrote only one slot, which is accepted too.
    ///
    /// # Errors
    /// The file is damaged or has an unknown format.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let [first, second] = blocks(bytes).map(|block| Self::decode_block(&block));
        match (first, second) {
            (Ok(first), Ok(second)) if second.starts > first.starts => Ok(second),
            (Err(_), Ok(second)) => Ok(second),
            (first, _) => first,
        }
    }

    fn decode_block(bytes: &Bytes) -> Result<Self, DecodeError> {
        let slot = bytes.slice(..SLOT_BYTES.min(bytes.len()));
        let mut identity = Self::decode_slot(&slot)?;
        if bytes.len() > SLOT_BYTES && bytes.starts_with(&MAGIC.to_le_bytes()) {
            identity.former = decode_past(&bytes.slice(SLOT_BYTES..))?;
            identity.stopped_at = decode_stop(bytes, SLOT_BYTES + 8 + 12 * identity.former.len());
        }
        Ok(identity)
    }

    fn decode_slot(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes.clone());
        let magic = reader.u64()?;
        if magic != MAGIC && magic != MAGIC_1 {
            return Err(DecodeError::Invalid("identity format"));
        }
        let (cluster_id, node) = (ClusterId(reader.u128()?), NodeId(reader.u32()?));
        let (disk_uuid, incarnation) = (DiskUuid(reader.u128()?), Incarnation(reader.u32()?));
        let boot_id = reader.u64()?;
        let (starts, lacks_synced) = match (reader.u32()?, reader.u32()?) {
            // In format 1 these bytes are the second half of the boot id.
            _ if magic == MAGIC_1 => (incarnation.0, None),
            (starts, lack) => (starts, Lack::decode(lack)),
        };
        let checked = bytes.len().saturating_sub(4);
        if reader.u32()? != crc32c::crc32c(bytes.get(..checked).unwrap_or_default()) {
            return Err(DecodeError::Invalid("identity checksum"));
        }
        reader.finish()?;
        let former = Vec::new();
        Ok(Self {
            cluster_id,
            node,
            disk_uuid,
            incarnation,
            starts,
            boot_id,
            lacks_synced,
            former,
            stopped_at: None,
        })
    }

    /// Overwrites the file in place. It must already have both slots.
    fn overwrite(&self, storage: &mut impl Storage) -> io::Result<()> {
        let (block, second) = (self.encode_block(), BLOCK_BYTES as u64);
        let room = storage.read_at(FileName::Identity, second, block.len())?.map_or(0, |there| there.len());
        storage.overwrite(FileName::Identity, 0, &block)?;
        let is_short = room < block.len();
        storage.overwrite(FileName::Identity, second, &if is_short { self.encode_slot() } else { block })
    }

    /// Makes the next start doubt all unsynced data. After a failed sync the kernel may have dropped dirty pages, and
    /// the holes look just like a segment's preallocated space.
    ///
    /// # Errors
    /// The disk takes neither the identity nor a new file.
    pub fn doubt_unsynced(&mut self, storage: &mut impl Storage, boot_id: u64) -> io::Result<()> {
        self.boot_id = !boot_id;
        // `overwrite` stops at its first error, so that one block stays intact. A damaged block also makes the next
        // start doubt unsynced data. If the overwrite fails, create an empty marker file instead. The kernel may drop a
        // page that it could not write, but it keeps a file's name until the file system is unmounted. A new mount
        // changes the boot id, which causes the doubt too.
        self.overwrite(storage).or_else(|_| storage.append(FileName::SyncFailed, &[]))
    }

    /// Records in the identity file that the node has stopped in order, provided that the file's incarnation is one of
    /// `lives`. All writes must be synced, and the log must reach `position`. The identity is read back from the file
    /// and changed there, because the one in memory may be larger and may not have fitted on a full disk.
    ///
    /// # Errors
    /// The disk fails. The next start under another boot id then doubts unsynced writes.
    pub fn mark_stop(
        storage: &mut impl Storage,
        lives: &[Incarnation],
        boot_id: u64,
        position: u64,
    ) -> io::Result<()> {
        let file = storage.read(FileName::Identity)?.filter(|file| !is_worn(file));
        // If the stored boot id is not the current one, some shards may still lack writes from before this start.
        // `stopped_at` is then not written, because it would make the next start trust the log to be complete.
        let is_sound = |stored: &Self| stored.boot_id == boot_id && lives.contains(&stored.incarnation);
        match file.and_then(|file| Self::decode(&file).ok()).filter(is_sound) {
            Some(stored) => Self { stopped_at: Some(position), ..stored }.overwrite(storage),
            None => Ok(()),
        }
    }

    /// Unless an orderly stop is recorded, asks `is_written_back` whether the disk has stored the last process's
    /// unsynced writes, and makes [`raise`](Self::raise) doubt them if not. The answer is given only once, and this
    /// process may be killed too. So the doubt is recorded first, and withdrawn after a good answer.
    ///
    /// # Errors
    /// A message, if the disk fails.
    pub fn check_after_kill<S: Storage>(
        storage: &mut S,
        boot_id: u64,
        is_written_back: impl FnOnce(&mut S) -> bool,
    ) -> Result<(), String> {
        let file = storage.read(FileName::Identity).map_err(|error| format!("the identity file: {error}"))?;
        // An overwrite would hide a damaged block from `raise`, which takes it as a reason for doubt.
        let stored = file.filter(|file| !is_worn(file)).and_then(|file| Self::decode(&file).ok());
        let Some(stored) = stored.filter(|stored| stored.stopped_at.is_none()) else { return Ok(()) };
        let doubting = Self { boot_id: !boot_id, ..stored.clone() };
        doubting.overwrite(storage).map_err(|error| cannot_write(&error))?;
        if is_written_back(storage) {
            stored.overwrite(storage).map_err(|error| cannot_write(&error))?;
        }
        Ok(())
    }

    /// Reads a directory's identity, or creates one for an empty directory, and durably begins a new incarnation. Call
    /// [`Raised::log_read`] after recovery. `chance` is a random seed.
    ///
    /// # Errors
    /// A message, if the file is damaged, is missing from a directory with data, or the disk fails.
    pub fn raise(
        storage: &mut impl Storage,
        chance: u128,
        boot_id: u64,
        planted: Planted,
    ) -> Result<Raised, String> {
        let read = storage.read(FileName::Identity).map_err(|error| format!("the identity file: {error}"))?;
        let length = read.as_ref().map_or(0, Bytes::len);
        let has_both = length >= BLOCK_BYTES + SLOT_BYTES;
        let is_worn = read.as_ref().is_some_and(is_worn);
        let before = match read {
            Some(bytes) => Some(Self::decode(&bytes).map_err(|error| {
                format!(
                    "the identity file is damaged ({error}): which node this was is not known. Move the directory \
                     away, and start with an empty one to join as a new node; the other owners have copies of \
                     what was here, and gtstore-storage --dump DIR prints it"
                )
            })?),
            None => None,
        };
        let files = storage.list().map_err(|error| format!("the data directory: {error}"))?;
        if before.is_none() && files.iter().any(|file| matches!(file, FileName::Segment(_) | FileName::Table))
        {
            return Err("the directory has data but no identity file; \
                        restore the file, or move the directory away to join as a new node"
                .to_owned());
        }
        let lost_memory = before.is_some();
        let has_failed = files.contains(&FileName::SyncFailed) && !planted.is(Mutant::IgnoreSyncFailed);
        // The fault that damaged one block may have destroyed other data.
        let is_faulty = is_worn || has_failed;
        let is_intact = |old: &Self| !is_faulty && (old.boot_id == boot_id || old.stopped_at.is_some());
        let lost_unsynced = before.as_ref().is_some_and(|old| !is_intact(old));
        let mut identity = match before {
            None => Self { disk_uuid: DiskUuid(chance), boot_id, ..Self::default() },
            // If unsynced writes may be lost, store an id that matches no boot, so that the next start doubts them too
            // if this one dies during recovery. The old boot id is never kept: the directory may return to that machine
            // after writes on this one.
            Some(old) => {
                let is_doubted = lost_unsynced || planted.is(Mutant::DoubtKilledStart);
                let boot_id = if is_doubted { !boot_id } else { boot_id };
                Self { boot_id, stopped_at: old.stopped_at.filter(|_| !is_faulty), ..old }
            }
        };
        if planted.is(Mutant::CountLives) {
            identity.starts += 1;
            identity.incarnation = Incarnation(identity.incarnation.0 + 1);
        } else if !lost_memory || !planted.is(Mutant::StableIncarnation) {
            identity.begin(chance, UNREAD);
        }
        let written = match length < 2 * BLOCK_BYTES {
            true => replace(storage, FileName::Identity, &identity.encode()),
            false => identity.overwrite(storage),
        };
        let written = match written {
            Err(error) if has_both && is_full(&error) => identity.overwrite(storage),
            written => written,
        };
        written.map_err(|error| cannot_write(&error))?;
        if has_failed {
            storage.remove(FileName::SyncFailed).map_err(|error| format!("the data directory: {error}"))?;
        }
        Ok(Raised { identity, lost_memory, lost_unsynced, planted })
    }
}

/// Splits the file into its two blocks.
fn blocks(file: &Bytes) -> [Bytes; 2] {
    [0, BLOCK_BYTES].map(|from| file.slice(from.min(file.len())..(from + BLOCK_BYTES).min(file.len())))
}

/// Whether either block is damaged or missing.
fn is_worn(file: &Bytes) -> bool {
    blocks(file).iter().any(|block| Identity::decode_block(block).is_err())
}

/// Decodes the mark of an orderly stop at offset `at` of a block. Its checksum covers the block, so a mark that an
/// older version has left behind a changed slot is void.
fn decode_stop(block: &Bytes, at: usize) -> Option<u64> {
    let (checked, sum) = block.get(..at + STOP_BYTES)?.split_last_chunk()?;
    let position = u64::from_le_bytes(*checked.last_chunk()?);
    (*sum == stop_sum(checked)).then_some(position)
}

/// The checksum of the stop mark. A CRC would not do: over parts that end with their own CRCs, it would be the same for
/// every slot.
fn stop_sum(checked: &[u8]) -> [u8; 4] {
    (XxHash3_64::oneshot(checked) as u32).to_le_bytes()
}

/// Decodes the list of former incarnations.
fn decode_past(bytes: &Bytes) -> Result<Vec<Lived>, DecodeError> {
    let mut reader = Reader::new(bytes.clone());
    let count = reader.u32()? as usize;
    if count > FORMER_LIVES_MAX {
        return Err(DecodeError::Invalid("former lives"));
    }
    let lives = (0..count).map(|_| Ok(Lived { life: Incarnation(reader.u32()?), until: reader.u64()? }));
    let lives = lives.collect::<Result<_, DecodeError>>()?;
    let checked = bytes.get(..4 + 12 * count).unwrap_or_default();
    if reader.u32()? == crc32c::crc32c(checked) {
        Ok(lives)
    } else {
        Err(DecodeError::Invalid("former lives"))
    }
}

#[cfg(test)]
mod tests;
