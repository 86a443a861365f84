//! Binds a context to one key of one keyspace of one cluster.
//!
//! A client may keep a context while its cluster is destroyed and recreated. In the new cluster that context would
//! replace values that nobody has read, so the mark includes the cluster. Clusters created by older releases leave
//! it out, so that their clients' contexts stay valid. The cluster id, which every node knows, shows which rule
//! applies.

use crate::types::{ClusterId, KeyspaceId};
use twox_hash::XxHash3_64;

const SUM_BITS: u32 = 32;

/// Makes a cluster id from a random number. Its low 32 bits are the checksum of the rest; an id from an older
/// release matches that only once in four billion.
#[must_use]
pub fn new_cluster_id(chance: u128) -> ClusterId {
    let random = chance >> SUM_BITS;
    ClusterId(random << SUM_BITS | u128::from(crc32c::crc32c(&random.to_le_bytes())))
}

/// Computes the key marks of one keyspace. A key mark is the hash that binds a context to its key.
#[derive(Clone, Copy, Debug)]
pub struct KeyMarks {
    seed: u64,
}

impl KeyMarks {
    /// Computes the hash seed that all keys of this cluster and keyspace share.
    #[inline]
    #[must_use]
    pub fn new(cluster: ClusterId, keyspace: KeyspaceId) -> Self {
        let of_cluster = if cluster == new_cluster_id(cluster.0) { (cluster.0 >> 64) as u64 } else { 0 };
        Self { seed: u64::from(keyspace.0) ^ of_cluster }
    }

    /// A 32-bit hash of cluster, keyspace and key. Two keys collide once in four billion.
    #[inline]
    #[must_use]
    pub fn of(self, key: &[u8]) -> u32 {
        (XxHash3_64::oneshot_with_seed(self.seed, key) >> 32) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key_mark(cluster: ClusterId, keyspace: KeyspaceId, key: &[u8]) -> u32 {
        KeyMarks::new(cluster, keyspace).of(key)
    }

    #[test]
    fn a_mark_is_of_one_key_of_one_keyspace_of_one_cluster() {
        let [one, other] = [1 << 77 | 5, 1 << 90 | 5].map(new_cluster_id);
        let mark = key_mark(one, KeyspaceId(1), b"k");
        assert_ne!(mark, key_mark(one, KeyspaceId(1), b"l"));
        assert_ne!(mark, key_mark(one, KeyspaceId(2), b"k"));
        assert_ne!(mark, key_mark(other, KeyspaceId(1), b"k"));
    }

    #[test]
    fn clusters_of_the_first_release_take_the_contexts_that_their_users_hold() {
        // A cluster id from an older release must give the key hash that those releases computed, which leaves out the
        // cluster.
        let mark = (XxHash3_64::oneshot_with_seed(3, b"cart") >> 32) as u32;
        assert_eq!(key_mark(ClusterId(0x1234_5678_9abc_def0), KeyspaceId(3), b"cart"), mark);
        assert_ne!(key_mark(new_cluster_id(0x1234_5678_9abc_def0 << 60), KeyspaceId(3), b"cart"), mark);
    }
}
