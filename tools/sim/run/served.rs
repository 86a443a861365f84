//! Checks that a key is served whenever a majority of its settled owners is up and connected.
//!
//! The check is sound wherever no message is lost and the failure detectors have had their time. Every phase after the
//! faults therefore makes it while nodes are away. In some seeds the faults end with a lull, in which it is made too.

use super::{HEAL_US, Run};
use crate::climate::Climate;
use crate::process::ProcId;
use crate::strong::KEYSPACE;
use crate::workload::put;
use crate::world::MANAGER;
use gtstore_engine::testing::Rng;
use gtstore_node::Node;
use gtstore_protocol::client::{Call, Item};
use gtstore_protocol::ring::{MemberState, Slot, Table};
use gtstore_protocol::types::{NodeId, Shard};
use gtstore_protocol::wire::Shards;
use std::collections::BTreeMap;

/// One in this many seeds has a lull.
const LULL_ONE_IN: u64 = 4;
/// The time by which all nodes have noticed a failure.
pub(super) const NOTICE_US: u64 = 4_000_000;
/// The keys that each check asks for in each keyspace.
const PROBES: usize = 12;
/// Attempts at one call, and the pause between them. Together they outlast an election, and the end of a pause or of a
/// move that has happened just before.
const TRIES: usize = 5;
const AGAIN_US: u64 = 1_000_000;

/// What a check asks of each key.
#[derive(Clone, Copy)]
pub(super) enum Probe {
    /// A read. Unlike a put, it leaves no key behind that could disturb other checks.
    Get,
    Put,
}

impl Run {
    /// In some seeds, checks that keys with a majority can be read during a lull in the faults. In a lull, messages and
    /// disks have no faults, but crashed processes stay down and partitions remain.
    pub(super) fn serve_in_lull(&mut self) {
        // A separate random stream, so that other seeds' runs are unchanged.
        let is_drawn = Rng::new(self.settings.seed.rotate_left(47)).once_in(LULL_ONE_IN);
        // A node that runs twice or has a wrong clock may refuse requests, and an upgrade keeps restarting nodes.
        if !is_drawn || !self.world.images.is_empty() || self.clocks.is_some() || !self.world.is_upgraded() {
            return;
        }
        self.world.note(|| "a lull begins".to_owned());
        self.calm_down();
        self.is_lull = true;
        // Wait twice the time for noticing a failure. A manager that has just started needs the second half to undo a
        // join.
        self.pass(2 * NOTICE_US);
        self.check_served(Probe::Get, "the faults have a lull");
        self.is_lull = false;
    }

    /// Ends the faults of the network's messages and of the disks.
    pub(super) fn calm_down(&mut self) {
        self.world.climate = Climate { clock_skew_ms: self.storm.clock_skew_ms, ..Climate::FAIR };
        for process in &mut self.world.procs {
            process.disk_slow_until = 0;
            process.disk.set_capacity(None);
            // Cancel a sync failure that was scheduled but has not happened yet.
            process.sync_fails = false;
            process.disk.fail_no_more();
        }
    }

    /// Checks that keys are served if a majority of their owners is up and connected. Each call goes to a node of that
    /// majority, and must succeed.
    pub(super) fn check_served(&mut self, probe: Probe, when: &str) {
        let keyspaces = if self.strong.is_some() { vec!["", KEYSPACE] } else { vec![""] };
        let mut items = keyspaces.into_iter().flat_map(|keyspace| {
            (0..PROBES).map(move |at| Item { strict: true, ..Item::new(keyspace, format!("probe{at}")) })
        });
        let mut clients = BTreeMap::new();
        let refusal = items.find_map(|item| Some((self.refusal_of(&item, probe, &mut clients)?, item)));
        if let Some((why, Item { keyspace, key, .. })) = refusal {
            self.broken.push(format!("{keyspace:?} {key:?} is not served when {when}: {why}"));
        }
        clients.into_values().for_each(|client| self.world.crash(client, false));
    }

    /// The last error, if every attempt fails although the key has its majority. `clients` has a client for each node.
    fn refusal_of(
        &mut self,
        item: &Item,
        probe: Probe,
        clients: &mut BTreeMap<ProcId, ProcId>,
    ) -> Option<String> {
        let call = match probe {
            Probe::Get => Call::Get { item: item.clone() },
            Probe::Put => put(item.clone(), "v"),
        };
        let mut why = None;
        for _ in 0..TRIES {
            let majority = self.majority_of(item)?;
            let node = *majority.first()?;
            let client = *clients.entry(node).or_insert_with(|| {
                let server = self.world.name_of(node).to_owned();
                self.world.add_client("prober", &server, 0, &mut self.fresh)
            });
            let error = match self.ask(client, call.clone(), HEAL_US) {
                Some(outcome) => outcome.err()?.text,
                None => "there is no answer".to_owned(),
            };
            why = Some(format!("{error}, although {majority:?} are up and connected"));
            // The client may have turned to a node that is cut off.
            clients.remove(&node);
            self.world.crash(client, false);
            self.pass(AGAIN_US);
        }
        why
    }

    /// The processes of a majority of the key's replicas that can all reach each other; `None` if there is no such
    /// majority.
    fn majority_of(&self, item: &Item) -> Option<Vec<ProcId>> {
        let table =
            self.world.nodes().filter_map(|(_, node)| node.table()).max_by_key(|table| table.epoch)?;
        let (id, keyspace) = table.keyspace(&item.keyspace)?;
        // Skip the check in two cases. While the keyspaces' copies are being redistributed, a request needs more nodes
        // than this majority. And a shard that has lost most of its copies refuses requests on purpose.
        if table.is_redistributing() || table.losses.get(&id).is_some_and(|loss| loss.is_refused) {
            return None;
        }
        let shard = (id, table.sector_of(&item.key));
        let slots = table.slots(table.home_of(shard), keyspace.settings.n);
        let voters: Vec<_> = slots.iter().filter_map(|&slot| self.voters_of(table, shard, slot)).collect();
        let subsets = (0..1_usize << voters.len()).filter(|set| 2 * set.count_ones() as usize > slots.len());
        let procs_of = |set: usize| -> Vec<ProcId> {
            (0..voters.len()).filter(|at| set >> at & 1 == 1).flat_map(|at| voters[at].clone()).collect()
        };
        subsets.map(procs_of).find(|procs| procs.iter().all(|&one| self.reaches_all(one, procs)))
    }

    /// The processes that must answer for one replica position (slot) to count toward a quorum; `None` if one of them
    /// cannot. A moving slot needs both its nodes. If the new node is still joining, the old one is enough while a
    /// manager can undo the join. That does not hold for a joining node that runs but has lost writes, whose join is
    /// not undone.
    fn voters_of(&self, table: &Table, shard: Shard, slot: Slot) -> Option<Vec<ProcId>> {
        let voter = |node| {
            self.working(node).filter(|&proc| {
                let node = self.world.node(proc).filter(|it| it.vouches_for(shard) && has_caught_up(it));
                node.and_then(|it| it.table()).is_some_and(|own| own.epoch == table.epoch)
            })
        };
        if let Slot::Moving { old, new, .. } = slot
            && self.world.state_of(new) == Some(MemberState::Joining)
            && self.world.procs[MANAGER.0].paused_until <= self.world.now_us
            && self.reaches_all(MANAGER, &self.world.nodes().map(|(proc, _)| proc).collect::<Vec<_>>())
            && self.working(new).and_then(|proc| self.world.node(proc)).is_none_or(|it| it.vouches_for(shard))
        {
            return Some(vec![voter(old)?]);
        }
        slot.nodes().map(voter).collect()
    }

    /// The process of a member that is up, is not paused, and has a disk that works.
    fn working(&self, node: NodeId) -> Option<ProcId> {
        self.world.proc_of(node).filter(|proc| {
            let process = &self.world.procs[proc.0];
            process.paused_until.max(process.disk_stalled_until) <= self.world.now_us
                && !process.disk.is_limited()
                && !self.world.is_no_member(node)
        })
    }

    fn reaches_all(&self, one: ProcId, others: &[ProcId]) -> bool {
        let is_blocked = |pair| self.world.blocked.contains(&pair);
        others.iter().all(|&other| !is_blocked((one, other)) && !is_blocked((other, one)))
    }
}

/// Whether none of a node's copies is outdated. Until then its peers send a restored node no requests, even for the
/// shards that it has already compared.
fn has_caught_up(node: &Node) -> bool {
    // A copy is withheld either because it is outdated or because it is quarantined.
    let Shards { keyspaces, sectors } = node.self_report().condition.withheld;
    sectors.iter().all(|&sector| keyspaces.iter().any(|&id| node.engine().is_quarantined((id, sector))))
}
