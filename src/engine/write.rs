//! The write path: [`Engine::merge`] updates the index and appends one record to the turn's batch.
//!
//! It never waits for the disk: merging needs versions only, and the index has them all.

use super::index::outline::{Kind, Outline, Stored, find};
use super::log::record::{MergeRecord, Record};
use super::overwrite::overwriting_sibling;
use super::{Engine, Ticket};
use crate::ring::Durability;
use crate::types::{Dot, Key, Shard, WallMs};
use crate::version::{Content, Few, Object, Sibling};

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
    /// Merges another copy of a key's object into the stored one. All writes go through here.
    ///
    /// Memory changes at once; the write may be acknowledged when the disk has reported the
    /// ticket. New values are copied out of the buffers they came in.
    pub fn merge(&mut self, shard: Shard, key: &Key, object: &Object, durability: Durability) -> Merged {
        let spot = self.index.seek(shard, key);
        let before = self.index.outline_at(spot);
        if let Some(sibling) = overwriting_sibling(object, before.as_ref()) {
            let ticket =
                self.overwrite((shard, key), spot, before.as_ref(), (object.context(), sibling), durability);
            return Merged { ticket, changed: true, replaced: true };
        }
        self.merge_general((shard, key), before, object, durability)
    }

    /// Merges any object into `before`, the key's current outline.
    #[inline(never)]
    pub(super) fn merge_general(
        &mut self,
        (shard, key): (Shard, &Key),
        before: Option<Outline>,
        object: &Object,
        durability: Durability,
    ) -> Merged {
        let mut arriving = object.map(|sibling| Stored::arriving(sibling, self.past.wall()));
        if let Some(held) = &before {
            arriving = spare_values(held, arriving, self.long_past());
        }
        let mut after = before.clone().unwrap_or_default();
        let mut changed = after.merge(&arriving);
        changed |= heal(&mut after, &arriving);
        if !changed {
            return Merged { ticket: self.log.last_record(), changed: false, replaced: false };
        }
        let is_new = |sibling: &Sibling<Stored>| {
            let held = before.as_ref().and_then(|outline| find(outline, sibling.dot));
            held.is_none_or(|held| {
                held.content.damaged && !sibling.content.damaged || held.stamp < sibling.stamp
            })
        };
        let (added, kept): (Vec<_>, Vec<_>) = after.siblings().iter().partition(|sibling| is_new(sibling));
        let with_value = |sibling: &&Sibling<Stored>| {
            find_content(object, sibling.dot).map(|whole| Sibling { stamp: sibling.stamp, ..whole.clone() })
        };
        let added: Vec<Sibling> = added.iter().filter_map(with_value).collect();
        let mut position = None;
        if durability != Durability::Memory {
            let record = MergeRecord {
                keyspace: shard.0,
                sector: shard.1,
                key: key.clone(),
                context: after.context().clone(),
                kept: kept.iter().map(|sibling| sibling.dot).collect(),
                added,
            };
            let sync = durability == Durability::Sync;
            let location = self.append(&Record::Merge(record), sync);
            position = Some(location.position);
            if kept.len() == after.siblings().len() {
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
        self.account(before.as_ref(), &after);
        self.index.install(shard, key, before.as_ref(), &after);
        let spot = self.index.seek(shard, key);
        for sibling in object.siblings() {
            if let (Content::Value(value), Some(held)) = (&sibling.content, find(&after, sibling.dot))
                && is_new(held)
            {
                self.index.keep_value(spot, sibling.dot, value, position);
            }
        }
        Merged { ticket: self.log.last_record(), changed: true, replaced: false }
    }
}

/// Keeps a value that another node has emptied until it is past this node's reaping horizon too, even if the
/// emptied copy has a higher stamp and would otherwise replace it.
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

fn find_content(object: &Object, dot: Dot) -> Option<&Sibling> {
    let siblings = object.siblings();
    siblings.binary_search_by_key(&dot, |sibling| sibling.dot).ok().and_then(|at| siblings.get(at))
}
