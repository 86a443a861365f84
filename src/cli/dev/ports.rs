//! The ports of a dev cluster, and the message that is printed when the default ports are taken.

use crate::ask::ask_status;
use crate::limits::HINT_TIMEOUT_MS;
use crate::screen::Screen;
use gtstore_client::{Store, StoreOptions};
use gtstore_server::console::say;
use std::net::TcpListener;

pub(super) const ANY_PORT: &str = "127.0.0.1:0";

/// Whether the default ports are taken, and by what.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Taken {
    No,
    ByCluster,
    ByOthers,
}

/// Finds out whether any of these ports is taken, and if so reports by what on standard error.
pub(super) fn tell_taken(ports: impl Iterator<Item = u16>) -> Taken {
    let addrs: Vec<String> = ports.map(local).filter(|addr| !is_free(addr)).collect();
    let (taken, text) = match addrs.iter().find(|addr| is_server(addr)) {
        None if addrs.is_empty() => return Taken::No,
        None => {
            let text =
                format!("Another program listens on {}. The system chooses instead.", addrs.join(", "));
            (Taken::ByOthers, text)
        }
        Some(addr) => {
            let text = format!(
                "A cluster already runs at {addr}. For a prompt in that one, type:\n\n    gtstore shell -m {addr}\n\n\
                 This starts a second cluster, with data and ports of its own. Commands from other terminals reach \
                 it only with its GTSTORE_MANAGER, shown below."
            );
            (Taken::ByCluster, text)
        }
    };
    say(Screen::stderr().wrap(&text) + "\n");
    taken
}

/// A local listen address: with this port if it is free, or else with port 0, so that the system chooses.
pub(super) fn preferred(port: u16) -> String {
    Some(local(port)).filter(|addr| is_free(addr)).unwrap_or_else(|| ANY_PORT.to_owned())
}

/// The listen address for node `number`, given node 1's address `first`: each further node takes the next port. If
/// `first` has no port, or port 0, every node gets `first` unchanged.
pub(super) fn nth(first: &str, number: u16) -> String {
    match first.rsplit_once(':').map(|(host, port)| (host, port.parse::<u16>())) {
        Some((host, Ok(port @ 1..))) => format!("{host}:{}", port.saturating_add(number.saturating_sub(1))),
        Some(_) | None => first.to_owned(),
    }
}

fn local(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

fn is_free(addr: &str) -> bool {
    TcpListener::bind(addr).is_ok()
}

/// Whether a manager or a storage node answers at `addr`.
fn is_server(addr: &str) -> bool {
    let store = Store::open(StoreOptions { timeout_ms: HINT_TIMEOUT_MS, ..StoreOptions::new(addr) });
    store.is_ok_and(|mut store| ask_status(&mut store).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_count_up_from_a_given_port() {
        let third = ["localhost:5000", "localhost:0", "localhost", "[::1]"].map(|first| nth(first, 3));
        assert_eq!(third, ["localhost:5002", "localhost:0", "localhost", "[::1]"]);
    }

    #[test]
    fn a_port_that_another_program_has_is_left_to_the_system() {
        let taken = TcpListener::bind(ANY_PORT).unwrap();
        let port = taken.local_addr().unwrap().port();
        assert_eq!(preferred(port), ANY_PORT);
        assert_eq!(tell_taken([port].into_iter()), Taken::ByOthers);
    }
}
