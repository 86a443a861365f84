//! Who may get in, with which rights, and the record of it. Pure, like the machines.

pub mod audit;
pub mod certs;
