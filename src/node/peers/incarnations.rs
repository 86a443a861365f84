//! Which life of each other node this one goes by, and whether the others still know this one.
//!
//! A data directory can be put back from a snapshot or a backup. It then lacks what the node has acknowledged since,
//! and has what was deleted since and is forgotten by now. The node cannot tell that from its own disk, but the
//! others can: each keeps the last life that it has met of every other node, and how far that one has said that its
//! log was durable. A directory remembers its [former lives](crate::node::identity), and how far the log had got in each.
//!
//! ```text
//! a link opens   dialer --Introduce(lives)--> listener            the present life first
//!                       <--Introduced(lives, missed)--
//! missed         a life of which the listener knows more than the dialer's directory has:
//!                the dialer's copies are behind the listener's, and it catches up (`upkeep::restored`)
//! none missed    the present life is the one to go by from now on, and the link is used
//! ```
//! A node whose directory is behind is asked for nothing until it names the life that it had missed. Of two
//! processes that are one node (a cloned machine, a directory on two hosts) the second is refused here while the
//! first answers; the manager tells it why.
//!
//! How far a log is goes round with gossip, once a second. So what a node wrote in the last seconds before its
//! directory was put back may be missing unnoticed, if it had written nothing else since the snapshot.
//!
//! ```text
//! file | magic u64 | count u32 | of each node: node u32, life u32, log position u64, own life u32,
//!                                              its 8 lives before that u32 | crc32c u32 |
//! ```

use crate::engine::{FileName, Storage};
use crate::limits::{LIVES_KEPT_EVERY_MS, MEMBERS_MAX};
use crate::mutant::{Mutant, Planted};
use crate::node::identity::{Identity, goes_on, sealed};
use crate::ring::Table;
use crate::types::{Incarnation, Instant, Lived, NodeId};
use crate::wire::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use std::collections::BTreeMap;

const MAGIC: u64 = u64::from_le_bytes(*b"GTSLIV01");
/// Former incarnations remembered of each peer. For an older snapshot the restored node relies on its own record.
const FORMER_KEPT: usize = 8;

/// What is known of each other node's lives.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Incarnations {
    known: BTreeMap<NodeId, Known>,
    /// The file lacks a life.
    is_changed: bool,
    /// The file lacks how far some log is. For that alone it is not written before then.
    is_older: bool,
    keep_at: Instant,
}

/// What is known of one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Known {
    /// Its last life that went on from those known before, and how far its log was durable when last heard of.
    theirs: Lived,
    /// The incarnations before that one, the latest first; 0 where there were fewer.
    former: [Incarnation; FORMER_KEPT],
    /// The last life of this directory that it has met.
    met: Incarnation,
}

impl Incarnations {
    /// Reads the file of a data directory. Without it the others are taken as they come: a node that was put
    /// back is then known to be behind by other owners alone.
    ///
    /// # Errors
    /// In words: the disk fails.
    pub fn read(storage: &mut impl Storage) -> Result<Self, String> {
        let read = storage.read(FileName::Lives).map_err(|error| format!("the lives file: {error}"))?;
        let lives = read.map(|bytes| Self::decode(&bytes)).transpose();
        Ok(lives.map(Option::unwrap_or_default).unwrap_or_else(|error| {
            log::warn!("the lives file cannot be read ({error}): it is written anew");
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
        if reader.u64()? != MAGIC {
            return Err(DecodeError::Invalid("format"));
        }
        let count = reader.count("nodes", MEMBERS_MAX, 20 + 4 * FORMER_KEPT)?;
        let known = (0..count).map(|_| {
            let node = NodeId(reader.u32()?);
            let theirs = Lived { life: Incarnation(reader.u32()?), until: reader.u64()? };
            let mut known = Known { theirs, met: Incarnation(reader.u32()?), ..Known::default() };
            for life in &mut known.former {
                *life = Incarnation(reader.u32()?);
            }
            Ok((node, known))
        });
        let known = known.collect::<Result<_, DecodeError>>()?;
        reader.finish()?;
        Ok(Self { known, ..Self::default() })
    }

    /// A node has told how far its log is.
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
    /// which the snapshot was taken. The peer's own record can be older: the two may have met only after the snapshot.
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

    /// Returns the peer's last known incarnation if the ones that it names do not continue it. Otherwise the first
    /// of them becomes the known one.
    pub(super) fn find_missed(&mut self, node: NodeId, named: &[Lived], planted: Planted) -> Option<Lived> {
        let present = named.first()?.life;
        let known = self.known.get(&node).copied().unwrap_or_default();
        let until = if planted.is(Mutant::TrustLivesAlone) { 0 } else { known.theirs.until };
        if known.theirs.life != Incarnation(0) && !goes_on(named, Lived { until, ..known.theirs }) {
            return Some(known.theirs);
        }
        if known.theirs.life != present {
            let former =
                std::array::from_fn(|at| named.get(at + 1).map_or(Incarnation(0), |lived| lived.life));
            self.known.insert(node, Known { theirs: Lived { life: present, until: 0 }, former, ..known });
            self.is_changed = true;
        }
        None
    }

    /// The file's new content, if it is due: at once for a new incarnation, every [`LIVES_KEPT_EVERY_MS`] for log
    /// positions.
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

/// Why bytes are no lives file, if they are none.
#[must_use]
pub fn lives_fault(bytes: &Bytes) -> Option<DecodeError> {
    Incarnations::decode(bytes).err()
}
