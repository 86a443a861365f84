//! Removes a key durably, including its context.
//!
//! This is used for delivered hints, and for deleted or expired keys whose grace period is over. Unlike a delete, it
//! leaves no tombstone. A key's version vector must never go on covering a forgotten sibling: any replica that merged
//! it would treat the sibling as replaced.
//!
//! The log gets an empty merge record, which stays live while an older record of the key may be in the log.

use super::Engine;
use super::index::outline::{Kind, Outline};
use super::log::record::{MergeRecord, Record};
use super::write::Merged;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Dot, Key, Shard, WallMs};
use gtstore_protocol::version::VersionVector;

impl Engine {
    /// Removes a key if `seen` covers its whole context, meaning that no write has arrived since.
    ///
    /// Call only when no old copy can arrive any more: merging one would resurrect the key.
    pub fn forget(
        &mut self,
        shard: Shard,
        key: &Key,
        seen: &VersionVector,
        durability: Durability,
    ) -> Merged {
        let held = self.outline(shard, key).filter(|outline| seen.descends(outline.context()));
        let Some(before) = held else {
            return Merged { ticket: self.log.last_record(), changed: false, replaced: false };
        };
        // Watchers were notified of a deleted key when its tombstone was written, and need no second event.
        if !before
            .siblings()
            .iter()
            .all(|it| it.content.kind == Kind::Tombstone || it.expiry == Some(WallMs::DELETED))
        {
            self.name_change(shard, key);
        }
        if durability != Durability::Memory {
            let record = MergeRecord {
                keyspace: shard.0,
                sector: shard.1,
                key: key.clone(),
                context: VersionVector::default(),
                kept: Vec::new(),
                added: Vec::new(),
            };
            let location = self.append(&Record::Merge(record), durability == Durability::Sync);
            self.note_valueless(shard, key, location, &Outline::default());
        }
        self.account(Some(&before), &Outline::default());
        self.index.remove(shard, key, &before);
        Merged { ticket: self.log.last_record(), changed: true, replaced: false }
    }

    /// Removes the siblings with the given dots as if they had never arrived. The key's context is lowered so that it
    /// covers neither those dots nor any later dot of the same actors, so no remaining sibling may have such a later
    /// dot. A key that is left without siblings is forgotten.
    pub fn forget_siblings(&mut self, shard: Shard, key: &Key, dots: &[Dot], durability: Durability) {
        let Some(before) = self.outline(shard, key) else { return };
        let kept: Vec<_> = before.siblings().iter().filter(|one| !dots.contains(&one.dot)).cloned().collect();
        if kept.is_empty() {
            self.forget(shard, key, before.context(), durability);
            return;
        }
        let lowered = before.context().entries().iter().map(|&(actor, seq)| {
            let gone = dots.iter().filter(|dot| dot.actor == actor);
            (actor, gone.map(|dot| dot.seq.saturating_sub(1)).fold(seq, u64::min))
        });
        let context = VersionVector::from_entries(lowered.filter(|&(_, seq)| seq > 0));
        self.name_change(shard, key);
        self.replace_outline(shard, key, &before, &Outline::from_parts(context, kept), durability);
    }

    /// Cuts a key's context down to its siblings' own dots.
    ///
    /// Call only when no node has a copy of any write that the removed entries cover.
    pub fn trim(&mut self, shard: Shard, key: &Key, durability: Durability) -> Merged {
        let nothing = Merged { ticket: self.log.last_record(), changed: false, replaced: false };
        let Some(before) = self.outline(shard, key) else { return nothing };
        // Keep each actor's highest dot, which covers its lower ones.
        let context = VersionVector::from_entries(
            before.siblings().iter().map(|sibling| (sibling.dot.actor, sibling.dot.seq)),
        );
        if context == *before.context() {
            return nothing;
        }
        self.replace_outline(
            shard,
            key,
            &before,
            &Outline::from_parts(context, before.siblings().to_vec()),
            durability,
        );
        Merged { ticket: self.log.last_record(), changed: true, replaced: false }
    }

    /// Replaces a key's index entry with one that has no new sibling.
    fn replace_outline(
        &mut self,
        shard: Shard,
        key: &Key,
        before: &Outline,
        after: &Outline,
        durability: Durability,
    ) {
        if durability != Durability::Memory {
            let record = MergeRecord {
                keyspace: shard.0,
                sector: shard.1,
                key: key.clone(),
                context: after.context().clone(),
                kept: after.siblings().iter().map(|sibling| sibling.dot).collect(),
                added: Vec::new(),
            };
            let location = self.append(&Record::Merge(record), durability == Durability::Sync);
            self.note_valueless(shard, key, location, after);
        }
        self.account(Some(before), after);
        self.index.install(shard, key, Some(before), after);
    }
}
