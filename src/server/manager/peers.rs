//! The connections that a manager dials to other managers, one for each address that its state machine asks for.

use crate::dialer::Dialer;
use gtstore_net::sockets::Net;
use gtstore_protocol::types::{ClusterId, ConnId, Incarnation, Instant};
use gtstore_protocol::wire::hello::{Hello, Role};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Peers(BTreeMap<String, Dialer>);

impl Peers {
    /// Dials these addresses from now on, and closes the connections to others.
    pub(super) fn keep(&mut self, net: &mut Net, now: Instant, addrs: BTreeSet<String>) {
        let dropped = self.0.extract_if(.., |addr, _| !addrs.contains(addr));
        dropped.filter_map(|(_, dialer)| dialer.any_conn()).for_each(|conn| net.close(conn));
        for addr in addrs {
            self.0
                .entry(addr.clone())
                .or_insert_with(|| Dialer::new("the manager".to_owned(), vec![addr], now));
        }
    }

    pub(super) fn dial_due(&mut self, net: &mut Net, now: Instant, cluster_id: ClusterId) {
        for dialer in self.0.values_mut() {
            dialer.dial_if_due(net, now, Hello::new(Role::Manager, cluster_id, Incarnation(0)));
        }
    }

    /// Marks a connection as up when a message arrives on it. A Welcome is not enough to reset the backoff, because the
    /// other manager checks our certificate only afterwards.
    pub(super) fn came_up(&mut self, conn: ConnId) {
        if let Some(dialer) = self.dialer(conn).filter(|dialer| dialer.conn().is_none()) {
            dialer.came_up(conn);
        }
    }

    /// Schedules a redial, and returns the address.
    pub(super) fn lost(&mut self, conn: ConnId, now: Instant, why: &str) -> Option<String> {
        let addr = self.addr(conn)?.clone();
        self.dialer(conn)?.went_down(now, &why);
        Some(addr)
    }

    /// When the next dial is due.
    pub(super) fn due(&self) -> Option<Instant> {
        self.0.values().filter_map(Dialer::due).min()
    }

    pub(super) fn has(&self, conn: ConnId) -> bool {
        self.addr(conn).is_some()
    }

    /// The address of a connection, if it was dialed here.
    pub(super) fn addr(&self, conn: ConnId) -> Option<&String> {
        self.0.iter().find(|(_, dialer)| dialer.any_conn() == Some(conn)).map(|(addr, _)| addr)
    }

    fn dialer(&mut self, conn: ConnId) -> Option<&mut Dialer> {
        self.0.values_mut().find(|dialer| dialer.any_conn() == Some(conn))
    }
}
