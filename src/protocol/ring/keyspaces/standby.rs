//! Marks the keyspaces that are a mirror's copy, and so refuse the writes of clients (`docs/design/mirror.md`).
//!
//! ```text
//! no entry --a mirror starts--> Copy --a promotion or a rename--> Promoted
//!                                 ^--a mirror that knows of that starts--'
//! ```
//! The marks are in the table from level 13 on.

use super::KeyspaceError;
use crate::ring::{Level, Table};
use crate::types::{Epoch, KeyspaceId};

/// The keyspace in which mirrors keep their records and locks.
pub const MIRROR_RECORDS: &str = "mirrors";

/// What the table knows of a keyspace that a mirror has written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standby {
    /// Only mirrors may write the keyspace.
    Copy,
    /// Clients may write the keyspace since this epoch.
    Promoted(Epoch),
}

impl Table {
    /// Whether a keyspace is a mirror's copy that has not been promoted.
    #[inline]
    #[must_use]
    pub fn is_copy(&self, id: KeyspaceId) -> bool {
        self.standbys.get(&id) == Some(&Standby::Copy)
    }

    /// Makes a keyspace a copy, unless it was promoted after the epoch `seen`. A mirror's request can be delayed, and
    /// must not stop the writes of a copy that has been promoted meanwhile.
    pub(super) fn mark_copy(&mut self, id: KeyspaceId, seen: Epoch) -> Result<(), KeyspaceError> {
        if matches!(self.standbys.get(&id), Some(&Standby::Promoted(epoch)) if epoch > seen) {
            return Err(KeyspaceError::Outdated("the copy has been promoted meanwhile".to_owned()));
        }
        self.set_standby(id, Standby::Copy)
    }

    /// Lets clients write a keyspace, as of this table's epoch. That is recorded even if the keyspace is no copy,
    /// because a mirror's request may still be on its way.
    pub(super) fn promote(&mut self, id: KeyspaceId) -> Result<(), KeyspaceError> {
        self.set_standby(id, Standby::Promoted(self.epoch))
    }

    fn set_standby(&mut self, id: KeyspaceId, standby: Standby) -> Result<(), KeyspaceError> {
        self.level.permit(Level::THIRTEEN, "marking a mirror's copy").map_err(KeyspaceError::NotNow)?;
        self.standbys.insert(id, standby);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Durability, Edit, KeyspaceSettings};
    use crate::types::ClusterId;
    use crate::wire::client::{ClientReply, DataReply, Reason};
    use crate::wire::hello::{COPIES, KEYSPACE_STATES, LEVEL_TWELVE, LEVELS, LIMITS};
    use crate::wire::{client_table, decode_table, encode_table};

    fn with_carts(level: Level) -> (Table, KeyspaceId) {
        let mut table = Table { level, epoch: Epoch(5), ..Table::new(ClusterId(1), 1, 4) };
        let id = table.create_keyspace("carts", KeyspaceSettings::strong(1, Durability::Os)).unwrap();
        (table, id)
    }

    fn mark(name: &str, seen: u64) -> Edit {
        Edit::MarkCopy { name: name.to_owned(), seen: Epoch(seen) }
    }

    #[test]
    fn only_a_mirror_that_knows_of_the_last_promotion_marks_a_copy() {
        let (mut table, id) = with_carts(Level::THIRTEEN);
        table.edit_keyspace(id, &Edit::Promote("carts".to_owned())).unwrap();
        assert_eq!(decode_table(encode_table(&table)).as_ref(), Ok(&table));
        assert!(table.edit_keyspace(id, &mark("carts", 4)).is_err() && !table.is_copy(id));
        table.edit_keyspace(id, &mark("carts", 5)).unwrap();
        assert!(table.is_copy(id) && !table.may_replace(id));
    }

    #[test]
    fn a_request_counts_only_for_the_name_that_its_rights_were_checked_for() {
        let (mut table, id) = with_carts(Level::THIRTEEN);
        assert!(table.edit_keyspace(id, &mark("other", 5)).is_err());
        table.edit_keyspace(id, &mark("carts", 5)).unwrap();
        assert!(table.edit_keyspace(id, &Edit::Promote("other".to_owned())).is_err() && table.is_copy(id));
    }

    #[test]
    fn a_rename_or_a_deletion_ends_the_mark() {
        let (mut table, id) = with_carts(Level::THIRTEEN);
        table.edit_keyspace(id, &mark("carts", 5)).unwrap();
        table.edit_keyspace(id, &Edit::Rename("old".to_owned())).unwrap();
        assert!(!table.is_copy(id));
        table.edit_keyspace(id, &Edit::Delete).unwrap();
        assert!(table.standbys.is_empty());
    }

    #[test]
    fn no_copy_is_marked_below_level_13() {
        let (mut table, id) = with_carts(Level::TWELVE);
        assert!(matches!(table.edit_keyspace(id, &mark("carts", 5)), Err(KeyspaceError::NotNow(_))));
        table.standbys.insert(id, Standby::Copy);
        assert!(decode_table(encode_table(&table)).is_err());
    }

    #[test]
    fn an_older_client_gets_no_marks_and_the_refusal_as_a_text() {
        let (mut table, id) = with_carts(Level::THIRTEEN);
        let told = |table: &Table| ClientReply::Table(client_table(&encode_table(table)));
        let (unmarked, older) = (told(&table), LEVEL_TWELVE | KEYSPACE_STATES | LEVELS | LIMITS);
        table.edit_keyspace(id, &mark("carts", 5)).unwrap();
        assert_eq!(told(&table).within(|| older), Some(unmarked));
        let refusal = ClientReply::Data(DataReply::refused(Reason::READ_ONLY));
        assert!(
            matches!(refusal.within(|| older), Some(ClientReply::Error(it)) if it.contains("mirror promote"))
        );
        for reply in [told(&table), refusal] {
            assert_eq!(reply.within(|| older | COPIES), None);
        }
    }
}
