//! The HTTP and Redis ports, which turn their protocols into requests of the node or manager. Pure.
//!
//! | module | owns |
//! |---|---|
//! | [`service`] | all that stands between the sockets and the machine of a server: door, gateway and Redis port |
//! | [`door`] | who is on each accepted connection: logins, sessions that end, and the rights of native clients |
//! | [`gateway`] | the HTTP API, the metrics and the web console |
//! | [`history`] | the series and events that servers keep for the web console |
//! | [`activity`] | a node's slow requests, its hottest and largest keys, and followers of its requests |
//! | [`redis`] | Redis sessions, and carrying their commands out on the cluster |
//! | [`watch`] | the watches of a node's clients |
//! | `local` | the client by which both ports ask the machine in their process: ids, stamps and repeats |
//! | [`report`] | health and status reports, which the command line prints too |

pub mod activity;
pub mod door;
pub mod gateway;
pub mod history;
pub mod limits;
mod local;
pub mod redis;
pub mod report;
pub mod service;
pub mod watch;
