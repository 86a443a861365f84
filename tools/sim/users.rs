//! An administrator adds and drops users while the manager and the nodes crash, disks fill and links break.
//!
//! The run checks that an acknowledged change is audited and never lost, that a dropped user does not come back on a
//! node that has confirmed the drop, that a server's authenticator gets every new list, and that in the end one list is
//! in force on all servers and on the nodes' disks. Between two periods of faults the manager loses its list, or gets
//! an old one back, and must recover it from the nodes. At the end one node is cut off from the manager alone, and must
//! still get and confirm a change.

use crate::climate::Climate;
use crate::process::ProcId;
use crate::swarm::Setup;
use crate::world::{MANAGER, Outside, World};
use gtstore_access::admin::{AccessReply, AccessRequest, Change, Link};
use gtstore_access::{AccessList, Rights, User, Version};
use gtstore_engine::testing::Rng;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::{NodeId, RequestId};
use std::collections::BTreeMap;

const NODES: usize = 3;
const STORM_STEPS: usize = 120;
/// The time in which a node that hears no manager gets a change from its peers, and confirms it through them.
const BORROW_MS: u64 = 4000;
const SETTLE_MS_MAX: u64 = 30_000;
/// The request id for asking the manager which access list each node has confirmed. Every other request has the number
/// of its user as its id.
const STANDING: RequestId = RequestId(u64::MAX);

/// Runs one seed.
///
/// # Errors
/// The guarantee that was violated.
pub fn run_users(seed: u64, planted: Planted) -> Result<(), String> {
    let mut rng = Rng::new(seed);
    let world = World::new(rng.any(), Climate::FAIR, Setup { sectors: 8, planted, ..Setup::default() });
    let mut run =
        Run { world, rng, users: Vec::new(), confirmed: BTreeMap::new(), acks: 0, is_recovering: false };
    run.world.add("manager");
    for at in 1..=NODES {
        run.world.add(&format!("node{at}"));
    }
    run.settle()?;
    let backup = run.world.procs[MANAGER.0].list.durable.clone();
    run.storm()?;
    run.crash(MANAGER);
    run.world.procs[MANAGER.0].list.durable = backup.filter(|_| seed.is_multiple_of(2));
    run.recover()?;
    run.storm()?;
    run.drop_past_cut()?;
    let audited = run.world.audited.iter().filter(|entry| entry.user.is_some()).count();
    if run.acks == 0 || audited != run.acks {
        return Err(format!("{} changes were acknowledged, and {audited} audited", run.acks));
    }
    Ok(())
}

struct Run {
    world: World,
    rng: Rng,
    /// What is known of each user, indexed by the user's number. No name is used twice.
    users: Vec<Fate>,
    /// For each node, the newest version of the access list that the manager has reported as durable there.
    confirmed: BTreeMap<NodeId, Version>,
    acks: usize,
    /// The manager has lost its access list or got an old one back, and has yet to recover it from the nodes.
    is_recovering: bool,
}

/// What the administrator knows of a user. A request without an acknowledgement may or may not have taken effect.
#[derive(Clone, Copy)]
enum Fate {
    Adding,
    Added(Version),
    Dropping,
    Dropped(Version),
}

fn name(user: usize) -> String {
    format!("user{user}")
}

fn servers() -> impl Iterator<Item = ProcId> {
    (0..=NODES).map(ProcId)
}

impl Run {
    fn storm(&mut self) -> Result<(), String> {
        for _ in 0..STORM_STEPS {
            let proc = ProcId(self.rng.below(NODES as u64 + 1) as usize);
            match self.rng.below(16) {
                0 | 1 => self.crash(proc),
                2 => {
                    self.world.procs[proc.0].list.full_until_us = self.world.now_us + self.rng.below(500_000);
                }
                3 if proc != MANAGER => self.world.part(MANAGER, proc),
                3 | 4 => self.world.blocked.clear(),
                5..=7 => self.start_all()?,
                _ => self.change(),
            }
            // Short gaps make the next fault strike during a write of the list.
            let gap_ms = if self.rng.once_in(2) { self.rng.below(30) } else { self.rng.below(400) };
            self.pass(gap_ms)?;
        }
        self.settle()
    }

    /// Restarts the manager, and asks for changes before the nodes have dialed it again.
    fn recover(&mut self) -> Result<(), String> {
        self.is_recovering = true;
        self.start_all()?;
        for _ in 0..20 {
            self.change();
            self.pass(50)?;
        }
        self.settle()?;
        self.is_recovering = false;
        self.check()
    }

    /// Drops a new user while one node reaches only its peers.
    fn drop_past_cut(&mut self) -> Result<(), String> {
        let (user, proc) = (self.users.len(), ProcId(1 + self.rng.below(NODES as u64) as usize));
        let (id, added) = (RequestId(user as u64), User::new(user as u128, &name(user), Rights::default()));
        self.pass(BORROW_MS)?;
        self.users.push(Fate::Adding);
        self.world.administer(id, AccessRequest::Change(Change::AddUser(added)));
        self.settle()?;
        self.world.part(MANAGER, proc);
        self.users[user] = Fate::Dropping;
        self.world.administer(id, AccessRequest::Change(Change::DropUser(name(user))));
        self.pass(BORROW_MS)?;
        let confirmed = self.world.node_id(proc).and_then(|node| self.confirmed.get(&node));
        match self.users[user] {
            Fate::Dropped(version) if confirmed >= Some(&version) => self.settle(),
            _ => Err(format!("{} hears no manager, and has not confirmed a drop", self.world.name_of(proc))),
        }
    }

    /// Ends all faults, and waits until every server has the manager's list.
    fn settle(&mut self) -> Result<(), String> {
        self.world.blocked.clear();
        self.start_all()?;
        for _ in 0..SETTLE_MS_MAX / 500 {
            self.pass(500)?;
            let list = self.world.list_of(MANAGER).filter(|list| !list.is_awaited());
            let has_it = |proc: ProcId| {
                let file = &self.world.procs[proc.0].list;
                // The manager's file is not compared, because a write that reported failure may have left a refused
                // change in it.
                let is_stored =
                    proc == MANAGER || file.read().ok().flatten().as_ref() == list.map(AsRef::as_ref);
                self.world.list_of(proc) == list && is_stored && file.draft.is_none()
            };
            if list.is_some() && self.world.is_whole(NODES) && servers().all(has_it) {
                return Ok(());
            }
        }
        Err("the servers do not converge on one list".to_owned())
    }

    fn change(&mut self) {
        let old = self.rng.below(self.users.len() as u64 + 1) as usize;
        let (user, change) = match self.users.get_mut(old) {
            Some(fate @ Fate::Added(_)) => {
                *fate = Fate::Dropping;
                (old, Change::DropUser(name(old)))
            }
            Some(Fate::Adding | Fate::Dropping | Fate::Dropped(_)) | None => {
                let new = self.users.len();
                self.users.push(Fate::Adding);
                (new, Change::AddUser(User::new(new as u128, &name(new), Rights::default())))
            }
        };
        self.world.administer(RequestId(user as u64), AccessRequest::Change(change));
    }

    fn crash(&mut self, proc: ProcId) {
        if !self.world.procs[proc.0].is_up() {
            return;
        }
        let loses_power = self.rng.once_in(2);
        self.world.crash(proc, loses_power);
        let process = &mut self.world.procs[proc.0];
        if let Some(draft) = process.list.draft.take().filter(|_| self.rng.once_in(2)) {
            process.list.durable = Some(draft);
        }
        if loses_power {
            process.disk.lose_power(&mut self.rng);
            process.boot_id += 1;
        }
    }

    fn start_all(&mut self) -> Result<(), String> {
        for proc in servers() {
            let fresh = self.rng.any().into();
            if !self.world.procs[proc.0].is_up() {
                self.world.start_secure(proc, fresh)?;
            }
        }
        Ok(())
    }

    /// Lets time pass, processes the manager's replies, and checks that no acknowledged change is lost.
    fn pass(&mut self, ms: u64) -> Result<(), String> {
        self.world.order(ms * 1000, Outside::Fault);
        while self.world.step().is_none() {}
        self.world.administer(STANDING, AccessRequest::Standing);
        for (id, reply) in std::mem::take(&mut self.world.told_admin) {
            if let AccessReply::Changed(version) = reply {
                let fate = &mut self.users[id.0 as usize];
                *fate =
                    if matches!(fate, Fate::Adding) { Fate::Added(version) } else { Fate::Dropped(version) };
                self.acks += 1;
            } else if let AccessReply::Standing(standing) = reply {
                for (node, link) in standing.nodes {
                    if let Link::Certified(Some(version)) = link {
                        let newest = self.confirmed.entry(node).or_default();
                        *newest = version.max(*newest);
                    }
                }
            }
        }
        self.check()
    }

    fn check(&self) -> Result<(), String> {
        if let Some(fatal) = self.world.fatal.first() {
            return Err(fatal.clone());
        }
        for proc in servers().filter(|proc| self.world.procs[proc.0].is_up()) {
            if self.world.list_of(proc) != self.world.procs[proc.0].list.in_auth.as_ref() {
                return Err(format!("the door of {} judges by an old list", self.world.name_of(proc)));
            }
        }
        if let Some(list) = self.world.list_of(MANAGER).filter(|_| !self.is_recovering) {
            self.check_list("the manager", list, |_| true)?;
        }
        for (proc, node) in self.world.nodes() {
            let confirmed = self.world.node_id(proc).and_then(|id| self.confirmed.get(&id)).copied();
            let (list, place) = (node.access_list(), self.world.name_of(proc));
            self.check_list(place, list, |version| Some(version) <= confirmed || version <= list.version)?;
        }
        Ok(())
    }

    /// Checks that a list has every acknowledged change whose version `is_due` selects.
    fn check_list(
        &self,
        place: &str,
        list: &AccessList,
        is_due: impl Fn(Version) -> bool,
    ) -> Result<(), String> {
        for (user, &fate) in self.users.iter().enumerate() {
            match (fate, list.user(&name(user))) {
                (Fate::Added(version), None) if is_due(version) => {
                    return Err(format!("an acknowledged change is lost: {place} lacks {}", name(user)));
                }
                (Fate::Dropped(version), Some(user)) if is_due(version) => {
                    return Err(format!("a dropped user is back: {place} has {}", user.name));
                }
                _ => {}
            }
        }
        Ok(())
    }
}
