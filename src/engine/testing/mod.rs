//! A disk in memory and seeded chance, for tests and the simulator.

mod disk;
mod rng;

pub use disk::{DiskCall, Replay, SimDisk};
pub use rng::Rng;
