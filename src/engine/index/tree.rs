//! The hash tree of one shard, which lets two owners find their differences cheaply.
//!
//! ```text
//! root                 the sum of all objects' hashes
//! leaves 0 .. 255      the sum over the keys whose tag begins with this byte: one stretch of the shelf
//! ```
//! Sums are independent of order, so a write subtracts the old hash and adds the new one.
//! A hash covers everything a merge compares: key, context, dots and stamps, including those of tombstones and
//! expired values. A damaged copy hashes differently from an intact one, so anti-entropy repairs it.

use super::outline::{Outline, Stored};
use gtstore_protocol::version::{Digest, Parts};

pub use gtstore_protocol::wire::peer::LEAVES;

/// A root and its leaves. A shard with few keys stores no leaves, and the index computes them on demand.
#[derive(Debug, Default)]
pub struct Tree {
    root: u64,
    leaves: Option<Box<[u64; LEAVES]>>,
}

/// The leaf under which a key lies, by its tag.
#[must_use]
pub fn leaf_of(tag: u32) -> usize {
    (tag >> 24) as usize
}

/// The lowest tag of a leaf.
#[must_use]
pub fn first_tag(leaf: u8) -> u32 {
    u32::from(leaf) << 24
}

impl Tree {
    /// Replaces an object's hash. 0 stands for no object.
    pub fn swap(&mut self, tag: u32, before: u64, after: u64) {
        if before != after {
            let change = after.wrapping_sub(before);
            self.root = self.root.wrapping_add(change);
            if let Some(leaf) = self.leaves.as_deref_mut().and_then(|leaves| leaves.get_mut(leaf_of(tag))) {
                *leaf = leaf.wrapping_add(change);
            }
        }
    }

    /// Stores the leaves, which must be up to date, or drops them.
    pub fn set_leaves(&mut self, leaves: Option<Box<[u64; LEAVES]>>) {
        self.leaves = leaves;
    }

    /// Whether the leaves are stored.
    #[must_use]
    pub fn has_leaves(&self) -> bool {
        self.leaves.is_some()
    }

    /// The sum of all object hashes.
    #[must_use]
    pub fn root(&self) -> u64 {
        self.root
    }

    /// The sum of the leaf under which a tag lies; 0 if the leaves are not stored.
    #[must_use]
    pub fn leaf(&self, tag: u32) -> u64 {
        self.leaves.as_deref().and_then(|leaves| leaves.get(leaf_of(tag))).copied().unwrap_or(0)
    }

    /// The sums by leaf, if they are stored.
    #[must_use]
    pub fn leaves(&self) -> Option<[u64; LEAVES]> {
        self.leaves.as_deref().copied()
    }
}

/// Mixed into the hash of an object that has a damaged sibling.
const UNREADABLE: u64 = 0x1d8e_4e27_c47d_124f;

/// The hash of an object.
#[must_use]
pub fn hash_of(tag: u32, outline: &Outline) -> u64 {
    hash_of_parts(tag, outline.parts())
}

/// The hash of an object given as context and siblings.
#[inline(always)]
pub fn hash_of_parts(tag: u32, parts: Parts<'_, Stored>) -> u64 {
    let damaged = parts.1.iter().any(|sibling| sibling.content.damaged);
    Digest::of_key(tag.into()).with(parts).with_mark(if damaged { UNREADABLE } else { 0 }).finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kind;
    use gtstore_protocol::types::{Actor, Dot, Incarnation, NodeId, Stamp};
    use gtstore_protocol::version::{Sibling, VersionVector};

    fn dot(node: u32, seq: u64) -> Dot {
        Dot { actor: Actor { node: NodeId(node), incarnation: Incarnation(1) }, seq }
    }

    fn outline(context: &[Dot], siblings: &[Dot], damaged: bool) -> Outline {
        let content = Stored { kind: Kind::Tombstone, location: None, slot: None, damaged };
        let siblings = siblings.iter().map(|&dot| Sibling { dot, stamp: Stamp(1), expiry: None, content });
        let context = VersionVector::from_entries(context.iter().map(|dot| (dot.actor, dot.seq)));
        Outline::from_parts(context, siblings.collect::<Vec<_>>())
    }

    #[test]
    fn whatever_differs_gives_another_hash() {
        let sole = hash_of(7, &outline(&[], &[dot(1, 5)], false));
        let others = [
            hash_of(8, &outline(&[], &[dot(1, 5)], false)),
            hash_of(7, &outline(&[], &[dot(2, 5)], false)),
            hash_of(7, &outline(&[], &[dot(1, 6)], false)),
            hash_of(7, &outline(&[], &[dot(1, 5)], true)),
            hash_of(7, &outline(&[dot(2, 1)], &[dot(1, 5)], false)),
            hash_of(7, &outline(&[dot(1, 5)], &[], false)),
            hash_of(7, &outline(&[], &[dot(1, 5), dot(2, 1)], false)),
        ];
        assert!(others.iter().all(|&other| other != sole && other != 0));
    }

    #[test]
    fn a_sum_comes_back_when_what_was_added_is_taken_away() {
        let mut tree = Tree::default();
        tree.set_leaves(Some(Box::new([0; LEAVES])));
        tree.swap(3 << 24, 0, 77);
        let before = (tree.root(), tree.leaves());
        tree.swap(9 << 24 | 5, 0, 123);
        assert_ne!(before.1, tree.leaves());
        tree.swap(9 << 24 | 5, 123, 456);
        tree.swap(9 << 24 | 5, 456, 0);
        assert_eq!(before, (tree.root(), tree.leaves()));
    }

    #[test]
    fn hashes_are_the_same_in_every_build() {
        let hash = hash_of(0x1234_5678, &outline(&[], &[dot(3, 99)], false));
        assert_eq!(hash, 1_447_386_015_164_074_090);
    }
}
