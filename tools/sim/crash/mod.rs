//! The crash sweep: one engine on one simulated disk, crashed after every operation of the disk.
//!
//! A random workload runs on an engine with tiny segments and a tiny cache, so that it constantly rolls, compacts,
//! indexes and evicts. The disk is snapshotted before each operation, along with the acknowledgements so far. Each
//! snapshot goes through a process crash or a power loss and is reopened, also with a second crash during recovery.
//! Afterwards:
//! - every key is in a state that it once had, with nothing invented or half applied;
//! - that state is no older than the last acknowledged one;
//! - every value reads back as written;
//! - all keys are from the same moment, so only the log's tail was lost.
//!
//! Each snapshot is also opened with its newest segment deleted. Either these properties hold or the loss is detected.

mod frames;
mod watched;

use crate::insist;
use bytes::Bytes;
use frames::{Held, STRONG_KEYS, STRONG_PLACES};
use gtstore_engine::testing::{Rng, SimDisk, carry_out_read};
use gtstore_engine::{
    Damage, DiskEvent, DiskRequest, Engine, EngineSettings, Fetched, FileName, Loaded, LogWriter, Storage,
    Ticket,
};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, Level};
use gtstore_protocol::types::{
    Actor, Dot, Incarnation, Instant, Key, KeyspaceId, NodeId, Now, SectorId, Shard, Stamp, WallMs,
};
use gtstore_protocol::version::{Content, Context, Object, Replaces, Sibling, VersionVector};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use watched::Watched;

/// Size of a run.
#[derive(Clone, Copy, Debug)]
pub struct CrashSettings {
    pub seed: u64,
    /// How many turns the workload runs.
    pub turns: u32,
    /// Approximate maximum number of crash points, spread over the run.
    pub points_max: usize,
    pub planted: Planted,
}

/// The result of a crash sweep.
#[derive(Clone, Debug, Default)]
pub struct CrashReport {
    /// How many crashes were tried.
    pub points: usize,
    /// Segments that compaction removed.
    pub compacted: usize,
    /// The first violation.
    pub broken: Option<String>,
}

const SEGMENT_BYTES: u64 = 3000;
const CACHE_BYTES: usize = 16 << 10;
/// Bytes preallocated at a time for a segment. Every third seed disables preallocation.
const ROOM_BYTES: usize = 700;
const KEYS: u64 = 20;
const PLACES: [Shard; 3] =
    [(KeyspaceId(0), SectorId(0)), (KeyspaceId(0), SectorId(7)), (KeyspaceId(1), SectorId(0))];

fn durability(place: Shard) -> Durability {
    if place.0 == KeyspaceId(1) { Durability::Os } else { Durability::Sync }
}

/// A key's shard and number.
type Name = (Shard, u64);

/// A state that a key has had.
struct State {
    object: Option<Object>,
    /// The sequence number of the disk request that makes this state durable.
    ticket: Ticket,
    /// When the key entered this state, as a count of all writes so far.
    moment: u64,
}

/// The intervals during which a key was in state `found`, considering states from index `floor` on.
fn times(history: &[State], found: Option<&Object>, floor: usize) -> Vec<(u64, u64)> {
    let until = |at: usize| history.get(at + 1).map_or(u64::MAX, |next| next.moment);
    let same = history.iter().enumerate().skip(floor).filter(|(_, state)| state.object.as_ref() == found);
    same.map(|(at, state)| (state.moment, until(at))).collect()
}

/// For each key, the index of its last acknowledged state.
type Floors = BTreeMap<Name, usize>;

/// What a process crash must keep, and what a power loss must keep.
#[derive(Default)]
struct Acknowledged {
    written: Floors,
    synced: Floors,
}

/// An engine, its disk, and the history of every key.
struct Run {
    planted: Planted,
    rng: Rng,
    disk: Watched,
    writer: LogWriter,
    /// Requests that the disk has not executed yet.
    queue: VecDeque<DiskRequest>,
    engine: Engine,
    life: u32,
    seq: u64,
    /// Writes made so far.
    moment: u64,
    clock_us: u64,
    /// All states of each key, the first being "nothing".
    histories: BTreeMap<Name, Vec<State>>,
    /// Segments that compaction has removed.
    compacted: usize,
    held: Vec<Held>,
}

/// Runs one seed.
#[must_use]
pub fn crash_sweep(settings: CrashSettings) -> CrashReport {
    let mut report = CrashReport::default();
    let result = Run::new(settings).and_then(|mut run| {
        let result = (0..settings.turns).try_for_each(|_| run.turn());
        report.compacted = run.compacted;
        result.and_then(|()| run.crash_everywhere(&mut report))
    });
    CrashReport { broken: result.err().map(|what| format!("seed {}: {what}", settings.seed)), ..report }
}

fn engine_settings(planted: Planted) -> EngineSettings {
    EngineSettings {
        garbage_bytes: 0,
        reserve_bytes: 0,
        cache_bytes: CACHE_BYTES,
        segment_bytes: SEGMENT_BYTES,
        reap_after_ms: 1000,
        segment_salt: 0,
        scrub_bytes_per_second: 100_000,
        planted,
    }
}

/// Finds a leaf of a shard's hash tree that does not match its keys.
fn untrue_leaf(engine: &Engine, place: Shard) -> Option<u8> {
    let leaves = engine.tree_leaves(place);
    let sum = |leaf| engine.tree_leaf(place, leaf).fold(0_u64, |sum, (_, hash)| sum.wrapping_add(hash));
    let root = leaves.iter().fold(0_u64, |sum, &leaf| sum.wrapping_add(leaf));
    let untrue = (0..=u8::MAX).find(|&leaf| leaves.get(usize::from(leaf)) != Some(&sum(leaf)));
    untrue.or((root != engine.tree_root(place)).then_some(u8::MAX))
}

fn key_bytes(key: u64) -> Key {
    Key::from(format!("key-{key}"))
}

impl Run {
    fn new(settings: CrashSettings) -> Result<Self, String> {
        let mut rng = Rng::new(settings.seed);
        // A turn has about four disk operations.
        let keep_one_in = (u64::from(settings.turns) * 4 / (settings.points_max as u64).max(1)).max(1);
        let mut plain = SimDisk::default();
        plain.make_room(if settings.seed.is_multiple_of(3) { 0 } else { ROOM_BYTES });
        let mut disk = Watched::new(plain, keep_one_in, rng.any());
        let opened = Engine::open(&mut disk, engine_settings(settings.planted));
        let (mut engine, _) = opened.map_err(|error| error.to_string())?;
        engine.raise_level(Level::NEWEST);
        Ok(Self {
            planted: settings.planted,
            rng,
            disk,
            writer: LogWriter::new(settings.planted),
            queue: VecDeque::new(),
            engine,
            life: 1,
            seq: 0,
            moment: 0,
            clock_us: 0,
            histories: BTreeMap::new(),
            compacted: 0,
            held: Vec::new(),
        })
    }

    fn turn(&mut self) -> Result<(), String> {
        self.clock_us += self.rng.below(200_000);
        for _ in 0..self.rng.below(4) {
            match self.rng.below(26) {
                0 if self.rng.once_in(12) => self.drop_shard(PLACES[1]),
                11 => self.forget()?,
                0..=10 => self.read_back()?,
                20.. => self.advance_frames(),
                _ => self.write(),
            }
        }
        if self.rng.once_in(60) {
            // Low free space makes compaction more aggressive.
            let free = if self.rng.once_in(2) { SEGMENT_BYTES * 3 / 2 } else { u64::MAX };
            self.engine.on_disk(DiskEvent::Free(free));
        }
        self.end_turn()?;
        if self.rng.once_in(300) { self.restart() } else { Ok(()) }
    }

    /// Applies a put, a delete or a replica's copy to one key.
    fn write(&mut self) {
        let (place, key) = self.eventual_key();
        let mut object = self.present(place, key).unwrap_or_default();
        let keeps_all = self.rng.once_in(4);
        self.seq += 1;
        let node = NodeId(1 + self.rng.below(2) as u32);
        let dot = Dot { actor: Actor { node, incarnation: Incarnation(self.life) }, seq: self.seq };
        let length = if self.rng.once_in(8) { 1900 } else { self.rng.index(500) };
        let content = if self.rng.once_in(6) {
            Content::Tombstone
        } else {
            let fill = format!("{}-{key}-{}-", place.1.0, self.seq).repeat(400);
            Content::Value(Bytes::from(fill).slice(..length))
        };
        let sibling = Sibling { dot, stamp: Stamp(self.seq), expiry: None, content };
        let nothing = VersionVector::default();
        let replaces = if keeps_all && object.siblings().len() < 4 {
            Replaces::Seen(&Context::default())
        } else {
            Replaces::All
        };
        object.put(replaces, &nothing, sibling);
        if self.rng.once_in(10) {
            // Keep only the last sibling. If that is an older one, only the context grows, which gives a record without
            // a value.
            let last: Vec<_> = object.siblings().last().cloned().into_iter().collect();
            object = Object::from_parts(object.context().clone(), last);
        }
        let merged = self.engine.merge(place, &key_bytes(key), &object, durability(place));
        if merged.changed {
            // The object descends from the stored one, so the merge result equals it.
            self.record((place, key), Some(object), merged.ticket);
        }
    }

    fn any_key(&mut self) -> Name {
        match self.rng.once_in(3) {
            true => (STRONG_PLACES[self.rng.index(STRONG_PLACES.len())], self.rng.below(STRONG_KEYS)),
            false => self.eventual_key(),
        }
    }

    fn eventual_key(&mut self) -> Name {
        (PLACES[self.rng.index(PLACES.len())], self.rng.below(KEYS))
    }

    fn record(&mut self, name: Name, object: Option<Object>, ticket: Ticket) {
        self.moment += 1;
        let nothing = || vec![State { object: None, ticket: Ticket(0), moment: 0 }];
        self.histories.entry(name).or_insert_with(nothing).push(State {
            object,
            ticket,
            moment: self.moment,
        });
    }

    fn present(&self, place: Shard, key: u64) -> Option<Object> {
        self.histories.get(&(place, key))?.last()?.object.clone()
    }

    fn drop_shard(&mut self, place: Shard) {
        self.engine.drop_shelf(place);
        let ticket = Ticket(self.engine.last_request().0 + 1);
        self.moment += 1;
        for (_, history) in self.histories.iter_mut().filter(|entry| entry.0.0 == place) {
            history.push(State { object: None, ticket, moment: self.moment });
        }
    }

    /// Has the engine remove a key without a tombstone. That must succeed only if the given version vector covers the
    /// stored one.
    fn forget(&mut self) -> Result<(), String> {
        let (place, key) = self.any_key();
        let Some(object) = self.present(place, key) else { return Ok(()) };
        let mut seen = object.context().clone();
        if self.rng.once_in(3) {
            seen = VersionVector::from_entries(seen.entries().iter().copied().skip(1));
        }
        let merged = self.engine.forget(place, &key_bytes(key), &seen, durability(place));
        if merged.changed != seen.descends(object.context()) {
            return Err(format!("{place:?} {key}: forgotten {}, seen {seen:?}", merged.changed));
        }
        if merged.changed {
            self.record((place, key), None, merged.ticket);
        }
        Ok(())
    }

    fn read_back(&mut self) -> Result<(), String> {
        let (place, key) = self.any_key();
        let expected = self.present(place, key);
        let found = read_whole(&mut self.engine, &mut self.disk.disk, place, key);
        if let Some(leaf) = untrue_leaf(&self.engine, place) {
            return Err(format!("{place:?}: leaf {leaf} of the hash tree is not the sum of its keys"));
        }
        insist(found.as_ref() == Ok(&expected), || {
            format!("{place:?} {key}: held {found:?}, written {expected:?}")
        })
    }

    /// Submits the turn's records and completes some pending I/O.
    fn end_turn(&mut self) -> Result<(), String> {
        let wall = WallMs(1_700_000_000_000 + self.clock_us / 1000);
        self.engine.work(Now { mono: Instant(self.clock_us), wall });
        self.queue.extend(self.engine.take_batch());
        self.queue.extend(self.engine.take_requests());
        let is_slow = !self.rng.once_in(3);
        self.write_queue(if is_slow { 1 } else { usize::MAX })?;
        if self.writer.wants_sync() || self.rng.once_in(5) {
            self.sync()?;
        }
        for request in self.engine.take_reads().collect::<Vec<_>>() {
            self.engine.on_read(carry_out_read(&mut self.disk, &request));
        }
        Ok(())
    }

    /// Executes up to `requests_max` queued disk requests.
    fn write_queue(&mut self, requests_max: usize) -> Result<(), String> {
        for request in self.queue.drain(..requests_max.min(self.queue.len())) {
            self.compacted += usize::from(matches!(request, DiskRequest::Remove { .. }));
            self.writer
                .write(&mut self.disk, &request)
                .map_err(|error| format!("the disk failed: {error}"))?;
            self.engine.on_disk(DiskEvent::Written(self.writer.written()));
        }
        self.acknowledge();
        Ok(())
    }

    fn sync(&mut self) -> Result<(), String> {
        self.writer.sync(&mut self.disk).map_err(|error| format!("the disk failed: {error}"))?;
        self.engine.on_disk(DiskEvent::Synced(self.writer.synced()));
        self.acknowledge();
        Ok(())
    }

    /// Records which states may have been acknowledged by now.
    fn acknowledge(&mut self) {
        let floors = |level| {
            let is_durable = |state: &State| self.engine.is_durable(state.ticket, level);
            let last = |history: &[State]| history.iter().rposition(is_durable).unwrap_or(0);
            self.histories.iter().map(|(&name, history)| (name, last(history))).collect()
        };
        self.disk.acknowledged =
            Rc::new(Acknowledged { written: floors(Durability::Os), synced: floors(Durability::Sync) });
    }

    /// Shuts down cleanly and reopens the same disk.
    fn restart(&mut self) -> Result<(), String> {
        self.end_turn()?;
        if self.rng.once_in(2) {
            self.queue.extend(self.engine.take_batch());
            self.queue.extend(self.engine.close());
        }
        self.write_queue(usize::MAX)?;
        self.sync()?;
        // The sequence numbers of disk requests restart from zero. All earlier states are durable by now.
        self.histories.values_mut().flatten().for_each(|state| state.ticket = Ticket(0));
        self.life += 1;
        self.writer = LogWriter::new(self.planted);
        let opened = Engine::open(&mut self.disk, engine_settings(self.planted));
        (self.engine, _) = opened.map_err(|error| format!("a clean restart failed: {error}"))?;
        self.engine.raise_level(Level::NEWEST);
        Ok(())
    }

    fn crash_everywhere(&mut self, report: &mut CrashReport) -> Result<(), String> {
        for (at, (disk, acknowledged)) in std::mem::take(&mut self.disk.kept).into_iter().enumerate() {
            for (power_lost, floors) in [(false, &acknowledged.written), (true, &acknowledged.synced)] {
                report.points += 1;
                let mut disk = disk.clone();
                if power_lost {
                    disk.lose_power(&mut self.rng);
                }
                let what = format!("crash point {at}{}", if power_lost { ", power lost" } else { "" });
                self.lose_newest(disk.clone(), floors, &what)?;
                self.recover_and_check(disk, floors, power_lost, &what)?;
            }
        }
        Ok(())
    }

    /// Deletes the newest segment. Recovery must detect that, unless the segment held nothing acknowledged.
    fn lose_newest(&self, mut disk: SimDisk, floors: &Floors, what: &str) -> Result<(), String> {
        let is_segment = |file: &FileName| matches!(file, FileName::Segment(_));
        let Some(newest) = disk.list().unwrap_or_default().into_iter().rfind(is_segment) else {
            return Ok(());
        };
        let what = format!("{what}, {} deleted", newest.to_text());
        disk.remove(newest)
            .and_then(|()| disk.sync_directory())
            .map_err(|error| format!("{what}: {error}"))?;
        match self.open(&mut disk, &what)? {
            (mut engine, None) => self.compare(&mut engine, &mut disk, floors, &what).map(drop),
            (_, Some(_)) => Ok(()),
        }
    }

    /// Recovers a crashed disk, also with a second crash during recovery, and checks the result.
    fn recover_and_check(
        &mut self,
        disk: SimDisk,
        floors: &Floors,
        power_lost: bool,
        what: &str,
    ) -> Result<(), String> {
        let mut watched = Watched::new(disk, 3, self.rng.any());
        self.open(&mut watched, what)?;
        if let Some((mut disk, _)) = self.rng.pick(&watched.kept).cloned() {
            // Lose power only if the first crash did: after a process crash, the check expects unsynced writes too.
            if power_lost && self.rng.once_in(2) {
                disk.lose_power(&mut self.rng);
            }
            self.open_and_compare(&mut disk, floors, &format!("{what}, crashed again while recovering"))?;
        }
        let mut disk = watched.disk;
        let first = self.open_and_compare(&mut disk, floors, what)?;
        // Recovered state must be durable.
        disk.lose_power(&mut self.rng);
        let what = format!("{what}, power lost after recovering");
        let second = self.open_and_compare(&mut disk, floors, &what)?;
        insist(first == second, || format!("{what}: {second:?} of what was {first:?}"))
    }

    /// Recovers an engine, and returns it with the first damage that it has found.
    fn open(&self, disk: &mut impl Storage, what: &str) -> Result<(Engine, Option<Damage>), String> {
        let opened = Engine::open(disk, engine_settings(self.planted));
        let (engine, found) = opened.map_err(|error| format!("{what}: cannot be opened: {error}"))?;
        Ok((engine, found.damage.into_iter().next()))
    }

    fn open_and_compare(
        &self,
        disk: &mut SimDisk,
        floors: &Floors,
        what: &str,
    ) -> Result<Vec<Option<Object>>, String> {
        match self.open(disk, what)? {
            (mut engine, None) => self.compare(&mut engine, disk, floors, what),
            (_, Some(damage)) => Err(format!("{what}: a false alarm: {damage}")),
        }
    }

    /// Checks every key against its history, and returns the objects found.
    fn compare(
        &self,
        engine: &mut Engine,
        disk: &mut SimDisk,
        floors: &Floors,
        what: &str,
    ) -> Result<Vec<Option<Object>>, String> {
        let (mut all_times, mut all_found) = (Vec::new(), Vec::new());
        for (&(place, key), history) in &self.histories {
            let floor = floors.get(&(place, key)).copied().unwrap_or(0);
            let found = read_whole(engine, disk, place, key)
                .map_err(|error| format!("{what}: {place:?} key {key} cannot be read: {error}"))?;
            let times = times(history, found.as_ref(), floor);
            if times.is_empty() {
                let older = history.iter().position(|state| state.object == found);
                return Err(format!(
                    "{what}: {place:?} key {key}: state {floor} was acknowledged, found {} {found:?}",
                    older.map_or("one that never was:".to_owned(), |at| format!("state {at}:"))
                ));
            }
            all_times.push(times);
            all_found.push(found);
        }
        // All keys' intervals must share a moment. It is enough to try the start of each interval.
        let holds = |moment: u64| {
            all_times.iter().all(|times| times.iter().any(|&(from, until)| (from..until).contains(&moment)))
        };
        let is_one_moment = all_times.is_empty() || all_times.iter().flatten().any(|time| holds(time.0));
        insist(is_one_moment, || format!("{what}: the keys are of different moments: {all_times:?}"))?;
        Ok(all_found)
    }
}

/// A key's object with its values, read from the disk where need be.
fn read_whole(
    engine: &mut Engine,
    disk: &mut SimDisk,
    place: Shard,
    key: u64,
) -> Result<Option<Object>, String> {
    let mut loaded = Loaded::new();
    for _ in 0..3 {
        match engine.read(place, &key_bytes(key), |_| true, &loaded) {
            Fetched::Absent => return Ok(None),
            Fetched::Whole(object) => return Ok(Some(object)),
            Fetched::Unreadable => return Err("unreadable".to_owned()),
            Fetched::OnDisk(_) => {
                for request in engine.take_reads().collect::<Vec<_>>() {
                    if let Some((name, value)) = engine.on_read(carry_out_read(disk, &request)) {
                        loaded.insert(name, value.map_err(|fault| format!("{}: {fault}", name.1))?);
                    }
                }
            }
        }
    }
    Err("it is never there".to_owned())
}

/// The result of a bit-flip sweep.
#[derive(Clone, Debug, Default)]
pub struct FlipReport {
    /// Bytes in which a bit was flipped, one at a time.
    pub bytes: usize,
    /// Directories that failed to open.
    pub refused: usize,
    /// How many keys were not served, and how many were checked.
    pub withheld: (usize, usize),
    /// The first violation.
    pub broken: Option<String>,
}

/// Flips a bit in every byte of every file of a small directory, one at a time, opens it and
/// reads every key: whatever is served must be what was last written.
#[must_use]
pub fn flip_sweep(settings: CrashSettings) -> FlipReport {
    let mut report = FlipReport::default();
    let result = Run::new(settings).and_then(|mut run| {
        (0..settings.turns).try_for_each(|_| run.turn())?;
        run.restart()?;
        // Build the index files of the segments that the restart sealed.
        (0..20).try_for_each(|_| run.end_turn())?;
        run.flip_everywhere(&mut report)
    });
    FlipReport { broken: result.err().map(|what| format!("seed {}: {what}", settings.seed)), ..report }
}

impl Run {
    fn flip_everywhere(&mut self, report: &mut FlipReport) -> Result<(), String> {
        for file in self.disk.list().unwrap_or_default() {
            for byte in 0..self.disk.disk.length(file).unwrap_or(0) {
                let (mut disk, bit) = (self.disk.disk.clone(), self.rng.below(8) as u8);
                disk.flip(file, byte, bit);
                report.bytes += 1;
                self.read_flipped(&mut disk, &format!("{} byte {byte} bit {bit}", file.to_text()), report)?;
            }
        }
        Ok(())
    }

    fn read_flipped(&self, disk: &mut SimDisk, what: &str, report: &mut FlipReport) -> Result<(), String> {
        let Ok((mut engine, _)) = self.open(disk, what) else {
            report.refused += 1;
            return Ok(());
        };
        for &(place, key) in self.histories.keys() {
            report.withheld.1 += 1;
            let present = self.present(place, key);
            match (!engine.is_quarantined(place)).then(|| read_whole(&mut engine, disk, place, key)) {
                Some(Ok(found)) if found == present => {}
                Some(Ok(found)) => {
                    return Err(format!(
                        "{what}: {place:?} key {key}: served {found:?}, written {present:?}"
                    ));
                }
                Some(Err(_)) | None => report.withheld.0 += 1,
            }
        }
        Ok(())
    }
}
