//! The leader that an operator has chosen for a keyspace that is together (`docs/design/keyspaces.md`, "Leaders").
//!
//! A choice only changes the order in which the owners are preferred. The lead then passes as it does when a preferred
//! owner comes back, so no sector's epoch changes.

use crate::ring::{KeyspaceError, Level, Table};
use crate::types::{KeyspaceId, NodeId, SectorId};

impl Table {
    /// Checks that a keyspace has one leader, whose place another node could take.
    ///
    /// # Errors
    /// Why its leader cannot be chosen.
    pub fn check_leader_may_move(&self, id: KeyspaceId) -> Result<(), KeyspaceError> {
        let keyspace = self.keyspaces.get(&id).filter(|keyspace| !keyspace.is_draining());
        let name = &keyspace.ok_or(KeyspaceError::Deleted)?.name;
        let why = if !id.is_strong() {
            format!("keyspace {name:?} is eventual, and has no leader")
        } else if self.copies_of(id).now < 2 {
            format!(
                "keyspace {name:?} has one copy, so no other node can lead it; see `gtstore help cluster copies`"
            )
        } else if !self.homes.now.contains_key(&id) && self.level >= Level::TWELVE {
            format!(
                "keyspace {name:?} is spread, so each group of its sectors has a leader of its own; `gtstore keyspace \
                 set {name} --placement together` gives it one leader"
            )
        } else {
            return self.level.permit(Level::TWELVE, "moving a leader").map_err(KeyspaceError::NotNow);
        };
        Err(KeyspaceError::Invalid(why))
    }

    /// Makes one of a keyspace's holders the first choice as its leader.
    pub(in crate::ring) fn choose_leader(
        &mut self,
        id: KeyspaceId,
        node: NodeId,
    ) -> Result<(), KeyspaceError> {
        self.check_leader_may_move(id)?;
        if !self.may_be_chosen(id, node) {
            let holders = Vec::from_iter(self.holders_of((id, SectorId(0))).map(|holder| holder.to_string()));
            return Err(KeyspaceError::Invalid(format!(
                "node {node} has no complete copy of the keyspace; nodes {} have one",
                holders.join(", ")
            )));
        }
        self.chosen_leaders.insert(id, node);
        Ok(())
    }

    /// Drops the choices of keyspaces that are gone or spread, and those of nodes that have given their copy up.
    pub(super) fn drop_void_choices(&mut self) {
        let mut chosen = std::mem::take(&mut self.chosen_leaders);
        chosen.retain(|&id, &mut node| self.may_be_chosen(id, node));
        self.chosen_leaders = chosen;
    }

    fn may_be_chosen(&self, id: KeyspaceId, node: NodeId) -> bool {
        self.homes.now.contains_key(&id) && self.holders_of((id, SectorId(0))).any(|holder| holder == node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Durability, Edit, KeyspaceSettings, Member, MemberState, Placement, Slot};
    use crate::types::{ClusterId, DiskUuid};
    use crate::wire::client::ClientReply;
    use crate::wire::hello::{KEYSPACE_STATES, LEVEL_TWELVE, LEVELS, LIMITS};
    use crate::wire::{client_table, decode_table, encode_table};
    use std::collections::BTreeSet;

    /// Nodes 1 to 3 own all sectors, and lead the keyspace in that order. Node 4 owns nothing.
    fn together(n: u8) -> (Table, KeyspaceId) {
        let mut table = Table::new(ClusterId(1), 3, 4);
        for id in 1..=4 {
            let (addr, zone, state) = (format!("n{id}:1"), String::new(), MemberState::Normal);
            let member = Member { addr, disk_uuid: DiskUuid(id.into()), zone, weight: 100, state };
            table.members.insert(NodeId(id), member);
        }
        table.sectors.iter_mut().for_each(|it| it.slots = [1, 2, 3].map(NodeId).map(Slot::Settled).into());
        let id = table.create_keyspace("jobs", KeyspaceSettings::strong(n, Durability::Os)).unwrap();
        table.give_home(id, &BTreeSet::new());
        (table, id)
    }

    fn order(table: &Table, id: KeyspaceId) -> Vec<u32> {
        table.leaders_of((id, SectorId(3))).map(|node| node.0).collect()
    }

    #[test]
    fn the_chosen_node_comes_first_and_the_former_leader_last_also_after_a_flush() {
        let (mut table, id) = together(3);
        table.edit_keyspace(id, &Edit::Lead(NodeId(2))).unwrap();
        assert_eq!(order(&table, id), [2, 3, 1]);
        table.edit_keyspace(id, &Edit::Lead(NodeId(3))).unwrap();
        let flushed = table.replace_keyspace(id).unwrap();
        table.deal_leaders(&table.clone());
        assert_eq!(order(&table, flushed), [3, 1, 2]);
    }

    #[test]
    fn a_choice_ends_when_the_node_loses_its_copy_or_the_keyspace_its_one_leader() {
        let changes: [fn(&mut Table, KeyspaceId); 3] = [
            |table, _| table.sectors.iter_mut().for_each(|it| it.slots[1] = Slot::Settled(NodeId(4))),
            |table, id| table.edit_keyspace(id, &Edit::Place(Placement::Spread)).unwrap(),
            |table, id| {
                table.edit_keyspace(id, &Edit::Delete).unwrap();
                table.end_draining(id);
            },
        ];
        for change in changes {
            let (mut table, id) = together(3);
            table.edit_keyspace(id, &Edit::Lead(NodeId(2))).unwrap();
            let before = table.clone();
            change(&mut table, id);
            table.deal_leaders(&before);
            assert!(table.chosen_leaders.is_empty());
        }
    }

    #[test]
    fn a_refusal_says_why() {
        let (table, id) = together(3);
        let mut spread = table.clone();
        spread.homes.now.clear();
        for (mut table, id, node, why) in [
            (table.clone(), KeyspaceId(0), 2, "is eventual"),
            (together(1).0, id, 2, "has one copy"),
            (spread, id, 2, "--placement together"),
            (Table { level: Level::ELEVEN, ..table.clone() }, id, 2, "needs level 12"),
            (table, id, 4, "nodes 1, 2, 3 have one"),
        ] {
            let refusal = table.edit_keyspace(id, &Edit::Lead(NodeId(node))).unwrap_err().to_string();
            assert!(refusal.contains(why) && table.chosen_leaders.is_empty(), "{refusal}");
        }
    }

    #[test]
    fn a_client_of_an_earlier_release_gets_the_table_without_the_choice() {
        let (mut plain, id) = together(3);
        plain.returning.clear();
        let mut table = plain.clone();
        table.edit_keyspace(id, &Edit::Lead(NodeId(2))).unwrap();
        assert_eq!(decode_table(encode_table(&table)).as_ref(), Ok(&table));
        let told = |table| ClientReply::Table(client_table(&encode_table(table)));
        let earlier = KEYSPACE_STATES | LEVELS | LIMITS;
        assert_eq!(told(&table).within(|| earlier), Some(told(&plain)));
        assert_eq!(told(&table).within(|| earlier | LEVEL_TWELVE), None);
    }
}
