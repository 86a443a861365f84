//! Per-keyspace state that the table has from level 11 on: the seal, and the original id of a flushed keyspace.
//!
//! ```text
//! open --seal--> sealed --an order that names this seal--> replaced, deleted or renamed
//!   ^--------------' lifted, if no order comes in time
//! ```
//! A sealed keyspace accepts no writes. So an order to flush, delete or rename it affects only what was written before
//! the seal, however late the order is carried out. See `docs/design/keyspaces.md`, "Seals".

use super::{Edit, KeyspaceError};
use crate::ring::{Level, Table};
use crate::types::{Epoch, KeyspaceId};

/// The error for a flush, delete or rename that came too late: its seal has been lifted, or another flush or rename
/// came first. Clients recognise the error by this text, and report it as transient.
pub const SEAL_LIFTED: &str =
    "the change took too long, or another change of the keyspace came first; nothing was changed; try again";

/// The state of a keyspace beyond its settings and limits. The table has none for a keyspace in the default state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct KeyspaceState {
    /// For a keyspace that replaced another in a flush: the id that the keyspace had before its first flush.
    pub origin: Option<KeyspaceId>,
    /// The epoch in which the keyspace's writes were last stopped (sealed), or 0. It is kept after writes are allowed
    /// again, since a leader with a table from before that epoch must still be refused.
    pub sealed_in: Epoch,
    /// Whether the keyspace is sealed now, and so refuses writes.
    pub is_sealed: bool,
}

impl Table {
    /// The state of a keyspace.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn state_of(&self, id: KeyspaceId) -> KeyspaceState {
        self.states.get(&id).copied().unwrap_or_default()
    }

    /// The id that a keyspace had before its first flush. A keyspace that was deleted and created again has a new
    /// origin.
    #[doc(hidden)]
    #[must_use]
    pub fn origin_of(&self, id: KeyspaceId) -> KeyspaceId {
        self.state_of(id).origin.unwrap_or(id)
    }

    /// The epoch in which a keyspace was sealed, or `None` if it is not sealed now.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn seal_of(&self, id: KeyspaceId) -> Option<Epoch> {
        self.states.get(&id).filter(|state| state.is_sealed).map(|state| state.sealed_in)
    }

    /// The keyspaces that are sealed.
    #[doc(hidden)]
    pub fn sealed(&self) -> impl Iterator<Item = KeyspaceId> {
        self.states.iter().filter(|(_, state)| state.is_sealed).map(|(&id, _)| id)
    }

    /// Lets a keyspace accept writes again. A flush, delete or rename that names the lifted seal is refused from now
    /// on.
    #[doc(hidden)]
    pub fn lift_seal(&mut self, id: KeyspaceId) {
        self.states.entry(id).and_modify(|state| state.is_sealed = false);
    }

    /// Stops a keyspace's writes (seals it) as of this table's epoch. If it is sealed already, the existing seal and
    /// its epoch are kept.
    pub(super) fn seal(&mut self, id: KeyspaceId) -> Result<(), KeyspaceError> {
        self.level.permit(Level::ELEVEN, "sealing a keyspace").map_err(KeyspaceError::NotNow)?;
        let state = self.states.entry(id).or_default();
        if !state.is_sealed {
            (state.sealed_in, state.is_sealed) = (self.epoch, true);
        }
        Ok(())
    }

    /// Applies an edit only if the keyspace's writes have been stopped ever since epoch `seal`, so that the edit cannot
    /// destroy a later write. A deletion or a rename lifts the seal.
    pub(super) fn edit_sealed(
        &mut self,
        id: KeyspaceId,
        seal: Epoch,
        edit: &Edit,
    ) -> Result<(), KeyspaceError> {
        if self.seal_of(id) != Some(seal) {
            return Err(KeyspaceError::NotNow(SEAL_LIFTED.to_owned()));
        }
        self.edit_keyspace(id, edit)
    }
}
