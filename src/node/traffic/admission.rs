//! Which of clients' requests a node begins when it cannot keep up with them.
//!
//! The one signal is how long a request has waited before it was read. It is as good with few clients
//! that ask too often as with too many that each wait for their answers, and knows nothing of what a
//! request costs or how fast the machine is. What waits does so in the clients' sockets: the shell reads
//! new work last, and so much in a turn (`limits::CLIENT_REQUESTS_PER_TURN`), so that what has begun
//! meets no queue. A request that has waited for too long is refused before anything is spent on it, and
//! those behind it have waited less for that: the queue stays as long as the wait that is allowed, and
//! what is begun is done in time.
//!
//! Called for each request of a client, and by nobody else: work that has begun is never refused here.

use super::freshness::Arrival;
use crate::limits::{
    ADMISSION_BURST_MS, ADMISSION_TOLD_MS, ADMISSION_WAIT_MS, CLIENT_REQUESTS_PER_TURN,
    STALE_REQUESTS_PER_TURN,
};
use crate::mutant::{Mutant, Planted};
use crate::types::Instant;

/// See the module.
#[derive(Debug)]
pub struct Admission {
    planted: Planted,
    /// When the present stretch of [`ADMISSION_TOLD_MS`] began.
    since: Instant,
    /// Requests refused in it, and in the one before.
    refused: (u32, u32),
    /// Requests have been refused from then until then, with no long pause.
    series: (Instant, Instant),
    /// Requests read in this turn of the loop, and those of them that were refused.
    turn: (usize, usize),
    requests_to_read: usize,
}

impl Admission {
    pub fn new(planted: Planted) -> Self {
        let (since, refused, series) = Default::default();
        Self { planted, since, refused, series, turn: (0, 0), requests_to_read: CLIENT_REQUESTS_PER_TURN }
    }

    /// The turn is over: how many requests the next one may read, so that as many are begun as usual.
    pub fn end_turn(&mut self) {
        let (read, refused) = std::mem::take(&mut self.turn);
        let requests_to_read = (CLIENT_REQUESTS_PER_TURN * read).checked_div(read - refused);
        let most = if read == 0 { CLIENT_REQUESTS_PER_TURN } else { STALE_REQUESTS_PER_TURN };
        self.requests_to_read =
            requests_to_read.unwrap_or(most).clamp(CLIENT_REQUESTS_PER_TURN, STALE_REQUESTS_PER_TURN);
    }

    /// See [`end_turn`](Self::end_turn).
    pub fn requests_to_read(&self) -> usize {
        self.requests_to_read
    }

    /// Whether a request that has just been read has waited for too long to be begun.
    pub fn refuses(&mut self, arrival: Arrival) -> bool {
        let refuses = is_late(arrival.waited_us, arrival.ttl_us) && !self.planted.is(Mutant::AdmitAll);
        self.turn = (self.turn.0 + 1, self.turn.1 + usize::from(refuses));
        refuses
    }

    /// A client was told that there is too much to do. The first second of that does not count: after a process
    /// has stood still it refuses what has waited meanwhile, and keeps up all the same.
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
            log::warn!("more is asked than this node can do: it refuses some of it");
        }
        if now >= self.since.after_ms(ADMISSION_TOLD_MS) {
            self.since = now;
        }
        self.refused = (refused.0.saturating_add(1), refused.1);
    }

    /// Requests refused because of that in the last [`ADMISSION_TOLD_MS`], or up to twice as long.
    pub fn lately(&self, now: Instant) -> u32 {
        let (present, before) = self.by(now);
        present.saturating_add(before)
    }

    /// The counts as they are now.
    fn by(&self, now: Instant) -> (u32, u32) {
        match now.micros_since(self.since) / (ADMISSION_TOLD_MS * 1000) {
            0 => self.refused,
            1 => (0, self.refused.0),
            _ => (0, 0),
        }
    }
}

/// Whether a request that was worth so much time has waited for too long to be begun.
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
    }
}
