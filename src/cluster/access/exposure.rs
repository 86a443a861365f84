//! Keeps a server from accepting clients without a login on an address other than loopback, unless an operator has
//! asked for that: with `--open`, or by running `gtstore security open` in a secure cluster.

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

    /// Checks that the server may run under this access list.
    ///
    /// # Errors
    /// Other machines would get in without a login, and nobody has asked for that. The message has the remedies.
    pub fn check(self, list: &AccessList) -> Result<(), String> {
        let Some(addr) = self.0 else { return Ok(()) };
        let remedy = match list.mode {
            Mode::Closed { .. } => return Ok(()),
            // An administrator has opened the cluster, and its servers must be able to restart as they are.
            Mode::Mixed if list.version.era > 0 => return Ok(()),
            Mode::Mixed => {
                "Its cluster has begun as an open one, so --tls requires no logins until you run `gtstore security \
                 close`. Until then, start it with --open, or on loopback. For a new and secure cluster, use `gtstore \
                 serve`"
            }
            Mode::Open => {
                "For a secure cluster, use `gtstore serve`, or give --tls DIR (see `gtstore help security`). If you \
                 trust everybody on the network, give --open"
            }
        };
        Err(format!("other machines could use this server at {addr} without a login. {remedy}"))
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
        log::warn!(
            "this server is OPEN: anybody who reaches {addr} can read, write and change the cluster without a login. \
             To secure it, run `gtstore security close`; if it is meant, start with --open"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::ClusterId;

    fn exposure(is_meant: bool, addrs: &str) -> Exposure {
        Exposure::new(is_meant, addrs.split(' ').map(|addr| addr.parse().unwrap()))
    }

    #[test]
    fn any_port_beyond_loopback_needs_logins_or_an_operators_word() {
        let open = AccessList::open();
        assert_eq!(
            exposure(false, "127.0.0.1:1 127.9.9.9:1 [::1]:1 [::ffff:127.0.0.1]:1").check(&open),
            Ok(())
        );
        for addr in ["0.0.0.0:2", "[::]:2", "10.0.0.1:2", "[::ffff:10.0.0.1]:2", "[fe80::1]:2"] {
            let why = exposure(false, &format!("127.0.0.1:1 {addr}")).check(&open).unwrap_err();
            assert!(
                [addr, "--open", "--tls", "gtstore serve"].iter().all(|word| why.contains(word)),
                "{why}"
            );
            assert_eq!(exposure(true, addr).check(&open), Ok(()));
        }
    }

    #[test]
    fn tls_is_enough_only_once_the_cluster_has_been_closed() {
        let (exposed, first) =
            (exposure(false, "0.0.0.0:1"), |mode| AccessList::first(ClusterId(1), mode, 1));
        assert!(exposed.check(&first(Mode::Mixed)).unwrap_err().contains("security close"));
        let reopened = AccessList { mode: Mode::Mixed, ..first(Mode::CLOSED) };
        for list in [AccessList::awaited(), first(Mode::CLOSED), reopened] {
            assert_eq!(exposed.check(&list), Ok(()));
        }
    }
}
