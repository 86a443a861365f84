//! Takes backups of a serving cluster, while nodes crash, stall, are partitioned and join. Each full or incremental
//! backup is checked against the acknowledged writes, and the last one is restored. Some seeds then lose a node for
//! good, and take a partial backup.
//!
//! | file | owns |
//! |---|---|
//! | `cluster` | the backup's connections, and the faults that strike while it waits |
//! | `books` | the clients' writes, and what a backup must have of them |
//! | `loading` | bundles of puts whose replies are lost |

mod books;
mod cluster;
mod loading;

use super::stage::{FAR, KEYSPACE, Stage};
use crate::climate::Climate;
use crate::insist;
use crate::swarm::Tuning;
use crate::workload::put;
use books::{Books, CARTS, State};
use cluster::Cluster;
use gtstore_backup::{
    Base, Chain, Cut, Destination, Entry, Error, Gaps, Nodes, Restoring, Saving, Value, Walk,
};
use gtstore_protocol::client::{Answer, Call, Item};
use gtstore_protocol::limits::backup::CUT_KEPT_MS;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Conflict, Durability, KeyspaceSettings};
use gtstore_protocol::types::{KeyspaceId, Stamp, WallMs};
use gtstore_protocol::wire::backup::RESTORING;

/// How many backups are taken, each building on the last. The last one is taken without faults, and must succeed.
const RUNS: usize = 3;
/// One in this many seeds also abandons a snapshot, and waits until the nodes drop it. That takes minutes of simulated
/// time.
const ABANDONING_SEEDS: u64 = 64;
/// One in this many seeds ends with a partial backup, taken while a node is down.
const PARTIAL_SEEDS: u64 = 4;
/// How many keys are written to each keyspace that has only one copy.
const LONE_KEYS: usize = 24;

/// Runs the backups of one seed.
///
/// # Errors
/// The guarantee that was violated.
pub fn run_backups(seed: u64, planted: Planted) -> Result<(), String> {
    // Half of the seeds have no cache, so that the backup must read old values from the disk. Segments are tiny, so
    // that compaction runs all the time.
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
    loading::lose_replies(&mut run.cluster)?;
    if seed % ABANDONING_SEEDS == 1 {
        run.abandon()?;
    }
    if seed.is_multiple_of(PARTIAL_SEEDS) {
        run.back_up_without_a_node()?;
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
            Ok((run, gaps)) if gaps.is_empty() => self.chain.push(run),
            Ok(_) if !must_succeed => return Ok(()),
            Ok((_, gaps)) => return Err(format!("a backup of a whole cluster lacks {gaps:?}")),
            // The keys that nodes sent do not add up to the hash of their snapshot. No fault excuses that.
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

    /// Takes a backup while a node is down. The backup must have every key that can be read, and must name each
    /// keyspace of which it lacks a key.
    fn back_up_without_a_node(&mut self) -> Result<(), String> {
        let lone = [
            ("ledger", KeyspaceSettings::strong(1, Durability::Sync)),
            ("cache", KeyspaceSettings::majority(1)),
        ];
        let stage = &mut self.cluster.stage;
        for (name, settings) in lone {
            stage.create_with(name, settings)?;
            let puts = (0..LONE_KEYS).map(|at| put(Item::new(name, format!("key{at}")), "value")).collect();
            insist(stage.ask_all(0, puts).iter().all(Result::is_ok), || format!("a put into {name} fails"))?;
        }
        stage.world.crash(stage.nodes[0], false);
        self.cluster.patience_ms = 3000;
        let before = self.cluster.books.acknowledged();
        let (run, gaps) = self.save().map_err(|error| format!("a backup without a node fails: {error}"))?;
        self.chain.push(run);
        let state = self.read().map_err(|error| format!("a partial run cannot be read: {error}"))?;
        let is_named = |name: &str| gaps.iter().any(|gap| gap == name);
        for (name, _) in lone {
            let keys = state.get(name).map_or(0, Vec::len);
            insist(keys > 0, || format!("a partial run has no key of {name}"))?;
            insist(keys == LONE_KEYS || is_named(name), || {
                format!("a run lacks keys of {name}, and does not say so")
            })?;
        }
        insist(!is_named(KEYSPACE) && !is_named(FAR), || {
            format!("with a majority up, a run lacks {gaps:?}")
        })?;
        if is_named(CARTS) { Ok(()) } else { self.cluster.books.check(&state, &before) }
    }

    /// Takes a backup. Returns its bytes, and the names of the keyspaces that it has only in part.
    fn save(&mut self) -> Result<(Vec<u8>, Vec<String>), Error> {
        self.cluster.has_restarted = false;
        let (cut, base) = (Cut::take(&mut self.cluster, self.planted)?, open(&self.chain).ok());
        let (mut walk, mut run) =
            (Walk::new(&cut, Default::default(), &mut self.cluster, self.planted), Vec::new());
        let saved = walk.head(base.as_ref().map(|base| base.head().id)).and_then(|head| {
            let base = base.map(|chain| Base { chain, deletes: cut.deletes() });
            let mut saving = Saving::new((&mut run, "the new run"), &head, base)?;
            while let Some(entry) = walk.next_entry()? {
                saving.add(&entry)?;
            }
            let gaps = Gaps { keyspaces: walk.partial_keyspaces(), users: false };
            let (tail, _) = saving.finish(walk.unread().nodes.clone(), gaps)?;
            Ok(head
                .keyspaces
                .into_iter()
                .filter(|saved| tail.lacks(saved.id))
                .map(|saved| saved.name)
                .collect())
        });
        cut.end(&mut self.cluster, saved.as_ref().is_ok_and(Vec::is_empty))?;
        saved.map(|gaps| (run, gaps))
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
        // Wait long enough for a leader to delete any restored pages that it wrongly takes to belong to no collection.
        self.cluster.stage.pass(12_000);
        for (name, entries) in &state {
            let mut keys = entries.iter().filter(|entry| !entry.is_page());
            keys.try_for_each(|entry| self.read_back(&format!("{name}{RESTORING}"), entry, &state))?;
        }
        self.restore_from_the_future(&state)?;
        self.restore_late()
    }

    /// A restore's puts arrive twice in a keyspace that is in use, after a client has put one key and deleted another.
    fn restore_late(&mut self) -> Result<(), String> {
        let item = |key: &'static str| Item::new("default", key);
        let values = vec![Value { kind: 0, version: 0, expiry: None, bytes: "saved".into() }];
        let entries = ["written", "deleted"].map(|key| Entry {
            keyspace: KeyspaceId(0),
            key: key.into(),
            values: values.clone(),
        });
        let calls = [
            put(item("written"), "newer"),
            put(item("deleted"), "newer"),
            Call::Delete { item: item("deleted"), context: None },
        ];
        for call in calls {
            self.cluster
                .stage
                .ask(1, call)
                .map_err(|error| format!("a write beside a restore fails: {error}"))?;
        }
        for _ in 0..2 {
            self.write("default", &entries).map_err(|error| format!("a late restore fails: {error}"))?;
        }
        let [written, deleted] =
            ["written", "deleted"].map(|key| self.cluster.stage.ask(1, Call::Get { item: item(key) }));
        let has_stayed = matches!(&written, Ok(Answer::Found { values, .. }) if values[0].value == "newer");
        insist(has_stayed && matches!(deleted, Ok(Answer::Missing { .. })), || {
            format!("a restore has replaced a client's write: {written:?}, {deleted:?}")
        })
    }

    fn write(&mut self, keyspace: &str, entries: &[Entry]) -> Result<(), Error> {
        loading::learn_table(&mut self.cluster, keyspace);
        let destination =
            Destination { keyspace: keyspace.to_owned(), conflict: Conflict::Lww, is_in_use: false };
        let mut restoring = Restoring::new(destination, WallMs(0), self.planted);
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

    /// Restores a key whose version is an hour ahead of the cluster's clocks. That must be refused, since versions
    /// would go back.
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
