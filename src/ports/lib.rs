//! The HTTP and Redis ports, which turn their protocols into requests of the node or manager. Pure.
//!
//! | module | owns |
//! |---|---|
//! | [`service`] | all between a server's sockets and its state machine: authenticator, gateway, Redis port |
//! | [`auth`] | who is on each accepted connection: logins, sessions that end, and the rights of native clients |
//! | [`gateway`] | the HTTP API, the metrics and the web console |
//! | [`history`] | the series and events that servers keep for the web console |
//! | [`activity`] | a node's slow requests, its hottest and largest keys, and followers of its requests |
//! | [`redis`] | Redis sessions, and carrying their commands out on the cluster |
//! | [`watch`] | the watches of a node's clients |
//! | `local` | the client by which both ports ask the machine in their process: ids, stamps and repeats |

pub mod activity;
pub mod auth;
pub mod gateway;
pub mod history;
pub mod limits;
mod local;
pub mod redis;
pub mod service;
pub mod watch;

/// Whether the servers' code was compiled with optimisation. `gtstore dev` and `gtstore-load` say so if it was not.
///
/// This crate stands for the whole build, because requests pass through it. A profile may set a lower level for crates
/// that no request passes through, and debug assertions are independent of the level.
pub const IS_OPTIMISED: bool = !matches!(env!("GTSTORE_OPT_LEVEL").as_bytes(), b"0");
