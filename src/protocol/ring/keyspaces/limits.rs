//! The limits of a keyspace: a bound on its bytes, and the longest value of Redis clients (`docs/design/bounds.md`).
//!
//! They are in the table, because all nodes must agree on them. Most keyspaces have the defaults, and no entry.

use crate::limits::{LARGE_VALUE_BYTES_DEFAULT, LARGE_VALUE_BYTES_MAX, VALUE_BYTES_MAX};
use crate::ring::{Profile, Table};
use crate::size::human_bytes;
use crate::types::KeyspaceId;
use std::fmt;

/// The limits of one keyspace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyspaceLimits {
    /// The bound on the keys and values of one copy; 0 if there is none.
    pub bytes_max: u64,
    /// What happens at that bound.
    pub when_full: WhenFull,
    /// In a strong keyspace: the longest string, command and MULTI of Redis clients.
    pub value_bytes_max: u64,
}

/// What a keyspace does at its bound.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WhenFull {
    /// It refuses the writes that add data.
    Refuse,
    /// It deletes keys that were not used lately.
    Evict,
}

/// The limits that a command line or an HTTP query names.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[allow(missing_docs, reason = "`KeyspaceLimits` documents the fields")]
pub struct LimitsChoice {
    pub bytes_max: Option<u64>,
    pub when_full: Option<WhenFull>,
    pub value_bytes_max: Option<u64>,
}

impl KeyspaceLimits {
    /// Those of a keyspace that was given none.
    pub const DEFAULT: Self =
        Self { bytes_max: 0, when_full: WhenFull::Refuse, value_bytes_max: LARGE_VALUE_BYTES_DEFAULT as u64 };

    /// Checks them for the keyspace with this id.
    ///
    /// # Errors
    /// Says which is out of range.
    pub fn check(self, id: KeyspaceId) -> Result<(), String> {
        let (least, most) = (VALUE_BYTES_MAX as u64, LARGE_VALUE_BYTES_MAX as u64);
        if !(least..=most).contains(&self.value_bytes_max) {
            return Err(format!("the limit on values is {} to {}", human_bytes(least), human_bytes(most)));
        }
        if !id.is_strong() && self.value_bytes_max != Self::DEFAULT.value_bytes_max {
            return Err("only a strong keyspace has a limit on values of its own".to_owned());
        }
        Ok(())
    }

    /// The longest command, MULTI or string of Redis clients, in bytes.
    #[inline]
    #[must_use]
    pub fn command_bytes_max(self) -> usize {
        self.value_bytes_max as usize
    }

    /// The longest string of Redis clients in a cluster of this profile, in bytes.
    #[inline]
    #[must_use]
    pub fn string_bytes_max(self, profile: Profile) -> usize {
        match profile {
            Profile::Default => self.command_bytes_max(),
            Profile::Gtstore => profile.value_bytes_max(),
        }
    }
}

impl LimitsChoice {
    /// The limits to ask for. Those that are not named are as in `base`.
    #[must_use]
    pub fn over(self, base: KeyspaceLimits) -> KeyspaceLimits {
        KeyspaceLimits {
            bytes_max: self.bytes_max.unwrap_or(base.bytes_max),
            when_full: self.when_full.unwrap_or(base.when_full),
            value_bytes_max: self.value_bytes_max.unwrap_or(base.value_bytes_max),
        }
    }
}

impl Table {
    /// The limits of a keyspace.
    #[inline]
    #[must_use]
    pub fn limits_of(&self, id: KeyspaceId) -> KeyspaceLimits {
        self.limits.get(&id).copied().unwrap_or(KeyspaceLimits::DEFAULT)
    }

    /// The limits of the keyspace with this name, or those that it would be created with.
    #[must_use]
    pub fn limits_named(&self, name: &str) -> KeyspaceLimits {
        self.keyspace(name).map_or(KeyspaceLimits::DEFAULT, |(id, _)| self.limits_of(id))
    }
}

impl fmt::Display for KeyspaceLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.bytes_max {
            0 => f.write_str("no bound")?,
            bytes => write!(f, "at most {}", human_bytes(bytes))?,
        }
        write!(f, ", {} when full", self.when_full)?;
        if self.value_bytes_max != Self::DEFAULT.value_bytes_max {
            write!(f, ", values up to {}", human_bytes(self.value_bytes_max))?;
        }
        Ok(())
    }
}

impl fmt::Display for WhenFull {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            WhenFull::Refuse => "refuse",
            WhenFull::Evict => "evict",
        })
    }
}

impl std::str::FromStr for WhenFull {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "refuse" => Ok(WhenFull::Refuse),
            "evict" => Ok(WhenFull::Evict),
            other => Err(format!("a full keyspace can refuse or evict, not {other:?}")),
        }
    }
}
