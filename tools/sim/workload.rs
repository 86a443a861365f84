//! Generates the clients' calls and records their history.

use super::process::ProcId;
use super::swarm::{Mix, Space};
use bytes::Bytes;
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::{Answer, Call, CallId, ErrorKind, Input, Item, Outcome, Target};
use gtstore_protocol::ring::KeyspaceSettings;
use gtstore_protocol::types::{Dot, KeyspaceId, OpId};
use gtstore_protocol::version::{Context, KeyMarks, VersionVector, new_cluster_id};
use gtstore_protocol::wire::client::ClientRequest;
use std::collections::BTreeMap;

/// A call's request.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) enum Asked {
    #[default]
    Get,
    Put(Bytes),
    Delete,
}

/// A call's outcome.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) enum Told {
    /// No reply yet.
    #[default]
    Nothing,
    /// The write was acknowledged, and was given this unique id.
    Stored(Dot),
    /// The values with their dots, and the read's context. No values means "not found".
    Values(Vec<(Dot, Bytes)>, VersionVector),
    /// Provably not applied; or a read that did not succeed.
    Failed,
    /// May have been applied.
    Unknown,
}

/// One call of one client.
#[derive(Clone, Debug, Default)]
pub(super) struct Op {
    pub(super) space: usize,
    pub(super) key: usize,
    pub(super) asked: Asked,
    /// A put's TTL.
    pub(super) ttl_ms: Option<u64>,
    /// The context that the write carried.
    pub(super) given: Context,
    /// The context came from another cluster, so the write must be refused.
    pub(super) is_foreign: bool,
    pub(super) start_us: u64,
    pub(super) end_us: u64,
    pub(super) told: Told,
    pub(super) op: Option<OpId>,
    /// How many replies in the quorum came from fallback nodes, which stand in for unreachable owners.
    pub(super) fallbacks: u8,
    /// The quorum size.
    pub(super) needed: u8,
    /// True for the final read of all owners, after everything has healed.
    pub(super) is_last: bool,
}

/// How the calls of a workload have ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Outcomes {
    pub answered: usize,
    /// Writes that may or may not have been applied.
    pub unknown: usize,
    pub failed: usize,
}

impl Outcomes {
    #[must_use]
    pub fn calls(self) -> usize {
        self.answered + self.unknown + self.failed
    }
}

/// One client's side of the workload.
#[derive(Debug)]
pub(super) struct Driver {
    pub(super) proc: ProcId,
    pub(super) left: usize,
    /// The call in flight.
    pub(super) current: Option<usize>,
    /// The last context received for each key.
    contexts: BTreeMap<(usize, usize), Context>,
    values: u64,
}

impl Driver {
    pub(super) fn new(proc: ProcId, left: usize) -> Self {
        Self { proc, left, current: None, contexts: BTreeMap::new(), values: 0 }
    }

    /// The next call, as an input for the client.
    pub(super) fn next(
        &mut self,
        now_us: u64,
        rng: &mut Rng,
        (spaces, keys): (&[Space], usize),
        mix: Mix,
        history: &mut Vec<Op>,
    ) -> Input {
        self.left -= 1;
        let count = spaces.len() as u64;
        let space = mix.beat_us.map_or_else(|| rng.below(count), |beat_us| now_us / beat_us % count) as usize;
        let is_hot = rng.chance(mix.hot_per_mille);
        let key = if is_hot { 0 } else { rng.index(keys) };
        let item = Item { strict: spaces[space].strict, ..Item::new(&spaces[space].name, key_bytes(key)) };
        let mut known =
            self.contexts.get(&(space, key)).filter(|_| rng.chance(mix.contexts_per_mille)).cloned();
        let is_foreign = mix.foreign_per_mille > 0 && rng.chance(mix.foreign_per_mille);
        let foreign = known.as_mut().filter(|context| is_foreign && !context.is_empty());
        let is_foreign = foreign.map(|context| context.key_mark = foreign_mark(space, key)).is_some();
        let (draw, mut ttl_ms) = (rng.below(1000), None);
        let (asked, request) = if draw < mix.gets_per_mille {
            (Asked::Get, Call::Get { item })
        } else if draw < mix.gets_per_mille + mix.deletes_per_mille {
            (Asked::Delete, Call::Delete { item, context: known.clone() })
        } else {
            self.values += 1;
            ttl_ms = rng.chance(mix.fleeting_per_mille).then(|| rng.range(mix.ttl_ms.0, mix.ttl_ms.1));
            let item = Item { ttl_ms, ..item };
            let value = Bytes::from(format!("client {} value {}", self.proc.0, self.values));
            (Asked::Put(value.clone()), Call::Put { item, value, context: known.clone() })
        };
        let given = known.unwrap_or_default();
        let call = CallId(history.len() as u64);
        self.begin(now_us, Op { space, key, asked, ttl_ms, given, is_foreign, ..Op::default() }, history);
        Input::Call { call, request, ttl_ms: 0 }
    }

    /// Records the start of a call.
    pub(super) fn begin(&mut self, start_us: u64, op: Op, history: &mut Vec<Op>) {
        self.current = Some(history.len());
        history.push(Op { start_us, end_us: u64::MAX, ..op });
    }

    /// The call in flight is answered. `sent` is the write as it went over the wire, if one did.
    pub(super) fn answered(
        &mut self,
        now_us: u64,
        outcome: Outcome,
        sent: Option<(OpId, Context)>,
        history: &mut [Op],
    ) {
        let Some(op) = self.current.take().and_then(|id| history.get_mut(id)) else { return };
        op.end_us = now_us;
        if let Some((id, given)) = sent {
            op.op = Some(id);
            op.given = given;
        }
        let (told, context, by) = match outcome {
            Ok(Answer::Stored { context, by, .. }) => {
                (new_dot(&op.given, &context).map_or(Told::Unknown, Told::Stored), context, by)
            }
            Ok(Answer::Found { values, context, by, .. }) => {
                let values = values.into_iter().map(|version| (version.dot, version.value)).collect();
                (Told::Values(values, context.vector.clone()), context, by)
            }
            Ok(Answer::Missing { context, by, .. }) => {
                (Told::Values(Vec::new(), context.vector.clone()), context, by)
            }
            Ok(Answer::Told(_)) => return,
            Err(error) => {
                return op.told = match error.kind {
                    ErrorKind::Unknown => Told::Unknown,
                    ErrorKind::Failed
                    | ErrorKind::Timeout
                    | ErrorKind::Refused
                    | ErrorKind::Usage
                    | ErrorKind::Conflict => Told::Failed,
                };
            }
        };
        (op.told, op.fallbacks, op.needed) = (told, by.fallbacks, by.needed);
        self.contexts.insert((op.space, op.key), context);
    }
}

/// A put without a context.
pub(super) fn put(item: Item, value: impl Into<Bytes>) -> Call {
    Call::Put { item, value: value.into(), context: None }
}

pub(super) fn create_keyspace(name: &str, settings: KeyspaceSettings) -> Call {
    Call::Ask {
        to: Target::Manager,
        request: ClientRequest::CreateKeyspace { name: name.to_owned(), settings },
    }
}

pub(super) fn key_bytes(key: usize) -> Bytes {
    Bytes::from(format!("key{key}"))
}

/// The hash by which a causal context would identify this key if it came from another cluster with the same keyspaces.
fn foreign_mark(space: usize, key: usize) -> u32 {
    let keyspace = KeyspaceId(u16::try_from(space).unwrap_or_default());
    KeyMarks::new(new_cluster_id(1 << 100), keyspace).of(&key_bytes(key))
}

/// The new write's dot: the one in the reply's context that the request's did not cover.
fn new_dot(given: &Context, answered: &Context) -> Option<Dot> {
    let dots = answered.vector.entries().iter().map(|&(actor, seq)| Dot { actor, seq });
    answered.own.into_iter().chain(dots.rev()).find(|&dot| !given.covers(dot))
}
