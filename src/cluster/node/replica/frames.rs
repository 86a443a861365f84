//! The frames that this node holds, until a majority has merged them or they can never be chosen.
//!
//! They are kept in memory. [`frame_log`] has the way in which they are logged.

use super::Replica;
use super::frame_log::{self, FRAME_SHELF, Logged};
use crate::base::Base;
use crate::invariants::ensure;
use crate::limits::{FRAME_OVERDUE_MS, FRAMES_REPLY_BYTES};
use gtstore_engine::{Engine, Staged, Storage, Ticket};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Level};
use gtstore_protocol::types::{Ballot, Instant, KeyspaceId, SectorId, Shard, Stamp};
use gtstore_protocol::wire::peer::{Entry, Frame, FrameId, PeerReply};
use std::cell::OnceCell;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Frames {
    held: BTreeMap<(KeyspaceId, FrameId), Held>,
    /// The free slots. With the slots of the held frames they are all numbers from 0 up to the highest in use so far.
    free: Vec<u32>,
    /// The staged records of the oldest frame that has any, or of an earlier one.
    oldest_staged: Option<Staged>,
    /// The sum of what the frames [owe](Held::owed_bytes).
    owed_bytes: u64,
    /// Whether some frames could not be read from the log at the start.
    pub(super) are_lost: bool,
    /// The number of frames that this node has held since it started.
    pub arrivals: u64,
}

#[derive(Debug)]
struct Held {
    frame: Frame,
    logged: Logged,
    is_merged: bool,
    /// When the frame arrived, or when its leader was last reminded of it.
    since: Instant,
    /// The cached result of [`Frame::ballots`].
    ballots: OnceCell<Vec<(SectorId, Ballot)>>,
}

impl Held {
    fn new(frame: Frame, logged: Logged, since: Instant) -> Self {
        Self { frame, logged, is_merged: false, since, ballots: OnceCell::new() }
    }

    /// The bytes that the frame may still add to the log. It is logged again if its staged records' segment is sealed,
    /// and its merge then logs its registers too.
    fn owed_bytes(&self) -> u64 {
        (u64::from(self.logged.staged.is_some()) + u64::from(!self.is_merged))
            * self.frame.bytes().len() as u64
    }

    /// Whether `adopted` is this frame under the ballots of later terms. A frame that was read from the log may have
    /// its reads in other places.
    fn is_adopted_as(&self, adopted: &Frame) -> bool {
        fn parts(frame: &Frame, are_reads: bool) -> impl Iterator<Item = Entry<'_>> {
            let entries = frame.entries().filter(move |entry| entry.envelope.is_none() == are_reads);
            entries.map(|entry| Entry { ballot: Ballot::default(), ..entry })
        }
        self.frame.bytes().len() == adopted.bytes().len()
            && [true, false].into_iter().all(|it| parts(&self.frame, it).eq(parts(adopted, it)))
            && self.ballots().iter().zip(adopted.ballots()).all(|(old, new)| old.1.term() < new.1.term())
    }

    fn ballots(&self) -> &[(SectorId, Ballot)] {
        self.ballots.get_or_init(|| self.frame.ballots())
    }

    fn ballot_in(&self, sector: SectorId) -> Option<Ballot> {
        self.ballots().binary_search_by_key(&sector, |entry| entry.0).ok().map(|at| self.ballots()[at].1)
    }
}

impl Frames {
    /// Reads the frames of a recovered log.
    pub(super) fn read(engine: &mut Engine, storage: &mut impl Storage) -> Self {
        let (found, are_lost) = frame_log::read_all(engine, storage);
        let mut frames = Self { are_lost, ..Self::default() };
        for (frame, logged) in found {
            frames.held.insert((frame.keyspace, frame.id()), Held::new(frame, logged, Instant(0)));
        }
        frames.oldest_staged =
            frames.held.values().filter_map(|held| held.logged.staged).min_by_key(|it| it.start);
        frames.owed_bytes = frames.held.values().map(Held::owed_bytes).sum();
        engine.set_owed_bytes(frames.owed_bytes);
        let mut used: Vec<u32> = frames.held.values().map(|held| held.logged.slot).collect();
        used.sort_unstable();
        frames.free =
            (0..used.last().copied().unwrap_or(0)).filter(|slot| used.binary_search(slot).is_err()).collect();
        frames
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// The bytes of all frames.
    pub fn bytes(&self) -> u64 {
        self.held.values().map(|held| held.frame.bytes().len() as u64).sum()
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

    /// Checks that each slot is either free or has one frame. Two frames in a slot would overwrite each other's chunks.
    /// Also checks the sum of what they owe.
    pub fn check_invariants(&self) -> Result<(), String> {
        let owed_bytes: u64 = self.held.values().map(Held::owed_bytes).sum();
        ensure!(owed_bytes == self.owed_bytes, "frames owe {owed_bytes} bytes, not {}", self.owed_bytes);
        if self.held.is_empty() {
            return Ok(());
        }
        let mut slots: Vec<u32> =
            self.held.values().map(|held| held.logged.slot).chain(self.free.iter().copied()).collect();
        slots.sort_unstable();
        ensure!(slots.iter().zip(0..).all(|(&slot, at)| slot == at), "the slots of frames are {slots:?}");
        Ok(())
    }

    /// The held frame that a new leader proposes again as `adopted`.
    fn original_of(&self, adopted: &Frame) -> Option<FrameId> {
        let (keyspace, id) = (adopted.keyspace, adopted.id());
        let earlier =
            self.held.range((keyspace, FrameId { ballot: Ballot::default(), ..id })..(keyspace, id));
        earlier.rev().find(|(_, held)| held.is_adopted_as(adopted)).map(|(name, _)| name.1)
    }

    fn of(&self, keyspace: KeyspaceId) -> impl Iterator<Item = (FrameId, &Held)> {
        let later = self.held.range((keyspace, FrameId::default())..);
        later.take_while(move |(name, _)| name.0 == keyspace).map(|(name, held)| (name.1, held))
    }
}

impl Replica {
    /// Logs a frame, unless it is held already. If `stages` is set, a `Merge` is expected to follow.
    pub(super) fn hold_frame(
        &mut self,
        frame: &Frame,
        stages: bool,
        durability: Durability,
        now: Instant,
    ) -> Option<Ticket> {
        let (frames, engine, name) = (&mut self.frames, &mut self.engine, (frame.keyspace, frame.id()));
        if frames.held.contains_key(&name) {
            return None;
        }
        frames.arrivals += 1;
        let slot = frames.free.pop().unwrap_or(frames.held.len() as u32);
        tap(frame, engine);
        let (logged, ticket) = frame_log::write(frame, slot, stages, durability, engine);
        let owed_bytes =
            frames.held.entry(name).or_insert(Held::new(frame.clone(), logged, now)).owed_bytes();
        frames.oldest_staged = frames.oldest_staged.or(logged.staged);
        self.owe(self.frames.owed_bytes + owed_bytes);
        Some(ticket)
    }

    /// Holds a frame that a new leader proposes again, in the place of its original. A later leader that found both
    /// would drop the original as overtaken, so keeping it would only cost a copy for each failed recovery.
    pub(super) fn adopt_frame(
        &mut self,
        frame: &Frame,
        durability: Durability,
        base: &Base,
    ) -> Option<Ticket> {
        let (keyspace, id, now) = (frame.keyspace, frame.id(), base.now.mono);
        if self.frames.has(keyspace, id) {
            return None;
        }
        let original = self.frames.original_of(frame).filter(|_| self.may_log_adoptions(base));
        let ticket = match original.and_then(|it| self.frames.held.remove(&(keyspace, it))) {
            Some(original) => Some(self.take_over_slot(frame, &original, durability, now)),
            // It is merged by a `Learn`, which logs its registers itself.
            None => self.hold_frame(frame, false, durability, now),
        };
        while let Some(original) = self.frames.original_of(frame)
            && !self.planted.is(Mutant::KeepAdoptedOriginal)
        {
            self.drop_frame(keyspace, original);
        }
        ticket
    }

    /// Holds an adopted frame in the slot of its original, and logs only its ballots.
    fn take_over_slot(
        &mut self,
        frame: &Frame,
        original: &Held,
        durability: Durability,
        now: Instant,
    ) -> Ticket {
        let (logged, ticket) = match self.planted.is(Mutant::AdoptInMemory) {
            true => (original.logged, Ticket(0)),
            false => frame_log::write_adoption(frame, original.logged, durability, &mut self.engine),
        };
        let held = Held::new(frame.clone(), logged, now);
        self.owe(self.frames.owed_bytes - original.owed_bytes() + held.owed_bytes());
        self.frames.held.insert((frame.keyspace, frame.id()), held);
        self.frames.arrivals += 1;
        ticket
    }

    /// Whether this node can adopt a frame without logging its registers.
    pub(super) fn adopts_in_place(&self, frame: &Frame, base: &Base) -> bool {
        self.frames.has(frame.keyspace, frame.id())
            || self.may_log_adoptions(base) && self.frames.original_of(frame).is_some()
    }

    /// Whether the log may have adoption records. An older release would misread them.
    fn may_log_adoptions(&self, base: &Base) -> bool {
        base.view.has_stored_level(Level::TWELVE) && !self.planted.is(Mutant::LogAdoptedAgain)
    }

    /// Returns a frame whose registers are about to be stored, with their staged records. If all of them are stored
    /// (`is_whole`), it counts as merged.
    pub(super) fn take_to_merge(
        &mut self,
        keyspace: KeyspaceId,
        id: FrameId,
        is_whole: bool,
    ) -> Option<(Frame, Option<Staged>)> {
        let held = self.frames.held.get_mut(&(keyspace, id))?;
        let owed_by_others = self.frames.owed_bytes - held.owed_bytes();
        held.is_merged |= is_whole;
        let (taken, owed_bytes) = ((held.frame.clone(), held.logged.staged), held.owed_bytes());
        self.owe(owed_by_others + owed_bytes);
        Some(taken)
    }

    /// Has the engine keep the disk space that the held frames may still need.
    fn owe(&mut self, bytes: u64) {
        self.frames.owed_bytes = bytes;
        self.engine.set_owed_bytes(if self.planted.is(Mutant::SpendOwedSpace) { 0 } else { bytes });
    }

    /// Logs those frames whole whose staged records are in a sealed segment, which compaction may now remove. That
    /// needs no sync, because the log is synced before a segment is removed.
    pub(super) fn keep_staged_frames(&mut self) {
        let Self { frames, engine, planted, .. } = self;
        if !frames.oldest_staged.is_some_and(|it| engine.is_sealed_in(it))
            || planted.is(Mutant::LeaveStagedFrame)
        {
            return;
        }
        for Held { frame, logged, .. } in frames.held.values_mut() {
            if logged.staged.is_some_and(|staged| engine.is_sealed_in(staged)) {
                tap(frame, engine);
                *logged = frame_log::write_again(frame, *logged, engine);
            }
        }
        frames.oldest_staged =
            frames.held.values().filter_map(|held| held.logged.staged).min_by_key(|it| it.start);
        self.owe(self.frames.held.values().map(Held::owed_bytes).sum());
    }

    /// Drops a logged proposal. That needs no sync: if it comes back after a crash, a leader only finishes it again.
    pub fn drop_frame(&mut self, keyspace: KeyspaceId, id: FrameId) {
        let Some(held) = self.frames.held.remove(&(keyspace, id)) else { return };
        frame_log::forget(&held.frame, held.logged, &mut self.engine);
        self.frames.free.push(held.logged.slot);
        self.owe(self.frames.owed_bytes - held.owed_bytes());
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
        self.owe(0);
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

/// Shows the keys of a frame that is being logged to an erasure that is watching.
fn tap(frame: &Frame, engine: &mut Engine) {
    engine.tap(frame.entries().map(|Entry { sector, key, envelope, .. }| {
        ((frame.keyspace, sector), key, envelope.map_or(Stamp(0), |envelope| envelope.stamp))
    }));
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
        frames.held.insert(
            (frame.keyspace, frame.id()),
            Held::new(frame, Logged { slot: 0, staged: None, has_adoption: false }, Instant(0)),
        );
        frames.owed_bytes = frames.held.values().map(Held::owed_bytes).sum();
        assert_eq!(frames.check_invariants(), Ok(()));
        frames.free.push(0);
        assert_eq!(frames.check_invariants().unwrap_err(), "the slots of frames are [0, 0]");
    }
}
