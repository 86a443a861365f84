//! Random changes of the membership under load, with SIGKILL of any process involved: what was
//! acknowledged is there, and what was deleted stays deleted.
//!
//! A dozen changes by default; `GTSTORE_CHANGES=100 cargo test --release --test system random_changes
//! -- --ignored --nocapture` for more. `GTSTORE_CHANGES_SEED` repeats what is changed and who is killed, as far as
//! threads and processes can repeat anything.

use super::away::hints;
use super::membership::{change, command, id_of, table, wait_rest, wait_state};
use crate::common::cluster::Cluster;
use crate::common::ledger::Ledger;
use crate::common::process::Server;
use crate::common::secure::gtstore;
use crate::common::{Stop, from_env, wait_until};
use gtstore::client::{Store, StoreOptions};
use gtstore_engine::testing::Rng;
use gtstore_net::random;
use gtstore_protocol::ring::{Change, MemberState, Slot};
use gtstore_protocol::types::{NodeId, SectorId};
use gtstore_protocol::wire::client::ClusterCommand;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use tempfile::TempDir;

const CHANGES: u64 = 12;
/// A spare one beside three copies, so that there are fallbacks; and as many as a small machine can run.
const NODES: (usize, usize) = (4, 6);
const SECTORS: u64 = 64;
/// Moves take long enough to be interrupted; tombstones go, and copies are compared, while sectors move.
const ARGS: &[&str] = &["--transfer-bytes-per-second", "512KiB", "--reap-after", "3", "--compare-every", "1"];
const KEYS: usize = 150;
const BATCH: usize = 16;
/// What a request is worth: below what a tombstone stays.
const TIMEOUT_MS: u32 = 1000;
/// Writes acknowledged before the next process is killed, and before it is started again, at most.
const WRITES_BETWEEN_MAX: u64 = 600;

/// What is done to the membership.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Kind {
    /// One or two nodes more.
    Join,
    /// One or two nodes less.
    Leave,
    /// One goes and one comes, in one change.
    Swap,
    /// One is killed for good, and rebuilt.
    Replace,
    /// Sectors go where the dice say.
    Move,
}

/// The cluster and its fate.
struct Fate<'a> {
    cluster: &'a mut Cluster,
    rng: Rng,
    dirs: TempDir,
    /// Who is where: a node that has left does not start again, and cannot be asked.
    ids: BTreeMap<String, NodeId>,
    acknowledged: &'a AtomicU64,
}

impl Fate<'_> {
    /// Starts one more node.
    fn add(&mut self, args: &[&str]) -> NodeId {
        let dir = self.dirs.path().join(self.ids.len().to_string());
        self.cluster.add_node_in(&dir, &[ARGS, args].concat());
        self.meet(self.cluster.nodes.len() - 1)
    }

    fn meet(&mut self, at: usize) -> NodeId {
        let (addr, id) = (self.cluster.nodes[at].addr(), id_of(&self.cluster.nodes[at]));
        self.ids.insert(addr, id);
        id
    }

    fn any(&mut self) -> NodeId {
        let nodes: Vec<String> = self.cluster.nodes.iter().map(Server::addr).collect();
        self.ids[self.rng.pick(&nodes).unwrap()]
    }

    /// Where a node is in the cluster's list; none if it is dead.
    fn place(&self, node: NodeId) -> Option<usize> {
        self.cluster.nodes.iter().position(|server| self.ids[&server.addr()] == node)
    }

    /// Ends a node for good.
    fn bury(&mut self, node: NodeId) {
        let at = self.place(node).unwrap();
        self.cluster.nodes.remove(at).kill();
    }

    fn draw(&mut self) -> Kind {
        loop {
            let kinds = [Kind::Join, Kind::Leave, Kind::Swap, Kind::Replace, Kind::Move];
            let kind = *self.rng.pick(&kinds).unwrap();
            let is_possible = match kind {
                Kind::Join => self.cluster.nodes.len() < NODES.1,
                Kind::Leave | Kind::Replace => self.cluster.nodes.len() > NODES.0,
                Kind::Swap => self.cluster.nodes.len() <= NODES.1,
                Kind::Move => true,
            };
            if is_possible {
                return kind;
            }
        }
    }

    /// Lets clients write for a while.
    fn let_write(&mut self) {
        let enough = self.acknowledged.load(Ordering::Relaxed) + self.rng.below(WRITES_BETWEEN_MAX);
        let is_enough = || (self.acknowledged.load(Ordering::Relaxed) >= enough).then_some(());
        wait_until("acknowledged writes", is_enough);
    }

    /// Begins a change; gives back who is to be gone when it is over.
    fn begin(&mut self, kind: Kind) -> Vec<NodeId> {
        let count = self.rng.range(1, 2) as usize;
        match kind {
            Kind::Join => {
                for _ in 0..count.min(NODES.1 - self.cluster.nodes.len()) {
                    self.add(&[]);
                }
                Vec::new()
            }
            Kind::Leave => {
                let leavers: BTreeSet<NodeId> =
                    (0..count.min(self.cluster.nodes.len() - NODES.0)).map(|_| self.any()).collect();
                let changes: Vec<Change> = leavers.iter().copied().map(Change::Leave).collect();
                change(self.cluster, &changes);
                leavers.into_iter().collect()
            }
            Kind::Swap => {
                let leaver = self.any();
                let new = self.add(&["--manual"]);
                wait_state(self.cluster, new, MemberState::Waiting);
                change(self.cluster, &[Change::Join(new), Change::Leave(leaver)]);
                vec![leaver]
            }
            Kind::Replace => {
                let dead = self.any();
                self.bury(dead);
                let by = self.rng.once_in(2).then(|| self.add(&["--manual"]));
                if let Some(by) = by {
                    wait_state(self.cluster, by, MemberState::Waiting);
                }
                wait_until("the manager to miss the dead node", || {
                    command(self.cluster, ClusterCommand::Stage(Change::Replace { dead, by })).ok()
                });
                change(self.cluster, &[]);
                Vec::new()
            }
            Kind::Move => {
                let (to, from) = (self.any(), self.rng.below(SECTORS));
                let last = (from + self.rng.below(SECTORS / 4)).min(SECTORS - 1);
                let (first, last) = (SectorId(from as u16), SectorId(last as u16));
                change(self.cluster, &[Change::Move { to, first, last }]);
                Vec::new()
            }
        }
    }

    /// Kills a process amid it all: the manager, one that gives or gets a sector, or any node, which
    /// some client talks to. It is started again after a while.
    fn kill_one(&mut self) {
        self.let_write();
        let moving: BTreeSet<NodeId> = table(&self.cluster.manager)
            .sectors
            .iter()
            .flat_map(|sector| &sector.slots)
            .flat_map(|slot| match *slot {
                Slot::Moving { old, new, .. } => vec![old, new],
                Slot::Settled(_) => Vec::new(),
            })
            .collect();
        if self.rng.once_in(4) {
            println!("    kill -9 of the manager");
            self.cluster.manager.kill();
        } else {
            let movers: Vec<NodeId> = moving.into_iter().filter(|&node| self.place(node).is_some()).collect();
            let victim = self.rng.pick(&movers).copied().unwrap_or_else(|| self.any());
            println!("    kill -9 of node {victim}, one of {} that give or get sectors", movers.len());
            let at = self.place(victim).unwrap();
            self.cluster.nodes[at].kill();
        }
        self.let_write();
        self.cluster.start_all();
    }

    /// One change from beginning to end, with all that comes between.
    fn change(&mut self, kind: Kind) {
        let mut leavers = self.begin(kind);
        (0..self.rng.below(3)).for_each(|_| self.kill_one());
        if self.rng.once_in(4) {
            println!("    called off");
            command(self.cluster, ClusterCommand::Cancel).unwrap();
            // Who had come to nothing yet waits for a word: it is to have its sectors after all. Who was on
            // its way out may have gone already.
            let now = table(&self.cluster.manager);
            let of = |wanted| now.members.iter().filter(move |entry| entry.1.state == wanted);
            let waiting: Vec<Change> = of(MemberState::Waiting).map(|entry| Change::Join(*entry.0)).collect();
            let left: Vec<NodeId> = of(MemberState::Left).map(|entry| *entry.0).collect();
            leavers.retain(|node| left.contains(node));
            if !waiting.is_empty() {
                change(self.cluster, &waiting);
            }
        }
        for leaver in leavers {
            wait_state(self.cluster, leaver, MemberState::Left);
            // It is safe to stop: even so.
            self.bury(leaver);
        }
        wait_rest(self.cluster);
    }
}

/// Writers that count owners alone, and so read what they wrote at any time; and those who do not, who may
/// have to wait for it after a failure.
fn writers(cluster: &Cluster, seed: u64) -> [Ledger; 4] {
    let writer = |(at, strict): (usize, bool)| {
        let usual = cluster.store_from(at).options().clone();
        let store = Store::open(StoreOptions { strict, timeout_ms: TIMEOUT_MS, ..usual }).unwrap();
        Ledger::of_copies(store, &format!("writer{at}"), KEYS, seed ^ at as u64)
    };
    [(0, true), (1, true), (2, false), (3, false)].map(writer)
}

/// Has everybody write until told to stop.
fn write(ledger: &mut Ledger, is_strict: bool, stop: &Stop, acknowledged: &AtomicU64) {
    while !stop.is_set() {
        acknowledged.fetch_add(ledger.write(BATCH), Ordering::Relaxed);
        if is_strict {
            // What comes of it is judged; that it comes is not promised while nodes are killed.
            let _ = ledger.read_one();
        }
    }
}

/// Repairs all copies. The manager may still begin a move by itself, and a repair misses sectors that move meanwhile.
fn repair(cluster: &Cluster) {
    wait_until("a repair under one table", || {
        let epoch = cluster.settle().epoch;
        let output = gtstore(&[], &["-m", &cluster.manager.addr(), "repair"], "");
        assert!(output.status.success() || table(&cluster.manager).epoch > epoch, "{output:?}");
        output.status.success().then_some(())
    });
}

/// Everything that was acknowledged is there, and nothing else.
fn check(cluster: &Cluster, ledgers: &mut [Ledger; 4]) -> u64 {
    let (strict, sloppy) = ledgers.split_at_mut(2);
    cluster.settle();
    let checked: u64 = strict.iter_mut().map(Ledger::check).sum();
    wait_until("hints to be handed over", || {
        cluster.nodes.iter().flat_map(hints).all(|kept| kept.bytes == 0).then_some(())
    });
    repair(cluster);
    checked + strict.iter_mut().chain(sloppy).map(Ledger::check).sum::<u64>()
}

#[test(busy)]
fn random_changes_with_kills_amid_them_lose_nothing_and_bring_nothing_back() {
    let changes = from_env("GTSTORE_CHANGES").unwrap_or(CHANGES);
    let seed = from_env("GTSTORE_CHANGES_SEED").unwrap_or_else(|| random::id().unwrap() as u64);
    println!("{changes} changes, GTSTORE_CHANGES_SEED={seed}");
    let mut cluster = Cluster::with_node_args(NODES.0, 3, ARGS);
    let mut ledgers = writers(&cluster, seed);
    ledgers.iter_mut().for_each(|ledger| assert_eq!(ledger.write(KEYS), KEYS as u64, "{:?}", ledger.refusal));
    let acknowledged = &AtomicU64::new(0);
    let (mut checked, mut kinds) = (0, BTreeMap::<Kind, u64>::new());
    let dirs = tempfile::tempdir().unwrap();
    let rng = Rng::new(seed);
    let mut fate = Fate { cluster: &mut cluster, rng, dirs, ids: BTreeMap::new(), acknowledged };
    for at in 0..NODES.0 {
        fate.meet(at);
    }
    for round in 1..=changes {
        let stop = Stop::default();
        let kind = fate.draw();
        println!("{round}: {kind:?}, of {} nodes", fate.cluster.nodes.len());
        *kinds.entry(kind).or_default() += 1;
        std::thread::scope(|scope| {
            let _running = stop.guard();
            for (at, ledger) in ledgers.iter_mut().enumerate() {
                let stop = &stop;
                scope.spawn(move || write(ledger, at < 2, stop, acknowledged));
            }
            fate.change(kind);
        });
        checked += check(fate.cluster, &mut ledgers);
    }
    println!(
        "{kinds:?}: {} writes acknowledged, {checked} keys read and right",
        acknowledged.load(Ordering::Relaxed)
    );
}
