//! What jobs run against: the terms of shards, the cells of keys, and the drafts of this turn.

use super::call::Copies;
use super::cell::{Cells, Open, State};
use super::claims::Claims;
use super::fetch::Takeovers;
use super::flight::Flights;
use super::ids::{CellId, FlightId};
use super::job::{Job, Later, Work};
use super::lead::{Leads, Standing};
use super::round::Rounds;
use super::waiters::Waiters;
use crate::node::env::Env;
use crate::register::{Register, Rules};
use crate::values::events::Event;
use crate::values::scripts::Interpreter;
use gtstore_protocol::types::{KeyspaceId, SectorId, Shard, Term};
use gtstore_protocol::wire::peer::{Entry, Led, Step};
use smallvec::SmallVec;
use std::rc::Rc;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct Leader {
    pub(super) leads: Leads,
    pub(super) cells: Cells,
    pub(super) takeovers: Takeovers,
    pub(super) flights: Flights,
    pub(super) rounds: Rounds,
    pub(super) waiters: Waiters,
    pub(super) copies: Copies,
    pub(super) claims: Claims,
    /// A script needs it while the leader gets keys for that script.
    pub(super) scripts: Rc<Interpreter>,
    /// Makes the ids of collections differ.
    pub(super) collections_made: u64,
}

/// What the answer of a job that has run still needs.
#[derive(Debug)]
pub(super) enum Needs {
    Nothing,
    /// The decision on this flight.
    Flight(FlightId),
    /// A majority's word that the terms of these sectors hold. They have the job's owners, and may repeat.
    Confirmation(Sectors),
}

pub(super) type Sectors = SmallVec<[SectorId; 8]>;
pub(super) type Boarded = Result<Needs, Later>;

impl Leader {
    /// Whether anything is to be run or sent now.
    pub(super) fn has_work(&self, env: &Env) -> bool {
        !self.cells.woken.is_empty() || !self.takeovers.ready.is_empty() || self.rounds.has_due(env)
    }

    /// Runs a job, which keeps its outcome.
    #[inline]
    pub(super) fn run(&mut self, job: &mut Job, rules: &Rules, env: &mut Env) -> Boarded {
        let term = self.stand(job.shard, env)?;
        self.heed_claims(job, env)?;
        match &job.work {
            Work::Call(call) if call.batch.is_some() => self.run_batch(job, rules, env),
            Work::Step(call) if matches!(call.step, Step::Whole { .. }) => self.run_whole(job, rules, env),
            Work::Reclaim(..) => self.reclaim(job, rules, env),
            Work::Call(_) | Work::Step(_) | Work::Rewrite(_) => self.run_on_key(job, term, rules, env),
        }
    }

    /// The term in which this node serves a shard. It begins an election if there is none.
    #[inline]
    pub(super) fn stand(&mut self, shard: Shard, env: &mut Env) -> Result<Term, Later> {
        match self.leads.of(shard, env).stand(&mut self.rounds, env) {
            Standing::Leads(term) => Ok(term),
            Standing::Deciding => Err(Later::Lead),
            Standing::Paused => Err(Later::Pause),
            Standing::Unable => Err(Later::Never),
        }
    }

    /// These sectors under their terms, if this node's own vote confirms those.
    pub(super) fn confirm_alone(
        &mut self,
        keyspace: KeyspaceId,
        sectors: &mut [SectorId],
        env: &mut Env,
    ) -> Option<Arc<Vec<Led>>> {
        let shards = self.leads.all_led(keyspace, sectors, false, env);
        env.replica.confirms(keyspace, Arc::clone(&shards), &env.base).then_some(shards)
    }

    /// Puts a key's register into the draft of a flight, or replaces the one that is there.
    #[inline]
    pub(super) fn open(&mut self, id: CellId, flight: FlightId, mut register: Register, is_changed: bool) {
        let (cell, draft) = (&mut self.cells[id], &mut self.flights[flight]);
        if std::mem::take(&mut register.has_expired) {
            draft.events.push((cell.key.clone(), Event::EXPIRED));
        }
        if let State::Open(open) = &mut cell.state {
            draft.bytes += if is_changed { register.bytes().saturating_sub(open.bytes) } else { 0 };
            open.bytes = open.bytes.max(if is_changed { register.bytes() } else { 0 });
            (open.register, open.is_changed, open.jobs) =
                (register, open.is_changed || is_changed, open.jobs + 1);
        } else {
            let bytes = if is_changed { register.bytes() } else { 0 };
            draft.add(id, cell.shard.1, Entry::OVERHEAD_BYTES + cell.key.len() + bytes);
            cell.state = State::Open(Open { flight, register, is_changed, bytes, jobs: 1 });
        }
    }
}

pub(super) fn wait_for_time() -> Later {
    log::warn!("keys with a TTL wait for the cluster's time: too few clocks answer and agree");
    Later::Pause
}
