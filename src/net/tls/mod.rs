//! TLS keys: a server's certificate directory, and a client's credentials. [`sockets`](crate::sockets) uses them.
//!
//! The directory has the same three files on servers and clients. Every server's certificate contains one shared DNS
//! name, the *member name*, which dialers verify instead of the address. A server can therefore move without a new
//! certificate.
//!
//! | module | owns |
//! |---|---|
//! | `files`, `pem` | the names and the text of the three files |
//! | `config`, `fault` | the settings of rustls, and its errors in plain words |
//! | `folder`, `keys`, `lenient` | a server's side: reloading, the checks at its start, and the manager's verifier |
//! | `credentials`, `source`, `pinned` | a dialer's side: its login, renewed files, and trust by a fingerprint |
//! | `foreign` | the settings for dialing a server of another product |

mod config;
mod credentials;
pub(super) mod fault;
mod files;
mod folder;
mod foreign;
mod keys;
mod lenient;
mod pem;
mod pinned;
mod source;
#[cfg(test)]
pub mod testing;
#[cfg(test)]
mod tests;

pub use credentials::Credentials;
pub use files::{CA_FILE, CERT_FILE, KEY_FILE, locate};
pub use folder::Tls;
pub use foreign::foreign_config;
pub use keys::Dates;
pub use {config::server_name, keys::Side, pem::Pem};
