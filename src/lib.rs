//! The client library of GTStore, a replicated, Dynamo-style key-value store for Redis applications.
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
//! Use only paths under [`client`], which re-exports every type that its signatures need. The crates `gtstore-*`
//! are this project's inner parts, and may change in any release. Contributors can start at `docs/source.md`.

#![warn(missing_docs)]

#[doc(inline)]
pub use gtstore_client as client;

/// The examples of the pages under `docs/`, compiled with the tests.
#[cfg(doctest)]
#[doc = include_str!("../docs/client.md")]
#[doc = include_str!("../docs/keyspaces.md")]
#[doc = include_str!("../docs/strong.md")]
struct Pages;
