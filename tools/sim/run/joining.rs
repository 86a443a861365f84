//! Tests joins beside failures after the fault phase, in some seeds. A new node is unreachable, then fails while it
//! gets its sectors, and an owner is down before or after that. In other seeds a node returns with an empty disk.
//!
//! Throughout, a key must be served if a write quorum of its settled owners is up. The check is sound because the
//! network is calm, all copies are equal and vote, and the failure detectors have had their time.

use super::{HEAL_US, Run};
use crate::process::ProcId;
use crate::strong::KEYSPACE;
use crate::workload::put;
use crate::world::MANAGER;
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::Item;
use gtstore_protocol::ring::{MemberState, Slot};
use gtstore_protocol::types::NodeId;

/// One in this many seeds runs this phase.
const ONE_IN: u64 = 4;
/// The time by which all nodes have noticed a failure.
const NOTICE_US: u64 = 4_000_000;
/// The time by which a join has begun, or a stalled one is undone.
const JOIN_US: u64 = 10_000_000;
/// The keys that each check writes in each keyspace.
const PROBES: usize = 12;
/// Attempts at one write. A client may still try the absent nodes first.
const TRIES: usize = 4;

impl Run {
    pub(super) fn join_beside_failures(&mut self) {
        // A separate random stream, so that other seeds' runs are unchanged.
        let mut rng = Rng::new(self.settings.seed.rotate_left(27));
        let Some(table) = self.world.table().filter(|_| rng.once_in(ONE_IN)) else { return };
        let owners: Vec<ProcId> = table.owners().iter().filter_map(|&it| self.world.proc_of(it)).collect();
        let has_second_copies = table.keyspaces.values().all(|keyspace| keyspace.settings.w > 1);
        let is_calm = table.staged.is_empty() && self.is_at_rest() && !self.world.has_hidden_rot();
        let Some(&owner) = rng.pick(&owners) else { return };
        if table.usual_n() < 3 || !is_calm || !self.broken.is_empty() {
            return;
        }
        if has_second_copies && rng.once_in(2) {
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
        if self.comes_true(JOIN_US, |run| run.is_given_sectors(newcomer)) {
            self.broken.push("a new node was given sectors although no owner hears it".to_owned());
        }
        self.check_served(newcomer, "a new node is unreachable");

        self.world.blocked.clear();
        // A node beside an absent owner may get nothing yet.
        self.comes_true(JOIN_US, |run| run.is_given_sectors(newcomer));
        if rng.once_in(2) {
            self.world.crash(newcomer, false);
        } else {
            self.cut_off(newcomer);
        }
        if self.world.procs[owner.0].is_up() {
            self.world.crash(owner, false);
        }
        self.pass(JOIN_US);
        self.check_served(newcomer, "a join has stalled");

        self.world.blocked.clear();
        self.start(owner);
        self.start(newcomer);
    }

    /// A member loses its disk, and its machine returns. No operator helps.
    fn return_empty(&mut self, rng: &mut Rng, owner: ProcId) {
        let Some(dead) = self.world.node_id(owner) else { return };
        self.world.lose_for_good(owner);
        self.pass(rng.below(NOTICE_US));
        let successor = self.world.add_in_place_of(owner);
        self.start(successor);
        self.pass(NOTICE_US);
        self.check_served(successor, "a node has returned empty");
        self.until(HEAL_US, "an empty node did not take the place of the dead member", |run| {
            run.world.state_of(dead) == Some(MemberState::Removed)
        });
    }

    /// Lets a process reach only the manager.
    fn cut_off(&mut self, proc: ProcId) {
        self.world.note(|| format!("{proc:?} reaches only the manager"));
        for other in self.world.all().filter(|&other| other != MANAGER && other != proc) {
            self.world.part(proc, other);
        }
    }

    /// Writes keys whose settled owners, without `newcomer`, are enough for a write quorum. Each write must succeed.
    fn check_served(&mut self, newcomer: ProcId, when: &str) {
        let keyspaces = if self.strong.is_some() { vec!["", KEYSPACE] } else { vec![""] };
        let client = self.drivers[0].proc;
        for keyspace in keyspaces {
            for key in (0..PROBES).map(|at| format!("probe{at}")) {
                let call = put(Item { strict: true, ..Item::new(keyspace, key.clone()) }, "v");
                let is_refused = (0..TRIES).all(|_| {
                    self.has_quorum(keyspace, &key, newcomer)
                        && !matches!(self.ask(client, call.clone(), HEAL_US), Some(Ok(_)))
                });
                if is_refused {
                    let text =
                        format!("{keyspace:?} {key} is not served when {when}, although its owners are up");
                    return self.broken.push(text);
                }
            }
        }
    }

    /// Whether a write quorum of a key's settled owners is up. An operator's late move to a member that is down takes
    /// its slot out of the quorum, which no rule about joins prevents.
    fn has_quorum(&self, keyspace: &str, key: &str, newcomer: ProcId) -> bool {
        let Some(table) = self.world.table() else { return false };
        let Some((_, keyspace)) = table.keyspace(keyspace) else { return false };
        let new = self.member_at(newcomer);
        let is_up = |node| Some(node) != new && self.world.proc_of(node).is_some();
        let counts =
            |slot: &&Slot| is_up(slot.holder()) && slot.nodes().all(|it| Some(it) == new || is_up(it));
        let slots = table.slots(table.sector_of(key.as_bytes()), keyspace.settings.n);
        slots.iter().filter(counts).count() >= usize::from(keyspace.settings.w)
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
