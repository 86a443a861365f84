//! Runs a transaction whose keys are of one group: without locks, in one frame with its verdict.
//!
//! If a key stays locked or is elsewhere, nothing is changed, and the coordinator goes on with locks.

use super::attempt::{Asked, Attempt, Used};
use super::job::{Job, Later, Work};
use super::leader::{Boarded, Leader, Needs, wait_for_time};
use crate::node::env::Env;
use crate::register::{Rules, choose, results};
use crate::values::batch::Paging;
use crate::values::pages::Book;
use gtstore_protocol::wire::client::TransactionReply;
use gtstore_protocol::wire::peer::{PartOp, Plan, Run, Step, StepReply, Trial, Verdict};
use std::sync::Arc;

impl Leader {
    pub(super) fn run_whole(&mut self, job: &mut Job, rules: &Rules, env: &mut Env) -> Boarded {
        let terms @ (_, writes, _) = Attempt::terms_of(job);
        let ((_, record), Work::Step(call), reads) = job.split() else { return Err(Later::Never) };
        let Step::Whole { run, ref plan } = call.step else { return Err(Later::Never) };
        let mut attempt = Attempt::new(self, terms, reads, rules, env);
        let mut record = writes.then(|| attempt.get_own(record, env)).transpose()?;
        if let Some(record) = &record
            && let Some(reply) = record.register.bar(run, rules)
        {
            let needs = attempt.recall(record);
            call.keep(reply, false);
            return Ok(needs);
        }
        if call.is_too_late(env.now()) {
            call.keep(StepReply::Busy, false);
            return Ok(Needs::Nothing);
        }
        if !rules.has_time() && plan.ops().any(PartOp::sets_lifetime) {
            return Err(wait_for_time());
        }
        let keys = attempt.get_all(plan.keys.iter().map(|address| Asked::new(&address.key)), env)?;
        let keys = keys.into_iter().collect::<Option<Vec<_>>>();
        let ran = attempt.with_pages(env, |book| keys.map(|keys| apply((run, plan), keys, rules, book)))?;
        let Some((verdict, keys)) = ran.filter(|(_, keys)| attempt.fits(keys.iter())) else {
            call.keep(StepReply::Busy, false);
            return Ok(Needs::Nothing);
        };
        keys.iter().for_each(|used| env.note_use(used.shard, used.key()));
        let needs = match record.take() {
            Some(mut record) => {
                record.register.conclude(Arc::clone(&verdict), rules);
                record.is_changed = true;
                attempt.commit(std::iter::once(record).chain(keys), env)
            }
            None => attempt.confirm(keys.into_iter()),
        };
        call.keep(StepReply::Decided(verdict), writes);
        Ok(needs)
    }
}

/// Applies the branch that the comparisons choose. A rejected transaction leaves the keys as they were.
fn apply<'k>(
    (run, plan): (Run, &Plan),
    mut keys: Vec<Used<'k>>,
    rules: &Rules,
    book: &Book<'_>,
) -> (Arc<Verdict>, Vec<Used<'k>>) {
    let mut trials: Vec<Trial> =
        keys.iter().zip(&plan.parts).map(|(it, part)| it.register.test(part, rules)).collect();
    let (chosen, mut after) = (choose(trials.iter()), Vec::with_capacity(keys.len()));
    for ((used, part), trial) in keys.iter().zip(&plan.parts).zip(&mut trials) {
        let mut register = used.register.clone();
        let paging = Some(Paging { key: used.key(), book });
        after.push(register.commit((part, trial), chosen, rules, paging).then_some(register));
    }
    let (reply, commit) = match results(plan, run.transaction, &trials.iter().collect::<Vec<_>>()) {
        Ok((results, commit)) => {
            for (used, register) in
                keys.iter_mut().zip(after).filter_map(|(used, after)| Some((used, after?)))
            {
                (used.register, used.is_changed) = (register, true);
            }
            let commit = (results.version != 0).then_some(commit);
            (TransactionReply::Applied(results), commit)
        }
        Err(rejection) => {
            book.start_over();
            (rejection, None)
        }
    };
    (Arc::new(Verdict { run, commit, keys: Vec::new(), reply: reply.encoded(), prepared: None }), keys)
}
