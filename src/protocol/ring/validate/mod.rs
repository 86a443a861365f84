//! The rules that every new table must satisfy relative to its predecessor.
//!
//! The manager checks them before it stores a table. Nodes may skip epochs, so they check only that a table can
//! descend from theirs. The checks follow from the rules (distinct owners, distinct zones, one step per move, no
//! copy lost) and share only eligibility with the planner, so that a planner bug is not repeated here.

#[cfg(test)]
mod tests;

use super::{Member, Slot, Table};
use crate::types::{KeyspaceId, NodeId, SectorId};
use std::collections::BTreeSet;
use std::fmt;

/// Why a table must not follow another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// The cluster id, sector count or profile differs, or N has changed without a resize of a keyspace.
    Shape,
    /// The epoch did not increase.
    Epoch,
    /// The cluster's protocol version (level) is lower than before.
    Level,
    /// The table names managers that have been replaced.
    Managers,
    /// A member is missing although it has not left, or its id could be given out again.
    MemberMissing(NodeId),
    /// A keyspace has disappeared, changed or reappeared without a revision that records it.
    KeyspaceMissing(KeyspaceId),
    /// A keyspace's number of copies changes without an intermediate table, while slots move, or to more than the
    /// sectors have slots.
    Resize(KeyspaceId),
    /// A keyspace's placement changes without new epochs of the sectors, while slots move, or to other owners without
    /// an intermediate table.
    Placement(KeyspaceId),
    /// A changed sector does not have N slots.
    Copies(SectorId),
    /// A node is in a sector twice.
    NodeTwice(SectorId, NodeId),
    /// A sector is given to a node that the table does not list, or that is not eligible to own sectors.
    MayNotOwn(SectorId, NodeId),
    /// A sector that had no owners is shown as moving, although it has no data to move.
    MovesNothing(SectorId),
    /// The node held a copy of the sector, and the new table drops that copy without having moved it.
    HolderLost(SectorId, NodeId),
    /// This node's copy skips a step of a move. From one table to the next, a copy may stay or start moving, and a move
    /// may continue, finish or be cancelled.
    Skips(SectorId, NodeId),
    /// A new move would leave the sector in fewer zones than it could span, and in fewer than it spans now.
    Zones(SectorId),
    /// The sector's owners were reordered so that a keyspace with fewer copies, which uses only the first owners, would
    /// look for its data on the wrong nodes.
    Span(SectorId, KeyspaceId),
    /// The sector's `conf_epoch` is wrong. It must rise exactly when the sector's slots, the level or a keyspace's
    /// number of copies change, or a loss is recorded. Otherwise stale messages are accepted, or valid ones refused.
    ConfEpoch(SectorId),
}

/// Checks that `after` may directly follow `before`.
///
/// A slot may finish one move and start another in the same table. It may not cancel one and start another, so
/// replacing a move's target takes two tables. No sector has to span a zone whose members are all `away`.
///
/// # Errors
/// The first [`Fault`] found.
pub fn validate(before: &Table, after: &Table, away: &BTreeSet<NodeId>) -> Result<(), Fault> {
    let shape = |table: &Table| (table.cluster_id, table.profile, table.sectors.len());
    if shape(before) != shape(after) || (before.n != after.n && after.resize.epoch != after.epoch) {
        return Err(Fault::Shape);
    }
    if after.epoch <= before.epoch {
        return Err(Fault::Epoch);
    }
    check_descent(before, after)?;
    if let Some((node, _)) = before.present().find(|(node, _)| !after.members.contains_key(node)) {
        return Err(Fault::MemberMissing(node));
    }
    check_resize(before, after)?;
    check_placements(before, after)?;
    // When sectors get their first owners, unreachable members are given sectors too, so no member is treated as away.
    let nobody = BTreeSet::new();
    let away = if before.is_serving() { away } else { &nobody };
    let up = after.members.keys().filter(|node| !away.contains(node));
    let zones_up = up.filter_map(|&node| zone_to_fill(after, node)).collect();
    for id in (0..=u16::MAX).map(SectorId).take(before.sectors.len()) {
        let change = Change { before, after, id };
        change.check_epoch()?;
        if before.n == after.n && change.old_slots() == change.new_slots() {
            continue;
        }
        change.check_slots()?;
        if change.old_slots().is_empty() {
            change.check_first_owners()?;
        } else {
            change.check_steps()?;
        }
        change.check_newcomers()?;
        change.check_zones(&zones_up, away)?;
    }
    Ok(())
}

/// Checks that `after` can descend from `before` in any number of steps. A table made from an old copy fails,
/// because it lacks later changes.
///
/// # Errors
/// The first [`Fault`] found.
pub fn check_descent(before: &Table, after: &Table) -> Result<(), Fault> {
    if after.level < before.level {
        return Err(Fault::Level);
    }
    let is_missing = |node: &&NodeId| !after.members.contains_key(node) && !after.has_forgotten(**node);
    if let Some(&node) = before.members.keys().find(is_missing) {
        return Err(Fault::MemberMissing(node));
    }
    if let Some(id) = before.keyspace_lost_in(after) {
        return Err(Fault::KeyspaceMissing(id));
    }
    let sectors = (0..=u16::MAX).map(SectorId).zip(before.sectors.iter().zip(&after.sectors));
    for (id, (old, new)) in sectors {
        let is_same = old.slots == new.slots;
        if new.conf_epoch < old.conf_epoch || (new.conf_epoch == old.conf_epoch && !is_same) {
            return Err(Fault::ConfEpoch(id));
        }
    }
    Ok(())
}

/// Checks that a keyspace's number of copies changes only after a table that had both the old and the new number, and
/// that no copy moves meanwhile.
fn check_resize(before: &Table, after: &Table) -> Result<(), Fault> {
    let is_wrong = |id: &KeyspaceId| {
        let (was, is) = (before.copies_of(*id), after.copies_of(*id));
        let skips = before.keyspaces.contains_key(id) && is.now != was.now && is.now != was.next;
        skips || is.stored() > after.n || (is.is_changing() && after.moves() > 0)
    };
    after.keyspaces.keys().copied().find(is_wrong).map_or(Ok(()), |id| Err(Fault::Resize(id)))
}

/// Checks that a keyspace gets other owners only after a table that had both placements, and that no copy moves
/// meanwhile.
fn check_placements(before: &Table, after: &Table) -> Result<(), Fault> {
    let is_wrong = |&id: &KeyspaceId| {
        let [was, is] =
            [before, after].map(|it| (it.homes.now.get(&id).copied(), it.homes.next.get(&id).copied()));
        let holders = |home: Option<SectorId>, sector| {
            BTreeSet::from_iter(after.sector(home.unwrap_or(sector)).holders(after.copies_of(id).now.into()))
        };
        let keeps_owners =
            || after.sector_ids().all(|sector| holders(was.0, sector) == holders(is.0, sector));
        let skips = was.0 != is.0 && was.1 != Some(is.0) && !keeps_owners();
        skips || (was != is && after.resize.epoch != after.epoch) || (is.1.is_some() && after.moves() > 0)
    };
    let mut known = after.keyspaces.keys().copied().filter(|id| before.keyspaces.contains_key(id));
    known.find(is_wrong).map_or(Ok(()), |id| Err(Fault::Placement(id)))
}

/// A member's zone, if it has one and is eligible to own sectors.
fn zone_to_fill(table: &Table, node: NodeId) -> Option<&str> {
    let member = table.members.get(&node).filter(|member| member.may_own())?;
    Some(member.zone.as_str()).filter(|zone| !zone.is_empty())
}

/// The node that owns a slot once its move, if any, has finished.
fn destination(slot: Slot) -> NodeId {
    match slot {
        Slot::Settled(node) | Slot::Moving { new: node, .. } => node,
    }
}

/// Whether a slot may change from `old` to `new` between two consecutive tables.
fn may_follow(old: Slot, new: Slot) -> bool {
    match (old, new) {
        (Slot::Settled(node), _) => new.holder() == node,
        (Slot::Moving { .. }, Slot::Moving { .. }) => new == old || new.holder() == destination(old),
        (Slot::Moving { old: source, new: target, .. }, Slot::Settled(node)) => {
            node == source || node == target
        }
    }
}

/// One sector, as it is in the old and in the new table.
struct Change<'a> {
    before: &'a Table,
    after: &'a Table,
    id: SectorId,
}

impl Change<'_> {
    /// The sector's slots in the old table, without those that the new table drops because no keyspace uses them.
    fn old_slots(&self) -> &[Slot] {
        self.before.slots(self.id, self.after.n)
    }

    fn new_slots(&self) -> &[Slot] {
        &self.after.sector(self.id).slots
    }

    fn check_epoch(&self) -> Result<(), Fault> {
        let (old, new) = (self.before.sector(self.id).conf_epoch, self.after.sector(self.id).conf_epoch);
        let is_same = self.old_slots() == self.new_slots()
            && self.before.level == self.after.level
            && self.before.resize.epoch == self.after.resize.epoch;
        let is_for_loss = new == self.after.epoch && self.after.has_new_loss(self.id);
        let is_right = if is_same { new == old || is_for_loss } else { new > old && new <= self.after.epoch };
        if is_right { Ok(()) } else { Err(Fault::ConfEpoch(self.id)) }
    }

    fn check_slots(&self) -> Result<(), Fault> {
        if self.new_slots().len() != usize::from(self.after.n) {
            return Err(Fault::Copies(self.id));
        }
        let mut seen = BTreeSet::new();
        match self.new_slots().iter().flat_map(Slot::nodes).find(|&node| !seen.insert(node)) {
            Some(node) => Err(Fault::NodeTwice(self.id, node)),
            None => Ok(()),
        }
    }

    fn check_first_owners(&self) -> Result<(), Fault> {
        let is_settled = |slot: &Slot| matches!(slot, Slot::Settled(_));
        if self.new_slots().iter().all(is_settled) { Ok(()) } else { Err(Fault::MovesNothing(self.id)) }
    }

    /// Checks that each copy of the sector is still in the new table, at most one step further in a move. Also checks
    /// that it stays among the first N owners of each keyspace that used it.
    fn check_steps(&self) -> Result<(), Fault> {
        for (at, &old) in self.old_slots().iter().enumerate() {
            // A node appears once per sector, so at most one slot can be the successor.
            let follows = |new: &Slot| old.nodes().any(|node| node == new.holder());
            let Some(now_at) = self.new_slots().iter().position(follows) else {
                return Err(Fault::HolderLost(self.id, old.holder()));
            };
            if !may_follow(old, self.new_slots()[now_at]) {
                return Err(Fault::Skips(self.id, old.holder()));
            }
            for (&keyspace, known) in &self.before.keyspaces {
                let copies = usize::from(known.settings.n);
                if (at < copies) != (now_at < copies) {
                    return Err(Fault::Span(self.id, keyspace));
                }
            }
        }
        Ok(())
    }

    /// Checks that nodes new to the sector are eligible.
    fn check_newcomers(&self) -> Result<(), Fault> {
        let was_in = |node: NodeId| self.old_slots().iter().flat_map(Slot::nodes).any(|old| old == node);
        let refused =
            |node: &NodeId| !was_in(*node) && !self.after.members.get(node).is_some_and(Member::may_own);
        match self.new_slots().iter().flat_map(Slot::nodes).find(refused) {
            Some(node) => Err(Fault::MayNotOwn(self.id, node)),
            None => Ok(()),
        }
    }

    /// Checks that new moves keep the best possible zone spread, or at least the spread without them. Finished and
    /// cancelled moves are exempt, since an earlier table allowed their result.
    fn check_zones(&self, zones_up: &BTreeSet<&str>, away: &BTreeSet<NodeId>) -> Result<(), Fault> {
        // Owners that are away keep their slots, so their zones still count.
        let kept = self.new_slots().iter().map(|slot| destination(*slot)).filter(|node| away.contains(node));
        let zones_kept = kept.filter_map(|node| zone_to_fill(self.after, node)).collect();
        let possible = zones_up.union(&zones_kept).count().min(usize::from(self.after.n));
        let wanted = if self.old_slots().is_empty() {
            possible
        } else {
            let stays = |slot: &Slot| self.old_slots().contains(slot);
            let at_rest = |slot: &Slot| if stays(slot) { *slot } else { Slot::Settled(slot.holder()) };
            let slots: Vec<_> = self.new_slots().iter().map(at_rest).collect();
            possible.min(self.zones(&slots))
        };
        if self.zones(self.new_slots()) >= wanted { Ok(()) } else { Err(Fault::Zones(self.id)) }
    }

    /// The number of distinct zones after the moves. A node without a zone counts as its own.
    fn zones(&self, slots: &[Slot]) -> usize {
        let zone = |slot: &Slot| {
            let node = destination(*slot);
            let name = self.after.members.get(&node).map_or("", |member| member.zone.as_str());
            if name.is_empty() { (Some(node), name) } else { (None, name) }
        };
        slots.iter().map(zone).collect::<BTreeSet<_>>().len()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Shape => f.write_str("the cluster, its copies, sectors or profile differ"),
            Fault::Epoch => f.write_str("the epoch is not above the one before"),
            Fault::Managers => f.write_str("it names managers that have been replaced"),
            Fault::Level => f.write_str("the level is below the one before"),
            Fault::MemberMissing(node) => write!(f, "node {node} is missing"),
            Fault::KeyspaceMissing(id) => write!(f, "keyspace {} is missing, or is another one", id.0),
            Fault::Resize(id) => write!(f, "keyspace {} would change its number of copies unsafely", id.0),
            Fault::Placement(id) => write!(f, "keyspace {} would change its placement unsafely", id.0),
            Fault::Copies(sector) => write!(f, "sector {sector} has a wrong number of slots"),
            Fault::NodeTwice(sector, node) => write!(f, "sector {sector} has node {node} twice"),
            Fault::MayNotOwn(sector, node) => {
                write!(f, "sector {sector} goes to node {node}, which may not own")
            }
            Fault::MovesNothing(sector) => write!(f, "sector {sector} has no owners, and yet would move"),
            Fault::HolderLost(sector, node) => write!(f, "sector {sector} loses the copy on node {node}"),
            Fault::Skips(sector, node) => write!(f, "sector {sector}: the slot of node {node} skips a step"),
            Fault::Zones(sector) => write!(f, "sector {sector} would be in too few zones"),
            Fault::Span(sector, keyspace) => {
                write!(f, "sector {sector}: keyspace {} would lose sight of a copy", keyspace.0)
            }
            Fault::ConfEpoch(sector) => write!(f, "sector {sector} has a wrong epoch of its own"),
        }
    }
}
