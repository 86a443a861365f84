//! Backups of a cluster that serves, and restoring them (`docs/design/backup.md`).
//!
//! ```text
//! nodes --cut, walk--> entries in order --save: minus the base--> a run --chain: plus the base--> entries --> restore
//! ```
//! | module | owns |
//! |---|---|
//! | `nodes` | how the cluster is reached, and which nodes are away |
//! | `cut` | one instant of all strong shards |
//! | `walk/` | the entries of a cut: of strong shards with their locks settled, and of eventual ones merged |
//! | `entry` | a key as a backup has it, and the order of keys |
//! | `format/` | the bytes of a run |
//! | `chain` | the state that several runs make together, and the run that leads to a new state |
//! | `restore` | the writes that bring entries back |
//!
//! The crate is pure. Its functions block on the traits that they are given: sockets and files in the command line,
//! and virtual time in the simulator.

mod chain;
mod cut;
mod entry;
mod format;
pub mod limits;
mod nodes;
mod restore;
mod walk;

pub use chain::{BASE_MISSING, Chain, Saving};
pub use cut::Cut;
pub use entry::{Entry, Value};
pub use format::{Head, SavedKeyspace, Tail, Totals, summarize};
pub use nodes::{Answer, Nodes};
pub use restore::{Restored, Restoring, Writes};
pub use walk::Walk;

use std::{fmt, io};

/// Why a backup or a restore has stopped.
#[derive(Debug)]
pub enum Error {
    /// Too few nodes answer. It may work later.
    Unavailable(String),
    /// The cut can no longer be read. A new one may work at once.
    CutLost(String),
    /// A server refuses, and will again.
    Refused(String),
    /// The run with this name is not what was written.
    Damaged { run: String, why: String },
    /// The run with this name cannot be read or written.
    Io { run: String, error: io::Error },
    /// The user has asked to stop.
    Interrupted,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Unavailable(text) | Error::CutLost(text) | Error::Refused(text) => f.write_str(text),
            Error::Damaged { run, why } => write!(f, "{run} {why}"),
            Error::Io { run, error } => write!(f, "{run}: {error}"),
            Error::Interrupted => f.write_str("interrupted"),
        }
    }
}
