//! The frames that this node holds: logged whole, until a majority has merged them or they can never be chosen.
//!
//! They are kept in memory. On the disk each has a numbered slot on a shelf of its own, in chunks that fit a record:
//!
//! ```text
//! key | slot u32 | chunk u8 |      stamp | the frame's length |      value | its bytes from chunk * CHUNK_BYTES on |
//! ```
//! Slots are used again, because the log remembers each key that it was told to forget.

use super::Replica;
use crate::base::Base;
use crate::invariants::ensure;
use crate::limits::{FRAME_OVERDUE_MS, FRAMES_REPLY_BYTES};
use bytes::Bytes;
use gtstore_engine::{
    Engine, Fetched, HashedKey, Loaded, ReadDone, ReadRequest, Storage, Ticket, read_stretch,
};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Ballot, Instant, Key, KeyspaceId, SectorId, Shard, Stamp};
use gtstore_protocol::version::{Content, Few, Object, Sibling};
use gtstore_protocol::wire::peer::{Entry, Frame, FrameId, PeerReply};
use std::cell::OnceCell;
use std::collections::BTreeMap;

/// The pseudo-shard in which the engine stores held frames (logged multi-key proposals). No keyspace and no hints use
/// this number.
pub const FRAME_SHELF: Shard = (KeyspaceId(0xe000), SectorId(0));
/// The size of a chunk. It is part of the log's format, because a frame's chunks are removed by their number.
const CHUNK_BYTES: usize = (2 << 20) + (64 << 10);
/// The version of every chunk. One suffices, because a chunk is removed before its key is written again.
const VERSION: Ballot = Ballot(1);

#[derive(Debug, Default)]
pub struct Frames {
    held: BTreeMap<(KeyspaceId, FrameId), Held>,
    /// The free slots. With the slots of the held frames they are all numbers from 0 up to the highest in use so far.
    free: Vec<u32>,
    /// Whether some frames could not be read from the log at the start.
    pub(super) are_lost: bool,
    /// The number of frames that this node has held since it started.
    pub arrivals: u64,
}

#[derive(Debug)]
struct Held {
    frame: Frame,
    slot: u32,
    is_merged: bool,
    /// When the frame arrived, or when its leader was last reminded of it.
    since: Instant,
    /// The cached result of [`Frame::ballots`].
    ballots: OnceCell<Vec<(SectorId, Ballot)>>,
}

/// A piece of a frame, as it is read from the log.
struct Chunk {
    /// The bytes of the whole frame.
    frame_length: u64,
    bytes: Bytes,
}

impl Held {
    fn new(frame: Frame, slot: u32, since: Instant) -> Self {
        Self { frame, slot, is_merged: false, since, ballots: OnceCell::new() }
    }

    fn ballots(&self) -> &[(SectorId, Ballot)] {
        self.ballots.get_or_init(|| self.frame.ballots())
    }

    fn ballot_in(&self, sector: SectorId) -> Option<Ballot> {
        self.ballots().binary_search_by_key(&sector, |entry| entry.0).ok().map(|at| self.ballots()[at].1)
    }
}

impl Frames {
    /// Reads the frames of a recovered log. A frame that lacks a chunk was never voted for, or was being dropped.
    pub(super) fn read(engine: &mut Engine, storage: &mut impl Storage) -> Self {
        let (mut frames, mut chunks) = (Self::default(), BTreeMap::new());
        for (name, outline) in engine.walk(FRAME_SHELF, None).collect::<Vec<_>>() {
            let chunk = read_chunk(&name, engine, storage);
            frames.are_lost |= chunk.is_none();
            let Stamp(frame_length) = outline.highest_stamp();
            chunks.insert(name, Chunk { frame_length, bytes: chunk.unwrap_or_default() });
        }
        let chunks: Vec<_> = chunks.into_iter().collect();
        for of_slot in chunks.chunk_by(|a, b| a.0.first_chunk::<4>() == b.0.first_chunk()) {
            let bytes: Bytes = of_slot.iter().flat_map(|(_, chunk)| &chunk.bytes).copied().collect();
            let (name, first) = &of_slot[0];
            let whole = Some(bytes).filter(|bytes| bytes.len() as u64 == first.frame_length);
            match whole.and_then(|bytes| Frame::decode(bytes).ok()).zip(name.first_chunk()) {
                Some((frame, &slot)) => {
                    let held = Held::new(frame, u32::from_be_bytes(slot), Instant(0));
                    frames.held.insert((held.frame.keyspace, held.frame.id()), held);
                }
                None if frames.are_lost => {}
                None => of_slot.iter().for_each(|(name, _)| forget_chunk(name, engine)),
            }
        }
        let mut used: Vec<u32> = frames.held.values().map(|held| held.slot).collect();
        used.sort_unstable();
        frames.free =
            (0..used.last().copied().unwrap_or(0)).filter(|slot| used.binary_search(slot).is_err()).collect();
        frames
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    pub fn has(&self, keyspace: KeyspaceId, id: FrameId) -> bool {
        self.held.contains_key(&(keyspace, id))
    }

    pub(super) fn is_merged(&self, keyspace: KeyspaceId, id: FrameId) -> bool {
        self.held.get(&(keyspace, id)).is_some_and(|held| held.is_merged)
    }

    /// Whether any held frame has keys of a shard.
    pub(super) fn has_keys_of(&self, (keyspace, sector): Shard) -> bool {
        self.of(keyspace).any(|(_, held)| held.ballot_in(sector).is_some())
    }

    /// The entries of all frames.
    pub fn entries(&self) -> impl Iterator<Item = (KeyspaceId, Entry<'_>)> {
        self.held
            .iter()
            .flat_map(|(&(keyspace, _), held)| held.frame.entries().map(move |entry| (keyspace, entry)))
    }

    /// A keyspace's changes in proposals that are logged here and may be chosen, but are not applied to the engine yet.
    pub fn unmerged(&self, keyspace: KeyspaceId) -> impl Iterator<Item = Entry<'_>> {
        let frames = self.of(keyspace).filter(|(_, held)| !held.is_merged);
        frames.flat_map(|(_, held)| held.frame.entries()).filter(|entry| entry.envelope.is_some())
    }

    /// The shards of all proposals that are logged here and may be chosen, but are not applied to the engine yet.
    pub fn unmerged_shards(&self) -> impl Iterator<Item = Shard> {
        let frames = self.held.iter().filter(|(_, held)| !held.is_merged);
        frames.flat_map(|(&(keyspace, _), held)| {
            held.ballots().iter().map(move |&(sector, _)| (keyspace, sector))
        })
    }

    /// The reply to a new leader that asks for the frames with keys in these sectors, apart from the `known` ones.
    pub fn page(&self, keyspace: KeyspaceId, sectors: &[SectorId], known: &[FrameId]) -> PeerReply {
        let mut wanted = self.of(keyspace).filter(|(id, held)| {
            known.binary_search(id).is_err() && sectors.iter().any(|&sector| held.ballot_in(sector).is_some())
        });
        let (mut frames, mut bytes) = (Vec::new(), 0);
        while bytes < FRAMES_REPLY_BYTES
            && let Some((_, held)) = wanted.next()
        {
            bytes += held.frame.bytes().len();
            frames.push(held.frame.clone());
        }
        PeerReply::Frames { frames, has_more: wanted.next().is_some() }
    }

    /// Returns a frame whose registers are about to be stored. If all of them are (`is_whole`), it counts as merged.
    pub(super) fn take_to_merge(
        &mut self,
        keyspace: KeyspaceId,
        id: FrameId,
        is_whole: bool,
    ) -> Option<Frame> {
        let held = self.held.get_mut(&(keyspace, id))?;
        held.is_merged |= is_whole;
        Some(held.frame.clone())
    }

    /// Checks that each slot is either free or has one frame. Two frames in a slot would overwrite each other's chunks.
    pub fn check_invariants(&self) -> Result<(), String> {
        if self.held.is_empty() {
            return Ok(());
        }
        let mut slots: Vec<u32> =
            self.held.values().map(|held| held.slot).chain(self.free.iter().copied()).collect();
        slots.sort_unstable();
        ensure!(slots.iter().zip(0..).all(|(&slot, at)| slot == at), "the slots of frames are {slots:?}");
        Ok(())
    }

    fn of(&self, keyspace: KeyspaceId) -> impl Iterator<Item = (FrameId, &Held)> {
        let later = self.held.range((keyspace, FrameId::default())..);
        later.take_while(move |(name, _)| name.0 == keyspace).map(|(name, held)| (name.1, held))
    }
}

impl Replica {
    /// Logs a frame, unless it is held already.
    pub(super) fn hold_frame(
        &mut self,
        frame: &Frame,
        durability: Durability,
        now: Instant,
    ) -> Option<Ticket> {
        let (Self { frames, engine, .. }, name) = (self, (frame.keyspace, frame.id()));
        if frames.held.contains_key(&name) {
            return None;
        }
        frames.arrivals += 1;
        let slot = frames.free.pop().unwrap_or(frames.held.len() as u32);
        frames.held.insert(name, Held::new(frame.clone(), slot, now));
        engine.tap(frame.entries().map(|Entry { sector, key, envelope, .. }| {
            ((frame.keyspace, sector), key, envelope.map_or(Stamp(0), |envelope| envelope.stamp))
        }));
        let (dot, stamp, mut ticket) = (VERSION.dot(), Stamp(frame.bytes().len() as u64), None);
        for (chunk, at) in frame.bytes().chunks(CHUNK_BYTES).zip(0..) {
            let (name, sibling) =
                (name_of(slot, at), Sibling { dot, stamp, expiry: None, content: Some(chunk) });
            let (key, object) = (
                HashedKey::new(FRAME_SHELF, &name),
                Object::from_sorted(dot.into(), Few::from_buf([sibling])),
            );
            ticket = Some(engine.merge_found((key, &engine.find(key)), &object, None, durability).ticket);
        }
        ticket
    }

    /// Drops a logged proposal. That needs no sync: if it comes back after a crash, a leader only finishes it again.
    pub fn drop_frame(&mut self, keyspace: KeyspaceId, id: FrameId) {
        let Some(Held { frame, slot, .. }) = self.frames.held.remove(&(keyspace, id)) else { return };
        for at in 0..frame.bytes().len().div_ceil(CHUNK_BYTES) {
            forget_chunk(&Key::copy_from_slice(&name_of(slot, at as u8)), &mut self.engine);
        }
        self.frames.free.push(slot);
    }

    /// Drops the frames that have keys of a shard under a ballot up to `settled`.
    pub(super) fn drop_settled_frames(&mut self, (keyspace, sector): Shard, settled: Ballot) {
        let is_settled = |held: &Held| held.ballot_in(sector).is_some_and(|ballot| ballot <= settled);
        let ids: Vec<_> =
            self.frames.of(keyspace).filter(|(_, held)| is_settled(held)).map(|(id, _)| id).collect();
        ids.into_iter().for_each(|id| self.drop_frame(keyspace, id));
    }

    /// Drops all frames, because some are lost. This node must not vote until its copies have been compared.
    pub(super) fn drop_all_frames(&mut self) {
        self.frames = Frames { arrivals: self.frames.arrivals, ..Frames::default() };
        self.engine.drop_shelf(FRAME_SHELF);
    }

    /// Asks the leaders to finish the proposals that have been held here for long, and drops those that nobody needs.
    pub fn tend_frames(&mut self, base: &Base) {
        let (view, now, mut unneeded) = (&base.view, base.now.mono, Vec::new());
        let Some(table) = view.durable_table() else { return };
        for (&(keyspace, id), held) in &mut self.frames.held {
            if now < held.since.after_ms(FRAME_OVERDUE_MS) || table.epoch < held.frame.epoch {
                continue;
            }
            held.since = now;
            let sectors = || held.ballots().iter().map(|&(sector, _)| sector);
            match sectors().map(|sector| (keyspace, sector)).find(|&shard| view.owns(shard)) {
                Some(shard) if view.have_same_holders(keyspace, sectors()) => {
                    self.voter.untended.entry(shard).or_default();
                }
                Some(_) | None => unneeded.push((keyspace, id)),
            }
        }
        unneeded.into_iter().for_each(|(keyspace, id)| self.drop_frame(keyspace, id));
    }
}

fn name_of(slot: u32, chunk: u8) -> [u8; 5] {
    let [a, b, c, d] = slot.to_be_bytes();
    [a, b, c, d, chunk]
}

fn forget_chunk(name: &Key, engine: &mut Engine) {
    engine.forget(FRAME_SHELF, name, &VERSION.dot().into(), Durability::Os);
}

/// Reads a chunk with blocking I/O, which is allowed only while the node starts.
fn read_chunk(name: &[u8], engine: &mut Engine, storage: &mut impl Storage) -> Option<Bytes> {
    match engine.read(FRAME_SHELF, name, |_| true, &Loaded::new()) {
        Fetched::Whole(object) => match &object.winner()?.content {
            Content::Value(bytes) => Some(bytes.clone()),
            Content::Tombstone => None,
        },
        Fetched::OnDisk(_) => {
            let ReadRequest::Value(stretch) = engine.take_reads().last()? else { return None };
            engine.on_read(ReadDone { id: stretch.id, result: read_stretch(storage, &stretch) })?.1.ok()
        }
        Fetched::Absent | Fetched::Unreadable => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::Epoch;
    use gtstore_protocol::wire::peer::FrameWriter;

    #[test]
    fn a_slot_that_is_both_free_and_used_breaks_an_invariant() {
        let frame = FrameWriter::new(KeyspaceId::FIRST_STRONG, Epoch(1), 0).finish();
        let mut frames = Frames::default();
        frames.held.insert((frame.keyspace, frame.id()), Held::new(frame, 0, Instant(0)));
        assert_eq!(frames.check_invariants(), Ok(()));
        frames.free.push(0);
        assert_eq!(frames.check_invariants().unwrap_err(), "the slots of frames are [0, 0]");
    }
}
