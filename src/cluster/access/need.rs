//! What a request needs of its caller. The three protocols translate their requests into needs, which a `Caller`
//! checks.

use super::rights::Role;
use gtstore_protocol::ring::Keyspace;
use gtstore_protocol::text::escaped;
use std::fmt;

/// One thing that a request needs. A request may have several.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Need<'a> {
    /// The request is answered without a login.
    Nothing,
    /// Any login.
    Login,
    /// The right to read these keys.
    Read(Keys<'a>),
    /// The right to write these keys.
    Write(Keys<'a>),
    /// A role.
    Role(Role),
}

/// The keys that a request is about. An empty keyspace is `default`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Keys<'a> {
    /// A keyspace and a key.
    One(&'a str, &'a [u8]),
    /// A keyspace, and the prefix of any number of keys.
    Prefix(&'a str, &'a [u8]),
    /// Every key of every keyspace.
    All,
}

impl<'a> Keys<'a> {
    /// The name of these keys' keyspace; `*` for `All`, which only a pattern for every keyspace covers.
    #[must_use]
    pub fn keyspace(self) -> &'a str {
        match self {
            Self::One("", _) | Self::Prefix("", _) => Keyspace::DEFAULT,
            Self::One(keyspace, _) | Self::Prefix(keyspace, _) => keyspace,
            Self::All => "*",
        }
    }
}

/// Formats the keys as the pattern that would grant them.
impl fmt::Display for Keys<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN_BYTES_MAX: usize = gtstore_protocol::limits::KEY_BYTES_MAX;
        let (key, star) = match *self {
            Self::One(_, key) => (key, ""),
            Self::Prefix(_, prefix) => (prefix, "*"),
            Self::All => return f.write_str("*"),
        };
        let key = escaped(key.get(..SHOWN_BYTES_MAX).unwrap_or(key)).replace('*', "\\x2a");
        write!(f, "{}/{key}{star}", escaped(self.keyspace().as_bytes()))
    }
}

/// Formats the need in the words of `gtstore user add`.
impl fmt::Display for Need<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str("nothing"),
            Self::Login => f.write_str("a login"),
            Self::Read(keys) => write!(f, "read {keys}"),
            Self::Write(keys) => write!(f, "write {keys}"),
            Self::Role(role) => write!(f, "role {role}"),
        }
    }
}
