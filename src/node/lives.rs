//! Which life of each other node this one goes by, and whether the others still know this one.
//!
//! A data directory can be put back from a snapshot or a backup. It then lacks what the node has acknowledged since,
//! and has what was deleted since and is forgotten by now. The node cannot tell that from its own disk, but the
//! others can: each keeps the last life that it has met of every other node, and how far that one has said that its
//! log was durable. A directory remembers its [former lives](super::identity), and how far the log had got in each.
//!
//! ```text
//! a link opens   dialer --Introduce(lives)--> listener            the present life first
//!                       <--Introduced(lives, missed)--
//! missed         a life of which the listener knows more than the dialer's directory has:
//!                the dialer's copies are behind the listener's, and it catches up (`anti_entropy::behind`)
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
//! file | magic u64 | count u32 | of each node: node u32, life u32, log position u64, own life u32 | crc32c u32 |
//! ```

use super::identity::{goes_on, sealed};
use super::io::{Lane, Output};
use super::{NO_ROW, Node};
use crate::engine::{FileName, Storage};
use crate::limits::{LIVES_KEPT_EVERY_MS, MEMBERS_MAX};
use crate::mutant::Mutant;
use crate::types::{Actor, Health, Incarnation, Instant, Lived, NodeId, Now};
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::peer::{Heartbeat, PeerReply, PeerRequest};
use bytes::Bytes;
use std::collections::BTreeMap;

const MAGIC: u64 = u64::from_le_bytes(*b"GTSLIV01");

/// What is known of each other node's lives.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Lives {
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
    /// The last life of this directory that it has met.
    met: Incarnation,
}

impl Lives {
    /// Reads the file of a data directory. Without it the others are taken as they come: a node that was put
    /// back is then known to be behind by other owners alone.
    ///
    /// # Errors
    /// In words: the disk fails.
    pub(super) fn read(storage: &mut impl Storage) -> Result<Self, String> {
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
        let count = reader.count("nodes", MEMBERS_MAX, 20)?;
        let known = (0..count).map(|_| {
            let node = NodeId(reader.u32()?);
            let theirs = Lived { life: Incarnation(reader.u32()?), until: reader.u64()? };
            Ok((node, Known { theirs, met: Incarnation(reader.u32()?) }))
        });
        let known = known.collect::<Result<_, DecodeError>>()?;
        reader.finish()?;
        Ok(Self { known, ..Self::default() })
    }

    /// A node has told how far its log is.
    fn hear(&mut self, node: NodeId, said: Lived) {
        if let Some(known) = self.known.get_mut(&node).filter(|known| known.theirs.life == said.life) {
            self.is_older |= said.until > known.theirs.until;
            known.theirs.until = known.theirs.until.max(said.until);
        }
    }

    /// A node has met this life of ours, and missed none.
    fn note_met(&mut self, node: NodeId, life: Incarnation) {
        if let Some(known) = self.known.get_mut(&node).filter(|known| known.met != life) {
            (known.met, self.is_changed) = (life, true);
        }
    }
}

/// Why bytes are no lives file, if they are none.
#[must_use]
pub fn lives_fault(bytes: &Bytes) -> Option<DecodeError> {
    Lives::decode(bytes).err()
}

impl Node {
    /// Says who asks on a link that has just opened, or on one whose listener has not answered that yet.
    pub(super) fn introduce(&self, to: NodeId, out: &mut Vec<Output>) {
        let message = PeerRequest::Introduce { lives: self.own_lives(to) };
        out.push(Output::Peer { to, lane: Lane::Foreground, request: NO_ROW, message });
    }

    /// This directory's lives, the present one first, as another node is to know them.
    fn own_lives(&self, to: NodeId) -> Vec<Lived> {
        let mut lives: Vec<Lived> = self.identity.lives().collect();
        lives.splice(1..1, self.anti_entropy.caught_up_with(to));
        lives
    }

    /// Another node says who it is, on a link that it dialed. A second process of its name is not answered while the
    /// first one is: it asks again, and uses no link before that. (One that goes on from the first one's life may be
    /// the very same process in its next. If it is not, the manager turns it away.)
    pub(super) fn meet(&mut self, from: NodeId, lives: &[Lived]) -> Option<PeerReply> {
        let is_other = |first| !goes_on(lives, Lived { life: first, until: 0 });
        if self.peers.life_of(from).is_some_and(is_other) && self.peers.health(from) == Health::Up {
            return None;
        }
        let missed = self.judge(from, lives);
        let is_sound = !self.identity.lacks_synced && !self.anti_entropy.has_missed_any();
        Some(PeerReply::Introduced { lives: self.own_lives(from), missed, is_sound })
    }

    /// The listener of a link that we dialed says who it is, and whether it knows us.
    pub(super) fn introduced(
        &mut self,
        now: Now,
        from: NodeId,
        (lives, missed, is_sound): (&[Lived], Option<Lived>, bool),
        out: &mut Vec<Output>,
    ) {
        let is_known = self.judge(from, lives).is_none();
        match missed {
            // Of two that were both put back neither is to go by the other.
            Some(lived) => self.fall_behind(from, lived, is_sound && is_known, out),
            None => self.lives.note_met(from, self.identity.incarnation),
        }
        if let Some(present) = lives.first().filter(|_| is_known)
            && self.peers.open(from, present.life, now.mono)
        {
            self.probe(from, out);
            // What is on its way to it may have waited for that.
            self.stream(now, out);
        }
    }

    /// Whether a write was named here in a life that a node had not met when this directory was last as it is. Such a
    /// write may be known here alone.
    pub(super) fn is_unmet(&self, actor: Actor, by: NodeId) -> bool {
        let met = self.lives.known.get(&by).map(|known| known.met);
        let unmet = || self.identity.lives().map(|lived| lived.life).take_while(|&life| Some(life) != met);
        actor.node == self.me() && unmet().any(|life| life == actor.incarnation)
    }

    /// More than its directory has is known of a life of a node. If there is no such life, its present one is that to
    /// go by.
    fn judge(&mut self, node: NodeId, lives: &[Lived]) -> Option<Lived> {
        let present = lives.first()?.life;
        let known = self.lives.known.get(&node).copied().unwrap_or_default();
        let is_careless = self.options.planted.is(Mutant::TrustLivesAlone);
        let from = if is_careless { Lived { until: 0, ..known.theirs } } else { known.theirs };
        if known.theirs.life != Incarnation(0) && !goes_on(lives, from) {
            if self.peers.note_put_back(node, present) {
                log::warn!(
                    "the data directory of node {node} was put back to an earlier state: it is asked for nothing \
                     before it has caught up with the other owners"
                );
            }
            return Some(known.theirs);
        }
        if known.theirs.life != present {
            let theirs = Lived { life: present, until: 0 };
            self.lives.known.insert(node, Known { theirs, ..known });
            self.lives.is_changed = true;
        }
        None
    }

    /// A node, or another for it, tells how it stands. Returns whether that is news.
    pub(super) fn note_saying(&mut self, node: NodeId, said: Heartbeat) -> bool {
        self.lives.hear(node, said.lived);
        self.peers.note(node, said)
    }

    /// Writes down what has been learnt of other nodes' lives: a new one soon, how far their logs are now and then.
    pub(super) fn keep_lives(&mut self, now: Now, out: &mut Vec<Output>) {
        let is_due = self.lives.is_changed || (self.lives.is_older && now.mono >= self.lives.keep_at);
        let Some(view) = self.view.as_ref().filter(|_| is_due) else { return };
        self.lives.known.retain(|node, _| view.table.members.contains_key(node));
        (self.lives.is_changed, self.lives.is_older) = (false, false);
        self.lives.keep_at = now.mono.after_ms(LIVES_KEPT_EVERY_MS);
        out.extend(self.engine.take_batch().map(Output::Disk));
        out.push(Output::Disk(self.engine.replace(FileName::Lives, self.lives.encode())));
    }
}
