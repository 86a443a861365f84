//! Admission control: decides which client requests an overloaded node begins.
//!
//! The only signal is how long a request waited before it was read. That works for open-loop and closed-loop clients
//! alike, and needs no model of request cost or machine speed.
//!
//! The queue is in the clients' sockets. The event loop reads new requests last, and a limited number per turn
//! (`limits::CLIENT_REQUESTS_PER_TURN`), so requests in flight do not queue. A request that waited too long is refused
//! before any work is done, which shortens the wait of those behind it. So queueing delay stays within the limit, and
//! admitted requests finish in time.
//!
//! Only new client requests are checked. Work in flight is never refused here.

use super::freshness::Arrival;
use crate::limits::{ADMISSION_BURST_MS, ADMISSION_TOLD_MS, ADMISSION_WAIT_MS, STALE_REQUESTS_PER_TURN};
use gtstore_protocol::limits::CLIENT_REQUESTS_PER_TURN;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::Instant;

#[derive(Debug)]
pub struct Admission {
    planted: Planted,
    /// The start of the present window of [`ADMISSION_TOLD_MS`].
    since: Instant,
    /// Requests refused in the present window and in the previous one.
    refused: (u32, u32),
    refused_total: u64,
    /// The first and last time of the latest run of refusals without a long pause.
    series: (Instant, Instant),
    /// Requests read in this turn of the loop, and how many of them were refused.
    turn: (usize, usize),
    requests_to_read: usize,
}

impl Admission {
    pub fn new(planted: Planted) -> Self {
        let (since, refused, series) = Default::default();
        Self {
            planted,
            since,
            refused,
            refused_total: 0,
            series,
            turn: (0, 0),
            requests_to_read: CLIENT_REQUESTS_PER_TURN,
        }
    }

    /// Scales the next turn's read limit by this turn's refusals, so that the usual number of requests is admitted.
    pub fn end_turn(&mut self) {
        let (read, refused) = std::mem::take(&mut self.turn);
        let requests_to_read = (CLIENT_REQUESTS_PER_TURN * read).checked_div(read - refused);
        let most = if read == 0 { CLIENT_REQUESTS_PER_TURN } else { STALE_REQUESTS_PER_TURN };
        self.requests_to_read =
            requests_to_read.unwrap_or(most).clamp(CLIENT_REQUESTS_PER_TURN, STALE_REQUESTS_PER_TURN);
    }

    /// How many client requests the next turn may read.
    pub fn requests_to_read(&self) -> usize {
        self.requests_to_read
    }

    /// Whether a request that was just read has waited too long to be admitted.
    pub fn refuses(&mut self, arrival: Arrival) -> bool {
        let refuses = is_late(arrival.waited_us, arrival.ttl_us) && !self.planted.is(Mutant::AdmitAll);
        self.turn = (self.turn.0 + 1, self.turn.1 + usize::from(refuses));
        refuses
    }

    /// Counts a refusal for overload. The first second of a series of refusals is ignored: after a stall the node
    /// refuses its backlog although it is not overloaded.
    pub fn count(&mut self, now: Instant) {
        if now >= self.series.1.after_ms(ADMISSION_BURST_MS) {
            self.series.0 = now;
        }
        self.series.1 = now;
        if now < self.series.0.after_ms(ADMISSION_BURST_MS) {
            return;
        }
        let refused = self.by(now);
        if refused == (0, 0) {
            log::warn!("this node is overloaded, and refuses some requests");
        }
        if now >= self.since.after_ms(ADMISSION_TOLD_MS) {
            self.since = now;
        }
        self.refused = (refused.0.saturating_add(1), refused.1);
        self.refused_total += 1;
    }

    /// All refusals for overload that were counted since the start.
    pub fn refused_total(&self) -> u64 {
        self.refused_total
    }

    /// Refusals for overload in the last one to two windows of [`ADMISSION_TOLD_MS`].
    pub fn lately(&self, now: Instant) -> u32 {
        let (present, before) = self.by(now);
        present.saturating_add(before)
    }

    /// The counts of the present and the previous window at `now`.
    fn by(&self, now: Instant) -> (u32, u32) {
        match now.micros_since(self.since) / (ADMISSION_TOLD_MS * 1000) {
            0 => self.refused,
            1 => (0, self.refused.0),
            _ => (0, 0),
        }
    }
}

/// Whether a request with a time limit of `ttl_us` has waited too long to be admitted.
pub fn is_late(waited_us: u64, ttl_us: u64) -> bool {
    waited_us > (ADMISSION_WAIT_MS * 1000).min(ttl_us / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrival(waited_ms: u64, ttl_ms: u64) -> Arrival {
        Arrival { waited_us: waited_ms * 1000, ttl_us: ttl_ms * 1000, deadline: None }
    }

    #[test]
    fn a_request_that_has_waited_for_half_of_its_time_or_too_long_is_refused() {
        let mut admission = Admission::new(Planted::NONE);
        assert!(!admission.refuses(arrival(ADMISSION_WAIT_MS, 2000)));
        assert!(admission.refuses(arrival(ADMISSION_WAIT_MS + 1, 2000)));
        assert!(!admission.refuses(arrival(50, 100)));
        assert!(admission.refuses(arrival(51, 100)));
    }

    #[test]
    fn the_more_is_refused_the_more_is_read() {
        let mut admission = Admission::new(Planted::NONE);
        let mut after = |begun, refused| {
            (0..begun).for_each(|_| assert!(!admission.refuses(arrival(0, 2000))));
            (0..refused).for_each(|_| assert!(admission.refuses(arrival(900, 2000))));
            admission.end_turn();
            admission.requests_to_read()
        };
        assert_eq!(after(0, 0), CLIENT_REQUESTS_PER_TURN);
        assert_eq!(after(128, 0), CLIENT_REQUESTS_PER_TURN);
        assert_eq!(after(32, 96), 4 * CLIENT_REQUESTS_PER_TURN);
        assert_eq!(after(0, 512), STALE_REQUESTS_PER_TURN);
        assert_eq!(after(0, 0), CLIENT_REQUESTS_PER_TURN);
    }

    #[test]
    fn what_was_refused_is_told_for_a_while() {
        let mut admission = Admission::new(Planted::NONE);
        let at = |ms| Instant(10_000_000).after_ms(ms);
        (0..ADMISSION_BURST_MS).step_by(100).for_each(|ms| admission.count(at(ms)));
        assert_eq!(admission.lately(at(ADMISSION_BURST_MS)), 0, "what had waited while it stood still");
        let at = |ms| at(ADMISSION_BURST_MS + ms);
        (0..=ADMISSION_TOLD_MS).step_by(500).for_each(|ms| admission.count(at(ms)));
        assert_eq!(admission.lately(at(ADMISSION_TOLD_MS)), 11);
        assert_eq!(admission.lately(at(2 * ADMISSION_TOLD_MS)), 1);
        assert_eq!(admission.lately(at(3 * ADMISSION_TOLD_MS)), 0);
        assert_eq!(admission.refused_total(), 11, "the counter keeps them");
    }
}
