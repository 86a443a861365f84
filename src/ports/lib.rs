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
