//! The pure parts of an import from a running Redis, between models of its servers.

mod failover;
mod replica;
