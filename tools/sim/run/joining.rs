//! In some seeds, after the fault phase, tests joins that coincide with failures. A new node is first unreachable, and
//! then it or its disk fails while it receives its sectors. An owner may be down meanwhile. In other seeds a node
//! returns with an empty disk. Keys must be [served](super::served) throughout.

use super::served::{NOTICE_US, Probe};
use super::{HEAL_US, Run};
use crate::process::ProcId;
use crate::world::{Deed, MANAGER, Outside};
use gtstore_engine::testing::Rng;
use gtstore_protocol::ring::{Durability, Edit, KeyspaceSettings, MemberState, Table};
use gtstore_protocol::types::NodeId;

/// One in this many seeds runs this phase.
const ONE_IN: u64 = 4;
/// The time limit for a join to begin, for an empty node to begin replacing a dead one, or for a stalled join to be
/// undone.
const JOIN_US: u64 = 10_000_000;
/// How long a disk stalls. It outlasts the check that follows.
const STALL_US: u64 = 3 * JOIN_US;

impl Run {
    pub(super) fn join_beside_failures(&mut self) {
        // A separate random stream, so that other seeds' runs are unchanged.
        let mut rng = Rng::new(self.settings.seed.rotate_left(27));
        let Some(table) = self.world.table().filter(|_| rng.once_in(ONE_IN)) else { return };
        let owners: Vec<ProcId> = table.owners().iter().filter_map(|&it| self.world.proc_of(it)).collect();
        let has_second_copies = table.keyspaces.values().all(|keyspace| keyspace.settings.n > 1);
        let is_calm = table.staged.is_empty() && self.is_at_rest() && !self.world.has_hidden_rot();
        let Some(&owner) = rng.pick(&owners) else { return };
        if table.usual_n() < 3 || !is_calm || !self.broken.is_empty() {
            return;
        }
        if has_second_copies && rng.once_in(3) {
            self.return_empty(&mut rng, owner);
        } else {
            self.join_and_fail(&mut rng, owner);
        }
        self.until(HEAL_US, "a join did not end after the failures had", Self::is_at_rest);
        self.converge();
        self.converge_strong(false);
    }

    fn join_and_fail(&mut self, rng: &mut Rng, owner: ProcId) {
        if rng.once_in(2) {
            self.world.crash(owner, false);
            self.pass(NOTICE_US);
        }
        let newcomer = self.world.add_node();
        self.cut_off(newcomer);
        self.start(newcomer);
        let is_given = self.comes_true(JOIN_US, |run| run.is_given_sectors(newcomer));
        // The timer of an earlier partition ends all partitions, and so may have ended this one.
        if is_given && self.world.blocked.contains(&(newcomer, owner)) {
            self.broken.push("a new node was given sectors although no owner hears it".to_owned());
        }
        self.check_served(Probe::Put, "a new node is unreachable");

        self.world.blocked.clear();
        // The result is ignored: while an owner is down, the new node may not be given sectors yet.
        self.comes_true(JOIN_US, |run| run.is_given_sectors(newcomer));
        let process = &mut self.world.procs[newcomer.0];
        match rng.below(4) {
            0 => self.world.crash(newcomer, false),
            1 => self.cut_off(newcomer),
            2 => process.disk.set_capacity(Some(process.disk.used())),
            _ => process.disk_stalled_until = self.world.now_us + STALL_US,
        }
        if self.world.procs[owner.0].is_up() {
            self.world.crash(owner, false);
        }
        self.pass(JOIN_US);
        self.check_served(Probe::Put, "a join has stalled");

        self.world.blocked.clear();
        self.calm_down();
        self.start(owner);
        self.start(newcomer);
    }

    /// A member loses its disk, and its machine returns as a new, empty node. Checks that this node replaces the dead
    /// member, but not while a keyspace has W = 1, since the lost disk may then have a write's only copy.
    fn return_empty(&mut self, rng: &mut Rng, owner: ProcId) {
        let Some(dead) = self.world.node_id(owner) else { return };
        self.world.lose_for_good(owner);
        self.pass(rng.below(NOTICE_US));
        let successor = self.world.add_in_place_of(owner);
        self.start(successor);
        self.pass(JOIN_US);
        self.check_served(Probe::Put, "a node has returned empty");
        let Some(table) = self.world.table().cloned() else { return };
        if self.world.is_no_member(dead) && has_single_writes(&table) {
            self.broken
                .push("an empty node has taken the place of what may be a write's only copy".to_owned());
        }
        for (&id, keyspace) in table.keyspaces.iter().filter(|(_, keyspace)| keyspace.settings.w == 1) {
            self.world.ask_as_operator(Edit::Set(KeyspaceSettings { w: 2, ..keyspace.settings }).request(id));
        }
        let is_replaced = |run: &Self| run.world.state_of(dead) == Some(MemberState::Removed);
        if self.comes_true(HEAL_US, is_replaced) {
            return;
        }
        // A member that has just returned doubts its copies until it has compared them with every other owner. If one
        // of those dies first, the doubt stays, and the manager rightly leaves the replacement to the operator.
        if !self.has_doubting_node() {
            return self.broken.push("an empty node did not take the place of the dead member".to_owned());
        }
        self.world.order(0, Outside::Operator(Deed::GiveUp(dead)));
        self.until(HEAL_US, "the operator could not replace the dead member", is_replaced);
    }

    /// Whether a node has copies that it has yet to compare with those of the other owners.
    fn has_doubting_node(&self) -> bool {
        self.world.nodes().any(|(_, node)| {
            let status = node.cluster_status();
            status.nodes.iter().any(|row| row.node == status.observer && row.vitals.forgetful > 0)
        })
    }

    /// Lets a process reach only the manager.
    fn cut_off(&mut self, proc: ProcId) {
        self.world.note(|| format!("{proc:?} reaches only the manager"));
        for other in self.world.all().filter(|&other| other != MANAGER && other != proc) {
            self.world.part(proc, other);
        }
    }

    /// The newest member at a process's address.
    fn member_at(&self, proc: ProcId) -> Option<NodeId> {
        let mut members = self.world.table()?.members.iter();
        members.rfind(|(_, member)| member.addr == self.world.name_of(proc)).map(|(&node, _)| node)
    }

    fn is_given_sectors(&self, proc: ProcId) -> bool {
        let table_and_node = self.world.table().zip(self.member_at(proc));
        table_and_node.is_some_and(|(table, node)| table.sectors.iter().any(|it| it.is_arriving(node)))
    }

    /// Whether every member is up and has the latest table, in which nothing moves.
    fn is_at_rest(&self) -> bool {
        self.world.table().is_some_and(|table| self.world.is_whole(table.present().count()))
    }
}

/// Whether any owner may be alone in having an acknowledged write on its disk.
fn has_single_writes(table: &Table) -> bool {
    let mut settings = table.keyspaces.values().map(|keyspace| keyspace.settings);
    settings.any(|it| it.w == 1 && it.n == table.n && it.durability != Durability::Memory)
}
