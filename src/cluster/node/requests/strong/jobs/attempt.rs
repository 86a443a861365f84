//! One attempt at a job on several keys of a group. It works on copies of the registers, so it can be abandoned.
//!
//! ```text
//! get each key --some must be waited for--> later, from the start
//!      '--all are there--> the job changes its copies --> they are opened together, in a frame that is held
//! ```
//! A key that was only read is part of the frame too. Otherwise a frame that a later leader adopts could be based on a
//! value that has changed since.

use super::cell::State;
use super::flight::Kind;
use super::job::{Job, Later};
use super::latest::{Miss, Reader, Reads};
use super::leader::{Leader, Needs, wait_for_time};
use crate::env::Env;
use crate::limits::{
    JOB_BYTES_MAX, JOB_READ_BYTES_MAX, LOCK_WAIT_MS_MIN, LOCK_WAIT_ROUNDS, UNWEIGHED_BYTES_MAX,
    WEIGHED_COPIES,
};
use crate::listeners::Asker;
use crate::requests::strong::redis::index::{self, Index, Listing};
use crate::requests::strong::redis::paging::{PageChanges, Source};
use gtstore_engine::{HashedKey, Prefetch};
use gtstore_protocol::limits::{PREFETCHED_KEYS, STRONG_FRAME_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Instant, Key, KeyspaceId, Shard};
use gtstore_values::pages::PageCache;
use gtstore_values::register::{Register, Rules};
use gtstore_values::runs::{KeyAccess, Outside};
use gtstore_values::scripts::Interpreter;
use gtstore_values::single_key::Held;
use smallvec::SmallVec;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

pub struct Attempt<'a> {
    leader: &'a mut Leader,
    reads: &'a mut Reads,
    pub rules: &'a Rules,
    scope: Scope,
    /// Until this time the job waits for a locked or claimed key. Afterwards it treats such a key as unavailable.
    patient_until: Instant,
    /// The bytes of registers that the job may still read.
    room: usize,
    /// Whether a register was left out because it did not fit into `room`.
    pub has_lacked_room: bool,
    later: Option<Later>,
    /// The job's changes to the pages of its collections.
    pub pages: PageChanges,
}

/// What an [`Attempt`] needs to know of its job.
#[derive(Clone, Copy, Debug)]
pub struct Scope {
    /// The shard of the job's own key. All other keys must be in the same group.
    pub home: Shard,
    /// Whether the job may change keys.
    pub writes: bool,
    /// When the job arrived.
    pub started: Instant,
}

impl Scope {
    pub fn of(job: &Job) -> Self {
        Self { home: job.shard, writes: !job.is_read(), started: job.started }
    }

    pub fn keyspace(self) -> KeyspaceId {
        self.home.0
    }
}

/// A key that a job asks for.
#[derive(Clone, Copy)]
pub struct Asked<'k> {
    pub key: &'k Key,
    pub hash: u64,
    /// What the job needs of the key's present state.
    pub access: KeyAccess,
}

/// A key with the job's copy of its register.
pub struct Used<'k> {
    asked: Asked<'k>,
    pub shard: Shard,
    pub register: Register,
    pub is_changed: bool,
}

/// A key that a script has fetched while it ran. This is a [`Used`] that owns its key.
pub struct Reached {
    key: Key,
    shard: Shard,
    register: Register,
    is_changed: bool,
}

impl Reached {
    pub fn take(&mut self) -> Used<'_> {
        let register = std::mem::take(&mut self.register);
        Used { asked: Asked::new(&self.key), shard: self.shard, register, is_changed: self.is_changed }
    }
}

impl<'k> Used<'k> {
    pub fn key(&self) -> &'k Key {
        self.asked.key
    }

    /// About how many bytes the key takes in a frame.
    fn bytes(&self) -> usize {
        self.asked.key.len() + if self.is_changed { self.register.bytes() } else { 0 }
    }
}

impl<'k> Asked<'k> {
    pub fn new(key: &'k Key) -> Self {
        Self { key, hash: HashedKey::new(Shard::default(), key).hash, access: KeyAccess::Write }
    }

    /// Says whether the job replaces the value without reading it.
    pub fn overwritten_if(self, overwrites: bool) -> Self {
        Self { access: if overwrites { KeyAccess::Overwrite } else { KeyAccess::Write }, ..self }
    }

    fn within(self, shard: Shard) -> HashedKey<'k> {
        HashedKey { shard, bytes: self.key, hash: self.hash }
    }
}

impl<'a> Attempt<'a> {
    pub fn new(
        leader: &'a mut Leader,
        scope: Scope,
        reads: &'a mut Reads,
        rules: &'a Rules,
        env: &Env,
    ) -> Self {
        let round_ms = env.traffic.latencies.rounds.ms(env.now());
        let room = env.base.options.budget.per_request(JOB_READ_BYTES_MAX);
        let patience_ms = LOCK_WAIT_MS_MIN.max(LOCK_WAIT_ROUNDS * round_ms);
        Self {
            leader,
            reads,
            rules,
            scope,
            patient_until: scope.started.after_ms(patience_ms),
            room: rules.step.bytes(room.max(rules.redis_bytes_max + VALUE_BYTES_MAX)),
            has_lacked_room: false,
            later: None,
            pages: PageChanges::default(),
        }
    }

    /// Gets the job's own key, whose register keeps the job's receipt.
    pub fn get_own<'k>(&mut self, key: &'k Key, env: &mut Env) -> Result<Used<'k>, Later> {
        let used = self.get(Asked::new(key), self.scope.home, env);
        self.check().and(used.ok_or(Later::Pause))
    }

    /// Gets the internal key that keeps the job's long replies. It is read even if it is larger than a request may read
    /// on this node, because it has the only copy of what the job's commands have removed.
    pub fn get_replies(&mut self, key: &Key, env: &mut Env) -> Result<Register, Later> {
        self.room = usize::MAX;
        Ok(self.get_own(key, env)?.register)
    }

    /// Gets the registers of these keys. An entry is `None` if its key is in another group or a refused shard, stays
    /// locked or claimed, or is too large. All keys are tried before the job waits, so that their waits overlap.
    #[inline]
    pub fn get_all<'k>(
        &mut self,
        keys: impl ExactSizeIterator<Item = Asked<'k>>,
        env: &mut Env,
    ) -> Result<Vec<Option<Used<'k>>>, Later> {
        self.get_until(keys, usize::MAX, env)
    }

    /// Like [`get_all`](Self::get_all), but stops as soon as the job has read at least `bytes` bytes of registers. The
    /// result may then have fewer entries than `keys`.
    pub fn get_until<'k>(
        &mut self,
        mut keys: impl ExactSizeIterator<Item = Asked<'k>>,
        bytes: usize,
        env: &mut Env,
    ) -> Result<Vec<Option<Used<'k>>>, Later> {
        let (keyspace, mut all) = (self.scope.keyspace(), Vec::with_capacity(keys.len()));
        let table = env.table().cloned().ok_or(Later::Never)?;
        if table.copies_of(keyspace).now == 0 {
            return Err(Later::Never);
        }
        let (may_refuse, mut placed) = (env.refuses_any(keyspace), SmallVec::<_, PREFETCHED_KEYS>::new());
        while keys.len() > 0 {
            let routes = env.base.view.routes_of(keyspace);
            let group = routes.of(self.scope.home.1).group;
            placed.clear();
            placed.extend(keys.by_ref().take(PREFETCHED_KEYS).map(|asked| {
                let sector = table.sector_of(asked.key);
                (asked, (keyspace, sector), routes.of(sector).group == group)
            }));
            env.replica
                .engine
                .prefetch(placed.iter().map(|&(asked, shard, _)| (asked.within(shard), Prefetch::Value)));
            for &(asked, shard, is_here) in &placed {
                let is_usable = is_here && !(may_refuse && env.refuses(shard));
                all.push(if is_usable { self.get(asked, shard, env) } else { None });
                if self.reads.bytes >= bytes {
                    return self.check().map(|()| all);
                }
            }
        }
        self.check().map(|()| all)
    }

    /// Runs Redis commands on the keys that the attempt has got, and keeps their changes to pages.
    #[inline]
    pub fn with_pages<T>(
        &mut self,
        env: &mut Env,
        run: impl FnOnce(&PageCache<'_>) -> T,
    ) -> Result<T, Later> {
        let result;
        (result, self.pages) = self.leader.with_pages(
            self.scope.keyspace(),
            self.scope.writes,
            self.reads,
            self.rules,
            env,
            run,
        )?;
        Ok(result)
    }

    /// Runs Redis commands that may use further keys. These keys are added to `reached`, in the order of first use.
    /// The receivers of their messages are counted by questions from the number `since` on.
    pub fn with_any_key<T>(
        &mut self,
        reached: &mut Vec<Reached>,
        listing: &Listing,
        since: u64,
        env: &mut Env,
        run: impl FnOnce(&PageCache<'_>, Outside<'_>) -> T,
    ) -> Result<T, Later> {
        let Self { rules, scope, patient_until, .. } = *self;
        let (room, has_lacked_room, reached) =
            (Cell::new(self.room), Cell::new(false), RefCell::new(reached));
        let (level, budget) = (env.base.view.level(), env.base.options.budget);
        if !self.leader.scripts.suits(level) || self.leader.scripts.budget() != budget {
            self.leader.scripts =
                Rc::new(Interpreter::new(env.base.options.script_clock, level).within(budget));
        }
        let scripts = env.base.options.runs_scripts.then(|| Rc::clone(&self.leader.scripts));
        let table = env.table().cloned();
        let keyspace = table.as_ref().and_then(|table| table.keyspaces.get(&scope.keyspace()));
        let write_quorum = keyspace.map_or(1, |keyspace| keyspace.settings.w);
        let has_index = index::is_offered(scope.keyspace(), env);
        let fetch = |source: &mut Source<'_>, key: &Key| {
            let mut attempt = Attempt {
                leader: source.leader,
                reads: source.reads,
                rules,
                scope,
                patient_until,
                room: room.get(),
                has_lacked_room: false,
                later: None,
                pages: PageChanges::default(),
            };
            let got = attempt.get_all(std::iter::once(Asked::new(key)), source.env);
            room.set(attempt.room);
            has_lacked_room.update(|it| it || attempt.has_lacked_room);
            match got {
                Ok(mut got) => got.pop().flatten().map(|Used { shard, register, is_changed, .. }| {
                    let held = register.held();
                    reached.borrow_mut().push(Reached { key: key.clone(), shard, register, is_changed });
                    held
                }),
                // Let the commands go on as if the key were absent. The attempt is discarded anyway, and this way it
                // finds all keys that it must wait for.
                Err(later) => {
                    source.later.get_or_insert(later);
                    Some(Held { stored: None, version: 0 })
                }
            }
        };
        let result;
        (result, self.pages) = self.leader.with_source(
            scope.keyspace(),
            scope.writes,
            self.reads,
            rules,
            env,
            |page_cache, source| {
                let index = Index { listing, source, rules };
                run(
                    page_cache,
                    Outside {
                        fetch: &|key| fetch(&mut source.0.borrow_mut(), key),
                        index: has_index.then_some(&index),
                        scripts: scripts.as_deref(),
                        receivers: &|message| {
                            let source = &mut *source.0.borrow_mut();
                            source.env.base.receivers(message, since, Asker::Leader).unwrap_or_else(|| {
                                source.later.get_or_insert(Later::Pause);
                                1
                            })
                        },
                        write_quorum,
                        keyspace: keyspace.map_or("", |keyspace| &keyspace.name),
                    },
                )
            },
        )?;
        self.has_lacked_room |= has_lacked_room.get();
        Ok(result)
    }

    pub fn delete_pages(&mut self, pages: &[Key], env: &Env) -> Result<(), Later> {
        self.pages = self.leader.stage_pages(
            self.scope.keyspace(),
            pages.iter().map(|key| (key.clone(), None)),
            env,
        )?;
        Ok(())
    }

    /// Adds to the job's changes the internal key that keeps its long replies for a retry.
    pub fn keep_replies(&mut self, key: Key, register: Register, env: &Env) -> Result<(), Later> {
        self.leader.stage_replies(self.scope.home, key, register, &mut self.pages, env)
    }

    /// Whether the changes fit a frame.
    pub fn fits<'k: 'u, 'u>(&self, used: impl Iterator<Item = &'u Used<'k>>) -> bool {
        used.map(Used::bytes).sum::<usize>() + self.pages.bytes
            <= self.rules.step.bytes_with_value(JOB_BYTES_MAX)
    }

    /// Checks that the disk and the memory have space for the changes, and for the replies that are kept with them.
    #[inline]
    pub fn check_disk<'k: 'u, 'u>(
        &self,
        used: impl Iterator<Item = &'u Used<'k>>,
        env: &Env,
    ) -> Result<(), Later> {
        // Most nodes have space for any frame, which saves adding up the keys.
        if self
            .leader
            .check_disk(STRONG_FRAME_BYTES_MAX, env)
            .and(check_memory(STRONG_FRAME_BYTES_MAX, self.rules))
            .is_ok()
        {
            return Ok(());
        }
        let bytes = used.map(Used::bytes).sum::<usize>() + self.pages.bytes_with_replies();
        check_memory(bytes, self.rules).and_then(|()| self.leader.check_disk(bytes, env))
    }

    /// Whether the attempt has changed nothing, and has seen only states that a majority has accepted. A write sees
    /// undecided states only in the draft that it would join.
    #[inline]
    pub fn is_like_read<'k: 'u, 'u>(&self, mut used: impl Iterator<Item = &'u Used<'k>>, env: &Env) -> bool {
        !used.any(|used| used.is_changed)
            && self.pages.is_empty()
            && self.pages.events.is_empty()
            && (self.leader.flights.find_draft(Kind::Hold, self.scope.home, env).is_none()
                || env.is_planted(Mutant::UnchangedOverDraft))
    }

    /// Ends an attempt that has changed nothing. A majority must still confirm its reads.
    pub fn confirm<'k: 'u, 'u>(self, used: impl Iterator<Item = &'u Used<'k>>) -> Needs {
        Needs::Confirmation(used.map(|used| used.shard.1).chain([self.scope.home.1]).collect())
    }

    /// Ends an attempt at a write that [is like a read](Self::is_like_read), and needs no receipt. An `Accept` that
    /// only names the job's own key confirms the terms. Unlike a `Confirm`, it is refused if this node has missed a
    /// seal.
    pub fn commit_nothing<'k: 'u, 'u>(
        self,
        own: Used<'_>,
        used: impl Iterator<Item = &'u Used<'k>>,
        env: &Env,
    ) -> Needs {
        if env.is_planted(Mutant::UnchangedAsRead) {
            return self.confirm(used);
        }
        let flight = self.leader.flights.draft(Kind::Accept, self.scope.home, env);
        self.leader.flights[flight].sectors.extend(used.map(|used| used.shard.1));
        let cell = self.leader.cells.of(own.asked.within(own.shard), own.asked.key);
        self.leader.open(cell, flight, own.register, false);
        Needs::Flight(flight)
    }

    /// Ends an attempt at a retry, which is answered with the result stored in the job's own key. If that result is not
    /// proposed yet, the answer waits until its proposal is decided.
    pub fn recall(self, own: &Used<'_>) -> Needs {
        let cells = &self.leader.cells;
        match cells.find(own.asked.within(own.shard)).map(|id| &cells[id].state) {
            Some(State::Open(open)) => Needs::Flight(open.flight),
            Some(_) | None => Needs::Confirmation(SmallVec::inline([self.scope.home.1])),
        }
    }

    /// Ends an attempt that has changed keys, by adding them and the keys that it has read to the next atomic multi-key
    /// proposal.
    pub fn commit<'k>(self, used: impl Iterator<Item = Used<'k>>, env: &Env) -> Needs {
        self.commit_as(Kind::Hold, used, env)
    }

    /// Like [`commit`](Self::commit), for changes that need not be chosen together. They join a held frame only if they
    /// have pages, or may build on keys that are in one.
    pub fn commit_each<'k>(self, used: impl Iterator<Item = Used<'k>>, env: &Env) -> Needs {
        let has_frame = self.leader.flights.find_draft(Kind::Hold, self.scope.home, env).is_some();
        let kind = if has_frame || !self.pages.is_empty() { Kind::Hold } else { Kind::Accept };
        self.commit_as(kind, used, env)
    }

    fn commit_as<'k>(self, kind: Kind, used: impl Iterator<Item = Used<'k>>, env: &Env) -> Needs {
        let flight = self.leader.flights.draft(kind, self.scope.home, env);
        let is_needed = |used: &Used<'_>| {
            used.asked.access != KeyAccess::Overwrite && !env.is_planted(Mutant::FrameWithoutReads)
        };
        for Used { asked, shard, register, is_changed } in
            used.filter(|used| used.is_changed || is_needed(used))
        {
            let cell = self.leader.cells.of(asked.within(shard), asked.key);
            self.leader.open(cell, flight, register, is_changed);
        }
        self.leader.open_pages(self.pages, flight, self.rules, env);
        Needs::Flight(flight)
    }

    /// Fails with what the job must wait for, if anything. Disk reads that have begun come first, or their values would
    /// be lost.
    fn check(&mut self) -> Result<(), Later> {
        let later = self.later.take();
        if self.reads.wanted.is_empty() { later.map_or(Ok(()), Err) } else { Err(Later::Disk) }
    }

    #[inline]
    fn get<'k>(&mut self, asked: Asked<'k>, shard: Shard, env: &mut Env) -> Option<Used<'k>> {
        match self.try_get(asked, shard, env) {
            Ok(used) => used,
            Err(Later::Never) => None,
            Err(later) => {
                self.later.get_or_insert(later);
                None
            }
        }
    }

    #[inline]
    fn try_get<'k>(
        &mut self,
        asked: Asked<'k>,
        shard: Shard,
        env: &mut Env,
    ) -> Result<Option<Used<'k>>, Later> {
        let (leader, rules, key) = (&mut *self.leader, self.rules, asked.within(shard));
        let (term, cell) = (leader.stand(shard, env)?, leader.cells.find(key));
        if self.scope.writes && leader.claims.holder((shard.0, key.hash), env.now()).is_some() {
            return if env.now() < self.patient_until { Err(Later::Pause) } else { Ok(None) };
        }
        // A read uses the key's state in the engine, so a majority must have accepted that. A write may also build on a
        // state that is not proposed yet.
        let open = match cell.map(|id| (id, &leader.cells[id].state)) {
            Some((_, State::Idle)) | None => None,
            Some((_, State::Open(_) | State::Flying { is_held: true })) if !self.scope.writes => None,
            Some((_, State::Open(open)))
                if leader.flights.find_draft(Kind::Hold, shard, env) == Some(open.flight)
                    && open.is_basis(env) =>
            {
                Some(open.register.clone())
            }
            Some((id, _)) => return Err(Later::Cell(id)),
        };
        let access = asked.access;
        let reader =
            Reader { reads: self.reads, room: &mut self.room, arena: &mut leader.arena, rules, access };
        let read = || reader.read(key, term, |_| access == KeyAccess::Overwrite, env);
        let mut register = match open.map_or_else(read, Ok) {
            Ok(register) => register,
            Err(Miss::OnDisk) => return Err(Later::Disk),
            Err(Miss::TooLarge) => {
                self.has_lacked_room = true;
                return Ok(None);
            }
            Err(miss) => return Err(Later::Cell(leader.take_over(key, asked.key, term, miss, env))),
        };
        if let Some(lock) = register.lock() {
            if lock.run.prepares || env.now() >= self.patient_until {
                return Ok(None);
            }
            let id = leader.cells.of(key, asked.key);
            return Err(Later::UnlockOrTimeout(leader.cells.drop_if_unused(id), self.patient_until));
        }
        if !rules.has_time() && register.needs_time() {
            return Err(wait_for_time());
        }
        let is_changed = register.age(rules);
        if is_changed && !self.scope.writes {
            // The value has expired. A majority must accept its deletion before a read reports the key as absent.
            let id = leader.cells.of(key, asked.key);
            if leader.cells[id].is_idle() {
                let flight = leader.flights.draft(Kind::Accept, shard, env);
                leader.open(id, flight, register, true);
            }
            return Err(Later::Cell(id));
        }
        Ok(Some(Used { asked, shard, register, is_changed }))
    }
}

/// Checks that the node has the memory for very large changes. The size of a long step allows for that already.
#[inline]
pub fn check_memory(bytes: usize, rules: &Rules) -> Result<(), Later> {
    let is_exempt = bytes <= rules.step.bytes(UNWEIGHED_BYTES_MAX);
    if is_exempt || bytes * WEIGHED_COPIES <= rules.step.memory_bytes() {
        Ok(())
    } else {
        Err(Later::OutOfMemory)
    }
}
