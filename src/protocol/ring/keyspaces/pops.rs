//! The setting that says what becomes of a popped element that may not have reached its client (`docs/keyspaces.md`).
//!
//! It is in the table from level 12 on, because every node that may lead a keyspace must know it. It follows the
//! keyspace through renames and flushes.

use super::KeyspaceError;
use crate::ring::{Keyspace, Level, Table};
use crate::types::KeyspaceId;
use std::fmt;

/// What a keyspace does with a popped element that may not have reached its client.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LostPops {
    /// The element stays removed. It is delivered at most once.
    #[default]
    Drop,
    /// The element goes back to its list or sorted set. After a failure it may be delivered twice.
    Return,
}

impl LostPops {
    /// Checks that the keyspace `id` may have this setting in a cluster at `level`.
    ///
    /// # Errors
    /// Only a strong keyspace returns pops, and only from level 12 on.
    pub fn check(self, id: KeyspaceId, level: Level) -> Result<(), KeyspaceError> {
        match self {
            Self::Drop => Ok(()),
            Self::Return if id.is_strong() => {
                level.permit(Level::TWELVE, "returning lost pops").map_err(KeyspaceError::NotNow)
            }
            Self::Return => Err(KeyspaceError::Invalid(
                "only a strong keyspace can return lost pops: an eventual one has no lists or sorted sets"
                    .to_owned(),
            )),
        }
    }
}

impl Table {
    /// Whether a keyspace takes back a popped element that may not have reached its client. That is true only of a
    /// strong keyspace that is not deleted, and only from level 12 on.
    #[inline]
    #[must_use]
    pub fn returns_pops(&self, id: KeyspaceId) -> bool {
        self.returning.contains(&id)
    }

    /// The setting that [`returns_pops`](Self::returns_pops) reads.
    #[must_use]
    pub fn lost_pops_of(&self, id: KeyspaceId) -> LostPops {
        if self.returns_pops(id) { LostPops::Return } else { LostPops::Drop }
    }

    /// The strong keyspaces that drop lost pops, with their names.
    pub fn dropping_pops(&self) -> impl Iterator<Item = (KeyspaceId, &str)> {
        let drops =
            |id: KeyspaceId, it: &Keyspace| id.is_strong() && !it.is_draining() && !self.returns_pops(id);
        self.keyspaces.iter().filter(move |(id, it)| drops(**id, it)).map(|(&id, it)| (id, it.name.as_str()))
    }

    /// Those that finishing the upgrade changes to `return`. Below level 13, `drop` may be only an earlier default.
    pub fn dropping_pops_by_default(&self) -> impl Iterator<Item = (KeyspaceId, &str)> {
        self.dropping_pops().filter(|_| self.level < Level::THIRTEEN)
    }

    /// Changes the setting of a keyspace. It is no revision, since the name keeps its meaning and requests
    /// in flight keep their quorums.
    pub(super) fn set_lost_pops(&mut self, id: KeyspaceId, lost_pops: LostPops) -> Result<(), KeyspaceError> {
        lost_pops.check(id, self.level)?;
        match lost_pops {
            LostPops::Drop => self.returning.remove(&id),
            LostPops::Return => self.returning.insert(id),
        };
        Ok(())
    }
}

impl fmt::Display for LostPops {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LostPops::Drop => "drop",
            LostPops::Return => "return",
        })
    }
}

impl std::str::FromStr for LostPops {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "drop" => Ok(LostPops::Drop),
            "return" => Ok(LostPops::Return),
            other => Err(format!("a keyspace can return or drop lost pops, not {other:?}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Durability, Edit, KeyspaceSettings};
    use crate::types::ClusterId;
    use crate::wire::{decode_table, encode_table};

    fn table_at(level: Level) -> Table {
        Table { level, ..Table::new(ClusterId(1), 1, 4) }
    }

    fn create(table: &mut Table, name: &str) -> KeyspaceId {
        table.create_keyspace(name, KeyspaceSettings::strong(1, Durability::Os)).unwrap()
    }

    #[test]
    fn a_new_database_returns_lost_pops_from_level_12_on_and_any_strong_keyspace_from_level_13_on() {
        let mut table = table_at(Level::ELEVEN);
        let old = create(&mut table, "redis-0");
        table.level = Level::TWELVE;
        assert_eq!(create(&mut table, "redis-0"), old);
        table.create_keyspace("redis-2", KeyspaceSettings::majority(1)).unwrap();
        let [first, last, ..] = ["redis-1", "redis-255", "redis-256", "redis-01", "redis-", "jobs"]
            .map(|name| create(&mut table, name));
        assert_eq!(table.returning, [first, last].into());
        assert_eq!(table.dropping_pops_by_default().count(), 5);
        table.level = Level::THIRTEEN;
        let named = create(&mut table, "mail");
        assert_eq!(table.returning, [first, last, named].into());
        assert_eq!(table.dropping_pops_by_default().count(), 0);
    }

    #[test]
    fn the_setting_of_lost_pops_follows_a_keyspace_through_a_rename_and_a_flush() {
        for (name, lost_pops) in [("jobs", LostPops::Return), ("redis-0", LostPops::Drop)] {
            let mut table = table_at(Level::TWELVE);
            let id = create(&mut table, name);
            table.edit_keyspace(id, &Edit::LostPops(lost_pops)).unwrap();
            let flushed = table.replace_keyspace(id).unwrap();
            table.edit_keyspace(flushed, &Edit::Rename("redis-1".to_owned())).unwrap();
            assert_eq!([id, flushed].map(|id| table.lost_pops_of(id)), [LostPops::Drop, lost_pops]);
            assert_eq!(decode_table(encode_table(&table)).as_ref(), Ok(&table));
            table.edit_keyspace(flushed, &Edit::Delete).unwrap();
            assert!(table.returning.is_empty());
        }
    }

    #[test]
    fn lost_pops_are_not_returned_below_level_12_or_by_an_eventual_keyspace() {
        let (mut table, edit) = (table_at(Level::ELEVEN), Edit::LostPops(LostPops::Return));
        let id = create(&mut table, "jobs");
        assert!(matches!(table.edit_keyspace(id, &edit), Err(KeyspaceError::NotNow(_))));
        assert_eq!(table.edit_keyspace(id, &Edit::LostPops(LostPops::Drop)), Ok(()));
        table.level = Level::TWELVE;
        assert!(matches!(table.edit_keyspace(KeyspaceId(0), &edit), Err(KeyspaceError::Invalid(_))));
        assert!(table.returning.is_empty());
    }
}
