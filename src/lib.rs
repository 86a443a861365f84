//! The client library of GTStore, a distributed, replicated key-value store in the Dynamo family.
//!
//! The whole library is the [`client`] module. Start with [`client::Store`], a blocking client that needs no
//! async runtime.
//!
//! # Example
//! ```no_run
//! use gtstore::client::Store;
//!
//! fn main() -> Result<(), gtstore::client::Error> {
//!     let mut store = Store::connect("127.0.0.1:7400")?;
//!     store.put("cart:ann", "apples")?;
//!     let cart = store.get("cart:ann")?;
//!     assert_eq!(cart.value().map(|value| &value[..]), Some(&b"apples"[..]));
//!     // The context says which versions this write replaces.
//!     store.put_with("cart:ann", "apples, pears", &cart.context)?;
//!     store.delete("cart:ann")?;
//!     store.close()
//! }
//! ```
//!
//! # Terms
//! | term | meaning |
//! |---|---|
//! | keyspace | a named set of keys with its own N, R, W, durability and conflict policy |
//! | strong keyspace | one whose keys are linearizable, with conditions, counters and locks; others are *eventual* |
//! | N, R, W | the copies of each key, and how many must reply to a read and to a write |
//! | sector | one of the equal slices of the hash space |
//! | table | the map from sectors to the nodes that *own* them, kept by the *manager* and numbered by *epoch* |
//! | coordinator | the owner that collects the quorum for a request |
//! | fallback | a node that stores writes, as *hints*, for an unreachable owner |
//! | siblings | concurrent values of one key |
//! | context | the versions of a key that a client has seen; a write with a context replaces those versions |
//!
//! # Features
//! By default the crate also holds the servers and the command line. For the library alone, use
//! `default-features = false, features = ["client"]`. The feature `tools` adds the simulator.
//!
//! # Stability
//! Use only paths under [`client`], which re-exports every type that its signatures need. The other modules are
//! public only for the project's own programs, tests and benchmarks. They are hidden from this documentation and
//! may change in any release. Contributors can start at `docs/source.md`, and read their documentation with:
//!
//! ```text
//! cargo doc --lib --no-deps --features internal-docs --document-private-items --open
//! ```

#![cfg_attr(
    not(feature = "programs"),
    allow(
        dead_code,
        unused_imports,
        reason = "the client uses a part of the modules that it shares with servers"
    )
)]

pub mod client;

#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod access;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod certificate;
#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod cli;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod clock;
#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod engine;
#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod gateway;
/// The HTTP codec alone, because `shell::net` serves both protocols.
#[cfg(not(feature = "programs"))]
mod gateway {
    pub mod http;
}
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod histogram;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod limits;
#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod lookup;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod machine;
#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod manager;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod mutant;
#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod node;
#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod quorum;
#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod redis;
#[cfg(feature = "programs")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod register;
#[cfg(feature = "programs")]
pub(crate) mod report;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod ring;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod secret;
#[cfg(feature = "programs")]
pub(crate) mod shard_map;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod shell;
#[cfg(feature = "tools")]
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod sim;
#[cfg(feature = "programs")]
pub(crate) mod text;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod types;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod version;
#[cfg_attr(not(feature = "internal-docs"), doc(hidden))]
pub mod wire;

/// The examples of the pages under `docs/`, compiled with the tests.
#[cfg(doctest)]
#[doc = include_str!("../docs/client.md")]
#[doc = include_str!("../docs/keyspaces.md")]
#[doc = include_str!("../docs/strong.md")]
struct Pages;
