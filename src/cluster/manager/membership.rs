//! Membership changes: operator commands, finished moves, and departing members.
//!
//! ```text
//! staged --apply, at the reviewed epoch--> members in their new states, slots moving
//!   {old, new} --all of the slot's sources report arrival--> {new}       --cancel--> {old}
//! Joining --nothing moves--> Normal     Leaving --has handed everything over--> Left
//! Lost --owns nothing--> Removed        Normal --`eviction`--> Lost
//! ```
//! An arrival report counts only if it carries the epoch in which the move began. Data streamed for an earlier,
//! cancelled move may have been dropped since.

use super::io::Output;
use super::succession::after_evictions;
use super::{Manager, ReplyAddress, TOO_LATE};
use crate::limits::{ARRIVALS_GAP_MS, EPOCH_GAP_MS, PLAN_SETTLE_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::change::{enact, repeats_evictions, stage};
use gtstore_protocol::ring::{Change, ChangeError, Member, MemberState, Slot, Table, validate};
use gtstore_protocol::types::{ConnId, Epoch, Instant, NodeId, Now, SectorId};
use gtstore_protocol::wire::client::{ClusterCommand, SectorLoad};
use gtstore_protocol::wire::manager::{Arrived, ManagerToNode};
use std::collections::{BTreeMap, BTreeSet};

/// For each moving copy, the sources that have reported its arrival.
#[derive(Debug, Default)]
pub(super) struct Arrivals {
    from: BTreeMap<Arrived, BTreeSet<NodeId>>,
    /// When to next check for finished moves. Set after a new report or a table change.
    pub(super) due: Option<Instant>,
}

/// Members' weights before the last applied change. A cancel restores them; otherwise the next plan would carry
/// out the cancelled change. Kept in memory only, so after a manager restart the new weights stay.
#[derive(Debug, Default)]
pub(super) struct FormerWeights {
    /// The epoch in which the change was applied.
    since: Epoch,
    of: BTreeMap<NodeId, u16>,
}

impl FormerWeights {
    /// The current weights of nodes with a staged weight change.
    fn before(table: &Table) -> Self {
        let weighed = table.staged.iter().filter_map(|change| match *change {
            Change::Weight { node, .. } => Some((node, table.members.get(&node)?.weight)),
            Change::Join(_)
            | Change::Leave(_)
            | Change::Replace { .. }
            | Change::Move { .. }
            | Change::Balance { .. } => None,
        });
        Self { since: table.epoch, of: weighed.collect() }
    }

    /// Restores the weights, if the change's moves are still running.
    fn put_back(&mut self, table: &mut Table) {
        let is_its = |slot: &Slot| matches!(*slot, Slot::Moving { since, .. } if since == self.since);
        if table.sectors.iter().flat_map(|sector| &sector.slots).any(is_its) {
            for (node, weight) in std::mem::take(&mut self.of) {
                table.members.entry(node).and_modify(|member| member.weight = weight);
            }
        }
    }
}

impl Manager {
    pub(super) fn note_arrived(&mut self, conn: ConnId, arrived: &[Arrived]) {
        let Some(source) = self.members.on_connection(conn) else { return };
        let mut is_fresh = false;
        for &copy in arrived {
            // Nodes repeat arrivals with every report. Ignore those whose slot is already settled.
            let is_kept = slot_of(&self.table, &copy).is_some() || self.planted.is(Mutant::UnboundArrivals);
            is_fresh |= is_kept && self.arrivals.from.entry(self.bound(copy)).or_default().insert(source);
        }
        if is_fresh {
            self.settle_soon();
        }
    }

    /// Forgets the finished transfers that a node has reported, if it is on the minority side of a partition. It may
    /// have taken writes since, which the receivers lack.
    pub(super) fn void_arrivals_in_minority(&mut self, source: NodeId) {
        if !self.arrivals.from.is_empty() && self.is_in_minority(source) {
            self.arrivals
                .from
                .retain(|copy, _| slot_of(&self.table, copy).is_none_or(|slot| slot.holder() != source));
        }
    }

    /// Schedules the table that settles finished moves: at once if all have finished, otherwise after a delay that
    /// batches further arrivals.
    pub(super) fn settle_soon(&mut self) {
        let is_last = self.table.sectors.iter().enumerate().all(|(at, sector)| {
            let id = SectorId(small(at));
            !sector.is_moving() || sector.slots.iter().all(|&slot| self.has_arrived(&self.table, id, slot))
        });
        let gap_ms = if is_last { 0 } else { ARRIVALS_GAP_MS.saturating_sub(EPOCH_GAP_MS) };
        self.arrivals.due = Some(self.epoch_at.after_ms(gap_ms));
    }

    /// Whether all nodes that send a moving replica have reported that its transfer is complete. Always true for a
    /// replica that is not moving.
    fn has_arrived(&self, table: &Table, sector: SectorId, slot: Slot) -> bool {
        let Slot::Moving { new: to, since, .. } = slot else { return true };
        let come = self.arrivals.from.get(&self.bound(Arrived { sector, to, since }));
        table.sources(sector, slot).iter().all(|node| come.is_some_and(|come| come.contains(node)))
    }

    /// The key under which an arrival is recorded. It includes the move's epoch, so it counts for no later move.
    fn bound(&self, copy: Arrived) -> Arrived {
        if self.planted.is(Mutant::UnboundArrivals) { Arrived { since: Epoch(0), ..copy } } else { copy }
    }

    pub(super) fn note_handed_over(&mut self, conn: ConnId) {
        let Some(node) = self.members.on_connection(conn) else { return };
        if self.table.members.get(&node).is_some_and(|member| member.state == MemberState::Leaving) {
            self.queued.handed_over.insert(node);
        }
    }

    pub(super) fn note_leave(&mut self, conn: ConnId) {
        if let Some(node) = self.members.on_connection(conn) {
            self.queued.leaves.insert(node, conn);
        }
    }

    /// Marks members that asked to leave as leaving, unless too few would remain or the others have no room.
    pub(super) fn grant_leaves(&mut self, now: Now, next: &mut Table, replies: &mut Vec<Output>) {
        for (node, conn) in std::mem::take(&mut self.queued.leaves) {
            let state = next.members.get(&node).map(|member| member.state);
            match state {
                Some(MemberState::Normal | MemberState::Joining) => {}
                Some(MemberState::Waiting) => {
                    // A waiting member has no sectors to hand over, but it may hold hints.
                    next.members.entry(node).and_modify(|member| member.state = MemberState::Leaving);
                    continue;
                }
                Some(MemberState::Leaving | MemberState::Left | MemberState::Lost | MemberState::Removed)
                | None => continue,
            }
            let others = || next.eligible().map(|(id, _)| id).filter(|&id| id != node);
            let (left, needed) = (others().count(), usize::from(next.n));
            let hands_over = |(id, member): (NodeId, &Member)| {
                member.state == MemberState::Leaving && self.members.is_up(id, now.mono)
            };
            if left < needed && next.present().any(hands_over) {
                // Too few members would remain, but do not refuse yet. A node whose leave is refused stops, and other
                // members that are still leaving need this node to receive their data. It asks again with every report.
                log::debug!("node {node} cannot leave, and waits for those that are leaving");
            } else if left < needed {
                let text = ChangeError::TooFew { left, needed }.to_string();
                replies.push(Output::Node { conn, message: ManagerToNode::CannotLeave { text } });
            } else if let Err(error) = self.check_up(now.mono, others(), next.n) {
                // The node asks again with every report, and keeps serving until the others return.
                log::debug!("node {node} is to leave, and waits: {error}");
            } else if let Err(error) = self.let_leave(now.mono, node, next) {
                replies.push(Output::Node {
                    conn,
                    message: ManagerToNode::CannotLeave { text: error.to_string() },
                });
            }
        }
    }

    fn let_leave(&mut self, now: Instant, node: NodeId, next: &mut Table) -> Result<(), ChangeError> {
        let mut without = next.clone();
        without.members.entry(node).and_modify(|member| member.state = MemberState::Leaving);
        self.check_room(now, &without)?;
        log::info!("node {node} is to leave");
        *next = without;
        self.plan_soon(now);
        Ok(())
    }

    /// Completes the moves whose data has arrived, and those that have no source left.
    pub(super) fn settle_arrived(&mut self, next: &mut Table) {
        self.arrivals.due = None;
        let mut settled = Vec::new();
        for (at, sector) in next.sectors.iter().enumerate().filter(|(_, sector)| sector.is_moving()) {
            for &slot in &sector.slots {
                let Slot::Moving { new: to, .. } = slot else { continue };
                if self.has_arrived(next, SectorId(small(at)), slot) {
                    settled.push((at, slot, to));
                }
            }
        }
        for (at, slot, to) in settled {
            let sector = &mut next.sectors[at];
            sector.slots.iter_mut().filter(|it| **it == slot).for_each(|it| *it = Slot::Settled(to));
            sector.conf_epoch = next.epoch;
        }
        let keeps_all = self.planted.is(Mutant::UnboundArrivals);
        self.arrivals.from.retain(|copy, _| keeps_all || slot_of(next, copy).is_some());
    }

    /// Runs the queued operator commands. Replies are built later, when the resulting table is known.
    pub(super) fn carry_out(
        &mut self,
        now: Now,
        next: &mut Table,
    ) -> Vec<(ReplyAddress, Result<(), ChangeError>)> {
        let commands = std::mem::take(&mut self.queued.commands);
        let carry_out = |(reply_to, command): (ReplyAddress, _)| match reply_to.has_given_up(now.mono) {
            true => (reply_to, Err(ChangeError::Other(TOO_LATE.to_owned()))),
            false => (reply_to, self.command(now, command, next)),
        };
        commands.into_iter().map(carry_out).collect()
    }

    fn command(&mut self, now: Now, command: ClusterCommand, next: &mut Table) -> Result<(), ChangeError> {
        match command {
            ClusterCommand::Plan => {}
            ClusterCommand::Stage(change) => {
                self.check_liveness(now.mono, change)?;
                stage(next, change)?;
            }
            ClusterCommand::Balance { loads } => {
                let load = name_of(&loads);
                stage(next, Change::Balance { load })?;
                self.measured = (load, heat_of(&loads, next.sectors.len()));
            }
            ClusterCommand::Revert => next.staged.clear(),
            ClusterCommand::Apply { epoch } => {
                let needs_review = !repeats_evictions(next);
                if needs_review && epoch != self.table.epoch {
                    return Err(ChangeError::MovedOn { epoch: self.table.epoch.0 });
                }
                // Also refuse if earlier commands for this same table have changed the plan, since the operator has not
                // reviewed that either.
                if needs_review && (&next.staged, &next.members) != (&self.table.staged, &self.table.members)
                {
                    return Err(ChangeError::MovedOn { epoch: next.epoch.0 });
                }
                let weights = FormerWeights::before(next);
                let (enacted, mut left_out) = self.enact(now.mono, &self.table, next)?;
                let away = self.away(now.mono, &enacted);
                validate(&self.table, &enacted, &away)
                    .map_err(|fault| ChangeError::Other(fault.to_string()))?;
                // The return of a member in `left_out` triggers a new plan, which could undo the operator's moves or
                // balance by load. So after those, `left_out` keeps only the members that must give up their sectors.
                // It keeps all if a leaving member still has copies that no move takes away.
                let is_by_hand = |change: &Change| match *change {
                    Change::Move { .. } => true,
                    Change::Balance { load } => load != 0,
                    Change::Join(_) | Change::Leave(_) | Change::Replace { .. } | Change::Weight { .. } => {
                        false
                    }
                };
                if next.staged.iter().any(is_by_hand) && !has_unplanned_leave(&enacted) {
                    left_out.retain(|node| enacted.members.get(node).is_some_and(|member| !member.may_own()));
                }
                self.left_out = left_out;
                if next.is_moving() || !next.is_serving() || holds_up_handover(&next.staged, &enacted) {
                    // Part of the change could not be planned yet.
                    self.plan_soon(now.mono);
                }
                if !next.is_moving() {
                    self.former_weights = weights;
                }
                *next = enacted;
                log::info!("a plan is applied: {} copies move", next.moves());
            }
            ClusterCommand::Cancel => {
                self.check_cancel_drops_no_last_copy(now.mono, next).map_err(ChangeError::Other)?;
                self.former_weights.put_back(next);
                self.left_out.clear();
                cancel(next);
                // The sectors of evicted nodes are still rebuilt.
                let is_urgent = next.members.values().any(|member| member.state == MemberState::Lost);
                self.plan_at = is_urgent.then(|| now.mono.after_ms(PLAN_SETTLE_MS));
            }
        }
        Ok(())
    }

    /// Refuses to replace a node that any member hears, or to move data to or from a node that is away.
    fn check_liveness(&self, now: Instant, change: Change) -> Result<(), ChangeError> {
        let gets = match change {
            Change::Join(node) | Change::Move { to: node, .. } | Change::Replace { by: Some(node), .. } => {
                Some(node)
            }
            Change::Replace { by: None, .. }
            | Change::Leave(_)
            | Change::Weight { .. }
            | Change::Balance { .. } => None,
        };
        let is_away = |node: &NodeId| self.table.members.contains_key(node) && self.is_away(*node, now);
        if let Some(node) = gets.filter(is_away) {
            return Err(ChangeError::Other(format!("node {node} is away: start it first")));
        }
        gets.map_or(Ok(()), |node| self.check_fit(now, node))?;
        let may_be_back = |node| self.table.present().any(|(id, _)| id == node) && !self.table.is_lost(node);
        match change {
            Change::Leave(node) | Change::Weight { node, weight: 0 }
                if is_away(&node) && may_be_back(node) =>
            {
                let text = format!(
                    "node {node} is away, and cannot hand over what it has: start it first; if it is dead, have \
                     its copies rebuilt on others with `gtstore cluster replace {node}`"
                );
                Err(ChangeError::Other(text))
            }
            Change::Replace { dead, .. } if may_be_back(dead) => self.check_dead(now, dead),
            Change::Replace { .. }
            | Change::Join(_)
            | Change::Leave(_)
            | Change::Move { .. }
            | Change::Weight { .. }
            | Change::Balance { .. } => Ok(()),
        }
    }

    /// Applies the staged changes to `table`, as the successor of `before`. A balance by load uses exactly the
    /// measurement that was staged. Also returns the members that got nothing because they are away.
    pub(super) fn enact(
        &self,
        now: Instant,
        before: &Table,
        table: &Table,
    ) -> Result<(Table, BTreeSet<NodeId>), ChangeError> {
        let by_load = table.staged.iter().find_map(|change| match *change {
            Change::Balance { load } => Some(load).filter(|&load| load != 0),
            Change::Join(_)
            | Change::Leave(_)
            | Change::Replace { .. }
            | Change::Move { .. }
            | Change::Weight { .. } => None,
        });
        let heat: &[u64] = match by_load {
            None => &[],
            Some(load) if load == self.measured.0 => &self.measured.1,
            Some(_) => {
                let text = "the manager has restarted, and has lost the measured load: measure it \
                            again with 'gtstore cluster plan --balance load'";
                return Err(ChangeError::Other(text.to_owned()));
            }
        };
        for &change in &table.staged {
            self.check_liveness(now, change)?;
        }
        if table.staged.iter().all(|change| matches!(change, Change::Move { .. })) {
            // Explicit moves need no plan. Members that are away are only excluded as sources.
            let away = self.away(now, table);
            let next = enact(table, heat, &away)?;
            self.check_sides(now, table, &next)?;
            return self.check_room(now, &next).map(|()| (next, away));
        }
        let (next, left_out) =
            self.planned(now, before, &after_evictions(table), |away| enact(table, heat, away))?;
        let leaves = |change: &Change| matches!(change, Change::Leave(_) | Change::Weight { weight: 0, .. });
        let is_rebuilt = |change: &Change| matches!(change, Change::Replace { by: None, .. });
        let (leaves, is_rebuilt) = (table.staged.iter().any(leaves), table.staged.iter().any(is_rebuilt));
        if next.is_serving() && (leaves || is_rebuilt) {
            match self.check_up(now, next.eligible().map(|(node, _)| node), next.n) {
                // If most members are dead, it must be possible to replace them one at a time.
                Err(ChangeError::MostAway { .. }) if !leaves => {}
                checked => checked?,
            }
        }
        // The check for partitions is skipped if a node is being replaced. A node whose peers are dead looks like the
        // minority side of a partition, so the check would forbid the replacement that repairs it.
        if !table.staged.iter().any(|change| matches!(change, Change::Replace { .. })) {
            self.check_sides(now, table, &next)?;
        }
        self.check_room(now, &next)?;
        Ok((next, left_out))
    }

    /// Completes state transitions: joining to normal, leaving to left, and lost to removed.
    pub(super) fn retire(&mut self, next: &mut Table) {
        let handed_over = std::mem::take(&mut self.queued.handed_over);
        let owners = next.owners();
        let is_at_rest = next.is_serving() && !next.is_moving() && self.plan_at.is_none();
        for (node, member) in &mut next.members {
            let owns = owners.contains(node);
            let awaits_share = self.left_out.contains(node) || (!owns && !self.left_out.is_empty());
            member.state = match member.state {
                MemberState::Leaving if !owns && handed_over.contains(node) => MemberState::Left,
                MemberState::Lost if !owns => MemberState::Removed,
                // A member that a plan gave no sectors, because it or another member was away, stays `Joining`. A
                // restarted manager then sees that it still has to plan for that member.
                MemberState::Joining if is_at_rest && !awaits_share => MemberState::Normal,
                state @ (MemberState::Joining
                | MemberState::Normal
                | MemberState::Leaving
                | MemberState::Waiting
                | MemberState::Left
                | MemberState::Lost
                | MemberState::Removed) => state,
            };
        }
        // Drop the staged changes that name a departed node: they could never be applied, and would block the others.
        // Keep the replacement of an evicted node, which is still valid, and which an operator's script may be about to
        // apply.
        let members = &next.members;
        let state = |node: NodeId| members.get(&node).map(|member| member.state);
        next.staged.retain(|&change| {
            change.nodes().all(|node| match state(node) {
                None | Some(MemberState::Left) => false,
                Some(MemberState::Removed) => matches!(change, Change::Replace { dead, .. } if dead == node),
                Some(_) => true,
            })
        });
    }
}

/// A non-zero checksum that identifies a load measurement.
fn name_of(loads: &[SectorLoad]) -> u32 {
    let sum = loads.iter().fold(0, |sum, load| {
        let sum = crc32c::crc32c_append(sum, &load.sector.0.to_le_bytes());
        crc32c::crc32c_append(sum, &load.operations.to_le_bytes())
    });
    sum.max(1)
}

/// The load of each sector in order.
fn heat_of(loads: &[SectorLoad], sectors: usize) -> Vec<u64> {
    let mut heat = vec![0; sectors];
    for load in loads {
        if let Some(heat) = heat.get_mut(usize::from(load.sector.0)) {
            *heat = load.operations.into();
        }
    }
    heat
}

pub(super) fn small(count: usize) -> u16 {
    u16::try_from(count).unwrap_or(u16::MAX)
}

/// Whether an operator's explicit moves have left a copy with a member that must give it up. That happens because the
/// planner skips sectors that are already moving.
fn holds_up_handover(staged: &[Change], enacted: &Table) -> bool {
    let must_go = |node| enacted.members.get(&node).is_some_and(|member| !member.may_own());
    let is_left_behind = |slot: &Slot| matches!(*slot, Slot::Settled(node) if must_go(node));
    let moving = enacted.sectors.iter().filter(|sector| sector.is_moving());
    staged.iter().any(|change| matches!(change, Change::Move { .. }))
        && moving.flat_map(|sector| &sector.slots).any(is_left_behind)
}

/// The moving replica that a report of a finished transfer refers to; `None` if that move is no longer in the table.
fn slot_of<'a>(table: &'a Table, copy: &Arrived) -> Option<&'a Slot> {
    let is_its = |slot: &&_| matches!(**slot, Slot::Moving { new, since, .. } if new == copy.to && since == copy.since);
    table.sector(copy.sector).slots.iter().find(is_its)
}

/// Cancels changes of N and of placements, and all moves except those from evicted nodes. Leaving members stay. Joining
/// members that own nothing become waiting; otherwise they would be planned for again at once. But while an evicted
/// node's sectors still need new owners, they become normal members, because the eviction has counted on them to take
/// those sectors.
fn cancel(next: &mut Table) {
    let lost: BTreeSet<NodeId> = next.members.keys().copied().filter(|&node| next.is_lost(node)).collect();
    next.call_off(|old, _| !lost.contains(&old));
    next.cancel_resize(|_, _| true);
    next.cancel_relocations(|_| true);
    let mut slots = next.sectors.iter().flat_map(|sector| &sector.slots);
    let awaits_rebuild = slots.any(|slot| matches!(slot, Slot::Settled(node) if lost.contains(node)));
    let owners = next.owners();
    for (node, member) in &mut next.members {
        member.state = match member.state {
            MemberState::Leaving => MemberState::Normal,
            MemberState::Joining if !owners.contains(node) && !awaits_rebuild => MemberState::Waiting,
            MemberState::Joining => MemberState::Normal,
            state @ (MemberState::Waiting
            | MemberState::Normal
            | MemberState::Left
            | MemberState::Lost
            | MemberState::Removed) => state,
        };
    }
}

/// Whether a leaving member has a copy that no move takes away.
fn has_unplanned_leave(table: &Table) -> bool {
    let is_leaving = |node| table.members.get(&node).is_some_and(|it| it.state == MemberState::Leaving);
    let mut slots = table.sectors.iter().flat_map(|sector| &sector.slots);
    slots.any(|slot| matches!(*slot, Slot::Settled(node) if is_leaving(node)))
}
