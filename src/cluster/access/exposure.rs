//! Detects that a server accepts clients without a login on an address other than loopback. With `--open` the operator
//! declares that this is intended.

use super::list::{AccessList, Mode};
use core::net::SocketAddr;
use std::sync::Arc;

/// The address at which other machines can reach a server, unless `--open` was given.
#[derive(Clone, Copy, Debug, Default)]
pub struct Exposure(Option<SocketAddr>);

impl Exposure {
    /// The exposure of a server that listens on these addresses.
    #[must_use]
    pub fn new(is_meant: bool, bound: impl IntoIterator<Item = SocketAddr>) -> Self {
        Self(bound.into_iter().find(|addr| !is_meant && !addr.ip().to_canonical().is_loopback()))
    }

    /// Whether the server's exposure deserves a warning in this mode.
    pub fn is_exposed(self, mode: Mode) -> bool {
        self.0.is_some() && !mode.is_closed()
    }

    /// Logs a change of the security mode between two access lists. Returns whether `after` is another list than
    /// `before`.
    pub fn note_change(self, before: &Arc<AccessList>, after: &Arc<AccessList>) -> bool {
        if after.mode != before.mode || before.is_awaited() && !after.is_awaited() {
            log::info!("the security mode is {}", after.mode);
            self.warn(after.mode);
        }
        !Arc::ptr_eq(before, after)
    }

    pub fn warn(self, mode: Mode) {
        let Some(addr) = self.0.filter(|_| self.is_exposed(mode)) else { return };
        let remedy =
            if mode == Mode::Mixed { "run `gtstore security close`" } else { "see `gtstore help security`" };
        log::warn!(
            "this server is OPEN: anybody who reaches {addr} can read, write and change the cluster without a login. \
             To secure it, {remedy}; if it is meant, start with --open"
        );
    }
}
