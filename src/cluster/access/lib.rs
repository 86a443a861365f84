//! Who may get in, and with which rights. The manager owns the list, and each node a copy.
//!
//! | module | owns |
//! |---|---|
//! | `list`, `user`, `rights`, `hashes` | the access list and its parts |
//! | `former` | the secrets that an outdated file must not bring back |
//! | [`admin`], `change` | requests about the list, and the rules for changing it |
//! | [`registry`], [`copy`], [`sync`] | the manager's list, a node's copy, and the messages between them |
//! | `io` | the inputs and outputs of both |
//! | [`file`](mod@file) | the list on a disk, and which list a server starts with |
//! | `asked`, `exposure` | the requests that every server answers; the guard against an open port |
//! | [`certs`] | the record of certificates and invitations |
//! | `need`, [`caller`], `meter` | the guard: what a request needs, whether its caller has it, and its limits |
//! | `gate` | from a certificate or a login to a caller |
//! | [`lately`] | the clients that closing the cluster would cut off |
//! | [`audit`], [`search`] | the entries of the audit trail; a search in it |

pub mod admin;
mod asked;
pub mod audit;
pub mod caller;
pub mod certs;
mod change;
pub mod copy;
mod exposure;
pub mod file;
mod former;
mod gate;
mod hashes;
mod io;
pub mod lately;
pub mod limits;
mod list;
mod meter;
pub mod names;
mod need;
pub mod registry;
mod rights;
pub mod search;
pub mod sync;
#[cfg(test)]
mod tests;
mod user;

pub use asked::Asked;
pub use caller::{Caller, Line, Principal, Refusal, Requester};
pub use exposure::Exposure;
pub use former::{Former, Hashed};
pub use gate::{Evidence, Gate, Shown, login_of};
pub use hashes::{Digest, HashMemory, PasswordHash};
pub use io::{ManagerInput, NodeInput, Output};
pub use list::{AccessList, Mode, Version};
pub use need::{Keys, Need};
pub use rights::{CHANNELS, Limits, Pattern, Rights, Role};
pub use user::{ADMIN, DEFAULT_USER, MONITOR, Token, User};
