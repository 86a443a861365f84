//! Erasure: deletes keys, and waits until no file of any member holds them (`docs/design/erasure.md`).
//!
//! | file | owns |
//! |---|---|
//! | this one | what is to be erased, and the progress |
//! | `driver` | the steps, for the blocking client, the HTTP gateway and the simulator |
//! | `member` | the questions to one node, and what it has replied |
//! | `receipt` | the result |

mod driver;
mod member;
mod receipt;

pub use driver::{Eraser, Step};
pub use receipt::{ErasedNode, Receipt};

use super::{Error, ErrorKind};
use crate::limits::KEY_BYTES_MAX;
use crate::limits::erasure::{PART_BYTES_MAX, PARTS_MAX, PREFIXES_MAX};
use crate::types::{Key, NodeId};
use crate::wire::client::erasure::Part;
use std::fmt;

/// The keys and prefixes of one erasure. Each node rewrites its log once for all of them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Erasure {
    keys: Vec<Key>,
    prefixes: Vec<Key>,
}

/// The progress of an erasure. It is displayed as one line, which names no key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ErasureProgress(pub(crate) Doing);

/// What an erasure is doing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Doing {
    /// Waiting, because a node takes part in too many other erasures.
    Queueing,
    /// Waiting for this node, which is unreachable or blocked.
    Awaiting(NodeId),
    Deleting {
        deleted: u64,
    },
    Reaping {
        copies: u64,
        reap_ms: u64,
    },
    Records {
        records: u64,
    },
    Rewriting {
        bytes: u64,
    },
}

impl Erasure {
    /// An erasure of these keys.
    #[must_use]
    pub fn keys<K: AsRef<[u8]>>(keys: impl IntoIterator<Item = K>) -> Self {
        Self::default().and_keys(keys)
    }

    /// An erasure of all keys that begin with a prefix, which must not be empty.
    #[must_use]
    pub fn prefix(prefix: impl AsRef<[u8]>) -> Self {
        Self::default().and_prefix(prefix)
    }

    /// Adds keys, up to about 4 MiB in all.
    #[must_use]
    pub fn and_keys<K: AsRef<[u8]>>(mut self, keys: impl IntoIterator<Item = K>) -> Self {
        self.keys.extend(keys.into_iter().map(|key| Key::copy_from_slice(key.as_ref())));
        self
    }

    /// Adds a prefix, up to 64 in all.
    #[must_use]
    pub fn and_prefix(mut self, prefix: impl AsRef<[u8]>) -> Self {
        self.prefixes.push(Key::copy_from_slice(prefix.as_ref()));
        self
    }

    /// The erasure's keys and its prefixes.
    #[doc(hidden)]
    pub fn names(&self) -> (&[Key], &[Key]) {
        (&self.keys, &self.prefixes)
    }

    /// Checks the keys and prefixes, and divides them among requests. The parts name no keyspace yet.
    fn parts(&self) -> Result<Vec<Part>, Error> {
        let usage = |text: String| Err(Error::new(ErrorKind::Usage, text));
        let names = self.keys.iter().map(|key| (key, false)).chain(self.prefixes.iter().map(|it| (it, true)));
        let (mut parts, mut room) = (Vec::<Part>::new(), 0);
        for (name, is_prefix) in names {
            if name.is_empty() || name.len() > KEY_BYTES_MAX {
                return usage(format!("a key or prefix to erase has 1 to {KEY_BYTES_MAX} bytes"));
            }
            let bytes = size_of::<u32>() + name.len();
            if bytes > room {
                let Some(index) = u16::try_from(parts.len()).ok().filter(|&index| index < PARTS_MAX) else {
                    let mib = (usize::from(PARTS_MAX) * PART_BYTES_MAX) >> 20;
                    return usage(format!("one erasure takes {mib} MiB of keys; name fewer, or a prefix"));
                };
                parts.push(Part { index, ..Part::default() });
                room = PART_BYTES_MAX;
            }
            room -= bytes;
            if let Some(part) = parts.last_mut() {
                if is_prefix { &mut part.prefixes } else { &mut part.keys }.push(name.clone());
            }
        }
        match (parts.is_empty(), self.prefixes.len() > PREFIXES_MAX) {
            (true, _) => usage("name a key or a prefix to erase".to_owned()),
            (_, true) => usage(format!("one erasure takes {PREFIXES_MAX} prefixes")),
            (false, false) => Ok(parts),
        }
    }
}

impl ErasureProgress {
    /// The step, in one word: `waiting`, `deleting`, `reaping`, `transactions` or `rewriting`.
    #[must_use]
    pub fn step(&self) -> &'static str {
        match self.0 {
            Doing::Queueing | Doing::Awaiting(_) => "waiting",
            Doing::Deleting { .. } => "deleting",
            Doing::Reaping { .. } => "reaping",
            Doing::Records { .. } => "transactions",
            Doing::Rewriting { .. } => "rewriting",
        }
    }
}

impl fmt::Display for ErasureProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Doing::Queueing => f.write_str("waiting for other erasures"),
            Doing::Awaiting(node) => write!(f, "waiting for node {node}"),
            Doing::Deleting { deleted } => write!(f, "searching and deleting: {deleted} deleted"),
            Doing::Reaping { copies, reap_ms } => {
                let seconds = reap_ms.div_ceil(1000);
                write!(f, "waiting for tombstones and hints to go (about {seconds} s in all): {copies} left")
            }
            Doing::Records { records } => {
                write!(f, "waiting for deleted keyspaces and records of transactions to go: {records} left")
            }
            Doing::Rewriting { bytes } => {
                write!(f, "rewriting the logs: {} MiB left", bytes.div_ceil(1 << 20))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_keys_are_divided_among_requests_and_none_is_lost() {
        let erasure = Erasure::keys((0..20_000).map(|at| format!("post:{at}"))).and_prefix("user:7:");
        let parts = erasure.parts().unwrap();
        assert!(parts.len() > 1 && (0..).zip(&parts).all(|(index, part)| part.index == index));
        assert!(parts.iter().flat_map(|part| &part.keys).eq(&erasure.keys));
        assert!(parts.iter().flat_map(|part| &part.prefixes).eq(&erasure.prefixes));
    }

    #[test]
    fn nothing_everything_and_too_much_are_refused() {
        let long = vec![b'k'; KEY_BYTES_MAX];
        let prefixes = (0..=PREFIXES_MAX).fold(Erasure::default(), |all, at| all.and_prefix(at.to_string()));
        let wrong = [
            Erasure::default(),
            Erasure::prefix(""),
            Erasure::keys([[&long[..], b"k"].concat()]),
            Erasure::keys(vec![long; 5000]),
            prefixes,
        ];
        assert!(
            wrong.iter().all(|erasure| erasure.parts().is_err_and(|error| error.kind == ErrorKind::Usage))
        );
    }
}
