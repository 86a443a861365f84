//! What all kinds of request have in common: how they are driven, and how they answer.

use super::bundle::PutId;
use crate::base::Requester;
use crate::env::Env;
use crate::io::{Answer, Answers, Output};
use crate::pending::{Event, RowId, Wait};
use crate::traffic::Served;
use bytes::Bytes;
use gtstore_engine::Wanted;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::client::bundle::Fate;
use gtstore_protocol::wire::client::{ClientReply, DATA_REPLY, DataReply, DataResult, Provenance, Rejection};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::field::Field;
use gtstore_protocol::wire::local;
use gtstore_protocol::wire::peer::{FORWARDED, PeerReply};
use std::ops::Range;

/// A request in flight.
pub(super) trait Request {
    /// Takes a row in the pending table unless it has one, and sends the first messages.
    fn start(&mut self, env: &mut Env) -> Step;

    /// Handles an event. It must expect replies that are late, duplicated, or of the wrong kind.
    fn on(&mut self, event: Event, env: &mut Env) -> Step;

    /// The request's pending row. A request takes a new one when replies to its earlier messages must no longer count.
    fn id(&self) -> RowId;

    /// What the request waits for after [`Step::Wait`].
    fn wait(&self) -> Wait;
}

/// Whether a request needs further events.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub(super) enum Step {
    Wait,
    Done,
}

/// Why a request's quorum was not begun. Nothing was changed.
#[derive(Debug)]
pub(super) enum NotBegun {
    /// These values must be read from the disk first.
    OnDisk(Vec<Wanted>),
    Refused(Rejection),
}

/// Who awaits the answer to a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplyTo {
    Client {
        requester: Requester,
        asked_at: Instant,
    },
    Forwarder(Requester),
    /// The request is a put of a bundle in an eventual keyspace.
    Bundle(PutId),
}

impl From<Rejection> for NotBegun {
    fn from(reason: Rejection) -> Self {
        NotBegun::Refused(reason)
    }
}

impl ReplyTo {
    /// Whether the request is from this node's Redis or HTTP port. Its deadline is then not that of its real client,
    /// which may give up at any time.
    pub fn is_port(self) -> bool {
        matches!(
            self,
            ReplyTo::Client { requester: Requester { conn: local::CONN | local::HTTP_CONN, .. }, .. }
        )
    }

    pub(super) fn is_redis_port(self) -> bool {
        matches!(self, ReplyTo::Client { requester: Requester { conn: local::CONN, .. }, .. })
    }

    /// Sends the answer. It is counted on the node that the client asked, so once in the cluster.
    pub fn send(self, reply: DataReply, env: &mut Env) {
        match self {
            ReplyTo::Client { requester: Requester { conn, request }, asked_at } => {
                let now = env.base.now;
                env.traffic.statistics.answered(
                    now.wall,
                    now.mono.micros_since(asked_at),
                    Served::of(&reply.result),
                    1,
                );
                if reply.result == DataResult::Refused(Rejection::Overloaded.into()) {
                    env.traffic.admission.count(now.mono);
                }
                env.base.out.push(Output::Reply { conn, request, message: ClientReply::Data(reply) });
            }
            ReplyTo::Forwarder(requester) => env.base.reply(requester, PeerReply::Forwarded(reply)),
            ReplyTo::Bundle(put) => {
                let is_stored = matches!(reply.result, DataResult::Stored { .. });
                put.end(if is_stored { Fate::Stored } else { Fate::InDoubt }, env);
            }
        }
    }

    /// Refuses a request that has reached no coordinator.
    pub fn refuse(self, reason: Rejection, env: &mut Env) {
        self.send(DataReply::refused(reason.into()), env);
    }
}

/// Sends the answers of a batch that began at `started`. Each requester comes with its range of the encoded `results`.
pub(super) fn answer_all(
    (served, started): (Served, Instant),
    by: &Provenance,
    results: Bytes,
    requesters: impl Iterator<Item = (ReplyTo, Range<usize>)>,
    env: &mut Env,
) {
    let now = env.base.now;
    let mut to = Vec::with_capacity(requesters.size_hint().1.unwrap_or(0));
    // Clients that asked at the same time are counted together.
    let (mut since, mut clients) = (started, 0);
    for (requester, result) in requesters {
        env.traffic.quorum_answered(now, started);
        let (Requester { conn, request }, kind) = match requester {
            ReplyTo::Client { requester, asked_at } => {
                if asked_at != since {
                    env.traffic.statistics.answered(now.wall, now.mono.micros_since(since), served, clients);
                    (since, clients) = (asked_at, 0);
                }
                clients += 1;
                (requester, DATA_REPLY)
            }
            ReplyTo::Forwarder(requester) => (requester, FORWARDED),
            ReplyTo::Bundle(put) => {
                put.end(Fate::Stored, env);
                continue;
            }
        };
        to.push(Answer { conn, request, kind, result });
    }
    env.traffic.statistics.answered(now.wall, now.mono.micros_since(since), served, clients);
    // A buffer that is exactly full becomes `Bytes` without a second allocation.
    let mut encoded = Writer::with_capacity(Provenance::BYTES_MIN);
    by.write(&mut encoded);
    env.base.out.push(Output::Answers(Answers { by: encoded.into_bytes(), results, to }));
}
