//! The fast path of [`Engine::merge`]: an object of one sibling supersedes everything stored for its key.
//!
//! Nearly every put and delete is such an overwrite. The result of the merge is then the arriving object, so the
//! coordinator's bytes are the log record. A property test compares this with the general path.

use super::index::outline::{Outline, Stored, last_hour, records_of};
use super::log::record::{write_body, write_merge};
use super::{Engine, Found, Ticket};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::Shard;
use gtstore_protocol::version::{ObjectRef, SiblingRef, VersionVector};
use gtstore_protocol::wire::peer::Body;
use std::{iter, slice};

/// The only sibling of `object`, if it is a new write and the object's context covers everything in `held`.
#[inline]
pub(super) fn overwriting_sibling<'a, 'v>(
    object: &'a ObjectRef<'v>,
    held: Option<&Outline>,
) -> Option<&'a SiblingRef<'v>> {
    let [sibling] = object.siblings() else { return None };
    let is_superseded = |held: &VersionVector| !held.covers(sibling.dot) && object.context().descends(held);
    held.map(Outline::context).is_none_or(is_superseded).then_some(sibling)
}

impl Engine {
    /// Replaces the stored object in `found` with the sibling that [`overwriting_sibling`] returned.
    pub(super) fn overwrite(
        &mut self,
        (shard, key): (Shard, &[u8]),
        found: &Found,
        (context, sibling): (&VersionVector, &SiblingRef<'_>),
        body: Option<Body<'_>>,
        durability: Durability,
    ) -> Ticket {
        let before = found.outline.as_ref();
        self.forget_valueless(shard, key);
        if let Some(before) = before {
            for (location, hour) in records_of(before) {
                self.segments.drop_live(location, hour);
            }
        }
        let mut content = Stored::arriving(sibling, self.past.wall());
        if durability != Durability::Memory {
            let appended =
                self.log.append_with(durability == Durability::Sync, |batch, position| match body {
                    Some(body) => write_body(batch, position, shard, body),
                    None => write_merge(
                        batch,
                        position,
                        shard,
                        key,
                        context,
                        iter::empty(),
                        iter::once(sibling.clone()),
                    ),
                });
            self.note_appended(&appended);
            self.segments.add_live(appended.location, last_hour(sibling.expiry, content.kind));
            content.location = Some(appended.location);
        }
        let stored = sibling.with(content);
        self.emptied.note(slice::from_ref(&stored));
        self.index.replace(found.spot, key, before, (context, &stored), sibling.content);
        self.log.last_record()
    }
}

#[cfg(test)]
mod tests;
