//! What jobs run against: the terms of shards, the cells of keys, and the drafts of this turn.

use super::call::Arena;
use super::cell::{Cells, Open, State};
use super::flight::{Flights, Notice};
use super::ids::{CellId, FlightId};
use super::job::{Job, Later, Work};
use crate::env::Env;
use crate::requests::strong::consensus::fetch::Takeovers;
use crate::requests::strong::consensus::lead::{Leads, Standing};
use crate::requests::strong::consensus::round::Rounds;
use crate::requests::strong::redis::claims::Claims;
use crate::requests::strong::redis::long::LongSteps;
use crate::requests::strong::redis::mirrors::{MirrorDrafts, MirrorJournal};
use crate::requests::strong::redis::quiet::QuietVersions;
use crate::requests::strong::redis::sketches::SketchCounts;
use crate::requests::strong::redis::waiters::Waiters;
use crate::space::{Verdict, Write};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{KeyspaceId, SectorId, Shard, Term};
use gtstore_protocol::wire::peer::{Entry, Led, Step};
use gtstore_values::events::Event;
use gtstore_values::register::{Register, Rules};
use gtstore_values::scripts::Interpreter;
use smallvec::SmallVec;
use std::rc::Rc;
use std::sync::Arc;

#[derive(Debug, Default)]
pub struct Leader {
    pub leads: Leads,
    pub cells: Cells,
    pub takeovers: Takeovers,
    pub flights: Flights,
    pub rounds: Rounds,
    pub waiters: Waiters,
    pub arena: Arena,
    pub claims: Claims,
    pub long_steps: LongSteps,
    pub journal: MirrorJournal,
    pub mirror_drafts: MirrorDrafts,
    pub sketch_counts: SketchCounts,
    pub quiet_versions: QuietVersions,
    /// The Lua interpreter. It is shared, because a script uses it while the leader fetches keys for that script.
    pub scripts: Rc<Interpreter>,
    /// Counts the collections that this node has made, so that their ids differ.
    pub collections_made: u64,
}

/// What a job that has run must wait for before it is answered.
#[derive(Debug)]
pub enum Needs {
    Nothing,
    /// The decision on the proposal that has the job's changes or reads.
    Flight(FlightId),
    /// A majority's confirmation that this node's terms still hold in these sectors. They have the same owners as the
    /// job's shard, and may repeat.
    Confirmation(Sectors),
}

pub type Sectors = SmallVec<SectorId, 8>;
pub type RunResult = Result<Needs, Later>;

impl Leader {
    /// Whether anything is to be run or sent now.
    pub fn has_work(&self, env: &Env) -> bool {
        !self.cells.woken.is_empty()
            || !self.takeovers.ready.is_empty()
            || self.rounds.has_due(env)
            || self.leads.has_due_leases()
    }

    /// Runs a job. The job keeps its outcome until it is answered.
    #[inline]
    pub fn run(&mut self, job: &mut Job, rules: &Rules, env: &mut Env) -> RunResult {
        let term = self.stand(job.shard, env)?;
        self.check_claims(job, env)?;
        match &job.work {
            Work::Call(call) if call.batch.is_some() => self.run_batch(job, rules, env),
            Work::Call(call) if call.is_bundle() => self.run_bundle(job, rules, env),
            Work::Step(call) if matches!(call.step, Step::Whole { .. }) => self.run_whole(job, rules, env),
            Work::Reclaim(..) => self.reclaim(job, rules, env),
            Work::Call(_) | Work::Step(_) | Work::Rewrite(_) => self.run_on_key(job, term, rules, env),
        }
    }

    /// The term in which this node serves a shard. It begins an election if there is none.
    #[inline]
    pub fn stand(&mut self, shard: Shard, env: &mut Env) -> Result<Term, Later> {
        match self.leads.of(shard, env).stand(&mut self.rounds, env) {
            Standing::Leads(term) => Ok(term),
            Standing::Deciding => Err(Later::Lead),
            Standing::Paused => Err(Later::Pause),
            Standing::Unable => Err(Later::Never),
        }
    }

    /// Checks, by this node's vote alone, that it still leads these sectors, and returns them with their ballots if so.
    /// This is enough for a read that another owner has forwarded, if that owner's vote completes the majority.
    pub fn confirm_alone(
        &mut self,
        keyspace: KeyspaceId,
        sectors: &mut [SectorId],
        env: &mut Env,
    ) -> Option<Arc<Vec<Led>>> {
        let shards = self.leads.all_led(keyspace, sectors, false, env);
        env.replica.confirms(keyspace, Arc::clone(&shards), &env.base).then_some(shards)
    }

    /// Checks that the disk has space for a job's changes of this size. If this node's vote refused them later, its
    /// term would end, and the other jobs of that proposal would not learn their outcome.
    #[inline]
    pub fn check_disk(&self, bytes: usize, env: &Env) -> Result<(), Later> {
        let drafted_bytes = self.flights.drafts.iter().map(|&id| self.flights[id].bytes).sum();
        let refused_bytes = self.flights.refused.filter(|it| env.now() < it.1).map(|it| it.0);
        match env.replica.figures(Durability::Sync).decide(Write::Proposal {
            bytes,
            drafted_bytes,
            refused_bytes,
        }) {
            Verdict::Go => Ok(()),
            _ if env.is_planted(Mutant::ProposeBeyondDisk) => Ok(()),
            Verdict::Wait | Verdict::Evict => Err(Later::Space),
            Verdict::Refuse(_) => Err(Later::DiskFull),
        }
    }

    /// Adds a key's state to a proposal that is still being collected, or replaces the state that is there.
    #[inline]
    pub fn open(&mut self, id: CellId, flight: FlightId, mut register: Register, is_changed: bool) {
        let (cell, draft) = (&mut self.cells[id], &mut self.flights[flight]);
        if std::mem::take(&mut register.has_expired) {
            draft.notices.push(Notice::Event(cell.key.clone(), Event::EXPIRED));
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

pub fn wait_for_time() -> Later {
    log::warn!("keys with a TTL wait for the cluster's time: too few clocks answer and agree");
    Later::Pause
}
