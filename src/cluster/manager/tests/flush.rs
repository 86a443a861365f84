//! A flush is begun only if it is likely to take effect at once.

use super::bench::Bench;
use super::*;
use gtstore_protocol::ring::Durability;

fn is_replaced(age_ms: u64, is_group_short: bool) -> bool {
    let mut bench = Bench::new(3);
    let message = NodeToManager::WantKeyspace { name: "redis-0".to_owned(), durability: Durability::Sync };
    bench.tell(Input::Node { conn: ConnId(1), message });
    bench.pass(1000);
    bench.manager.is_group_short = is_group_short;
    let (keyspace, seen) = (KeyspaceId::FIRST_STRONG, WallMs(bench.now_ms - age_ms));
    bench.tell(Input::Node { conn: ConnId(1), message: NodeToManager::WantFlush { keyspace, seen } });
    bench.pass(1000);
    bench.manager.table().is_draining(keyspace)
}

#[test]
fn a_flush_is_declined_if_it_is_late_or_a_manager_is_silent() {
    assert_eq!([is_replaced(0, false), is_replaced(4000, false), is_replaced(0, true)], [true, false, false]);
}
