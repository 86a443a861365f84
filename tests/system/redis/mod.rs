//! The Redis protocol, spoken to real processes.

pub mod client;
mod connections;
mod differential;
mod faults;
mod fields;
mod files;
pub mod pubsub;
mod stock;
mod store;
