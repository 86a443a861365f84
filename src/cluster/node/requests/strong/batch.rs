//! Runs a batch of Redis runs ([`values::runs`](crate::values::runs)) on its keys. Its receipt goes into the register
//! of its address, in the same frame.

use super::attempt::{Asked, Attempt, Reached};
use super::job::{Job, Later, Work};
use super::leader::{Boarded, Leader, wait_for_time};
use crate::node::env::Env;
use crate::register::{Ran, Rules};
use crate::values::runs::{BatchKey, KeyAccess};
use std::iter;

impl Leader {
    pub(super) fn run_batch(&mut self, job: &mut Job, rules: &Rules, env: &mut Env) -> Boarded {
        let terms @ (_, writes, _) = Attempt::terms_of(job);
        let ((_, address), Work::Call(call), reads) = job.split() else { return Err(Later::Never) };
        if let Some(batch) = call.batch.as_mut().filter(|_| writes) {
            let keyspace = terms.0.0;
            batch
                .line_up(|key, awaited, waiter| self.waiters.ahead_of((keyspace, awaited), key, waiter, env));
        }
        let (Some(batch), Some(operation)) = (&call.batch, &call.operation) else { return Err(Later::Never) };
        let mut attempt = Attempt::new(self, terms, reads, rules, env);
        let own = writes.then(|| attempt.get_own(address, env)).transpose()?;
        // The receipt comes first, because the keys may have gone to other groups since the first attempt.
        let recalled = own.as_ref().and_then(|own| match call.checked.only_recalls {
            true => Some(own.register.recall_receipt(operation)),
            false => own.register.recall_batch(operation, rules),
        });
        if let Some((ran, own)) = recalled.zip(own.as_ref()) {
            let needs = attempt.recall(own);
            call.keep(ran, rules);
            return Ok(needs);
        }
        if batch.needs_time() && !rules.has_time() {
            return Err(wait_for_time());
        }
        let mut reached = Vec::new();
        let mut keys = attempt.get_all(batch.keys().iter().map(asked), env)?;
        let held = keys.iter().map(|used| used.as_ref().map(|used| used.register.held())).collect();
        let setting = rules.setting(writes);
        let mut ran = match batch.reaches() {
            true => attempt.with_any_key(&mut reached, env, |book, outside| {
                batch.run_with(held, setting, Some(book), Some(outside))
            })?,
            false => attempt.with_pages(env, |book| batch.run(held, setting, Some(book)))?,
        };
        keys.extend(reached.iter_mut().map(Reached::take).map(Some));
        for (at, stored) in ran.changes {
            if let Some(Some(used)) = keys.get_mut(at) {
                used.register.replace(stored, operation.stamp, rules);
                used.is_changed = true;
            }
        }
        if !attempt.fits(keys.iter().flatten()) {
            keys.clear();
            attempt.pages = Default::default();
            ran.replies = batch.run(Vec::new(), setting, None).replies;
        }
        for used in keys.iter().flatten() {
            env.traffic.heat.count(env.base.now.mono, used.shard.1);
            env.note_use(used.shard, used.key());
        }
        let needs = match own {
            Some(mut own) => {
                own.register.keep_batch(operation, ran.replies.kept, rules);
                own.is_changed = true;
                attempt.commit(iter::once(own).chain(keys.into_iter().flatten()), env)
            }
            None => attempt.confirm(keys.into_iter().flatten()),
        };
        call.keep(Ran::Replied { replies: ran.replies.all, is_new: writes }, rules);
        Ok(needs)
    }
}

fn asked(BatchKey { key, hash, access }: &BatchKey) -> Asked<'_> {
    Asked { key, hash: *hash, overwrites: *access == KeyAccess::Overwrite }
}
