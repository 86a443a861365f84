//! Tests automatic eviction after the fault phase, in some seeds. First the manager is cut off from most members, then
//! from one, and must evict none. Then members die or pause forever, and their data must be rebuilt in time.
//!
//! All copies are equal by then, so that nothing may be lost as long as one of a sector's owners lives.

use super::served::{NOTICE_US, Probe};
use super::{FORM_US, Run};
use crate::process::ProcId;
use crate::world::MANAGER;
use gtstore_engine::testing::Rng;
use gtstore_protocol::ring::{MemberState, Table};
use gtstore_protocol::types::NodeId;
use std::collections::BTreeSet;

/// One in this many seeds runs this phase.
const ONE_IN: u64 = 4;
/// The eviction delay.
const EVICT_AFTER_MS: u64 = 12_000;
/// How long the manager is cut off. The range spans the eviction delay.
const CUT_OFF_US: (u64, u64) = (5_000_000, 30_000_000);
/// Maximum time for all members to reconnect to the manager.
const RETURN_US: u64 = 6_000_000;
/// Maximum time between two deaths, so that the second can fall within a rebuild.
const APART_US: u64 = 20_000_000;
/// After the last death: the time by which every sector has all its copies again.
const REBUILD_US: u64 = 60_000_000;
/// A pause that outlasts the run.
const STILL_US: u64 = 3_600_000_000;

impl Run {
    pub(super) fn evict(&mut self) {
        // A separate random stream, so that other seeds' runs are unchanged.
        let mut rng = Rng::new(self.settings.seed.rotate_left(23));
        if !rng.once_in(ONE_IN) {
            return;
        }
        self.world.setup.evict_after_ms = Some(EVICT_AFTER_MS);
        self.world.crash(MANAGER, false);
        self.start(MANAGER);
        let Some(table) = self.world.table().cloned() else { return };
        let members: Vec<NodeId> = table.eligible().map(|(node, _)| node).collect();
        self.until(FORM_US, "members did not come back to a manager that was started again", |run| {
            run.world.is_whole(members.len())
        });
        let given_up = self.given_up();
        self.cut_manager_off(&mut rng, &members);
        self.check_given_up(&given_up, "the manager was cut off");
        self.cut_one_off(&mut rng, &members);
        self.check_given_up(&given_up, "one member did not reach the manager");
        let victims = self.let_die(&mut rng, &table, members);
        self.pass(NOTICE_US);
        self.check_served(Probe::Put, "members have died");
        self.until(REBUILD_US, "not every sector of dead members was rebuilt", |run| {
            run.is_rebuilt(&victims)
        });
        self.check_given_up(&given_up.union(&victims).copied().collect(), "others had died");
        self.demand();
    }

    /// Cuts the manager off from most or all members, then reconnects them one by one. In some seeds those members are
    /// cut off from all other members too.
    fn cut_manager_off(&mut self, rng: &mut Rng, members: &[NodeId]) {
        let heard = rng.index(members.len().div_ceil(2));
        let mut silent: Vec<ProcId> = members.iter().filter_map(|&node| self.world.proc_of(node)).collect();
        // `silent` can have fewer than `heard` nodes if a planted bug has made members exit.
        for _ in 0..heard.min(silent.len()) {
            silent.swap_remove(rng.index(silent.len()));
        }
        let mut others = vec![MANAGER];
        if rng.once_in(2) {
            others.extend(members.iter().filter_map(|&node| self.world.proc_of(node)));
        }
        self.world.note(|| format!("{others:?} are cut off from {silent:?}"));
        for &node in &silent {
            others.iter().filter(|&&other| other != node).for_each(|&other| self.world.part(other, node));
        }
        self.pass(rng.range(CUT_OFF_US.0, CUT_OFF_US.1));
        self.check_served(Probe::Put, "the manager is cut off");
        let pause_us = RETURN_US / silent.len().max(1) as u64;
        while !silent.is_empty() {
            let node = silent.swap_remove(rng.index(silent.len()));
            let is_back = |other| other == node || !silent.contains(&other);
            self.world.blocked.retain(|&(from, to)| !is_back(from) || !is_back(to));
            self.pass(rng.below(pause_us));
        }
        self.pass(RETURN_US);
    }

    /// Cuts one member off from only the manager, for longer than the eviction delay.
    fn cut_one_off(&mut self, rng: &mut Rng, members: &[NodeId]) {
        let Some(node) = self.world.proc_of(members[rng.index(members.len())]) else { return };
        self.world.note(|| format!("the manager is cut off from {node:?} alone"));
        self.world.part(MANAGER, node);
        self.pass(EVICT_AFTER_MS * 1000 + RETURN_US);
        self.check_served(Probe::Put, "a member does not reach the manager");
        self.world.blocked.clear();
        self.pass(RETURN_US);
    }

    /// Kills or permanently pauses as many members as the cluster can lose.
    fn let_die(&mut self, rng: &mut Rng, table: &Table, mut members: Vec<NodeId>) -> BTreeSet<NodeId> {
        let spare_copies = table.keyspaces.iter().map(|(id, keyspace)| {
            let n = usize::from(keyspace.settings.n);
            if id.is_strong() { n / 2 } else { n - 1 }
        });
        // A copy with a flipped bit is already lost, even if no node has noticed, so one node fewer may die.
        let spare_copies = spare_copies.min().unwrap_or(0).saturating_sub(self.world.has_hidden_rot().into());
        let spare = members.len().saturating_sub(usize::from(table.n)).min((members.len() - 1) / 2);
        let mut victims = BTreeSet::new();
        for _ in 0..spare.min(spare_copies) {
            let node = members.swap_remove(rng.index(members.len()));
            let Some(proc) = self.world.proc_of(node) else { continue };
            if rng.once_in(2) {
                self.world.lose_for_good(proc);
            } else {
                self.world.note(|| format!("node {node} stands still for good"));
                self.world.pause(proc, STILL_US);
            }
            victims.insert(node);
            let apart_us = if rng.once_in(2) { 0 } else { rng.below(APART_US) };
            self.pass(apart_us);
        }
        victims
    }

    /// Whether the `dead` nodes are evicted and their sectors have finished moving.
    fn is_rebuilt(&self, dead: &BTreeSet<NodeId>) -> bool {
        self.world.table().is_some_and(|table| {
            let is_gone = |node| table.members.get(node).is_some_and(|one| one.state == MemberState::Removed);
            dead.iter().all(is_gone) && !table.is_moving() && table.owners().is_disjoint(dead)
        })
    }

    /// Members that the manager has evicted.
    fn given_up(&self) -> BTreeSet<NodeId> {
        let members = self.world.table().into_iter().flat_map(|table| &table.members);
        let is_given_up = |state| matches!(state, MemberState::Lost | MemberState::Removed);
        members.filter(|entry| is_given_up(entry.1.state)).map(|(&node, _)| node).collect()
    }

    fn check_given_up(&mut self, expected: &BTreeSet<NodeId>, when: &str) {
        for node in self.given_up().difference(expected) {
            self.broken.push(format!("node {node} lives, and was given up when {when}"));
        }
    }
}
