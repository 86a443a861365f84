//! The simulated environment of a mirror. Time passes while the mirror waits, and the copy is checked after each of its
//! writes. A *storm* is a phase with random faults, and a *calm* is a phase without them.

use super::super::stage::Stage;
use super::COPY;
use super::books::{self, Books, Contents};
use super::traps::Trap;
use super::watchers::Watchers;
use crate::climate::Climate;
use crate::insist;
use crate::process::ProcId;
use crate::world::Outside;
use gtstore_mirror::{Clusters, Heard, Notice, RECORDS, Record, Settings, Side, Wait, Watching};
use gtstore_protocol::client::watcher::Manner;
use gtstore_protocol::client::{Answer, Call, Error, ErrorKind, Item, Outcome};
use gtstore_protocol::ring::{KeyspaceSettings, Level, Table};
use gtstore_protocol::types::{Instant, Key, Now, WallMs};
use gtstore_protocol::wire::client::{Action, Command};
use gtstore_protocol::wire::watch::WatchFrom;

/// The steps in which time passes, in microseconds: while a call is awaited, and otherwise.
const STEP_US: (u64, u64) = (2000, 10_000);
/// The time between two comparisons of the copy with the source in a phase without faults, in milliseconds. Writes also
/// continue for up to this long after the staged race.
const CALM_MS: u64 = 1000;

pub(super) struct Site {
    pub(super) stage: Stage,
    pub(super) books: Books,
    pub(super) settings: Settings,
    /// The settings of the copy. The source is of the same kind.
    pub(super) kind: KeyspaceSettings,
    /// The staged race that is still to be triggered, if any.
    pub(super) trap: Option<Trap>,
    /// The current mirror process has reported `Notice::CaughtUp`.
    pub(super) has_caught_up: bool,
    /// When another client is to change the copy, for `Trap::Vandal`.
    pub(super) vandal_at_ms: Option<u64>,
    /// The watches' reads are held back at their nodes, so they deliver nothing.
    pub(super) is_deaf: bool,
    /// When the copy was last deleted and created again. If the mirror's progress record names an earlier time, it
    /// describes the deleted copy.
    pub(super) copy_made_at: String,
    /// The contents of each key of the copy at the time of its promotion.
    pub(super) promoted: Option<Vec<Option<Contents>>>,
    /// The time for which the mirror's monotonic clock has stood still.
    pub(super) frozen_us: u64,
    /// The level that the mirror is shown. Below level 13 it does not mark the copy, so clients can write there.
    pub(super) level: Level,
    /// Which of source and target pretend to run an older release, below compatibility level 11.
    older: &'static [Side],
    watchers: Watchers,
    end: End,
    began_ms: u64,
    /// When `look_at_calm` next acts: it stops the writes, or compares the copy with the source.
    look_at_ms: u64,
    is_stopping: bool,
    storm: Option<Storm>,
    /// The current fault, and the time in milliseconds at which it ends. There is one fault at a time.
    fault: Option<(Fault, u64)>,
    /// Writes of the mirror that are still on their way, each with its time of arrival.
    late: Vec<(u64, Call)>,
    has_late_arrival: bool,
    /// The time up to which the mirror's progress record claims the copy to be complete, as last read.
    complete_until: Option<String>,
    broken: Option<String>,
}

/// When the simulation ends a mirror process, unless the mirror fails first.
#[derive(Clone, Copy)]
pub(super) enum End {
    KilledAfter(u64),
    /// The mirror is asked to stop once the writes have ended and the copy equals the source.
    OnceEqual {
        within_ms: u64,
    },
}

#[derive(Clone, Copy)]
struct Storm {
    /// The speed of the link to the target.
    bytes_a_second: u64,
}

enum Fault {
    Down(ProcId),
    Parted,
    Stalled,
}

impl Site {
    pub(super) fn new(
        mut stage: Stage,
        settings: Settings,
        kind: KeyspaceSettings,
        older: &'static [Side],
    ) -> Result<Self, String> {
        let books = Books::new(&mut stage, &settings.source, kind.resolved().1)?;
        Ok(Self {
            stage,
            books,
            settings,
            kind,
            trap: None,
            has_caught_up: false,
            vandal_at_ms: None,
            is_deaf: false,
            copy_made_at: String::new(),
            promoted: None,
            frozen_us: 0,
            level: Level::NEWEST,
            older,
            watchers: Watchers::default(),
            end: End::KilledAfter(0),
            began_ms: 0,
            look_at_ms: 0,
            is_stopping: false,
            storm: None,
            fault: None,
            late: Vec::new(),
            has_late_arrival: false,
            complete_until: None,
            broken: None,
        })
    }

    /// Runs a new process of the mirror, and returns why it has ended.
    pub(super) fn run_mirror(&mut self, end: End) -> Result<gtstore_mirror::Error, String> {
        (self.end, self.began_ms, self.look_at_ms, self.is_stopping) = (end, self.stage.now_ms(), 0, false);
        self.has_caught_up = false;
        let settings = self.settings.clone();
        let ended = gtstore_mirror::mirror(self, &settings);
        self.broken.take().map_or(Ok(ended), Err)
    }

    pub(super) fn begin_storm(&mut self) {
        let bytes_a_second =
            if self.stage.rng.once_in(4) { self.stage.rng.range(1000, 10_000) } else { u64::MAX };
        (self.storm, self.books.is_writing) = (Some(Storm { bytes_a_second }), true);
    }

    /// Ends all faults, and waits until the cluster has recovered.
    pub(super) fn end_storm(&mut self) -> Result<(), String> {
        (self.storm, self.stage.world.climate) = (None, Climate::FAIR);
        let until_ms = self.stage.now_ms() + 120_000;
        while self.fault.is_some() || !self.stage.world.is_whole(self.stage.nodes.len()) {
            insist(self.stage.now_ms() < until_ms, || "the cluster does not become whole".to_owned())?;
            self.pass(100)?;
        }
        Ok(())
    }

    /// Lets the lease of a mirror that was killed run out. No fault begins meanwhile.
    pub(super) fn await_free_lock(&mut self) -> Result<(), String> {
        self.storm = None;
        let lock = Call::Get { item: Item::new(RECORDS, format!("{COPY}/lock")) };
        while !matches!(self.ask(lock.clone()), Ok(Answer::Missing { .. })) {
            insist(self.stage.now_ms() < self.began_ms + 300_000, || "the lock does not end".to_owned())?;
            self.pass(1000)?;
        }
        Ok(())
    }

    pub(super) fn pass(&mut self, ms: u64) -> Result<(), String> {
        self.idle(ms);
        self.broken.take().map_or(Ok(()), Err)
    }

    /// Checks that the copy is as it was when it was promoted.
    pub(super) fn check_untouched(&mut self) -> Result<(), String> {
        let now = self.read_all(COPY);
        insist(self.promoted.as_ref() == Some(&now), || {
            "the mirror has written after the promotion".to_owned()
        })
    }

    pub(super) fn idle(&mut self, ms: u64) {
        let until_ms = self.stage.now_ms() + ms;
        while self.stage.now_ms() < until_ms {
            self.step(if self.books.is_at_rest() { 4 * STEP_US.1 } else { STEP_US.1 });
            if std::mem::take(&mut self.has_late_arrival) {
                self.check_copy();
            }
        }
    }

    pub(super) fn ask(&mut self, call: Call) -> Outcome {
        self.ask_all(vec![call]).remove(0)
    }

    /// Reads every key of a keyspace. The entry of a key whose read has failed is `None`.
    pub(super) fn read_all(&mut self, keyspace: &str) -> Vec<Option<Contents>> {
        let reads = self.books.keys().iter().map(|key| books::read(keyspace, key)).collect();
        self.ask_all(reads).into_iter().map(books::contents).collect()
    }

    pub(super) fn note(&mut self, checked: Result<(), String>) {
        self.broken = self.broken.take().or(checked.err());
    }

    fn ask_all(&mut self, calls: Vec<Call>) -> Vec<Outcome> {
        let client = self.stage.rng.index(self.stage.nodes.len());
        let begin = |call| match call {
            Call::Ask { .. } => self.stage.call_manager(call),
            _ => self.stage.call(client, call),
        };
        let calls: Vec<usize> = calls.into_iter().map(begin).collect();
        loop {
            match calls.iter().map(|&call| self.stage.outcome_of(call)).collect::<Option<Vec<_>>>() {
                Some(outcomes) => return outcomes.into_iter().cloned().collect(),
                None => self.step(STEP_US.0),
            }
        }
    }

    fn step(&mut self, us: u64) {
        self.stage.world.hold_ports(self.is_deaf);
        self.stage.pass_us(us);
        self.books.go_on(&mut self.stage);
        if !self.is_deaf {
            self.watchers.turn(&mut self.stage.world, &mut self.stage.rng);
        }
        let now_ms = self.stage.now_ms();
        for (_, call) in self.late.extract_if(.., |(at_ms, _)| *at_ms <= now_ms) {
            self.stage.call(0, call);
            self.has_late_arrival = true;
        }
        let mut down: Vec<ProcId> = Vec::new();
        for order in std::mem::take(&mut self.stage.orders) {
            match order {
                Outside::Restart(proc) => down.push(proc),
                Outside::Operator(deed) => self.stage.world.carry_out_deed(deed),
                _ => {}
            }
        }
        match self.fault.take_if(|(_, until_ms)| now_ms >= *until_ms) {
            Some((Fault::Down(proc), _)) => down.push(proc),
            Some((Fault::Parted, _)) => self.stage.world.blocked.clear(),
            Some((Fault::Stalled, _)) | None => {}
        }
        for proc in down {
            let started =
                if self.stage.world.procs[proc.0].is_up() { Ok(()) } else { self.stage.start(proc) };
            self.note(started);
        }
        if self.storm.is_some() && self.fault.is_none() && self.stage.rng.once_in(6_000_000 / us) {
            self.strike();
        }
    }

    fn strike(&mut self) {
        let stage = &mut self.stage;
        let (at, ms) = (stage.rng.index(stage.nodes.len()), stage.rng.range(20, 2500));
        let proc = stage.nodes[at];
        let fault = match stage.rng.below(5) {
            kind @ 0..=2 => {
                stage.world.crash(proc, kind == 2);
                (kind == 2).then(|| stage.world.procs[proc.0].reboot(&mut stage.rng));
                Fault::Down(proc)
            }
            3 => {
                stage.pause(at, ms);
                Fault::Stalled
            }
            _ => {
                stage
                    .nodes
                    .iter()
                    .filter(|&&other| other != proc)
                    .for_each(|&other| stage.world.part(proc, other));
                Fault::Parted
            }
        };
        self.fault = Some((fault, self.stage.now_ms() + ms));
    }

    /// Checks all keys of the copy. The mirror's progress record is read first, so the keys must be at least as new as
    /// it claims.
    fn check_copy(&mut self) {
        if let Some(record) = books::contents(self.ask(Call::Get { item: Item::new(RECORDS, COPY) })) {
            self.complete_until = Record::parse(record.first().map(String::as_bytes)).complete_until;
        }
        self.check_keys(&self.books.keys());
    }

    fn check_keys(&mut self, keys: &[String]) {
        let until = self.complete_until.clone().filter(|until| *until > self.copy_made_at);
        let outcomes = self.ask_all(keys.iter().map(|key| books::read(COPY, key)).collect());
        for (key, contents) in keys.iter().zip(outcomes.into_iter().map(books::contents)) {
            self.note(contents.map_or(Ok(()), |contents| self.books.check(key, &contents, until.as_deref())));
        }
    }

    /// In a phase without faults, stops the writes once the staged race has been triggered, and stops the mirror once
    /// the copy equals the source.
    fn look_at_calm(&mut self) {
        let (End::OnceEqual { within_ms }, now_ms) = (self.end, self.stage.now_ms()) else { return };
        let is_overdue = now_ms >= self.began_ms + within_ms;
        if now_ms < self.look_at_ms || self.is_stopping {
            return;
        }
        self.look_at_ms = now_ms + CALM_MS;
        // `Trap::Ghost` need not be awaited: the copy cannot equal the source before the mirror has compared that key.
        if let Some(trap) = self.trap.filter(|&trap| trap != Trap::Ghost || self.vandal_at_ms.is_some()) {
            return self.note(insist(!is_overdue, || format!("the mirror never meets the trap {trap:?}")));
        }
        if std::mem::take(&mut self.books.is_writing) || !self.books.is_at_rest() {
            return;
        }
        let source = self.settings.source.clone();
        let pairs = self.read_all(&source).into_iter().zip(self.read_all(COPY));
        let differing = self
            .books
            .keys()
            .into_iter()
            .zip(pairs)
            .find(|(_, (there, here))| there.is_none() || there != here);
        self.is_stopping = differing.is_none();
        self.note(insist(!is_overdue, || format!("the copy stays different from the source: {differing:?}")));
    }

    fn is_dead(&self) -> bool {
        self.broken.is_some()
            || matches!(self.end, End::KilledAfter(ms) if self.stage.now_ms() >= self.began_ms + ms)
    }

    /// Sends the mirror's writes over a slow and faulty link. Some get no answer, and reach the target later.
    fn send_in_storm(&mut self, storm: Storm, calls: Vec<Call>, timeout_ms: u64) -> Vec<Outcome> {
        let unanswered = || Err(Error::new(ErrorKind::Unknown, "no answer in time"));
        let took_ms =
            calls.iter().map(Call::payload_bytes).sum::<usize>() as u64 * 1000 / storm.bytes_a_second;
        self.idle(took_ms.min(timeout_ms));
        if took_ms >= timeout_ms {
            return calls.iter().map(|_| unanswered()).collect();
        }
        let is_string =
            calls.iter().any(|call| written_key(COPY, call).is_some_and(|key| key == books::STRING));
        if self.older.contains(&Side::Target) || !self.stage.rng.once_in(if is_string { 5 } else { 60 }) {
            return self.ask_all(calls);
        }
        let (at_ms, count) = (self.stage.now_ms() + self.stage.rng.range(1500, 3500), calls.len());
        self.late.extend(calls.into_iter().map(|call| (at_ms, call)));
        (0..count).map(|_| unanswered()).collect()
    }
}

/// The action of a call that carries a command.
pub(super) fn action_of(call: &Call) -> Option<Action> {
    let Call::Put { item, value, .. } = call else { return None };
    Command::decode(value.clone()).ok().filter(|_| item.quorum != 0).map(|command| command.action)
}

/// The key of this keyspace that a call may change.
pub(super) fn written_key(keyspace: &str, call: &Call) -> Option<String> {
    let (Call::Put { item, .. } | Call::Delete { item, .. }) = call else { return None };
    let writes = item.keyspace == keyspace && action_of(call).is_none_or(|action| !action.is_read());
    writes.then(|| String::from_utf8_lossy(&item.key).into_owned())
}

impl Clusters for Site {
    fn now(&mut self) -> Now {
        Now { mono: Instant(self.stage.world.now_us - self.frozen_us), wall: WallMs(self.stage.now_ms()) }
    }

    fn is_interrupted(&mut self) -> bool {
        self.is_stopping || self.is_dead()
    }

    fn pause(&mut self, ms: u64) {
        self.idle(ms);
        self.look_at_calm();
    }

    fn table(&mut self, side: Side) -> Result<Table, Error> {
        let table = self.stage.world.table().ok_or_else(|| Error::new(ErrorKind::Failed, "no manager"))?;
        let mut table = Table::clone(table);
        table.level = if self.older.contains(&side) { Level::TEN } else { self.level };
        Ok(table)
    }

    fn call_all(&mut self, _: Side, calls: Vec<Call>, wait: Wait) -> Vec<Outcome> {
        if self.is_dead() {
            return calls.iter().map(|_| Err(Error::new(ErrorKind::Failed, "the process is dead"))).collect();
        }
        let written = |keyspace| Vec::from_iter(calls.iter().filter_map(|call| written_key(keyspace, call)));
        let (keys, records) = (written(COPY), written(RECORDS));
        let writes = !keys.is_empty() || !records.is_empty();
        let sprung = self.spring_before(&calls);
        let timeout_ms =
            if let Wait::Patient { timeout_ms } = wait { timeout_ms } else { self.settings.timeout_ms };
        let outcomes = match self.storm.filter(|_| writes) {
            Some(storm) => self.send_in_storm(storm, calls, timeout_ms.into()),
            None => self.ask_all(calls),
        };
        self.spring_after(sprung);
        // Only these calls change the copy or the mirror's record, so this is the place to check them.
        match records.iter().any(|key| key == COPY) {
            true => self.check_copy(),
            false => self.check_keys(&keys),
        }
        outcomes
    }

    fn tell(&mut self, notice: Notice) {
        if notice == Notice::TurnEnds {
            [Side::Source, Side::Target]
                .into_iter()
                .for_each(|side| self.watchers.end(side, &mut self.stage.world));
        }
        self.has_caught_up |= notice == Notice::CaughtUp;
    }
}

impl Watching for Site {
    fn random(&mut self) -> u128 {
        self.stage.rng.any().into()
    }

    /// Starts a watch. Until the mirror has caught up, half of the source's watches simulate a gap, which forces a full
    /// copy.
    fn watch(&mut self, side: Side, from: WatchFrom, manner: Manner) -> Result<(), Error> {
        let Stage { world, rng, .. } = &mut self.stage;
        let (keyspace, has_gap) = match side {
            Side::Source => (&self.settings.source, !self.has_caught_up && rng.once_in(2)),
            Side::Target => (&self.settings.copy, false),
        };
        self.watchers.begin(
            side,
            (keyspace, if has_gap { WatchFrom::Present } else { from }, manner),
            world,
            rng,
        );
        Ok(())
    }

    fn next_batch(&mut self, side: Side, wait_ms: u64) -> Result<Heard, Error> {
        if side == Side::Source {
            self.look_at_calm();
            self.spring_at_rest();
        }
        let until_ms = self.stage.now_ms() + wait_ms;
        loop {
            match self.watchers.take(side, &mut self.stage.world, &mut self.stage.rng) {
                Some(batch) => return batch.map(|batch| Heard::Batch { batch, next_asked: self.now() }),
                None if self.stage.now_ms() >= until_ms => return Ok(Heard::Nothing(None)),
                None => self.idle(1),
            }
        }
    }

    fn list_copy(&mut self, begins: bool) -> Result<Option<Vec<Key>>, Error> {
        let (keys, mut found) = (self.books.keys(), Vec::new());
        let gets = keys
            .iter()
            .filter(|_| begins)
            .map(|key| Call::Get { item: Item::new(&self.settings.copy, key.clone()) });
        for (key, outcome) in keys.iter().zip(self.ask_all(gets.collect())) {
            match outcome {
                Ok(Answer::Missing { .. }) => {}
                Err(error) if error.kind != ErrorKind::Usage => return Err(error),
                Ok(_) | Err(_) => found.push(key.clone().into()),
            }
        }
        Ok(begins.then_some(found))
    }
}
