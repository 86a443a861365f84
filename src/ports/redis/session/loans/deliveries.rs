//! Judges whether the replies with popped elements have reached one connection's client.
//!
//! It sees only the client's input, its close, and what the kernel says when it is asked. A reset alone is no sign of a
//! loss, because some clients end every connection with one.

use crate::limits::{
    LOAN_ACK_DELAY_MS, LOAN_CHECK_MS, LOAN_EXPOSED_KEPT_MS, LOAN_EXPOSED_MS, LOAN_KEPT_MS, LOAN_TRUSTED_BYTES,
};
use crate::redis::settle::Place;
use gtstore_protocol::transport::Delivery;
use gtstore_protocol::types::Instant;
use std::collections::VecDeque;

/// A loan that this node has to settle.
#[derive(Debug)]
pub(super) struct Loan {
    pub(super) place: Place,
    pub(super) serial: u64,
    /// When its reply was made, or was acknowledged after a delay.
    pub(super) since: Instant,
}

/// What has become of a loan's reply.
#[derive(Debug)]
pub(super) enum Fate {
    Arrived(Loan),
    MayBeLost(Loan),
}

#[derive(Debug, Default)]
pub(super) struct Deliveries {
    /// The loans whose replies are on their way, each with where its reply ends among the connection's bytes.
    sent: VecDeque<(Loan, u64)>,
    /// The bytes of replies that the connection has been given.
    pub(super) given_bytes: u64,
    /// How many it had been given when the client last sent something.
    followed_bytes: u64,
    /// How many the client's machine had acknowledged at the last check.
    acknowledged_bytes: u64,
    /// The client has sent a request while it waited for a reply. So its requests do not show what it has got.
    is_multiplexing: bool,
    /// The last check has found a reply unacknowledged, and the next one is due at this time.
    recheck_at: Option<Instant>,
    /// There is a sign that the replies will not arrive: the client has hung up before them, or takes none.
    is_doubted: bool,
    /// Another node has failed at about the time of the replies. A worker that has tried to note its job there drops
    /// the job, and closes its other connections. So until this time only a further request proves a delivery.
    exposed_until: Option<Instant>,
}

impl Deliveries {
    /// Adds a loan whose reply is followed by no more than `buffered_bytes` that the connection has yet to get.
    pub(super) fn push(&mut self, loan: Loan, buffered_bytes: usize, has_hung_up: bool) {
        self.sent.push_back((loan, self.given_bytes + buffered_bytes as u64));
        self.is_doubted |= has_hung_up;
    }

    /// The client has sent something, while a request was `unanswered` or not. Gives out the loans that this shows to
    /// have arrived.
    #[inline]
    pub(super) fn on_input(&mut self, is_unanswered: bool, mut arrived: impl FnMut(Loan)) {
        self.is_multiplexing |= is_unanswered;
        (self.followed_bytes, self.exposed_until) = (self.given_bytes, None);
        self.hurry();
        let is_proof = !self.is_multiplexing
            && self.recheck_at.is_none()
            && self.given_bytes - self.acknowledged_bytes <= LOAN_TRUSTED_BYTES;
        while let Some((loan, _)) = self.sent.pop_front_if(|it| is_proof && it.1 <= self.given_bytes) {
            arrived(loan);
        }
    }

    /// Makes the next check due at once, if one is planned.
    pub(super) fn hurry(&mut self) {
        self.recheck_at = self.recheck_at.and(Some(Instant(0)));
    }

    /// Notes that another node has failed at this time, and that the connection was open then.
    pub(super) fn on_failure(&mut self, at: Instant) {
        if let Some((last, end)) = self.sent.back()
            && *end > self.followed_bytes
            && last.since <= at.after_ms(LOAN_EXPOSED_MS)
        {
            self.exposed_until = Some(last.since.after_ms(LOAN_EXPOSED_KEPT_MS));
        }
    }

    /// Takes what the kernel says, and gives out the loans whose fates are now known. `is_ending` says that the client
    /// has hung up, or is being closed without regard to its replies.
    pub(super) fn on_check(
        &mut self,
        delivery: Delivery,
        is_ending: bool,
        now: Instant,
        mut end: impl FnMut(Fate),
    ) {
        let was_waiting = self.recheck_at.take().is_some();
        let is_exposed = self.exposed_until.is_some_and(|until| now < until);
        let Delivery::Unacknowledged(bytes) = delivery else {
            let is_lost = delivery == Delivery::Refused || self.is_doubted || is_exposed;
            for (loan, last_byte) in self.sent.drain(..) {
                end(if is_lost || last_byte > self.given_bytes {
                    Fate::MayBeLost(loan)
                } else {
                    Fate::Arrived(loan)
                });
            }
            return;
        };
        let acknowledged = self.given_bytes.saturating_sub(bytes as u64).max(self.acknowledged_bytes);
        let has_progress = std::mem::replace(&mut self.acknowledged_bytes, acknowledged) < acknowledged;
        while let Some((loan, _)) =
            self.sent.pop_front_if(|it| it.1 <= acknowledged && (is_ending || !is_exposed))
        {
            end(match is_exposed {
                true => Fate::MayBeLost(loan),
                false => Fate::Arrived(Loan { since: if was_waiting { now } else { loan.since }, ..loan }),
            });
        }
        let waited_ms = self.sent.front().map(|(first, _)| now.micros_since(first.since) / 1000);
        let is_stalled = |ms| ms >= LOAN_ACK_DELAY_MS && !(was_waiting && has_progress);
        self.is_doubted = waited_ms.is_some_and(|ms| is_ending || is_stalled(ms));
        self.recheck_at = waited_ms.map(|ms| now.after_ms((ms / 4).clamp(LOAN_CHECK_MS.0, LOAN_CHECK_MS.1)));
    }

    /// Gives up all replies that are on their way.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = Loan> {
        (self.recheck_at, self.is_doubted) = (None, false);
        self.sent.drain(..).map(|(loan, _)| loan)
    }

    /// When the kernel is to be asked next; `None` if no reply is on its way.
    pub(super) fn check_at(&self, is_closing: bool) -> Option<Instant> {
        let (first, end) = self.sent.front()?;
        let is_prompt = is_closing || *end <= self.followed_bytes;
        Some(self.recheck_at.unwrap_or(first.since.after_ms(if is_prompt { 0 } else { LOAN_KEPT_MS })))
    }

    /// The loans whose replies are on their way, oldest first.
    pub(super) fn loans(&self) -> impl Iterator<Item = &Loan> {
        self.sent.iter().map(|(loan, _)| loan)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::KeyspaceId;

    /// A connection that was given a reply of 100 bytes with a loan at time 0.
    fn sent() -> Deliveries {
        let place = Place { keyspace: KeyspaceId::FIRST_STRONG, key: "q".into(), slot: 0 };
        let mut deliveries = Deliveries::default();
        deliveries.push(Loan { place, serial: 1, since: Instant(0) }, 100, false);
        deliveries.given_bytes = 100;
        deliveries
    }

    /// Whether the reply counts as arrived after these checks, which are each at a millisecond.
    fn has_arrived(mut deliveries: Deliveries, checks: &[(u64, Delivery)]) -> Option<bool> {
        let mut fate = None;
        for &(ms, delivery) in checks {
            deliveries.on_check(delivery, false, Instant(ms * 1000), |it| {
                fate = Some(matches!(it, Fate::Arrived(_)));
            });
        }
        fate
    }

    #[test]
    fn a_reset_means_a_loss_only_after_a_sign_of_one() {
        use Delivery::{Refused, Unacknowledged, Unknown};
        assert_eq!(has_arrived(sent(), &[(1, Unknown)]), Some(true));
        assert_eq!(has_arrived(sent(), &[(1, Refused)]), Some(false));
        assert_eq!(
            has_arrived(sent(), &[(1, Unacknowledged(100)), (2, Unknown)]),
            Some(true),
            "a delayed ack"
        );
        assert_eq!(has_arrived(sent(), &[(1250, Unacknowledged(90)), (1350, Unknown)]), Some(false));
        let slow_reader = [(1250, Unacknowledged(90)), (1350, Unacknowledged(50)), (1450, Unknown)];
        assert_eq!(has_arrived(sent(), &slow_reader), Some(true));
        assert_eq!(has_arrived(sent(), &slow_reader[..2]), None);
    }

    #[test]
    fn a_request_proves_a_delivery_only_if_its_client_waits_for_each_reply() {
        for is_multiplexing in [false, true] {
            let (mut deliveries, mut has_arrived) = (sent(), false);
            deliveries.on_input(is_multiplexing, |_| has_arrived = true);
            deliveries.on_input(false, |_| has_arrived = true);
            assert_eq!(has_arrived, !is_multiplexing);
            assert_eq!(deliveries.check_at(false), is_multiplexing.then_some(Instant(0)));
        }
    }
}
