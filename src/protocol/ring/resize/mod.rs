//! The rules by which a keyspace's number of copies changes while it serves (`docs/design/keyspaces.md`,
//! "Changing the number of copies").
//!
//! ```text
//! N --begin--> N and next N: a request needs its quorum under both --every owner has sent its copies--> next N
//! ^-------------------'cancel
//! ```
//! Each step raises every sector's `conf_epoch`. The settings stay the old ones until the end, so only nodes with
//! complete copies coordinate and lead. No sector moves meanwhile. A [relocation](super::placement) is streamed,
//! reported and ended together with the resizes, and *redistribution* means either.

#[cfg(test)]
pub(super) mod tests;

use super::plan::widen;
use super::{KeyspaceError, KeyspaceSettings, Level, MemberState, Sector, Table};
use crate::types::{Epoch, KeyspaceId, NodeId, SectorId};
use std::collections::{BTreeMap, BTreeSet};

/// The table's record of resizes, which are changes of a keyspace's number of copies.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Resize {
    /// The epoch in which a resize or a relocation last began or ended, unused slots were dropped, or a strong
    /// keyspace's durability changed; 0 if never.
    pub epoch: Epoch,
    /// The keyspaces that are being resized, with the settings that they will have afterwards.
    pub next: BTreeMap<KeyspaceId, KeyspaceSettings>,
    /// The N that each keyspace was created with. Only keyspaces that have been resized are listed.
    pub first_n: BTreeMap<KeyspaceId, u8>,
}

/// A keyspace's current and future number of copies. The two are equal unless it is being resized.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Copies {
    /// The number of slots that have complete copies now.
    pub now: u8,
    /// The number of slots that will have complete copies after the resize.
    pub next: u8,
}

impl Copies {
    /// The copies of a keyspace that has `n` and is not being resized.
    #[inline]
    #[must_use]
    pub fn steady(n: u8) -> Self {
        Self { now: n, next: n }
    }

    /// Whether the number is changing.
    #[inline]
    #[must_use]
    pub fn is_changing(self) -> bool {
        self.now != self.next
    }

    /// How many slots store the keyspace.
    #[inline]
    #[must_use]
    pub fn stored(self) -> u8 {
        self.now.max(self.next)
    }
}

impl Table {
    /// The error for a resize while there are [moves to end](Self::has_moves_to_end). It is a constant because a reply
    /// carries only the text.
    pub const MOVES_FIRST: &str = "sectors are moving; wait until `gtstore cluster transfers --watch` ends";

    /// A keyspace's number of copies; 0 if it is unknown.
    #[inline]
    #[must_use]
    pub fn copies_of(&self, id: KeyspaceId) -> Copies {
        let now = self.keyspaces.get(&id).map_or(0, |keyspace| keyspace.settings.n);
        Copies { now, next: self.next_n(id).unwrap_or(now) }
    }

    /// The N that a keyspace is being resized to, or `None` if it is not being resized.
    #[inline]
    #[must_use]
    pub fn next_n(&self, id: KeyspaceId) -> Option<u8> {
        self.resize.next.get(&id).map(|next| next.n)
    }

    /// The N that a keyspace was created with.
    #[must_use]
    pub fn first_n(&self, id: KeyspaceId) -> u8 {
        self.resize.first_n.get(&id).copied().unwrap_or_else(|| self.copies_of(id).now)
    }

    /// The highest number of copies (N) of any keyspace, not counting copies that a resize is still filling.
    #[must_use]
    pub fn complete_n(&self) -> u8 {
        self.keyspaces.values().map(|keyspace| keyspace.settings.n).max().unwrap_or(self.n)
    }

    /// The default N for a new keyspace: that of the keyspace `default`, or its future N during a resize.
    #[must_use]
    pub fn usual_n(&self) -> u8 {
        self.copies_of(KeyspaceId(0)).next
    }

    /// Whether some keyspace's number of copies or placement is changing.
    #[inline]
    #[must_use]
    pub fn is_redistributing(&self) -> bool {
        !(self.resize.next.is_empty() && self.homes.next.is_empty())
    }

    /// Whether this keyspace's number of copies or placement is changing.
    #[inline]
    #[must_use]
    pub fn redistributes(&self, id: KeyspaceId) -> bool {
        self.resize.next.contains_key(&id) || self.homes.next.contains_key(&id)
    }

    /// The nodes that store a keyspace that is being redistributed, and are not evicted.
    #[must_use]
    pub fn redistributing_owners(&self) -> BTreeSet<NodeId> {
        let mut slots = BTreeSet::new();
        for &id in self.resize.next.keys().chain(self.homes.next.keys()) {
            let is_at_home = self.homes.now.contains_key(&id) && !self.homes.next.contains_key(&id);
            slots.insert((is_at_home.then(|| self.home_of((id, SectorId(0)))), self.copies_of(id).stored()));
        }
        let owners = slots.into_iter().flat_map(|(home, n)| {
            self.sector_ids().flat_map(move |sector| self.sector(home.unwrap_or(sector)).holders(n.into()))
        });
        owners.filter(|&node| !self.is_lost(node)).collect()
    }

    /// The transfers that a sector needs before the redistributions can finish: the keyspaces to send, in order, by
    /// source and target node. In a resize, an acknowledged write may be on any current owner, so each current owner
    /// sends to each future owner.
    #[must_use]
    pub fn redistribution_streams(&self, sector: SectorId) -> BTreeMap<(NodeId, NodeId), Vec<KeyspaceId>> {
        let mut streams = BTreeMap::<_, Vec<_>>::new();
        for &id in self.resize.next.keys() {
            let (copies, owners) = (self.copies_of(id), self.home_sector((id, sector)));
            let living = |n: u8| owners.holders(n.into()).filter(|&node| !self.is_lost(node));
            for source in living(copies.now) {
                for target in living(copies.next).filter(|&target| target != source) {
                    streams.entry((source, target)).or_default().push(id);
                }
            }
        }
        for &id in self.homes.next.keys() {
            for ends in self.relocation_streams((id, sector)) {
                streams.entry(ends).or_default().push(id);
            }
        }
        streams.values_mut().for_each(|ids| ids.sort_unstable());
        streams
    }

    /// The names of the keyspaces that have two copies of a sector in one zone, although a slot beyond their N is in
    /// another zone. This can happen because the planner spreads only a sector's full set of slots over zones.
    #[must_use]
    pub fn keyspaces_in_few_zones(&self) -> Vec<&str> {
        // A member without a zone is a zone of its own.
        let zone = |node| self.members.get(&node).map(|it| &it.zone).filter(|it| !it.is_empty()).ok_or(node);
        let zones = |sector: &Sector, n: u8| BTreeSet::from_iter(sector.holders(n.into()).map(zone)).len();
        let is_short = |&n: &u8| self.sectors.iter().any(|it| zones(it, n) < zones(it, self.n).min(n.into()));
        let short = Vec::from_iter((2..self.n).filter(is_short));
        let named = self.keyspaces.iter().filter(|(_, keyspace)| !keyspace.is_draining());
        named
            .filter(|&(&id, _)| short.contains(&self.copies_of(id).next))
            .map(|(_, it)| it.name.as_str())
            .collect()
    }

    /// Completes all redistributions: each resized keyspace gets its new settings, and each relocated one its new home.
    pub fn finish_redistribution(&mut self) {
        self.finish_relocations();
        for (id, next) in std::mem::take(&mut self.resize.next) {
            if let Some(keyspace) = self.keyspaces.get_mut(&id) {
                self.resize.first_n.entry(id).or_insert(keyspace.settings.n);
                keyspace.settings = next;
            }
        }
        self.reconfigure();
    }

    /// Cancels the resizes for which `is_meant` is true. This is safe because each write during a resize has also
    /// reached a quorum under the old N.
    pub fn cancel_resize(&mut self, is_meant: impl Fn(KeyspaceId, Copies) -> bool) {
        let mut kept = self.resize.next.clone();
        kept.retain(|&id, _| !is_meant(id, self.copies_of(id)));
        if kept.len() < self.resize.next.len() {
            self.resize.next = kept;
            self.reconfigure();
        }
    }

    /// Removes the slots that no keyspace uses any more, so that their nodes can leave. Returns whether it did.
    pub fn drop_unused_slots(&mut self) -> bool {
        let used = self.complete_n();
        let is_due = used < self.n && self.level >= Level::TEN && !self.is_moving();
        if is_due {
            self.n = used;
            self.sectors.iter_mut().for_each(|sector| sector.slots.truncate(used.into()));
            self.reconfigure();
        }
        is_due
    }

    /// Begins to resize a keyspace, and adds the slots that it needs. `next` must be valid, and have a different N.
    pub(super) fn begin_resize(
        &mut self,
        id: KeyspaceId,
        next: KeyspaceSettings,
    ) -> Result<(), KeyspaceError> {
        if self.keyspaces.get(&id).is_some_and(|keyspace| keyspace.settings.durability != next.durability) {
            return Err(KeyspaceError::Invalid("change n and the durability one after the other".to_owned()));
        }
        self.check_not_relocating(id)?;
        self.check_may_resize(next.n).map_err(KeyspaceError::NotNow)?;
        if next.n > self.n {
            self.n = next.n;
            for (sector, slots) in widen(self).changes {
                self.sectors[usize::from(sector.0)].slots = slots;
            }
        }
        self.resize.next.insert(id, next);
        self.reconfigure();
        Ok(())
    }

    /// Whether sectors are moving, or soon will because a member is leaving or evicted. No redistribution may begin
    /// meanwhile.
    #[must_use]
    pub fn has_moves_to_end(&self) -> bool {
        let goes = |state| matches!(state, MemberState::Leaving | MemberState::Lost);
        self.moves() > 0 || self.members.values().any(|member| goes(member.state))
    }

    fn check_may_resize(&self, n: u8) -> Result<(), String> {
        self.level.permit(Level::TEN, "changing the number of copies")?;
        let nodes = self.eligible().count();
        if !self.is_serving() {
            Err("the cluster does not serve yet; see `gtstore status`".to_owned())
        } else if nodes < usize::from(n) {
            Err(format!(
                "{n} copies need {n} nodes that may own sectors, and the cluster has {nodes}; start more, or have \
                 waiting ones join (`gtstore cluster join`)"
            ))
        } else if self.has_moves_to_end() {
            Err(Self::MOVES_FIRST.to_owned())
        } else {
            Ok(())
        }
    }

    /// Raises every sector's `conf_epoch`. This ends all leaders' terms, and makes owners refuse requests that were
    /// sent under the earlier quorums.
    pub(super) fn reconfigure(&mut self) {
        self.resize.epoch = self.epoch;
        self.sectors.iter_mut().for_each(|sector| sector.conf_epoch = self.epoch);
    }
}
