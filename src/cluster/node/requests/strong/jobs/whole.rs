//! Runs a transaction whose keys are of one group: without locks, in one frame with its verdict.
//!
//! If a key stays locked or is elsewhere, nothing is changed, and the coordinator goes on with locks.

use super::attempt::{Asked, Attempt, Scope, Used};
use super::job::{Job, JobParts, Later, Work};
use super::leader::{Leader, Needs, RunResult, wait_for_time};
use crate::env::Env;
use gtstore_protocol::wire::client::TransactionReply;
use gtstore_protocol::wire::peer::{PartOp, Plan, Run, Step, StepReply, Trial, Verdict};
use gtstore_values::pages::PageCache;
use gtstore_values::register::{Rules, choose, results};
use gtstore_values::single_key::Paging;
use std::sync::Arc;

impl Leader {
    pub fn run_whole(&mut self, job: &mut Job, rules: &Rules, env: &mut Env) -> RunResult {
        let scope @ Scope { writes, .. } = Scope::of(job);
        let JobParts { key: record, work: Work::Step(call), reads, .. } = job.split() else {
            return Err(Later::Never);
        };
        let Step::Whole { run, ref plan } = call.step else { return Err(Later::Never) };
        let mut attempt = Attempt::new(self, scope, reads, rules, env);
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
        let mut keys = keys.into_iter().collect::<Option<Vec<_>>>();
        let verdict = attempt.with_pages(env, |page_cache| {
            keys.as_mut().map(|keys| apply(run, plan, keys, rules, page_cache))
        })?;
        let Some((verdict, keys)) = verdict.zip(keys).filter(|(_, keys)| attempt.fits(keys.iter())) else {
            call.keep(StepReply::Busy, false);
            return Ok(Needs::Nothing);
        };
        keys.iter().for_each(|used| env.note_use(used.shard, used.key()));
        let needs = match record.take() {
            Some(mut record) => {
                record.register.conclude(Arc::clone(&verdict), rules);
                record.is_changed = true;
                attempt.check_disk(std::iter::once(&record).chain(&keys), env)?;
                attempt.commit(std::iter::once(record).chain(keys), env)
            }
            None => attempt.confirm(keys.iter()),
        };
        call.keep(StepReply::Decided(verdict), writes);
        Ok(needs)
    }
}

/// Applies the branch that the comparisons choose. A rejected transaction leaves the keys as they were.
fn apply(
    run: Run,
    plan: &Plan,
    keys: &mut [Used<'_>],
    rules: &Rules,
    page_cache: &PageCache<'_>,
) -> Arc<Verdict> {
    let test =
        |it: &Used<'_>, part| it.register.test(part, rules, Some(Paging { key: it.key(), page_cache }));
    let mut trials: Vec<Trial> = keys.iter().zip(&plan.parts).map(|(it, part)| test(it, part)).collect();
    let (chosen, mut after) = (choose(trials.iter()), Vec::with_capacity(keys.len()));
    for ((used, part), trial) in keys.iter().zip(&plan.parts).zip(&mut trials) {
        let mut register = used.register.clone();
        let paging = Some(Paging { key: used.key(), page_cache });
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
            page_cache.start_over();
            (rejection, None)
        }
    };
    Arc::new(Verdict { run, commit, keys: Vec::new(), reply: reply.encoded(), prepared: None })
}
