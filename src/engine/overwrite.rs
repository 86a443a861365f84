//! The fast path of [`Engine::merge`]: an object of one sibling supersedes everything stored for its key.
//!
//! Nearly every put and delete is such an overwrite. The result of the merge is then the arriving object, so the log
//! record and the index entry are encoded straight from it. A property test compares this with the general path.

use super::index::Spot;
use super::index::outline::{Outline, Stored, last_hour, records_of};
use super::log::record::write_merge;
use super::{Engine, Ticket};
use crate::ring::Durability;
use crate::types::{Key, Shard};
use crate::version::{Content, Object, Sibling, VersionVector};
use std::{iter, slice};

/// The only sibling of `object`, if it is a new write and the object's context covers everything in `held`.
pub(super) fn overwriting_sibling<'a>(object: &'a Object, held: Option<&Outline>) -> Option<&'a Sibling> {
    let [sibling] = object.siblings() else { return None };
    let is_superseded = |held: &VersionVector| !held.covers(sibling.dot) && object.context().descends(held);
    held.map(Outline::context).is_none_or(is_superseded).then_some(sibling)
}

impl Engine {
    /// Replaces `before`, found at `spot`, with the sibling that [`overwriting_sibling`] returned.
    pub(super) fn overwrite(
        &mut self,
        (shard, key): (Shard, &Key),
        spot: Spot,
        before: Option<&Outline>,
        (context, sibling): (&VersionVector, &Sibling),
        durability: Durability,
    ) -> Ticket {
        let mut content = Stored::arriving(sibling, self.past.wall());
        if durability != Durability::Memory {
            let appended = self.log.append_with(durability == Durability::Sync, |batch, position| {
                write_merge(batch, position, shard, key, context, iter::empty(), iter::once(sibling))
            });
            self.book(&appended);
            self.segments.add_live(appended.location, last_hour(sibling.expiry, content.kind));
            content.location = Some(appended.location);
        }
        self.forget_valueless(shard, key);
        if let Some(before) = before {
            for (location, hour) in records_of(before) {
                self.segments.drop_live(location, hour);
            }
        }
        let stored = Sibling { dot: sibling.dot, stamp: sibling.stamp, expiry: sibling.expiry, content };
        self.emptied.note(slice::from_ref(&stored));
        let value = match &sibling.content {
            Content::Value(value) => Some(value),
            Content::Tombstone => None,
        };
        self.index.replace(spot, key, before, (context, &stored), value);
        self.log.last_record()
    }
}

#[cfg(test)]
mod tests;
