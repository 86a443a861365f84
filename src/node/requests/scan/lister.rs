//! Lists and counts the keys of this node's own copies, from the index alone and a bounded number at a time.

use crate::engine::{Kind, Outline};
use crate::limits::{SCAN_KEYS_MAX, SCAN_LOOKED_MAX, SLOT_LOOKED_MAX};
use crate::mutant::Mutant;
use crate::node::env::Env;
use crate::register::{is_pinned, is_reserved};
use crate::ring::{hash_slot, sector_of_slot};
use crate::shard_map::ShardMap;
use crate::types::{Epoch, Key, KeyspaceId, SectorId, Shard, WallMs};
use crate::wire::peer::{KeyPage, ListedKey, Position, Refusal, Scan};

/// See the module.
#[derive(Debug, Default)]
pub struct Lister {
    /// The hash roots at which shards had only tombstones. FLUSHDB leaves many, and the next one need not walk them.
    emptied: ShardMap<u64>,
}

/// What a copy says of its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// It is deleted, or is no client's key.
    Gone,
    Expired,
    Live,
    /// Only a read can tell.
    Unsure,
}

impl Lister {
    /// A page of this node's keys, and the sectors in it whose copies may be incomplete.
    pub fn list(&mut self, epoch: Epoch, scan: Scan, env: &Env) -> Result<(KeyPage, Vec<SectorId>), Refusal> {
        let (view, engine) = (&env.base.view, &env.replica.engine);
        let Some(table) = view.table().filter(|table| table.epoch >= epoch) else {
            return Err(Refusal::Behind(view.epoch()));
        };
        if table.epoch > epoch || !table.keyspaces.contains_key(&scan.keyspace) {
            return Err(Refusal::Stale(table.epoch));
        }
        let (mut page, mut doubted, mut looked) = (KeyPage::default(), Vec::new(), 0);
        for shard in owned((scan.keyspace, scan.from.sector), env) {
            if env.replica.withholds(shard) || engine.votes(shard).is_learner {
                doubted.push(shard.1);
            } else if self.emptied.get(&shard).copied().unwrap_or(0) != engine.tree_root(shard) {
                page.next = self.list_shard(shard, scan, (&mut page.keys, &mut looked), env);
            }
            if page.next.is_some() {
                break;
            }
        }
        Ok((page, doubted))
    }

    /// Frees what is kept for deleted keyspaces.
    pub fn forget_deleted(&mut self, env: &Env) {
        self.emptied.retain(|keyspace, _| !env.base.view.is_deleted(keyspace));
    }

    /// Adds a shard's keys to a page. Returns where the next page begins if this one is full.
    fn list_shard(
        &mut self,
        shard: Shard,
        scan: Scan,
        (keys, looked): (&mut Vec<ListedKey>, &mut usize),
        env: &Env,
    ) -> Option<Position> {
        let first = if shard.1 == scan.from.sector { scan.from.tag } else { 0 };
        let (count, now) = (usize::from(scan.count.clamp(1, SCAN_KEYS_MAX)), time_of(shard.0, env));
        let (mut last, mut is_empty) = (None, first == 0);
        for (tag, key, outline) in env.replica.engine.walk_from(shard, first) {
            // A position cannot part keys with the same tag.
            if (keys.len() >= count || *looked >= SCAN_LOOKED_MAX) && last != Some(tag) {
                return Some(Position { sector: shard.1, tag });
            }
            let state = state_of(shard.0, key, &outline, now, env);
            (last, is_empty, *looked) = (Some(tag), is_empty && state == State::Gone, *looked + 1);
            let is_listed = state != State::Gone && (state != State::Expired || scan.with_expired);
            if is_listed && keys.len() < SCAN_LOOKED_MAX {
                keys.push(ListedKey { key: Key::copy_from_slice(key), is_sure: state == State::Live });
            }
        }
        if is_empty {
            *self.emptied.slot(shard) = Some(env.replica.engine.tree_root(shard));
        }
        None
    }
}

/// The number of keys in a keyspace and of those with a lifetime, as this node's copies suggest. It is exact if the
/// node owns all sectors, is up to date, and has few keys.
pub fn estimate_keys(keyspace: KeyspaceId, env: &Env) -> (u64, u64) {
    let (engine, now) = (&env.replica.engine, time_of(keyspace, env));
    let shards: Vec<Shard> = owned((keyspace, SectorId(0)), env).collect();
    let stored: u64 = shards.iter().map(|&shard| engine.count(shard)).sum();
    let (mut looked, mut keys, mut expiring) = (0, 0, 0);
    for &shard in &shards {
        let share = (engine.count(shard) * SCAN_LOOKED_MAX as u64).div_ceil(stored.max(1));
        for (_, key, outline) in engine.walk_from(shard, 0).take(share as usize) {
            let exists = matches!(state_of(keyspace, key, &outline, now, env), State::Live | State::Unsure);
            let has_lifetime =
                outline.siblings().iter().any(|sibling| sibling.expiry > Some(WallMs::DELETED));
            (looked, keys, expiring) =
                (looked + 1, keys + u64::from(exists), expiring + u64::from(exists && has_lifetime));
        }
    }
    let sectors = env.table().map_or(0, |table| table.sectors.len() as u64);
    let scale = |count: u64| count * stored / looked.max(1) * sectors / shards.len().max(1) as u64;
    (scale(keys), scale(expiring))
}

/// The keys of a hash slot in this node's copy; `None` if its sector has too many to look through in one turn.
pub fn keys_in_slot(keyspace: KeyspaceId, slot: u16, env: &Env) -> Option<Vec<Key>> {
    let (engine, now) = (&env.replica.engine, time_of(keyspace, env));
    let shard = (keyspace, sector_of_slot(slot, env.table()?.sectors.len()));
    let keys = engine.walk_from(shard, 0).filter(|(_, key, outline)| {
        hash_slot(key) == slot
            && matches!(state_of(keyspace, key, outline, now, env), State::Live | State::Unsure)
    });
    (engine.count(shard) <= SLOT_LOOKED_MAX)
        .then(|| keys.map(|(_, key, _)| Key::copy_from_slice(key)).collect())
}

/// This node's shards of one keyspace, from one on.
fn owned(from: Shard, env: &Env) -> impl Iterator<Item = Shard> {
    let view = &env.base.view;
    view.shards(from)
        .take_while(move |shard| shard.0 == from.0)
        .filter(|&shard| view.route_of(shard).is_owner)
}

/// The time by which the keyspace's values expire, if it is known.
fn time_of(keyspace: KeyspaceId, env: &Env) -> Option<WallMs> {
    if keyspace.is_strong() { env.cluster_time().map(|time| time.earliest) } else { Some(env.base.now.wall) }
}

fn state_of(keyspace: KeyspaceId, key: &[u8], outline: &Outline, now: Option<WallMs>, env: &Env) -> State {
    let [sibling] = outline.siblings() else {
        return if outline.siblings().is_empty() { State::Gone } else { State::Unsure };
    };
    let is_strong = keyspace.is_strong();
    match (sibling.expiry, now) {
        _ if is_strong && is_reserved(key) => State::Gone,
        // The lock may hold a write that is committed.
        _ if is_strong && is_pinned(sibling.stamp) && !env.is_planted(Mutant::ListThroughLocks) => {
            State::Unsure
        }
        _ if sibling.content.kind == Kind::Tombstone => State::Gone,
        (Some(WallMs::DELETED), _) => State::Gone,
        (Some(expiry), Some(now)) if expiry <= now => State::Expired,
        (Some(_), None) => State::Unsure,
        (Some(_) | None, _) => State::Live,
    }
}
