//! A cluster whose hosts are on a network that loses packets without a word: those that are cut off close
//! no connection, as processes that die on loopback do.
//!
//! Each host is a network namespace of the test's own, and nothing leaves these. Where they cannot be made,
//! the tests are skipped with a line that says why.

mod cluster;
mod console;
mod eviction;
mod firewall;
mod hosts;
mod manual;
mod open;
mod secure;
mod slow;
mod status;
