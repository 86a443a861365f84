//! The keys of TLS: a server's folder, and a client's credentials. [`net`](super::net) makes connections with them.
//!
//! A folder has the same three files on servers and clients. Every server's certificate has the member name, which
//! dialers verify in place of an address. So a server may move without a new certificate.

mod credentials;
mod folder;
mod pem;
mod pinned;
#[cfg(feature = "programs")]
mod settings;
#[cfg(test)]
pub(super) mod testing;
#[cfg(test)]
mod tests;

pub use credentials::Credentials;
pub(super) use folder::Side;
pub use folder::Tls;
pub use pem::{CA_FILE, CERT_FILE, KEY_FILE};
#[cfg(feature = "programs")]
pub use settings::Settings;
