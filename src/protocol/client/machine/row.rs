//! A row: the state of one call in flight.
//!
//! ```text
//!            pick                 Welcomed               Reply
//!  Placing ------> Waiting(server) ------> Sent(server) ------> answered, or Placing again
//!     ^                 |  Closed               |  Closed, silence
//!     +-----------------+-----------------------+
//! ```
//! *Placing* is waiting without a server, for contacts or for a table. A row that was refused and may be retried is
//! *Resting* first. If the retry depends on whether its keyspace is strong, it is *Classifying* before that.

use crate::client::error::{Error, ErrorKind, Intent};
use crate::client::io::{CallId, ServerId, Target};
use crate::types::{Instant, RequestId};
use crate::version::Content;
use crate::wire::client::{
    ClientRequest, ClusterCommand, Command, Payload, Provenance, Rejection, Terms, TransactionCall, Write,
};

/// The id of a call in progress (a row). Ids increase, so calls are visited in the order in which they were made.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct RowId(pub(crate) u64);

/// Who receives the outcome of a call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Owner {
    /// The application, which made the call with this id.
    Caller(CallId),
    /// The callers of the puts in the bundle with this number.
    Bundle(u64),
    /// The client itself, which asked for contacts.
    Contacts,
    /// The client itself, which asked for the table.
    Table,
}

/// The operation that a call carries out.
#[derive(Clone, Debug)]
pub(crate) enum Job {
    Read {
        terms: Terms,
    },
    Write {
        terms: Terms,
        write: Write,
        applied: Applied,
    },
    /// Read a key to get the context for deleting it. The job then becomes a write with quorum `w`.
    ReadToDelete {
        terms: Terms,
        w: u8,
    },
    /// Any other request. `tried` lists the servers that have failed it.
    Ask {
        to: Target,
        request: ClientRequest,
        tried: Vec<ServerId>,
    },
}

/// Whether any attempt of a write was applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Applied {
    /// No attempt was sent, so the write has no operation id or stamp yet.
    Unsent,
    /// Every attempt was refused without effect.
    No,
    /// The attempt in flight, or an earlier one without a reply, may have been applied.
    Maybe,
}

/// What a call in progress is waiting for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Phase {
    /// The call has no server. It looks for one when its timer expires, or when a list of nodes or a routing table
    /// arrives.
    Placing,
    /// The call was refused, and backs off. It looks for a server again when its timer expires.
    Resting,
    /// A write with an unknown outcome waits for the routing table. That says whether its keyspace is strong, in which
    /// case the write is safe to repeat.
    Classifying,
    /// The request will be sent to this server as soon as its Welcome arrives.
    Waiting { server: ServerId, direct: bool },
    /// The request was sent at time `at`, and waits for its reply.
    Sent { server: ServerId, request: RequestId, at: Instant, patience: Patience },
}

/// How long a request has waited for its reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Patience {
    /// The request has waited less than half of `CLIENT_HOP_MS`, the time after which the client suspects a server.
    Fresh,
    /// The request has waited more than half of `CLIENT_HOP_MS`. If the server has been silent since the request was
    /// sent, it has been sent a liveness probe.
    Probed,
    /// The server is no longer probed: the call waits for it until its deadline.
    ToTheEnd,
}

/// The last failure of a call, which is reported if the call times out.
#[derive(Clone, Debug)]
pub(crate) enum Trouble {
    None,
    /// A server could not be reached or did not answer.
    Lost(String),
    Refused(Rejection, Provenance),
    /// A manager has refused the only attempt so far, because the managers have no leader.
    Declined(String),
}

/// An attempt that is still in flight on a slow server, after the call has moved to another. The slow server is alive
/// and may still reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Left {
    pub(crate) server: ServerId,
    pub(crate) request: RequestId,
}

/// A call in progress.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) owner: Owner,
    pub(crate) job: Job,
    pub(crate) deadline: Instant,
    /// The timeout in milliseconds. It starts again whenever a transient failure restarts the call.
    pub(crate) ttl_ms: u32,
    /// Until this time, a transient failure restarts the call with a fresh timeout instead of ending it with an error.
    pub(crate) insists_until: Option<Instant>,
    /// True for a put that must lose against every other write of its key.
    pub(crate) yields: bool,
    /// True for a put that has left a bundle. Other puts may have its operation id too, so that is never reused.
    pub(crate) shares_name: bool,
    /// When the call was made, on the real monotonic clock. Unlike the clock for deadlines, that includes the time for
    /// which the client was paused.
    pub(crate) began: Instant,
    pub(crate) phase: Phase,
    /// When the latest attempt was sent.
    pub(crate) sent: Instant,
    /// When the call's timer expires next. It is also the call's key in the client's set of timers.
    pub(crate) wake: Instant,
    /// Retries after refusals.
    pub(crate) retries: u8,
    /// True once the call has been retried at another node after a `NoQuorum` refusal. Each call gets one such retry
    /// that is not charged to the client's retry budget.
    pub(crate) is_rerouted: bool,
    /// The number of attempts that were sent. Those that a manager refused for lack of a leader are not counted.
    pub(crate) attempts: u8,
    pub(crate) not_owner: u8,
    /// How often the write got a new stamp because a node refused its stamp as too far from the cluster's time.
    pub(crate) restamps: u8,
    /// The last thing that went wrong.
    pub(crate) trouble: Trouble,
    /// The server that last refused or lost the request. Other servers are preferred.
    pub(crate) avoid: Option<ServerId>,
    /// Set when every server has refused connections: the time of the last redial before the call fails.
    pub(crate) last_round: Option<Instant>,
    /// An earlier attempt that may still be answered.
    pub(crate) left: Option<Left>,
    /// The bytes of key and value that the call counts toward the client's memory cap, `CLIENT_BYTES_MAX`.
    pub(crate) bytes: usize,
}

impl Row {
    /// Whether the call is a write, and whether that may have been applied.
    pub(crate) fn intent(&self) -> Intent {
        match &self.job {
            Job::Read { .. } | Job::Ask { .. } => Intent::Read,
            Job::ReadToDelete { .. } => Intent::WriteUnapplied,
            Job::Write { terms, write, .. } if only_reads(terms, write) => Intent::Read,
            Job::Write { applied, .. } => match applied {
                Applied::Unsent | Applied::No => Intent::WriteUnapplied,
                Applied::Maybe => Intent::WriteMaybeApplied,
            },
        }
    }

    /// The error that reports the call's last failure.
    pub(crate) fn error(&self) -> Error {
        match &self.trouble {
            Trouble::Declined(text) => Error::new(ErrorKind::Failed, text),
            Trouble::None => Error::deadline(self.intent(), None),
            Trouble::Lost(text) => Error::deadline(self.intent(), Some(text)),
            Trouble::Refused(reason, by) => Error::refused(self.intent(), *reason, by),
        }
    }

    /// The key and options of a read or write.
    pub(crate) fn terms(&self) -> Option<&Terms> {
        match &self.job {
            Job::Read { terms } | Job::ReadToDelete { terms, .. } | Job::Write { terms, .. } => Some(terms),
            Job::Ask { .. } => None,
        }
    }

    /// A copy of the call that restarts at `wake`. A write keeps its operation id.
    pub(crate) fn anew(&self, wake: Instant) -> Self {
        let mut row = Self {
            deadline: wake.after_ms(u64::from(self.ttl_ms)),
            phase: Phase::Resting,
            wake,
            retries: 0,
            is_rerouted: false,
            not_owner: 0,
            avoid: None,
            last_round: None,
            left: None,
            ..self.clone()
        };
        row.count_attempt();
        if let Job::Ask { tried, .. } = &mut row.job {
            tried.clear();
        }
        row
    }

    /// The payload of the call, if it is a write.
    pub(crate) fn payload(&self) -> Option<Payload<'_>> {
        let Job::Write { terms, write, .. } = &self.job else { return None };
        Some(Payload::of(terms.quorum, write.content.value()))
    }

    /// Whether the call is a request to the manager other than for the status or the table.
    pub(crate) fn may_change_cluster(&self) -> bool {
        let Job::Ask { to: Target::Manager, request, .. } = &self.job else { return false };
        !matches!(request, ClientRequest::Status | ClientRequest::Table { .. })
    }

    /// Whether the call is a command that changes the cluster, and has already been sent. It must not be sent again to
    /// another manager: if the first attempt was carried out, that manager would refuse the repeat.
    pub(crate) fn is_unrepeatable(&self) -> bool {
        let Job::Ask { request: ClientRequest::Cluster(command), .. } = &self.job else { return false };
        self.attempts > 0 && *command != ClusterCommand::Plan
    }

    /// Whether the request was sent to this server, or waits for its Welcome.
    pub(crate) fn is_at(&self, id: ServerId) -> bool {
        match self.phase {
            Phase::Placing | Phase::Resting | Phase::Classifying => false,
            Phase::Waiting { server, .. } | Phase::Sent { server, .. } => server == id,
        }
    }

    /// Counts an attempt that may have been applied, so that the next one is marked as a repeat.
    pub(crate) fn count_attempt(&mut self) {
        if let Job::Write { write, applied: Applied::Maybe, .. } = &mut self.job {
            write.attempt = write.attempt.saturating_add(1);
        }
    }

    /// Records that `server` has failed the request, so that the call's next attempt prefers other servers.
    pub(crate) fn leave(&mut self, server: ServerId) {
        self.avoid = Some(server);
        if let Job::Ask { tried, .. } = &mut self.job {
            tried.push(server);
        }
    }

    /// Records that a server was unreachable or silent. A read keeps an earlier refusal with replica counts
    /// instead, because that is more informative.
    pub(crate) fn note_lost(&mut self, why: String) {
        let counted = matches!(&self.trouble, Trouble::Refused(_, by) if by.slots > 0);
        if !(counted && self.intent() == Intent::Read || matches!(self.trouble, Trouble::Declined(_))) {
            self.trouble = Trouble::Lost(why);
        }
    }
}

/// Whether a write carries a command or a transaction that changes nothing.
fn only_reads(terms: &Terms, write: &Write) -> bool {
    let Content::Value(value) = &write.content else { return false };
    match Payload::of(terms.quorum, Some(value)) {
        Payload::Command(_) => Command::decode(value.clone()).is_ok_and(|command| command.is_read()),
        Payload::Transaction(_) => TransactionCall::decode(value.clone()).is_ok_and(|call| call.is_read()),
        Payload::Value(_) | Payload::Tombstone => false,
    }
}
