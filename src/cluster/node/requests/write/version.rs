//! Makes the object that a write stores: the new sibling with its dot and stamp, and the siblings that it keeps.
//!
//! Nothing is stored here, so every refusal of a new write means "not applied".

use crate::env::Env;
use crate::io::Lane;
use crate::limits::{HISTORY_ACTORS_DELETED_MAX, HISTORY_ACTORS_MAX, STAMP_AHEAD_MS_MAX};
use crate::peers::HintRoom;
use crate::requests::check::Checked;
use crate::requests::request::NotBegun;
use gtstore_engine::{Fetched, Found, HashedKey, Loaded, Outline, StoredSibling};
use gtstore_protocol::limits::{SIBLING_BYTES_MAX, SIBLINGS_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Conflict, Slot};
use gtstore_protocol::types::{Dot, Shard, Stamp, WallMs};
use gtstore_protocol::version::{Context, Few, Object, ObjectRef, Replaces, Sibling, SiblingRef};
use gtstore_protocol::wire::client::{Rejection, WriteRef};

/// A write that is ready to be stored.
#[derive(Debug)]
pub(super) struct Version<'a> {
    /// The object that every owner is to merge.
    pub(super) object: ObjectRef<'a>,
    pub(super) dot: Dot,
    pub(super) stamp: Stamp,
    /// The stamp may be raised once, above a concurrent write at another owner.
    pub(super) may_raise: bool,
}

/// The version for a write that this node has not seen before. It borrows the values of other siblings from `kept`.
#[inline(always)]
pub(super) fn new<'a>(
    (key, found): (HashedKey<'_>, &Found),
    write: &WriteRef<'a>,
    checked: &Checked,
    (loaded, kept): (&Loaded, &'a mut Option<Object>),
    env: &mut Env,
) -> Result<Version<'a>, NotBegun> {
    let is_lww = checked.settings.conflict == Conflict::Lww;
    // A further attempt replaces only what the client saw: other writes may have come since the first.
    let is_first = write.attempt == 0 || env.is_planted(Mutant::BlindRetry);
    let (nothing, absent) = (Context::default(), Outline::default());
    let seen = write.context.as_deref().unwrap_or(&nothing);
    let replaces = if is_lww && is_first { Replaces::All } else { Replaces::Seen(seen) };
    let held = found.outline.as_ref().unwrap_or(&absent);
    let dead = if is_first && !is_lww { dead_siblings(checked, held, env) } else { Vec::new() };
    let stays = |dot: Dot| match replaces {
        Replaces::All => false,
        Replaces::Seen(seen) => !seen.covers(dot) && !dead.contains(&dot),
    };
    // Siblings that stay are sent along, so their values are needed.
    let mut object = if held.siblings().iter().any(|sibling| stays(sibling.dot)) {
        check_not_stale(key.shard, env)?;
        let read = env.replica.engine.read(key.shard, key.bytes, stays, loaded);
        kept.insert(object_of(read, Rejection::Unreadable { copies: 1 })?).borrowed()
    } else {
        Object::from_sorted(held.context().clone(), Few::new())
    };
    let replaced = match held.highest_stamp() {
        _ if !is_first => seen.stamp,
        Stamp(0) => seen.stamp.max(env.replica.reaped_stamp()),
        highest => seen.stamp.max(highest),
    };
    let dot = env.replica.next_dot(object.context(), &seen.vector);
    let sibling = new_sibling(write, dot, replaced, env);
    let stamp = sibling.stamp;
    object.put(replaces, &seen.vector, sibling);
    check_limits(&object, write)?;
    Ok(Version { object, dot, stamp, may_raise: is_lww && is_first })
}

/// The version for a retry of a write that has its dot already. The object held now is stored again, which confirms
/// the write or its replacement.
pub(super) fn held<'a>(
    key: HashedKey<'_>,
    write: &WriteRef<'_>,
    dot: Dot,
    (loaded, kept): (&Loaded, &'a mut Option<Object>),
    env: &mut Env,
) -> Result<Version<'a>, NotBegun> {
    let held = env.replica.engine.read(key.shard, key.bytes, |_| true, loaded);
    let object = kept.insert(object_of(held, Rejection::Unconfirmed)?).borrowed();
    if !object.context().covers(dot) {
        // This node has dropped the write: it was reaped, its shard moved away, or the directory was restored.
        return Err(Rejection::Unconfirmed.into());
    }
    let sibling = object.siblings().iter().find(|sibling| sibling.dot == dot);
    let stamp = sibling.map_or(write.stamp, |sibling| sibling.stamp);
    Ok(Version { object, dot, stamp, may_raise: false })
}

/// Refuses a write whose quorum is out of reach, or for which the fallbacks have no room.
pub(super) fn check_quorum(write: &WriteRef<'_>, checked: &Checked, env: &Env) -> Result<(), Rejection> {
    let room = HintRoom::new(checked.settings.durability, write.value.is_none());
    let has_room = |fallback, absent| env.peers.full_fallbacks.may_keep(env.now(), fallback, absent, room);
    if !checked.can_reach_quorum(env, has_room) {
        let lacks_only_room = checked.can_reach_quorum(env, |_, _| true);
        return Err(if lacks_only_room { Rejection::HintsFull } else { Rejection::NoQuorum });
    }
    Ok(())
}

/// Refuses a write at a restored node that has not yet learned from another owner whether the shard is outdated. The
/// write would send old siblings along, which may have been replaced and reaped since the snapshot.
fn check_not_stale(shard: Shard, env: &Env) -> Result<(), Rejection> {
    if !env.replica.trust.is_restored() || !env.replica.trust.is_in_doubt(shard) {
        return Ok(());
    }
    let others = env.base.view.shared(shard).map(|shared| shared.others).unwrap_or_default();
    let has_met_one =
        others.iter().any(|&owner| env.peers.is_linked(owner) && env.peers.is_up(owner, Lane::Foreground));
    if has_met_one || others.is_empty() { Ok(()) } else { Err(Rejection::NoQuorum) }
}

/// The dots of tombstones and long-expired values. A new write replaces them even if its client has not read them.
/// Otherwise they would stay concurrent siblings for ever.
fn dead_siblings(checked: &Checked, held: &Outline, env: &Env) -> Vec<Dot> {
    let expires = held.siblings().iter().any(|sibling| sibling.expiry.is_some());
    let owners = checked.slots(env).iter().map(Slot::holder);
    let past = if expires { env.long_past_for_most(owners) } else { WallMs(0) };
    held.siblings().iter().filter(|sibling| sibling.is_over(past)).map(|sibling| sibling.dot).collect()
}

/// The sibling for a new write. It gets the client's stamp, which is the same in every attempt, raised above `replaced`
/// if necessary. The node that the client asked has [checked it](crate::intake) against the cluster's time.
#[inline]
fn new_sibling<'a>(write: &WriteRef<'a>, dot: Dot, replaced: Stamp, env: &Env) -> SiblingRef<'a> {
    let wall = env.base.now.wall;
    let ceiling = Stamp::at(WallMs(wall.0.saturating_add(STAMP_AHEAD_MS_MAX)));
    let stamp = write.stamp.min(ceiling).max(replaced.next());
    let expiry = write.value.and(write.ttl_ms).map(|ttl_ms| wall.expiry_after(ttl_ms));
    Sibling { dot, stamp, expiry, content: write.value }
}

#[inline]
fn check_limits(object: &ObjectRef<'_>, write: &WriteRef<'_>) -> Result<(), Rejection> {
    let new_bytes = write.value.map_or(0, <[u8]>::len);
    // The new value's bytes do not count. A retried large value is a sibling of the value that it is to replace, and
    // the two together could exceed the limit.
    if object.siblings().len() > SIBLINGS_MAX || object.value_bytes() - new_bytes > SIBLING_BYTES_MAX {
        return Err(Rejection::TooManySiblings { max: SIBLINGS_MAX as u16 });
    }
    let max = if write.value.is_none() { HISTORY_ACTORS_DELETED_MAX } else { HISTORY_ACTORS_MAX };
    if object.context().entries().len() > max {
        return Err(Rejection::HistoryFull { max: max as u16 });
    }
    Ok(())
}

fn object_of(fetched: Fetched, if_unreadable: Rejection) -> Result<Object, NotBegun> {
    match fetched {
        Fetched::Absent => Ok(Object::default()),
        Fetched::Whole(object) => Ok(object),
        Fetched::OnDisk(wanted) => Err(NotBegun::OnDisk(wanted)),
        Fetched::Unreadable => Err(if_unreadable.into()),
    }
}
