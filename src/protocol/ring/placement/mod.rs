//! The rules by which a strong keyspace is kept together on one set of owners, or spread over all nodes
//! (`docs/design/keyspaces.md`, "Together or spread").
//!
//! Keys always stay in their sectors. A keyspace that is *together* has a *home* sector, whose owners own all its
//! shards. Changing the placement is a *relocation*: every shard moves at once.
//!
//! ```text
//! placement --begin--> each slot whose node changes is moving --every owner has sent its copies--> other placement
//! ^--------------------------'cancel
//! ```
//! Each step raises every sector's `conf_epoch`. No sector moves meanwhile.

#[cfg(test)]
mod tests;

use super::{KeyspaceError, Level, Sector, Slot, Table};
use crate::types::{KeyspaceId, NodeId, SectorId, Shard};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Which nodes store a keyspace.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Placement {
    /// Each sector of the keyspace is stored by that sector's owners, so the keyspace can use all nodes.
    #[default]
    Spread,
    /// All keys have the same owners, and so one leader, which can change any of them in one round.
    Together,
}

/// The table's record of placements. It is empty below level 11.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Homes {
    /// The home sector of each keyspace that is together.
    pub now: BTreeMap<KeyspaceId, SectorId>,
    /// The keyspaces that are being relocated, each with its next home, or with `None` if it is being spread.
    pub next: BTreeMap<KeyspaceId, Option<SectorId>>,
}

impl Homes {
    /// Whether all keyspaces are spread, and none is being relocated.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.now.is_empty() && self.next.is_empty()
    }
}

impl Placement {
    fn of(home: Option<SectorId>) -> Self {
        if home.is_some() { Self::Together } else { Self::Spread }
    }
}

impl Table {
    /// A keyspace's placement. During a relocation that is the old one.
    #[must_use]
    pub fn placement_of(&self, id: KeyspaceId) -> Placement {
        Placement::of(self.homes.now.get(&id).copied())
    }

    /// The placement that a keyspace is changing to, or `None` if it is not being relocated.
    #[inline]
    #[must_use]
    pub fn next_placement(&self, id: KeyspaceId) -> Option<Placement> {
        self.homes.next.get(&id).copied().map(Placement::of)
    }

    /// The sector whose owners have the complete copies of a shard: its keyspace's home, or else its own sector.
    #[inline]
    #[must_use]
    pub fn home_of(&self, (id, sector): Shard) -> SectorId {
        let may_have_home = id.is_strong() && usize::from(sector.0) < self.sectors.len();
        if may_have_home { self.homes.now.get(&id).copied().unwrap_or(sector) } else { sector }
    }

    /// The owners and the `conf_epoch` of a shard's [home](Self::home_of).
    #[inline]
    #[must_use]
    pub fn home_sector(&self, shard: Shard) -> &Sector {
        self.sector(self.home_of(shard))
    }

    /// The nodes with a complete copy of a shard, in order of preference.
    pub fn holders_of(&self, shard: Shard) -> impl Iterator<Item = NodeId> + '_ {
        self.home_sector(shard).holders(self.copies_of(shard.0).now.into())
    }

    /// All slots that store a shard. During a relocation, each holder that is to give its copy up has a moving slot.
    #[must_use]
    pub fn slots_of(&self, shard: Shard) -> Cow<'_, [Slot]> {
        let n = self.copies_of(shard.0).stored();
        let slots = self.slots(self.home_of(shard), n);
        match self.homes.next.get(&shard.0) {
            None => Cow::Borrowed(slots),
            Some(home) => Cow::Owned(self.paired(slots, self.slots(home.unwrap_or(shard.1), n))),
        }
    }

    /// The shards of a keyspace whose home is this sector, in order.
    pub fn shards_at(&self, id: KeyspaceId, sector: SectorId) -> impl Iterator<Item = Shard> + use<> {
        let (first, count) = match self.homes.now.get(&id) {
            None => (sector.0, 1),
            Some(&home) if home == sector => (0, self.sectors.len()),
            Some(_) => (0, 0),
        };
        (first..=u16::MAX).take(count).map(move |sector| (id, SectorId(sector)))
    }

    /// Gives a new keyspace a home sector, whose owners then store all its keys. Sectors without owners that are `away`
    /// are preferred. No data is moved, so call this before any node has seen a table with that keyspace.
    pub fn give_home(&mut self, id: KeyspaceId, away: &BTreeSet<NodeId>) {
        if self.level >= Level::ELEVEN {
            self.homes.now.insert(id, self.choose_home(id, away));
        }
    }

    /// Cancels the relocations for which `is_meant` is true. No acknowledged write is lost, because a moving copy has
    /// counted toward a quorum only if its old node stored the write too.
    pub fn cancel_relocations(&mut self, is_meant: impl Fn(KeyspaceId) -> bool) {
        if self.homes.next.extract_if(.., |&id, _| is_meant(id)).count() > 0 {
            self.reconfigure();
        }
    }

    /// Gives each keyspace that is being relocated its new home. The caller raises the sectors' epochs.
    pub(super) fn finish_relocations(&mut self) {
        for (id, home) in std::mem::take(&mut self.homes.next) {
            self.set_home(id, home);
        }
    }

    /// Begins to give a keyspace this placement, unless it has it or is changing to it. If no copy has to move, as when
    /// every node has one, the change is complete at once.
    pub(super) fn place(&mut self, id: KeyspaceId, placement: Placement) -> Result<(), KeyspaceError> {
        if self.next_placement(id).unwrap_or(self.placement_of(id)) == placement {
            return Ok(());
        }
        self.check_not_relocating(id)?;
        self.check_may_relocate(id)?;
        let home = (placement == Placement::Together).then(|| self.choose_home(id, &BTreeSet::new()));
        self.homes.next.insert(id, home);
        if self.sector_ids().all(|sector| self.relocation_streams((id, sector)).is_empty()) {
            self.homes.next.remove(&id);
            self.set_home(id, home);
        }
        self.reconfigure();
        Ok(())
    }

    /// The source and the target of each copy of a shard that a relocation moves.
    pub(super) fn relocation_streams(&self, shard: Shard) -> Vec<(NodeId, NodeId)> {
        let ends = |slot: &Slot| match *slot {
            Slot::Moving { old, new, .. } => Some((old, new)),
            Slot::Settled(_) => None,
        };
        self.slots_of(shard).iter().filter_map(ends).collect()
    }

    pub(super) fn check_not_relocating(&self, id: KeyspaceId) -> Result<(), KeyspaceError> {
        let Some((next, keyspace)) = self.next_placement(id).zip(self.keyspaces.get(&id)) else {
            return Ok(());
        };
        Err(KeyspaceError::NotNow(format!(
            "keyspace {:?} is changing its placement to {next}; wait for that (`gtstore cluster transfers --watch`), \
             or call it off (`gtstore cluster cancel`)",
            keyspace.name
        )))
    }

    fn check_may_relocate(&self, id: KeyspaceId) -> Result<(), KeyspaceError> {
        if !id.is_strong() {
            return Err(KeyspaceError::Invalid("only a strong keyspace can be kept together".to_owned()));
        }
        self.level.permit(Level::ELEVEN, "keeping a keyspace together").map_err(KeyspaceError::NotNow)?;
        if let Some((next_n, keyspace)) = self.next_n(id).zip(self.keyspaces.get(&id)) {
            return Err(KeyspaceError::resizing(&keyspace.name, keyspace.settings.n, next_n));
        }
        if self.has_moves_to_end() {
            Err(KeyspaceError::NotNow(Self::MOVES_FIRST.to_owned()))
        } else {
            Ok(())
        }
    }

    fn set_home(&mut self, id: KeyspaceId, home: Option<SectorId>) {
        match home {
            Some(home) => self.homes.now.insert(id, home),
            None => self.homes.now.remove(&id),
        };
    }

    /// The slots of a shard while it moves from the owners in `now` to those in `next`. A node that is in both keeps a
    /// settled slot. Each departing node is paired with an arriving one in a moving slot. The pairs are made in the
    /// order of node ids, so that sectors with the same owners get the same pairs.
    fn paired(&self, now: &[Slot], next: &[Slot]) -> Vec<Slot> {
        let [now_set, next_set] =
            [now, next].map(|slots| BTreeSet::from_iter(slots.iter().map(Slot::holder)));
        let pairs: BTreeMap<_, _> =
            now_set.difference(&next_set).zip(next_set.difference(&now_set)).collect();
        let slot_of = |old: NodeId| match pairs.get(&old) {
            Some(&&new) => Slot::Moving { old, new, since: self.resize.epoch },
            None => Slot::Settled(old),
        };
        now.iter().map(Slot::holder).map(slot_of).collect()
    }

    /// Chooses the home sector of a keyspace that is kept together: the sector whose owners store the fewest such
    /// keyspaces relative to their weight. Sectors that are moving, or whose owners are unreachable or leaving, are
    /// chosen last. A tie goes to the sector that is home to the fewest keyspaces, so that keyspaces can later move one
    /// at a time.
    fn choose_home(&self, id: KeyspaceId, away: &BTreeSet<NodeId>) -> SectorId {
        let mut homes = self.homes.now.clone();
        homes.extend(self.homes.next.iter().filter_map(|(&other, &home)| Some((other, home?))));
        let mut held = BTreeMap::<NodeId, u64>::new();
        for (&other, &home) in homes.iter().filter(|(other, _)| !self.is_draining(**other)) {
            for node in self.sector(home).holders(self.copies_of(other).now.into()) {
                *held.entry(node).or_default() += 1;
            }
        }
        let weight_of = |node| {
            let member = self.members.get(&node).filter(|member| member.may_own() && !away.contains(&node));
            member.map(|member| u64::from(member.weight))
        };
        let load_of = |node| Some(((held.get(&node).unwrap_or(&0) + 1) << 32) / weight_of(node)?);
        let rank = |&sector: &SectorId| {
            let holders = || self.sector(sector).holders(self.copies_of(id).now.into());
            (
                holders().filter(|&node| weight_of(node).is_none()).count(),
                self.sector(sector).is_moving(),
                holders().filter_map(load_of).sum::<u64>(),
                homes.values().filter(|&&home| home == sector).count(),
            )
        };
        self.sector_ids().min_by_key(rank).unwrap_or_default()
    }
}

impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Placement::Spread => "spread",
            Placement::Together => "together",
        })
    }
}

impl std::str::FromStr for Placement {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "spread" => Ok(Placement::Spread),
            "together" => Ok(Placement::Together),
            other => Err(format!("a placement is together or spread, not {other:?}")),
        }
    }
}
