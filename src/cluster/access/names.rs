//! The one name of each node: that of its certificate, or else that of the host which it advertises.
//!
//! The manager notes in the access list which certificate each node has shown. So every server knows the names, also of
//! nodes that are down, and the table needs no place for them. A node with neither kind of name has only its number.

use core::net::IpAddr;
use gtstore_protocol::certificate::Holder;
use gtstore_protocol::limits::NODE_PORT;
use gtstore_protocol::limits::certs::COMMON_NAME_BYTES_MAX;
use gtstore_protocol::text::host_of;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::certs::Name;
use gtstore_protocol::wire::layout::structs;

/// A node and its name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeName {
    /// The node's id.
    pub node: NodeId,
    /// Two nodes may have the same name, as a lost node and its successor do.
    pub name: String,
    /// The holder of the certificate that has this name; `None` if it is the name of a host.
    pub holder: Option<Holder>,
}

structs! {
    NodeName { node, name: Name, holder }
}

/// The names of the `certified` nodes, and of those other members whose address has a host name.
#[must_use]
pub fn all<'a>(certified: &[NodeName], members: impl Iterator<Item = (NodeId, &'a str)>) -> Vec<NodeName> {
    let is_uncertified = |node| certified.iter().all(|named| named.node != node);
    let by_host = members
        .filter(|&(node, addr)| is_uncertified(node) && ip_of(addr).is_none() && !is_loopback(addr))
        .map(|(node, addr)| NodeName { node, name: name_at(addr), holder: None });
    certified.iter().cloned().chain(by_host).collect()
}

/// The name of a node at `HOST[:PORT]`: the first label of a host name, or a whole IP address. A port other than the
/// usual one is appended, so that the nodes of one machine differ.
#[must_use]
pub fn name_at(addr: &str) -> String {
    let host = host_of(addr);
    let port =
        addr[host.len()..].trim_start_matches(':').parse().ok().filter(|port| ![0, NODE_PORT].contains(port));
    let suffix = port.map(|port| format!("-{port}")).unwrap_or_default();
    let is_word = |label: &&str| !label.bytes().all(|byte| byte.is_ascii_digit());
    let label = host.split('.').next().filter(is_word).unwrap_or(host).trim_matches(['[', ']']);
    let plain = |letter: char| match letter {
        '.' | '_' => letter,
        _ if letter.is_ascii_alphanumeric() => letter.to_ascii_lowercase(),
        _ => '-',
    };
    label.chars().map(plain).take(COMMON_NAME_BYTES_MAX - suffix.len()).chain(suffix.chars()).collect()
}

/// Whether `HOST[:PORT]` means the machine that dials it.
#[must_use]
pub fn is_loopback(addr: &str) -> bool {
    host_of(addr).eq_ignore_ascii_case("localhost") || ip_of(addr).is_some_and(|ip| ip.is_loopback())
}

fn ip_of(addr: &str) -> Option<IpAddr> {
    host_of(addr).trim_matches(['[', ']']).split('%').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_follows_from_an_address() {
        for (addr, name) in [
            ("db2:7401", "db2"),
            ("DB2", "db2"),
            ("gtstore-0.gtstore.prod.svc:7401", "gtstore-0"),
            ("db2.example:7402", "db2-7402"),
            ("10.0.0.5:7401", "10.0.0.5"),
            ("127.0.0.1:0", "127.0.0.1"),
            ("[2001:db8::7]:7402", "2001-db8--7-7402"),
        ] {
            assert_eq!(name_at(addr), name);
        }
        assert_eq!(name_at(&format!("{}:65535", "h".repeat(63))).len(), COMMON_NAME_BYTES_MAX);
    }

    #[test]
    fn a_certificate_names_a_node_before_its_host_does_and_an_ip_address_names_none() {
        let certified = [NodeName { node: NodeId(1), name: "n1".to_owned(), holder: Some(Holder(9)) }];
        let members = (1..).map(NodeId).zip(["db1:7401", "db2:7401", "10.0.0.3:7401", "localhost:7404"]);
        let names: Vec<_> =
            all(&certified, members).into_iter().map(|named| (named.node.0, named.name)).collect();
        assert_eq!(names, [(1, "n1".to_owned()), (2, "db2".to_owned())]);
    }
}
