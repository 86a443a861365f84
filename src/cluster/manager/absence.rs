//! Members that are away (not reporting). Plans leave them out, and changes that would block on them are refused.
//!
//! They keep their sectors, since they may return soon, and get their share when they do. A manager that has just
//! started does not know who is away until the members have had time to connect.

use super::Manager;
use crate::limits::REPORT_STALE_MS;
use gtstore_protocol::ring::{ChangeError, MemberState, Slot, Table, validate};
use gtstore_protocol::types::{Instant, NodeId};
use std::collections::BTreeSet;

/// Whether a member in this state may hold sectors, and is not evicted. A waiting member owns nothing.
pub(super) fn may_hold_sectors(state: MemberState) -> bool {
    match state {
        MemberState::Joining | MemberState::Normal | MemberState::Leaving => true,
        MemberState::Waiting | MemberState::Lost | MemberState::Left | MemberState::Removed => false,
    }
}

impl Manager {
    /// Called for every input. A gap longer than connected members ever stay silent means that the manager was
    /// stalled. It then knows no more about liveness than after a start.
    pub(super) fn stay_awake(&mut self, now: Instant) {
        let gap_us = now.micros_since(std::mem::replace(&mut self.awake_at, now));
        if self.awake_since.is_none() {
            self.awake_since = Some(now);
        } else if gap_us > REPORT_STALE_MS * 1000 && self.members.is_any_connected() {
            log::warn!("nothing was heard for {} ms: the manager was stalled, or cut off", gap_us / 1000);
            self.awake_since = Some(now);
        }
    }

    /// The time from which the manager knows which members are down. After a start or a stall, they first get time to
    /// report.
    pub(super) fn known_at(&self) -> Instant {
        self.awake_since.unwrap_or_default().after_ms(2 * REPORT_STALE_MS)
    }

    /// Whether a member that has not reported may still turn out to be up.
    pub(super) fn may_come(&self, now: Instant) -> bool {
        now < self.known_at() && self.table.eligible().any(|(node, _)| !self.members.is_up(node, now))
    }

    /// Whether a member is known to be down or unreachable, which means that it has stopped reporting.
    pub(super) fn is_away(&self, node: NodeId, now: Instant) -> bool {
        now >= self.known_at() && !self.members.is_up(node, now)
    }

    /// Members that are away but may return. They keep their sectors, even those they are due to hand over. New members
    /// that are [held back](Self::held_back) count too, since plans must leave them out in the same way.
    pub(super) fn away(&self, now: Instant, table: &Table) -> BTreeSet<NodeId> {
        let members = table.members.iter().filter(|entry| may_hold_sectors(entry.1.state));
        let away = members.map(|(&node, _)| node).filter(|&node| self.is_away(node, now));
        away.chain(self.held_back(now, table)).collect()
    }

    /// Checks that neither the manager nor any live member hears a node.
    pub(super) fn check_dead(&self, now: Instant, node: NodeId) -> Result<(), ChangeError> {
        let mut members = self.table.present().map(|(member, _)| member);
        if self.members.is_up(node, now) {
            Err(ChangeError::Other(format!("node {node} is up; have it leave, or stop its process first")))
        } else if let Some(other) = members.find(|&other| self.members.still_hears(other, node, now)) {
            Err(ChangeError::Other(format!(
                "node {node} is up: node {other} hears it, and only the manager does not; see `gtstore health`, or \
                 stop its process first"
            )))
        } else if now < self.known_at() {
            let why = "the manager was just started, or stood still, and does not know yet who is up";
            Err(ChangeError::NotKnownYet(why.to_owned()))
        } else if self.is_heard_elsewhere(now, &self.table, node) {
            Err(ChangeError::NotKnownYet(format!("not all members have found node {node} to be down yet")))
        } else {
            Ok(())
        }
    }

    /// Whether a node has reported that it does not hear most members.
    pub(super) fn is_in_minority(&self, node: NodeId) -> bool {
        self.table.is_minority(|other| self.members.may_hear(node, other))
    }

    /// Checks that `next` takes no sector from a node on the minority side of a partition. That node would hold the
    /// move back (see the node's module `handover`), which would block all later rebalancing.
    pub(super) fn check_sides(&self, now: Instant, before: &Table, next: &Table) -> Result<(), ChangeError> {
        let slots = next.sectors.iter().flat_map(|sector| &sector.slots);
        let old_owners: BTreeSet<NodeId> =
            slots.filter(|slot| matches!(slot, Slot::Moving { .. })).map(Slot::holder).collect();
        let is_stranded = |&node: &NodeId| self.members.is_up(node, now) && self.is_in_minority(node);
        match old_owners.into_iter().filter(|&node| !before.is_lost(node)).find(is_stranded) {
            None => Ok(()),
            Some(node) => Err(ChangeError::Other(format!(
                "node {node} hears fewer than half of the members, and writes that only its side has would be lost if \
                 it handed sectors over; mend the network, or start or replace the nodes that are down, first"
            ))),
        }
    }

    /// Whether new members must wait for an owner that is away, because the owners that are up are too few for all
    /// copies. If that owner is dead, the new members take its place, and sectors that they had taken from the other
    /// owners would have to move back.
    pub(super) fn is_successor_awaited(&self, now: Instant, table: &Table) -> bool {
        let (owners, away) = (table.owners(), self.away(now, table));
        let stays = |node: &NodeId| table.members.get(node).is_some_and(|member| member.may_own());
        owners.iter().all(stays)
            && owners.difference(&away).count() < usize::from(table.n)
            && table
                .present()
                .any(|(node, member)| member.state == MemberState::Joining && !owners.contains(&node))
    }

    /// Runs `plan` without the members that are down. Returns the table that follows `before`, and the members that
    /// were left out.
    ///
    /// Plans with all members instead if there is no valid plan without them, or if half are away: then it is more
    /// likely the manager that is cut off. New members that are held back get nothing even then.
    pub(super) fn planned(
        &self,
        now: Instant,
        before: &Table,
        table: &Table,
        plan: impl Fn(&BTreeSet<NodeId>) -> Result<Table, ChangeError>,
    ) -> Result<(Table, BTreeSet<NodeId>), ChangeError> {
        let away = self.away(now, table);
        if !away.is_empty() {
            let planned = plan(&away)?;
            let owners = planned.eligible().map(|(node, _)| node);
            if self.check_up(now, owners, planned.n).is_ok() && validate(before, &planned, &away).is_ok() {
                return Ok((planned, away));
            }
        }
        let held_back = self.held_back(now, table);
        Ok((plan(&held_back)?, held_back))
    }

    /// Checks that the `owners` that are up are a majority and can hold `n` copies of each sector.
    ///
    /// # Errors
    /// Too few are up, so moves would block on members that are away.
    pub(super) fn check_up(
        &self,
        now: Instant,
        owners: impl Iterator<Item = NodeId>,
        n: u8,
    ) -> Result<(), ChangeError> {
        let (away, up): (Vec<_>, Vec<_>) = owners.partition(|&node| self.is_away(node, now));
        let (up, away, needed) = (up.len(), away.len(), usize::from(n));
        if up < needed {
            Err(ChangeError::TooFewUp { up, needed })
        } else if up <= away {
            Err(ChangeError::MostAway { up, away })
        } else {
            Ok(())
        }
    }
}
