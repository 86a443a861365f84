//! A rolling upgrade that runs alongside any scenario: the operator's steps, servers of the older release, and the
//! checks.
//!
//! ```text
//! Waiting --begin_upgrade--> Trying: servers go up and back, one node stays old, and every finish must be refused
//!         --its time is up--> Finishing: the rest go up, and the operator finishes --all have the level--> Done
//! ```
//! An old server runs the current state machine, but announces the older level in its handshakes. That is sound because
//! of the checks: until the level is raised, no server may send or store what the older release cannot read.

use super::{MANAGER, OPERATOR, What, World};
use crate::process::{ProcId, Running};
use gtstore_engine::{FileName, Manifest, Storage, replace};
use gtstore_manager::io::{Finish, Input, UpgradeInput};
use gtstore_protocol::ring::{Level, Table};
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::version::new_cluster_id;
use gtstore_protocol::wire::hello::{Hello, Role};
use gtstore_protocol::wire::{encode_table, table_level};
use std::collections::BTreeSet;

/// Time between the operator's steps, and how long a restart takes.
const STEP_US: (u64, u64) = (100_000, 800_000);

/// The message kinds between servers that were added in level 10. A level is a cluster-wide version of the formats.
const LEVEL_10_KINDS: [u8; 10] = [0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xc8, 0xc9, 0xca, 0xf8, 0xf9];

/// The message kinds between servers that were added in level 12.
const LEVEL_12_KINDS: [u8; 8] = [0x06, 0x07, 0xb9, 0xba, 0xbb, 0xc5, 0xc6, 0xcf];

/// The message kinds between servers that were added in level 13.
const LEVEL_13_KINDS: [u8; 7] = [0xa3, 0xad, 0xae, 0xaf, 0xb7, 0xd0, 0xde];

#[derive(Debug)]
pub(super) struct Upgrade {
    phase: Phase,
    /// The compatibility level (the version of the wire and disk formats) of the older release.
    from: Level,
    /// The servers that have the newer release. All others have the older one until the level is raised.
    upgraded: BTreeSet<ProcId>,
    /// A manager has made a table with the new compatibility level, although it may have lost that table again.
    is_raised: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Waiting,
    Trying { until_us: u64, laggard: ProcId },
    Finishing,
    Done,
}

/// Whether servers of `level`, which is 9 to 12, understand this kind of message between servers.
fn is_known_at(level: Level, kind: u8) -> bool {
    if LEVEL_13_KINDS.contains(&kind) {
        return false;
    }
    if level >= Level::TWELVE {
        return true;
    }
    if level >= Level::ELEVEN {
        return !LEVEL_12_KINDS.contains(&kind);
    }
    let of_peers = matches!(kind, 0x41..=0x69 | 0x6d..=0x73 | 0x75..=0x7f)
        || matches!(kind, 0xd1 | 0xd4 | 0xd6 | 0xd7 | 0xd9 | 0xdd | 0xdf);
    let of_managers = matches!(kind, 0x81..=0x8e | 0x91..=0x9a | 0xa1 | 0xa2 | 0xb1 | 0xb2);
    of_peers || of_managers || (level >= Level::TEN && LEVEL_10_KINDS.contains(&kind))
}

impl World {
    /// Makes the cluster begin with the older release whose compatibility level is `from`. Call it before the manager's
    /// first start.
    pub(crate) fn use_old_release(&mut self, from: Level) {
        self.upgrade =
            Some(Upgrade { phase: Phase::Waiting, from, upgraded: BTreeSet::new(), is_raised: false });
    }

    /// Whether the cluster has begun with an older release.
    pub(crate) fn began_at_old_level(&self) -> bool {
        self.upgrade.is_some()
    }

    /// Gives the first manager the table that the older release would make at its first start.
    pub(crate) fn found_at_old_level(&mut self, proc: ProcId, fresh: u128) -> Result<(), String> {
        let is_founder = proc == MANAGER && self.procs[proc.0].life == 0;
        let Some(level) = self.upgrade.as_ref().map(|upgrade| upgrade.from).filter(|_| is_founder) else {
            return Ok(());
        };
        let table = Table::new(new_cluster_id(fresh), self.setup.n, self.setup.sectors);
        let bytes = encode_table(&Table { level, ..table });
        replace(&mut self.procs[proc.0].disk, FileName::Table, &bytes).map_err(|error| error.to_string())
    }

    /// Starts the simulated operator, if the cluster is of the older release. Servers are upgraded and rolled back for
    /// at most `trying_us`. The scenario must carry out each `Outside::Restart`.
    pub(crate) fn begin_upgrade(&mut self, trying_us: u64) {
        let nodes: Vec<ProcId> = self.nodes().map(|(proc, _)| proc).collect();
        let Some(upgrade) = &mut self.upgrade else { return };
        let until_us = self.now_us + self.rng.below(trying_us + 1);
        upgrade.phase =
            self.rng.pick(&nodes).map_or(Phase::Finishing, |&laggard| Phase::Trying { until_us, laggard });
        self.at(self.now_us, What::Upgrade);
    }

    /// Whether the operator has nothing left to do.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.upgrade.as_ref().is_none_or(|upgrade| upgrade.phase == Phase::Done)
    }

    /// Takes the operator's next step.
    pub(super) fn step_upgrade(&mut self) {
        let servers: Vec<ProcId> = self.all().filter(|&proc| self.identity(proc).is_some()).collect();
        let old: Vec<ProcId> = servers.iter().copied().filter(|&proc| self.is_old(proc)).collect();
        let is_at_level = |&proc: &ProcId| self.stored_levels(proc).0 == Level::NEWEST;
        let is_over = old.is_empty() && !servers.is_empty() && servers.iter().all(is_at_level);
        let Some(upgrade) = &mut self.upgrade else { return };
        match upgrade.phase {
            Phase::Trying { until_us, laggard } if self.now_us < until_us && !upgrade.is_raised => {
                let choice = if self.rng.once_in(4) { &servers } else { &old };
                if let Some(&proc) = self.rng.pick(choice) {
                    self.restart_with(proc, proc != laggard && old.contains(&proc));
                }
            }
            Phase::Trying { .. } => upgrade.phase = Phase::Finishing,
            Phase::Finishing if is_over => upgrade.phase = Phase::Done,
            Phase::Finishing => {
                self.rng.pick(&old).into_iter().for_each(|&proc| self.restart_with(proc, true));
            }
            Phase::Waiting | Phase::Done => return,
        }
        for proc in servers {
            if matches!(self.procs[proc.0].running, Running::Manager(_)) && !self.is_old(proc) {
                let finish = Finish { level: Level::NEWEST, keeps_durability: false };
                let input = UpgradeInput::Finish { conn: OPERATOR, request: RequestId(0), finish };
                self.tell_manager(proc, Input::Upgrade(input));
            }
        }
        let pause_us = self.rng.range(STEP_US.0, STEP_US.1);
        self.at(self.now_us + pause_us, What::Upgrade);
    }

    /// A server that starts after the level was raised gets the newer release.
    pub(crate) fn choose_release(&mut self, proc: ProcId) {
        if let Some(upgrade) = self.upgrade.as_mut().filter(|upgrade| upgrade.is_raised) {
            upgrade.upgraded.insert(proc);
        }
    }

    /// Passes a manager the highest level that a member's Hello announces.
    pub(super) fn tell_level(&mut self, listener: ProcId, conn: ConnId, hello: Hello) {
        if self.upgrade.is_some() && matches!(hello.role, Role::Member(_)) {
            let speaks = UpgradeInput::Speaks { conn, level: Level(hello.versions.1) };
            self.tell_manager(listener, Input::Upgrade(speaks));
        }
    }

    /// Returns the handshake message as the dialing process would send it: an old server announces its older versions.
    pub(super) fn in_release_of(&self, dialer: ProcId, hello: Hello) -> Hello {
        let old = self.upgrade.as_ref().filter(|_| hello.role.is_between_servers() && self.is_old(dialer));
        old.map_or(hello, |upgrade| Hello { versions: (Level::OLDEST.0, upgrade.from.0), ..hello })
    }

    /// Checks that a message between servers is allowed at the cluster's compatibility level. Returns false if one
    /// server is at the new level and the other runs the older release, so that they would not stay connected.
    pub(super) fn passes_level(&mut self, from: ProcId, to: ProcId, kind: u8) -> bool {
        let Some(upgrade) = &self.upgrade else { return true };
        let is_raised = |proc| self.identity(proc).is_some_and(|identity| identity.level > upgrade.from);
        if (is_raised(from) && self.is_old(to)) || (is_raised(to) && self.is_old(from)) {
            return false;
        }
        if !is_known_at(upgrade.from, kind) && (self.is_old(to) || !(upgrade.is_raised || is_raised(from))) {
            self.fatal
                .push(format!("{} sends kind {kind:#04x} before the level allows it", self.name_of(from)));
        }
        true
    }

    /// Notices when a manager first raises the compatibility level, and checks that no member was still on the old
    /// release.
    pub(super) fn watch_level(&mut self) {
        let Some(Upgrade { phase, from, is_raised: false, .. }) = self.upgrade else { return };
        let Some(table) = self.table().filter(|table| table.level > from) else { return };
        // Raising the level while one node is kept on the old release is a violation, unless a clone or a new machine
        // may have taken that node's place.
        if let Phase::Trying { laggard, .. } = phase
            && !self.images.contains_key(&laggard)
            && !self.gone.contains_key(&laggard)
            && table
                .present()
                .any(|(node, member)| member.addr == self.name_of(laggard) && !table.is_lost(node))
        {
            self.fatal.push(format!("the upgrade was finished without {}", self.name_of(laggard)));
        }
        self.upgrade.iter_mut().for_each(|upgrade| upgrade.is_raised = true);
    }

    /// Checks that the older release would accept a server's directory until the upgrade is finished, and would refuse
    /// it once it has a newer table.
    pub(super) fn check_stored_level(&mut self, proc: ProcId) {
        let Some(Upgrade { from, is_raised, .. }) = self.upgrade else { return };
        let (table, manifest) = self.stored_levels(proc);
        if !is_raised && table.max(manifest.unwrap_or_default()) > from {
            self.fatal.push(format!("{} cannot step back before the finish", self.name_of(proc)));
        } else if manifest.is_some_and(|manifest| manifest < table) {
            self.fatal
                .push(format!("the older release would accept the directory of {}", self.name_of(proc)));
        }
    }

    /// The levels of a server's table file and manifest.
    fn stored_levels(&mut self, proc: ProcId) -> (Level, Option<Level>) {
        let disk = &mut self.procs[proc.0].disk;
        let table = disk.read(FileName::Table).ok().flatten().unwrap_or_default();
        let manifest = Manifest::read(disk).ok().flatten().and_then(Result::ok);
        (table_level(&table), manifest.map(|manifest| manifest.level))
    }

    fn restart_with(&mut self, proc: ProcId, is_newer: bool) {
        let name = self.name_of(proc).to_owned();
        self.note(|| {
            format!("operator: {name} gets the {} release", if is_newer { "newer" } else { "older" })
        });
        let away_us = self.rng.range(STEP_US.0, STEP_US.1);
        self.kill_for(proc, away_us);
        if let Some(Upgrade { upgraded, .. }) = &mut self.upgrade {
            upgraded.remove(&proc);
            upgraded.extend(is_newer.then_some(proc));
        }
    }

    fn is_old(&self, proc: ProcId) -> bool {
        self.upgrade.as_ref().is_some_and(|upgrade| !upgrade.upgraded.contains(&proc))
    }
}
