//! The rules by which a strong keyspace's durability changes while it serves (`docs/design/strong.md`).
//!
//! One table makes the change. A node syncs its log before it stores that table, so a change to `sync` covers all
//! earlier writes once every owner has stored it.

use super::KeyspaceError;
use crate::ring::{Durability, Level, Table};
use crate::types::KeyspaceId;

impl Table {
    /// The end of the error for a change to `sync` that is in the table, but that some owner has not confirmed in time.
    /// It is a constant because a reply carries only the text.
    #[doc(hidden)]
    pub const SYNC_UNCONFIRMED: &str =
        "has not confirmed that the earlier writes are on its disk; repeat the command to wait for that";

    /// Whether a strong keyspace has durability `sync` and once had `os`. An owner with an older table may then hold
    /// acknowledged writes that are not synced.
    #[doc(hidden)]
    #[must_use]
    pub fn has_become_synced(&self, id: KeyspaceId) -> bool {
        id.is_strong()
            && self.keyspaces.get(&id).is_some_and(|it| it.settings.durability == Durability::Sync)
            && self.revisions.get(&id).is_some_and(|it| it.was_unsynced)
    }

    /// Prepares this table for a change of a strong keyspace's durability, by raising every sector's `conf_epoch`. That
    /// ends all leaders' terms, so no majority mixes votes cast under the old and the new durability. It also keeps a
    /// node with an older table from using the old durability to choose where a transaction's record is stored.
    pub(super) fn begin_durability(&mut self) -> Result<(), KeyspaceError> {
        let feature = "changing the durability of a strong keyspace";
        self.level.permit(Level::ELEVEN, feature).map_err(KeyspaceError::NotNow)?;
        self.reconfigure();
        Ok(())
    }
}
