//! The only impure part: sockets, files, clocks, threads, signals. It turns OS events into inputs of the state
//! machines, and their outputs into system calls. It decides nothing.
//!
//! | module | owns |
//! |---|---|
//! | [`net`] | sockets and the `mio` poll: whole frames in, whole messages out |
//! | [`tls`] | a server's certificates, and a client's credentials |
//! | [`files`] | a data directory; after start its owner is the log thread |
//! | `whole_file` | small files: read up to a limit, and replaced atomically |
//! | `trash` | gradual release of the space of removed files |
//! | `log_thread` | group commit: writes that never wait for a sync, syncs on a thread of their own |
//! | `read_thread` | reads from the disk: inline from the page cache, else on threads |
//! | `server` | the base of both event loops: poll, disk, clock, signals |
//! | `dialer`, `client_conns` | a persistent outgoing connection; a client's connections |
//! | `access` | the access list in both servers: its file, its messages, and the requests about it |
//! | `web` | the HTTP port, and its link to the [gateway](crate::gateway) |
//! | [`certs`] | the cluster's authority: signing, joining, renewing |
//! | `logging` | a server's log and status lines, written by threads of their own |
//! | `door` | who is on each accepted connection: logins, and sessions that end |
//! | `audit` | the audit trail's files, written by a thread of their own |
//! | [`config`] | the user's configuration file and environment |
//! | [`console`] | messages on standard error, which never fail |
//! | [`process`] | process metrics and limits |
//! | `probe`, `notify` | asking a server whether it is ready; telling systemd |
//! | [`settings`] | the servers' settings: one table for flags, environment and file |
//! | [`storage`], [`manager`] | the two processes and their loops |
//! | [`blocking`] | the client with real sockets: [`Store`](blocking::Store) |
//! | [`args`], [`clock`], [`random`] | command lines; time; chance |

#[cfg(feature = "programs")]
mod access;
#[cfg(feature = "programs")]
pub mod args;
#[cfg(feature = "programs")]
mod audit;
pub mod blocking;
#[cfg(feature = "programs")]
pub mod certs;
mod client_conns;
pub mod clock;
#[cfg(feature = "programs")]
pub mod config;
#[cfg(feature = "programs")]
pub mod console;
#[cfg(feature = "programs")]
mod dialer;
#[cfg(feature = "programs")]
mod door;
#[cfg(feature = "programs")]
pub mod files;
mod log_limit;
#[cfg(feature = "programs")]
mod log_thread;
#[cfg(feature = "programs")]
mod logging;
#[cfg(feature = "programs")]
pub mod manager;
#[cfg(feature = "programs")]
mod memory;
pub mod net;
#[cfg(feature = "programs")]
mod notify;
#[cfg(feature = "programs")]
pub(crate) mod probe;
#[cfg(feature = "programs")]
pub mod process;
pub mod random;
#[cfg(feature = "programs")]
mod read_thread;
#[cfg(feature = "programs")]
mod server;
#[cfg(feature = "programs")]
pub mod settings;
#[cfg(feature = "programs")]
mod signals;
#[cfg(feature = "programs")]
pub mod storage;
pub mod tls;
#[cfg(feature = "programs")]
mod trash;
#[cfg(feature = "programs")]
mod web;
pub(crate) mod whole_file;
