//! Runs a job on one key.
//!
//! ```text
//! the shard's term --> the key's register, open or from the engine --> run --changed--> Accept  --> answer
//!                                                                       '----not-----> Confirm --> answer
//! ```
//! A job that meets a transaction's lock stays without an outcome ([`step`](super::step)).

use super::cell::State;
use super::flight::Kind;
use super::job::{Job, Later, Work};
use super::latest::{self, Miss};
use super::leader::{Boarded, Leader, Needs, wait_for_time};
use super::paging::PageChanges;
use crate::limits::CALLS_PER_PROPOSAL;
use crate::node::env::Env;
use crate::register::{Holder, Register, Rules};
use crate::values::batch::Paging;
use gtstore_protocol::types::Term;
use smallvec::smallvec;

impl Leader {
    #[inline]
    pub(super) fn run_on_key(&mut self, job: &mut Job, term: Term, rules: &Rules, env: &mut Env) -> Boarded {
        let (is_read, arrival, shard) = (job.is_read(), job.id.arrival, job.shard);
        let (key, work, reads) = job.split();
        let cell = self.cells.find(key.0);
        // A read need not wait for a held frame, because nobody has been answered from that.
        let (joined, held) = match cell.map(|id| (id, &mut self.cells[id].state)) {
            Some((id, State::Open(open)))
                if open.jobs <= CALLS_PER_PROPOSAL && self.flights[open.flight].has_room() =>
            {
                (Some((id, open.flight, std::mem::take(&mut open.register))), None)
            }
            Some((id, State::Flying { is_held: true })) if is_read => (None, Some(id)),
            Some((id, State::Open(_) | State::Loading(_) | State::Flying { .. })) => {
                return Err(Later::Cell(id));
            }
            Some((_, State::Idle)) | None => (None, None),
        };
        let (joined, mut register) = match joined {
            Some((id, flight, register)) => (Some((id, flight)), register),
            None => {
                let is_enough =
                    |blank: &Register| matches!(work, Work::Call(call) if call.overwrites(blank, rules));
                match latest::read(
                    (key.0, term),
                    is_enough,
                    (reads, &mut { usize::MAX }),
                    &mut self.copies,
                    rules,
                    env,
                ) {
                    Ok(register) => (None, register),
                    Err(Miss::OnDisk) => return Err(Later::Disk),
                    Err(miss) => return Err(Later::Cell(self.take_over(key, (term, miss), env))),
                }
            }
        };
        let watch = cell.and_then(|id| self.cells[id].watch.as_deref());
        let holder = watch.map_or(Holder::Unknown, |watch| watch.holder(&register, arrival, rules));
        let (was_locked, lacks_time) =
            (register.lock().is_some(), !rules.has_time() && (register.needs_time() || work.sets_lifetime()));
        let ((has_run, is_changed), pages) = if lacks_time {
            Default::default()
        } else if work.may_use_pages(&register) || (!is_read && env.base.classes.is_on()) {
            let (before, may_be_applied) =
                (joined.map(|(id, _)| (id, register.clone())), work.may_be_applied());
            let ran = self.with_pages((shard.0, !is_read || joined.is_some(), reads), rules, env, |book| {
                run(work, &mut register, holder, rules, Some(Paging { key: key.1, book }))
            });
            // Pages need a held frame, so a head that is in another draft waits for that.
            let holding = self.flights.find_draft(Kind::Hold, shard, env);
            let ran = ran.and_then(|(ran, pages)| match joined {
                Some((id, flight)) if !pages.is_empty() && holding != Some(flight) => Err(Later::Cell(id)),
                Some(_) | None => Ok((ran, pages)),
            });
            ran.inspect_err(|_| {
                work.take_back(may_be_applied);
                if let Some((id, register)) = before
                    && let State::Open(open) = &mut self.cells[id].state
                {
                    open.register = register;
                }
            })?
        } else {
            (run(work, &mut register, holder, rules, None), PageChanges::default())
        };
        let is_freed = was_locked && register.lock().is_none();
        let (id, flight) = match (joined, held) {
            (Some(joined), _) => joined,
            (None, _) if lacks_time => return Err(wait_for_time()),
            (None, _) if has_run && !is_changed => return Ok(Needs::Confirmation(smallvec![shard.1])),
            (None, Some(id)) => return Err(Later::Cell(id)),
            (None, None) => {
                let id = self.cells.of(key.0, key.1);
                if let Some(lock) = register.lock().filter(|_| !is_changed) {
                    return Err(Later::Unlock(id, Box::new(lock.clone())));
                }
                (id, self.flights.draft(if pages.is_empty() { Kind::Accept } else { Kind::Hold }, shard, env))
            }
        };
        self.open(id, flight, register, is_changed);
        self.open_pages(pages, flight, rules, env);
        if is_freed {
            self.cells.wake(id);
        }
        if has_run { Ok(Needs::Flight(flight)) } else { Err(Later::Cell(id)) }
    }
}

/// Returns whether the work has run, and whether the register has changed.
#[inline]
fn run(
    work: &mut Work,
    register: &mut Register,
    holder: Holder,
    rules: &Rules,
    paging: Option<Paging<'_>>,
) -> (bool, bool) {
    let has_aged = register.age(rules);
    let ran = match work {
        Work::Call(call) => call.run(register, holder, rules, paging),
        Work::Step(step) => step.run(register, holder, rules, paging),
        Work::Rewrite(_) | Work::Reclaim(..) => Some(true),
    };
    (ran.is_some(), has_aged || ran == Some(true))
}
