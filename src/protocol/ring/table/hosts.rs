//! Which members run on the same machine, and so fail together. The planner, the order of fallbacks and `health` all
//! ask here. See `docs/design/membership.md`, "Hosts".

use super::Table;
use crate::authority::host_of;
use crate::types::NodeId;

/// The name of the host of `127.0.0.1` and `[::1]`.
const LOCALHOST: &str = "localhost";

/// A machine that runs nodes. It lies within one zone: equal names in different zones are different hosts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Host<'a> {
    /// The nodes' `--machine`, or else the host of their advertised addresses.
    pub name: &'a str,
    /// The nodes' zone; empty if they have none.
    pub zone: &'a str,
}

impl Host<'_> {
    /// Whether the name is a loopback address.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        self.name == LOCALHOST || self.name.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }
}

impl Table {
    /// A member's host; `None` if the table does not list the node, or has no address for it.
    #[doc(hidden)]
    #[must_use]
    pub fn host(&self, node: NodeId) -> Option<Host<'_>> {
        let member = self.members.get(&node)?;
        let name = match self.machines.get(&node) {
            Some(machine) => machine.as_str(),
            None => match host_of(&member.addr).trim_matches(['[', ']']) {
                "127.0.0.1" | "::1" => LOCALHOST,
                name => name,
            },
        };
        (!name.is_empty()).then_some(Host { name, zone: &member.zone })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Level, Member, MemberState, Slot};
    use crate::types::{ClusterId, DiskUuid, SectorId};
    use crate::wire::client::ClientReply;
    use crate::wire::hello::{LEVELS, LIMITS};
    use crate::wire::{client_table, decode_table, encode_table};

    fn table(addrs: &[&str]) -> Table {
        let mut table = Table::new(ClusterId(1), 1, 4);
        for (id, &addr) in (1..).zip(addrs) {
            let (addr, zone, state) = (addr.to_owned(), String::new(), MemberState::Normal);
            table
                .members
                .insert(NodeId(id), Member { addr, disk_uuid: DiskUuid(1), zone, weight: 100, state });
        }
        table
    }

    fn names(table: &Table) -> Vec<&str> {
        table.members.keys().map(|&node| table.host(node).unwrap().name).collect()
    }

    #[test]
    fn a_host_is_the_named_machine_or_else_that_of_the_address() {
        let mut table = table(&["db1:1", "[::1]:2", "127.0.0.1:3", "127.0.0.2:4", "[fd00::1]:5", "pod:6"]);
        table.machines.insert(NodeId(6), "db1".to_owned());
        assert_eq!(names(&table), ["db1", "localhost", "localhost", "127.0.0.2", "fd00::1", "db1"]);
    }

    #[test]
    fn clients_see_the_hosts_behind_a_port_mapping_and_released_ones_read_the_table() {
        let mut table = table(&["db1:1", "db2:1", "pod:1"]);
        table.machines.insert(NodeId(3), "db3".to_owned());
        table.client_addrs = (1..=3).map(|id| (NodeId(id), format!("gate:{id}"))).collect();
        assert_eq!(decode_table(encode_table(&table)).as_ref(), Ok(&table));

        let reply = ClientReply::Table(client_table(&encode_table(&table))).for_clients(&table).unwrap();
        let decoded = |reply| match reply {
            ClientReply::Table(bytes) => decode_table(bytes).unwrap(),
            other => panic!("{other:?}"),
        };
        assert!(decoded(reply.within(|| LEVELS | LIMITS).unwrap()).machines.is_empty());
        assert_eq!(names(&decoded(reply)), ["db1", "db2", "db3"]);
    }

    #[test]
    fn fallbacks_on_a_host_without_an_owner_come_first() {
        let mut table = table(&["a:1", "a:2", "b:1", "c:1"]);
        for (sector, id) in table.sectors.iter_mut().zip(1..) {
            sector.slots = vec![Slot::Settled(NodeId(id))];
        }
        assert_eq!(table.fallbacks(SectorId(0)), [3, 4, 2].map(NodeId));
        table.level = Level::TEN;
        assert_eq!(table.fallbacks(SectorId(0)), [2, 3, 4].map(NodeId), "as nodes of 0.2.0 order them");
    }
}
