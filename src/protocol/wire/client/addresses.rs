//! Gives clients the addresses that nodes advertise for them, in place of those that nodes use among themselves.
//!
//! A server's event loop rewrites each reply as it is sent. So a client knows one address for each node, and needs no
//! support for `--advertise-clients`.

use super::{ClientReply, DataReply, DataResult, Reason, Rejection};
use crate::ring::{Level, Table};
use crate::types::NodeId;
use crate::wire::hello::{COPIES, KEYSPACE_STATES, LEVEL_TWELVE, LEVELS, LIMITS};
use crate::wire::table::{decode_table, encode_table, has_client_addrs};
use crate::wire::{client_table, keyspace_limits, level};
use bytes::Bytes;

impl ClientReply {
    /// This reply with the nodes' client-facing addresses, or `None` if it needs no change. `table` is the server's
    /// latest.
    #[must_use]
    pub fn for_clients(&self, table: &Table) -> Option<Self> {
        let replace = |node: NodeId, addr: &mut String| {
            table.client_addrs.get(&node).into_iter().for_each(|outer| addr.clone_from(outer));
        };
        if let ClientReply::Table(bytes) = self {
            // Use the client-facing addresses in the reply's own routing table. It may be older than `table`, and have
            // addresses that `table` no longer has.
            let plain = table_within(bytes.clone(), 0);
            return has_client_addrs(&plain).then(|| decode_table(bytes.clone()).ok()).flatten().map(
                |mut told| {
                    for (node, addr) in std::mem::take(&mut told.client_addrs) {
                        // Record the node's host in `machines` before its address is replaced. `gtstore health` needs
                        // the host, and could not derive it from the client-facing address.
                        let host = told.host(node).filter(|_| told.level >= Level::ELEVEN);
                        let machine = host.map(|host| (node, host.name.to_owned()));
                        told.machines.extend(machine);
                        told.members.entry(node).and_modify(|member| member.addr = addr);
                    }
                    ClientReply::Table(client_table(&encode_table(&told)))
                },
            );
        }
        if table.client_addrs.is_empty() {
            return None;
        }
        if let ClientReply::Contact(info) = self {
            let mut info = info.clone();
            info.nodes.iter_mut().for_each(|(node, addr)| replace(*node, addr));
            return Some(ClientReply::Contact(info));
        }
        let ClientReply::Status(status) = self else { return None };
        let mut status = status.clone();
        status.nodes.iter_mut().for_each(|row| replace(row.node, &mut row.addr));
        Some(ClientReply::Status(status))
    }

    /// This reply, downgraded for a client with these capabilities, or `None` if it needs no change. `capabilities` is
    /// called only for replies that may need a change.
    #[inline]
    #[must_use]
    #[doc(hidden)]
    pub fn within(&self, capabilities: impl FnOnce() -> u64) -> Option<Self> {
        if let ClientReply::Data(DataReply { by, result: DataResult::Refused(Reason::SEALED) }) = self {
            // A client of an earlier release would mistake `SEALED` (the keyspace takes no writes for a moment) for
            // damaged copies. Send it `CONTENDED` instead, which it retries in the same way.
            let result = DataResult::Refused(Reason::CONTENDED);
            return (capabilities() & KEYSPACE_STATES == 0)
                .then(|| ClientReply::Data(DataReply { by: by.clone(), result }));
        }
        if let ClientReply::Data(DataReply { result: DataResult::Refused(Reason::READ_ONLY), .. }) = self {
            // A client of release 0.4.0 would blame its quorum. It shows a text as it is, and does not retry.
            let text = || format!("{}, with the program of the servers' release", Rejection::ReadOnly);
            return (capabilities() & COPIES == 0).then(|| ClientReply::Error(text()));
        }
        let ClientReply::Table(bytes) = self else { return None };
        let readable = table_within(bytes.clone(), capabilities());
        (readable.len() < bytes.len()).then_some(ClientReply::Table(readable))
    }
}

/// Strips from an encoded table the outer layers, added by later releases, that a client with these capabilities cannot
/// read.
fn table_within(mut bytes: Bytes, capabilities: u64) -> Bytes {
    let lacks = |needed: u64| capabilities & needed != needed;
    if lacks(COPIES | LEVEL_TWELVE | KEYSPACE_STATES | LEVELS | LIMITS) {
        bytes = level::STANDBYS.inner(&bytes).unwrap_or(bytes);
    }
    if lacks(LEVEL_TWELVE | KEYSPACE_STATES | LEVELS | LIMITS) {
        bytes = level::TWELVE.inner(&bytes).unwrap_or(bytes);
    }
    if lacks(KEYSPACE_STATES | LEVELS | LIMITS) {
        bytes = level::STATES.inner(&bytes).unwrap_or(bytes);
    }
    if lacks(LEVELS | LIMITS) {
        bytes = level::SHARED.inner(&bytes).unwrap_or(bytes);
    }
    if lacks(LIMITS) {
        bytes = keyspace_limits::inner(&bytes).unwrap_or(bytes);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Member, MemberState};
    use crate::types::{ClusterId, DiskUuid};

    #[test]
    fn a_client_gets_the_table_of_a_cluster_that_has_only_the_outer_addresses() {
        let table = |addr: &str| {
            let mut table = Table::new(ClusterId(1), 1, 4);
            let (addr, zone, state) = (addr.to_owned(), String::new(), MemberState::Normal);
            table
                .members
                .insert(NodeId(1), Member { addr, disk_uuid: DiskUuid(1), zone, weight: 100, state });
            table
        };
        let (mut inner, mut outer) = (table("n1:7401"), table("host:17401"));
        outer.machines.insert(NodeId(1), "n1".to_owned());
        assert_eq!(ClientReply::Table(encode_table(&inner)).for_clients(&inner), None);
        inner.client_addrs.insert(NodeId(1), "host:17401".to_owned());
        let bytes = client_table(&encode_table(&inner));
        assert_eq!(decode_table(bytes.clone()).as_ref(), Ok(&inner));
        let told = ClientReply::Table(bytes).for_clients(&outer);
        assert_eq!(told, Some(ClientReply::Table(client_table(&encode_table(&outer)))));
    }
}
