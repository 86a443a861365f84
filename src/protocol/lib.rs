//! What clients and servers agree on. Pure: time, randomness and the network come in as inputs.
//!
//! | module | owns |
//! |---|---|
//! | [`types`], [`limits`] | ids, times and keys; the caps and intervals that several crates share |
//! | [`version`], [`clock`] | the versions of a key, and how they merge; the stamps of writes |
//! | [`ring`] | the table: which nodes own a key, and plans that change it |
//! | `quorum` | counting the replies of a key's owners |
//! | [`wire`], [`http`] | messages as bytes; the HTTP/1.1 codec |
//! | [`transport`] | the events of sockets |
//! | [`machine`], [`client`] | the trait of all state machines; the client as one |
//! | [`certificate`], [`secret`] | what a certificate says; passwords and tokens |
//! | [`histogram`], `text` | latencies; bytes, sizes and times as text |
//! | `leb128`, [`splitmix`] | small numbers as bytes; pseudorandom numbers from a seed |
//! | [`mutant`] | planted bugs, for the simulator to catch |

// The lint is on because `gtstore::client` re-exports much of this crate. Modules that only the other crates use may
// opt out.
#![warn(missing_docs)]

mod authority;
#[allow(missing_docs)]
pub mod certificate;
pub mod client;
pub mod clock;
mod hex;
pub mod histogram;
#[allow(missing_docs)]
pub mod http;
#[cfg(feature = "programs")]
pub mod leb128;
pub mod limits;
pub mod machine;
pub mod memory;
pub mod mutant;
#[cfg(feature = "programs")]
#[allow(missing_docs)]
pub mod quorum;
pub mod ring;
pub mod secret;
mod size;
pub mod splitmix;
#[cfg(feature = "programs")]
pub mod text;
#[allow(missing_docs)]
pub mod transport;
pub mod types;
pub mod version;
pub mod wire;
