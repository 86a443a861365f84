//! Serves a coordinator's reads: from this node's own copy, or, as a fallback, from its hints.

use super::{Replica, decode_batch};
use crate::base::{Base, Requester};
use crate::disk_wait::DiskWait;
use crate::pending::{Event, Owner, RowId};
use gtstore_engine::{Fetched, Found, HashedKey, Loaded, Prefetch, StoredSibling, Wanted};
use gtstore_protocol::limits::PREFETCHED_KEYS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Fence, Instant, Key, WallMs};
use gtstore_protocol::wire::peer::{PeerReply, Place, Question, Questions, ReadReply, Refusal};

/// A peer's read of one key.
#[derive(Debug)]
pub struct PeerRead {
    pub from: Requester,
    pub place: Place,
    pub key: Key,
    /// The digest of the coordinator's copy. An equal object is not sent.
    pub digest: Option<u64>,
    /// Whether this node is asked as a fallback, and so answers from its hints.
    pub of_hints: bool,
    /// The fence under which the coordinator will pass the object on.
    pub fence: Fence,
    /// The fence that the coordinator enforces.
    pub enforced: Fence,
    pub deadline: Instant,
}

enum Lookup {
    Reply(ReadReply),
    OnDisk(Vec<Wanted>),
}

impl Replica {
    /// The reply to a batch of reads, from the index alone. It confirms the keys that have the same objects here, and
    /// for which `may_confirm` holds.
    #[inline]
    pub fn confirm(
        &self,
        questions: &Questions,
        may_confirm: impl Fn(HashedKey<'_>, &Found) -> bool,
        base: &Base,
    ) -> Result<PeerReply, Refusal> {
        let (routes, durability) =
            (base.view.routes_of(questions.keyspace), base.view.durability(questions.keyspace));
        let hashed = |Question { place, digest, key }| (place, digest, HashedKey::new(place.shard(), key));
        let questions = decode_batch(questions.iter().map(|question| question.map(hashed)))?;
        let (mut except, mut indexes) = (Vec::new(), 0..);
        for group in questions.chunks(PREFETCHED_KEYS) {
            self.engine.prefetch(group.iter().map(|&(.., key)| (key, Prefetch::Outline)));
            for (&(place, digest, key), index) in group.iter().zip(&mut indexes) {
                // The sector that the peer names for the key is not checked against its hash. In a wrong sector the key
                // is simply not found.
                let is_same = routes.owns(place.sector, place.conf_epoch) && {
                    let found = self.engine.find(key);
                    self.certain_digest(key, &found, durability, base.now.wall) == Some(digest)
                        && may_confirm(key, &found)
                };
                if !is_same || self.withholds(key.shard) {
                    except.push(index);
                }
            }
        }
        Ok(PeerReply::Confirmed { except })
    }

    /// A digest of a key's object or of its absence. `None` if a value is lost, or the absence proves nothing.
    ///
    /// The digest of a strong key includes the promised term, so an equal digest is also a vote that no later term has
    /// begun. A learner has no digest.
    #[inline(always)]
    pub fn certain_digest(
        &self,
        key: HashedKey<'_>,
        found: &Found,
        durability: Durability,
        wall: WallMs,
    ) -> Option<u64> {
        let digest = match &found.outline {
            Some(outline) if outline.siblings().iter().any(|sibling| sibling.is_lost(wall)) => return None,
            Some(outline) => self.digest_under(outline, key.hash),
            None => self.proves_absence(key.shard, durability).then_some(0)?,
        };
        if !key.shard.0.is_strong() || self.planted.is(Mutant::ConfirmAcrossTerms) {
            return Some(digest);
        }
        let votes = self.engine.votes(key.shard);
        (!votes.is_learner).then_some(digest ^ votes.promised.0)
    }

    /// Replies to a read, at once or when its values have come from the disk.
    pub fn read(&mut self, read: PeerRead, loaded: &Loaded, base: &mut Base) {
        let found = self.check_rounds(&read).and_then(|()| match read.of_hints {
            true => self.find_hinted(&read, loaded, base),
            false => self.find_own(&read, loaded, base),
        });
        match found {
            Ok(Lookup::Reply(reply)) => base.reply(read.from, reply),
            Ok(Lookup::OnDisk(_)) if base.pending.is_full() => base.reply(read.from, Refusal::Overloaded),
            Ok(Lookup::OnDisk(wanted)) => {
                let id = base.wait_for_disk(DiskWait::new(Owner::Replica, loaded, &wanted, read.deadline));
                // The key must not pin the receive buffer.
                self.reads.insert(id, PeerRead { key: Key::copy_from_slice(&read.key), ..read });
            }
            Err(refusal) => base.reply(read.from, refusal),
        }
    }

    /// Resumes a read that waited for the disk.
    pub fn on(&mut self, id: RowId, event: Event, base: &mut Base) {
        let Event::Loaded(loaded) = event else { return };
        let Some(read) = self.reads.remove(&id) else { return };
        match loaded {
            Ok(loaded) => self.read(read, &loaded, base),
            // The disk read was refused or took too long. Reply `Overloaded`, because `Unreadable` would make the
            // coordinator repair a copy that is not damaged.
            Err(_) => base.reply(read.from, Refusal::Overloaded),
        }
    }

    /// Refuses a read if either side has missed a fence round. That side's copy may hold a reaped value, which the
    /// other side's absence cannot contradict.
    fn check_rounds(&self, read: &PeerRead) -> Result<(), Refusal> {
        if read.place.keyspace.is_strong() || self.planted.is(Mutant::ReadAcrossFence) {
            return Ok(());
        }
        if self.has_missed(read.enforced) { Err(Refusal::Overloaded) } else { self.check_fence(read.fence) }
    }

    fn find_own(&mut self, read: &PeerRead, loaded: &Loaded, base: &Base) -> Result<Lookup, Refusal> {
        let durability = base.view.check_owner(read.place, Some(&read.key))?;
        let shard = read.place.shard();
        if self.withholds(shard) {
            return Err(Refusal::Unreadable);
        }
        let Some(outline) = self.engine.outline(shard, &read.key) else {
            return Ok(Lookup::Reply(ReadReply::Absent { vouched: self.proves_absence(shard, durability) }));
        };
        let siblings = outline.siblings();
        if siblings.iter().any(|it| it.is_lost(base.now.wall) && !self.engine.needs_no_bytes(shard, it)) {
            // Refuse even if the digests are equal, so that the coordinator sends the missing value.
            return Err(Refusal::Unreadable);
        }
        if read.digest == Some(self.digest(&outline, &read.key)) {
            return Ok(Lookup::Reply(ReadReply::Same));
        }
        match self.engine.read(shard, &read.key, |_| true, loaded) {
            Fetched::Whole(object) => Ok(Lookup::Reply(ReadReply::Held(object))),
            Fetched::OnDisk(wanted) => Ok(Lookup::OnDisk(wanted)),
            Fetched::Absent | Fetched::Unreadable => Err(Refusal::Unreadable),
        }
    }

    fn find_hinted(&mut self, read: &PeerRead, loaded: &Loaded, base: &Base) -> Result<Lookup, Refusal> {
        if read.fence > self.fence() {
            // The coordinator has a later reaping fence than this node. It would pass these hints on under that fence,
            // although they may hold values from before it.
            return Err(Refusal::Overloaded);
        }
        base.view.check_place(read.place, Some(&read.key))?;
        Ok(match self.read_hints(read.place.shard(), &read.key, loaded) {
            Fetched::Whole(object) => Lookup::Reply(ReadReply::Held(object)),
            Fetched::OnDisk(wanted) => Lookup::OnDisk(wanted),
            // This node is only a fallback, so having no hint does not prove that the owners lack the key.
            Fetched::Absent | Fetched::Unreadable => Lookup::Reply(ReadReply::Absent { vouched: false }),
        })
    }
}
