//! The copies that a read has collected: which node holds what, their merge, and which nodes need a repair.
//!
//! Absence is never a version: a node that holds nothing adds nothing to the merge. This module sends no messages.

use gtstore_protocol::types::NodeId;
use gtstore_protocol::version::Object;
use smallvec::SmallVec;
use std::borrow::Cow;

#[derive(Debug, Default)]
pub(super) struct Copies {
    /// Distinct objects. There is nearly always just one.
    held: SmallVec<Held, 1>,
    /// Owners that hold nothing.
    absent: SmallVec<NodeId, 4>,
    /// Owners that cannot read their copy. They do not count toward the quorum, but are repaired.
    pub(super) unreadable: Vec<NodeId>,
    /// Hints that fallbacks keep.
    pub(super) hints: Vec<Object>,
}

/// Names one of the distinct objects.
#[derive(Clone, Copy, Debug)]
pub(super) struct CopyId(usize);

#[derive(Debug)]
struct Held {
    object: Object,
    by: SmallVec<NodeId, 4>,
}

impl Copies {
    /// Adds an object, unless an equal one is known.
    pub(super) fn add(&mut self, object: Object) -> CopyId {
        CopyId(self.held.iter().position(|held| held.object == object).unwrap_or_else(|| {
            self.held.push(Held { object, by: SmallVec::new() });
            self.held.len() - 1
        }))
    }

    /// Records what an owner holds, in place of anything that it reported before.
    pub(super) fn report(&mut self, owner: NodeId, copy: Option<CopyId>) {
        if self.has_reported(owner) {
            self.absent.retain(|node| *node != owner);
            self.held.iter_mut().for_each(|held| held.by.retain(|node| *node != owner));
        }
        match copy.and_then(|copy| self.held.get_mut(copy.0)) {
            Some(held) => held.by.push(owner),
            None => self.absent.push(owner),
        }
    }

    /// The merged object and the owners that hold less; `None` if all agree. From then on those owners count as holding
    /// the merged object.
    pub(super) fn take_repairs(&mut self) -> Option<(Object, Vec<NodeId>)> {
        if self.reported().count() <= 1
            && self.absent.is_empty()
            && self.unreadable.is_empty()
            && self.hints.is_empty()
        {
            return None;
        }
        let merged = self.merged()?.into_owned();
        let behind = self.held.iter().filter(|held| held.object != merged).flat_map(|held| &held.by);
        let mut owners: Vec<NodeId> = self.absent.iter().chain(behind).copied().collect();
        let copy = self.add(merged.clone());
        owners.iter().for_each(|&owner| self.report(owner, Some(copy)));
        owners.append(&mut self.unreadable);
        Some((merged, owners))
    }

    pub(super) fn object(&self, copy: CopyId) -> Option<&Object> {
        self.held.get(copy.0).map(|held| &held.object)
    }

    /// The bytes of the values of all copies and hints.
    pub(super) fn bytes(&self) -> usize {
        let objects = self.held.iter().map(|held| &held.object).chain(&self.hints);
        objects.map(|object| object.value_bytes()).sum()
    }

    pub(super) fn has_reported(&self, owner: NodeId) -> bool {
        self.absent.contains(&owner) || self.held.iter().any(|held| held.by.contains(&owner))
    }

    pub(super) fn is_absent_somewhere(&self) -> bool {
        !self.absent.is_empty()
    }

    /// All copies and hints as one object.
    pub(super) fn merged(&self) -> Option<Cow<'_, Object>> {
        let mut copies = self.reported().chain(&self.hints);
        let mut merged = Cow::Borrowed(copies.next()?);
        for copy in copies {
            merged.to_mut().merge(copy);
        }
        Some(merged)
    }

    fn reported(&self) -> impl Iterator<Item = &Object> {
        self.held.iter().filter(|held| !held.by.is_empty()).map(|held| &held.object)
    }
}
