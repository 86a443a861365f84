//! Checks a job against its keyspace before it runs. The keyspace must still exist, take writes and have room, and the
//! links must not be crowded with large values. A fast path skips most of this while no keyspace is bounded, sealed or
//! being deleted, and no large proposal is in flight.

use super::call::Behind;
use super::ids::JobId;
use super::job::{Job, Later, Work};
use super::step::StepRequester;
use crate::env::Env;
use crate::limits::QUEUE_LOOK_MS;
use crate::requests::strong::Strong;
use crate::space::{Figures, Haste, Level, Shortage, Verdict, Write};
use gtstore_protocol::limits::links::WHOLE_BYTES_MAX;
use gtstore_protocol::limits::{BESIDE_VALUE_BYTES, LARGE_VALUE_BYTES_HIGH};
use gtstore_protocol::limits::{LARGE_IN_FLIGHT_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::wire::client::{Action, Rejection};
use gtstore_protocol::wire::peer::{Step, StepReply};
use gtstore_values::register::Rules;
use gtstore_values::scripts::is_script_key;

/// Reasons to check jobs closely, apart from the keyspaces' limits in the table.
#[derive(Debug, Default)]
pub struct Cautions {
    /// Whether a keyspace is being deleted. Jobs for it may have been queued before that.
    has_draining: bool,
    /// Whether a large proposal may be in flight.
    pub has_large: bool,
}

impl Strong {
    /// The rules under which a job runs now; `None` if the job has ended, or is refused or paused here.
    #[inline]
    pub fn vet(&mut self, id: JobId, rules: &Rules, env: &mut Env) -> Option<Rules> {
        if self.jobs.get(id).is_some_and(|job| env.refuses(job.shard) && job.is_asked_for()) {
            self.jobs.remove(id)?.refuse(Rejection::MajorityLost, &mut self.stepped, env);
            return None;
        }
        if self.jobs.get(id).is_some_and(|job| env.is_copy(job.shard.0) && job.writes_for_client()) {
            self.jobs.remove(id)?.refuse(Rejection::ReadOnly, &mut self.stepped, env);
            return None;
        }
        let Cautions { has_draining, has_large } = self.cautions;
        let is_plain = !has_draining && !has_large && !env.base.seals.is_any_standing;
        let has_space = env.replica.is_disk_ample();
        if is_plain && has_space && env.table().is_none_or(|table| table.limits.is_empty()) {
            return Some(*rules);
        }
        self.vet_closely(id, rules, env)
    }

    /// Refuses the reads of keyspaces that are being deleted. The votes that they wait for may come too late to be
    /// valid.
    pub fn drop_outdated_reads(&mut self, env: &mut Env) {
        let Some(table) = env.table().cloned() else { return };
        self.cautions.has_draining = table.draining().next().is_some();
        self.jobs.retain(|job| {
            let is_outdated = job.is_read() && job.serves_client() && table.is_draining(job.shard.0);
            if is_outdated {
                job.refuse_as_deleted(&mut self.stepped, env);
            }
            !is_outdated
        });
    }

    /// Refuses the jobs whose keys the owners have no room for, and plans to look at the keys that wait for room.
    #[cold]
    pub fn attend_keys_without_room(&mut self, env: &mut Env) {
        for (id, shortage) in std::mem::take(&mut self.leader.takeovers.refused) {
            if let Some(job) = self.jobs.remove(id) {
                job.refuse_for_room(shortage, &mut self.stepped, env);
            }
        }
        self.look_by(env.now().after_ms(QUEUE_LOOK_MS));
    }

    fn vet_closely(&mut self, id: JobId, rules: &Rules, env: &mut Env) -> Option<Rules> {
        let (job, table) = (self.jobs.get(id)?, env.table()?);
        let (keyspace, flights) = (job.shard.0, &self.leader.flights);
        if table.is_draining(keyspace) && job.serves_client() {
            self.jobs.remove(id)?.refuse_as_deleted(&mut self.stepped, env);
            return None;
        }
        if env.is_sealed(keyspace) && job.serves_client() && !job.is_read() {
            self.jobs.remove(id)?.refuse(Rejection::Sealed, &mut self.stepped, env);
            return None;
        }
        let redis_bytes_max = table.limits_of(keyspace).string_bytes_max(table.profile);
        let is_weighed = env.traffic.usage.gauges.contains_key(&keyspace);
        let coming_bytes = || flights.bytes(|of| of == keyspace) as u64;
        let level = env.traffic.usage.level(keyspace, coming_bytes, env.base.options.planted);
        // The job has passed the disk's backlog when it was queued.
        let figures =
            Figures { level, is_behind: false, ..env.figures(job.shard, env.base.view.durability(keyspace)) };
        let verdict =
            if job.has_action(Action::adds_value) { figures.decide(Write::Put) } else { Verdict::Go };
        let only_recalls = matches!(&job.work, Work::Call(call) if call.checked.only_recalls);
        let mut waits = matches!(verdict, Verdict::Wait | Verdict::Evict) && !only_recalls;
        if self.cautions.has_large && !job.is_read() {
            // A small write passes the largest proposal, on the links too, and their queues have room for that one.
            let bytes = flights.bytes(|_| true);
            let ahead_bytes = if job.is_large() { bytes } else { bytes - flights.largest_bytes() };
            (self.cautions.has_large, waits) =
                (bytes > VALUE_BYTES_MAX, waits || ahead_bytes > LARGE_IN_FLIGHT_BYTES_MAX);
        }
        if !job.is_read() {
            let write = Write::Job { bytes_in_flight: flights.bytes(|_| true), haste: job.haste(env) };
            waits |= figures.decide(write) == Verdict::Wait;
        }
        // Two kinds of write pass here although they have no room: a Redis batch in a full keyspace, whose commands are
        // refused one by one, and a retry, which may only need its stored result.
        if let Verdict::Refuse(shortage) = verdict
            && !(shortage == Shortage::Bound && job.has_action(|it| matches!(it, Action::Redis { .. })))
            && !job.work.may_be_applied()
        {
            self.jobs.remove(id)?.refuse(shortage.into(), &mut self.stepped, env);
            return None;
        }
        // A Redis command with a very long value takes as long as a long step, so the peers must be told first.
        let is_of_redis = job.has_action(|it| matches!(it, Action::Redis { .. }));
        let job = self.jobs.get_mut(id)?;
        if let Work::Call(call) = &mut job.work
            && is_of_redis
            && !(waits || call.is_long)
            && call.bytes > LARGE_VALUE_BYTES_HIGH + 2 * BESIDE_VALUE_BYTES
        {
            call.lengthen();
            env.announce_busy(job.shard);
            waits = true;
        }
        if waits {
            self.jobs.get_mut(id)?.note(Behind::Calls);
            self.put_off(id, Later::Pause, env);
            return None;
        }
        if is_weighed && job.serves_client() && !job.has_several_keys() {
            env.note_use(job.shard, &job.key);
        }
        let step = rules.step.for_values_of(redis_bytes_max);
        Some(Rules { redis_bytes_max, step, is_full: level == Level::Full, ..*rules })
    }
}

impl Job {
    /// Whether the job is known to change so much that its proposal will travel in parts.
    fn is_large(&self) -> bool {
        match &self.work {
            Work::Call(call) => call.is_long || call.bytes > WHOLE_BYTES_MAX,
            Work::Step(step) => step.bytes > WHOLE_BYTES_MAX,
            Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    /// Whether the job is a client's request or a transaction's step, and not upkeep. Such jobs are refused in a shard
    /// that has lost a majority of its copies. That includes the steps that end a transaction, because the
    /// transaction's record may have been lost with those copies.
    fn is_asked_for(&self) -> bool {
        matches!(self.work, Work::Call(_) | Work::Step(_))
    }

    /// Whether the job reads or writes for a client. The other jobs end transactions, or are upkeep.
    pub fn serves_client(&self) -> bool {
        match &self.work {
            Work::Call(_) => true,
            Work::Step(call) => matches!(call.step, Step::Whole { .. } | Step::Lock { .. } | Step::Peek(_)),
            Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    /// Whether the job may change a key, and is not a mirror's. Storing a script does not count, since mirrors leave
    /// scripts alone, and read-only scripts are stored too.
    fn writes_for_client(&self) -> bool {
        let is_write = |action: &Action| !action.is_read() && !matches!(action, Action::Mirror { .. });
        self.has_action(is_write) && !is_script_key(&self.key)
    }

    /// How soon the job begins to wait for compaction on a nearly full disk. A call's retry waits late, because its
    /// receipt may hold a popped element. So does the renewal of a lease, which could end meanwhile.
    fn haste(&self, env: &Env) -> Haste {
        let renews = |action: &Action| matches!(action, Action::Lease { .. }) && !action.adds_value();
        let is_retry = self.work.may_be_applied() && !env.is_planted(Mutant::DelayRetryForCompaction);
        if self.serves_client() && !is_retry && !self.has_action(renews) {
            Haste::Writes
        } else {
            Haste::Reads
        }
    }

    /// Whether the job may apply an action for which `is_meant` holds.
    fn has_action(&self, is_meant: impl Fn(&Action) -> bool) -> bool {
        match &self.work {
            Work::Call(call) => call.operation.as_ref().is_some_and(|it| is_meant(&it.command.action)),
            Work::Step(call) => match &call.step {
                Step::Whole { plan, .. } => plan.ops().filter_map(|op| op.action.as_ref()).any(is_meant),
                Step::Lock { part, .. } => part.ops().filter_map(|op| op.action.as_ref()).any(is_meant),
                _ => false,
            },
            Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    /// Refuses a job of a deleted keyspace. A call's client is to retry, since another keyspace may have the name now.
    fn refuse_as_deleted(&self, stepped: &mut Vec<(StepRequester, StepReply)>, env: &mut Env) {
        let is_call = matches!(self.work, Work::Call(_));
        self.refuse(if is_call { Rejection::Contended } else { Rejection::UnknownKeyspace }, stepped, env);
    }

    /// Refuses a job whose changes have no room. After that reason, a transaction's coordinator asks the next owner,
    /// which starts an election. So if no majority has room, the coordinator gets `Overloaded` instead.
    pub fn refuse_for_room(
        &self,
        shortage: Shortage,
        stepped: &mut Vec<(StepRequester, StepReply)>,
        env: &mut Env,
    ) {
        let stays = matches!(self.work, Work::Step(_)) && env.shortage_of_owners(self.shard).is_some();
        self.refuse(if stays { Rejection::Overloaded } else { shortage.into() }, stepped, env);
    }

    fn refuse(&self, reason: Rejection, stepped: &mut Vec<(StepRequester, StepReply)>, env: &mut Env) {
        match &self.work {
            Work::Call(call) => call.refuse(&self.key, reason, env),
            Work::Step(step) => stepped.push(step.refusal(reason)),
            Work::Rewrite(_) | Work::Reclaim(..) => {}
        }
    }
}
