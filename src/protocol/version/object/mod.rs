//! A key's object: siblings under one context, with put, merge and read.
//!
//! The sibling's content is a type parameter. Messages carry the values as [`Content`]; the engine's index carries
//! their locations. Merging ignores the content, so it never waits for a disk.

mod digest;

pub use digest::Digest;

use super::vector::{Context, VersionVector};
use crate::types::{Actor, Dot, Stamp, WallMs};
use bytes::Bytes;
use smallvec::SmallVec;

/// A list that nearly always has one element, which then needs no allocation.
pub type Few<T> = SmallVec<T, 1>;

/// An object's context entries and siblings, borrowed.
pub type Parts<'a, C> = (&'a [(Actor, u64)], &'a [Sibling<C>]);

/// An object whose values are borrowed. `None` is a tombstone.
pub type ObjectRef<'a> = Object<Option<&'a [u8]>>;

/// A sibling of an [`ObjectRef`].
pub type SiblingRef<'a> = Sibling<Option<&'a [u8]>>;

/// What a write stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Content {
    /// The bytes of a value, which may be empty.
    Value(Bytes),
    /// The key was deleted: a version like any other.
    Tombstone,
}

/// One write that no other known write replaces.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sibling<C = Content> {
    /// Identifies the write.
    pub dot: Dot,
    /// Breaks ties with concurrent siblings.
    pub stamp: Stamp,
    /// When the value expires, if ever.
    pub expiry: Option<WallMs>,
    /// The value or tombstone.
    pub content: C,
}

/// What a new write replaces among the siblings its coordinator holds.
#[derive(Clone, Copy, Debug)]
pub enum Replaces<'a> {
    /// All siblings: used for a first attempt in a last-writer-wins keyspace.
    All,
    /// Only the siblings that the client's context covers: used for a put with a context, and for any write that is
    /// retried at another coordinator.
    Seen(&'a Context),
}

/// One replica's state of a key. A key that is not stored has no object: absence is not a version.
#[derive(PartialEq, Eq, Debug)]
pub struct Object<C = Content> {
    context: VersionVector,
    /// Sorted by dot.
    siblings: Few<Sibling<C>>,
}

impl<C: Clone> Clone for Object<C> {
    fn clone(&self) -> Self {
        self.map(|sibling| sibling.content.clone())
    }
}

impl<C> Default for Object<C> {
    fn default() -> Self {
        Self { context: VersionVector::default(), siblings: Few::default() }
    }
}

impl Content {
    /// A copy of a value, or a tombstone for `None`.
    #[inline]
    pub(crate) fn copy_of(value: Option<&[u8]>) -> Self {
        value.map_or(Content::Tombstone, |value| Content::Value(Bytes::copy_from_slice(value)))
    }

    /// The value; `None` for a tombstone.
    #[inline]
    #[doc(hidden)]
    pub fn value(&self) -> Option<&[u8]> {
        match self {
            Content::Value(value) => Some(value),
            Content::Tombstone => None,
        }
    }
}

impl Sibling {
    /// The same sibling, with its value borrowed.
    #[inline]
    pub fn borrowed(&self) -> SiblingRef<'_> {
        self.with(self.content.value())
    }

    /// The length of the sibling's value in bytes; 0 for a tombstone.
    #[inline]
    #[must_use]
    pub fn value_bytes(&self) -> usize {
        self.content.value().map_or(0, <[u8]>::len)
    }

    /// Whether a reader at wall time `now` sees a value here.
    #[inline]
    #[must_use]
    pub fn is_live(&self, now: WallMs) -> bool {
        matches!(self.content, Content::Value(_)) && !self.has_expired(now)
    }
}

impl<C> Sibling<C> {
    /// The same write with its content in another form.
    #[inline(always)]
    pub fn with<D>(&self, content: D) -> Sibling<D> {
        Sibling { dot: self.dot, stamp: self.stamp, expiry: self.expiry, content }
    }

    /// Whether the sibling has expired at wall time `now`.
    #[must_use]
    pub fn has_expired(&self, now: WallMs) -> bool {
        self.expiry.is_some_and(|at| at <= now)
    }

    /// The sort key for last-writer-wins: the timestamp, and for ties the write's id.
    fn rank(&self) -> (Stamp, Actor, u64) {
        (self.stamp, self.dot.actor, self.dot.seq)
    }
}

impl<C: Clone> Object<C> {
    /// Builds an object from decoded parts. Siblings are sorted, duplicates of a dot are dropped, and the context is
    /// extended to cover every sibling, so that no input can build an invalid object.
    #[must_use]
    pub fn from_parts(mut context: VersionVector, siblings: impl Into<Few<Sibling<C>>>) -> Self {
        let mut siblings = siblings.into();
        if siblings.len() > 1 {
            siblings.sort_by_key(|sibling| sibling.dot);
            siblings.dedup_by_key(|sibling| sibling.dot);
        }
        for sibling in siblings.iter() {
            context.add(sibling.dot);
        }
        Self { context, siblings }
    }

    /// Builds an object from siblings that are already sorted and covered by the context, as the index stores them.
    #[must_use]
    pub fn from_sorted(context: VersionVector, siblings: Few<Sibling<C>>) -> Self {
        Self { context, siblings }
    }

    /// Adds a new write. `seen`, the writes that the writer knew of, is joined into the context whatever `replaces`
    /// says.
    pub fn put(&mut self, replaces: Replaces<'_>, seen: &VersionVector, sibling: Sibling<C>) {
        match replaces {
            Replaces::All => self.siblings.clear(),
            Replaces::Seen(context) => self.siblings.retain(|held| !context.covers(held.dot)),
        }
        self.context.join(seen);
        self.context.add(sibling.dot);
        if self.siblings.is_empty() {
            return self.siblings.push(sibling);
        }
        let at = self.siblings.partition_point(|held| held.dot < sibling.dot);
        self.siblings.insert(at, sibling);
    }

    /// Merges another copy. Commutative, associative, idempotent. Returns whether `self` changed.
    ///
    /// A sibling survives if the other side has it too, or if the other side's context does not cover its dot. A
    /// [raised](Self::raise) write keeps the higher stamp.
    pub fn merge(&mut self, other: &Self) -> bool {
        if self.context == other.context && self.names().eq(other.names()) {
            // The common case: the copies are equal.
            return false;
        }
        let before = self.context.clone();
        let kept_before = self.siblings.len();
        self.siblings.retain(|mine| other.has(mine.dot) || !other.context.covers(mine.dot));
        let mut changed = self.siblings.len() != kept_before;
        for theirs in other.siblings() {
            let at = self.siblings.partition_point(|held| held.dot < theirs.dot);
            match self.siblings.get_mut(at).filter(|held| held.dot == theirs.dot) {
                Some(held) if held.stamp < theirs.stamp => *held = theirs.clone(),
                None if !self.context.covers(theirs.dot) => self.siblings.insert(at, theirs.clone()),
                Some(_) | None => continue,
            }
            changed = true;
        }
        self.context.join(&other.context);
        changed || before != self.context
    }

    fn names(&self) -> impl Iterator<Item = (Dot, Stamp)> {
        self.siblings.iter().map(|sibling| (sibling.dot, sibling.stamp))
    }

    /// Raises a sibling's stamp, if it is present. The dot is unchanged, so a copy that has replaced this write is
    /// not affected.
    pub fn raise(&mut self, dot: Dot, stamp: Stamp) {
        for sibling in self.siblings.iter_mut().filter(|sibling| sibling.dot == dot) {
            sibling.stamp = sibling.stamp.max(stamp);
        }
    }

    /// Whether the object has no siblings and an empty context.
    #[must_use]
    pub fn is_nothing(&self) -> bool {
        self.siblings.is_empty() && self.context.is_empty()
    }

    /// Whether this sibling is held.
    #[must_use]
    pub fn has(&self, dot: Dot) -> bool {
        self.siblings.binary_search_by_key(&dot, |sibling| sibling.dot).is_ok()
    }

    /// The context: every write this copy accounts for.
    #[must_use]
    pub fn context(&self) -> &VersionVector {
        &self.context
    }

    /// The context's entries and the siblings.
    pub fn parts(&self) -> Parts<'_, C> {
        (self.context.entries(), &self.siblings)
    }

    /// The siblings, in dot order.
    #[must_use]
    pub fn siblings(&self) -> &[Sibling<C>] {
        &self.siblings
    }

    /// The sibling that wins under last-writer-wins: the one with the highest timestamp, and for ties the highest write
    /// id.
    #[must_use]
    pub fn winner(&self) -> Option<&Sibling<C>> {
        self.siblings.iter().max_by_key(|sibling| sibling.rank())
    }

    /// The highest stamp among the siblings; zero when there are none.
    #[must_use]
    pub fn highest_stamp(&self) -> Stamp {
        self.siblings.iter().map(|sibling| sibling.stamp).max().unwrap_or_default()
    }

    /// The causal context for a client that has read this object. The caller must fill in `key_mark`, the hash that
    /// binds the context to its key.
    #[must_use]
    pub fn client_context(&self) -> Context {
        Context { vector: self.context.clone(), stamp: self.highest_stamp(), ..Context::default() }
    }

    /// The context to return from a put into this object: the writes the client had seen, plus its own.
    ///
    /// A vector that includes the new dot also covers its actor's earlier dots. If one of those is still a sibling
    /// and the client has not seen it, the new dot goes in `own` instead. Otherwise the client's next write would
    /// replace a value that nobody has read.
    #[must_use]
    pub fn context_after_put(&self, seen: Option<&Context>, dot: Dot, stamp: Stamp) -> Context {
        if seen.is_none() && self.siblings.len() == 1 && self.has(dot) {
            return Context { vector: dot.into(), stamp, ..Context::default() };
        }
        let mut context = seen.cloned().unwrap_or_default();
        context.stamp = context.stamp.max(stamp);
        let unseen = |held: &Sibling<C>| {
            held.dot.actor == dot.actor && held.dot.seq < dot.seq && !context.covers(held.dot)
        };
        if self.siblings.iter().any(unseen) {
            context.own = Some(dot);
        } else {
            context.vector.add(dot);
            // `own` names the client's previous write. Drop it if this copy has received that write, because the new
            // one has then replaced it.
            context.own = context.own.filter(|&own| !self.context.covers(own));
        }
        context
    }

    /// A hash of context, dots, stamps and the key's XXH3-64. Different objects collide with probability 2^-64.
    #[must_use]
    #[inline]
    pub fn digest(&self, key_hash: u64) -> u64 {
        Digest::of_key(key_hash).with(self.parts()).finish()
    }

    /// A planted bug for the simulator: a digest that covers only the first actor.
    pub fn digest_of_first_actor(&self, key_hash: u64) -> u64 {
        let first = self.context.entries().first().map(|&(actor, seq)| Dot { actor, seq });
        first.into_iter().fold(Digest::of_key(key_hash), Digest::with_dot).finish()
    }

    /// Copies the object, converting each sibling's content.
    #[must_use]
    pub fn map<'a, D>(&'a self, mut content: impl FnMut(&'a Sibling<C>) -> D) -> Object<D> {
        let mut convert = |sibling| Sibling::with(sibling, content(sibling));
        let siblings = match self.siblings() {
            // `collect` is slow for a single element.
            [only] => Few::inline([convert(only)]),
            all => all.iter().map(convert).collect(),
        };
        Object { siblings, context: self.context.clone() }
    }
}

impl Object {
    /// Whether a node dropped a value as expired although it has not expired at wall time `now`. Other replicas may
    /// still have it. A delete has no expiry, so it never matches.
    #[must_use]
    pub fn lacks_value(&self, now: WallMs) -> bool {
        self.siblings
            .iter()
            .any(|it| it.expiry.is_some_and(|at| now < at) && it.content == Content::Tombstone)
    }

    /// Bytes of all values held.
    #[inline]
    #[must_use]
    pub fn value_bytes(&self) -> usize {
        self.siblings.iter().map(Sibling::value_bytes).sum()
    }

    /// The same object with borrowed values.
    #[inline]
    #[must_use]
    pub fn borrowed(&self) -> ObjectRef<'_> {
        self.map(|sibling| sibling.content.value())
    }
}

impl ObjectRef<'_> {
    /// The same object with copies of its values.
    #[inline]
    #[must_use]
    pub fn owned(&self) -> Object {
        self.map(|sibling| Content::copy_of(sibling.content))
    }

    /// Bytes of all values held.
    #[inline]
    #[must_use]
    pub fn value_bytes(&self) -> usize {
        self.siblings.iter().map(|sibling| sibling.content.map_or(0, <[u8]>::len)).sum()
    }
}
