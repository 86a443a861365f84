//! The Redis protocol, spoken to real processes.

pub mod client;
mod connections;
mod differential;
mod faults;
mod fields;
mod files;
pub mod pubsub;
mod scripts;
mod stock;
mod store;
