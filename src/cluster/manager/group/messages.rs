//! The messages between managers. Both ends of a connection send the same ones, with request id 0.
//!
//! Consensus has no requests and replies. Each manager says what its disk holds, whenever that changes and with each
//! beat, and first sends the decree or vote that the other lacks.

use super::record::{Decree, Mark, Vote};
use crate::access::Version;
use crate::access::admin::AccessRequest;
use bytes::Bytes;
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
    /// A chosen decree.
    Decree(Arc<Decree>),
    /// The proposal on the sender's disk.
    Vote(Vote),
    /// A client's request, from a standby to the acting manager. The standby has checked the client's rights by
    /// this version of the access list.
    Relay { id: RequestId, judged_by: Version, request: Relayed },
    /// The `ClientReply` to it.
    Reply { id: RequestId, reply: Packed },
}

/// What a manager says of itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Heartbeat {
    /// The id of its data directory.
    pub id: DiskUuid,
    /// Random for each start.
    pub start: u64,
    /// 0 if its directory is empty.
    pub cluster_id: ClusterId,
    /// What it has synced.
    pub mark: Mark,
    pub stance: Stance,
}

/// A manager's part in the group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stance {
    /// It does not vote: it has yet to hear what it may have forgotten.
    Starting,
    /// It does not vote: its disk is full or stalled.
    Stalled,
    /// It hears no leader.
    Free,
    /// It hears a leader.
    Follows,
    /// It leads, and waits for its first decree.
    Contends,
    /// It leads, and serves nodes and clients.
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
    /// The id of its user.
    pub user: Option<u128>,
    pub has_shown_password: bool,
    /// Its `IP:PORT`.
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
