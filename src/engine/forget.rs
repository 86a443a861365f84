//! Forgetting: a key leaves, durably, with all that is known of it.
//!
//! For hints that were delivered and for what is reaped. It is no write: nothing is put in the
//! place of what goes. Nor is part of an object ever forgotten: its context would go on to cover
//! the siblings that went, and wherever it was merged they would count as replaced.
//!
//! The record says what is left, as every record does: nothing. It is the last word on the key for
//! as long as an older record of it may still lie in the log.

use super::Engine;
use super::index::outline::Outline;
use super::log::record::{MergeRecord, Record};
use super::write::Merged;
use crate::ring::Durability;
use crate::types::{Key, Shard};
use crate::version::VersionVector;

impl Engine {
    /// Takes a key away if `seen` accounts for all that is held of it: nothing has come since.
    ///
    /// To be called when no copy of it can come back: a merge with one would bring it back here.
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

    /// Cuts a key's context down to its siblings' own dots.
    ///
    /// To be called when no copy of anything that the rest of it replaced is left anywhere.
    pub fn trim(&mut self, shard: Shard, key: &Key, durability: Durability) -> Merged {
        let nothing = Merged { ticket: self.log.last_record(), changed: false, replaced: false };
        let Some(before) = self.outline(shard, key) else { return nothing };
        // Of a node's dots the siblings' highest counts: a context covers all below.
        let context = VersionVector::from_entries(
            before.siblings().iter().map(|sibling| (sibling.dot.actor, sibling.dot.seq)),
        );
        if context == *before.context() {
            return nothing;
        }
        let after = Outline::from_parts(context, before.siblings().to_vec());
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
            self.note_valueless(shard, key, location, &after);
        }
        self.account(Some(&before), &after);
        self.index.install(shard, key, Some(&before), &after);
        Merged { ticket: self.log.last_record(), changed: true, replaced: false }
    }
}
