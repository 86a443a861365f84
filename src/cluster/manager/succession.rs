//! Lets an empty node take the place of the dead member whose address or certificate name it has.
//!
//! The successor is a new member, so it inherits no vote. The dead member is evicted, and the planner gives its sectors
//! to the successor, which is the member that lacks them. The old directory may be intact and merely not mounted. So
//! this happens only if that directory can hold no acknowledged write that the live owners lack. Otherwise the
//! successor owns nothing until the directory is back or an operator decides.

use super::Manager;
use super::absence::may_hold_sectors;
use super::newcomers::{holders, is_joining};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::change::give_up;
use gtstore_protocol::ring::{Change, Durability, Keyspace, Sector, Table};
use gtstore_protocol::types::{Instant, NodeId};

impl Manager {
    /// Whether a new member must wait to replace a member that has its address or certificate name, and is not evicted
    /// yet. An operator ends the wait by staging the new member's join.
    pub(super) fn awaits_succession(&self, now: Instant, table: &Table, node: NodeId) -> bool {
        !self.planted.is(Mutant::IgnoreSuccessor)
            && is_joining(table, node)
            && !table.staged.contains(&Change::Join(node))
            && !self.namesakes(now, table, node).is_empty()
    }

    /// The other members that may hold sectors, and have this node's address or the name of its certificate. A name
    /// does not count if its nodes evidently share a certificate: there are more than two, or both are up.
    fn namesakes(&self, now: Instant, table: &Table, node: NodeId) -> Vec<NodeId> {
        let others = || table.present().filter(|&(other, it)| other != node && may_hold_sectors(it.state));
        let addr = table.members.get(&node).map(|member| &member.addr);
        let mut found: Vec<NodeId> = others().filter(|it| Some(&it.1.addr) == addr).map(|it| it.0).collect();
        let named = self.access.named_like(node);
        let mut named = others().map(|(other, _)| other).filter(|other| named.contains(other));
        if let (Some(other), None) = (named.next(), named.next())
            && !(self.members.is_up(node, now) && self.members.is_up(other, now))
        {
            found.push(other);
        }
        found
    }

    /// Evicts the dead members that have a successor, where that is safe.
    pub(super) fn grant_successions(&mut self, now: Instant, next: &mut Table) {
        let logged = std::mem::take(&mut self.newcomers.spared);
        let dead: Vec<NodeId> = next.members.keys().copied().filter(|&it| self.is_away(it, now)).collect();
        for dead in dead {
            let Some(successor) = self.successor(now, next, dead) else { continue };
            let mut without = next.clone();
            give_up(&mut without, dead);
            let Err(why) = self.check_succession(now, next, &without, dead) else {
                log::warn!("node {successor} takes the place of dead node {dead}");
                *next = without;
                // Plan in a later table: a slot's move cannot be cancelled and restarted in the same epoch.
                self.plan_soon(now);
                continue;
            };
            if !logged.contains(&dead) {
                log::warn!(
                    "node {successor} does not take the place of dead node {dead}: {why}. Start node {dead} with its \
                     own directory, or run `gtstore cluster replace {dead} {successor} --apply` if that is lost"
                );
            }
            self.newcomers.spared.insert(dead);
        }
    }

    /// The member that is to take the place of `dead`: it has the same address or certificate name, and the owners
    /// reach it. `None` if any node still hears `dead`. Also `None` if an operator has staged a replacement, because a
    /// new table would keep the operator from applying that.
    ///
    /// Either the successor must be a new member that owns nothing, or `dead` must be: an empty node that ran while a
    /// directory was not mounted is dropped once that directory is back.
    fn successor(&self, now: Instant, table: &Table, dead: NodeId) -> Option<NodeId> {
        let may_be_evicted = table.members.get(&dead).is_some_and(|it| may_hold_sectors(it.state));
        if !may_be_evicted || is_being_replaced(table, dead) {
            return None;
        }
        let node =
            self.namesakes(now, table, dead).into_iter().find(|&node| self.members.is_up(node, now))?;
        let (owners, holders) = (table.owners(), holders(table));
        let takes_over = !owners.contains(&node) && self.awaits_succession(now, table, node);
        let is_left_over = !owners.contains(&dead) && is_joining(table, dead);
        let is_due = (takes_over || is_left_over) && self.is_fit(now, node, &holders);
        (is_due && self.check_dead(now, dead).is_ok()).then_some(node)
    }

    /// Checks that `dead` can be evicted unasked, which turns `table` into `without`.
    fn check_succession(
        &self,
        now: Instant,
        table: &Table,
        without: &Table,
        dead: NodeId,
    ) -> Result<(), String> {
        if table.is_redistributing() {
            return Err("the number of copies or a placement is changing".to_owned());
        }
        let eligible = without.eligible().map(|(node, _)| node);
        self.check_up(now, eligible, table.n).map_err(|_| "too few nodes are up".to_owned())?;
        if let Some(keyspace) = table.keyspaces.values().find(|it| self.may_lose_writes(now, table, it, dead))
        {
            return Err(format!("the live nodes may lack acknowledged writes of keyspace {}", keyspace.name));
        }
        self.check_room(now, without).map_err(|_| "the other nodes have no room for its copies".to_owned())
    }

    /// Whether some write quorum of a sector of `dead` has no live node with complete copies. A keyspace in memory does
    /// not count, since the old directory has none of it.
    fn may_lose_writes(&self, now: Instant, table: &Table, keyspace: &Keyspace, dead: NodeId) -> bool {
        let (n, w) = (usize::from(keyspace.settings.n), usize::from(keyspace.settings.w));
        let is_sound =
            |node| !table.is_lost(node) && self.members.is_up(node, now) && self.members.is_whole(node);
        let is_at_risk = |sector: &Sector| {
            sector.holders(n).any(|holder| holder == dead)
                && sector.holders(n).filter(|&holder| !is_sound(holder)).count() >= w
        };
        keyspace.settings.durability != Durability::Memory
            && table.sectors.iter().any(is_at_risk)
            && !self.planted.is(Mutant::SucceedLastCopy)
    }
}

/// The table in which the members whose replacement is staged are already evicted. In that table, new members no longer
/// wait for these evictions.
pub(super) fn after_evictions(table: &Table) -> Table {
    let mut after = table.clone();
    for &dead in table.members.keys().filter(|&&node| is_being_replaced(table, node)) {
        give_up(&mut after, dead);
    }
    after
}

fn is_being_replaced(table: &Table, node: NodeId) -> bool {
    table.staged.iter().any(|change| matches!(*change, Change::Replace { dead, .. } if dead == node))
}
