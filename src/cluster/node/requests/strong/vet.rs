//! What a job's keyspace demands before the job runs: it must still exist and have room, and the links must not be
//! crowded with large values. Most nodes have no such keyspace, and their jobs pass by one test.

use super::Strong;
use super::call::Behind;
use super::ids::JobId;
use super::job::{Job, Later, Work};
use super::step::StepAsker;
use crate::node::env::Env;
use crate::node::traffic::Level;
use crate::register::Rules;
use gtstore_protocol::limits::{LARGE_IN_FLIGHT_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::wire::client::{Action, Rejection};
use gtstore_protocol::wire::peer::{Step, StepReply};

/// Why jobs may have to be vetted, beside the limits in the table.
#[derive(Debug, Default)]
pub(super) struct Cautions {
    /// A keyspace drains, and may have had jobs before that.
    has_draining: bool,
    /// A large proposal may be in flight.
    pub(super) has_large: bool,
}

impl Strong {
    /// The rules under which a job runs now. Without any it has been refused or put off.
    #[inline]
    pub(super) fn vet(&mut self, id: JobId, rules: &Rules, env: &mut Env) -> Option<Rules> {
        let Cautions { has_draining, has_large } = self.cautions;
        if !has_draining && !has_large && env.table().is_none_or(|table| table.limits.is_empty()) {
            return Some(*rules);
        }
        self.vet_closely(id, rules, env)
    }

    /// Drops the reads of keyspaces that have been deleted. The votes that they wait for may have become too late.
    pub(super) fn drop_outdated_reads(&mut self, env: &mut Env) {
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

    fn vet_closely(&mut self, id: JobId, rules: &Rules, env: &mut Env) -> Option<Rules> {
        let (job, table) = (self.jobs.get(id)?, env.table()?);
        let (keyspace, flights) = (job.shard.0, &self.leader.flights);
        if table.is_draining(keyspace) && job.serves_client() {
            self.jobs.remove(id)?.refuse_as_deleted(&mut self.stepped, env);
            return None;
        }
        let redis_bytes_max = table.limits_of(keyspace).string_bytes_max(table.profile);
        let gauge = env.traffic.usage.gauges.get(&keyspace);
        let level = gauge.map_or(Level::Room, |it| it.level(flights.bytes(|of| of == keyspace) as u64));
        let mut waits = level == Level::Behind
            && job.has_action(Action::adds_value)
            && !env.is_planted(Mutant::BoundByHandAlone);
        if self.cautions.has_large && !job.is_read() {
            let bytes = flights.bytes(|_| true);
            (self.cautions.has_large, waits) =
                (bytes > VALUE_BYTES_MAX, waits || bytes > LARGE_IN_FLIGHT_BYTES_MAX);
        }
        // Redis commands are refused one by one, and a retry may need only its receipt.
        let adds_value = |action: &Action| action.adds_value() && !matches!(action, Action::Redis { .. });
        if level == Level::Full && job.has_action(adds_value) && !job.work.may_be_applied() {
            self.jobs.remove(id)?.refuse(Rejection::KeyspaceFull, &mut self.stepped, env);
            return None;
        }
        if waits {
            self.jobs.get_mut(id)?.note(Behind::Calls);
            self.put_off(id, Later::Pause, env);
            return None;
        }
        if gauge.is_some() && job.serves_client() && !job.has_several_keys() {
            env.note_use(job.shard, &job.key);
        }
        Some(Rules { redis_bytes_max, is_full: level == Level::Full, ..*rules })
    }
}

impl Job {
    /// Whether it reads or writes for a client. The other jobs end transactions, or are upkeep.
    fn serves_client(&self) -> bool {
        match &self.work {
            Work::Call(_) => true,
            Work::Step(call) => matches!(call.step, Step::Whole { .. } | Step::Lock { .. } | Step::Peek(_)),
            Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    /// Whether it is to take or to try such an action.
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

    /// A call is to be repeated, since another keyspace may have the name now.
    fn refuse_as_deleted(&self, stepped: &mut Vec<(StepAsker, StepReply)>, env: &mut Env) {
        let is_call = matches!(self.work, Work::Call(_));
        self.refuse(if is_call { Rejection::Contended } else { Rejection::UnknownKeyspace }, stepped, env);
    }

    fn refuse(&self, reason: Rejection, stepped: &mut Vec<(StepAsker, StepReply)>, env: &mut Env) {
        match &self.work {
            Work::Call(call) => call.refuse(&self.key, reason, env),
            Work::Step(step) => stepped.push(step.refusal(reason)),
            Work::Rewrite(_) | Work::Reclaim(..) => {}
        }
    }
}
