//! Tracks the connections that a TLS server has accepted and that have not logged in yet (*strangers*). It does no I/O.
//!
//! Strangers must not lock others out. When connection slots run short, the host with the most strangers loses its
//! oldest one. TLS handshakes are served round-robin by host, and each host's newest first, because in a flood the
//! clients of the older ones have already given up.

use crate::limits::{HANDSHAKE_SHARE, HANDSHAKE_TIME_PER_TURN};
use gtstore_protocol::transport::host;
use gtstore_protocol::types::ConnId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::ops::Bound;
use std::time::{Duration, Instant};

/// Connections grouped by remote host. Their ids ascend in the order in which they were accepted.
type ByHost = BTreeMap<IpAddr, BTreeSet<ConnId>>;

/// The connection quota that an unauthenticated connection counts against.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Quota {
    Native,
    Http,
    Redis,
    /// A connection that only requests a certificate, and never logs in.
    Applicant,
}

#[derive(Debug)]
pub(super) struct Unauthenticated {
    /// The unauthenticated connections by host, one map for each [`Quota`].
    strangers: [ByHost; 4],
    /// The connections in a TLS handshake that have bytes waiting to be read.
    handshakes: ByHost,
    /// The host whose handshake was served last, for the round-robin.
    served: IpAddr,
    /// Limits the event loop time that TLS handshakes get. Each handshake step moves this forward by its duration times
    /// `HANDSHAKE_SHARE`. Handshakes have time credit left while it is in the past.
    paid_until: Instant,
    /// When the handshakes' time credit was last updated.
    now: Instant,
    /// When to next check for connections that have not logged in on time.
    pub(super) sweep_at: Instant,
}

impl Unauthenticated {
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

    /// Gives TLS handshakes time credit for the time that has passed. Unused credit is capped at
    /// `HANDSHAKE_TIME_PER_TURN`, so that it does not pile up while there are no handshakes.
    pub(super) fn earn(&mut self, now: Instant) {
        let oldest = now.checked_sub(HANDSHAKE_TIME_PER_TURN * HANDSHAKE_SHARE).unwrap_or(now);
        (self.paid_until, self.now) = (self.paid_until.max(oldest), now);
    }

    pub(super) fn spend(&mut self, time: Duration) {
        // Cap the charge, so that a process pause during one step does not delay later handshakes for long.
        self.paid_until += time.min(HANDSHAKE_TIME_PER_TURN * HANDSHAKE_SHARE) * HANDSHAKE_SHARE;
    }

    pub(super) fn has_credit(&self) -> bool {
        self.paid_until < self.now
    }

    pub(super) fn has_handshakes(&self) -> bool {
        !self.handshakes.is_empty()
    }

    /// The connection to close when one of these quotas is full: the oldest of the host with the most unauthenticated
    /// ones.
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

    /// When to next check login deadlines; `None` if all connections have logged in.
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
        let mut unauthenticated = Unauthenticated::new();
        unauthenticated.enter(Quota::Native, peer(1), ConnId(1));
        (2..5).for_each(|id| unauthenticated.enter(Quota::Native, peer(2), ConnId(id)));
        assert_eq!(unauthenticated.first_to_go(&[Quota::Native]), Some(ConnId(2)));
        assert_eq!(unauthenticated.first_to_go(&[Quota::Http]), None);
    }

    #[test]
    fn hosts_take_turns_and_the_newest_handshake_comes_first() {
        let mut unauthenticated = Unauthenticated::new();
        unauthenticated.queue_handshake(peer(2), ConnId(1));
        (2..5).for_each(|id| unauthenticated.queue_handshake(peer(1), ConnId(id)));
        let order: Vec<u64> =
            std::iter::from_fn(|| unauthenticated.next_handshake()).map(|conn| conn.0).collect();
        assert_eq!(order, [4, 1, 3, 2]);
    }

    #[test]
    fn handshakes_get_their_share_of_a_busy_loop_and_no_more() {
        let (mut unauthenticated, step) = (Unauthenticated::new(), Duration::from_micros(200));
        let start = Instant::now() + Duration::from_secs(60);
        let (mut now, mut spent) = (start, Duration::ZERO);
        while now < start + Duration::from_secs(1) {
            unauthenticated.earn(now);
            let before = spent;
            while unauthenticated.has_credit() {
                unauthenticated.spend(step);
                spent += step;
            }
            assert!(spent - before <= HANDSHAKE_TIME_PER_TURN);
            now += spent - before + Duration::from_micros(50);
        }
        assert!((spent * HANDSHAKE_SHARE).abs_diff(now - start) < Duration::from_millis(10), "{spent:?}");
    }
}
