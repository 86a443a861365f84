//! Looks through the owners' copies for what finished transactions must not leave behind.

use super::calls::KEYSPACES;
use crate::world::World;
use gtstore_protocol::types::WallMs;
use gtstore_values::register::{is_pinned, is_reserved, transaction_of};

/// Describes a key that an owner still keeps for a transaction, if there is one. With `must_reap`, any transaction
/// record or tombstone that is still stored counts too.
pub(crate) fn leftover(world: &World, must_reap: bool) -> Option<String> {
    let table = world.table()?;
    let keyspaces: Vec<_> = KEYSPACES.iter().filter_map(|name| Some(table.keyspace(name)?.0)).collect();
    for (proc, node) in world.nodes() {
        for shard in node.engine().places(Default::default()) {
            // A former owner's copy is never read.
            if !keyspaces.contains(&shard.0) || !world.owns(proc, table, shard) {
                continue;
            }
            for (key, outline) in node.engine().walk(shard, None) {
                let Some(sibling) = outline.winner() else { continue };
                let is_dead = is_reserved(&key) || sibling.expiry == Some(WallMs::DELETED);
                if is_pinned(sibling.stamp) {
                    return Some(format!("node{}: {key:?} of {shard:?} is still pinned", proc.0));
                } else if must_reap && is_dead {
                    let age_ms =
                        world.procs[proc.0].now(world.now_us).wall.0 as i64 - sibling.stamp.wall().0 as i64;
                    // An abort has its attempt's stamp, which may come from a clock that was ahead. It must stay until
                    // that time, or the attempt could still commit then.
                    if age_ms < 0 && transaction_of(&key).is_some_and(|id| world.seen.aborted.contains(&id)) {
                        continue;
                    }
                    return Some(format!(
                        "node{}: {key:?} of {shard:?} is {age_ms} ms old, and was not reaped",
                        proc.0
                    ));
                }
            }
        }
    }
    None
}
