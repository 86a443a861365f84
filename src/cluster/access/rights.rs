//! What a user may do: patterns of keys to read and to write, roles, and limits.
//!
//! | pattern | covers |
//! |---|---|
//! | `carts/*` | every key of the keyspace `carts` |
//! | `carts/ann:*` | its keys that begin with `ann:` |
//! | `carts/ann` | its key `ann` alone |
//! | `*/tmp:*` | the keys that begin with `tmp:`, in every keyspace |
//! | `@channels/chat:*` | the channels of Redis' pub/sub that begin with `chat:` |
//! | `*` | everything |

use super::need::{Keys, Need};
use bytes::Bytes;
use gtstore_protocol::limits::access::PATTERNS_MAX;
use gtstore_protocol::limits::{KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX};
use gtstore_protocol::text::{escaped, unescaped};
use gtstore_protocol::wire::field::{List, Max, NoneIsZero, Optional};
use gtstore_protocol::wire::layout::{enums, structs};
use std::fmt;
use std::str::FromStr;

/// The pseudo keyspace whose keys are the channels of Redis' pub/sub. No keyspace can have this name.
pub const CHANNELS: &str = "@channels";

/// A set of keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pattern {
    /// The keyspace's name; `None` for every keyspace.
    keyspace: Option<String>,
    /// The key, or the prefix of the keys.
    key: Bytes,
    is_prefix: bool,
}

/// A right that is not about keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    /// Manage users, tokens, certificates and the mode. It includes every other right.
    Admin,
    /// Create, change and delete keyspaces.
    Keyspaces,
    /// Change the membership, and start repairs.
    Cluster,
    /// Prepare, list and decide prepared transactions.
    Transactions,
    /// Inject faults.
    Faults,
    /// Take backups, and thereby read every key and the hashes of passwords and tokens.
    Backup,
    /// Run Lua scripts on the keys to which the user has rights.
    Scripts,
}

/// All rights of a user. The right to write does not include the right to read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rights {
    /// The keys that the user may read and list.
    pub read: Vec<Pattern>,
    /// The keys that the user may write and delete.
    pub write: Vec<Pattern>,
    pub roles: Vec<Role>,
}

/// A user's rate limits at each node. `None` is no limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Limits {
    pub requests_per_s: Option<u32>,
    pub bytes_per_s: Option<u64>,
}

structs! {
    Pattern { keyspace: Optional<Max<KEYSPACE_NAME_BYTES_MAX>>, key: Max<KEY_BYTES_MAX>, is_prefix }
    Rights { read: List<PATTERNS_MAX>, write: List<PATTERNS_MAX>, roles: List<{ Role::ALL.len() }> }
    Limits { requests_per_s: NoneIsZero, bytes_per_s: NoneIsZero }
}

enums! {
    Role, "role" { 1 => Admin, 2 => Keyspaces, 3 => Cluster, 4 => Faults, 5 => Transactions, 6 => Backup, 7 => Scripts }
}

impl Pattern {
    /// The pattern `*`.
    pub const EVERYTHING: Self = Self { keyspace: None, key: Bytes::new(), is_prefix: true };

    /// Whether this pattern covers a key. An empty `keyspace` is `default`.
    #[must_use]
    pub fn covers(&self, keyspace: &str, key: &[u8]) -> bool {
        let keyspace = if keyspace.is_empty() { "default" } else { keyspace };
        self.keyspace.as_ref().is_none_or(|own| own == keyspace)
            && if self.is_prefix { key.starts_with(&self.key) } else { key == self.key }
    }

    /// Whether this pattern covers every key that begins with `prefix`.
    #[must_use]
    pub fn covers_prefix(&self, keyspace: &str, prefix: &[u8]) -> bool {
        self.is_prefix && self.covers(keyspace, prefix)
    }

    /// The name of the pattern's keyspace; `None` for every keyspace.
    #[must_use]
    pub fn keyspace(&self) -> Option<&str> {
        self.keyspace.as_deref()
    }
}

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |why: &str| Err(format!("{text:?} is no pattern: {why}"));
        let Some((keyspace, keys)) = (if text == "*" { Some(("*", "*")) } else { text.split_once('/') })
        else {
            return wrong("write KEYSPACE/* for all keys of a keyspace, or KEYSPACE/PREFIX* for some");
        };
        if keyspace != "*" && keyspace != CHANNELS && !is_keyspace_name(keyspace) {
            return wrong("before the / stands a keyspace's name, @channels, or * for every keyspace");
        }
        let (key, is_prefix) = keys.strip_suffix('*').map_or((keys, false), |prefix| (prefix, true));
        if key.contains('*') {
            return wrong("* stands only at the end; a key's own star is written \\x2a");
        }
        let key = Bytes::from(unescaped(key.as_bytes()));
        if keys.is_empty() || key.len() > KEY_BYTES_MAX {
            return wrong(&format!("after the / stands *, or a key of at most {KEY_BYTES_MAX} bytes"));
        }
        Ok(Self { keyspace: (keyspace != "*").then(|| keyspace.to_owned()), key, is_prefix })
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Commas separate the patterns of a list.
        let key = escaped(&self.key).replace('*', "\\x2a").replace(',', "\\x2c");
        let star = if self.is_prefix { "*" } else { "" };
        match &self.keyspace {
            None if self.key.is_empty() && self.is_prefix => f.write_str("*"),
            keyspace => write!(f, "{}/{key}{star}", keyspace.as_deref().unwrap_or("*")),
        }
    }
}

/// Whether a keyspace could have this name.
pub(super) fn is_keyspace_name(name: &str) -> bool {
    let fine = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-');
    (1..=KEYSPACE_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(fine)
}

impl Role {
    /// Every role.
    pub const ALL: [Self; 7] = [
        Self::Admin,
        Self::Keyspaces,
        Self::Cluster,
        Self::Transactions,
        Self::Faults,
        Self::Backup,
        Self::Scripts,
    ];

    /// The role's name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Admin => "admin",
            Self::Keyspaces => "keyspaces",
            Self::Cluster => "cluster",
            Self::Transactions => "transactions",
            Self::Faults => "faults",
            Self::Backup => "backup",
            Self::Scripts => "scripts",
        }
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let unknown =
            || format!("{text:?} is no role; the roles are {}", Self::ALL.map(Self::name).join(", "));
        Self::ALL.into_iter().find(|role| role.name() == text).ok_or_else(unknown)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Rights {
    /// The rights of an administrator.
    #[must_use]
    pub fn admin() -> Self {
        Self { roles: vec![Role::Admin], ..Self::default() }
    }

    /// Whether these rights meet a need of a user who has logged in.
    #[must_use]
    pub fn meet(&self, need: Need<'_>) -> bool {
        let (patterns, keys) = match need {
            Need::Nothing | Need::Login => return true,
            Need::Role(role) => return self.has(role),
            Need::Read(keys) => (&self.read, keys),
            Need::Write(keys) => (&self.write, keys),
        };
        let covers = |pattern: &Pattern| match keys {
            Keys::One(keyspace, key) => pattern.covers(keyspace, key),
            Keys::Prefix(keyspace, prefix) => pattern.covers_prefix(keyspace, prefix),
            Keys::All => pattern.covers_prefix(keys.keyspace(), b""),
        };
        self.has(Role::Admin) || patterns.iter().any(covers)
    }

    /// Whether these rights allow writing some key of a keyspace.
    #[must_use]
    pub fn may_write_in(&self, keyspace: &str) -> bool {
        let is_there = |pattern: &Pattern| pattern.keyspace().is_none_or(|own| own == keyspace);
        self.has(Role::Admin) || self.write.iter().any(is_there)
    }

    /// Whether these rights include a role. The administrator's role includes all others.
    #[must_use]
    pub fn has(&self, role: Role) -> bool {
        self.roles.iter().any(|&own| own == role || own == Role::Admin)
    }
}
