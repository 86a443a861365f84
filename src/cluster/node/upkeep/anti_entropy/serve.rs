//! The passive side of anti-entropy: the replies to an owner that compares its copies with this node's.

use crate::base::Requester;
use crate::env::Env;
use crate::limits::TRANSFER_CHUNK_BYTES;
use crate::pending::{Event, RowId, Task};
use crate::upkeep::bulk::{Batch, ENTRY_OVERHEAD_BYTES, value_bytes};
use gtstore_engine::Loaded;
use gtstore_protocol::types::{Fence, Key, Shard};
use gtstore_protocol::wire::peer::{CompareReply, Listed, Place, Refusal};
use std::collections::BTreeMap;
use twox_hash::XxHash3_64;

/// Keys walked for one list, plus the rest of the last leaf. About a millisecond of the loop.
pub(super) const LISTED_AT_ONCE: usize = 4096;
/// Shards whose leaves are sent in one reply, 2 KiB each.
const DIFFERING_MAX: usize = 24;
/// Keys offered in one reply.
const OFFERED_MAX: usize = 4096;

/// Peers' requests for objects that wait for the disk.
#[derive(Debug, Default)]
pub struct Fetches(BTreeMap<RowId, (Requester, Place, Vec<Key>)>);

/// The objects of the first `taken` keys of a list. `lacking` counts the keys that this node has but cannot send.
pub(super) struct Objects {
    pub(super) batch: Batch,
    pub(super) taken: usize,
    lacking: usize,
}

/// The hash by which a list names a key.
pub(super) fn hash_of(key: &[u8]) -> u64 {
    XxHash3_64::oneshot(key)
}

/// Finds the first few shards whose hash trees differ, and those that cannot be compared because the tables differ or
/// the copy here is incomplete. `enforced` is the peer's fence, which this node may not know that it has missed.
pub fn compare_roots(places: &[(Place, u64)], enforced: Fence, env: &Env) -> CompareReply {
    let (mut differing, mut apart, mut compared) = (Vec::new(), Vec::new(), 0_u16);
    for &(place, root) in places {
        if differing.len() >= DIFFERING_MAX {
            break;
        }
        let is_incomplete = env.replica.is_incomplete(place.shard())
            || (env.replica.has_missed(enforced) && !place.keyspace.is_strong());
        if env.base.view.check_owner(place, None).is_err() || is_incomplete {
            apart.push(compared);
        } else if env.replica.engine.tree_root(place.shard()) != root {
            differing.push((place, env.replica.engine.tree_leaves(place.shard()).to_vec()));
        }
        compared = compared.saturating_add(1);
    }
    CompareReply::Differ { compared, apart, places: differing }
}

/// Compares the peer's list of the keys under some leaves with this node's. A key that differs is offered and wanted.
pub fn compare_lists(
    place: Place,
    leaves: &[u8],
    listed: &[Listed],
    env: &Env,
) -> Result<CompareReply, Refusal> {
    env.base.view.check_owner(place, None)?;
    if env.replica.is_incomplete(place.shard()) {
        return Err(Refusal::Unreadable);
    }
    let mut theirs: BTreeMap<u64, u64> = listed.iter().map(|entry| (entry.key, entry.object)).collect();
    let (mut offered, mut wanted, mut done, mut walked) = (Vec::new(), Vec::new(), 0_u16, 0);
    for &leaf in leaves {
        if walked >= LISTED_AT_ONCE || offered.len() >= OFFERED_MAX / 2 {
            break;
        }
        let before = (offered.len(), wanted.len());
        for (key, object) in env.replica.engine.tree_leaf(place.shard(), leaf) {
            walked += 1;
            let name = hash_of(&key);
            let their_object = theirs.remove(&name);
            if their_object != Some(object) {
                wanted.extend(their_object.map(|_| name));
                offered.push(key);
            }
        }
        // The rest of the peer's keys under this leaf are missing here. A key's leaf is the first byte of its hash.
        let first = u64::from(leaf) << 56;
        wanted.extend(theirs.range(first..=first | (u64::MAX >> 8)).map(|entry| *entry.0));
        if offered.len() > OFFERED_MAX {
            // The leaf does not fit. It comes first in the next request, and is then offered in parts.
            if done > 0 {
                offered.truncate(before.0);
                wanted.truncate(before.1);
            }
            break;
        }
        done = done.saturating_add(1);
    }
    offered.truncate(OFFERED_MAX);
    Ok(CompareReply::Listing { done, offered, wanted, reaped: env.replica.reaped_behind(place.shard()) })
}

impl Fetches {
    /// Replies with the objects of these keys, at once or when their values have come from the disk.
    pub fn serve(&mut self, to: Requester, place: Place, keys: &[Key], loaded: &Loaded, env: &mut Env) {
        if let Err(refusal) = env.base.view.check_owner(place, None) {
            return env.base.reply(to, refusal);
        }
        let Objects { batch, taken, lacking } = Objects::read(place.shard(), keys.iter(), loaded, env);
        if !batch.needs_disk() {
            let [taken, lacking] = [taken, lacking].map(|count| u16::try_from(count).unwrap_or(u16::MAX));
            env.base.reply(
                to,
                CompareReply::Objects { taken, lacking, fence: env.replica.fence(), entries: batch.entries },
            );
        } else if env.base.pending.is_full() {
            env.base.reply(to, Refusal::Overloaded);
        } else {
            // The keys must not pin the receive buffer.
            let keys = keys.iter().map(|key| Key::copy_from_slice(key)).collect();
            self.0.insert(batch.load(Task::Fetch, loaded, env), (to, place, keys));
        }
    }

    pub(in crate::upkeep) fn on(&mut self, id: RowId, event: Event, env: &mut Env) {
        let Event::Loaded(loaded) = event else { return };
        let Some((to, place, keys)) = self.0.remove(&id) else { return };
        match loaded {
            Ok(loaded) => self.serve(to, place, &keys, &loaded, env),
            Err(_) => env.base.reply(to, Refusal::Overloaded),
        }
    }
}

impl Objects {
    /// Reads as many objects as fill a message.
    pub(super) fn read<'a>(
        shard: Shard,
        keys: impl Iterator<Item = &'a Key>,
        loaded: &Loaded,
        env: &mut Env,
    ) -> Self {
        if env.replica.is_incomplete(shard) {
            // An incomplete copy may be older than tombstones that were reaped elsewhere.
            let count = keys.count();
            return Self { batch: Batch::default(), taken: count, lacking: count };
        }
        let (mut objects, mut bytes) = (Self { batch: Batch::default(), taken: 0, lacking: 0 }, 0);
        for key in keys {
            if bytes >= TRANSFER_CHUNK_BYTES {
                break;
            }
            bytes += ENTRY_OVERHEAD_BYTES
                + key.len()
                + env.replica.engine.outline(shard, key).as_ref().map_or(0, value_bytes);
            objects.taken += 1;
            objects.lacking += usize::from(!objects.batch.read(shard, key, loaded, env));
        }
        objects
    }
}
