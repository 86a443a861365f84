//! Hints: writes kept for absent owners until they have them.
//!
//! There are two kinds. A *copy* is the object itself, kept by a fallback. A *debt* is kept by an owner where no
//! fallback stood in: it only names the key, and the owner's own object is delivered.
//!
//! Hints are ordinary keys of the engine, so on the disk they are records in the log's segment files, recovered and
//! compacted like all others. They lie on *shelves* of their own: their shard's, with a high bit set in the keyspace
//! number. A hint's name is the id of the node that it is owed to, followed by the key.
//!
//! The hints for one node have a cap in bytes. A hint beyond it is dropped and counted, and anti-entropy brings the
//! write later. `upkeep::handoff` delivers hints.

use super::Replica;
use super::ledger::Weight;
use crate::base::Base;
use crate::limits::HINT_OVERHEAD_BYTES;
use crate::view::View;
use gtstore_engine::{Engine, Fetched, HashedKey, Loaded, Outline, Prefetch, Ticket};
use gtstore_protocol::limits::PREFETCHED_KEYS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Dot, Key, KeyspaceId, NodeId, SectorId, Shard};
use gtstore_protocol::version::{Few, Object, ObjectRef, VersionVector};
use gtstore_protocol::wire::peer::Record;
use smallvec::SmallVec;

/// The bits of a keyspace number that mark the pseudo-shards of hints: `COPIES` for hints with the object, and `DEBTS`
/// for hints that only name a key. Real keyspaces have far lower numbers.
const COPIES: u16 = 0x8000;
const DEBTS: u16 = 0x4000;

/// The first of the pseudo-shards ("shelves") in which the engine stores hints. All real shards sort before it.
pub const FIRST_SHELF: Shard = (KeyspaceId(DEBTS), SectorId(0));
/// The first of the pseudo-shards that hold hints with a copy of the object. They sort after all those of debts, which
/// are the hints that only name a key.
const FIRST_COPY_SHELF: Shard = (KeyspaceId(COPIES), SectorId(0));

/// What a hint stores: a copy of the object, or only the key (a debt), whose object is read from this node's own data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HintKind {
    Copy,
    Debt,
}

impl HintKind {
    /// The pseudo-shard in which the engine stores a shard's hints of this kind.
    fn shelf(self, (keyspace, sector): Shard) -> Shard {
        let mark = match self {
            HintKind::Copy => COPIES,
            HintKind::Debt => DEBTS,
        };
        (KeyspaceId(keyspace.0 | mark), sector)
    }
}

/// The kind of hints in a pseudo-shard, and the real shard of their keys; none if the argument is a real shard.
pub fn kind_of((keyspace, sector): Shard) -> Option<(HintKind, Shard)> {
    let shard = (KeyspaceId(keyspace.0 & !(COPIES | DEBTS)), sector);
    match keyspace.0 & (COPIES | DEBTS) {
        COPIES => Some((HintKind::Copy, shard)),
        DEBTS => Some((HintKind::Debt, shard)),
        _ => None,
    }
}

fn shelves(engine: &Engine) -> impl Iterator<Item = Shard> {
    engine.places(FIRST_SHELF).filter(|&shelf| kind_of(shelf).is_some())
}

fn name_of(owed_to: NodeId, key: &[u8]) -> SmallVec<u8, 64> {
    let mut name = SmallVec::from(&owed_to.0.to_le_bytes());
    name.extend_from_slice_copy(key);
    name
}

/// The node that a hint is owed to, and its key.
pub fn split_name(name: &Key) -> Option<(NodeId, Key)> {
    let (node, _) = name.split_first_chunk::<4>()?;
    Some((NodeId(u32::from_le_bytes(*node)), name.slice(4..)))
}

/// Whether an engine has a write or its replacement, as its own or as a hint. For the simulator's audit.
#[must_use]
pub fn is_accounted_for(engine: &Engine, shard: Shard, key: &Key, dot: Dot) -> bool {
    let is_hint = |(name, hint): (Key, Outline)| {
        split_name(&name).is_some_and(|(_, of)| of == *key) && hint.context().covers(dot)
    };
    engine.outline(shard, key).is_some_and(|held| held.context().covers(dot))
        || engine.walk(HintKind::Copy.shelf(shard), None).any(is_hint)
}

impl Replica {
    /// Enters the recovered hints in the ledger, once at start.
    pub fn count_hints(&mut self) {
        for shelf in shelves(&self.engine) {
            for (name, hint) in self.engine.walk(shelf, None) {
                if let Some((node, _)) = split_name(&name) {
                    self.ledger.recount(node, None, Some(Weight::of(&name, &hint)));
                }
            }
        }
    }

    /// Keeps a copy for an absent owner, and returns its disk ticket; `None` if it does not fit under the cap.
    pub(super) fn keep_copy(
        &mut self,
        shard: Shard,
        key: &[u8],
        object: &ObjectRef<'_>,
        owed_to: NodeId,
        base: &Base,
    ) -> Option<Ticket> {
        let bytes = HINT_OVERHEAD_BYTES + (key.len() + object.value_bytes()) as u64;
        let durability = base.view.durability(shard.0);
        let fits = self.ledger.admit(owed_to, bytes, base.options.hint_bytes_max);
        fits.then(|| self.write_hint(HintKind::Copy.shelf(shard), key, object, owed_to, durability))
    }

    /// Notes that another owner lacks these writes.
    ///
    /// An existing hint that names the key covers the new write, because its delivery will read the object as it is
    /// then. The hint is rewritten only during a delivery, which may have read the object already and must not remove
    /// the hint.
    pub fn keep_debts<'a>(
        &mut self,
        records: impl Iterator<Item = Record<'a>>,
        owed_to: NodeId,
        base: &Base,
    ) {
        let debts: Vec<_> = records.map(|record| (record, name_of(owed_to, record.key))).collect();
        for group in debts.chunks(PREFETCHED_KEYS) {
            let names = group
                .iter()
                .map(|(record, name)| HashedKey::new(HintKind::Debt.shelf(record.place.shard()), name));
            self.engine.prefetch(names.clone().map(|name| (name, Prefetch::Leaf)));
            for (name, (Record { place, key, body, .. }, _)) in names.zip(group) {
                if base.pending.is_delivering() || !self.engine.has(name) {
                    self.keep_debt(
                        place.shard(),
                        key,
                        body.object().unwrap_or_default().context(),
                        owed_to,
                        base,
                    );
                }
            }
        }
    }

    /// Stores a hint that another owner lacks this node's object of a key. If the hints for that owner are at their
    /// cap, only the shard is noted, for anti-entropy.
    pub fn keep_debt(
        &mut self,
        shard: Shard,
        key: &[u8],
        seen: &VersionVector,
        owed_to: NodeId,
        base: &Base,
    ) {
        let name_bytes = size_of::<NodeId>() + key.len();
        if self.ledger.admit(owed_to, name_bytes as u64, base.options.hint_bytes_max) {
            let debt = Object::from_sorted(seen.clone(), Few::new());
            let durability = base.view.durability(shard.0).unsynced();
            self.write_hint(HintKind::Debt.shelf(shard), key, &debt, owed_to, durability);
        } else {
            self.ledger.unhinted.push((owed_to, shard));
        }
    }

    /// Removes a delivered hint, unless its context or stamp has grown since it was sent. A hint that has grown is sent
    /// again.
    pub fn remove_delivered(&mut self, shelf: Shard, name: &Key, sent: &Outline, view: &View) {
        let Some(hint) = self.engine.outline(shelf, name) else { return };
        let seen = match self.planted.is(Mutant::HintForgottenThoughGrown) {
            true => hint.context(),
            false if hint.highest_stamp() > sent.highest_stamp() => return,
            false => sent.context(),
        };
        if let Some(owed_to) = self.remove_hint(shelf, name, &hint, seen, view) {
            self.ledger.note_delivered(owed_to);
        }
    }

    /// Removes a hint that will not be delivered. Returns the node that it was owed to.
    pub fn drop_hint(&mut self, shelf: Shard, name: &Key, view: &View) -> Option<NodeId> {
        let hint = self.engine.outline(shelf, name)?;
        self.remove_hint(shelf, name, &hint, hint.context(), view)
            .inspect(|&node| self.ledger.note_dropped(node))
    }

    /// Removes all hints, because their keys may have been reaped: this node was restored, or has missed a round.
    pub fn drop_all_hints(&mut self) {
        for shelf in shelves(&self.engine).collect::<Vec<_>>() {
            self.engine.drop_shelf(shelf);
        }
        self.ledger.note_all_dropped();
    }

    /// All hinted copies of a key, merged.
    pub(super) fn read_hints(&mut self, shard: Shard, key: &[u8], loaded: &Loaded) -> Fetched {
        let (mut merged, mut wanted) = (None::<Object>, Vec::new());
        for node in self.ledger.targets() {
            let found = self.engine.read(HintKind::Copy.shelf(shard), &name_of(node, key), |_| true, loaded);
            match (found, &mut merged) {
                (Fetched::Whole(object), Some(merged)) => {
                    merged.merge(&object);
                }
                (Fetched::Whole(object), None) => merged = Some(object),
                (Fetched::OnDisk(more), _) => wanted.extend(more),
                (Fetched::Absent | Fetched::Unreadable, _) => {}
            }
        }
        if wanted.is_empty() {
            merged.map_or(Fetched::Absent, Fetched::Whole)
        } else {
            Fetched::OnDisk(wanted)
        }
    }

    /// Whether one of these writes is already kept here for a node other than `owed_to`.
    pub(super) fn is_hinted_for_another(
        &self,
        shard: Shard,
        entries: &[(Key, Object)],
        owed_to: NodeId,
    ) -> bool {
        self.ledger.targets().filter(|&other| other != owed_to).any(|other| {
            entries.iter().any(|(key, object)| {
                let hint = self.engine.outline(HintKind::Copy.shelf(shard), &name_of(other, key));
                hint.is_some_and(|hint| {
                    object.siblings().iter().any(|sibling| hint.context().covers(sibling.dot))
                })
            })
        })
    }

    pub(super) fn has_hinted_copies_of(&self, shard: Shard) -> bool {
        let shelf = HintKind::Copy.shelf(shard);
        self.engine.places(shelf).next() == Some(shelf)
    }

    /// Whether this node has hints with objects for a shard that it owns itself, so that two copies share one disk.
    pub fn has_hinted_copies_of_own(&self, view: &View) -> bool {
        self.engine.places(FIRST_COPY_SHELF).filter_map(kind_of).any(|(_, shard)| view.owns(shard))
    }

    pub fn has_debts_of(&self, shard: Shard) -> bool {
        self.engine.walk(HintKind::Debt.shelf(shard), None).next().is_some()
    }

    /// Writes a hint to the engine, and with that to the log.
    fn write_hint(
        &mut self,
        shelf: Shard,
        key: &[u8],
        hint: &ObjectRef<'_>,
        owed_to: NodeId,
        durability: Durability,
    ) -> Ticket {
        let name = name_of(owed_to, key);
        let hashed = HashedKey::new(shelf, &name);
        let found = self.engine.find(hashed);
        let before = found.outline.as_ref().map(|held| Weight::of(&name, held));
        let ticket = self.engine.merge_found((hashed, &found), hint, None, durability).ticket;
        self.ledger.recount(owed_to, before, self.weigh(shelf, &name));
        ticket
    }

    /// Removes a hint if `seen` covers it, and then returns the node that it was owed to.
    fn remove_hint(
        &mut self,
        shelf: Shard,
        name: &Key,
        hint: &Outline,
        seen: &VersionVector,
        view: &View,
    ) -> Option<NodeId> {
        let ((owed_to, _), (_, shard)) = (split_name(name)?, kind_of(shelf)?);
        // Not synced: a hint that returns after a power loss is just delivered again.
        self.engine.forget(shelf, name, seen, view.durability(shard.0).unsynced());
        let after = self.weigh(shelf, name);
        self.ledger.recount(owed_to, Some(Weight::of(name, hint)), after);
        after.is_none().then_some(owed_to)
    }

    fn weigh(&self, shelf: Shard, name: &[u8]) -> Option<Weight> {
        self.engine.outline(shelf, name).map(|hint| Weight::of(name, &hint))
    }
}
