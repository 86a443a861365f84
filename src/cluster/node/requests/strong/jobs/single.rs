//! Runs a job on one key.
//!
//! ```text
//! the shard's term --> the key's register, open or from the engine --> run --changed--> Accept  --> answer
//!                                                                       '----not-----> Confirm --> answer
//! ```
//! A job that meets a transaction's lock stays without an outcome ([`step`](super::step)).

use super::attempt::Scope;
use super::cell::State;
use super::flight::Kind;
use super::ids::{CellId, FlightId};
use super::job::{Job, JobParts, Later, Work};
use super::latest::{Miss, Reader};
use super::leader::{Leader, Needs, RunResult, wait_for_time};
use super::step::StepCall;
use crate::env::Env;
use crate::limits::CALLS_PER_PROPOSAL;
use crate::requests::strong::redis::paging::PageChanges;
use crate::requests::strong::redis::replies::OnKey;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::Term;
use gtstore_protocol::wire::peer::Step;
use gtstore_values::register::{Holder, Register, Rules};
use gtstore_values::runs::KeyAccess;
use gtstore_values::single_key::Paging;
use smallvec::SmallVec;

/// Where the register on which a job runs has come from.
#[derive(Clone, Copy, Debug)]
enum Basis {
    /// From the engine. Nothing is in flight for the key.
    Engine,
    /// From the engine, although a multi-key proposal with the key is in flight. Only a read gets this far.
    BesideHeldFrame(CellId),
    /// From an unsent proposal, where an earlier job has left it. It is taken out of the key's cell, and must be put
    /// back.
    Draft { cell: CellId, flight: FlightId },
}

/// What running a job has done.
#[derive(Clone, Copy, Debug)]
struct Progress {
    /// False if the job must wait for a transaction's lock.
    has_run: bool,
    /// Whether the register has changed. It can change even if the job has not run, because its value may expire.
    is_changed: bool,
}

impl Leader {
    /// Runs a job on the register of its key, in a shard that this node leads in `term`.
    #[inline]
    pub fn run_on_key(&mut self, job: &mut Job, term: Term, rules: &Rules, env: &mut Env) -> RunResult {
        let cell = self.cells.find(job.hashed_key());
        let basis = self.basis_of(job, cell, env)?;
        let mut register = self.take_register(job, basis, term, rules, env)?;
        if !rules.has_time() && (register.needs_time() || job.work.sets_lifetime()) {
            let Basis::Draft { cell, flight } = basis else { return Err(wait_for_time()) };
            self.open(cell, flight, register, false);
            return Err(Later::Cell(cell));
        }

        let lock_wait = cell.and_then(|id| self.cells[id].lock_wait.as_deref());
        let holder = lock_wait.map_or(Holder::Unknown, |wait| wait.holder(&register, job.id.arrival, rules));
        let was_locked = register.lock().is_some();
        // Writes also take the path for pages while keyspace notifications are on, because only that path collects
        // them.
        let uses_pages = job.work.may_use_pages(&register) || (env.base.classes.is_on() && !job.is_read());
        let (Progress { has_run, is_changed }, pages) = if uses_pages {
            self.run_with_pages(job, &mut register, basis, holder, rules, env)?
        } else {
            (run(&mut job.work, &mut register, holder, rules, None), PageChanges::default())
        };

        let (cell, flight) = match basis {
            Basis::Draft { cell, flight } => (cell, flight),
            Basis::Engine | Basis::BesideHeldFrame(_) if has_run && !is_changed => {
                return Ok(Needs::Confirmation(SmallVec::inline([job.shard.1])));
            }
            Basis::BesideHeldFrame(cell) => return Err(Later::Cell(cell)),
            Basis::Engine => {
                let cell = self.cells.of(job.hashed_key(), &job.key);
                if let Some(lock) = register.lock().filter(|_| !is_changed) {
                    return Err(Later::Unlock(cell, Box::new(lock.clone())));
                }
                let kind = if pages.is_empty() { Kind::Accept } else { Kind::Hold };
                (cell, self.flights.draft(kind, job.shard, env))
            }
        };
        let is_unlocked = was_locked && register.lock().is_none();
        self.open(cell, flight, register, is_changed);
        self.open_pages(pages, flight, rules, env);
        if is_unlocked {
            self.cells.wake(cell);
        }
        if has_run { Ok(Needs::Flight(flight)) } else { Err(Later::Cell(cell)) }
    }

    /// Decides where a job gets its key's state from, given what is in flight for the key. Fails if the job must wait
    /// for that.
    #[inline]
    fn basis_of(&self, job: &Job, cell: Option<CellId>, env: &Env) -> Result<Basis, Later> {
        let Some(cell) = cell else { return Ok(Basis::Engine) };
        // A read need not wait for an undecided multi-key proposal, because nobody has been answered from that yet. A
        // mirror's read does wait: it would get the old content of the proposal's pages, and the mirror would then
        // count those changes as copied.
        let passes_frames =
            || job.is_read() && (!job.work.is_mirrored() || env.is_planted(Mutant::ReadBesideFrame));
        match &self.cells[cell].state {
            State::Idle => Ok(Basis::Engine),
            State::Open(open)
                if open.jobs <= CALLS_PER_PROPOSAL
                    && self.flights[open.flight].has_room()
                    && open.is_basis(env) =>
            {
                Ok(Basis::Draft { cell, flight: open.flight })
            }
            State::Flying { is_held: true } if passes_frames() => Ok(Basis::BesideHeldFrame(cell)),
            State::Open(_) | State::Loading(_) | State::Flying { .. } => Err(Later::Cell(cell)),
        }
    }

    /// Takes the key's state out of an unsent proposal, or reads it from the engine. On a miss it begins a disk read,
    /// or the key's recovery from a majority.
    #[inline]
    fn take_register(
        &mut self,
        job: &mut Job,
        basis: Basis,
        term: Term,
        rules: &Rules,
        env: &mut Env,
    ) -> Result<Register, Later> {
        if let Basis::Draft { cell, .. } = basis
            && let State::Open(open) = &mut self.cells[cell].state
        {
            return Ok(std::mem::take(&mut open.register));
        }
        let JobParts { hashed, key, work, reads } = job.split();
        let is_enough = |blank: &Register| matches!(work, Work::Call(call) if call.overwrites(blank, rules));
        let mut room = usize::MAX;
        let reader =
            Reader { reads, room: &mut room, arena: &mut self.arena, rules, access: KeyAccess::Write };
        match reader.read(hashed, term, is_enough, env) {
            Ok(register) => Ok(register),
            Err(Miss::OnDisk) => Err(Later::Disk),
            Err(miss) => Err(Later::Cell(self.take_over(hashed, key, term, miss, env))),
        }
    }

    /// Runs a job that may use pages or a reply register. If it must wait for one of those, its outcome is discarded,
    /// and a register from a draft is put back as it was.
    #[inline]
    fn run_with_pages(
        &mut self,
        job: &mut Job,
        register: &mut Register,
        basis: Basis,
        holder: Holder,
        rules: &Rules,
        env: &mut Env,
    ) -> Result<(Progress, PageChanges), Later> {
        let before = matches!(basis, Basis::Draft { .. }).then(|| register.clone());
        let may_be_applied = job.work.may_be_applied();
        if job.work.is_mirrored() && !job.is_read() {
            self.leads.of(job.shard, env).dead.waste.note_mirror(env);
        }
        self.try_with_pages(job, register, basis, holder, rules, env).inspect_err(|_| {
            job.work.discard_outcome(may_be_applied);
            if let Basis::Draft { cell, .. } = basis
                && let Some(register) = before
                && let State::Open(open) = &mut self.cells[cell].state
            {
                open.register = register;
            }
        })
    }

    #[inline]
    fn try_with_pages(
        &mut self,
        job: &mut Job,
        register: &mut Register,
        basis: Basis,
        holder: Holder,
        rules: &Rules,
        env: &mut Env,
    ) -> Result<(Progress, PageChanges), Later> {
        let scope = Scope::of(job);
        let JobParts { key, work, reads, .. } = job.split();
        let sees_drafts = scope.writes || matches!(basis, Basis::Draft { .. });
        // A commit must not be refused for memory: the transaction's other keys have changed already.
        let is_commit = matches!(work, Work::Step(StepCall { step: Step::Unlock { .. }, .. }));
        let rules = match is_commit && !env.is_planted(Mutant::MeterCommit) {
            true => &Rules { step: rules.step.within(usize::MAX), ..*rules },
            false => rules,
        };
        let (progress, mut pages) =
            self.with_pages(scope.keyspace(), sees_drafts, reads, rules, env, |page_cache| {
                run(work, register, holder, rules, Some(Paging { key, page_cache }))
            })?;
        if let Work::Call(call) = work {
            self.tend_replies(call, reads, OnKey { scope, key, register }, &mut pages, rules, env)?;
        }
        // A transaction is checked when it takes its locks. Once it is decided, its steps must go through.
        let may_refuse = matches!(work, Work::Call(_) | Work::Step(StepCall { step: Step::Lock { .. }, .. }));
        if may_refuse && progress.is_changed && scope.writes {
            let bytes = register.bytes() + pages.bytes_with_replies();
            super::attempt::check_memory(bytes, rules)?;
            self.check_disk(bytes, env)?;
        }
        // A collection's pages change only in an atomic multi-key proposal. If its key is in another unsent proposal,
        // the job waits for that one to end.
        if let Basis::Draft { cell, flight } = basis
            && !pages.is_empty()
            && self.flights.find_draft(Kind::Hold, scope.home, env) != Some(flight)
        {
            return Err(Later::Cell(cell));
        }
        Ok((progress, pages))
    }
}

/// Expires the register's value if it is due, and then runs the work on the register.
#[inline]
fn run(
    work: &mut Work,
    register: &mut Register,
    holder: Holder,
    rules: &Rules,
    paging: Option<Paging<'_>>,
) -> Progress {
    let has_aged = register.age(rules);
    let has_changed = match work {
        Work::Call(call) => call.run(register, holder, rules, paging),
        Work::Step(step) => step.run(register, holder, rules, paging),
        Work::Rewrite(_) | Work::Reclaim(..) => Some(true),
    };
    Progress { has_run: has_changed.is_some(), is_changed: has_aged || has_changed == Some(true) }
}
