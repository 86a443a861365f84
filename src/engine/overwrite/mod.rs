//! The fast path of [`Engine::merge`]: an object of one sibling supersedes everything stored for its key.
//!
//! Nearly every put and delete is such an overwrite. The result of the merge is then the arriving object, so the
//! coordinator's bytes are the log record. A property test compares this with the general path.

use super::index::outline::{Location, Outline, Stored, last_hour, records_of};
use super::log::record::{write_body, write_merge, write_register};
use super::{Engine, Found};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Actor, Ballot, Shard};
use gtstore_protocol::version::{ObjectRef, SiblingRef, VersionVector};
use gtstore_protocol::wire::peer::{Body, Envelope};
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

/// An object of one sibling.
#[derive(Clone, Copy)]
pub(super) struct Sole<'a> {
    /// The entries of its version vector.
    pub(super) context: &'a [(Actor, u64)],
    pub(super) sibling: &'a SiblingRef<'a>,
}

/// How an overwrite gets its log record.
#[derive(Clone, Copy)]
pub(super) enum RecordSource<'a> {
    /// It is encoded from the object, which has this version vector.
    Object(&'a VersionVector),
    /// A coordinator has encoded its body.
    Body(Body<'a>),
    /// It is encoded from a frame's entry.
    Register(Ballot, Envelope<'a>),
    /// It is in the log already, and the caller logs its commit.
    Staged(Location),
}

impl Engine {
    /// Replaces the stored object in `found` with one that supersedes all of it.
    pub(super) fn overwrite(
        &mut self,
        (shard, key): (Shard, &[u8]),
        found: &Found,
        Sole { context, sibling }: Sole<'_>,
        source: RecordSource<'_>,
        durability: Durability,
    ) {
        let before = found.outline.as_ref();
        self.forget_valueless(shard, key);
        if let Some(before) = before {
            for (location, hour) in records_of(before) {
                self.segments.drop_live(location, hour);
            }
        }
        let mut content = Stored::arriving(sibling, self.past.wall());
        if durability != Durability::Memory {
            let sync = durability == Durability::Sync;
            let location = match source {
                RecordSource::Staged(location) => location,
                RecordSource::Body(body) => {
                    self.append_with(sync, |out, at| write_body(out, at, shard, body))
                }
                RecordSource::Register(ballot, envelope) => self.append_with(sync, |out, at| {
                    write_register(out, at, false, (shard, key), ballot, envelope)
                }),
                RecordSource::Object(context) => self.append_with(sync, |out, at| {
                    write_merge(out, at, shard, key, context, iter::empty(), iter::once(sibling.clone()))
                }),
            };
            self.segments.add_live(location, last_hour(sibling.expiry, content.kind));
            content.location = Some(location);
        }
        let stored = sibling.with(content);
        self.emptied.note(slice::from_ref(&stored));
        self.index.replace(found.spot, key, before, (context, &stored), sibling.content);
    }
}

#[cfg(test)]
mod tests;
