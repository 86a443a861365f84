//! A seeded test of how the list spreads: a manager and three nodes, with broken links, crashes, failing disks, a
//! manager that loses its disk or returns to a backup, and strangers that offer lists of their own.
//!
//! | promise | checked |
//! |---|---|
//! | an acknowledged change is on the manager's disk, and a confirmed one on the node's | at once |
//! | no node goes back to an older list | after each step |
//! | a list is never sent over a plain link, and a forged one is never taken | at once |
//! | a change that all nodes have confirmed is never lost; nor is a closing that one has | at the end |
//! | all servers come to hold one list | at the end |

use super::proof;
use crate::admin::{Change, Link};
use crate::copy::NodeCopy;
use crate::file::Start;
use crate::limits::{ACCESS_RECOVERY_MS, ACCESS_STORE_RETRY_MS};
use crate::registry::{Input, Output, Registry};
use crate::sync::{ToManager, ToNode};
use crate::{ADMIN, AccessList, Exposure, Mode, NodeInput, Rights, User, Version};
use gtstore_engine::testing::Rng;
use gtstore_protocol::limits::access::ACCESS_ROLL_CALL_MS;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ClusterId, ConnId, Instant, NodeId, WallMs};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

const CLUSTER: ClusterId = ClusterId(7);
const NODES: usize = 3;
const STEPS: usize = 400;
const SEEDS: u64 = 200;

type Checked = Result<(), String>;

fn ensure(holds: bool, promise: &str) -> Checked {
    if holds { Ok(()) } else { Err(promise.to_owned()) }
}

/// A server's file, and the write in progress.
#[derive(Default)]
struct Disk {
    file: Option<AccessList>,
    writing: Option<Arc<AccessList>>,
}

impl Disk {
    fn version(&self) -> Option<Version> {
        self.file.as_ref().map(|list| list.version)
    }

    /// Ends the write in progress, if there is one.
    fn finish(&mut self, succeeds: bool) -> Option<Checked> {
        let list = self.writing.take()?;
        if succeeds {
            self.file = Some(AccessList::clone(&list));
        }
        Some(ensure(succeeds, "the disk is full"))
    }
}

struct Wire {
    conn: ConnId,
    up: VecDeque<ToManager>,
    down: VecDeque<ToNode>,
}

struct Node {
    copy: NodeCopy,
    disk: Disk,
    wire: Option<Wire>,
}

impl Node {
    fn carry_out(&mut self, output: crate::Output) -> Checked {
        match output {
            crate::Output::Store(list) => {
                ensure(self.disk.writing.replace(list).is_none(), "two writes at once")?;
            }
            crate::Output::Manager { message, .. } => {
                self.wire.iter_mut().for_each(|wire| wire.up.push_back(message.clone()));
            }
            other => assert_eq!(other, crate::Output::InForce),
        }
        Ok(())
    }
}

struct World {
    rng: Rng,
    planted: Planted,
    now: Instant,
    conns: u64,
    /// The manager's registry. Each request that waits in it is tagged with the name of the user that it adds, if any.
    registry: Registry<Option<String>>,
    disk: Disk,
    backup: Option<AccessList>,
    nodes: Vec<Node>,
    /// The users that the manager has acknowledged since it last started, and that not all nodes have confirmed yet.
    acknowledged: Vec<(Version, String)>,
    confirmed: BTreeSet<String>,
    /// Whether some node has stored an access list in the secure mode.
    is_closed: bool,
    /// When the manager started, and the nodes that have confirmed its list since.
    started: (Instant, BTreeSet<NodeId>),
}

fn node_id(at: usize) -> NodeId {
    NodeId(at as u32 + 1)
}

/// Starts a manager whose table has the first `members` nodes.
fn start_manager(
    now: Instant,
    disk: &Disk,
    (author, members): (u64, usize),
    planted: Planted,
) -> Registry<Option<String>> {
    let start = Start { cluster_id: CLUSTER, level: Level::NEWEST, has_members: true, has_tls: true, author };
    let list = AccessList::for_manager(disk.file.clone(), start).unwrap();
    Registry::new(now, list, start, (0..members).map(node_id).collect(), planted)
}

fn start_node(file: Option<AccessList>, planted: Planted) -> Node {
    let copy = NodeCopy::open(file.clone(), true, Exposure::default(), planted).unwrap();
    Node { copy, disk: Disk { file, writing: None }, wire: None }
}

impl World {
    fn new(seed: u64, planted: Planted) -> Self {
        let (now, first) = (Instant(0), Some(AccessList::first(CLUSTER, Mode::Mixed, 1)));
        let disk = Disk { file: first.clone(), writing: None };
        Self {
            rng: Rng::new(seed),
            planted,
            now,
            conns: 0,
            registry: start_manager(now, &disk, (1, NODES), planted),
            disk,
            nodes: (0..NODES).map(|_| start_node(first.clone(), planted)).collect(),
            backup: first,
            acknowledged: Vec::new(),
            confirmed: BTreeSet::new(),
            is_closed: false,
            started: (now, BTreeSet::new()),
        }
    }

    fn run(mut self) -> Checked {
        for _ in 0..STEPS {
            self.step()?;
            self.note_confirmed()?;
        }
        // The manager adopts a list that a node got from an earlier manager only at startup, so restart it.
        self.restart_manager();
        self.settle(0..NODES)?;
        let list = self.registry.list();
        ensure(self.nodes.iter().all(|node| node.disk.file.as_ref() == Some(list)), "the servers differ")?;
        ensure(self.confirmed.iter().all(|name| list.user(name).is_some()), "a confirmed change is lost")?;
        ensure(list.mode.is_closed() || !self.is_closed, "a closed cluster is open again")
    }

    fn step(&mut self) -> Checked {
        let (at, succeeds) = (self.rng.below(NODES as u64) as usize, !self.rng.once_in(8));
        match self.rng.below(100) {
            0..50 => self.deliver(at)?,
            50..60 => self.finish_node_write(at, succeeds)?,
            60..70 => self.finish_manager_write(succeeds)?,
            70..80 => self.change(false)?,
            80..88 => self.connect(at)?,
            88..90 => self.cut(at)?,
            90 => {
                self.cut(at)?;
                self.nodes[at] = start_node(self.nodes[at].disk.file.clone(), self.planted);
            }
            91 => self.restart_manager(),
            92 => self.backup = self.disk.file.clone(),
            93 => self.lose_manager(at)?,
            94 => self.offer_forged()?,
            95 => self.replay(at)?,
            _ => {
                self.now = self.now.after_ms(ACCESS_STORE_RETRY_MS);
                self.tick_node(at)?;
            }
        }
        Ok(())
    }

    fn change(&mut self, may_close: bool) -> Checked {
        let id = self.rng.any();
        let name = (!(may_close && self.rng.once_in(2))).then(|| format!("u{id}"));
        let change = match &name {
            Some(name) => Change::AddUser(User::new(id.into(), name, Rights::default())),
            None => Change::Close { allows_plain: false, is_forced: true },
        };
        let (admin, mut out) = (User::new(1, ADMIN, Rights::admin()), Vec::new());
        let changed = self.registry.change(
            self.now,
            |list| change.apply(list, &admin, &[], WallMs(0)).map(|()| name),
            &mut out,
        );
        let is_roll_call = self.now < self.started.0.after_ms(ACCESS_ROLL_CALL_MS);
        let is_behind = self.nodes.iter().any(|node| node.disk.version() > self.disk.version());
        ensure(
            changed.is_err() || !(is_roll_call && is_behind),
            "the manager has changed a list that is outdated",
        )?;
        self.carry_out(out)
    }

    /// The manager's directory is lost, or restored from a backup. Its last change may have reached only the node
    /// `away`. Sometimes that node stays disconnected until the manager has made new changes, so the lists diverge and
    /// one line of changes is lost.
    fn lose_manager(&mut self, away: usize) -> Checked {
        if self.rng.once_in(2) {
            (0..NODES).filter(|&at| at != away).try_for_each(|at| self.cut(at))?;
            self.change(true)?;
            self.settle(away..away + 1)?;
        }
        self.disk.file = self.backup.clone().filter(|_| self.rng.once_in(2));
        self.restart_manager();
        self.change(false)?;
        if !self.rng.once_in(4) {
            return self.settle(0..NODES);
        }
        self.confirmed.clear();
        self.cut(away)?;
        self.settle((0..NODES).filter(|&at| at != away))?;
        self.now = self.now.after_ms(ACCESS_ROLL_CALL_MS);
        (0..5).try_for_each(|_| self.change(false))?;
        self.settle((0..NODES).filter(|&at| at != away))?;
        self.restart_manager();
        self.settle(0..NODES)
    }

    fn restart_manager(&mut self) {
        self.disk.finish(self.rng.once_in(2));
        self.registry = start_manager(self.now, &self.disk, (self.rng.any(), NODES), self.planted);
        self.nodes.iter_mut().for_each(|node| node.wire = None);
        self.acknowledged.clear();
        self.started = (self.now, BTreeSet::new());
    }

    /// An attacker offers a forged access list: without a certificate, or with a stolen one once all nodes have
    /// reported their versions.
    fn offer_forged(&mut self) -> Checked {
        let (conn, is_certified) = (self.next_conn(), self.started.1.len() == NODES);
        self.now = self.now.after_ms(if is_certified { ACCESS_ROLL_CALL_MS } else { 0 });
        let version = Version { era: 9, number: 9, author: 9 };
        let forged = Arc::new(AccessList { version, ..AccessList::first(CLUSTER, Mode::Mixed, 9) });
        let mut out = Vec::new();
        for input in [
            Input::Opened(conn, proof(is_certified)),
            Input::Node(conn, ToManager::Holds { current: None, stored: None }),
            Input::Node(conn, ToManager::List(forged)),
            Input::Gone(conn),
        ] {
            self.registry.handle(self.now, input, &mut out);
        }
        let is_allowed = |output: &Output<_>| is_certified && matches!(output, Output::Node(..));
        ensure(out.iter().all(is_allowed), "a stranger was listened to")
    }

    /// An outdated manager sends its list.
    fn replay(&mut self, at: usize) -> Checked {
        let old = Arc::new(AccessList::first(CLUSTER, Mode::Mixed, 1));
        let Some(conn) = self.nodes[at].copy.link else { return Ok(()) };
        self.tell_node(at, NodeInput::Manager { conn, message: ToNode::List(old) })
    }

    /// Lets the manager and these nodes finish everything, without faults.
    fn settle(&mut self, nodes: impl Iterator<Item = usize> + Clone) -> Checked {
        for _ in 0..12 {
            for at in nodes.clone() {
                self.connect(at)?;
                (0..8).try_for_each(|_| self.deliver(at))?;
                self.nodes[at].copy.deadline().into_iter().for_each(|due| self.now = self.now.max(due));
                self.tick_node(at)?;
                self.finish_node_write(at, true)?;
            }
            self.finish_manager_write(true)?;
        }
        Ok(())
    }

    fn note_confirmed(&mut self) -> Checked {
        let standing = self.registry.standing();
        for (node, &(id, link)) in self.nodes.iter().zip(&standing.nodes) {
            let Link::Certified(stored) = link else { continue };
            ensure(stored <= node.disk.version(), "a node has confirmed a list that it has not stored")?;
            if stored == Some(standing.version) {
                self.started.1.insert(id);
            }
        }
        let confirmed =
            self.acknowledged.extract_if(.., |(version, _)| standing.unconfirmed(*version).is_empty());
        self.confirmed.extend(confirmed.map(|(_, name)| name));
        Ok(())
    }

    fn next_conn(&mut self) -> ConnId {
        self.conns += 1;
        ConnId(self.conns)
    }

    fn connect(&mut self, at: usize) -> Checked {
        if self.nodes[at].wire.is_some() {
            return Ok(());
        }
        let conn = self.next_conn();
        self.nodes[at].wire = Some(Wire { conn, up: VecDeque::new(), down: VecDeque::new() });
        self.tell_manager(Input::Opened(conn, proof(true)))?;
        self.tell_manager(Input::Joined(conn, node_id(at)))?;
        self.tell_node(at, NodeInput::Linked { conn, cluster_id: CLUSTER, proof: Some(proof(true)) })
    }

    fn cut(&mut self, at: usize) -> Checked {
        self.nodes[at].wire.take().map_or(Ok(()), |wire| self.tell_manager(Input::Gone(wire.conn)))
    }

    fn deliver(&mut self, at: usize) -> Checked {
        let Some(wire) = &mut self.nodes[at].wire else { return Ok(()) };
        let (conn, up, down) = (wire.conn, wire.up.pop_front(), wire.down.pop_front());
        up.map_or(Ok(()), |message| self.tell_manager(Input::Node(conn, message)))?;
        down.map_or(Ok(()), |message| self.tell_node(at, NodeInput::Manager { conn, message }))
    }

    fn finish_node_write(&mut self, at: usize, succeeds: bool) -> Checked {
        let disk = &mut self.nodes[at].disk;
        let Some(outcome) = disk.finish(succeeds) else { return Ok(()) };
        self.is_closed |= disk.file.as_ref().is_some_and(|list| list.mode.is_closed());
        self.tell_node(at, NodeInput::Stored(outcome))
    }

    fn finish_manager_write(&mut self, succeeds: bool) -> Checked {
        let Some(outcome) = self.disk.finish(succeeds) else { return Ok(()) };
        self.tell_manager(Input::Stored(outcome))
    }

    fn tell_node(&mut self, at: usize, input: NodeInput) -> Checked {
        let node = &mut self.nodes[at];
        let before = node.copy.list().version;
        node.copy.handle(self.now, input).into_iter().try_for_each(|output| node.carry_out(output))?;
        ensure(node.copy.list().version >= before, "a node has gone back to an older list")
    }

    fn tick_node(&mut self, at: usize) -> Checked {
        let node = &mut self.nodes[at];
        node.copy.store_when_due(self.now).map_or(Ok(()), |output| node.carry_out(output))
    }

    fn tell_manager(&mut self, input: Input) -> Checked {
        let mut out = Vec::new();
        self.registry.handle(self.now, input, &mut out);
        self.carry_out(out)
    }

    fn carry_out(&mut self, out: Vec<Output<Option<String>>>) -> Checked {
        for output in out {
            match output {
                Output::Store(list) => {
                    ensure(self.disk.writing.replace(list).is_none(), "two writes at once")?;
                }
                Output::Node(conn, message) => {
                    let wires = self.nodes.iter_mut().filter_map(|node| node.wire.as_mut());
                    wires
                        .filter(|wire| wire.conn == conn)
                        .for_each(|wire| wire.down.push_back(message.clone()));
                }
                Output::Done(Some(name), Ok(version)) => {
                    let is_stored = self.disk.file.as_ref().is_some_and(|list| list.user(&name).is_some());
                    ensure(is_stored, "a change was acknowledged before it was stored")?;
                    self.acknowledged.push((version, name));
                }
                Output::Done(..) | Output::Recovered(..) | Output::Diverged(_) => {}
            }
        }
        Ok(())
    }
}

fn first_failure(planted: Planted) -> Option<(u64, String)> {
    (0..SEEDS).find_map(|seed| Some((seed, World::new(seed, planted).run().err()?)))
}

#[test]
fn the_list_reaches_every_node_and_outlives_the_manager() {
    assert_eq!(first_failure(Planted::NONE), None);
}

/// A world whose last node alone has a newer list than the manager, which has just started with this many members.
fn restored(members: usize) -> (World, Version) {
    let (mut world, last) = (World::new(0, Planted::NONE), NODES - 1);
    world.now = world.now.after_ms(ACCESS_ROLL_CALL_MS);
    world.change(false).and_then(|()| world.settle(last..NODES)).and_then(|()| world.cut(last)).unwrap();
    let newest = world.registry.list().version;
    world.disk.file = world.backup.clone();
    world.registry = start_manager(world.now, &world.disk, (2, members), Planted::NONE);
    (world, newest)
}

#[test]
fn a_backup_from_before_a_node_has_joined_takes_that_nodes_list() {
    for members in 0..NODES {
        let (mut world, newest) = restored(members);
        world.settle(0..members).and_then(|()| world.settle(0..NODES)).unwrap();
        assert_eq!(world.registry.list().version, newest, "{members} members in the backup");
    }
}

#[test]
fn renewals_wait_for_the_first_node_and_a_missing_one_keeps_the_list_open_for_a_limited_time() {
    let (mut world, newest) = restored(NODES);
    world.now = world.now.after_ms(2 * ACCESS_RECOVERY_MS);
    assert!(world.registry.check_heard().is_err());
    world.settle(0..1).unwrap();
    assert!(world.registry.check_heard().is_ok());
    world.now = world.now.after_ms(ACCESS_RECOVERY_MS);
    world.settle(0..NODES).unwrap();
    let standing = world.registry.standing();
    assert!(standing.version < newest);
    assert_eq!(standing.unconfirmed(standing.version).len(), 1);
}

#[test]
fn every_planted_bug_breaks_its_promise() {
    for (mutant, promise) in [
        (Mutant::TakeOlderList, "gone back"),
        (Mutant::ConfirmUnstoredList, "has not stored"),
        (Mutant::AnswerUnstoredList, "before it was stored"),
        (Mutant::ChangeListAtOnce, "outdated"),
        (Mutant::NeverFetchList, "differ"),
        (Mutant::TakeListAnyTime, "stranger"),
        (Mutant::TrustPlainLink, "stranger"),
        (Mutant::RankListsByNumber, "open again"),
    ] {
        let breaks =
            |seed| World::new(seed, Planted::one(mutant)).run().is_err_and(|why| why.contains(promise));
        assert!((0..SEEDS).any(breaks), "{mutant:?} was not caught");
    }
}
