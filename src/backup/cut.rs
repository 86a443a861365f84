//! Takes the cut: one instant at which a majority of each strong shard's owners had equal copies.
//!
//! ```text
//! Greet --> Hold --> Mark --> Check --> Release --every shard has such a majority--> the cut
//!   ^                                      '--one has not: End, and a longer hold--.
//!   '------------------------------------------------------------------------------'
//! ```
//! Every mark that counts is set before any check is sent. So copies that did not change from their mark to their check
//! all had that state at the moment in between. The hold only makes that likely.

use crate::Error;
use crate::limits::{GREETING_MS, HOLD_MS, HOLD_ROUND_TRIPS, PATIENCE_MS, RETRY_MS};
use crate::nodes::{Nodes, silence};
use bytes::Bytes;
use gtstore_cluster::register::Majority;
use gtstore_protocol::limits::backup::{BACKUPS_MAX, HOLD_MS_MAX};
use gtstore_protocol::limits::{KEYSPACES_MAX, MANAGER_BODY_BYTES_MAX, MEMBERS_MAX, SECTORS_MAX};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{Copies, Slot, Table};
use gtstore_protocol::types::{NodeId, SectorId, Shard, WallMs};
use gtstore_protocol::wire::backup::{BackupRefusal, BackupReply, BackupRequest, CutId, ShardCopy};
use gtstore_protocol::wire::codec::{DecodeError, Reader, Writer};
use gtstore_protocol::wire::field::{Field, List, Plain};
use gtstore_protocol::wire::layout::structs;
use gtstore_protocol::wire::{decode_table, encode_table};
use std::collections::BTreeMap;

/// An instant of all strong shards, which some nodes have pinned.
#[derive(Clone, Debug)]
pub struct Cut {
    pub id: CutId,
    /// Its time: the median of the nodes' readings.
    pub at: WallMs,
    /// The earliest of those. Values that had expired by then are left out.
    pub(crate) earliest: WallMs,
    /// How long strong requests were held, in microseconds.
    pub held_us: u64,
    pub table: Table,
    /// The strong shards that have keys.
    pub(crate) shards: BTreeMap<Shard, Pinned>,
    /// The members that did not answer the greeting, and why.
    pub(crate) silent: BTreeMap<NodeId, String>,
    /// The owners that an interrupted backup of this cut has not read.
    pub missed: Vec<NodeId>,
}

/// A strong shard in a cut.
#[derive(Clone, Debug)]
pub(crate) struct Pinned {
    pub(crate) root: u64,
    /// The nodes that have pinned a copy with that root.
    pub(crate) sources: Vec<NodeId>,
}

structs! { Pinned { root, sources: List<MEMBERS_MAX> } }

type Shards = List<{ KEYSPACES_MAX * SECTORS_MAX }, Plain>;

impl Cut {
    /// Takes a cut. Call [`end`](Self::end) when it is no longer needed.
    pub fn take(nodes: &mut dyn Nodes, planted: Planted) -> Result<Self, Error> {
        let (give_up_at, mut hold_ms) = (nodes.now().after_ms(PATIENCE_MS), HOLD_MS);
        loop {
            match Self::try_once(nodes, hold_ms, planted) {
                Err(Error::Unavailable(why)) if nodes.now() < give_up_at => log::info!("no cut yet: {why}"),
                result => return result,
            }
            // Clients get most of the time, also while copies that differ are being repaired.
            hold_ms = (2 * hold_ms).min(HOLD_MS_MAX.into());
            nodes.pause(RETRY_MS.max(hold_ms))?;
        }
    }

    /// Lets the nodes drop their pins. If the backup `is_whole`, they note its time.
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
        Field::<List<MEMBERS_MAX>>::write(&self.missed, &mut out);
        out.into_bytes()
    }

    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let reader = &mut Reader::new(bytes);
        let ((id, held_us), (at, earliest)) = Field::<Plain>::read(reader, "cut")?;
        let table = decode_table(reader.bytes("table", MANAGER_BODY_BYTES_MAX)?)?;
        let shards: Vec<(Shard, Pinned)> = Field::<Shards>::read(reader, "shards")?;
        Ok(Self {
            id,
            at,
            earliest,
            held_us,
            table,
            shards: shards.into_iter().collect(),
            silent: BTreeMap::new(),
            missed: Field::<List<MEMBERS_MAX>>::read(reader, "missed nodes")?,
        })
    }

    fn try_once(nodes: &mut dyn Nodes, hold_ms: u64, planted: Planted) -> Result<Self, Error> {
        let (id, table, mut silent) = (nodes.random(), nodes.table()?, BTreeMap::new());
        if !table.is_serving() {
            return Err(Error::Unavailable(
                "the cluster does not serve yet; see `gtstore status`".to_owned(),
            ));
        }
        let members: Vec<NodeId> = table.present().map(|(node, _)| node).collect();
        let greeted: Vec<NodeId> =
            ask_each(nodes, &members, &BackupRequest::Greet, GREETING_MS, &mut silent)?.into_keys().collect();
        // The first greeting has opened connections, and has waited for nodes that stand still.
        let (table, began) = (nodes.table()?, nodes.now());
        let times = ask_each(nodes, &greeted, &BackupRequest::Greet, GREETING_MS, &mut silent)?;
        let (held_at, present) = (nodes.now(), Vec::from_iter(times.keys().copied()));
        let hold_ms =
            hold_ms.max(HOLD_ROUND_TRIPS * held_at.micros_since(began) / 1000).min(HOLD_MS_MAX.into());

        // A node that is only late for a step is still asked for its eventual keys.
        let mut late = silent.clone();
        let hold = BackupRequest::Hold { cut: id, ms: hold_ms as u32 };
        let holds = nodes.ask(to_each(&present, &hold), hold_ms / 2)?;
        let marked = ask_each(nodes, &present, &BackupRequest::Mark { cut: id }, hold_ms / 2, &mut late)?;
        let mut checked =
            ask_each(nodes, &present, &BackupRequest::Check { cut: id }, hold_ms / 2, &mut late)?;
        // A leader that went on with its reply would change copies that have not been checked yet.
        nodes.ask(to_each(&present, &BackupRequest::Release { cut: id }), hold_ms / 2)?;
        checked.retain(|node, _| marked.get(node) == Some(&BackupReply::Done));

        let time = |reply| if let BackupReply::Time(wall) = reply { Some(wall) } else { None };
        let mut times: Vec<WallMs> = times.into_values().filter_map(time).collect();
        times.sort_unstable();
        let [earliest, at] = [0, times.len() / 2].map(|at| times.get(at).copied().unwrap_or_default());
        let held_us = nodes.now().micros_since(held_at).min(hold_ms * 1000);
        let mut cut =
            Self { id, at, earliest, held_us, table, shards: BTreeMap::new(), silent, missed: Vec::new() };
        let judged = match holds.contains(&Ok(BackupReply::Refused(BackupRefusal::TooMany))) {
            true => Err(format!("{BACKUPS_MAX} backups are running, the most there can be")),
            false => cut.judge(checked, planted).map_err(|why| why + &silence(&late)),
        };
        let Err(why) = judged else { return Ok(cut) };
        nodes.ask(to_each(&present, &BackupRequest::End { cut: id, taken: None }), GREETING_MS)?;
        Err(Error::Unavailable(why))
    }

    /// Finds the sources of each strong shard, or says which has none.
    fn judge(&mut self, checked: BTreeMap<NodeId, BackupReply>, planted: Planted) -> Result<(), String> {
        if checked.is_empty() {
            return Err("no node answers".to_owned());
        }
        let mut copies: BTreeMap<Shard, Vec<(NodeId, ShardCopy)>> = BTreeMap::new();
        for (node, reply) in checked {
            let BackupReply::Unchanged(unchanged) = reply else { continue };
            for copy in unchanged {
                // It may have the records of locks in the others.
                if !self.table.keyspaces.contains_key(&copy.place.keyspace) {
                    return Err("keyspaces are being created or deleted".to_owned());
                }
                copies.entry(copy.place.shard()).or_default().push((node, copy));
            }
        }
        for (&id, keyspace) in self.table.keyspaces.iter().filter(|(id, _)| id.is_strong()) {
            for sector in (0..=u16::MAX).map(SectorId).take(self.table.sectors.len()) {
                let copies = copies.remove(&(id, sector)).unwrap_or_default();
                let pinned = agree(&self.table, (sector, self.table.copies_of(id)), &copies, planted)
                    .ok_or_else(|| disagreement(&self.table, (sector, &keyspace.name), &copies))?;
                self.shards.extend((pinned.root != 0).then_some(((id, sector), pinned)));
            }
        }
        Ok(())
    }
}

/// The root that a majority of a shard's owners has under the table's configuration.
fn agree(
    table: &Table,
    (sector, n): (SectorId, Copies),
    copies: &[(NodeId, ShardCopy)],
    planted: Planted,
) -> Option<Pinned> {
    let (slots, is_lax) = (table.slots(sector, n.stored()), planted.is(Mutant::CutAfterHandover));
    let mut copies = copies.to_vec();
    copies.retain(|(_, copy)| copy.place.conf_epoch == table.sector(sector).conf_epoch || is_lax);
    let majority = Majority::joint(slots, n, |node| table.is_lost(node), Planted::NONE);
    let is_holder = |node| table.slots(sector, n.now).iter().map(Slot::holder).any(|holder| holder == node);
    // A node that is still getting its copy only vouches that the owners have not changed.
    let vouches = |node| !is_holder(node) && (is_lax || copies.iter().any(|copy| copy.0 == node));
    let held = || copies.iter().filter(|copy| is_holder(copy.0));
    held().filter_map(|(_, copy)| copy.root).find_map(|root| {
        let sources: Vec<NodeId> =
            held().filter(|copy| copy.1.root == Some(root)).map(|copy| copy.0).collect();
        let agreed = majority.select(|node| sources.contains(&node) || vouches(node));
        (majority.decides(agreed, 0) || planted.is(Mutant::CutOneCopy)).then_some(Pinned { root, sources })
    })
}

fn disagreement(
    table: &Table,
    (sector, keyspace): (SectorId, &str),
    copies: &[(NodeId, ShardCopy)],
) -> String {
    let describe = |(node, copy): &(NodeId, ShardCopy)| match copy.root {
        _ if copy.place.conf_epoch != table.sector(sector).conf_epoch => {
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
    use gtstore_protocol::types::{ClusterId, Epoch, KeyspaceId};
    use gtstore_protocol::wire::peer::Place;

    /// The sources of a shard that nodes 1, 2 and 3 hold, while the slot of node 1 moves to node 4. Each reply is a
    /// node, the epoch of its owners, and its root.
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
            agree(&table, (sector, Copies::steady(3)), &Vec::from_iter(replies.iter().map(copy)), planted)?;
        Some(pinned.sources.iter().map(|node| node.0).collect())
    }

    #[test]
    fn a_moving_slot_counts_by_its_old_node_only_while_the_new_one_knows_the_same_owners() {
        assert_eq!(sources(&[(1, 7, 5), (2, 7, 5), (4, 7, 0)], Planted::NONE), Some(vec![1, 2]));
        assert_eq!(sources(&[(2, 7, 5), (3, 7, 5)], Planted::NONE), Some(vec![2, 3]));
        assert_eq!(sources(&[(1, 7, 5), (2, 7, 6), (4, 7, 5)], Planted::NONE), None);
        // Node 4 may have the slot by now, and have acknowledged writes together with node 3.
        for stale in [&[(1, 7, 5), (2, 7, 5)][..], &[(1, 7, 5), (2, 7, 5), (3, 8, 6), (4, 8, 6)]] {
            assert_eq!(sources(stale, Planted::NONE), None);
            assert_eq!(sources(stale, Planted::one(Mutant::CutAfterHandover)), Some(vec![1, 2]));
        }
    }
}
