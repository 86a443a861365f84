//! A source that loses its data. The mirror must end, and the copy must stay as it was.
//!
//! The source shares its nodes with the copy and the mirror's record, which have three synced copies. So the source has
//! weaker settings, and meets a fault that only it cannot survive. Such a source would not survive the random faults
//! either, so a loss has a cluster of its own.

use super::super::stage::{Stage, TUNING};
use super::books::{Contents, ballast_key};
use super::site::{End, Site};
use super::traps::Trap;
use super::{CATCH_UP_MS, COPY, expect_end, siblings};
use crate::insist;
use crate::workload::put;
use crate::world::{Deed, Outside};
use gtstore_manager::limits::REPORT_STALE_MS;
use gtstore_mirror::{Error, RECORDS, Settings};
use gtstore_protocol::client::{Answer, Call, Item};
use gtstore_protocol::ring::{Durability, KeyspaceSettings};

const SOURCE: &str = "fragile";
/// The number of keys that the source has in addition to the usual ones. A mirror suspects a loss only if the source
/// lacks at least 100 keys, so that many must remain after the rewrites.
const BALLAST_KEYS: usize = 128;
/// The most keys that clients write again after a loss. They never include the last key, which shows the loss.
const REWRITES_MAX: usize = 24;
/// How long a node is down when all restart, in microseconds.
const AWAY_US: (u64, u64) = (20_000, 2_500_000);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Loss {
    /// The source is strong and has one copy. A node dies with its disk and is evicted, so the table records a lost
    /// majority. The operator accepts that, and the source then serves without the node's keys.
    Eviction,
    /// The source is in memory, and all nodes restart. Nothing records that it has lost every key.
    Restarts,
}

impl Loss {
    /// The loss that a seed has, if any.
    pub(super) fn of(seed: u64) -> Option<Self> {
        match seed % 16 {
            5 => Some(Self::Eviction),
            11 => Some(Self::Restarts),
            _ => None,
        }
    }

    /// Mirrors a new source until the copy equals it, and has it lose data, either under a running mirror or between
    /// two. Every mirror must then keep the copy, until one runs with `--replace`.
    pub(super) fn run(self, seed: u64, settings: Settings) -> Result<(), String> {
        let mut site = self.prepare(seed, Settings { source: SOURCE.into(), ..settings })?;
        site.books.is_writing = true;
        site.pass(500)?;
        // Let the mirror catch up first. If the source does not record its loss, the mirror protects only a copy that
        // has caught up.
        while !site.has_caught_up {
            insist(site.stage.now_ms() < CATCH_UP_MS, || "the mirror does not catch up".to_owned())?;
            // Keep writing to the source. `make_equal` stops the mirror once the copy equals the source, which without
            // writes could happen before the mirror reports that it has caught up.
            site.books.is_writing = true;
            make_equal(&mut site)?;
        }
        let kept = site.read_all(COPY);
        insist(kept.iter().all(Option::is_some), || "the copy cannot be read before the loss".to_owned())?;
        // From here on the copy is compared with `kept`, and not with the writes that the source has acknowledged.
        site.books.excused.extend(site.books.keys());
        if (seed / 16).is_multiple_of(2) {
            site.trap = Some(Trap::Loss(self));
            let ended = site.run_mirror(End::KilledAfter(CATCH_UP_MS))?;
            insist(site.trap.is_none(), || format!("the mirror ends before the loss: {ended}"))?;
            await_loss(&mut site)?;
            self.check_kept(&mut site, &kept, &ended)?;
        } else {
            self.strike(&mut site)?;
            await_loss(&mut site)?;
        }
        for at in 0..site.stage.rng.index(REWRITES_MAX + 1) {
            site.ask(put(Item::new(SOURCE, ballast_key(at)), "after")).map_err(|error| error.text)?;
        }
        let ended = site.run_mirror(End::KilledAfter(CATCH_UP_MS))?;
        self.check_kept(&mut site, &kept, &ended)?;
        site.settings.replaces = true;
        make_equal(&mut site)?;
        site.stage.finish()
    }

    /// Begins the fault. The restarts or the eviction follow as time passes.
    pub(super) fn strike(self, site: &mut Site) -> Result<(), String> {
        let Stage { world, rng, nodes, clients, .. } = &mut site.stage;
        match self {
            Self::Eviction => {
                let table = world.table().ok_or("no manager")?;
                let sector = table.sector(table.sector_of(ballast_key(BALLAST_KEYS - 1).as_bytes()));
                let owner = sector.nodes(1).next().ok_or("a sector has no owner")?;
                let at = nodes.iter().position(|&proc| world.node_id(proc) == Some(owner));
                let at = at.ok_or("an owner is down before the loss")?;
                clients.remove(at);
                world.lose_for_good(nodes.remove(at));
                let after_ms = REPORT_STALE_MS + rng.range(100, 1500);
                world.order(after_ms * 1000, Outside::Operator(Deed::GiveUp(owner)));
            }
            Self::Restarts => {
                for &proc in nodes.iter() {
                    world.kill_for(proc, rng.range(AWAY_US.0, AWAY_US.1));
                }
            }
        }
        Ok(())
    }

    fn prepare(self, seed: u64, settings: Settings) -> Result<Site, String> {
        let strong = KeyspaceSettings::strong(3, Durability::Sync);
        let (nodes, source, copy) = match self {
            Self::Eviction => (4, KeyspaceSettings::strong(1, Durability::Sync), strong),
            Self::Restarts => {
                (3, KeyspaceSettings { durability: Durability::Memory, ..siblings() }, siblings())
            }
        };
        let mut stage = Stage::new(seed, nodes, TUNING, settings.planted)?;
        stage.create_with(RECORDS, strong)?;
        stage.create_with(SOURCE, source)?;
        stage.create_with(COPY, copy)?;
        let puts = (0..BALLAST_KEYS).map(|at| put(Item::new(SOURCE, ballast_key(at)), "before"));
        for outcome in stage.ask_all(0, puts.collect()) {
            outcome.map_err(|error| error.text)?;
        }
        let mut site = Site::new(stage, settings, copy, &[])?;
        site.books.ballast_keys = BALLAST_KEYS;
        Ok(site)
    }

    /// Checks that the copy still has what it had before the loss, and that the mirror has ended for this loss.
    fn check_kept(self, site: &mut Site, kept: &[Option<Contents>], ended: &Error) -> Result<(), String> {
        let (fault, reason) = match self {
            Self::Eviction => ("the source's only owner was evicted", "has lost a majority"),
            Self::Restarts => ("the source's memory was lost", "may have lost them"),
        };
        let changed = site.read_all(COPY).iter().zip(kept).filter(|(now, before)| now != before).count();
        insist(changed == 0, || {
            format!("{fault}, and {changed} keys of the copy were not kept; the mirror ends with: {ended}")
        })?;
        let is_kept =
            matches!(ended, Error::Conflict(text) if text.contains(reason) && text.contains("copy is kept"));
        insist(is_kept, || format!("{fault}, and the mirror ends with: {ended}"))
    }
}

fn make_equal(site: &mut Site) -> Result<(), String> {
    expect_end(site.run_mirror(End::OnceEqual { within_ms: CATCH_UP_MS })?)
}

/// Waits until the source answers that it lacks a key which nobody has deleted, and the cluster has recovered.
fn await_loss(site: &mut Site) -> Result<(), String> {
    let get = Call::Get { item: Item::new(SOURCE, ballast_key(BALLAST_KEYS - 1)) };
    let until_ms = site.stage.now_ms() + CATCH_UP_MS;
    while !matches!(site.ask(get.clone()), Ok(Answer::Missing { .. })) {
        insist(site.stage.now_ms() < until_ms, || "the source does not lose its keys".to_owned())?;
        site.pass(250)?;
    }
    site.end_storm()
}
