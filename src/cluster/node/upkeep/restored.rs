//! Drops the stale data of a directory that was restored from a snapshot or a backup.
//!
//! ```text
//! a peer knows a later state of this directory --> all shards shared with it are outdated
//!   compared with its complete copy: stale keys that it lacks are dropped, stale keys that differ are replaced
//! --> in doubt, as after a loss: merged with every other owner's copy --> healed
//! ```
//! Merging the restored copy would bring back keys that were deleted and reaped since. So it counts as lost, like a
//! dead disk, except for objects that cannot have been reaped: see [`is_stale`]. Those may be acknowledged writes from
//! after the restore, which the peer need not have.
//!
//! An owner that was not met yet may know more, so all other shards are in doubt meanwhile. The missed incarnation is
//! named as this directory's own only to the peer that knew it, once no shard is outdated and that is durable. A
//! restart before that finds itself behind again. When nothing is in doubt it becomes a former incarnation like any.
//!
//! If several nodes were restored, one that has not caught up replaces nobody's copy: a write that it lacks may be
//! acknowledged and exist only here. Shards shared with it are merely in doubt, and a deleted key may return.

use crate::env::Env;
use gtstore_engine::Outline;
use gtstore_protocol::types::{Actor, Key, NodeId, Shard};

/// Drops a stale key, if its shard is outdated and is being compared with a peer that is ahead.
pub(super) fn drop_stale(shard: Shard, key: &Key, peer: NodeId, env: &mut Env) {
    let trust = &env.replica.trust;
    // A stale strong key is harmless: the other owners ignore it, because it is older than their last checkpoint.
    if shard.0.is_strong() || !trust.is_put_back(shard) || !trust.yields_to(peer, shard, &env.base.view) {
        return;
    }
    if let Some(held) = env.replica.engine.outline(shard, key).filter(|held| is_stale(held, peer, env)) {
        env.replica.engine.forget(shard, key, held.context(), env.base.view.durability(shard.0));
    }
}

/// Makes the progress durable. Once the directory has caught up, tells the peers that knew a later state of it.
pub(super) fn record_progress(env: &mut Env) {
    for peer in env.replica.record_catch_up(&mut env.base) {
        env.introduce(peer);
    }
}

/// Whether an object may have been replaced and reaped since the snapshot. It cannot if its stamp is above all reaped
/// ones, because a replacement has a higher stamp still. Nor can it, whatever its client's clock said, if it was
/// coordinated here in an incarnation that the peer has not met.
fn is_stale(held: &Outline, peer: NodeId, env: &Env) -> bool {
    let met = env.peers.incarnations.met_by(peer);
    let unmet = || env.replica.identity.lives().map(|lived| lived.life).take_while(|&life| Some(life) != met);
    let is_unmet = |actor: Actor| actor.node == env.me() && unmet().any(|life| life == actor.incarnation);
    held.highest_stamp() <= env.replica.reaped_stamp()
        && !held.siblings().iter().any(|sibling| is_unmet(sibling.dot.actor))
}
