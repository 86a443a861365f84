//! The messages between managers. Both ends of a connection send the same ones, with request id 0.
//!
//! Consensus has no requests and replies. Each manager reports what its disk holds, whenever that changes and with each
//! heartbeat. Before that it sends the chosen value (decree) or the proposal (vote) that the receiver lacks.

use super::record::{Decree, Mark, Vote};
use bytes::Bytes;
use gtstore_access::Version;
use gtstore_access::admin::AccessRequest;
use gtstore_protocol::limits::{ADDR_BYTES_MAX, GROUP_BODY_BYTES_MAX};
use gtstore_protocol::types::{ClusterId, DiskUuid, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::codec::{DecodeError, Writer};
use gtstore_protocol::wire::field::Max;
use gtstore_protocol::wire::layout::{enums, messages, structs};
use std::sync::Arc;

/// A message from one manager to another.
#[derive(Clone, PartialEq, Debug)]
pub enum GroupMessage {
    /// The sender's state.
    Heartbeat(Heartbeat),
    /// A version of the managers' state that Paxos has chosen.
    Decree(Arc<Decree>),
    /// The Paxos proposal that the sender has stored on its disk.
    Vote(Vote),
    /// A client's request, from a standby to the acting manager. The standby has checked the client's rights by
    /// this version of the access list.
    Relay { id: RequestId, judged_by: Version, request: Relayed },
    /// The `ClientReply` to a relayed request.
    Reply { id: RequestId, reply: Packed },
}

/// The state that a manager reports to the other managers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Heartbeat {
    /// The id of the sender's data directory.
    pub id: DiskUuid,
    /// A random number that identifies this start of the sender's process.
    pub start: u64,
    /// The sender's cluster; 0 if its directory is empty.
    pub cluster_id: ClusterId,
    /// A summary of the Paxos state that the sender has synced to its disk.
    pub mark: Mark,
    pub stance: Stance,
}

/// A manager's part in the group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stance {
    /// The manager does not vote yet: it must first learn from the others what it may have forgotten.
    Starting,
    /// The manager does not vote, because its disk is full or stalled.
    Stalled,
    /// The manager hears no leader.
    Free,
    /// The manager hears a leader.
    Follows,
    /// The manager has become leader, and waits for its first proposal to be chosen.
    Contends,
    /// The manager leads, and serves nodes and clients.
    Acts,
}

/// A client's request.
#[derive(Clone, PartialEq, Debug)]
pub enum Relayed {
    /// A `ClientRequest`.
    Plain(Packed),
    /// A request about access. It has no sender on a server without `--tls`.
    Access { request: Box<AccessRequest>, sender: Option<Sender> },
}

/// The client of a relayed request, for the audit and for changes of its own login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sender {
    /// The id of the client's user.
    pub user: Option<u128>,
    pub has_shown_password: bool,
    /// The client's `IP:PORT`.
    pub peer: String,
    pub is_encrypted: bool,
}

/// A message of the client protocol.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Packed {
    kind: u8,
    body: Bytes,
}

impl Stance {
    pub(super) fn votes(self) -> bool {
        !matches!(self, Self::Starting | Self::Stalled)
    }

    pub(super) fn leads(self) -> bool {
        matches!(self, Self::Contends | Self::Acts)
    }
}

impl Packed {
    /// Encodes a message.
    pub fn of(message: &impl Message) -> Self {
        let mut body = Writer::default();
        message.encode(&mut body);
        Self { kind: message.kind(), body: body.into_bytes() }
    }

    pub(super) fn unpack<M: Message>(self) -> Result<M, DecodeError> {
        M::decode(self.kind, self.body)
    }
}

messages! {
    GroupMessage {
        0xa8 => Heartbeat(heartbeat),
        0xa9 => Decree(decree),
        0xaa => Vote(vote),
        0xab => Relay { id, judged_by, request },
        0xac => Reply { id, reply },
    }
}

structs! {
    Heartbeat { id, start, cluster_id, mark, stance }
    Sender { user, has_shown_password, peer: Max<ADDR_BYTES_MAX>, is_encrypted }
    Packed { kind, body: Max<GROUP_BODY_BYTES_MAX> }
}

enums! {
    Stance, "stance" { 1 => Starting, 2 => Stalled, 3 => Free, 4 => Follows, 5 => Contends, 6 => Acts }
    Relayed, "relayed request" { 1 => Plain(request), 2 => Access { request, sender } }
}
