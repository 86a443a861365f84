//! What clients and servers need from the operating system to communicate: sockets, TLS, clocks and randomness.
//!
//! | module | owns |
//! |---|---|
//! | [`sockets`] | connections and the `mio` poll: whole frames in, whole messages out |
//! | [`tls`] | a server's certificates, and a client's credentials |
//! | [`client_conns`], [`watch_conn`] | a client's connections; that of its watches |
//! | [`whole_file`] | small files: read up to a limit, and replaced atomically |
//! | [`private`] | files and directories that only their owner can read |
//! | [`clock`], [`random`] | clocks; randomness |
//! | [`platform`] | all that only Linux offers, with fallbacks for other systems |

pub mod client_conns;
pub mod clock;
pub mod limits;
mod log_limit;
pub mod platform;
pub mod private;
pub mod random;
pub mod sockets;
pub mod tls;
pub mod watch_conn;
pub mod whole_file;
