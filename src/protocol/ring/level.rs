//! The level: the version of the server protocol that a cluster uses.
//!
//! A release speaks its own level and earlier ones, so that servers can be replaced one at a time. The table's level
//! decides what a server sends and stores, whatever the two ends of a link could agree on. See
//! `docs/design/upgrades.md`.

use crate::limits::{KEYSPACES_MAX, LARGE_VALUE_BYTES_HIGH, LARGE_VALUE_BYTES_MAX};
use std::fmt;

/// A version of what servers send each other and store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Level(pub u16);

impl Level {
    /// The oldest level that this build supports. A table without a level is at this one.
    pub const OLDEST: Self = Self(9);
    /// Level 10. `docs/design/upgrades.md` lists what it adds.
    pub const TEN: Self = Self(10);
    /// Level 11. `docs/design/upgrades.md` lists what it adds.
    pub const ELEVEN: Self = Self(11);
    /// Level 12. `docs/design/upgrades.md` lists what it adds.
    pub const TWELVE: Self = Self(12);
    /// Level 13. `docs/design/upgrades.md` lists what it adds.
    pub const THIRTEEN: Self = Self(13);
    /// The newest level of this build. A new cluster starts at it.
    pub const NEWEST: Self = Self::THIRTEEN;

    /// The longest value that all servers of this level can take, in bytes.
    #[must_use]
    pub fn value_bytes_max(self) -> usize {
        if self >= Self::TWELVE { LARGE_VALUE_BYTES_MAX } else { LARGE_VALUE_BYTES_HIGH }
    }

    /// The most keyspaces that all servers of this level can read in a table.
    #[must_use]
    pub fn keyspaces_max(self) -> usize {
        if self >= Self::THIRTEEN { KEYSPACES_MAX } else { 256 }
    }

    /// Checks that a cluster at this level may use a feature that requires `needed`. `feature` names it in the error.
    ///
    /// # Errors
    /// A message that says how to raise the level.
    pub fn permit(self, needed: Self, feature: &str) -> Result<(), String> {
        if self >= needed {
            return Ok(());
        }
        Err(format!(
            "{feature} needs level {needed}, and the cluster is at level {self}: upgrade every server, and then run \
             `gtstore cluster upgrade --finish`"
        ))
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::OLDEST
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
