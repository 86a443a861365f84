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
mod full_disk;
mod large;
mod memory;
mod moving;
mod notifications;
mod placement;
mod prefixes;
pub mod pubsub;
mod refusals;
mod scripts;
mod sentinel;
mod spread;
mod steps;
mod stock;
pub mod store;
mod strings;
pub mod tracking;
