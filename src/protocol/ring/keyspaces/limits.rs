//! The limits of a keyspace: a cap on its size, and the longest value that Redis clients may write
//! (`docs/design/keyspaces.md`, "Bounds").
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
    /// The cap on the total bytes of keys and values in one copy of the keyspace; 0 means no cap.
    pub bytes_max: u64,
    /// What the keyspace does when it reaches `bytes_max`.
    pub when_full: WhenFull,
    /// The largest string, command or MULTI block that Redis clients may send, in bytes. Only a strong keyspace may
    /// change it from the default.
    pub value_bytes_max: u64,
}

/// What a keyspace does when it reaches its size cap.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WhenFull {
    /// Refuse writes that add data.
    Refuse,
    /// Evict keys that have not been used recently.
    Evict,
}

/// The limits given on a command line or in an HTTP query. A limit that was not given is `None`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[allow(missing_docs, reason = "`KeyspaceLimits` documents the fields")]
pub struct LimitsChoice {
    pub bytes_max: Option<u64>,
    pub when_full: Option<WhenFull>,
    pub value_bytes_max: Option<u64>,
}

impl KeyspaceLimits {
    /// The limits of a keyspace for which none were set.
    pub const DEFAULT: Self =
        Self { bytes_max: 0, when_full: WhenFull::Refuse, value_bytes_max: LARGE_VALUE_BYTES_DEFAULT as u64 };

    /// Checks that these limits are valid for the keyspace `id`.
    ///
    /// # Errors
    /// A message that says which limit is out of range.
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

    /// The largest command, MULTI block or string that Redis clients may send, in bytes.
    #[inline]
    #[must_use]
    pub fn command_bytes_max(self) -> usize {
        self.value_bytes_max as usize
    }

    /// The longest string that Redis clients may store in a cluster of this profile, in bytes.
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
    /// The limits to request: the chosen ones, with the rest taken from `base`.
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

    /// The limits of the keyspace with this name, or the defaults if there is no such keyspace.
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
