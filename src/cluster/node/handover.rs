//! Decides which of the streamed sectors this node may give up, and reports those to the manager.
//!
//! A write may exist only on its coordinator and on the node to which the coordinator has streamed the sector. If the
//! other nodes reap without these two, the coordinator keeps that write and the receiver drops it
//! (`replica::excluded`). So the coordinator must stay an owner while it is on the minority side of a partition, and
//! afterwards until it has compared its outdated copy.

use super::Node;
use super::io::Lane;
use gtstore_protocol::ring::{Slot, Table};
use gtstore_protocol::types::{Instant, SectorId};
use gtstore_protocol::wire::manager::{Arrived, NodeToManager};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Handover {
    /// The replicas that this node has completely streamed to their new owners, and when each was first found complete.
    complete: BTreeMap<Arrived, Instant>,
    /// Whether the reports of complete streams are being held back, which has then been logged.
    is_held_back: bool,
}

impl Node {
    /// Tells the manager which sectors are completely streamed, and can safely be handed to their new owners.
    pub(super) fn report_arrivals(&mut self) {
        let Some(table) = self.table().cloned() else { return };
        let (me, now) = (self.env.me(), self.env.now());
        // A node that streams a copy to replace an evicted owner's stays an owner itself, so those reports are never
        // held back.
        let is_own = |&Arrived { sector, to, since }: &Arrived| {
            table.sector(sector).slots.contains(&Slot::Moving { old: me, new: to, since })
        };
        let (own, mut arrived): (Vec<_>, Vec<_>) =
            self.upkeep.transfers.streamed().into_iter().partition(is_own);
        let known = std::mem::take(&mut self.handover.complete);
        self.handover.complete =
            own.iter().map(|&slot| (slot, known.get(&slot).copied().unwrap_or(now))).collect();
        if own.iter().any(|slot| !known.contains_key(slot)) {
            // A stream may be reported only once most members have replied after its end, so probe them now.
            self.env.peers.linked().collect::<Vec<_>>().into_iter().for_each(|peer| self.probe(peer));
            self.env.peers.survey_and_stay(now);
        }
        let is_held_back = !own.is_empty() && self.is_in_minority(&table, Instant(0));
        if !std::mem::replace(&mut self.handover.is_held_back, is_held_back) && is_held_back {
            log::warn!(
                "this node hears fewer than half of the members: it hands over no sector until it hears more, or \
                 those that are dead are replaced"
            );
        }
        if is_held_back {
            // Forget when the streams ended, so that the members are probed again before any handover. Their replies
            // show whether they have reaped tombstones without this node meanwhile.
            self.handover.complete.clear();
        } else if !own.is_empty() {
            arrived.extend(self.safe_to_hand_over(&table));
        }
        if !arrived.is_empty() {
            self.tell_manager(NodeToManager::Streamed(arrived));
        }
    }

    /// Tells the manager whether this node is ready for the changes of numbers of copies and of placements to end.
    pub(super) fn report_resize(&mut self) {
        let (view, replica) = (&self.env.base.view, &self.env.replica);
        let Some(table) = view.durable_table().filter(|table| table.is_redistributing()) else { return };
        // A damaged or learning copy is healed from the other owners, so none of their copies may be dropped yet.
        let needs_others = replica.unhealed().chain(replica.voter.learning.iter().copied()).any(|shard| {
            let copies = table.copies_of(shard.0);
            (copies.next < copies.now || table.next_placement(shard.0).is_some()) && view.owns(shard)
        });
        let is_done = self.upkeep.transfers.are_done() && !needs_others;
        self.tell_manager(NodeToManager::Resizing { since: table.resize.epoch, is_done });
    }

    fn safe_to_hand_over(&self, table: &Table) -> Vec<Arrived> {
        // It takes about a second to notice a partition. So a stream counts as safe only if at least half of the
        // members have replied to this node after the stream ended.
        let mut ends: BTreeSet<Instant> = self.handover.complete.values().copied().collect();
        ends.retain(|&end| !self.is_in_minority(table, end));
        let outdated: BTreeSet<SectorId> =
            self.env.replica.trust.unreaped.iter().map(|shard| shard.1).collect();
        let complete = self.handover.complete.iter();
        let safe = complete.filter(|(slot, end)| ends.contains(end) && !outdated.contains(&slot.sector));
        safe.map(|(&slot, _)| slot).collect()
    }

    /// Whether this node may be on the minority side of a partition. That is so unless at least half of the members,
    /// counting this node, are healthy and have replied after `since`.
    fn is_in_minority(&self, table: &Table, since: Instant) -> bool {
        let (me, peers) = (self.env.me(), &self.env.peers);
        table.is_minority(|node| {
            node == me || (peers.is_well(node, Lane::Foreground) && peers.is_heard_since(node, since))
        })
    }
}
