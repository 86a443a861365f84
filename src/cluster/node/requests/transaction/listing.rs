//! The task that lists prepared transactions: it reads directories, and then asks the record of each run in them.
//!
//! A run enters its keyspace's directory before it is prepared, and leaves it after its decision. So the directory has
//! all prepared runs, and their records say which still wait. For the sweep the task also removes the runs that dead
//! coordinators have left, and counts the others for the metrics.

use super::task::{Client, Next, Replies, Task};
use crate::env::Env;
use gtstore_protocol::limits::{STUCK_MS, VALUE_BYTES_MAX};
use gtstore_protocol::types::KeyspaceId;
use gtstore_protocol::wire::client::{InDoubt, TransactionReply};
use gtstore_protocol::wire::peer::{Address, Run, Step, StepReply, Verdict};

#[derive(Debug)]
pub(super) struct Listing {
    requester: Requester,
    stage: Stage,
}

#[derive(Debug)]
enum Requester {
    Client(Client),
    Sweep(KeyspaceId),
}

#[derive(Debug)]
enum Stage {
    Reading,
    Asking(Vec<Run>),
    Delisting,
}

impl Listing {
    pub(super) fn for_client(client: Client) -> Self {
        Self { requester: Requester::Client(client), stage: Stage::Reading }
    }

    pub(super) fn for_sweep(keyspace: KeyspaceId) -> Self {
        Self { requester: Requester::Sweep(keyspace), stage: Stage::Reading }
    }

    fn send(&self, steps: Vec<(Address, Step)>, env: &Env) -> Next {
        match &self.requester {
            Requester::Client(client) => client.awaits(steps),
            Requester::Sweep(_) => Next::in_background(steps, env),
        }
    }

    fn on_read(&mut self, replies: Vec<StepReply>, env: &Env) -> Next {
        let listed = replies
            .into_iter()
            .flat_map(|reply| if let StepReply::Listed(runs) = reply { runs } else { Vec::new() });
        let mut runs: Vec<_> = listed.collect();
        runs.sort_by_key(|&(_, at)| at);
        runs.truncate(InDoubt::LISTED_MAX);
        let (now, is_sweep) = (env.cluster_now(), matches!(self.requester, Requester::Sweep(_)));
        let steps = runs.iter().map(|&(run, at)| {
            (
                Address::record(run.transaction),
                Step::Ask { run, aborts: is_sweep && now.0.abs_diff(at.0) > STUCK_MS },
            )
        });
        let next = self.send(steps.collect(), env);
        self.stage = Stage::Asking(runs.into_iter().map(|(run, _)| run).collect());
        next
    }

    fn on_asked(&self, runs: &[Run], replies: &[StepReply], env: &mut Env) -> Next {
        let (mut waiting, mut ended, mut room) = (Vec::new(), Vec::new(), VALUE_BYTES_MAX / 2);
        for (run, reply) in runs.iter().zip(replies) {
            match reply {
                StepReply::Decided(verdict) if verdict.end_of(run.number).is_none() => {
                    waiting.extend(in_doubt(verdict, &mut room, env));
                }
                StepReply::Decided(_) | StepReply::Undecided { is_aborted: true } => ended.push(run.number),
                _ => {}
            }
        }
        match self.requester {
            Requester::Client(ref client) => {
                client.answer(TransactionReply::Listed(waiting).encoded(), env);
                Next::Done
            }
            Requester::Sweep(keyspace) => {
                let oldest_ms = waiting.iter().map(|it| it.age_ms).max().unwrap_or(0);
                env.traffic.prepared.insert(keyspace, (waiting.len() as u64, oldest_ms));
                self.send(
                    ended.into_iter().map(|run| (Address::directory(keyspace), Step::Delist(run))).collect(),
                    env,
                )
            }
        }
    }
}

impl Task for Listing {
    fn start(&mut self, env: &mut Env) -> Next {
        let all = env.table().into_iter().flat_map(|table| table.keyspaces.keys().copied());
        let meant = all.filter(|&id| match self.requester {
            Requester::Client(_) => id.is_strong(),
            Requester::Sweep(keyspace) => id == keyspace,
        });
        self.send(meant.map(|id| (Address::directory(id), Step::List)).collect(), env)
    }

    fn on(&mut self, replies: Replies, env: &mut Env) -> Next {
        match (std::mem::replace(&mut self.stage, Stage::Delisting), replies, &self.requester) {
            (Stage::Reading, Ok(replies), _) => self.on_read(replies, env),
            (Stage::Asking(runs), Ok(replies), _) => self.on_asked(&runs, &replies, env),
            (_, Err(reason), Requester::Client(client)) => {
                client.refuse(reason, env);
                Next::Done
            }
            (Stage::Delisting, Ok(_), _) | (_, Err(_), Requester::Sweep(_)) => Next::Done,
        }
    }

    fn owed_bytes(&self) -> Option<usize> {
        matches!(self.requester, Requester::Client(_)).then_some(0)
    }
}

/// Describes a prepared transaction, with as many keys as fit in `room` bytes. Keys of deleted keyspaces are only
/// counted.
fn in_doubt(verdict: &Verdict, room: &mut usize, env: &Env) -> Option<InDoubt> {
    let (prepared, table) = (verdict.prepared.as_ref()?, env.table()?);
    let named = verdict.keys.iter().filter_map(|Address { keyspace, key }| {
        Some((&table.keyspaces.get(keyspace).filter(|keyspace| !keyspace.is_draining())?.name, key))
    });
    let keys = named.map_while(|(name, key)| {
        *room = room.checked_sub(name.len() + key.len() + 8)?;
        Some((name.clone(), key.clone()))
    });
    Some(InDoubt::new(
        verdict.run.transaction,
        env.cluster_now().0.saturating_sub(prepared.at.0),
        verdict.run.node,
        prepared.voters.clone(),
        verdict.keys.len() as u16,
        keys.collect(),
    ))
}
