//! Asks a server where it answers HTTP, in the messages of protocol 1.
//!
//! Programs match on the enums of the client protocol, so those cannot gain variants. The request is therefore a dump
//! of a keyspace whose name is invalid, and the reply lists the address as its only key.

use super::{ClientReply, ClientRequest, DumpEntry};
use crate::types::{Key, SectorId};
use core::net::SocketAddr;

const KEYSPACE: &str = "/http";

/// The request.
#[must_use]
pub fn request() -> ClientRequest {
    ClientRequest::Dump { keyspace: KEYSPACE.to_owned(), prefix: Key::new(), after: None }
}

/// Whether a message is the request.
#[must_use]
pub fn is_request(message: &ClientRequest) -> bool {
    matches!(message, ClientRequest::Dump { keyspace, .. } if keyspace == KEYSPACE)
}

/// The reply of a server whose HTTP port is bound to this address; `None` if HTTP is off.
#[must_use]
pub fn reply(bound: Option<SocketAddr>) -> ClientReply {
    let entry = |addr: SocketAddr| DumpEntry {
        sector: SectorId(0),
        key: addr.to_string().into(),
        siblings: Vec::new(),
    };
    ClientReply::Dump { entries: bound.into_iter().map(entry).collect(), next: None }
}

/// The address in the entries of a reply.
#[must_use]
pub fn read(entries: &[DumpEntry]) -> Option<SocketAddr> {
    std::str::from_utf8(&entries.first()?.key).ok()?.parse().ok()
}
