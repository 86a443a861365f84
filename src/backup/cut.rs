//! Takes the *cut*, a consistent snapshot: one instant at which a majority of each strong shard's owners had equal
//! copies.
//!
//! ```text
//! Greet --> Hold --> Mark --> Check --> Release --every shard has such a majority--> the cut
//!   ^                                      '--one has not: End, and a longer hold--.
//!   '------------------------------------------------------------------------------'
//! ```
//! All nodes take their snapshot (Mark) before any is asked whether its copies have changed since (Check). Copies that
//! did not change therefore all had that state at one instant between the two steps. Pausing strong requests (Hold)
//! only makes unchanged copies likely; correctness does not depend on it.
//!
//! If some shards never get a majority, a cut without them is taken in the end, and their keyspaces count as partial.

use crate::limits::{GREETING_MS, HOLD_MS, HOLD_ROUND_TRIPS, RETRY_MS, TRIES_MIN};
use crate::nodes::{Nodes, silence};
use crate::{Deletes, Error};
use bytes::Bytes;
use gtstore_protocol::limits::backup::{BACKUPS_MAX, HOLD_MS_MAX};
use gtstore_protocol::limits::{KEYSPACES_MAX, MANAGER_BODY_BYTES_MAX, MEMBERS_MAX, SECTORS_MAX};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::quorum::Majority;
use gtstore_protocol::ring::{Level, Table};
use gtstore_protocol::types::{Instant, KeyspaceId, NodeId, SectorId, Shard, WallMs};
use gtstore_protocol::wire::backup::{BackupRefusal, BackupReply, BackupRequest, CutId, ShardCopy};
use gtstore_protocol::wire::codec::{DecodeError, Reader, Writer};
use gtstore_protocol::wire::field::{Field, List, Plain};
use gtstore_protocol::wire::layout::structs;
use gtstore_protocol::wire::{decode_table, encode_table};
use std::collections::{BTreeMap, BTreeSet};

/// A consistent snapshot of all strong shards, which the nodes keep pinned while the backup reads it.
#[derive(Clone, Debug)]
pub struct Cut {
    pub id: CutId,
    /// The time of the snapshot: the median of the nodes' wall clocks.
    pub at: WallMs,
    /// The earliest of the nodes' wall clock readings. Values that had expired by then are left out of the backup.
    pub(crate) earliest: WallMs,
    /// How long strong requests were held, in microseconds.
    pub held_us: u64,
    pub table: Table,
    /// The strong shards that have keys.
    pub(crate) shards: BTreeMap<Shard, Pinned>,
    /// The strong shards without a majority of equal copies. Each is read from a single copy, if there is one.
    pub(crate) doubtful: BTreeSet<Shard>,
    /// The members that did not answer the backup's first request, each with the error.
    pub(crate) silent: BTreeMap<NodeId, String>,
    /// What is missing from the snapshot, plus what an interrupted backup of it has failed to read.
    pub unread: Unread,
}

/// What a backup could not read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Unread {
    /// Owners whose copies are missing. Other owners may have made up for them.
    pub nodes: BTreeSet<NodeId>,
    /// Keyspaces in which keys may be missing or outdated.
    pub keyspaces: BTreeSet<KeyspaceId>,
}

/// Decides when to accept a snapshot in which some shards have no majority of equal copies.
struct Patience {
    /// From this time on, a snapshot is accepted if the only shards that it lacks are those whose owners are
    /// unreachable, and no earlier try lacked fewer shards. The second condition is needed because a slow node may seem
    /// unreachable in a single try.
    settles_at: Instant,
    /// From this time on, and after `TRIES_MIN` tries, any snapshot is accepted.
    ends_at: Instant,
    /// The tries that were given up.
    failed: u32,
    doubtful_min: usize,
}

/// What one try at a snapshot lacks.
#[derive(Clone, Copy)]
struct Shortfall {
    /// The number of shards without a majority of equal copies.
    doubtful: usize,
    /// Whether another try could do better, because for at least one of these shards a majority of the owners is
    /// reachable. Those owners replied too late in this try, or their copies differ until a repair has finished.
    is_avoidable: bool,
}

impl Patience {
    fn new(began: Instant, patience_ms: u64) -> Self {
        let settles_at = began.after_ms(patience_ms);
        Self { settles_at, ends_at: settles_at.after_ms(patience_ms), failed: 0, doubtful_min: usize::MAX }
    }

    fn accepts(&mut self, Shortfall { doubtful, is_avoidable }: Shortfall, now: Instant) -> bool {
        let is_confirmed = self.failed > 0 && doubtful <= self.doubtful_min && !is_avoidable;
        self.doubtful_min = self.doubtful_min.min(doubtful);
        doubtful == 0 || (now >= self.settles_at && is_confirmed) || self.is_over(now)
    }

    /// Whether the current try is the last one.
    fn is_over(&self, now: Instant) -> bool {
        now >= self.ends_at && self.failed + 1 >= TRIES_MIN
    }
}

/// A strong shard in the snapshot: the root of its hash tree, and where it can be read.
#[derive(Clone, Debug)]
pub(crate) struct Pinned {
    pub(crate) root: u64,
    /// The nodes that have pinned a copy with that root.
    pub(crate) sources: Vec<NodeId>,
}

structs! { Pinned { root, sources: List<MEMBERS_MAX> } }

type Shards = List<{ KEYSPACES_MAX * SECTORS_MAX }, Plain>;

impl Cut {
    /// Takes a consistent snapshot of the strong shards. Call [`end`](Self::end) when it is no longer needed.
    pub fn take(nodes: &mut dyn Nodes, planted: Planted) -> Result<Self, Error> {
        let (mut patience, mut hold_ms) = (Patience::new(nodes.now(), nodes.patience_ms()), HOLD_MS);
        loop {
            match Self::try_once(nodes, hold_ms, &mut patience, planted) {
                Ok(Some(cut)) => return Ok(cut),
                Ok(None) => {}
                Err(Error::Unavailable(why)) if nodes.now() < patience.settles_at => {
                    log::info!("no cut yet: {why}");
                }
                Err(error) => return Err(error),
            }
            patience.failed += 1;
            // Wait at least as long as strong requests will be paused, so that clients are still served while differing
            // copies are repaired.
            hold_ms = (2 * hold_ms).min(HOLD_MS_MAX.into());
            nodes.pause(RETRY_MS.max(hold_ms))?;
        }
    }

    /// The format in which a backup of this snapshot writes deletes. Until an upgrade is finished, it must be one that
    /// release 0.2.0 can read.
    #[must_use]
    pub fn deletes(&self) -> Deletes {
        if self.table.level >= Level::ELEVEN { Deletes::Hashed } else { Deletes::Named }
    }

    /// Tells the nodes to release the snapshot. If the backup `is_whole`, they record its time as that of the last
    /// backup.
    pub fn end(&self, nodes: &mut dyn Nodes, is_whole: bool) -> Result<(), Error> {
        let members: Vec<NodeId> = self.table.present().map(|(node, _)| node).collect();
        let end = BackupRequest::End { cut: self.id, taken: is_whole.then_some(self.at) };
        nodes.ask(to_each(&members, &end), GREETING_MS).map(drop)
    }

    /// What [`decode`](Self::decode) needs to resume a backup. Only the same release of the program reads it.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let (mut out, shards) = (Writer::default(), Vec::from_iter(self.shards.clone()));
        Field::<Plain>::write(&((self.id, self.held_us), (self.at, self.earliest)), &mut out);
        out.bytes(&encode_table(&self.table));
        Field::<Shards>::write(&shards, &mut out);
        Field::<Shards>::write(&Vec::from_iter(self.doubtful.clone()), &mut out);
        Field::<List<MEMBERS_MAX>>::write(&Vec::from_iter(self.unread.nodes.clone()), &mut out);
        Field::<List<KEYSPACES_MAX>>::write(&Vec::from_iter(self.unread.keyspaces.clone()), &mut out);
        out.into_bytes()
    }

    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let reader = &mut Reader::new(bytes);
        let ((id, held_us), (at, earliest)) = Field::<Plain>::read(reader, "cut")?;
        let table = decode_table(reader.bytes("table", MANAGER_BODY_BYTES_MAX)?)?;
        let shards: Vec<(Shard, Pinned)> = Field::<Shards>::read(reader, "shards")?;
        let doubtful: Vec<Shard> = Field::<Shards>::read(reader, "doubtful shards")?;
        let nodes: Vec<NodeId> = Field::<List<MEMBERS_MAX>>::read(reader, "unread nodes")?;
        let keyspaces: Vec<KeyspaceId> = Field::<List<KEYSPACES_MAX>>::read(reader, "partial keyspaces")?;
        Ok(Self {
            id,
            at,
            earliest,
            held_us,
            table,
            shards: shards.into_iter().collect(),
            silent: BTreeMap::new(),
            doubtful: doubtful.into_iter().collect(),
            unread: Unread { nodes: nodes.into_iter().collect(), keyspaces: keyspaces.into_iter().collect() },
        })
    }

    /// Makes one attempt at a snapshot. Returns `None` if some shards have no majority and it should be tried again.
    fn try_once(
        nodes: &mut dyn Nodes,
        hold_ms: u64,
        patience: &mut Patience,
        planted: Planted,
    ) -> Result<Option<Self>, Error> {
        let (id, table, mut silent) = (nodes.random(), nodes.table()?, BTreeMap::new());
        if !table.is_serving() {
            return Err(Error::Unavailable(
                "the cluster does not serve yet; see `gtstore status`".to_owned(),
            ));
        }
        let members: Vec<NodeId> = table.present().map(|(node, _)| node).collect();
        let greeted: Vec<NodeId> =
            ask_each(nodes, &members, &BackupRequest::Greet, GREETING_MS, &mut silent)?.into_keys().collect();
        // Contact the nodes again to measure the round trip. The first request also opened connections and waited for
        // stalled nodes.
        let (table, began) = (nodes.table()?, nodes.now());
        let times = ask_each(nodes, &greeted, &BackupRequest::Greet, GREETING_MS, &mut silent)?;
        let (held_at, present) = (nodes.now(), Vec::from_iter(times.keys().copied()));
        let hold_ms =
            hold_ms.max(HOLD_ROUND_TRIPS * held_at.micros_since(began) / 1000).min(HOLD_MS_MAX.into());

        // Track late nodes separately: a node that only misses a step here is still asked for its eventual keys.
        let mut late = silent.clone();
        let hold = BackupRequest::Hold { cut: id, ms: hold_ms as u32 };
        let holds = nodes.ask(to_each(&present, &hold), hold_ms / 2)?;
        let marked = ask_each(nodes, &present, &BackupRequest::Mark { cut: id }, hold_ms / 2, &mut late)?;
        let mut checked =
            ask_each(nodes, &present, &BackupRequest::Check { cut: id }, hold_ms / 2, &mut late)?;
        // Release in a separate step. A leader that resumed right after its own check would change copies on nodes that
        // have not been checked yet.
        nodes.ask(to_each(&present, &BackupRequest::Release { cut: id }), hold_ms / 2)?;
        checked.retain(|node, _| marked.get(node) == Some(&BackupReply::Done));

        let time = |reply| if let BackupReply::Time(wall) = reply { Some(wall) } else { None };
        let mut times: Vec<WallMs> = times.into_values().filter_map(time).collect();
        times.sort_unstable();
        let [earliest, at] = [0, times.len() / 2].map(|at| times.get(at).copied().unwrap_or_default());
        let held_us = nodes.now().micros_since(held_at).min(hold_ms * 1000);
        let (shards, doubtful, unread) = Default::default();
        let mut cut = Self { id, at, earliest, held_us, table, shards, doubtful, silent, unread };
        let are_all_late = checked.is_empty() && !present.is_empty();
        let judged = match holds.contains(&Ok(BackupReply::Refused(BackupRefusal::TooMany))) {
            true => Err(format!("{BACKUPS_MAX} backups are running, the most there can be")),
            false => cut.judge(checked, planted).map_err(|why| why + &silence(&late)),
        };
        if judged.is_ok() && patience.accepts(cut.shortfall(&present), nodes.now()) {
            return Ok(Some(cut));
        }
        nodes.ask(to_each(&present, &BackupRequest::End { cut: id, taken: None }), GREETING_MS)?;
        if are_all_late && !patience.is_over(nodes.now()) {
            return Ok(None);
        }
        judged.map(|()| None).map_err(Error::Unavailable)
    }

    /// What the snapshot lacks, given the nodes that are `present`: those that answered the greeting.
    fn shortfall(&self, present: &[NodeId]) -> Shortfall {
        let is_avoidable = self.doubtful.iter().any(|&shard| {
            let (n, slots) = (self.table.copies_of(shard.0), self.table.slots_of(shard));
            let majority = Majority::joint(&slots, n, |node| self.table.is_lost(node), Planted::NONE);
            majority.decides(majority.select(|node| present.contains(&node)), 0)
        });
        Shortfall { doubtful: self.doubtful.len(), is_avoidable }
    }

    /// Finds the nodes from which each strong shard can be read, and notes the shards that have no majority.
    fn judge(&mut self, checked: BTreeMap<NodeId, BackupReply>, planted: Planted) -> Result<(), String> {
        if checked.is_empty() {
            return Err("no node answers".to_owned());
        }
        let mut copies: BTreeMap<Shard, Vec<(NodeId, ShardCopy)>> = BTreeMap::new();
        for (node, reply) in checked {
            let BackupReply::Unchanged(unchanged) = reply else { continue };
            for copy in unchanged {
                // The table is out of date. The unknown keyspace may hold the transaction records for locks in other
                // keyspaces.
                if !self.table.keyspaces.contains_key(&copy.place.keyspace) {
                    return Err("keyspaces are being created or deleted".to_owned());
                }
                copies.entry(copy.place.shard()).or_default().push((node, copy));
            }
        }
        for (&id, keyspace) in self.table.keyspaces.iter().filter(|(id, _)| id.is_strong()) {
            for sector in (0..=u16::MAX).map(SectorId).take(self.table.sectors.len()) {
                let copies = copies.remove(&(id, sector)).unwrap_or_default();
                let agreed = agree(&self.table, (id, sector), &copies, planted);
                if agreed.is_none() {
                    if self.unread.keyspaces.insert(id) {
                        log::info!("{}", disagreement(&self.table, ((id, sector), &keyspace.name), &copies));
                    }
                    self.unread.nodes.extend(self.silent.keys());
                    self.doubtful.insert((id, sector));
                }
                let pinned = agreed.or_else(|| any_copy(&copies)).filter(|pinned| pinned.root != 0);
                self.shards.extend(pinned.map(|pinned| ((id, sector), pinned)));
            }
        }
        Ok(())
    }
}

/// Finds the hash root that a majority of a shard's owners has under the table's configuration, and the nodes with it.
fn agree(table: &Table, shard: Shard, copies: &[(NodeId, ShardCopy)], planted: Planted) -> Option<Pinned> {
    let (slots, is_lax) = (table.slots_of(shard), planted.is(Mutant::CutAfterHandover));
    let mut copies = copies.to_vec();
    copies.retain(|(_, copy)| copy.place.conf_epoch == table.home_sector(shard).conf_epoch || is_lax);
    let majority =
        Majority::joint(&slots, table.copies_of(shard.0), |node| table.is_lost(node), Planted::NONE);
    let is_holder = |node| table.holders_of(shard).any(|holder| holder == node);
    // A node that is still receiving its copy has no root to compare. Its reply only confirms that the owners are
    // unchanged.
    let vouches = |node| !is_holder(node) && (is_lax || copies.iter().any(|copy| copy.0 == node));
    let held = || copies.iter().filter(|copy| is_holder(copy.0));
    held().filter_map(|(_, copy)| copy.root).find_map(|root| {
        let sources: Vec<NodeId> =
            held().filter(|copy| copy.1.root == Some(root)).map(|copy| copy.0).collect();
        let agreed = majority.select(|node| sources.contains(&node) || vouches(node));
        (majority.decides(agreed, 0) || planted.is(Mutant::CutOneCopy)).then_some(Pinned { root, sources })
    })
}

/// Any non-empty copy of a shard that has no majority. It may be outdated, but it may also be the last copy left.
/// The newest copy is not known: roots have no order, and pages leave out deletes.
fn any_copy(copies: &[(NodeId, ShardCopy)]) -> Option<Pinned> {
    let pinned = |&(node, copy): &(NodeId, ShardCopy)| Some(Pinned { root: copy.root?, sources: vec![node] });
    copies.iter().filter_map(pinned).find(|pinned| pinned.root != 0)
}

fn disagreement(
    table: &Table,
    (shard @ (_, sector), keyspace): (Shard, &str),
    copies: &[(NodeId, ShardCopy)],
) -> String {
    let describe = |(node, copy): &(NodeId, ShardCopy)| match copy.root {
        _ if copy.place.conf_epoch != table.home_sector(shard).conf_epoch => {
            format!("node {node} knows other owners")
        }
        Some(root) => format!("node {node} has the hash {root:016x}"),
        None => format!("that of node {node} is changing, or being repaired"),
    };
    let each: Vec<String> = copies.iter().map(describe).collect();
    let each = if each.is_empty() { "none has answered".to_owned() } else { each.join(", ") };
    format!(
        "no majority of the owners of sector {sector} has equal copies of the keyspace {keyspace:?} ({each})"
    )
}

/// The replies of the nodes that answer. The others are entered in `silent`.
fn ask_each(
    nodes: &mut dyn Nodes,
    asked: &[NodeId],
    request: &BackupRequest,
    timeout_ms: u64,
    silent: &mut BTreeMap<NodeId, String>,
) -> Result<BTreeMap<NodeId, BackupReply>, Error> {
    let answers = asked.iter().zip(nodes.ask(to_each(asked, request), timeout_ms)?);
    let heard = answers
        .filter_map(|(&node, answer)| Some((node, answer.map_err(|why| silent.insert(node, why)).ok()?)));
    Ok(heard.collect())
}

fn to_each(nodes: &[NodeId], request: &BackupRequest) -> Vec<(NodeId, BackupRequest)> {
    nodes.iter().map(|&node| (node, request.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::ring::Slot;
    use gtstore_protocol::types::{ClusterId, Epoch};
    use gtstore_protocol::wire::peer::Place;

    /// Returns the nodes that a backup would read a shard from. Nodes 1, 2 and 3 hold the shard, and the slot of node 1
    /// is moving to node 4. Each reply is a node, the epoch of the owners that it knows, and its root hash.
    fn sources(replies: &[(u32, u64, u64)], planted: Planted) -> Option<Vec<u32>> {
        let (mut table, sector) = (Table::new(ClusterId(1), 3, 1), SectorId(0));
        let moving = Slot::Moving { old: NodeId(1), new: NodeId(4), since: Epoch(7) };
        table.sectors[0].slots = vec![moving, Slot::Settled(NodeId(2)), Slot::Settled(NodeId(3))];
        table.sectors[0].conf_epoch = Epoch(7);
        let copy = |&(node, epoch, root): &(u32, u64, u64)| {
            let place = Place { keyspace: KeyspaceId::FIRST_STRONG, sector, conf_epoch: Epoch(epoch) };
            (NodeId(node), ShardCopy { place, root: Some(root) })
        };
        let pinned =
            agree(&table, (KeyspaceId(0), sector), &Vec::from_iter(replies.iter().map(copy)), planted)?;
        Some(pinned.sources.iter().map(|node| node.0).collect())
    }

    /// The number of the first try that is accepted under a wait of 2 seconds. Each try takes `try_ms`, and the last
    /// shortfall repeats.
    fn accepted_try(try_ms: u64, shortfalls: &[Shortfall]) -> u32 {
        let (mut patience, mut now) = (Patience::new(Instant(0), 2000), Instant(0));
        for &shortfall in shortfalls.iter().chain(std::iter::repeat_n(shortfalls.last().unwrap(), 100)) {
            now = now.after_ms(try_ms);
            if patience.accepts(shortfall, now) {
                return patience.failed + 1;
            }
            patience.failed += 1;
        }
        panic!("no try is accepted");
    }

    #[test]
    fn shards_whose_owners_are_away_are_left_out_after_the_wait_and_a_second_try() {
        let away = |doubtful| Shortfall { doubtful, is_avoidable: false };
        assert_eq!(accepted_try(500, &[away(0)]), 1);
        assert_eq!(accepted_try(500, &[away(3)]), 4);
        assert_eq!(accepted_try(5000, &[away(9), away(3)]), 2);
        assert_eq!(accepted_try(5000, &[away(3), away(9), away(3)]), 3);
    }

    #[test]
    fn shards_whose_owners_are_late_are_tried_again_but_not_for_ever() {
        let [late, away] = [true, false].map(|is_avoidable| Shortfall { doubtful: 3, is_avoidable });
        assert_eq!(accepted_try(5000, &[late, late, late, away]), 4);
        assert_eq!(accepted_try(5000, &[late]), TRIES_MIN);
        assert_eq!(accepted_try(200, &[late]), 20);
    }

    #[test]
    fn a_moving_slot_counts_by_its_old_node_only_while_the_new_one_knows_the_same_owners() {
        assert_eq!(sources(&[(1, 7, 5), (2, 7, 5), (4, 7, 0)], Planted::NONE), Some(vec![1, 2]));
        assert_eq!(sources(&[(2, 7, 5), (3, 7, 5)], Planted::NONE), Some(vec![2, 3]));
        assert_eq!(sources(&[(1, 7, 5), (2, 7, 6), (4, 7, 5)], Planted::NONE), None);
        // Node 4 may have replaced node 1 by now, and have acknowledged writes together with node 3.
        for stale in [&[(1, 7, 5), (2, 7, 5)][..], &[(1, 7, 5), (2, 7, 5), (3, 8, 6), (4, 8, 6)]] {
            assert_eq!(sources(stale, Planted::NONE), None);
            assert_eq!(sources(stale, Planted::one(Mutant::CutAfterHandover)), Some(vec![1, 2]));
        }
    }
}
