//! Doubts: places of which an earlier life of this node may have lost what it had acknowledged.
//!
//! What is kept in memory alone goes with the process, and what was written but not synced with the
//! machine's power. A node that lost such data must not say "nothing here" to complete a quorum that has
//! forgotten a write (CONSISTENCY.md, section 1). It may again when a place has been compared with every
//! other owner: from then on it knows all that there is to know, also where all of them had lost theirs.
//!
//! ```text
//! start --first table--> places in doubt --each compared with all its other owners ([`rebuild`])-->
//!   none left --> the identity says so: the next start in this boot of the machine doubts nothing
//! ```
//! Only absence is in doubt: unlike a copy in quarantine, what is held is sound, served and given to
//! others. A new owner that gets a copy in doubt is told so, and doubts it as well ([`transfer`]): it would
//! take what it is sent for all there is. (To give such a copy only once it has been compared would not do:
//! owners that change at the same time would wait for each other.) A place that came whole in this life, and
//! a keyspace made since, are never in doubt.
//!
//! [`transfer`]: crate::node::transfer

use super::rebuild::Sources;
use crate::mutant::Mutant;
use crate::node::Node;
use crate::node::io::Output;
use crate::ring::Durability;
use crate::types::{ConnId, RequestId, Shard};
use crate::wire::peer::{PeerReply, Place, Standing};
use std::collections::BTreeSet;

/// What an earlier life may have lost, and where that matters yet.
#[derive(Debug, Default)]
pub(in crate::node) struct Doubts {
    /// An earlier life held objects in memory alone; they are gone.
    lost_memory: bool,
    /// An earlier life may have written what was never synced.
    lost_unsynced: bool,
    /// The directory was put back to an earlier state: even synced data may be missing.
    lacks_synced: bool,
    /// Places not compared with all their other owners yet; none before there is a table.
    places: Option<BTreeSet<Shard>>,
}

impl Doubts {
    pub(in crate::node) fn new(lost_memory: bool, lost_unsynced: bool, lacks_synced: bool) -> Self {
        Self { lost_memory, lost_unsynced, lacks_synced, places: None }
    }

    /// Whether an earlier life may have lost data of this durability.
    pub(super) fn has_lost(&self, durability: Durability) -> bool {
        match durability {
            Durability::Sync => self.lacks_synced,
            Durability::Os => self.lost_unsynced,
            Durability::Memory => self.lost_memory,
        }
    }

    pub(super) fn places(&self) -> impl Iterator<Item = Shard> {
        self.places.iter().flatten().copied()
    }

    fn contain(&self, at: Shard) -> bool {
        self.places.as_ref().is_some_and(|places| places.contains(&at))
    }

    /// A place may lack what was acknowledged with it.
    pub(super) fn raise(&mut self, at: Shard) {
        self.places.get_or_insert_default().insert(at);
    }

    /// A place has been compared with all its other owners, or is no more this node's.
    pub(super) fn settle(&mut self, at: Shard) {
        if let Some(places) = &mut self.places {
            places.remove(&at);
        }
    }
}

impl Node {
    /// Finds out which places are in doubt, as soon as there is a table. Those without another owner are
    /// not: there is nobody to ask.
    pub(in crate::node) fn raise_doubts(&mut self) {
        let Some(table) = self.table() else { return };
        if self.anti_entropy.doubts.places.is_some() {
            return;
        }
        let has_lost = |at: &Shard| {
            let keyspace = table.keyspaces.get(&at.0);
            keyspace.is_some_and(|keyspace| self.anti_entropy.doubts.has_lost(keyspace.settings.durability))
        };
        let has_others =
            |at: &Shard| self.sources(*at).is_some_and(|Sources { others, .. }| !others.is_empty());
        let places: BTreeSet<Shard> =
            self.all_owned_places().into_iter().filter(has_lost).filter(has_others).collect();
        if !places.is_empty() {
            log::info!("{} places may lack unsynced writes of an earlier life: comparing", places.len());
        }
        self.anti_entropy.doubts.places = Some(places);
    }

    /// How many places are in doubt.
    pub(in crate::node) fn places_in_doubt(&self) -> usize {
        self.anti_entropy.doubts.places.as_ref().map_or(0, BTreeSet::len)
    }

    /// Whether "nothing here" can be relied on.
    pub(in crate::node) fn vouches(&self, at: Shard, durability: Durability) -> bool {
        let doubts = &self.anti_entropy.doubts;
        let is_careless = self.options.planted.is(Mutant::VouchAfterLoss);
        is_careless || (!doubts.contain(at) && (doubts.places.is_some() || !doubts.has_lost(durability)))
    }

    /// Whether this node's copy of a place may lack what was acknowledged with it.
    pub(in crate::node) fn is_in_doubt(&self, at: Shard) -> bool {
        self.anti_entropy.doubts.contain(at)
    }

    /// A copy that comes here was in doubt where it comes from, and is so here.
    pub(in crate::node) fn take_doubt(
        &mut self,
        to: (ConnId, RequestId),
        place: Place,
        out: &mut Vec<Output>,
    ) -> Option<PeerReply> {
        if let Err(refusal) = self.agree(place, None) {
            return Some(refusal);
        }
        if self.leftovers.is_raising() {
            return Some(PeerReply::Overloaded);
        }
        let at = place.shard();
        if let Some(places) = &mut self.anti_entropy.doubts.places {
            places.insert(at);
        }
        // A life that began in this boot would doubt nothing unsynced otherwise, and no life what was synced.
        let lacks_synced = self.identity.lacks_synced || self.durability_of(place) == Durability::Sync;
        if self.identity.boot_id == self.options.boot_id || lacks_synced != self.identity.lacks_synced {
            self.write_doubts((!self.options.boot_id, lacks_synced), out);
        }
        let told = PeerReply::Stored { standing: Standing::Highest };
        self.hold_reply(to, self.identity_stored, Durability::Sync, told)
    }

    /// Once nothing is in doubt, the directory says so, behind all that was brought meanwhile.
    pub(super) fn end_doubts(&mut self, out: &mut Vec<Output>) {
        let is_over = self.anti_entropy.doubts.places.as_ref().is_some_and(BTreeSet::is_empty)
            && !self.anti_entropy.has_missed_any();
        let is_said = self.identity.boot_id == self.options.boot_id && !self.identity.lacks_synced;
        // An identity on its way to the disk would be undone by this one.
        if is_over && !is_said && !self.leftovers.is_raising() {
            self.anti_entropy
                .caught_up()
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|lived| self.identity.learn(lived));
            self.write_doubts((self.options.boot_id, false), out);
        }
    }

    /// Writes down in which boot of the machine nothing was in doubt, and whether even synced data may be missing.
    fn write_doubts(&mut self, (boot_id, lacks_synced): (u64, bool), out: &mut Vec<Output>) {
        (self.identity.boot_id, self.identity.lacks_synced) = (boot_id, lacks_synced);
        self.store_identity(out);
    }
}
