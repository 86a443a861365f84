//! Version vectors, and the context a client is given.

use crate::types::{Actor, Dot, Stamp};
use smallvec::SmallVec;

/// Entries stored without allocation: one per owner at the default replication factor.
const INLINE: usize = 3;

/// A version vector: for each actor, which is one incarnation of a node, the highest sequence number of its writes to
/// one key that has been seen.
///
/// The entries are sorted by actor. There are nearly always one to three, because only a key's owners coordinate its
/// writes.
#[derive(PartialEq, Eq, Debug, Default)]
pub struct VersionVector {
    entries: SmallVec<(Actor, u64), INLINE>,
}

impl Clone for VersionVector {
    /// Copies the entries in one piece; `SmallVec::clone` would push them one by one.
    #[inline]
    fn clone(&self) -> Self {
        let entries = match *self.entries {
            // A copy of fixed size is inlined, and needs no call of `memcpy`.
            [a, b, c] => SmallVec::inline([a, b, c]),
            _ => SmallVec::from(self.entries.as_slice()),
        };
        Self { entries }
    }
}

impl From<Dot> for VersionVector {
    #[inline]
    fn from(dot: Dot) -> Self {
        Self { entries: SmallVec::inline_with_length([(dot.actor, dot.seq); INLINE], 1) }
    }
}

impl VersionVector {
    /// Builds a vector from entries in any order. Of two entries for one actor, the higher is kept.
    #[must_use]
    pub fn from_entries(entries: impl IntoIterator<Item = (Actor, u64)>) -> Self {
        let mut vector = Self::default();
        for (actor, seq) in entries {
            vector.add(Dot { actor, seq });
        }
        vector
    }

    /// Builds a vector from `count` calls of `next`, which must yield entries in actor order. `None` if a call fails.
    #[inline(always)]
    #[doc(hidden)]
    pub fn from_sorted(count: usize, mut next: impl FnMut() -> Option<(Actor, u64)>) -> Option<Self> {
        if count > INLINE {
            let mut entries = Vec::with_capacity(count);
            for _ in 0..count {
                entries.push(next()?);
            }
            return Some(Self { entries: entries.into() });
        }
        // Unrolled, so that the entries stay in registers.
        let a = if count > 0 { next()? } else { Default::default() };
        let b = if count > 1 { next()? } else { a };
        let c = if count > 2 { next()? } else { a };
        Some(Self { entries: SmallVec::inline_with_length([a, b, c], count) })
    }

    /// Records a write: raises the entry of the node that issued `dot` to at least the write's sequence number.
    #[inline]
    pub fn add(&mut self, dot: Dot) {
        match self.entries.iter_mut().find(|entry| entry.0 == dot.actor) {
            Some(entry) => entry.1 = entry.1.max(dot.seq),
            None => {
                let at = self.entries.partition_point(|entry| entry.0 < dot.actor);
                self.entries.insert(at, (dot.actor, dot.seq));
            }
        }
    }

    /// Removes all entries.
    #[inline]
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Takes the maximum with `other`, actor by actor.
    #[inline]
    pub fn join(&mut self, other: &Self) {
        for &(actor, seq) in other.entries() {
            self.add(Dot { actor, seq });
        }
    }

    /// Whether the write named by `dot` is accounted for.
    #[inline]
    #[must_use]
    pub fn covers(&self, dot: Dot) -> bool {
        self.entries.iter().any(|&(actor, seq)| actor == dot.actor && seq >= dot.seq)
    }

    /// The highest sequence of an actor that is accounted for; 0 for none.
    #[inline]
    #[must_use]
    pub fn seq_of(&self, actor: Actor) -> u64 {
        self.entries.iter().find(|entry| entry.0 == actor).map_or(0, |entry| entry.1)
    }

    /// Whether everything `other` accounts for is accounted for here.
    #[inline]
    #[must_use]
    pub fn descends(&self, other: &Self) -> bool {
        // Both are sorted by actor, so one pass is enough.
        let mut own = self.entries.iter();
        other.entries.iter().all(|&(actor, seq)| own.any(|entry| entry.0 == actor && entry.1 >= seq))
    }

    /// The entries, in actor order.
    #[inline]
    #[must_use]
    pub fn entries(&self) -> &[(Actor, u64)] {
        &self.entries
    }

    /// Whether no write is accounted for.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

/// What a reader is given and hands back with a write: "this replaces what I saw".
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Context {
    /// The writes that were seen.
    pub vector: VersionVector,
    /// The client's own write, kept outside the vector when the vector would otherwise cover earlier writes of that
    /// actor which the client has not seen (a *dotted* version vector: Preguiça et al., "Dotted Version Vectors",
    /// 2010). Copies that have this write replace it. A coordinator that has not received it cannot cover it alone,
    /// so it survives as a sibling.
    pub own: Option<Dot>,
    /// The highest stamp seen. A write with this context gets a higher one.
    pub stamp: Stamp,
    /// A hash that identifies the key and cluster. Dots are numbered per node, not per key, so on another key this
    /// context would cover writes that nobody has seen.
    pub key_mark: u32,
}

impl Context {
    /// Whether the context covers no write.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.vector.is_empty() && self.own.is_none()
    }

    /// Whether the context covers the write with this dot.
    #[inline]
    #[must_use]
    pub fn covers(&self, dot: Dot) -> bool {
        self.own == Some(dot) || self.vector.covers(dot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Incarnation, NodeId};

    fn actor(node: u32) -> Actor {
        Actor { node: NodeId(node), incarnation: Incarnation(1) }
    }

    #[test]
    fn a_vector_with_one_more_actor_is_newer_not_equal() {
        let one = VersionVector::from_entries([(actor(1), 1)]);
        let two = VersionVector::from_entries([(actor(1), 1), (actor(2), 1)]);
        assert_ne!(one, two);
        assert!(two.descends(&one) && !one.descends(&two));
    }

    #[test]
    fn two_lives_of_one_node_are_two_actors() {
        let reborn = Actor { incarnation: Incarnation(2), ..actor(1) };
        let vector = VersionVector::from_entries([(actor(1), 9)]);
        assert!(!vector.covers(Dot { actor: reborn, seq: 1 }));
    }

    #[test]
    fn entries_are_sorted_whatever_their_order_of_arrival_and_however_many() {
        let a = VersionVector::from_entries([(actor(2), 4), (actor(1), 3), (actor(2), 2)]);
        assert_eq!(a.entries(), &[(actor(1), 3), (actor(2), 4)]);
        let many = [7, 3, 5, 1, 4, 2, 6].map(|node| (actor(node), u64::from(node)));
        let sorted: Vec<_> = (1..=7).map(|node| (actor(node), u64::from(node))).collect();
        assert_eq!(VersionVector::from_entries(many).entries(), sorted);
    }
}
