//! The receipt of an erasure. It names keys only by salted hashes, so that keeping it does not keep them.

use crate::hex::hex;
use crate::types::{ClusterId, Epoch, NodeId, WallMs};
use ring::digest::{SHA256, digest};
use std::fmt;

/// A statement that no file of any member holds certain keys or their values. It is not signed.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Receipt {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The epoch of the table that lists the members.
    pub epoch: Epoch,
    /// The keyspace's name.
    pub keyspace: String,
    /// 32 random hexadecimal digits.
    pub salt: String,
    /// For each key, in the order given: the SHA-256 of the salt's digits followed by the key, in hexadecimal.
    pub keys: Vec<String>,
    /// For each prefix, in the order given: its salted SHA-256, computed as for `keys`.
    pub prefixes: Vec<String>,
    /// The number of keys that this erasure is known to have deleted. Others were deleted before, or never existed.
    pub deleted: u64,
    /// Every member.
    pub nodes: Vec<ErasedNode>,
    /// The nodes that have left or were evicted. Their disks were not reached.
    pub former_nodes: Vec<NodeId>,
}

/// One member's part of a [`Receipt`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct ErasedNode {
    /// The node's id.
    pub node: NodeId,
    /// The node's address.
    pub addr: String,
    /// The node has removed all files that held any part of its log before this position.
    pub position: u64,
    /// When the node confirmed the removal, by its own clock.
    pub at: WallMs,
}

impl Receipt {
    /// The places from which an erasure cannot remove keys, as text for people.
    pub const NOT_REACHED: [&'static str; 5] = [
        "finished backups, snapshots and exports",
        "audit and log lines that name a key",
        "the disks of nodes that have left or were evicted",
        "freed disk blocks, memory and swap",
        "copies that clients have stored under other keys",
    ];

    /// Whether a key is one of the erased keys, or begins with one of the erased prefixes.
    #[must_use]
    pub fn covers(&self, key: impl AsRef<[u8]>) -> bool {
        let key = key.as_ref();
        let is_prefix = |length| self.prefixes.contains(&salted(&self.salt, &key[..length]));
        self.keys.contains(&salted(&self.salt, key))
            || (!self.prefixes.is_empty() && (1..=key.len()).any(is_prefix))
    }
}

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes: Vec<String> = self.nodes.iter().map(|erased| erased.node.to_string()).collect();
        write!(
            f,
            "erased from keyspace {:?} on nodes {} of cluster {} (receipt {})",
            self.keyspace,
            nodes.join(", "),
            self.cluster_id,
            self.salt
        )
    }
}

/// The hash that stands for a key or a prefix.
pub(super) fn salted(salt: &str, name: &[u8]) -> String {
    hex(digest(&SHA256, &[salt.as_bytes(), name].concat()).as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_is_that_of_the_salt_followed_by_the_key() {
        // The first example of FIPS 180-2, "abc".
        assert_eq!(salted("ab", b"c"), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    }
}
