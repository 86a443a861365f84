//! Records what happens inside the cluster, for the checkers: write ids (dots), routing tables, retries, data losses,
//! and the removal of tombstones (reaping).

use super::World;
use super::absences::Absences;
use crate::process::ProcId;
use bytes::Bytes;
use gtstore_engine::{DiskRequest, FileName};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{ClientId, Dot, Key, KeyspaceId, NodeId, OpId};
use gtstore_protocol::version::{Content, Context, Object, VersionVector};
use gtstore_protocol::wire::client::{DataRequest, TransactionId};
use gtstore_protocol::wire::peer::{PeerRequest, Record, Step};
use std::collections::{BTreeMap, BTreeSet};
use twox_hash::XxHash3_64;

/// The observations of one run.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    /// A hash of the content written under each dot, which is a write's unique id. A dot must never name two writes.
    pub(crate) dots: BTreeMap<(u16, Bytes, Dot), u64>,
    /// Writes that were retried.
    pub(crate) retried: BTreeSet<OpId>,
    /// The transactions of which one node has asked another to abort an attempt.
    pub(crate) aborted: BTreeSet<TransactionId>,
    /// Writes that a process has forwarded to another node. If it later coordinates such a write itself, that is a
    /// retry.
    forwarded: BTreeSet<(OpId, ProcId)>,
    /// Each client's latest write, and the context it carried.
    pub(crate) last_op: BTreeMap<ClientId, (OpId, Context)>,
    /// A hash of the routing table of each epoch, to check that an epoch never has two tables.
    pub(crate) tables: BTreeMap<u64, u64>,
    /// Events that the checker of the strong keyspace has not processed yet.
    pub(crate) harms: Vec<(ProcId, Harm)>,
    /// Processes that were restored from a disk snapshot, and that no peer has asked for a Paxos vote since.
    pub(super) unasked: BTreeSet<ProcId>,
    /// The log positions at which bits have flipped.
    pub(super) flipped: Vec<(ProcId, u64)>,
    /// Data losses so far.
    losses: Vec<Loss>,
    /// When tombstones were removed or version vectors trimmed, by keyspace and key.
    reaped: BTreeMap<(KeyspaceId, Key), Vec<Reaped>>,
    /// The members that were away, so that the others removed tombstones without waiting for them.
    pub(crate) absences: Absences,
}

/// An event that bears on whether a node has lost its copies of strong keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Harm {
    /// The node's unsynced writes may be gone.
    Unsynced,
    /// A bit has flipped on the node's disk.
    Rot,
    /// The node has died, and its disk is lost.
    Dead,
    /// The node continues from a snapshot or a clone.
    Restored,
    /// A peer has answered the node's introduction or asked for its vote. `is_told` says whether the peer has reported
    /// that the node was restored.
    Introduced { is_told: bool },
}

/// A node has lost data of durability `of` or weaker.
#[derive(Debug)]
struct Loss {
    at_us: u64,
    node: ProcId,
    of: Durability,
    /// The node's directory was restored from a snapshot, so the node is unaware of the loss.
    is_put_back: bool,
    /// When a peer reported the restore to the node, or `u64::MAX` if none has.
    told_us: u64,
}

/// One removal of a key's tombstone, or one trimming of the key's version vector.
#[derive(Debug)]
struct Reaped {
    at_us: u64,
    context: VersionVector,
    /// The siblings that remain. If there are none, no write that `context` covers may ever be read again.
    left: Vec<Dot>,
}

impl Seen {
    pub(crate) fn note_restored(&mut self, proc: ProcId) {
        self.harms.push((proc, Harm::Restored));
        self.unasked.insert(proc);
    }

    pub(super) fn note_reaped(
        &mut self,
        at_us: u64,
        of: (KeyspaceId, Key),
        context: VersionVector,
        left: Vec<Dot>,
    ) {
        let known = self.reaped.entry(of).or_default();
        // Every owner of the key reports the same removal. Only the first report is recorded.
        if !known.iter().any(|reaped| reaped.context == context && reaped.left == left) {
            known.push(Reaped { at_us, context, left });
        }
    }

    pub(crate) fn note_loss(&mut self, at_us: u64, node: ProcId, of: Durability) {
        self.harms.extend((of == Durability::Os).then_some((node, Harm::Unsynced)));
        self.losses.push(Loss { at_us, node, of, is_put_back: false, told_us: u64::MAX });
    }

    /// Records that a node's directory was restored from a snapshot.
    pub(crate) fn note_put_back(&mut self, at_us: u64, node: ProcId) {
        self.losses.push(Loss { at_us, node, of: Durability::Sync, is_put_back: true, told_us: u64::MAX });
    }

    /// Records that a node has learned that its directory was restored from a snapshot.
    pub(crate) fn note_told(&mut self, at_us: u64, node: ProcId) {
        let is_its = |loss: &&mut Loss| loss.node == node && loss.is_put_back;
        self.losses.iter_mut().filter(is_its).for_each(|loss| loss.told_us = loss.told_us.min(at_us));
    }

    /// Records that a node no longer knows that it was restored from a snapshot. It crashed before it had written that
    /// fact to its identity file.
    pub(crate) fn note_untold(&mut self, node: ProcId) {
        if let Some(loss) = self.losses.iter_mut().rfind(|loss| loss.node == node && loss.is_put_back) {
            loss.told_us = u64::MAX;
        }
    }

    /// Whether a node was restored after `write_us` and was still unaware of it at `read_us`.
    pub(crate) fn was_unaware(&self, write_us: u64, read_us: u64) -> bool {
        self.losses.iter().any(|loss| loss.is_put_back && loss.at_us >= write_us && loss.told_us >= read_us)
    }

    /// Records that part of a node's disk is unreadable.
    pub(crate) fn note_rot(&mut self, node: ProcId) {
        self.note_loss(u64::MAX, node, Durability::Sync);
    }

    /// The nodes that may have lost, to a fault, a write started at `since_us`. That includes nodes that dropped data
    /// because tombstones were removed while they were away. `spared`, the write's coordinator, is not excused in that
    /// way, because it must keep its own writes.
    pub(crate) fn losers_since(
        &self,
        since_us: u64,
        durability: Durability,
        spared: Option<NodeId>,
    ) -> BTreeSet<ProcId> {
        // A restored node counts even if it was restored before the write. Each further peer that reveals the restore
        // makes it drop again the data that other owners lack.
        let is_lost = |loss: &&Loss| {
            (loss.at_us >= since_us || loss.is_put_back)
                && match durability {
                    Durability::Sync => loss.of == Durability::Sync,
                    Durability::Os => loss.of != Durability::Memory,
                    Durability::Memory => true,
                }
        };
        let losers = self.losses.iter().filter(is_lost).map(|loss| loss.node);
        losers.chain(self.absences.discarders_since(since_us, spared)).collect()
    }

    /// Whether a node may have lost all trace of a write started at `since_us`. Corruption does not count, because it
    /// is detected.
    pub(crate) fn is_forgotten_since(&self, since_us: u64, durability: Durability) -> bool {
        let of_this = |of: Durability| match durability {
            Durability::Sync => false,
            Durability::Os => of == Durability::Os,
            Durability::Memory => of != Durability::Sync,
        };
        self.losses.iter().any(|loss| loss.at_us >= since_us && (loss.is_put_back || of_this(loss.of)))
            || self.absences.discarders_since(since_us, None).next().is_some()
    }

    fn reaped_of(&self, keyspace: KeyspaceId, key: &Key, dot: Dot) -> impl Iterator<Item = &Reaped> {
        let all = self.reaped.get(&(keyspace, key.clone())).into_iter().flatten();
        all.filter(move |reaped| reaped.context.covers(dot) && !reaped.left.contains(&dot))
    }

    /// Whether all owners were allowed to forget a write by `by_us`, because its tombstone was removed or its key's
    /// version vector trimmed.
    pub(crate) fn is_reaped(&self, keyspace: KeyspaceId, key: &Key, dot: Dot, by_us: u64) -> bool {
        self.reaped_of(keyspace, key, dot).any(|reaped| reaped.at_us <= by_us)
    }

    /// The last time up to `by_us` at which a write was reaped along with its whole key.
    pub(crate) fn gone_at(&self, keyspace: KeyspaceId, key: &Key, dot: Dot, by_us: u64) -> Option<u64> {
        let gone = self.reaped_of(keyspace, key, dot).filter(|reaped| reaped.left.is_empty());
        gone.map(|reaped| reaped.at_us).filter(|&at_us| at_us <= by_us).max()
    }

    /// The node that was restored from a snapshot. A run has at most one.
    pub(crate) fn restored(&self) -> Option<ProcId> {
        self.losses.iter().find(|loss| loss.is_put_back).map(|loss| loss.node)
    }

    /// Whether any node was restored from a snapshot between `from_us` and `until_us`.
    pub(crate) fn was_restored(&self, from_us: u64, until_us: u64) -> bool {
        self.losses.iter().any(|loss| loss.is_put_back && (from_us..=until_us).contains(&loss.at_us))
    }

    /// How many times a deleted key was removed for good, and how many times a key's version vector was trimmed.
    pub(crate) fn reaped(&self) -> (usize, usize) {
        let all = || self.reaped.values().flatten();
        let gone = all().filter(|reaped| reaped.left.is_empty()).count();
        (gone, all().count() - gone)
    }
}

impl World {
    pub(super) fn notice_write(&mut self, data: &DataRequest) {
        if let DataRequest::Put { write, .. } = data {
            let known = self.seen.last_op.get(&write.op.client).is_some_and(|last| last.0 >= write.op);
            if !known {
                let given = write.context.clone().unwrap_or_default();
                self.seen.last_op.insert(write.op.client, (write.op, given));
            }
            if write.attempt > 0 {
                self.seen.retried.insert(write.op);
            }
        }
    }

    pub(super) fn notice_request(&mut self, proc: ProcId, message: &PeerRequest) {
        match message {
            PeerRequest::Forward { request, .. } => {
                self.notice_write(request);
                if let DataRequest::Put { write, .. } = request {
                    self.seen.forwarded.insert((write.op, proc));
                }
            }
            PeerRequest::Store { records, .. } => {
                for Record { place, key, write, body } in records.iter().flatten() {
                    let object = body.object().unwrap_or_default().owned();
                    self.notice_object(place.keyspace.0, &Key::copy_from_slice(key), &object);
                    let own = write.map(|(op, _)| op).filter(|&op| self.seen.forwarded.contains(&(op, proc)));
                    self.seen.retried.extend(own);
                }
            }
            PeerRequest::Steps(steps) | PeerRequest::TimedSteps { steps, .. } => {
                for request in steps {
                    if let Step::Ask { run, aborts: true } = request.step {
                        self.seen.aborted.insert(run.transaction);
                    }
                }
            }
            PeerRequest::Introduce { .. }
            | PeerRequest::Transfer { .. }
            | PeerRequest::Doubt { .. }
            | PeerRequest::Agree(_)
            | PeerRequest::Reap { .. }
            | PeerRequest::RoundFinished(_)
            | PeerRequest::RaiseFence { .. }
            | PeerRequest::Confirm(_)
            | PeerRequest::ConfirmChosen { .. }
            | PeerRequest::Read { .. }
            | PeerRequest::Probe { .. }
            | PeerRequest::Busy { .. }
            | PeerRequest::Renew { .. }
            | PeerRequest::AskAfter { .. }
            | PeerRequest::Post(_)
            | PeerRequest::Announce(_)
            | PeerRequest::AskRedisAddr
            | PeerRequest::AskAccess(_)
            | PeerRequest::Absent(_)
            | PeerRequest::Down { .. }
            | PeerRequest::AskClusterTime(_)
            | PeerRequest::Poll { .. }
            | PeerRequest::Gossip { .. }
            | PeerRequest::AskSums(_)
            | PeerRequest::Compare { .. }
            | PeerRequest::List { .. }
            | PeerRequest::Fetch { .. }
            | PeerRequest::FetchChanges { .. }
            | PeerRequest::PushTable(_)
            | PeerRequest::PushChanges(_)
            | PeerRequest::FetchTable
            | PeerRequest::Propose(_)
            | PeerRequest::Frames { .. }
            | PeerRequest::Tend { .. }
            | PeerRequest::Forget { .. }
            | PeerRequest::RecallLeases { .. }
            | PeerRequest::ReleaseLeases { .. }
            | PeerRequest::Wait(_)
            | PeerRequest::Scan { .. }
            | PeerRequest::ScanPrefix { .. }
            | PeerRequest::ScanMatching { .. }
            | PeerRequest::ConfirmArrival(_)
            | PeerRequest::OfferCopies { .. }
            | PeerRequest::Usage { .. }
            | PeerRequest::CacheRoom { .. }
            | PeerRequest::AskTime(_) => {}
        }
    }

    /// Checks that nodes store only one table per epoch, whether received whole or as a delta. The manager is exempt:
    /// it may lose an unpublished table and reuse the epoch.
    pub(super) fn notice_table(&mut self, request: &DiskRequest) {
        let DiskRequest::Replace { file: FileName::Table, bytes, .. } = request else { return };
        let Ok(table) = gtstore_protocol::wire::decode_table(bytes.clone()) else { return };
        let hash = XxHash3_64::oneshot(bytes);
        let known = *self.seen.tables.entry(table.epoch.0).or_insert(hash);
        if known != hash {
            self.fatal.push(format!("two tables of epoch {}", table.epoch));
        }
    }

    pub(super) fn notice_object(&mut self, keyspace: u16, key: &Bytes, object: &Object) {
        for sibling in object.siblings() {
            if sibling.expiry.is_some() && sibling.content == Content::Tombstone {
                // This sibling's value was dropped when it expired, so its content may differ from that of other
                // copies.
                continue;
            }
            // Hash only the content, because the timestamp may be raised.
            let hash = XxHash3_64::oneshot(format!("{:?}", sibling.content).as_bytes());
            let known = *self.seen.dots.entry((keyspace, key.clone(), sibling.dot)).or_insert(hash);
            if known != hash {
                self.fatal.push(format!("dot {} names two writes of {key:?}", sibling.dot));
            }
        }
    }
}
