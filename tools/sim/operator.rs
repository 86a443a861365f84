//! A simulated operator that changes the membership during faults: leaves, evictions, sector moves, new weights and
//! cancellations.
//!
//! Like a user of `gtstore cluster`, it stages a change and applies the plan later, if still valid. A node that has
//! left is killed immediately, since it reports that this is safe. An evicted node has died with its disk. That happens
//! at most once per run, because only one copy may be lost. Its machine may return at the same address with an empty
//! disk.

use super::process::ProcId;
use super::swarm::one_of;
use super::world::{Deed, Outside, World};
use gtstore_engine::testing::Rng;
use gtstore_manager::limits::REPORT_STALE_MS;
use gtstore_protocol::ring::{Change, MemberState, Slot, Table};
use gtstore_protocol::types::{NodeId, SectorId};
use gtstore_protocol::wire::client::ClusterCommand;

/// Delay between staging and applying a plan.
const LOOK_US: (u64, u64) = (100_000, 1_500_000);
/// Time to replace a dead disk. Sometimes shorter than the eviction takes.
const NEW_DISK_US: (u64, u64) = (200_000, 5_000_000);
/// How many times sectors are moved back and forth, and how long they stay between two moves.
const SWINGS: usize = 4;
const SWING_US: (u64, u64) = (1_500_000, 5_000_000);
/// The operator's retry interval.
const AGAIN_US: u64 = 500_000;

/// Picks a change and starts it. Returns `None` if none is possible.
pub(super) fn begin(world: &mut World, rng: &mut Rng, may_lose: bool) -> Option<Begun> {
    let table = world.table()?.clone();
    let members: Vec<NodeId> = table.eligible().map(|(node, _)| node).collect();
    let &node = rng.pick(&members)?;
    // Dead and leaving members cannot take over sectors.
    let dead = world.gone.values().filter(|&node| members.contains(node)).count();
    let leaving = table.staged.iter().filter(|change| matches!(change, Change::Leave(_))).count();
    let spare = members.len().saturating_sub(dead + leaving + usize::from(table.n));
    let deed = match rng.below(8) {
        0..=2 if spare > 0 => Deed::Stage(Change::Leave(node)),
        3 => {
            world.operate(ClusterCommand::Cancel);
            return Some(Begun::Change);
        }
        4 | 5 => {
            let change = draw_move(&table, rng, node);
            if rng.once_in(2) {
                go_back_and_forth(world, rng, &table, change);
            }
            Deed::Stage(change)
        }
        6 => Deed::Stage(Change::Weight { node, weight: one_of(rng, &[50, 100, 200]) }),
        7 if spare > 0 && may_lose && table.n > 1 => {
            let victim = world.proc_of(node)?;
            world.lose_for_good(victim);
            let after_us = REPORT_STALE_MS * 1000 + rng.range(LOOK_US.0, LOOK_US.1);
            world.order(after_us, Outside::Operator(Deed::GiveUp(node)));
            if rng.once_in(2) {
                let machine = world.add_in_place_of(victim);
                world.order(rng.range(NEW_DISK_US.0, NEW_DISK_US.1), Outside::Restart(machine));
            }
            return Some(Begun::Loss(victim));
        }
        _ => return None,
    };
    world.order(0, Outside::Operator(deed));
    Some(Begun::Change)
}

/// The kind of action started.
pub(super) enum Begun {
    Change,
    /// This node is dead, and its disk with it.
    Loss(ProcId),
}

fn draw_move(table: &Table, rng: &mut Rng, to: NodeId) -> Change {
    let count = table.sectors.len() as u64;
    let first = rng.below(count);
    let last = rng.range(first, count - 1);
    let sector = |at: u64| SectorId(u16::try_from(at).unwrap_or(0));
    Change::Move { to, first: sector(first), last: sector(last) }
}

/// Moves sectors back and forth several times. Reports about an earlier move must not count for an identical later one.
fn go_back_and_forth(world: &mut World, rng: &mut Rng, table: &Table, there: Change) {
    let Change::Move { first, last, .. } = there else { return };
    let owners: Vec<NodeId> = table.sector(first).slots.iter().map(Slot::holder).collect();
    let Some(&to) = rng.pick(&owners) else { return };
    let (back, mut after_us) = (Change::Move { to, first, last }, 0);
    for change in [back, there].into_iter().cycle().take(SWINGS) {
        after_us += rng.range(SWING_US.0, SWING_US.1);
        world.order(after_us, Outside::Operator(Deed::Stage(change)));
    }
}

impl World {
    /// Executes an operator's action.
    pub(super) fn carry_out_deed(&mut self, deed: Deed) {
        let Some(table) = self.table().cloned() else {
            return self.order(AGAIN_US, Outside::Operator(deed));
        };
        match deed {
            Deed::Stage(change) => {
                self.operate(ClusterCommand::Stage(change));
                let look_us = self.rng.range(LOOK_US.0, LOOK_US.1);
                self.order(look_us, Outside::Operator(Deed::Apply));
            }
            Deed::Apply if table.staged.is_empty() => {}
            Deed::Apply => {
                self.operate(ClusterCommand::Apply { epoch: table.epoch });
                self.order(AGAIN_US, Outside::Operator(Deed::Apply));
            }
            Deed::GiveUp(dead) if self.is_no_member(dead) => {}
            Deed::GiveUp(dead) => {
                // Other changes may block the eviction. For example, a leave applied after this node died may leave too
                // few members.
                self.operate(ClusterCommand::Revert);
                if table.eligible().filter(|(node, _)| *node != dead).count() < usize::from(table.n) {
                    self.operate(ClusterCommand::Cancel);
                    // A cancelled join may also leave too few members, so the waiting nodes are joined again.
                    for (&node, member) in &table.members {
                        if member.state == MemberState::Waiting && node != dead {
                            self.operate(ClusterCommand::Stage(Change::Join(node)));
                        }
                    }
                }
                self.operate(ClusterCommand::Stage(Change::Replace { dead, by: None }));
                self.order(AGAIN_US / 2, Outside::Operator(Deed::Apply));
                self.order(2 * AGAIN_US, Outside::Operator(deed));
            }
        }
    }

    /// Destroys and evicts the node that was restored from a snapshot, if two nodes have also missed a removal of
    /// tombstones. That is the manual's remedy for the one state that does not heal by itself, in which these three own
    /// the same sector. Returns whether the remedy was applied.
    pub(super) fn replace_restored_among_outdated(&mut self) -> bool {
        let Some(restored) = self.seen.restored().filter(|proc| !self.gone.contains_key(proc)) else {
            return false;
        };
        let have_two_missed = self.seen.absences.unaware_during(0, self.now_us) >= 2;
        let Some(node) = self.node_id(restored).filter(|_| have_two_missed) else { return false };
        self.lose_for_good(restored);
        self.order(REPORT_STALE_MS * 1000, Outside::Operator(Deed::GiveUp(node)));
        true
    }

    fn operate(&mut self, command: ClusterCommand) {
        self.note(|| format!("operator: {command:?}"));
        self.tell_operator(command);
    }
}
