//! One try of a job on several keys of a group. It works on copies of their registers, so it can be dropped.
//!
//! ```text
//! get each key --some must be waited for--> later, from the start
//!      '--all are there--> the job changes its copies --> they are opened together, in a frame that is held
//! ```
//! A key that was only read is part of the frame too, or a frame that is adopted late could rest on an old value.

use super::cell::State;
use super::flight::Kind;
use super::job::{Job, Later};
use super::latest::{self, Miss, Reads};
use super::leader::{Leader, Needs, wait_for_time};
use super::paging::{PageChanges, Source};
use crate::limits::{JOB_BYTES_MAX, JOB_PATIENCE, JOB_READ_BYTES_MAX};
use crate::node::env::Env;
use crate::register::{Register, Rules};
use crate::values::batch::Held;
use crate::values::pages::Book;
use crate::values::runs::Outside;
use gtstore_engine::{HashedKey, Prefetch};
use gtstore_protocol::limits::PREFETCHED_KEYS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Instant, Key, Shard};
use smallvec::{SmallVec, smallvec};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

pub(super) struct Attempt<'a> {
    leader: &'a mut Leader,
    reads: &'a mut Reads,
    rules: &'a Rules,
    /// The shard of the job's own key, whose group all others must have.
    home: Shard,
    writes: bool,
    /// Until then it waits for a lock or a claim. Afterwards it does without that key.
    patient_until: Instant,
    /// The bytes of registers that it may still read.
    room: usize,
    later: Option<Later>,
    /// What it has done to the pages of its keys.
    pub(super) pages: PageChanges,
}

/// A key that a job asks for.
#[derive(Clone, Copy)]
pub(super) struct Asked<'k> {
    pub(super) key: &'k Key,
    pub(super) hash: u64,
    /// The job needs nothing of its present value.
    pub(super) overwrites: bool,
}

/// A key with the job's copy of its register.
pub(super) struct Used<'k> {
    asked: Asked<'k>,
    pub(super) shard: Shard,
    pub(super) register: Register,
    pub(super) is_changed: bool,
}

/// A key that a job has got while its commands ran, with what a [`Used`] has.
pub(super) struct Reached {
    key: Key,
    shard: Shard,
    register: Register,
    is_changed: bool,
}

impl Reached {
    pub(super) fn take(&mut self) -> Used<'_> {
        let register = std::mem::take(&mut self.register);
        Used { asked: Asked::new(&self.key), shard: self.shard, register, is_changed: self.is_changed }
    }
}

impl<'k> Used<'k> {
    pub(super) fn key(&self) -> &'k Key {
        self.asked.key
    }
}

impl<'k> Asked<'k> {
    pub(super) fn new(key: &'k Key) -> Self {
        Self { key, hash: HashedKey::new(Shard::default(), key).hash, overwrites: false }
    }

    fn within(self, shard: Shard) -> HashedKey<'k> {
        HashedKey { shard, bytes: self.key, hash: self.hash }
    }
}

impl<'a> Attempt<'a> {
    pub(super) fn new(
        leader: &'a mut Leader,
        (home, writes, started): (Shard, bool, Instant),
        reads: &'a mut Reads,
        rules: &'a Rules,
        env: &Env,
    ) -> Self {
        let patience_ms = JOB_PATIENCE.0.max(JOB_PATIENCE.1 * env.traffic.latencies.rounds.ms(env.now()));
        let patient_until = started.after_ms(patience_ms);
        let (room, later, pages) = (JOB_READ_BYTES_MAX, None, PageChanges::default());
        Self { leader, reads, rules, home, writes, patient_until, room, later, pages }
    }

    /// What [`new`](Self::new) needs to know of a job.
    pub(super) fn terms_of(job: &Job) -> (Shard, bool, Instant) {
        (job.shard, !job.is_read(), job.started)
    }

    /// Gets the job's own key, which has its receipt.
    pub(super) fn get_own<'k>(&mut self, key: &'k Key, env: &mut Env) -> Result<Used<'k>, Later> {
        let used = self.get(Asked::new(key), self.home, env);
        self.check().and(used.ok_or(Later::Pause))
    }

    /// Gets keys. One is missing if it is of another group, stays locked or claimed, or is too large. All are tried,
    /// so that their waits overlap.
    pub(super) fn get_all<'k>(
        &mut self,
        mut keys: impl ExactSizeIterator<Item = Asked<'k>>,
        env: &mut Env,
    ) -> Result<Vec<Option<Used<'k>>>, Later> {
        let (keyspace, mut all) = (self.home.0, Vec::with_capacity(keys.len()));
        let table = env.table().cloned().ok_or(Later::Never)?;
        let copies = Some(table.copies_of(keyspace)).filter(|copies| copies.now > 0).ok_or(Later::Never)?;
        let group = env.base.view.route(self.home.1, copies).group;
        while keys.len() > 0 {
            let placed = keys
                .by_ref()
                .take(PREFETCHED_KEYS)
                .map(|asked| (asked, (keyspace, table.sector_of(asked.key))));
            let placed: SmallVec<[_; PREFETCHED_KEYS]> = placed.collect();
            env.replica
                .engine
                .prefetch(placed.iter().map(|&(asked, shard)| (asked.within(shard), Prefetch::Value)));
            for &(asked, shard) in &placed {
                let is_here = env.base.view.route(shard.1, copies).group == group;
                all.push(if is_here { self.get(asked, shard, env) } else { None });
            }
        }
        self.check().map(|()| all)
    }

    /// Runs Redis commands on keys that it has got.
    #[inline]
    pub(super) fn with_pages<T>(
        &mut self,
        env: &mut Env,
        run: impl FnOnce(&Book<'_>) -> T,
    ) -> Result<T, Later> {
        let result;
        (result, self.pages) =
            self.leader.with_pages((self.home.0, self.writes, self.reads), self.rules, env, run)?;
        Ok(result)
    }

    /// Runs Redis commands that may use further keys. Those are added to `reached`, in the order of their first use.
    pub(super) fn with_any_key<T>(
        &mut self,
        reached: &mut Vec<Reached>,
        env: &mut Env,
        run: impl FnOnce(&Book<'_>, Outside<'_>) -> T,
    ) -> Result<T, Later> {
        let Self { rules, home, writes, patient_until, .. } = *self;
        let (room, reached) = (Cell::new(self.room), RefCell::new(reached));
        self.leader.scripts.watch(env.base.options.script_clock);
        let scripts = env.base.options.runs_scripts.then(|| Rc::clone(&self.leader.scripts));
        let fetch = |source: &mut Source<'_>, key: &Key| {
            let (leader, reads, pages) = (&mut *source.leader, &mut *source.reads, PageChanges::default());
            let mut attempt = Attempt {
                leader,
                reads,
                rules,
                home,
                writes,
                patient_until,
                room: room.get(),
                later: None,
                pages,
            };
            let got = attempt.get_all(std::iter::once(Asked::new(key)), source.env);
            room.set(attempt.room);
            match got {
                Ok(mut got) => got.pop().flatten().map(|Used { shard, register, is_changed, .. }| {
                    let held = register.held();
                    reached.borrow_mut().push(Reached { key: key.clone(), shard, register, is_changed });
                    held
                }),
                // The commands go on, so that one attempt waits for many keys.
                Err(later) => {
                    source.later.get_or_insert(later);
                    Some(Held { stored: None, version: 0 })
                }
            }
        };
        let result;
        (result, self.pages) =
            self.leader.with_source((home.0, writes, self.reads), rules, env, |book, source| {
                run(
                    book,
                    Outside {
                        fetch: &|key| fetch(&mut source.borrow_mut(), key),
                        scripts: scripts.as_deref(),
                    },
                )
            })?;
        Ok(result)
    }

    pub(super) fn delete_pages(&mut self, pages: &[Key], env: &Env) -> Result<(), Later> {
        self.pages =
            self.leader.claim_pages(self.home.0, pages.iter().map(|key| (key.clone(), None)), env)?;
        Ok(())
    }

    /// Whether the changes fit a frame.
    pub(super) fn fits<'k: 'u, 'u>(&self, used: impl Iterator<Item = &'u Used<'k>>) -> bool {
        let bytes =
            |used: &Used<'_>| used.asked.key.len() + if used.is_changed { used.register.bytes() } else { 0 };
        used.map(bytes).sum::<usize>() + self.pages.bytes <= JOB_BYTES_MAX
    }

    /// Ends a job that has changed nothing: its reads are confirmed.
    pub(super) fn confirm<'k>(self, used: impl Iterator<Item = Used<'k>>) -> Needs {
        Needs::Confirmation(used.map(|used| used.shard.1).chain([self.home.1]).collect())
    }

    /// Ends a job that is answered from its own key. What it has found there may be in a draft.
    pub(super) fn recall(self, own: &Used<'_>) -> Needs {
        let cells = &self.leader.cells;
        match cells.find(own.asked.within(own.shard)).map(|id| &cells[id].state) {
            Some(State::Open(open)) => Needs::Flight(open.flight),
            Some(_) | None => Needs::Confirmation(smallvec![self.home.1]),
        }
    }

    /// Ends a job that has changed its own key, and maybe others.
    pub(super) fn commit<'k>(self, used: impl Iterator<Item = Used<'k>>, env: &Env) -> Needs {
        let flight = self.leader.flights.draft(Kind::Hold, self.home, env);
        let is_needed =
            |used: &Used<'_>| !used.asked.overwrites && !env.is_planted(Mutant::FrameWithoutReads);
        for Used { asked, shard, register, is_changed } in
            used.filter(|used| used.is_changed || is_needed(used))
        {
            let cell = self.leader.cells.of(asked.within(shard), asked.key);
            self.leader.open(cell, flight, register, is_changed);
        }
        self.leader.open_pages(self.pages, flight, self.rules, env);
        Needs::Flight(flight)
    }

    /// Reads that have been begun are waited for in any case, or their values would be lost.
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
        if self.writes && leader.claims.holder((shard.0, key.hash), env.now()).is_some() {
            return if env.now() < self.patient_until { Err(Later::Pause) } else { Ok(None) };
        }
        // A read sees what is in the engine, and that must be chosen.
        let open = match cell.map(|id| (id, &leader.cells[id].state)) {
            Some((_, State::Idle)) | None => None,
            Some((_, State::Open(_) | State::Flying { is_held: true })) if !self.writes => None,
            Some((_, State::Open(open)))
                if leader.flights.find_draft(Kind::Hold, shard, env) == Some(open.flight) =>
            {
                Some(open.register.clone())
            }
            Some((id, _)) => return Err(Later::Cell(id)),
        };
        let reads = (&mut *self.reads, &mut self.room);
        let read = || latest::read((key, term), |_| asked.overwrites, reads, &mut leader.copies, rules, env);
        let mut register = match open.map_or_else(read, Ok) {
            Ok(register) => register,
            Err(Miss::OnDisk) => return Err(Later::Disk),
            Err(Miss::TooLarge) => return Ok(None),
            Err(miss) => return Err(Later::Cell(leader.take_over((key, asked.key), (term, miss), env))),
        };
        if let Some(lock) = register.lock() {
            if lock.run.prepares || env.now() >= self.patient_until {
                return Ok(None);
            }
            let id = leader.cells.of(key, asked.key);
            return Err(Later::Patience(leader.cells.doubt(id), self.patient_until));
        }
        if !rules.has_time() && register.needs_time() {
            return Err(wait_for_time());
        }
        let is_changed = register.age(rules);
        if is_changed && !self.writes {
            // Its end must be accepted before anybody is told.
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
