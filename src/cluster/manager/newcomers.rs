//! Keeps new members from costing a key its quorum.
//!
//! A moving slot counts only when both its nodes reply. So a move to a node that does not reply, or that refuses
//! writes, takes one copy out of every quorum, although that node holds nothing.
//!
//! ```text
//! admitted --it takes writes, and it and every owner that is up report that they hear each other--> gets sectors
//! gets sectors --one of these has been untrue for JOIN_STALL_MS--> its moves are cancelled, as if admitted
//! ```
//! Nothing here is durable: a restarted manager learns it again from the reports. See `docs/design/membership.md`,
//! "Joins".

use super::Manager;
use crate::limits::JOIN_STALL_MS;
use gtstore_protocol::limits::members::REPORT_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{ChangeError, Level, Member, MemberState, Slot, Table};
use gtstore_protocol::types::{Instant, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// What the manager remembers about the joins in progress.
#[derive(Debug, Default)]
pub(super) struct Newcomers {
    /// When the joins are next checked; `None` while no member is joining.
    pub(super) check_at: Option<Instant>,
    /// For each joining member that has a [`Stall`], since when it has had one.
    stalled_since: BTreeMap<NodeId, Instant>,
    /// The dead members whose successors must wait. Each has been logged once.
    pub(super) spared: BTreeSet<NodeId>,
}

/// Why a new member cannot count toward quorums.
enum Stall {
    /// It and an owner that is up do not hear each other.
    CutOff { node: NodeId, owner: NodeId },
    /// It replies, but stores nothing.
    RefusesWrites(NodeId),
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stall::CutOff { node, owner } => write!(f, "nodes {node} and {owner} do not hear each other"),
            Stall::RefusesWrites(node) => write!(f, "node {node} takes no writes"),
        }
    }
}

impl Manager {
    /// The new members that must get no sectors now: they are not known to be [fit](Self::is_fit), or they wait to take
    /// a dead member's place.
    pub(super) fn held_back(&self, now: Instant, table: &Table) -> BTreeSet<NodeId> {
        if !table.is_serving() {
            return BTreeSet::new();
        }
        let (owners, holders) = (table.owners(), holders(table));
        let is_held_back = |&(node, member): &(NodeId, &Member)| {
            let is_empty = !owners.contains(&node);
            (is_empty || member.state == MemberState::Joining)
                && (!self.is_fit(now, node, &holders)
                    || (is_empty && self.awaits_succession(now, table, node)))
        };
        table.eligible().filter(is_held_back).map(|(node, _)| node).collect()
    }

    /// Whether `node` is up and takes writes, and it and all `holders` that are up have reported that they hear each
    /// other.
    pub(super) fn is_fit(&self, now: Instant, node: NodeId, holders: &BTreeSet<NodeId>) -> bool {
        if self.planted.is(Mutant::JoinUnheard) {
            return true;
        }
        // Nodes of earlier releases call a new peer silent only once their failure detector has given up on it.
        let is_prompt = self.table.level >= Level::ELEVEN;
        let has_tried = |reporter| self.members.has_reported_on(reporter, node, is_prompt);
        let others = || holders.iter().copied().filter(|&holder| holder != node);
        let up = || others().filter(|&holder| self.members.is_up(holder, now));
        self.members.is_up(node, now)
            && (up().next().is_some() || others().next().is_none())
            && up().chain([node]).all(has_tried)
            && self.stall_of(now, node, holders).is_none()
    }

    fn stall_of(&self, now: Instant, node: NodeId, holders: &BTreeSet<NodeId>) -> Option<Stall> {
        let is_up = |node| self.members.is_up(node, now);
        if is_up(node) && self.members.refuses_writes(node) && !self.planted.is(Mutant::JoinWithoutDisk) {
            return Some(Stall::RefusesWrites(node));
        }
        let misses = |one, other| is_up(one) && !self.members.may_hear(one, other);
        let mut up = holders.iter().copied().filter(|&it| it != node && is_up(it));
        up.find(|&owner| misses(owner, node) || misses(node, owner))
            .map(|owner| Stall::CutOff { node, owner })
    }

    /// Refuses an operator's change that gives sectors to a new member whose join would stall.
    pub(super) fn check_fit(&self, now: Instant, node: NodeId) -> Result<(), ChangeError> {
        let holders = holders(&self.table);
        let is_new = !holders.contains(&node) || is_joining(&self.table, node);
        let Some(stall) = self.stall_of(now, node, &holders).filter(|_| is_new) else { return Ok(()) };
        Err(match stall {
            Stall::CutOff { .. } if self.members.is_recent(node, now) => {
                ChangeError::NotKnownYet(format!("{stall} yet"))
            }
            Stall::CutOff { .. } => ChangeError::Other(format!(
                "{stall}: check the address that node {node} advertises, and the network between them"
            )),
            Stall::RefusesWrites(_) => ChangeError::Other(format!("{stall}: see `gtstore health`")),
        })
    }

    /// Whether a plan should wait for a member that has just connected, so that nodes that start together share one
    /// plan. A rebuild never waits.
    pub(super) fn awaits_newcomer(&self, now: Instant, table: &Table) -> bool {
        let is_coming = |&node: &NodeId| {
            is_joining(table, node) && self.members.is_up(node, now) && self.members.is_recent(node, now)
        };
        table.present().all(|(node, _)| !table.is_lost(node))
            && self.held_back(now, table).iter().any(is_coming)
    }

    /// Takes out of `planned` the moves to joining members in sectors that have an absent owner, because such a sector
    /// has no copy to spare. A sector keeps its moves if one of them takes a copy from an evicted or leaving member.
    /// Returns the absent owners that have held up a move.
    pub(super) fn spare_weak_sectors(
        &self,
        now: Instant,
        before: &Table,
        planned: &mut Table,
    ) -> Vec<NodeId> {
        if self.planted.is(Mutant::JoinBesideAbsent) {
            return Vec::new();
        }
        let away = self.away(now, before);
        let stays = |node| before.members.get(&node).is_some_and(Member::may_own);
        let is_join = |slot: &Slot| matches!(*slot, Slot::Moving { new, .. } if is_joining(before, new));
        let is_needed = |slot: &Slot| matches!(*slot, Slot::Moving { old, .. } if !stays(old));
        let mut awaited = Vec::new();
        for (old, new) in before.sectors.iter().zip(&mut planned.sectors) {
            if let Some(absent) = old.holders(old.slots.len()).find(|holder| away.contains(holder))
                && new.slots.iter().any(is_join)
                && !new.slots.iter().any(is_needed)
            {
                new.clone_from(old);
                awaited.push(absent);
            }
        }
        awaited
    }

    /// Undoes the joins that have stalled, and lets successors take the places of dead members.
    pub(super) fn tend_joins(&mut self, now: Instant, next: &mut Table) {
        if !next.members.values().any(|member| member.state == MemberState::Joining) {
            self.newcomers = Newcomers::default();
            return;
        }
        // One table may change a replica slot only once, so this waits if another change has already altered
        // `next.sectors`.
        let is_due = self.newcomers.check_at.is_some_and(|at| at <= now);
        if is_due && next.is_serving() && next.sectors == self.table.sectors {
            self.undo_stalled_joins(now, next);
            self.grant_successions(now, next);
        }
        if is_due || self.newcomers.check_at.is_none() {
            self.newcomers.check_at = Some(now.after_ms(REPORT_MS));
        }
    }

    fn undo_stalled_joins(&mut self, now: Instant, next: &mut Table) {
        let (holders, known) = (holders(next), std::mem::take(&mut self.newcomers.stalled_since));
        let joining: Vec<NodeId> = next.members.keys().copied().filter(|&it| is_joining(next, it)).collect();
        for node in joining {
            let Some(stall) = self.stall_of(now, node, &holders) else { continue };
            let since = known.get(&node).copied().unwrap_or(now);
            self.newcomers.stalled_since.insert(node, since);
            if now < since.after_ms(JOIN_STALL_MS) || self.planted.is(Mutant::KeepStalledJoin) {
                continue;
            }
            // Cancel only the moves whose old owner is up and not evicted. Cancelling any other move would not give the
            // quorum a working replica back, and could drop the only copy in that replica slot.
            let before = next.moves();
            next.call_off(|old, new| new == node && holders.contains(&old) && self.members.is_up(old, now));
            if next.moves() < before {
                log::warn!(
                    "{stall}: {} moves to node {node} are cancelled, and begin again once that has changed",
                    before - next.moves()
                );
                self.plan_soon(now);
            }
        }
    }
}

/// The members that have a complete copy of some sector, and are not evicted.
pub(super) fn holders(table: &Table) -> BTreeSet<NodeId> {
    let all: BTreeSet<NodeId> = table.sectors.iter().flat_map(|it| &it.slots).map(Slot::holder).collect();
    all.into_iter().filter(|&node| !table.is_lost(node)).collect()
}

pub(super) fn is_joining(table: &Table, node: NodeId) -> bool {
    table.members.get(&node).is_some_and(|member| member.state == MemberState::Joining)
}
