//! Runs a batch of Redis commands ([`values::runs`](gtstore_values::runs)) on its keys. The batch is sent to a reserved
//! key, its address. Its receipt, the result that answers a retry, is written to that key's register. The receipt and
//! the changes are one Paxos proposal (a *frame*, see `docs/design/strong.md`), so they take effect together.
//!
//! A batch that changes nothing, and that can never arrive again, needs no receipt. Its proposal stores nothing.

use super::index::Listing;
use super::long::long_limits;
use crate::env::Env;
use crate::limits::PROPOSED_COPIES;
use crate::requests::strong::jobs::attempt::{Asked, Attempt, Reached, Scope};
use crate::requests::strong::jobs::flight::Notice;
use crate::requests::strong::jobs::job::{Job, JobParts, Later, Work};
use crate::requests::strong::jobs::leader::{Leader, Needs, RunResult, wait_for_time};
use crate::space::{Verdict, Write};
use gtstore_engine::HashedKey;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::peer::{Point, Spot};
use gtstore_values::events::KeyEvent;
use gtstore_values::limits::REDIS_RUNS_BYTES;
use gtstore_values::register::{Ran, Rules, reply_key};
use gtstore_values::runs::{BatchKey, sender_of};
use std::iter;

impl Leader {
    pub fn run_batch(&mut self, job: &mut Job, rules: &Rules, env: &mut Env) -> RunResult {
        let (id, scope @ Scope { writes, .. }) = (job.id, Scope::of(job));
        let JobParts { key: address, work: Work::Call(call), reads, .. } = job.split() else {
            return Err(Later::Never);
        };
        if env.base.listeners.awaits(call.questions.clone()) {
            return Err(Later::Pause);
        }
        if let Some(batch) = call.batch.as_mut().filter(|_| writes) {
            let keyspace = scope.keyspace();
            batch.has_reply_register = rules.has_reply_registers;
            // A reply register costs less than sending the rest of the batch again. But pops find their pages one after
            // the other, and the whole batch runs again after each wait for one. And a full disk needs small frames.
            let has_room =
                env.decide(Write::Optional, scope.home, call.checked.settings.durability) == Verdict::Go;
            let is_cold = call.is_cold && !env.is_planted(Mutant::OutgrowColdBatch);
            batch.may_outgrow_receipt = rules.has_reply_registers && !is_cold && has_room;
            batch.line_up(|key, awaited, waiter| self.waiters.ahead_of(keyspace, awaited, key, waiter, env));
        }
        if let Some(batch) = &mut call.batch {
            batch.excuse_guards(|key| {
                let shard = (scope.keyspace(), env.table()?.sector_of(key));
                self.quiet_versions.find(HashedKey::new(shard, key), env)
            });
        }
        let long = call.is_long.then(|| long_limits(env)).flatten();
        let long = long.map(|long| long.for_values_of(rules.redis_bytes_max));
        let rules =
            &Rules { step: long.map_or(rules.step, |long| long.within(rules.step.memory_bytes())), ..*rules };
        if long.is_some() {
            self.long_steps.take_turn(id, scope.home, env)?;
        }
        call.batch.iter_mut().for_each(|batch| batch.start_timing(env.base.options.command_clock));
        let (Some(batch), Some(operation)) = (&call.batch, &call.operation) else { return Err(Later::Never) };
        let sender = || sender_of(address).map(|(sender, _)| sender);
        let whole = Spot { batch: batch.seed(), point: Point::END };
        if let Some(sectors) = batch.counted_sectors().filter(|_| !writes) {
            let (counted, sectors) = self.count_keys(&sectors, scope.home, rules, env)?;
            call.keep(Ran::Replied { replies: counted.encoded(), is_new: false }, rules);
            return Ok(Needs::Confirmation(sectors));
        }
        if let Some(wanted) = batch.page_wanted().filter(|_| !writes) {
            let (page, sectors) = self.list_keys(wanted, scope.home, env);
            call.keep(Ran::Replied { replies: page.encoded(), is_new: false }, rules);
            return Ok(Needs::Confirmation(sectors));
        }
        if !writes && let Some((replies, sectors)) = self.answer_gets(batch, scope.home, rules, env) {
            if let Some(sender) = batch.is_announced().then(sender).flatten() {
                env.announce(sender, whole);
            }
            let timings = call.stop_timing(address, env);
            call.keep_timed(replies, timings, rules, env);
            return Ok(Needs::Confirmation(sectors));
        }
        let mut attempt = Attempt::new(self, scope, reads, rules, env);
        let own = writes.then(|| attempt.get_own(address, env)).transpose()?;
        // Look for the receipt first, because the keys may have moved to other groups since the first attempt.
        let recalled = own.as_ref().and_then(|own| match call.checked.only_recalls {
            true => Some(own.register.recall_receipt(operation)),
            false => own.register.recall_batch(operation, rules),
        });
        if let Some((mut ran, own)) = recalled.zip(own.as_ref()) {
            attempt.recall_replies(&mut ran, address, operation, env)?;
            attempt.follow_referrals(&mut ran, batch, scope, env)?;
            let needs = attempt.recall(own);
            call.keep(ran, rules);
            return Ok(needs);
        }
        if batch.needs_time() && !rules.has_time() {
            return Err(wait_for_time());
        }
        let mut reached = Vec::new();
        // Load no more bytes than fit into one reply and into the memory pool. Commands whose keys are left out do not
        // run now, and are sent again.
        let bytes = REDIS_RUNS_BYTES.min(env.base.pool_bytes_max / if writes { PROPOSED_COPIES } else { 1 });
        let has_too_many = batch.has_too_many_keys(rules.step);
        let named = if has_too_many { &[] } else { batch.keys() };
        let mut keys = attempt.get_until(named.iter().map(asked), bytes, env)?;
        if keys.len() < named.len() {
            let rest = batch.rest_of_command(keys.len());
            keys.extend(attempt.get_all(rest.iter().map(asked), env)?);
        }
        let held = keys.iter().map(|used| used.as_ref().map(|used| used.register.held())).collect();
        keys.resize_with(batch.keys().len(), || None);
        let (setting, listing) = (rules.setting(writes), Listing::new(scope, call.precheck));
        env.base.listeners.has_published.set(false);
        let ran = match batch.reaches() {
            true => attempt.with_any_key(
                &mut reached,
                &listing,
                call.questions.start,
                env,
                |page_cache, outside| batch.run_with(held, setting, Some(page_cache), Some(outside)),
            ),
            false => attempt.with_pages(env, |page_cache| batch.run(held, setting, Some(page_cache))),
        };
        let has_published = env.base.listeners.has_published.get();
        if has_published {
            call.questions.end = env.base.listeners.next_question();
        }
        call.is_cold |= ran.is_err();
        let (mut timings, mut ran) = (call.stop_timing(address, env), ran?);
        keys.extend(reached.iter_mut().map(Reached::take).map(Some));
        let mut quiet = Vec::new();
        for (at, stored) in ran.changes {
            if let Some(Some(used)) = keys.get_mut(at) {
                let from = used.register.version;
                used.register.replace(stored, operation.stamp, rules);
                used.is_changed = true;
                if ran.quiet.binary_search(&at).is_ok() {
                    quiet.push((HashedKey::new(used.shard, used.key()), from, used.register.version));
                }
            }
        }
        // Any other batch that cannot read all its keys leaves the command to a transaction, which has its own limits.
        let is_too_large = has_too_many || (batch.is_long && attempt.has_lacked_room);
        let fits = attempt.fits(keys.iter().flatten()) && !is_too_large;
        if (ran.needs_long_step || !fits) && !call.is_long && long_limits(env).is_some() {
            call.lengthen();
            return Err(Later::Pause);
        }
        if !fits {
            timings = None;
            keys.clear();
            quiet.clear();
            ran.served.clear();
            attempt.pages = Default::default();
            ran.replies = match batch.is_long {
                true => batch.refuse(setting),
                false => batch.run(vec![None; batch.keys().len()], setting, None).replies,
            };
        }
        for used in keys.iter().flatten() {
            env.count_load(used.shard);
            env.note_use(used.shard, used.key());
        }
        let may_skip_receipt = call.is_only_copy && !call.may_be_applied && !batch.pops() && fits;
        let is_like_read = writes && may_skip_receipt && attempt.is_like_read(keys.iter().flatten(), env);
        let sender = (batch.is_announced() || has_published).then(sender).flatten();
        let events = sender.map(|_| std::mem::take(&mut attempt.pages.events)).unwrap_or_default();
        let mut needs = match own {
            Some(own) if is_like_read => attempt.commit_nothing(own, keys.iter().flatten(), env),
            Some(mut own) => {
                own.register.keep_batch(operation, ran.replies.kept.clone(), rules);
                if let Some(kept) = own.register.reply_register(operation, &ran.replies.kept, rules) {
                    attempt.keep_replies(reply_key(address, operation), kept, env)?;
                }
                own.is_changed = true;
                attempt.check_disk(iter::once(&own).chain(keys.iter().flatten()), env)?;
                attempt.commit(iter::once(own).chain(keys.into_iter().flatten()), env)
            }
            None => attempt.confirm(keys.iter().flatten()),
        };
        // A change takes effect when it is chosen. A batch without one has seen only what is chosen by now.
        match (sender, &needs) {
            (Some(sender), &Needs::Flight(flight)) if !is_like_read => {
                interleave(&mut self.flights[flight].notices, sender, whole, events, env);
            }
            (Some(sender), _) => env.announce(sender, whole),
            (None, _) => {}
        }
        listing.cover(&mut needs, self, env);
        quiet.into_iter().for_each(|(key, from, to)| self.quiet_versions.note(key, from, to, env));
        for served in &ran.served {
            self.waiters.note_served(&batch.keys()[served.place].key, served.waiter);
        }
        call.keep_timed(ran.replies.all, timings, rules, env);
        Ok(needs)
    }
}

/// Adds the notices of an announced batch: its keyspace notifications, and a parcel for the messages around each.
fn interleave(notices: &mut Vec<Notice>, sender: NodeId, whole: Spot, events: Vec<KeyEvent>, env: &Env) {
    let mut announced = None;
    for KeyEvent { key, event, point } in events {
        let is_new = env.base.classes.sends(event) && announced.replace(point) != Some(point);
        if is_new && !env.is_planted(Mutant::EventsBeforeMessages) {
            notices.push(Notice::Parcel(sender, Spot { point, ..whole }));
        }
        notices.push(Notice::Event(key, event));
    }
    notices.push(Notice::Parcel(sender, whole));
}

fn asked(BatchKey { key, hash, access }: &BatchKey) -> Asked<'_> {
    Asked { key, hash: *hash, access: *access }
}
