//! The rules about certificates: who gets one, and which are no longer valid. Signing is in `shell::certs`.

mod expiry;
mod invitation;
mod ledger;
#[cfg(test)]
mod tests;

pub use expiry::{Concern, Expiry, is_near};
pub use invitation::Invitation;
pub use ledger::{Grant, Ledger, check_host};
