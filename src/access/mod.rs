//! Who may get in, and with which rights. Pure: `shell::access` gives it files and sockets.
//!
//! | module | owns |
//! |---|---|
//! | `list`, `user`, `rights`, `hashes` | the access list and its parts |
//! | [`admin`], `change` | requests about the list, and the rules for changing it |
//! | [`registry`], [`copy`], [`sync`] | the manager's list, a node's copy, and the messages between them |
//! | [`file`] | the list on a disk, and which list a server starts with |
//! | [`certs`] | the record of certificates and invitations |
//! | [`audit`] | the entries of the audit trail |

pub mod admin;
pub mod audit;
pub mod certs;
mod change;
pub mod copy;
pub mod file;
mod hashes;
mod list;
pub mod registry;
mod rights;
pub mod sync;
#[cfg(test)]
mod tests;
mod user;

pub use hashes::{Digest, PasswordHash};
pub use list::{AccessList, Mode, Version};
pub use rights::{Limits, Pattern, Rights, Role};
pub use user::{ADMIN, Token, User};
