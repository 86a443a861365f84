//! Holds back large values that are returned to a forwarding node, so that other replies do not queue behind them.
//!
//! Below level 12 a link is one stream. If hundreds of clients read large values through one node, every write and
//! probe of that node would wait until all those values have passed. Forwarded requests are answered in any order
//! anyway. From level 12 on, the link itself lets other replies pass between the parts of a long one.
//!
//! If the link is far behind as well, a large answer to a read is dropped, and the read is refused as overload.

use crate::limits::HELD_RELAY_BYTES_MAX;
use gtstore_net::sockets::Net;
use gtstore_protocol::limits::{LARGE_WRITE_BYTES_MIN, READ_BYTES_PER_TURN};
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::client::{DataReply, DataResult, KeyResult, Rejection};
use gtstore_protocol::wire::peer::{PeerReply, ReadReply, Refusal};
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
        let (bytes, bytes_max) = (value_bytes(reply), self.budget.cap(HELD_RELAY_BYTES_MAX));
        // Beyond the cap, replies are queued directly. The connection then backs up, and the peer's requests are no
        // longer read.
        let may_wait =
            bytes > LARGE_WRITE_BYTES_MIN && self.bytes + bytes <= bytes_max && !net.sends_parts(conn);
        if may_wait && (self.held.contains_key(&conn) || !has_room(net, conn)) {
            self.bytes += bytes;
            self.held.entry(conn).or_default().push_back((request, reply.clone()));
        } else if let Some(refusal) = refusal_of(reply, bytes).filter(|_| net.queued(conn) > bytes_max) {
            net.send(conn, request, &refusal);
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

/// If `reply` is a large answer to a read, returns the overload refusal that may be sent instead of it; otherwise
/// `None`. `bytes` are the reply's [`value_bytes`].
fn refusal_of(reply: &PeerReply, bytes: usize) -> Option<PeerReply> {
    if let PeerReply::Read(ReadReply::Held(object)) = reply {
        return (object.value_bytes() > LARGE_WRITE_BYTES_MIN).then(|| Refusal::Overloaded.into());
    }
    let (PeerReply::Forwarded(reply) | PeerReply::Unconfirmed { reply, .. }) = reply else { return None };
    let is_read = || match KeyResult::of(&reply.result) {
        KeyResult::Redis(replies) => !replies.writes,
        other => matches!(other, KeyResult::Found(_)),
    };
    (bytes > LARGE_WRITE_BYTES_MIN && is_read())
        .then(|| PeerReply::Forwarded(DataReply::refused(Rejection::Overloaded.into())))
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

    #[test]
    fn only_a_large_answer_to_a_read_may_be_dropped() {
        let may_drop = |bytes: usize, writes| {
            let result = DataResult::of_replies(vec![0; bytes].into(), writes);
            let (by, shards) = Default::default();
            let reply = PeerReply::Unconfirmed { reply: DataReply { by, result }, shards };
            refusal_of(&reply, value_bytes(&reply)).is_some()
        };
        assert!(may_drop(LARGE_WRITE_BYTES_MIN + 1, false));
        assert!(!may_drop(LARGE_WRITE_BYTES_MIN + 1, true) && !may_drop(LARGE_WRITE_BYTES_MIN, false));
    }
}
