//! The addresses at which a client reaches the nodes' Redis ports. Cluster clients and Sentinel clients are given them.

use super::host::{Host, Options};
use core::net::IpAddr;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::NodeId;
use std::collections::BTreeMap;

/// The address of a Redis port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Address {
    /// A name or an IP address. Redis writes IPv6 addresses without brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

impl Address {
    fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        Some(Self { host: host.trim_matches(['[', ']']).to_owned(), port: port.parse().ok()? })
    }

    fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }
}

/// The healthy nodes whose Redis port a client can reach, if it has reached this node at `local`. This node is always
/// among them. A port on loopback serves only clients on the node's own machine.
pub(super) fn reachable(
    host: &dyn Host,
    options: &Options,
    table: &Table,
    local: IpAddr,
) -> BTreeMap<NodeId, Address> {
    let (me, local) = (host.id(), local.to_canonical());
    let address_of = |node| {
        let addr = if node == me { &options.addr } else { host.redis_addr(node)? };
        Some((node, if_reachable(table, (me, local), node, addr)?))
    };
    let mut nodes: BTreeMap<_, _> = table.present().filter_map(|(node, _)| address_of(node)).collect();
    nodes.entry(me).or_insert_with(|| Address { host: local.to_string(), port: options.bound.port() });
    nodes
}

/// The address of one of `node`'s ports, if a client that has reached node `me` at `local` can use it.
pub(super) fn if_reachable(
    table: &Table,
    (me, local): (NodeId, IpAddr),
    node: NodeId,
    addr: &str,
) -> Option<Address> {
    let machine = |node| {
        let address = Address::parse(&table.members.get(&node)?.addr)?;
        (!address.is_loopback()).then_some(address.host)
    };
    let is_near = local.to_canonical().is_loopback() && machine(node) == machine(me);
    Address::parse(addr).filter(|address| is_near || !address.is_loopback())
}

/// A node's id as Redis would write it: 40 hexadecimal digits. Tools show the first few, so the node's number comes
/// first.
pub(super) fn long_id(table: &Table, node: NodeId) -> String {
    format!("{:08x}{:032x}", node.0, table.cluster_id.0)
}
