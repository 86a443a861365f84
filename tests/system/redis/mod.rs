//! The Redis protocol, spoken to real processes.

mod blocking;
mod bounds;
pub mod client;
mod connections;
mod databases;
mod differential;
mod faults;
mod fields;
pub mod files;
mod flush;
mod large;
mod memory;
mod notifications;
pub mod pubsub;
mod scripts;
mod stock;
mod store;
