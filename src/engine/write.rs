//! The write path: [`Engine::merge`] updates the index and appends one record to the turn's batch.
//!
//! It never waits for the disk: merging needs versions only, and the index has them all.

use super::index::outline::{Kind, Outline, Stored, find};
use super::log::record::write_merge;
use super::overwrite::{RecordSource, Sole, overwriting_sibling};
use super::{Engine, Found, HashedKey, Ticket};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Dot, Shard, WallMs};
use gtstore_protocol::version::{Few, Object, ObjectRef, Sibling, SiblingRef};
use gtstore_protocol::wire::peer::Body;

/// The result of a merge.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Merged {
    /// The disk request that makes the key's present object durable.
    pub ticket: Ticket,
    /// Whether the stored object changed.
    pub changed: bool,
    /// Whether the arriving object replaced the stored one entirely.
    pub replaced: bool,
}

impl Engine {
    /// Merges another copy of a key's object into the stored one.
    ///
    /// Memory changes at once; the write may be acknowledged when the disk has reported the
    /// ticket. New values are copied out of the buffers they came in.
    pub fn merge(&mut self, shard: Shard, key: &[u8], object: &Object, durability: Durability) -> Merged {
        let key = HashedKey::new(shard, key);
        self.merge_found((key, &self.find(key)), &object.borrowed(), None, durability)
    }

    /// Like [`merge`](Self::merge), for a key that was just looked up. If the object is
    /// already encoded, pass the bytes as `body` so that the log need not encode it again.
    #[inline]
    pub fn merge_found(
        &mut self,
        (key, found): (HashedKey<'_>, &Found),
        object: &ObjectRef<'_>,
        body: Option<Body<'_>>,
        durability: Durability,
    ) -> Merged {
        let (key, before) = ((key.shard, key.bytes), found.outline.as_ref());
        self.purge.tap(key.0, key.1, || Some(object.highest_stamp()));
        let Some(sibling) = overwriting_sibling(object, before) else {
            return self.merge_general(key, before, object, durability);
        };
        self.name_change(key.0, key.1);
        let source = body.map_or(RecordSource::Object(object.context()), RecordSource::Body);
        self.overwrite(key, found, Sole { context: object.context().entries(), sibling }, source, durability);
        Merged { ticket: self.log.last_record(), changed: true, replaced: true }
    }

    /// Merges any object into `before`, the key's current outline.
    #[inline(never)]
    pub(super) fn merge_general(
        &mut self,
        (shard, key): (Shard, &[u8]),
        before: Option<&Outline>,
        object: &ObjectRef<'_>,
        durability: Durability,
    ) -> Merged {
        let mut arriving = object.map(|sibling| Stored::arriving(sibling, self.past.wall()));
        if let Some(held) = before {
            arriving = spare_values(held, arriving, self.long_past());
        }
        let mut after = before.cloned().unwrap_or_default();
        let mut changed = after.merge(&arriving);
        changed |= heal(&mut after, &arriving);
        if !changed {
            return Merged { ticket: self.log.last_record(), changed: false, replaced: false };
        }
        if !self.settings.planted.is(Mutant::MergeUnnamed) {
            self.name_change(shard, key);
        }
        let is_new = |sibling: &Sibling<Stored>| {
            let held = before.and_then(|outline| find(outline, sibling.dot));
            held.is_none_or(|held| {
                held.content.damaged && !sibling.content.damaged || held.stamp < sibling.stamp
            })
        };
        let mut position = None;
        if durability != Durability::Memory {
            let kept = after.siblings().iter().filter(|sibling| !is_new(sibling)).map(|sibling| sibling.dot);
            let added = after.siblings().iter().filter(|sibling| is_new(sibling)).filter_map(|sibling| {
                find_content(object, sibling.dot).map(|whole| Sibling { stamp: sibling.stamp, ..*whole })
            });
            let location = self.append_with(durability == Durability::Sync, |batch, position| {
                write_merge(batch, position, shard, key, after.context(), kept, added)
            });
            position = Some(location.position);
            if !after.siblings().iter().any(is_new) {
                self.note_valueless(shard, key, location, &after);
            } else {
                self.forget_valueless(shard, key);
            }
            after = after.map(|sibling| {
                if is_new(sibling) {
                    Stored { location: Some(location), ..sibling.content }
                } else {
                    sibling.content
                }
            });
        }
        self.account(before, &after);
        self.index.install(shard, key, before, &after);
        for sibling in object.siblings() {
            if let (Some(value), Some(held)) = (sibling.content, find(&after, sibling.dot))
                && is_new(held)
            {
                self.index.keep_value(self.index.seek(shard, key), sibling.dot, value, position);
            }
        }
        Merged { ticket: self.log.last_record(), changed: true, replaced: false }
    }
}

/// Protects a stored value from an arriving copy whose bytes another node has dropped as expired. The value stays until
/// it has expired before `past` here too, even if the arriving copy has a higher stamp.
fn spare_values(held: &Outline, arriving: Outline, past: WallMs) -> Outline {
    let spared = |sibling: &Sibling<Stored>| {
        let held = (sibling.content.kind == Kind::Emptied).then(|| find(held, sibling.dot))??;
        let is_value = matches!(held.content.kind, Kind::Value(_)) && !held.has_expired(past);
        is_value.then_some(held.stamp)
    };
    if !arriving.siblings().iter().any(|sibling| spared(sibling).is_some()) {
        return arriving;
    }
    let siblings = arriving.siblings().iter();
    let siblings = siblings
        .map(|sibling| Sibling { stamp: spared(sibling).unwrap_or(sibling.stamp), ..sibling.clone() });
    Outline::from_parts(arriving.context().clone(), siblings.collect::<Few<_>>())
}

/// Replaces damaged siblings with intact ones from `arriving`. Returns whether any were replaced.
fn heal(after: &mut Outline, arriving: &Outline) -> bool {
    let heals = |sibling: &Sibling<Stored>| {
        sibling.content.damaged && find(arriving, sibling.dot).is_some_and(|found| !found.content.damaged)
    };
    if !after.siblings().iter().any(heals) {
        return false;
    }
    let siblings = after.siblings().iter().map(|sibling| match find(arriving, sibling.dot) {
        Some(whole) if heals(sibling) => Sibling { stamp: whole.stamp.max(sibling.stamp), ..whole.clone() },
        Some(_) | None => sibling.clone(),
    });
    *after = Outline::from_parts(after.context().clone(), siblings.collect::<Few<_>>());
    true
}

fn find_content<'a, 'v>(object: &'a ObjectRef<'v>, dot: Dot) -> Option<&'a SiblingRef<'v>> {
    let siblings = object.siblings();
    siblings.binary_search_by_key(&dot, |sibling| sibling.dot).ok().and_then(|at| siblings.get(at))
}
