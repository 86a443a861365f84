//! The rules about certificates: who gets one, and which are no longer valid. The server crate holds the private keys.

mod expiry;
mod invitation;
mod issuer;
mod ledger;
mod standing;
#[cfg(test)]
mod tests;

pub use expiry::{Concern, Expiry, is_near};
pub use invitation::Invitation;
pub use issuer::Issuer;
pub use ledger::{Grant, Ledger, check_host, check_terms};
pub use standing::check_pattern;
