//! A mirror between two keyspaces of one cluster, whose nodes crash, stall and lose each other, while the mirror itself
//! is killed and paused, and its writes come late. The copy is checked after each of those writes.
//!
//! | file | owns |
//! |---|---|
//! | this one | the phases of one run |
//! | `site` | the world as the mirror sees it, with the faults |
//! | `traps` | staged races that random faults would rarely produce |
//! | `losses` | a source that loses its data |
//! | `watchers` | the mirror's watches, and the nodes' side of them |
//! | `books` | the writes at the source, and what the copy must have |

mod books;
mod losses;
mod site;
mod traps;
mod watchers;

use super::stage::{KEYSPACE, Stage, TUNING};
use crate::climate::Climate;
use crate::insist;
use crate::swarm::Tuning;
use gtstore_mirror::limits::Sizes;
use gtstore_mirror::{Error, RECORDS, Settings, Side};
use gtstore_protocol::client::{Call, Item};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Conflict, Durability, KeyspaceSettings, Level};
use losses::Loss;
use site::{End, Site};
use traps::Trap;

const EVENTUAL: &str = "eventual";
const COPY: &str = "copy";
const STORMS: usize = 2;
/// How long a mirror may take to catch up when there are no faults.
const CATCH_UP_MS: u64 = 90_000;

/// Runs the mirror of one seed.
///
/// # Errors
/// The promise that was broken.
pub fn run_mirror(seed: u64, planted: Planted) -> Result<(), String> {
    let mut stage = Stage::new(seed, 3, Tuning { page_bytes: 64, ..TUNING }, planted)?;
    let is_strong = seed % 4 != 3;
    let kind = if is_strong { KeyspaceSettings::strong(3, Durability::Sync) } else { siblings() };
    let source = if is_strong { KEYSPACE } else { EVENTUAL };
    stage.create_with(RECORDS, KeyspaceSettings::strong(3, Durability::Sync))?;
    [source, COPY]
        .into_iter()
        .filter(|&name| name != KEYSPACE)
        .try_for_each(|name| stage.create_with(name, kind))?;
    let older = match seed % 16 {
        10 => &[Side::Source][..],
        14 | 15 => &[Side::Source, Side::Target],
        _ => &[],
    };
    // A page of a collection counts as at least 384 bytes. These limits are so small that most changes take several
    // reads, and some do not fit into one atomic write.
    let atomic = if older.contains(&Side::Target) { Sizes::USUAL.atomic } else { 6000 };
    let sizes = Sizes { first_read: 100, step: 1500, uncompared: 2000, atomic };
    let settings = Settings {
        source: source.into(),
        copy: COPY.into(),
        replaces: false,
        timeout_ms: 2000,
        sizes,
        planted,
    };
    let mut site = Site::new(stage, settings, kind, older)?;
    let traps = Trap::ALL.into_iter().filter(|trap| trap.suits(is_strong, older));
    let traps: Vec<Trap> = traps.collect();
    let trap = traps.get((seed / 4 + seed % 4 * 2) as usize % traps.len().max(1)).copied();
    // Many clusters finish their upgrade only before the switch-over.
    if (seed / 16).is_multiple_of(2) || trap.is_some_and(Trap::writes_copy) {
        site.level = Level::TWELVE;
    }
    (0..STORMS).try_for_each(|_| storm(&mut site))?;
    calm(&mut site, trap)?;
    refuse_ring(&mut site)?;
    if !older.contains(&Side::Target) {
        site.level = Level::NEWEST;
        switch_over(&mut site)?;
        promote_at_start(&mut site)?;
    }
    site.stage.finish()?;
    Loss::of(seed).map_or(Ok(()), |loss| loss.run(seed, site.settings))
}

/// The settings of an eventual keyspace that keeps siblings on three disks.
fn siblings() -> KeyspaceSettings {
    KeyspaceSettings {
        conflict: Conflict::Siblings,
        durability: Durability::Sync,
        ..KeyspaceSettings::majority(3)
    }
}

/// Runs a mirror under faults until it is killed, and then keeps writing to the source for a while without a mirror.
fn storm(site: &mut Site) -> Result<(), String> {
    let rng = &mut site.stage.rng;
    let (ms, rest_ms) = (rng.range(3000, 9000), rng.range(0, 1500));
    site.stage.world.climate = Climate { crash_per_mille: 0, ..Climate::draw(rng) };
    site.begin_storm();
    expect_end(site.run_mirror(End::KilledAfter(ms))?)?;
    site.pass(rest_ms)?;
    site.books.is_writing = false;
    site.books.write_first_comet(&mut site.stage);
    site.await_free_lock()
}

/// Checks that without faults the mirror catches up, even after a staged race, and that the copy then equals the
/// source.
fn calm(site: &mut Site, trap: Option<Trap>) -> Result<(), String> {
    site.end_storm()?;
    site.trap = trap;
    site.books.is_writing = true;
    expect_end(site.run_mirror(End::OnceEqual { within_ms: CATCH_UP_MS })?)
}

fn refuse_ring(site: &mut Site) -> Result<(), String> {
    let back = Settings {
        source: COPY.into(),
        copy: site.settings.source.clone(),
        replaces: true,
        ..site.settings.clone()
    };
    let forth = std::mem::replace(&mut site.settings, back);
    let ended = site.run_mirror(End::KilledAfter(1000))?;
    site.settings = forth;
    insist(ended.to_string().contains("its own source"), || {
        format!("a mirror back to the source has run: {ended}")
    })
}

/// The copy is promoted while a write of the mirror is on its way.
fn switch_over(site: &mut Site) -> Result<(), String> {
    (site.trap, site.books.is_writing) = (Some(Trap::Promotion), true);
    let ended = site.run_mirror(End::KilledAfter(CATCH_UP_MS))?;
    insist(ended.to_string().contains("barred"), || {
        format!("after a promotion the mirror ends with: {ended}")
    })?;
    site.check_untouched()?;
    check_writable(site)
}

/// Mirrors are let back in, and the copy is promoted again just as one starts.
fn promote_at_start(site: &mut Site) -> Result<(), String> {
    site.ask(Call::Delete { item: Item::new(RECORDS, COPY), context: None }).map_err(|error| error.text)?;
    (site.trap, site.books.is_writing, site.settings.replaces) = (Some(Trap::LateMark), false, true);
    let ended = site.run_mirror(End::KilledAfter(CATCH_UP_MS))?;
    site.settings.replaces = false;
    insist(ended.to_string().contains("barred"), || {
        format!("a mirror that was promoted at its start ends with: {ended}")
    })?;
    check_writable(site)
}

fn check_writable(site: &mut Site) -> Result<(), String> {
    site.write_as_client().map(drop).map_err(|error| format!("a promoted copy refuses a write: {error}"))
}

fn expect_end(error: Error) -> Result<(), String> {
    insist(error == Error::Interrupted, || format!("the mirror has given up: {error}"))
}
