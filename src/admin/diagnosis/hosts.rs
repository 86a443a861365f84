//! The finding about sectors that have several copies on one host.

use crate::finding::{Finding, count_of};
use gtstore_protocol::ring::{Host, Level, Sector, Table};
use std::collections::BTreeSet;

/// Reports sectors that have several copies on one host. The advice is to rebalance if there are enough hosts, and
/// otherwise to add hosts. Nothing is reported while sectors move, or for a cluster on one loopback address, which is
/// meant to run on one machine. Nor is anything reported below cluster level (feature version) 11, where the routing
/// table does not record the nodes' machines.
pub(super) fn shared(table: &Table) -> Option<Finding> {
    if table.level < Level::ELEVEN || table.is_moving() {
        return None;
    }
    let hosts: BTreeSet<Host<'_>> = table.eligible().filter_map(|(node, _)| table.host(node)).collect();
    let first = hosts.first()?;
    let is_one_machine = hosts.iter().all(|host| host.name == first.name);
    if is_one_machine && first.is_loopback() {
        return None;
    }
    let crowded: Vec<Host<'_>> = table.sectors.iter().filter_map(|sector| repeated(table, sector)).collect();
    let (example, count) = (crowded.first()?.name, crowded.len() as u64);
    let text = format!(
        "{} several copies on one host, such as {example}",
        count_of(count, "sector has", "sectors have")
    );
    let hosts = if is_one_machine { 1 } else { hosts.len() };
    let finding = if hosts < usize::from(table.n) {
        let hosts = count_of(hosts as u64, "host", "hosts");
        let advice = "Copies that share a host fail together: start nodes on as many hosts as there are copies. If the \
                      nodes only share an address, give each its own '--machine'.";
        Finding::new("few_hosts", format!("{text}: there are {} copies, and only {hosts}", table.n), advice)
    } else {
        let advice = "Copies that share a host fail together: move them apart with 'gtstore cluster plan --balance \
                      count --apply'.";
        Finding::new("shared_hosts", text, advice)
    };
    Some(finding.counting(count))
}

/// A host that holds more than one copy of the sector.
fn repeated<'a>(table: &'a Table, sector: &Sector) -> Option<Host<'a>> {
    let mut seen = BTreeSet::new();
    sector.slots.iter().filter_map(|slot| table.host(slot.holder())).find(|&host| !seen.insert(host))
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::ring::{Member, MemberState, Slot};
    use gtstore_protocol::types::{ClusterId, DiskUuid, NodeId};

    /// A cluster with a node on each of these hosts, in which the first three own the only sector.
    fn cluster(hosts: &[&str]) -> Table {
        let mut table = Table::new(ClusterId(1), 3, 1);
        for (id, host) in (1..).zip(hosts) {
            let (addr, zone, state) = (format!("{host}:{id}"), String::new(), MemberState::Normal);
            table
                .members
                .insert(NodeId(id), Member { addr, disk_uuid: DiskUuid(1), zone, weight: 100, state });
        }
        table.sectors[0].slots = (1..=3).map(|id| Slot::Settled(NodeId(id))).collect();
        table
    }

    #[test]
    fn copies_that_share_a_host_are_reported_with_their_cause_except_on_one_loopback_address() {
        for (hosts, kind) in [
            (&["a", "b", "c", "a"][..], None),
            (&["a", "a", "b", "c"], Some("shared_hosts")),
            (&["a", "a", "b"], Some("few_hosts")),
            (&["a", "a", "a"], Some("few_hosts")),
            (&["127.0.0.1", "localhost", "[::1]"], None),
            (&["127.0.0.1", "127.0.0.1", "127.0.0.2"], Some("few_hosts")),
        ] {
            assert_eq!(shared(&cluster(hosts)).map(|finding| finding.kind), kind, "{hosts:?}");
        }
    }

    #[test]
    fn pods_with_addresses_of_their_own_are_judged_by_their_machines() {
        let mut table = cluster(&["pod-0", "pod-1", "pod-2"]);
        table.machines = [1, 2].map(|id| (NodeId(id), "worker".to_owned())).into();
        assert_eq!(
            shared(&table).unwrap().text,
            "1 sector has several copies on one host, such as worker: there are 3 copies, and only 2 hosts"
        );
    }
}
