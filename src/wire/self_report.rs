//! What a node knows about its own readiness, clock and reaping, for `/readyz`, `/metrics`, `health` and `status`.
//!
//! Programs match on the client's enums, so the report has no variants of its own there. It is requested as a dump of a
//! keyspace whose name is invalid, and returned in the reply that carries opaque bytes.

use super::Backlog;
use super::client::{ClientReply, ClientRequest};
use super::codec::{Reader, Writer};
use super::field::{Field, List};
use super::layout::structs;
use crate::limits::MEMBERS_MAX;
use crate::types::NodeId;
use bytes::Bytes;

/// A node's report on itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SelfReport {
    /// It refuses new requests, and is about to exit.
    pub is_stopping: bool,
    /// The peers that it has yet to link up and compare copies with, including those that are down.
    pub awaited: Vec<NodeId>,
    /// The strong shards in which it does not vote yet, although no owner is down.
    pub learners: u32,
    /// The peers that are too far away to be served, each with its round trip in milliseconds.
    pub too_far: Vec<(NodeId, u32)>,
    /// Its clock minus the median of the cluster's clocks, in milliseconds; `None` until it has read another clock.
    pub clock_offset_ms: Option<i64>,
    /// The manager's clock minus that median, in milliseconds; `None` if it has no recent reading.
    pub manager_clock_offset_ms: Option<i64>,
    /// The state of reaping in the shards that it leads.
    pub backlog: Backlog,
}

structs! {
    SelfReport {
        is_stopping, awaited: List<MEMBERS_MAX>, learners, too_far: List<MEMBERS_MAX>, clock_offset_ms,
        manager_clock_offset_ms, backlog,
    }
}

impl SelfReport {
    /// The keyspace name that asks for the report.
    pub const KEYSPACE: &str = "/self";

    /// The request for a node's report.
    #[must_use]
    pub fn request() -> ClientRequest {
        ClientRequest::Dump { keyspace: Self::KEYSPACE.to_owned(), prefix: Bytes::new(), after: None }
    }

    /// The reply that carries this report.
    #[must_use]
    pub fn to_reply(&self) -> ClientReply {
        let mut out = Writer::default();
        self.write(&mut out);
        ClientReply::Table(out.into_bytes())
    }

    /// The report in a reply, if there is one.
    #[must_use]
    pub fn from_reply(reply: ClientReply) -> Option<Self> {
        let ClientReply::Table(bytes) = reply else { return None };
        let mut reader = Reader::new(bytes);
        let report = Self::read(&mut reader, "report").ok()?;
        reader.finish().ok().map(|()| report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_read_as_written_and_a_truncated_one_is_refused() {
        let (awaited, clock_offset_ms) = (vec![NodeId(2), NodeId(7)], Some(-10_800_000));
        let report = SelfReport { awaited, learners: 3, clock_offset_ms, ..SelfReport::default() };
        let ClientReply::Table(bytes) = report.to_reply() else { panic!("another reply") };
        for length in 0..bytes.len() {
            assert_eq!(SelfReport::from_reply(ClientReply::Table(bytes.slice(..length))), None);
        }
        assert_eq!(SelfReport::from_reply(ClientReply::Table(bytes)), Some(report));
    }
}
