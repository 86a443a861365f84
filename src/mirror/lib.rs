//! A mirror keeps a standby copy of a keyspace in another cluster, and a promotion ends that (`docs/design/mirror.md`).
//!
//! ```text
//! a watch of the source --keys--> copier --orders, under the lease--> the copy --a watch of digests--> echoes
//!                                    ^------------------ keys that somebody else has changed ------------'
//! ```
//! | module | owns |
//! |---|---|
//! | `clusters` | how both clusters are reached, and the notices to the operator |
//! | `run` | one turn: following both watches |
//! | `opening` | whether this source may be mirrored to this copy |
//! | `record` | the position, which is stored at the target |
//! | `lease` | the lock, and the deadline of each write |
//! | `ends`, `link` | calls in rounds that suit the link, repeated until they succeed |
//! | `copier/` | making keys of the copy what they are at the source |
//! | `echoes` | distinguishing the mirror's own writes from those of others |
//! | `promote` | the switch-over |
//!
//! The crate is pure. Its functions block on the traits that they are given: sockets in the command line, and virtual
//! time in the simulator.

mod clusters;
mod copier;
mod echoes;
mod ends;
mod lease;
pub mod limits;
pub mod link;
mod opening;
mod promote;
mod record;
mod run;

pub use clusters::{Clusters, Heard, Notice, Side, Wait, Watching};
pub use copier::Gathered;
pub use ends::carried;
pub use promote::{Promoted, Promotion, promote};
pub use record::{RECORDS, Record};
pub use run::{Settings, mirror};

use gtstore_protocol::client::{self, ErrorKind};
use std::fmt;

/// Why a mirror has given up its lock, or why a promotion has failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Error {
    /// A call has failed.
    Call(client::Error),
    /// The lock, the progress record or a keyspace has changed while the mirror ran. The mirror takes the lock again,
    /// and checks whether it may continue.
    Changed(String),
    /// The state of a cluster forbids the mirror or the promotion until an operator acts.
    Conflict(String),
    /// No mirror has ever written to the keyspace that is to be promoted.
    NoCopy(String),
    /// The user has asked to stop.
    Interrupted,
}

/// Whether a call may succeed later: after an outage, with more room, or once a prepared transaction has ended.
fn may_pass(error: &client::Error) -> bool {
    !matches!(error.kind, ErrorKind::Refused | ErrorKind::Usage)
}

/// Builds the error for a reply of a kind that does not fit its request.
fn mismatch() -> Error {
    client::Error::new(ErrorKind::Refused, "a server's reply does not match the mirror's request").into()
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Self {
        Self::Call(error)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Call(error) => f.write_str(&error.text),
            Error::Changed(text) | Error::Conflict(text) | Error::NoCopy(text) => f.write_str(text),
            Error::Interrupted => f.write_str("interrupted"),
        }
    }
}
