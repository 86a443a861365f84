//! The end of a run: faults heal, and the cluster must answer and converge.

use super::{HEAL_US, Run};
use crate::swarm::Space;
use crate::workload::{Driver, Op, Told, key_bytes};
use gtstore_engine::{Kind, Outline, Stored, StoredSibling};
use gtstore_protocol::client::{Call, Item};
use gtstore_protocol::types::KeyspaceId;
use gtstore_protocol::version::Sibling;

/// How long to wait after healing: longer than a request (2 s) or a broken link (3 s and a redial) can linger.
const QUIET_US: u64 = 6_000_000;
/// After the last reply: the time by which no request may be in flight.
const DRAIN_US: u64 = 3_000_000;

impl Run {
    pub(super) fn heal(&mut self) {
        self.calm_down();
        self.world.blocked.clear();
        // Events that a pause has delayed stay delayed, so the wait below must outlast the longest pause.
        let paused_until = self.world.procs.iter().map(|process| process.paused_until).max().unwrap_or(0);
        if let Some(clocks) = &mut self.clocks {
            clocks.set_right(&mut self.world);
        }
        for proc in self.world.all() {
            let process = &mut self.world.procs[proc.0];
            process.paused_until = 0;
            if !process.is_up() && !self.weather.spares.contains(&proc) {
                self.start(proc);
            }
        }
        self.until(HEAL_US, "the upgrade was not finished", |run| run.world.is_upgraded());
        let machines = self.world.procs.iter().filter(|process| process.is_node()).count();
        let nodes = machines - self.weather.spares.len();
        let whole = |run: &Self| run.world.is_whole(nodes - run.world.gone.len());
        self.until(HEAL_US, "the cluster did not become whole again", whole);
        let handed_over = |run: &Self| run.world.nodes().all(|(_, node)| node.hints_kept() == 0);
        let mut is_healed = self.comes_true(HEAL_US, handed_over);
        if !is_healed && self.world.replace_restored_among_outdated() {
            is_healed = self.comes_true(HEAL_US, |run| whole(run) && handed_over(run));
        }
        if !is_healed {
            self.broken.push("hints were not handed over".to_owned());
        }
        // Abandoned write attempts live until their deadline, and links across a partition break late. Wait out both
        // before comparing copies.
        self.pass(QUIET_US.max(paused_until.saturating_sub(self.world.now_us)));
    }

    /// Lets time pass.
    pub(super) fn pass(&mut self, us: u64) {
        let until = self.world.now_us + us;
        while self.world.now_us < until {
            self.step(false);
        }
    }

    /// Waits until `flaws` finds none, and returns those that are left at `until_us`. It checks only every `every_us`,
    /// since checking after every event is too costly.
    pub(super) fn await_mended(
        &mut self,
        until_us: u64,
        every_us: u64,
        flaws: impl Fn(&Self) -> Vec<String>,
    ) -> Vec<String> {
        loop {
            let left = flaws(self);
            if left.is_empty() || self.world.now_us > until_us {
                return left;
            }
            self.pass(every_us);
        }
    }

    /// The owners' copies must become equal and intact without any client reads.
    pub(super) fn converge(&mut self) {
        let flaws = |run: &Self| [run.differing_copies(), run.unreadable_copies()].concat();
        let left = self.await_mended(self.world.now_us + HEAL_US, 500_000, flaws);
        self.broken.extend(left);
    }

    /// After handoff and moves have finished, the owners must hold a write quorum's worth of copies of every
    /// acknowledged write.
    pub(super) fn count_owners(&mut self) {
        self.allow_fewer_copies();
        let Some(table) = self.world.table() else { return };
        for op in &self.history {
            let Told::Stored(dot) = op.told else { continue };
            let copies = self.world.copies_of_owners(dot, table);
            let needed = self.copies_needed(op);
            if copies.is_some_and(|copies| copies < needed) {
                let text = format!("{:?} ({dot}) has {copies:?} copies at owners, of {needed}", op.asked);
                self.broken.push(text);
            }
        }
    }

    /// Each acknowledged write among the `latest` calls must still have a write quorum's worth of copies, of itself or
    /// a successor. A node that is down counts as having one. This holds at all times.
    pub(super) fn count_copies(&mut self, latest: usize) {
        self.allow_fewer_copies();
        for op in self.history.iter().rev().take(latest) {
            let Told::Stored(dot) = op.told else { continue };
            let copies = self.world.copies_held(dot);
            let needed = self.copies_needed(op);
            if let Some(copies) = copies.filter(|&copies| copies < needed) {
                let at_us = self.world.now_us;
                let text = format!("{:?} ({dot}) has {copies} of {needed} copies at {at_us} us", op.asked);
                self.broken.push(text);
            }
        }
    }

    /// The copies that an acknowledged write must have: its quorum, less those that crashes or power losses may have
    /// destroyed.
    fn copies_needed(&self, op: &Op) -> usize {
        let durability = self.spaces[op.space].settings.durability;
        usize::from(op.needed)
            .saturating_sub(self.world.seen.losers_since(op.start_us, durability, None).len())
    }

    /// Reads every key from all its owners. Each read must succeed, and leaves the copies equal.
    pub(super) fn demand(&mut self) {
        let Some(mut driver) = self.drivers.pop() else { return };
        let until = self.world.now_us + HEAL_US;
        for space in 0..self.spaces.len() {
            for key in 0..self.shape.keys {
                self.demand_one(&mut driver, space, key, until);
            }
        }
        self.drivers.push(driver);
        self.demand_strong();
        self.demand_transactions();
    }

    fn demand_one(&mut self, driver: &mut Driver, space: usize, key: usize, until: u64) {
        let mut item = Item::new(&self.spaces[space].name, key_bytes(key));
        let now = self.world.table().and_then(|table| table.keyspace(&item.keyspace));
        item.quorum = now.map_or(self.spaces[space].settings.n, |(_, keyspace)| keyspace.settings.n);
        item.strict = true;
        loop {
            driver.begin(
                self.world.now_us,
                Op { space, key, is_last: true, ..Op::default() },
                &mut self.history,
            );
            let outcome = self.ask(driver.proc, Call::Get { item: item.clone() }, HEAL_US);
            let Some(outcome) = outcome else {
                return self.broken.push(format!("a read of key{key} was never answered"));
            };
            let good = outcome.is_ok();
            let text = format!("{outcome:?}");
            driver.answered(self.world.now_us, outcome, None, &mut self.history);
            if good {
                return;
            }
            if self.world.now_us > until {
                return self.broken.push(format!("key{key} cannot be read after healing: {text}"));
            }
        }
    }

    /// The keyspaces' ids, which the cluster assigns in order of creation.
    pub(super) fn space_ids(&self) -> Vec<KeyspaceId> {
        let id = |space: &Space| Some(self.world.table()?.keyspace(&space.name)?.0);
        self.spaces.iter().zip(0..).map(|(space, at)| id(space).unwrap_or(KeyspaceId(at))).collect()
    }

    /// No request may be left in flight, and all copies must be equal.
    pub(super) fn drain(&mut self) {
        self.pass(DRAIN_US);
        for (proc, node) in self.world.nodes() {
            if node.requests_in_hand() > 0 {
                self.broken.push(format!(
                    "node{} still has {} pending rows",
                    proc.0,
                    node.requests_in_hand()
                ));
            }
            if !node.hints_add_up() {
                self.broken.push(format!("node{}'s counts of hints do not add up", proc.0));
            }
        }
        // A late read repair may have brought back trimmed entries of a version vector, and the disk scrub may have
        // found corruption. Both heal on their own, so wait for that.
        self.converge();
        self.converge_strong(true);
        self.await_cleanup(true);
        self.compare_contents();
    }

    /// Copies that their owners know to be damaged.
    fn unreadable_copies(&self) -> Vec<String> {
        let Some(table) = self.world.table() else { return Vec::new() };
        let mut broken = Vec::new();
        for (proc, node) in self.world.nodes() {
            broken.extend(
                node.engine().quarantined().map(|at| format!("node{}: {at:?} is in quarantine", proc.0)),
            );
            for at in node.engine().places(Default::default()).filter(|at| !at.0.is_strong()) {
                // A former owner's copy is never read.
                if !self.world.owns(proc, table, at) {
                    continue;
                }
                let wall = self.world.procs[proc.0].now(self.world.now_us).wall;
                let is_damaged =
                    |outline: &Outline| outline.siblings().iter().any(|sibling| sibling.is_lost(wall));
                for (key, _) in node.engine().walk(at, None).filter(|entry| is_damaged(&entry.1)) {
                    broken.push(format!("node{}: {key:?} of {at:?} cannot be read", proc.0));
                }
            }
        }
        broken
    }

    /// Keys of which owners hold different copies.
    fn differing_copies(&self) -> Vec<String> {
        let Some(table) = self.world.table() else { return Vec::new() };
        let mut broken = Vec::new();
        for space in &self.spaces {
            let Some((id, _)) = table.keyspace(&space.name) else { continue };
            for key in (0..self.shape.keys).map(key_bytes) {
                let shard = (id, table.sector_of(&key));
                let owners = self.world.nodes().filter(|&(proc, _)| self.world.owns(proc, table, shard));
                let copies: Vec<_> = owners
                    .map(|(_, node)| node.engine().outline(shard, &key))
                    // Owners may differ in log positions and in when they empty expired values. Contents are compared
                    // separately.
                    .map(|held| held.map(|outline| outline.map(kind_of)))
                    .collect();
                if copies.windows(2).any(|pair| pair[0] != pair[1]) {
                    broken
                        .push(format!("{} {key:?}: the copies differ after healing: {copies:?}", space.name));
                }
            }
        }
        broken
    }
}

/// A sibling's kind for comparing replicas. Each replica drops an expired value at its own time, so any sibling with a
/// TTL is treated as if its value were dropped.
fn kind_of(sibling: &Sibling<Stored>) -> Kind {
    if sibling.expiry.is_some() { Kind::Emptied } else { sibling.content.kind }
}
