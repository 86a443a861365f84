//! Table deltas: the changes since an earlier epoch, sent instead of the whole table.
//!
//! Each sector carries the epoch of its last change. Members, keyspaces and leaders do not, so a process that follows
//! the table tracks their epochs in [`Ages`].

use super::{Change, Keyspace, Leaders, Member, Sector, Table};
use crate::types::{Epoch, KeyspaceId, NodeId, SectorId};
use std::collections::BTreeMap;

/// The delta between two tables.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Changes {
    /// The oldest epoch of a table to which the delta can be applied. It also applies to any later table up to `epoch`.
    pub since: Epoch,
    /// The new table's epoch.
    pub epoch: Epoch,
    /// The new table's checksum. A mismatch means that the delta was applied to the wrong table.
    pub sum: u32,
    /// The id that the next new node will get.
    pub next_node: NodeId,
    /// New or changed members.
    pub members: Vec<(NodeId, Member)>,
    /// The client-facing address of each new or changed member that has one.
    pub client_addrs: BTreeMap<NodeId, String>,
    /// New or changed keyspaces.
    pub keyspaces: Vec<(KeyspaceId, Keyspace)>,
    /// Sectors whose owners have changed.
    pub sectors: Vec<(SectorId, Sector)>,
    /// The complete list of staged changes.
    pub staged: Vec<Change>,
    /// All leaders, if any has changed. That happens only from level 11 on.
    pub leaders: Option<Leaders>,
}

impl Changes {
    /// Applies the delta to an earlier table. The caller must verify the result's checksum.
    #[must_use]
    pub fn onto(&self, table: &Table) -> Table {
        let mut next = table.clone();
        (next.epoch, next.next_node) = (self.epoch, self.next_node);
        next.members.extend(self.members.iter().cloned());
        next.client_addrs.retain(|id, _| self.members.iter().all(|(changed, _)| changed != id));
        next.client_addrs.extend(self.client_addrs.clone());
        next.keyspaces.extend(self.keyspaces.iter().cloned());
        next.staged.clone_from(&self.staged);
        if let Some(leaders) = &self.leaders {
            next.leaders.clone_from(leaders);
        }
        for (id, sector) in &self.sectors {
            if let Some(place) = next.sectors.get_mut(usize::from(id.0)) {
                place.clone_from(sector);
            }
        }
        next
    }
}

/// The epochs in which this process last saw each member, each keyspace and the leaders change.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Ages {
    /// The epoch at which tracking began. Earlier changes are unknown.
    from: Epoch,
    members: BTreeMap<NodeId, Epoch>,
    keyspaces: BTreeMap<KeyspaceId, Epoch>,
    leaders: Epoch,
}

impl Ages {
    /// Starts tracking at this table.
    #[must_use]
    pub fn new(table: &Table) -> Self {
        Self { from: table.epoch, ..Self::default() }
    }

    /// Records the changes from `old` to `new`.
    #[must_use]
    pub fn following(mut self, old: &Table, new: &Table) -> Self {
        // A delta has no fields for these parts of the table. Tracking restarts, so that the whole table is sent.
        if old.level != new.level
            || old.resize != new.resize
            || old.homes != new.homes
            || old.chosen_leaders != new.chosen_leaders
            || old.managers != new.managers
            || old.machines != new.machines
            || old.states != new.states
            || old.losses != new.losses
        {
            return Self::new(new);
        }
        for (&id, member) in &new.members {
            if old.members.get(&id) != Some(member) || old.client_addrs.get(&id) != new.client_addrs.get(&id)
            {
                self.members.insert(id, new.epoch);
            }
        }
        if old.members.keys().any(|id| !new.members.contains_key(id)) {
            // A member has been removed from the table, which a delta cannot express. Tracking restarts, so that the
            // whole table is sent.
            return Self::new(new);
        }
        for (&id, keyspace) in &new.keyspaces {
            if old.keyspaces.get(&id) != Some(keyspace) {
                self.keyspaces.insert(id, new.epoch);
            }
        }
        if old.leaders != new.leaders {
            self.leaders = new.epoch;
        }
        self
    }

    /// The delta from epoch `since` to `table`, whose checksum is `sum`. `None` if tracking began after `since`,
    /// or a keyspace was revised since: that is rare enough to send the whole table.
    #[must_use]
    pub fn changes(&self, table: &Table, sum: u32, since: Epoch) -> Option<Changes> {
        if since < self.from || since < table.revised_at() {
            return None;
        }
        let is_newer = |id: &NodeId| self.members.get(id).is_some_and(|&at| at > since);
        let members = table.members.iter().filter(|entry| is_newer(entry.0));
        let client_addrs = table.client_addrs.iter().filter(|entry| is_newer(entry.0));
        let added =
            |entry: &(&KeyspaceId, &Keyspace)| self.keyspaces.get(entry.0).is_some_and(|&at| at > since);
        let sectors = (0..=u16::MAX).map(SectorId).zip(&table.sectors);
        let moved = sectors.filter(|(_, sector)| sector.conf_epoch > since);
        Some(Changes {
            since,
            epoch: table.epoch,
            sum,
            next_node: table.next_node,
            members: members.map(|(&id, member)| (id, member.clone())).collect(),
            client_addrs: client_addrs.map(|(&id, addr)| (id, addr.clone())).collect(),
            keyspaces: table.keyspaces.iter().filter(added).map(|(&id, entry)| (id, entry.clone())).collect(),
            sectors: moved.map(|(id, sector)| (id, sector.clone())).collect(),
            staged: table.staged.clone(),
            leaders: (self.leaders > since).then(|| table.leaders.clone()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::change::{enact, stage};
    use crate::ring::{KeyspaceLimits, KeyspaceSettings, Level, MemberState, Slot};
    use crate::types::{ClusterId, DiskUuid};
    use crate::wire::{changed_table, encode_table, table_sum};
    use std::collections::BTreeSet;

    fn add_member(table: &mut Table) {
        let id = table.next_node;
        let (addr, zone, state) = (format!("n{id}:1"), String::new(), MemberState::Normal);
        table.next_node = NodeId(id.0 + 1);
        let disk_uuid = DiskUuid(u128::from(id.0));
        table.members.insert(id, Member { addr, disk_uuid, zone, weight: 100, state });
    }

    /// A sequence of tables: a cluster is created, members join, and sectors move.
    fn tables() -> Vec<Table> {
        let mut table = Table::new(ClusterId(1), 2, 32);
        (0..3).for_each(|_| add_member(&mut table));
        let mut tables = vec![table.clone()];
        for step in 0..12 {
            table.epoch = Epoch(table.epoch.0 + 1);
            match step % 4 {
                0 => add_member(&mut table),
                1 => stage(&mut table, Change::Balance { load: 0 }).unwrap(),
                2 => table = enact(&table, &[], &BTreeSet::new()).unwrap(),
                _ => {
                    let name = format!("space{step}");
                    let settings = KeyspaceSettings::majority(2);
                    table.keyspaces.insert(KeyspaceId(step), Keyspace { name, settings });
                    for sector in table.sectors.iter_mut().filter(|sector| sector.is_moving()) {
                        sector.conf_epoch = table.epoch;
                        for slot in &mut sector.slots {
                            *slot = Slot::Settled(slot.nodes().last().unwrap());
                        }
                    }
                }
            }
            tables.push(table.clone());
        }
        tables
    }

    #[test]
    fn changes_turn_any_earlier_table_into_the_present_one() {
        let tables = tables();
        let mut ages = Ages::new(&tables[2]);
        tables[2..].array_windows().for_each(|[old, new]| ages = ages.clone().following(old, new));
        let last = tables.last().unwrap();
        let bytes = encode_table(last);
        assert_eq!(
            ages.changes(last, table_sum(&bytes), tables[1].epoch),
            None,
            "nobody knows what was then"
        );
        for (at, since) in tables.iter().enumerate().skip(2) {
            let changes = ages.changes(last, table_sum(&bytes), since.epoch).unwrap();
            for base in &tables[at..] {
                assert_eq!(
                    changed_table(base, &changes).as_ref(),
                    Some(&bytes),
                    "{} {}",
                    since.epoch,
                    base.epoch
                );
            }
            assert_eq!(changed_table(&tables[at - 1], &changes), None, "too old a table");
        }
    }

    #[test]
    fn changes_are_not_made_to_another_table_of_the_same_epoch() {
        let tables = tables();
        let (old, new) = (&tables[11], &tables[12]);
        let bytes = encode_table(new);
        let changes = Ages::new(old).following(old, new).changes(new, table_sum(&bytes), old.epoch).unwrap();
        let mut other = old.clone();
        other.members.get_mut(&NodeId(1)).unwrap().weight = 7;
        assert_eq!(changed_table(&other, &changes), None);
        assert_eq!(changed_table(old, &changes), Some(bytes));
    }

    #[test]
    fn a_delta_whose_sender_has_missed_a_change_and_its_undoing_is_refused() {
        let limits = KeyspaceLimits { bytes_max: 1 << 30, ..KeyspaceLimits::DEFAULT };
        for (level, limits) in [(Level::OLDEST, None), (Level::OLDEST, Some(limits)), (Level::TEN, None)] {
            let mut first = Table { level, ..Table::new(ClusterId(1), 1, 4) };
            first.limits.extend(limits.map(|limits| (KeyspaceId(0), limits)));
            add_member(&mut first);
            let [mut moved, back] = [2, 3].map(|epoch| Table { epoch: Epoch(epoch), ..first.clone() });
            moved.members.values_mut().for_each(|member| member.addr = "n9:1".to_owned());
            let ages = Ages::new(&first).following(&first, &back);
            let changes = ages.changes(&back, table_sum(&encode_table(&back)), moved.epoch).unwrap();
            assert_eq!(changed_table(&moved, &changes), None, "at level {level}");
        }
    }
}
