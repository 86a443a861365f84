//! Each peer's last known incarnation, by which a restored directory is detected.
//!
//! A directory restored from a snapshot or backup lacks the writes acknowledged since, and has keys that were deleted
//! and reaped since. The node cannot see that on its own disk, but its peers can. Each remembers the node's last
//! incarnation and the durable log position that it reported. The directory lists its [former
//! incarnations](crate::identity) with their final log positions.
//!
//! ```text
//! a link opens   dialer --Introduce(lives)--> listener            the present incarnation first
//!                       <--Introduced(lives, missed, common)--
//! missed         an incarnation of which the listener knows more than the dialer's directory has:
//!                the dialer's copies are outdated, and it catches up (`upkeep::restored`)
//! common         the dialer's latest incarnation that the listener knows; writes of later ones are kept
//! none missed    the listener records the present incarnation, and the link is used
//! ```
//! A restored node is sent no data requests until it names the missed incarnation. If two processes have one node id (a
//! cloned machine, a directory on two hosts), the second is refused while the first replies. The manager gives it the
//! reason.
//!
//! Log positions are gossiped once a second. So a restore can go unnoticed if the node's only writes since the snapshot
//! were in its last seconds.
//!
//! ```text
//! file | magic u64 | count u32 | peer ... | crc32c u32 |
//! peer | node u32 | its incarnation u32 | log position u64 | ours that it met u32 | count u32 | a former one u32 ... |
//! ```

use crate::identity::{Identity, goes_on, sealed};
use crate::limits::LIVES_KEPT_EVERY_MS;
use bytes::Bytes;
use gtstore_engine::{FileName, Storage};
use gtstore_protocol::limits::{FORMER_LIVES_MAX, MEMBERS_MAX};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Fence, Incarnation, Instant, Lived, NodeId};
use gtstore_protocol::wire::codec::{DecodeError, Reader, Writer};
use std::collections::BTreeMap;

const MAGIC: u64 = u64::from_le_bytes(*b"GTSLIV02");
/// The magic of format 1, which has no count of each peer's former incarnations.
const MAGIC_1: u64 = u64::from_le_bytes(*b"GTSLIV01");
/// The fixed number of former incarnations of each peer in format 1. Unused entries are 0.
const FORMER_LIVES_1: usize = 8;

/// The known incarnations of all peers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Incarnations {
    known: BTreeMap<NodeId, Known>,
    /// An incarnation has changed, or a restore was detected, since the file was written.
    is_changed: bool,
    /// A log position has advanced since the file was written. That alone is not saved before `keep_at`.
    is_older: bool,
    keep_at: Instant,
    /// The fence that this node had adopted at the last call of `note_fence`.
    fence: Fence,
}

/// The record of one peer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Known {
    /// The peer's latest incarnation that continued the known history, and its last reported durable log position.
    theirs: Lived,
    /// The peer's earlier incarnations, the latest first. All that it has named are kept, since a snapshot may be of
    /// any.
    former: Vec<Incarnation>,
    /// This directory's latest incarnation that the peer is known to have met.
    met: Incarnation,
}

impl Incarnations {
    /// Reads the `lives` file. If it is missing or damaged, each peer's first introduction is trusted, and only other
    /// nodes can detect that a peer was restored.
    ///
    /// # Errors
    /// A message, if the disk fails.
    pub fn read(storage: &mut impl Storage) -> Result<Self, String> {
        let read = storage.read(FileName::Lives).map_err(|error| format!("the file `lives`: {error}"))?;
        let lives = read.map(|bytes| Self::decode(&bytes)).transpose();
        Ok(lives.map(Option::unwrap_or_default).unwrap_or_else(|error| {
            log::warn!("the file `lives` cannot be read ({error}): it is written anew");
            Self::default()
        }))
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::default();
        out.u64(MAGIC);
        out.count(self.known.len());
        for (node, known) in &self.known {
            out.u32(node.0);
            out.u32(known.theirs.life.0);
            out.u64(known.theirs.until);
            out.u32(known.met.0);
            out.count(known.former.len());
            known.former.iter().for_each(|life| out.u32(life.0));
        }
        sealed(out)
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let checked = bytes.len().saturating_sub(4);
        if Reader::new(bytes.slice(checked..)).u32()? != crc32c::crc32c(&bytes[..checked]) {
            return Err(DecodeError::Invalid("checksum"));
        }
        let mut reader = Reader::new(bytes.slice(..checked));
        let magic = reader.u64()?;
        if magic != MAGIC && magic != MAGIC_1 {
            return Err(DecodeError::Invalid("format"));
        }
        let count = reader.count("nodes", MEMBERS_MAX, 24)?;
        let known = (0..count).map(|_| {
            let node = NodeId(reader.u32()?);
            let theirs = Lived { life: Incarnation(reader.u32()?), until: reader.u64()? };
            let met = Incarnation(reader.u32()?);
            let count =
                if magic == MAGIC { reader.count("lives", FORMER_LIVES_MAX, 4)? } else { FORMER_LIVES_1 };
            let former = (0..count).map(|_| reader.u32().map(Incarnation)).collect::<Result<_, _>>()?;
            Ok((node, Known { theirs, former, met }))
        });
        let known = known.collect::<Result<_, DecodeError>>()?;
        reader.finish()?;
        Ok(Self { known, ..Self::default() })
    }

    /// Records the durable log position in a peer's heartbeat.
    pub(super) fn hear(&mut self, node: NodeId, said: Lived) {
        if let Some(known) = self.known.get_mut(&node).filter(|known| known.theirs.life == said.life) {
            self.is_older |= said.until > known.theirs.until;
            known.theirs.until = known.theirs.until.max(said.until);
        }
    }

    /// Records that a peer knows an incarnation of this directory, unless it is known to have met a later one.
    pub fn note_met(&mut self, node: NodeId, met: Option<Incarnation>, own: &Identity) {
        let Some(known) = self.known.get_mut(&node) else { return };
        let latest = own.lives().map(|lived| lived.life).find(|&life| life == known.met || Some(life) == met);
        if let Some(life) = latest.filter(|&life| life != known.met) {
            (known.met, self.is_changed) = (life, true);
        }
    }

    /// The latest of the incarnations that a peer names which is known here. For a restored directory it is the one in
    /// which the snapshot was taken. That directory itself may remember only an earlier meeting with this node, since
    /// the two may have met again only after the snapshot.
    pub fn latest_common(&self, node: NodeId, named: &[Lived]) -> Option<Incarnation> {
        let known = self.known.get(&node)?;
        named
            .iter()
            .map(|lived| lived.life)
            .find(|life| *life == known.theirs.life || known.former.contains(life))
    }

    /// The last incarnation of this directory that a peer is known to have met.
    pub fn met_by(&self, node: NodeId) -> Option<Incarnation> {
        self.known.get(&node).map(|known| known.met)
    }

    /// Returns the peer's last known incarnation if the `named` ones do not continue it. Otherwise the first of `named`
    /// becomes the known one.
    pub(super) fn find_missed(&mut self, node: NodeId, named: &[Lived], planted: Planted) -> Option<Lived> {
        let present = named.first()?.life;
        let known = self.known.entry(node).or_default();
        let until = if planted.is(Mutant::TrustLivesAlone) { 0 } else { known.theirs.until };
        if known.theirs.life != Incarnation(0) && !goes_on(named, Lived { until, ..known.theirs }) {
            // The evidence must outlast a restart of both nodes.
            self.is_changed |= self.is_older;
            return Some(known.theirs);
        }
        if known.theirs.life != present {
            known.theirs = Lived { life: present, until: 0 };
            known.former = named.iter().skip(1).take(FORMER_LIVES_MAX).map(|lived| lived.life).collect();
            self.is_changed = true;
        }
        None
    }

    /// Makes the peers' log positions due to be saved if the fence is new, and returns whether it is. Keys are about to
    /// be reaped, so a peer that is restored to an earlier position must be detected even after a restart here.
    pub fn note_fence(&mut self, fence: Fence) -> bool {
        let is_new = std::mem::replace(&mut self.fence, fence) != fence;
        self.is_changed |= is_new && self.is_older;
        is_new
    }

    /// The file's new content, if it is due: at once for a new incarnation or a detected restore, otherwise every
    /// [`LIVES_KEPT_EVERY_MS`] for log positions.
    pub fn file_when_due(&mut self, now: Instant, table: &Table) -> Option<Bytes> {
        let is_due = self.is_changed || (self.is_older && now >= self.keep_at);
        is_due.then(|| {
            self.known.retain(|node, _| table.members.contains_key(node));
            (self.is_changed, self.is_older) = (false, false);
            self.keep_at = now.after_ms(LIVES_KEPT_EVERY_MS);
            self.encode()
        })
    }
}

/// The error in a `lives` file, if it is invalid.
#[must_use]
pub fn lives_fault(bytes: &Bytes) -> Option<DecodeError> {
    Incarnations::decode(bytes).err()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    /// The incarnations up to this one, the latest first.
    fn lives(latest: u32) -> Vec<Lived> {
        (1..=latest).rev().map(|life| Lived { life: Incarnation(life), until: 0 }).collect()
    }

    #[test]
    fn the_incarnation_of_a_snapshot_is_known_after_many_later_ones_and_a_restart() {
        let mut known = Incarnations::default();
        assert_eq!(known.find_missed(PEER, &lives(200), Planted::NONE), None);
        let known = Incarnations::decode(&known.encode()).unwrap();
        let restored = [vec![Lived { life: Incarnation(999), until: 0 }], lives(3)].concat();
        assert_eq!(known.latest_common(PEER, &restored), Some(Incarnation(3)));
    }

    #[test]
    fn a_file_of_the_first_format_is_read() {
        let mut out = Writer::default();
        out.u64(MAGIC_1);
        [1, PEER.0, 3].into_iter().for_each(|number| out.u32(number));
        out.u64(77);
        [5, 2, 1, 0, 0, 0, 0, 0, 0].into_iter().for_each(|number| out.u32(number));
        let mut known = Incarnations::decode(&sealed(out)).unwrap();
        assert_eq!(known.met_by(PEER), Some(Incarnation(5)));
        assert_eq!(known.latest_common(PEER, &lives(2)), Some(Incarnation(2)));
        let missed = known.find_missed(PEER, &lives(2), Planted::NONE);
        assert_eq!(missed, Some(Lived { life: Incarnation(3), until: 77 }));
    }
}
