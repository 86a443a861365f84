//! Judges whether the replies with popped elements have reached one connection's client.
//!
//! It sees only the client's input, its close, and what the kernel says when it is asked. A reset alone is no sign of a
//! loss, because some clients end every connection with one.

use super::{Hold, Loan};
use crate::limits::{LOAN_ACK_DELAY_MS, LOAN_CHECK_MS, LOAN_TRUSTED_BYTES};
use gtstore_protocol::transport::Delivery;
use gtstore_protocol::types::Instant;
use std::collections::VecDeque;

/// What has become of a loan's reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fate {
    /// The reply has arrived, and the client has sent something since.
    Followed,
    /// The client's machine has acknowledged the reply.
    Arrived,
    /// The connection is gone, and nothing says whether the reply has arrived.
    Unknown,
    /// The client cannot have the reply.
    Lost,
}

#[derive(Debug, Default)]
pub(super) struct Deliveries {
    /// The loans whose replies are on their way, each with where its reply ends among the connection's bytes.
    sent: VecDeque<(Loan, u64)>,
    /// The bytes of replies that the connection has been given.
    pub(super) given_bytes: u64,
    /// How many it had been given when the client last sent something.
    followed_bytes: u64,
    /// How many it had been given before the first reply that was made after the client had hung up.
    hung_up_bytes: Option<u64>,
    /// How many the client's machine had acknowledged at the last check.
    acknowledged_bytes: u64,
    /// The client has sent a request while it waited for a reply. So its requests do not show what it has got.
    is_multiplexing: bool,
    /// The client has sent nothing between its last pop and the first check, as a busy worker does.
    pauses: bool,
    /// When the kernel is to be asked next, if that does not follow from the age of the first reply.
    recheck_at: Option<Instant>,
    /// There is a sign that the replies will not arrive: the client has hung up before them, or takes none.
    is_doubted: bool,
}

impl Deliveries {
    /// Adds a loan whose reply is followed by no more than `buffered_bytes` that the connection has yet to get.
    pub(super) fn push(&mut self, loan: Loan, buffered_bytes: usize, has_hung_up: bool) {
        self.sent.push_back((loan, self.given_bytes + buffered_bytes as u64));
        self.hung_up_bytes = self.hung_up_bytes.or(has_hung_up.then_some(self.given_bytes));
    }

    /// The client has sent something, while a request was `unanswered` or not. Gives out the loans that this shows to
    /// have arrived. Returns whether only the kernel can tell that of some new replies.
    #[inline]
    pub(super) fn on_input(&mut self, is_unanswered: bool, mut followed: impl FnMut(Loan)) -> bool {
        self.is_multiplexing |= is_unanswered;
        let has_replied = std::mem::replace(&mut self.followed_bytes, self.given_bytes) < self.given_bytes;
        let is_proof = !self.is_multiplexing
            && !self.is_doubted
            && self.given_bytes - self.acknowledged_bytes <= LOAN_TRUSTED_BYTES;
        while let Some((loan, _)) = self.sent.pop_front_if(|it| is_proof && it.1 <= self.given_bytes) {
            self.pauses = self.recheck_at.is_some();
            followed(loan);
        }
        self.hurry();
        has_replied && !self.sent.is_empty()
    }

    /// Makes the next check due at once, if a reply is on its way.
    pub(super) fn hurry(&mut self) {
        self.recheck_at = self.sent.front().map(|_| Instant(0));
    }

    /// Takes what the kernel says, and gives out the loans whose fates are now known.
    pub(super) fn on_check(
        &mut self,
        delivery: Delivery,
        has_hung_up: bool,
        now: Instant,
        mut end: impl FnMut(Loan, Fate),
    ) {
        let Delivery::Unacknowledged(bytes) = delivery else {
            let is_lost = delivery == Delivery::Refused || self.is_doubted;
            let timely_bytes = self.hung_up_bytes.unwrap_or(self.given_bytes);
            for (loan, last_byte) in self.sent.drain(..) {
                end(loan, if is_lost || last_byte > timely_bytes { Fate::Lost } else { Fate::Unknown });
            }
            return self.hurry();
        };
        self.pauses |= self.followed_bytes < self.given_bytes;
        let acknowledged = self.given_bytes.saturating_sub(bytes as u64).max(self.acknowledged_bytes);
        let has_progress = std::mem::replace(&mut self.acknowledged_bytes, acknowledged) < acknowledged;
        while let Some((loan, last_byte)) = self.sent.pop_front_if(|it| it.1 <= acknowledged) {
            end(loan, if last_byte <= self.followed_bytes { Fate::Followed } else { Fate::Arrived });
        }
        let waited_ms = self.sent.front().map(|(first, _)| now.micros_since(first.since) / 1000);
        self.is_doubted =
            waited_ms.is_some_and(|ms| has_hung_up || (ms >= LOAN_ACK_DELAY_MS && !has_progress));
        self.recheck_at = waited_ms.map(|ms| now.after_ms((ms / 4).clamp(LOAN_CHECK_MS.0, LOAN_CHECK_MS.1)));
    }

    /// Gives up all replies that are on their way.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = Loan> {
        (self.recheck_at, self.is_doubted) = (None, false);
        self.sent.drain(..).map(|(loan, _)| loan)
    }

    /// Whether these further bytes end with a reply whose release would wait for a delayed acknowledgement.
    #[inline]
    pub(super) fn needs_prompt_ack(&self, bytes: usize) -> bool {
        let is_last =
            |(loan, end): &(Loan, u64)| loan.hold == Hold::No && *end == self.given_bytes + bytes as u64;
        self.pauses
            && !self.is_multiplexing
            && (1..=LOAN_TRUSTED_BYTES).contains(&(bytes as u64))
            && self.sent.back().is_some_and(is_last)
    }

    /// When the kernel is to be asked next; `None` if no reply is on its way.
    pub(super) fn check_at(&self, is_closing: bool) -> Option<Instant> {
        let (first, _) = self.sent.front()?;
        Some(self.recheck_at.unwrap_or(first.since.after_ms(if is_closing { 0 } else { LOAN_CHECK_MS.0 })))
    }

    /// The loans whose replies are on their way, oldest first.
    pub(super) fn loans(&self) -> impl ExactSizeIterator<Item = &Loan> {
        self.sent.iter().map(|(loan, _)| loan)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redis::settle::Place;
    use gtstore_protocol::types::KeyspaceId;

    /// A connection that was given a reply of 100 bytes with a loan at time 0.
    fn sent() -> Deliveries {
        let place = Place { keyspace: KeyspaceId::FIRST_STRONG, key: "q".into(), slot: 1 };
        let mut deliveries = Deliveries::default();
        deliveries.push(Loan { place, serial: 1, since: Instant(0), hold: Hold::No }, 100, false);
        deliveries.given_bytes = 100;
        deliveries
    }

    /// The reply's fate after these checks, which are each at a millisecond.
    fn fate(checks: &[(u64, Delivery)]) -> Option<Fate> {
        let (mut deliveries, mut fate) = (sent(), None);
        for &(ms, delivery) in checks {
            deliveries.on_check(delivery, false, Instant(ms * 1000), |_, it| fate = Some(it));
        }
        fate
    }

    #[test]
    fn a_reset_means_a_loss_only_after_a_sign_of_one() {
        use Delivery::{Refused, Unacknowledged, Unknown};
        assert_eq!(fate(&[(1, Unknown)]), Some(Fate::Unknown));
        assert_eq!(fate(&[(1, Refused)]), Some(Fate::Lost));
        assert_eq!(fate(&[(1, Unacknowledged(100)), (2, Unknown)]), Some(Fate::Unknown), "a delayed ack");
        assert_eq!(fate(&[(300, Unacknowledged(100)), (400, Unknown)]), Some(Fate::Lost));
        let slow_reader = [(300, Unacknowledged(100)), (400, Unacknowledged(50)), (500, Unknown)];
        assert_eq!(fate(&slow_reader), Some(Fate::Unknown));
        assert_eq!(fate(&slow_reader[..2]), None);
    }

    #[test]
    fn only_a_client_that_has_paused_after_its_last_pop_is_made_to_acknowledge_at_once() {
        for pauses in [false, true] {
            let (mut deliveries, mut last) = (sent(), None);
            if pauses {
                deliveries.on_check(Delivery::Unacknowledged(100), false, Instant(1000), |_, _| {});
            }
            deliveries.on_input(false, |loan| last = Some(loan));
            deliveries.push(last.unwrap(), 50, false);
            assert_eq!([0, 50].map(|bytes| deliveries.needs_prompt_ack(bytes)), [false, pauses]);
        }
    }

    #[test]
    fn a_request_proves_a_delivery_only_if_its_client_waits_for_each_reply() {
        for is_multiplexing in [false, true] {
            let (mut deliveries, mut has_arrived) = (sent(), false);
            assert_eq!(deliveries.on_input(is_multiplexing, |_| has_arrived = true), is_multiplexing);
            assert!(!deliveries.on_input(false, |_| has_arrived = true));
            assert_eq!(has_arrived, !is_multiplexing);
            assert_eq!(deliveries.check_at(false), is_multiplexing.then_some(Instant(0)));
        }
    }
}
