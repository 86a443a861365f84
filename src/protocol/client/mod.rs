//! The client as a state machine, with the types of its calls and results. `gtstore-client` gives it sockets.

mod entry;
pub mod erasure;
mod error;
mod io;
pub mod keyspaces;
pub mod listing;
mod machine;
mod transaction;
pub mod watcher;

pub use entry::{Entry, Lifetime, Written};
pub use erasure::{ErasedNode, Erasure, ErasureProgress, Receipt};
pub use error::{Error, ErrorKind, Intent};
pub use io::{Answer, Call, CallId, Input, Item, Outcome, Output, Routing, ServerId, Target};
pub use keyspaces::KeyspaceInfo;
pub use listing::ListedKey;
pub use machine::{Client, Options};
pub use transaction::mismatch;
