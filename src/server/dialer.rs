//! A persistent outgoing connection, redialed with backoff whenever it breaks.
//!
//! ```text
//! Waiting --due--> Dialing --welcomed--> Up
//!    ^                |                   |
//!    +---- failed ----+------ broken -----+
//! ```

use crate::limits::DIAL_PATIENCE_MS;
use gtstore_net::random::jittered;
use gtstore_net::sockets::Net;
use gtstore_protocol::limits::REDIAL_MS;
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_protocol::wire::client::v1;
use gtstore_protocol::wire::hello::Hello;
use std::fmt::Display;

/// Keeps one connection up.
#[derive(Debug)]
pub(super) struct Dialer {
    /// The target's name, for the log.
    whom: String,
    /// The target's addresses, tried in turn.
    addrs: Vec<String>,
    next: usize,
    /// The acting manager's address as named by a standby. It is tried before the next address in `addrs`.
    referred: Option<String>,
    /// The number of dials that have timed out since the last successful one.
    timeouts: usize,
    /// How long to wait after the next failure.
    backoff_ms: u64,
    /// Whether the current outage has been logged.
    is_told: bool,
    /// Whether the connection is short-lived. Its establishment is then logged only at debug level, unless it ends an
    /// outage.
    pub(super) is_brief: bool,
    /// The last connection error; empty while connected.
    trouble: String,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Waiting { until: Instant },
    Dialing { conn: ConnId, since: Instant },
    Up(ConnId),
}

impl Dialer {
    /// Creates a dialer whose first dial is due immediately.
    pub(super) fn new(whom: String, addrs: Vec<String>, now: Instant) -> Self {
        let state = State::Waiting { until: now };
        let trouble = "not reached yet".to_owned();
        Self {
            whom,
            addrs,
            next: 0,
            referred: None,
            timeouts: 0,
            backoff_ms: REDIAL_MS.0,
            is_told: false,
            is_brief: false,
            trouble,
            state,
        }
    }

    /// When to dial next, if it is not connected or connecting.
    pub(super) fn due(&self) -> Option<Instant> {
        match self.state {
            State::Waiting { until } => Some(until),
            State::Dialing { .. } | State::Up(_) => None,
        }
    }

    /// Dials, if it is time to.
    pub(super) fn dial_if_due(&mut self, net: &mut Net, now: Instant, hello: Hello) -> Option<ConnId> {
        if self.due()? > now {
            return None;
        }
        let conn = net.dial(self.addr(), hello);
        self.state = State::Dialing { conn, since: now };
        Some(conn)
    }

    /// Replaces the addresses. A connection stays as it is.
    pub(super) fn set_addrs(&mut self, addrs: Vec<String>) {
        let present = self.addr().to_owned();
        let place = addrs.iter().position(|addr| *addr == present);
        (self.next, self.referred, self.addrs) =
            (place.unwrap_or(0), place.is_none().then_some(present), addrs);
    }

    /// Whether there is another address to try.
    pub(super) fn has_choice(&self) -> bool {
        self.addrs.len() > 1 || self.referred.is_some()
    }

    /// When the dial in progress times out in favour of the next address; `None` if there is no dial or no other
    /// address.
    pub(super) fn patience_ends(&self) -> Option<Instant> {
        let State::Dialing { since, .. } = self.state else { return None };
        let rounds = self.timeouts / self.addrs.len().max(1);
        self.has_choice().then(|| since.after_ms(DIAL_PATIENCE_MS << rounds.min(3)))
    }

    /// Records a completed handshake.
    pub(super) fn came_up(&mut self, conn: ConnId) {
        let level = if self.is_brief && !self.is_told { log::Level::Debug } else { log::Level::Info };
        log::log!(level, "connected to {} at {}", self.whom, self.addr());
        (self.state, self.timeouts) = (State::Up(conn), 0);
        self.backoff_ms = REDIAL_MS.0;
        self.is_told = false;
        self.trouble.clear();
    }

    /// Records a broken connection or failed dial. Returns whether the connection had been up.
    pub(super) fn went_down(&mut self, now: Instant, why: &dyn Display) -> bool {
        self.trouble = why.to_string();
        self.timeouts += usize::from(self.patience_ends().is_some_and(|end| end <= now));
        // Follow only one referral in a row, because two standbys may name each other.
        if let (None, Some(acting)) = (&self.referred, v1::acting_in(&self.trouble)) {
            let was_up = self.conn().is_some();
            (self.referred, self.state) = (Some(acting.to_owned()), State::Waiting { until: now });
            return was_up;
        }
        if self.is_told {
            log::debug!("{} at {}: {why}", self.whom, self.addr());
        } else {
            log::warn!("no connection to {} at {}: {why}; trying again", self.whom, self.addr());
            self.is_told = true;
        }
        let (was_up, failed) = (self.conn().is_some(), self.referred.take());
        // Skip the next address if it is the referred address that has just failed.
        let step = if failed.is_some() && failed.as_ref() == self.addrs.iter().cycle().nth(self.next + 1) {
            2
        } else {
            1
        };
        self.next = (self.next + step) % self.addrs.len().max(1);
        self.state = State::Waiting { until: now.after_ms(jittered(self.backoff_ms)) };
        self.backoff_ms = (self.backoff_ms * 2).min(REDIAL_MS.1);
        was_up
    }

    /// The connection, while it is open for requests.
    pub(super) fn conn(&self) -> Option<ConnId> {
        match self.state {
            State::Up(conn) => Some(conn),
            State::Waiting { .. } | State::Dialing { .. } => None,
        }
    }

    /// The connection, even while it is only being dialed.
    pub(super) fn any_conn(&self) -> Option<ConnId> {
        match self.state {
            State::Up(conn) | State::Dialing { conn, .. } => Some(conn),
            State::Waiting { .. } => None,
        }
    }

    /// The last connection error; empty while connected.
    pub(super) fn trouble(&self) -> &str {
        &self.trouble
    }

    /// The address being dialed, or dialed next.
    pub(super) fn addr(&self) -> &str {
        self.referred.as_ref().or(self.addrs.get(self.next)).map_or("", String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::{ClusterId, Incarnation, NodeId};
    use gtstore_protocol::wire::hello::Role;

    fn hello() -> Hello {
        Hello::new(Role::Member(NodeId(0)), ClusterId(0), Incarnation(0))
    }

    #[test]
    fn a_referral_is_followed_once_and_the_turn_then_goes_on() {
        let mut dialer = Dialer::new("it".to_owned(), ["a", "b", "c"].map(str::to_owned).into(), Instant(0));
        let tried = ["b", "a", "x", "y"].map(|acting| {
            dialer.went_down(Instant(0), &v1::stands_by(acting));
            dialer.addr().to_owned()
        });
        assert_eq!(tried, ["b", "c", "x", "a"]);
    }

    #[test]
    fn addresses_are_tried_in_turn_with_growing_pauses_until_one_answers() {
        let mut net = Net::new().unwrap();
        let mut dialer = Dialer::new("it".to_owned(), vec!["a".to_owned(), "b".to_owned()], Instant(0));
        let (mut now, mut pauses) = (Instant(0), Vec::new());
        for round in 0..12 {
            assert_eq!(dialer.addr(), ["a", "b"][round % 2]);
            assert!(dialer.dial_if_due(&mut net, now, hello()).is_some());
            assert_eq!(dialer.due(), None);
            assert!(!dialer.went_down(now, &"refused"));
            let due = dialer.due().unwrap();
            assert!(dialer.dial_if_due(&mut net, now, hello()).is_none(), "too early");
            pauses.push(due.micros_since(now) / 1000);
            now = due;
        }
        assert!(pauses[0] <= REDIAL_MS.0 && pauses[11] >= REDIAL_MS.1 / 2 && pauses[11] <= REDIAL_MS.1);
        let conn = dialer.dial_if_due(&mut net, now, hello()).unwrap();
        assert_eq!(dialer.trouble(), "refused");
        dialer.came_up(conn);
        assert_eq!((dialer.conn(), dialer.trouble()), (Some(conn), ""));
        assert!(dialer.went_down(now, &"broken"));
        assert!(dialer.due().unwrap().micros_since(now) / 1000 <= REDIAL_MS.0);
    }
}
