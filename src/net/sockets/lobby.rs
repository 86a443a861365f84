//! The accepted connections of a server with TLS that have not logged in: the strangers. It does no I/O.
//!
//! Strangers cannot keep others out. When places run short, the host with the most strangers loses its oldest. Their
//! handshakes are served host by host in turn, and the newest of a host first: in a flood the old ones have given up.

use crate::limits::{HANDSHAKE_SHARE, HANDSHAKE_TIME_PER_TURN};
use gtstore_protocol::transport::host;
use gtstore_protocol::types::ConnId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::ops::Bound;
use std::time::{Duration, Instant};

/// Connections by host. Ids ascend with the time of their accept.
type ByHost = BTreeMap<IpAddr, BTreeSet<ConnId>>;

/// The quota whose place a stranger holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Quota {
    Native,
    Http,
    Redis,
    /// Welcomed as an applicant for a certificate, which never logs in.
    Applicant,
}

#[derive(Debug)]
pub(super) struct Lobby {
    /// Indexed by [`Quota`].
    strangers: [ByHost; 4],
    /// Handshakes whose sockets have bytes.
    handshakes: ByHost,
    /// The host that was served last.
    served: IpAddr,
    /// Handshakes have used up their share of the time until then.
    paid_until: Instant,
    /// When the credit was last earned.
    now: Instant,
    /// When to next check the strangers' deadlines.
    pub(super) sweep_at: Instant,
}

impl Lobby {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        let (strangers, handshakes, served) =
            (Default::default(), ByHost::new(), Ipv6Addr::UNSPECIFIED.into());
        Self { strangers, handshakes, served, paid_until: now, now, sweep_at: now }
    }

    pub(super) fn enter(&mut self, quota: Quota, peer: SocketAddr, conn: ConnId) {
        self.strangers[quota as usize].entry(host(peer)).or_default().insert(conn);
    }

    pub(super) fn leave(&mut self, quota: Quota, peer: SocketAddr, conn: ConnId) {
        take(&mut self.strangers[quota as usize], host(peer), conn);
        take(&mut self.handshakes, host(peer), conn);
    }

    pub(super) fn queue_handshake(&mut self, peer: SocketAddr, conn: ConnId) {
        self.handshakes.entry(host(peer)).or_default().insert(conn);
    }

    pub(super) fn next_handshake(&mut self) -> Option<ConnId> {
        let later = self.handshakes.range((Bound::Excluded(self.served), Bound::Unbounded));
        let (&host, conns) = later.chain(&self.handshakes).next()?;
        let conn = *conns.last()?;
        self.served = host;
        take(&mut self.handshakes, host, conn);
        Some(conn)
    }

    /// Credits the handshakes' share of the time that has passed, up to one turn's worth.
    pub(super) fn earn(&mut self, now: Instant) {
        let oldest = now.checked_sub(HANDSHAKE_TIME_PER_TURN * HANDSHAKE_SHARE).unwrap_or(now);
        (self.paid_until, self.now) = (self.paid_until.max(oldest), now);
    }

    pub(super) fn spend(&mut self, time: Duration) {
        // A step during which the process was stopped must not hold up the next ones for long.
        self.paid_until += time.min(HANDSHAKE_TIME_PER_TURN * HANDSHAKE_SHARE) * HANDSHAKE_SHARE;
    }

    pub(super) fn has_credit(&self) -> bool {
        self.paid_until < self.now
    }

    pub(super) fn has_handshakes(&self) -> bool {
        !self.handshakes.is_empty()
    }

    /// The stranger that must make room in one of these quotas.
    pub(super) fn first_to_go(&self, quotas: &[Quota]) -> Option<ConnId> {
        let hosts = quotas.iter().flat_map(|&quota| self.strangers[quota as usize].values());
        hosts.max_by_key(|conns| (conns.len(), std::cmp::Reverse(conns.first())))?.first().copied()
    }

    pub(super) fn count(&self, quota: Quota) -> usize {
        self.strangers[quota as usize].values().map(BTreeSet::len).sum()
    }

    pub(super) fn strangers(&self) -> impl Iterator<Item = ConnId> {
        self.strangers.iter().flat_map(ByHost::values).flatten().copied()
    }

    /// When to check deadlines, if there are strangers.
    pub(super) fn due(&self) -> Option<Instant> {
        self.strangers.iter().any(|hosts| !hosts.is_empty()).then_some(self.sweep_at)
    }
}

fn take(hosts: &mut ByHost, host: IpAddr, conn: ConnId) {
    if hosts.get_mut(&host).is_some_and(|conns| conns.remove(&conn) && conns.is_empty()) {
        hosts.remove(&host);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(last: u8) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, last], 1))
    }

    #[test]
    fn a_flood_from_one_host_costs_only_that_host_its_places() {
        let mut lobby = Lobby::new();
        lobby.enter(Quota::Native, peer(1), ConnId(1));
        (2..5).for_each(|id| lobby.enter(Quota::Native, peer(2), ConnId(id)));
        assert_eq!(lobby.first_to_go(&[Quota::Native]), Some(ConnId(2)));
        assert_eq!(lobby.first_to_go(&[Quota::Http]), None);
    }

    #[test]
    fn hosts_take_turns_and_the_newest_handshake_comes_first() {
        let mut lobby = Lobby::new();
        lobby.queue_handshake(peer(2), ConnId(1));
        (2..5).for_each(|id| lobby.queue_handshake(peer(1), ConnId(id)));
        let order: Vec<u64> = std::iter::from_fn(|| lobby.next_handshake()).map(|conn| conn.0).collect();
        assert_eq!(order, [4, 1, 3, 2]);
    }

    #[test]
    fn handshakes_get_their_share_of_a_busy_loop_and_no_more() {
        let (mut lobby, step) = (Lobby::new(), Duration::from_micros(200));
        let start = Instant::now() + Duration::from_secs(60);
        let (mut now, mut spent) = (start, Duration::ZERO);
        while now < start + Duration::from_secs(1) {
            lobby.earn(now);
            let before = spent;
            while lobby.has_credit() {
                lobby.spend(step);
                spent += step;
            }
            assert!(spent - before <= HANDSHAKE_TIME_PER_TURN);
            now += spent - before + Duration::from_micros(50);
        }
        assert!((spent * HANDSHAKE_SHARE).abs_diff(now - start) < Duration::from_millis(10), "{spent:?}");
    }
}
