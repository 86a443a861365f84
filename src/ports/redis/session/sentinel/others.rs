//! The other sentinels that a client is told of. As in Redis, those that are down still count.

use crate::redis::session::addresses::{Address, if_reachable};
use crate::redis::session::host::{Host, Options};
use core::net::SocketAddr;
use gtstore_protocol::types::NodeId;

/// Another node, as a sentinel.
pub(super) struct Other {
    pub(super) node: NodeId,
    /// `None` if the node has not been heard since this one started.
    pub(super) address: Option<Address>,
    pub(super) is_up: bool,
}

/// The other sentinels for a client that has connected to `local`, with those that are up first.
///
/// A client of the sentinel's own port is given the other nodes' ports of that kind, where they have one. It may be
/// unable to log in at a Redis port, or take that for no sentinel.
pub(super) fn others(host: &dyn Host, options: &Options, local: SocketAddr) -> Vec<Other> {
    let (Some(table), me) = (host.table(), host.id()) else { return Vec::new() };
    let other = |node: NodeId| {
        let Some(ports) = host.redis_ports(node) else {
            return Some(Other { node, address: None, is_up: false });
        };
        let own_port = ports.sentinel.iter().filter(|_| options.sentinel.is_at(local));
        let address = own_port
            .chain(&ports.redis)
            .find_map(|addr| if_reachable(table, (me, local.ip()), node, addr))?;
        Some(Other { node, address: Some(address), is_up: host.redis_addr(node).is_some() })
    };
    let peers = table.present().map(|(node, _)| node).filter(|&node| node != me);
    let mut others: Vec<_> = peers.filter_map(other).collect();
    others.sort_by_key(|other| !other.is_up);
    others
}
