//! Whether enough nodes are up for a quorum, as one process sees them. Readiness goes by this.

use gtstore_protocol::ring::Table;
use gtstore_protocol::types::Health;
use gtstore_protocol::wire::client::ClusterStatus;

/// Whether enough nodes are up for a quorum of the default keyspace, counting fallbacks. If not, every request that
/// needs more than one copy is refused.
pub(crate) fn is_served(status: &ClusterStatus, table: &Table) -> bool {
    let needed = table.keyspace("").map_or(1, |(_, keyspace)| keyspace.settings.r.max(keyspace.settings.w));
    // A node that waits to join is neither an owner nor a fallback.
    status.nodes.iter().filter(|row| row.health <= Health::Suspected && row.sectors.0 > 0).count()
        >= needed.into()
}
