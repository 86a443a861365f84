//! Holds back large values that are returned to a forwarding node, so that other replies do not queue behind them.
//!
//! A link is one stream. If hundreds of clients read large values through one node, every write and probe of that node
//! would wait until all those values have passed. Forwarded requests are answered in any order anyway.

use crate::limits::HELD_RELAY_BYTES_MAX;
use gtstore_net::sockets::Net;
use gtstore_protocol::limits::{LARGE_WRITE_BYTES_MIN, READ_BYTES_PER_TURN};
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::client::{DataReply, DataResult};
use gtstore_protocol::wire::peer::PeerReply;
use std::collections::{BTreeMap, VecDeque};

/// The large replies that wait for their links.
#[derive(Debug, Default)]
pub(super) struct Relays {
    held: BTreeMap<ConnId, VecDeque<(RequestId, PeerReply)>>,
    bytes: usize,
    pub(super) budget: Budget,
}

impl Relays {
    /// Sends a reply to a peer, or holds it back. A closed connection is not an error.
    pub(super) fn send(&mut self, net: &mut Net, conn: ConnId, request: RequestId, reply: &PeerReply) {
        let bytes = value_bytes(reply);
        // Beyond the cap, replies are queued directly. The connection then backs up, and the peer's requests are no
        // longer read.
        let may_wait =
            bytes > LARGE_WRITE_BYTES_MIN && self.bytes + bytes <= self.budget.cap(HELD_RELAY_BYTES_MAX);
        if may_wait && (self.held.contains_key(&conn) || !has_room(net, conn)) {
            self.bytes += bytes;
            self.held.entry(conn).or_default().push_back((request, reply.clone()));
        } else {
            net.send(conn, request, reply);
        }
    }

    /// Queues as many held replies as the connections have space for. Call this between turns, after the last turn's
    /// replies were flushed. Returns whether any were queued. If none were, a connection that drains will wake the
    /// event loop.
    pub(super) fn release(&mut self, net: &mut Net) -> bool {
        let held_bytes = self.bytes;
        self.held.retain(|&conn, replies| {
            // A closed connection reports an empty queue, so all its held replies are discarded here.
            while has_room(net, conn)
                && let Some((request, reply)) = replies.pop_front()
            {
                self.bytes -= value_bytes(&reply);
                net.send(conn, request, &reply);
            }
            !replies.is_empty()
        });
        self.bytes < held_bytes
    }
}

/// Whether the link has queued less than the peer reads in one turn.
fn has_room(net: &Net, conn: ConnId) -> bool {
    net.queued(conn) < READ_BYTES_PER_TURN
}

fn value_bytes(reply: &PeerReply) -> usize {
    let (PeerReply::Forwarded(reply) | PeerReply::Unconfirmed { reply, .. }) = reply else { return 0 };
    let DataReply { result: DataResult::Found { values, .. }, .. } = reply else { return 0 };
    values.iter().map(|version| version.value.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::wire::client::Version;

    #[test]
    fn a_value_counts_whoever_confirms_its_read() {
        let (dot, stamp, by, context, shards) = Default::default();
        let values = vec![Version { dot, stamp, expiry: None, value: "value".into() }];
        let reply = DataReply { by, result: DataResult::Found { values, context } };
        let replies = [PeerReply::Forwarded(reply.clone()), PeerReply::Unconfirmed { reply, shards }];
        assert_eq!(replies.each_ref().map(value_bytes), [5, 5]);
    }
}
