//! Chooses the peers to which a node keeps links, and which it probes all the time. It sends no messages.
//!
//! In a small cluster those are all peers. In a large one they are its co-owners, the next members by id, so that every
//! member is watched, and a few picked by hash, so that a rumour reaches all in few hops.

use crate::limits::{NEIGHBOURS_NEXT, NEIGHBOURS_PICKED};
use gtstore_protocol::limits::members::MESH_MEMBERS_MAX;
use gtstore_protocol::ring::{Level, Slot, Table};
use gtstore_protocol::types::NodeId;
use std::collections::BTreeMap;
use twox_hash::XxHash3_64;

/// How closely a node keeps in touch with a peer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Tie {
    /// The peer is dialed only when there is a message for it.
    Distant,
    /// The foreground link is kept.
    Neighbour,
    /// Both links are kept. Every peer of a small cluster counts as one.
    CoOwner,
}

/// Whether the cluster is large enough for some peers to be distant. It never is at level 9, whose nodes wait for a
/// link from every member.
pub(super) fn is_large(table: &Table) -> bool {
    table.level >= Level::TEN && table.present().count() > MESH_MEMBERS_MAX
}

/// The tie to each other member.
pub(super) fn ties(table: &Table, me: NodeId) -> BTreeMap<NodeId, Tie> {
    let mut others: Vec<NodeId> = table.present().map(|(node, _)| node).filter(|&node| node != me).collect();
    if !is_large(table) {
        return others.into_iter().map(|node| (node, Tie::CoOwner)).collect();
    }
    others.sort_by_key(|node| node.0.wrapping_sub(me.0));
    others[NEIGHBOURS_NEXT..]
        .sort_by_cached_key(|node| XxHash3_64::oneshot_with_seed(me.0.into(), &node.0.to_le_bytes()));
    let tie_at = |at| if at < NEIGHBOURS_NEXT + NEIGHBOURS_PICKED { Tie::Neighbour } else { Tie::Distant };
    let mut ties: BTreeMap<_, _> = others.into_iter().zip((0..).map(tie_at)).collect();
    let owned = table.sectors.iter().filter(|sector| sector.nodes(usize::MAX).any(|node| node == me));
    let mut co_owners: Vec<NodeId> = owned.flat_map(|sector| sector.nodes(usize::MAX)).collect();
    for shard in table.homes.next.keys().flat_map(|&id| table.sector_ids().map(move |sector| (id, sector))) {
        let owners: Vec<NodeId> = table.slots_of(shard).iter().flat_map(Slot::nodes).collect();
        if owners.contains(&me) {
            co_owners.extend(owners);
        }
    }
    for node in co_owners {
        ties.entry(node).and_modify(|tie| *tie = Tie::CoOwner);
    }
    ties
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::limits::RUMOUR_HOPS_MAX;
    use gtstore_protocol::ring::{Member, MemberState};
    use gtstore_protocol::types::{ClusterId, DiskUuid};
    use std::collections::BTreeSet;

    /// Members in zones of a hundred, which own nothing.
    pub(in crate::peers) fn table_of(members: u32) -> Table {
        let mut table = Table::new(ClusterId(1), 3, 4);
        for id in 1..=members {
            let (addr, zone, disk_uuid) =
                (format!("n{id}:1"), format!("z{}", (id - 1) / 100), DiskUuid(id.into()));
            table.members.insert(
                NodeId(id),
                Member { addr, disk_uuid, zone, weight: 100, state: MemberState::Normal },
            );
        }
        table
    }

    #[test]
    fn a_small_cluster_and_one_of_the_old_level_keep_all_links() {
        for table in [table_of(16), Table { level: Level::OLDEST, ..table_of(100) }] {
            assert!(ties(&table, NodeId(3)).values().all(|&tie| tie == Tie::CoOwner));
        }
    }

    #[test]
    #[ignore = "slow without optimisation"]
    fn a_rumour_reaches_a_thousand_members_in_half_of_its_hops() {
        let table = table_of(1000);
        let (mut told, mut last) = (BTreeSet::from([NodeId(1)]), vec![NodeId(1)]);
        for _ in 0..RUMOUR_HOPS_MAX / 2 {
            let next =
                last.iter().flat_map(|&node| ties(&table, node)).filter(|entry| entry.1 != Tie::Distant);
            last = next.map(|entry| entry.0).filter(|&node| told.insert(node)).collect();
        }
        assert_eq!(told.len(), 1000);
    }
}
