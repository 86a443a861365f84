//! Backups of a cluster that serves, while nodes crash, stall, lose each other and join. Each run of the chain is held
//! against what the clients were told, and the last one is restored.
//!
//! | file | owns |
//! |---|---|
//! | `cluster` | the backup's connections, and the faults that strike while it waits |
//! | `books` | the clients' writes, and what a backup must have of them |

mod books;
mod cluster;

use super::stage::{KEYSPACE, Stage};
use crate::climate::Climate;
use crate::insist;
use crate::swarm::Tuning;
use books::{Books, CARTS, State};
use cluster::Cluster;
use gtstore_backup::{Chain, Cut, Entry, Error, Nodes, Restoring, Saving, Walk};
use gtstore_protocol::client::{Answer, Call, Item};
use gtstore_protocol::limits::backup::CUT_KEPT_MS;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, KeyspaceSettings};
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::wire::backup::RESTORING;

/// Runs of one chain. The last one is taken in a calm, and must succeed.
const RUNS: usize = 3;
/// Seeds that also abandon a cut, and wait for its end. That takes minutes of simulated time.
const ABANDONING_SEEDS: u64 = 64;

/// Runs the backups of one seed.
///
/// # Errors
/// The promise that was broken.
pub fn run_backups(seed: u64, planted: Planted) -> Result<(), String> {
    // Old values are mostly on the disk, and compaction is always at work.
    let cache_bytes = if seed.is_multiple_of(2) { 0 } else { Tuning::SMALL.cache_bytes };
    let tuning = Tuning { cache_bytes, segment_bytes: 8 << 10, reap_after_ms: 500, ..Tuning::SMALL };
    let mut stage = Stage::new(seed, 3 + (seed % 3) as usize, tuning, planted)?;
    stage.allow_locks()?;
    let w = 1 + stage.rng.below(2) as u8;
    stage.create_with(CARTS, KeyspaceSettings { w, ..KeyspaceSettings::majority(3) })?;
    stage.world.climate = Climate { crash_per_mille: 0, ..Climate::draw(&mut stage.rng) };
    stage.world.begin_course(seed, &[1, 3, 2, 3]);
    let mut run = Run { cluster: Cluster::new(stage, Books::default()), chain: Vec::new(), planted };
    for left in (0..RUNS).rev() {
        if left == 0 {
            run.cluster.calm()?;
        }
        let pause_ms = run.cluster.stage.rng.range(50, 400);
        run.cluster.books.work_for(pause_ms, &run.cluster.stage);
        run.cluster.pass(pause_ms)?;
        run.back_up(left == 0)?;
    }
    run.restore()?;
    if seed % ABANDONING_SEEDS == 1 {
        run.abandon()?;
    }
    run.cluster.stage.finish()
}

struct Run {
    cluster: Cluster,
    chain: Vec<Vec<u8>>,
    planted: Planted,
}

impl Run {
    fn back_up(&mut self, must_succeed: bool) -> Result<(), String> {
        self.cluster.set_trap()?;
        let before = self.cluster.books.acknowledged();
        match self.save() {
            Ok(run) => self.chain.push(run),
            // Nodes that have pinned equal copies must send them.
            Err(Error::CutLost(why)) if why.contains("add up") => return Err(why),
            Err(Error::CutLost(why)) if !self.cluster.has_restarted => {
                return Err(format!("without a restart, {why}"));
            }
            Err(Error::CutLost(_) | Error::Unavailable(_)) if !must_succeed => return Ok(()),
            Err(error) => return Err(format!("a backup fails: {error}")),
        }
        let state = self.read().map_err(|error| format!("a chain cannot be read: {error}"))?;
        self.cluster.books.check(&state, &before)
    }

    fn save(&mut self) -> Result<Vec<u8>, Error> {
        self.cluster.has_restarted = false;
        let (cut, base) = (Cut::take(&mut self.cluster, self.planted)?, open(&self.chain).ok());
        let (mut walk, mut run) =
            (Walk::new(&cut, Default::default(), &mut self.cluster, self.planted), Vec::new());
        let saved = walk.head(base.as_ref().map(|base| base.head().id)).and_then(|head| {
            let mut saving = Saving::new((&mut run, "the new run"), &head, base)?;
            while let Some(entry) = walk.next_entry()? {
                saving.add(&entry)?;
            }
            saving.finish(walk.missed().clone())
        });
        cut.end(&mut self.cluster, saved.is_ok())?;
        saved.map(|_| run)
    }

    fn read(&self) -> Result<State, Error> {
        let (chain, mut state) = (open(&self.chain)?, State::new());
        let keyspaces = chain.head().keyspaces.clone();
        chain.verify(|entry| {
            let keyspace = keyspaces.iter().find(|keyspace| keyspace.id == entry.keyspace);
            state
                .entry(keyspace.map(|it| it.name.clone()).unwrap_or_default())
                .or_default()
                .push(entry.clone());
            Ok(())
        })?;
        Ok(state)
    }

    /// Restores each keyspace beside its original, and reads every key back.
    fn restore(&mut self) -> Result<(), String> {
        let state = self.read().map_err(|error| error.to_string())?;
        for (name, entries) in &state {
            let (hidden, stage) = (format!("{name}{RESTORING}"), &mut self.cluster.stage);
            let eventual = KeyspaceSettings::majority(3);
            let strong = KeyspaceSettings::strong(3, Durability::Sync);
            stage.create_with(&hidden, if name == CARTS { eventual } else { strong })?;
            self.write(&hidden, entries).map_err(|error| format!("a restore fails: {error}"))?;
        }
        // Long enough for a leader to remove pages that it takes for orphans.
        self.cluster.stage.pass(12_000);
        for (name, entries) in &state {
            let mut keys = entries.iter().filter(|entry| !entry.is_page());
            keys.try_for_each(|entry| self.read_back(&format!("{name}{RESTORING}"), entry, &state))?;
        }
        self.restore_from_the_future(&state)
    }

    fn write(&mut self, keyspace: &str, entries: &[Entry]) -> Result<(), Error> {
        let mut restoring = Restoring::new(keyspace, WallMs(0));
        entries.iter().try_for_each(|entry| restoring.add(entry.clone(), &mut self.cluster))?;
        restoring.finish(&mut self.cluster).map(drop)
    }

    fn read_back(&mut self, keyspace: &str, entry: &Entry, state: &State) -> Result<(), String> {
        let item = Item::new(keyspace, entry.key.clone());
        if entry.values.iter().any(|value| value.kind != 0) {
            return books::check_list(self.cluster.stage.ask(0, books::read_list(item)), &entry.key, state);
        }
        let found = self.cluster.stage.ask(0, Call::Get { item });
        let Ok(Answer::Found { values, context, .. }) = &found else {
            return Err(format!("{:?} is not restored: {found:?}", entry.key));
        };
        let is_saved =
            |(bytes, expiry)| entry.values.iter().any(|it| (&it.bytes, it.expiry) == (bytes, expiry));
        let is_same =
            values.len() == entry.values.len() && values.iter().all(|it| is_saved((&it.value, it.expiry)));
        let has_risen =
            context.version().is_none_or(|version| entry.values.iter().all(|it| it.version < version));
        insist(is_same && has_risen, || format!("{entry:?} is restored as {found:?}"))
    }

    /// The cluster's clocks are an hour behind those of the cluster that was saved.
    fn restore_from_the_future(&mut self, state: &State) -> Result<(), String> {
        let is_string =
            |entry: &&Entry| entry.values.iter().all(|value| value.kind == 0 && value.version > 0);
        let Some(mut entry) = state.get(KEYSPACE).into_iter().flatten().find(is_string).cloned() else {
            return Ok(());
        };
        entry.values.iter_mut().for_each(|value| value.version += Stamp::at(WallMs(3_600_000)).0);
        let result = self.write(&format!("{KEYSPACE}{RESTORING}"), &[entry]);
        insist(matches!(result, Err(Error::Refused(_))), || "a version has gone back".to_owned())
    }

    fn abandon(&mut self) -> Result<(), String> {
        Cut::take(&mut self.cluster, self.planted).map_err(|error| format!("a cut fails: {error}"))?;
        self.cluster.pause(CUT_KEPT_MS + 5000).map_err(|error| error.to_string())?;
        let is_pinned = self.cluster.stage.world.nodes().any(|(_, node)| node.engine().is_pinned());
        insist(!is_pinned, || "a cut that nobody reads is kept".to_owned())
    }
}

fn open(chain: &[Vec<u8>]) -> Result<Chain<&[u8]>, Error> {
    Chain::open(chain.iter().zip(1..).map(|(run, number)| (&run[..], format!("run {number}"))))
}
