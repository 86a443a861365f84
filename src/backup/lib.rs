//! Takes backups of a running cluster, and restores them (`docs/design/backup.md`).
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
//! | `chain` | the state that several runs make together |
//! | `saving` | the run that leads from a chain to a new state |
//! | `history` | the runs of one cluster, and which of them must be kept |
//! | `restore` | the writes that bring entries back |
//!
//! The crate is pure. Its functions block on the traits that they are given: sockets and files in the command line,
//! and virtual time in the simulator.

mod chain;
mod cut;
mod entry;
mod format;
mod history;
pub mod limits;
mod nodes;
mod restore;
mod saving;
mod walk;

pub use chain::{BASE_MISSING, Chain};
pub use cut::{Cut, Unread};
pub use entry::{Entry, Value};
pub use format::{Deletes, Gaps, Head, SavedKeyspace, Tail, Totals, read_head, summarize};
pub use history::{History, Listed};
pub use nodes::{Answer, Nodes};
pub use restore::{Destination, Restored, Restoring, Writes};
pub use saving::{Base, Saving};
pub use walk::Walk;

use std::{fmt, io};

/// Why a backup or a restore has stopped.
#[derive(Debug)]
pub enum Error {
    /// Too few nodes answer. A retry may succeed later.
    Unavailable(String),
    /// The snapshot can no longer be read. A new snapshot may succeed at once.
    CutLost(String),
    /// A server has refused a request, and a retry would be refused too.
    Refused(String),
    /// The backup file named `run` is corrupt or incomplete.
    Damaged { run: String, why: String },
    /// The backup file named `run` cannot be read or written.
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
