//! The new time limits that forwarders have given to requests whose parts are still on their way here.
//!
//! A request must begin soon after it was sent, because its forwarder may then try another owner. A large one may need
//! longer than that to arrive. So its forwarder renews the limits for as long as it stays with this owner, in small
//! messages that pass the parts. Without a renewal, the request is as late as its own limits say.

use crate::base::Requester;
use crate::limits::RENEWALS_MAX;
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use std::collections::BTreeMap;

/// By when a forwarded request must begin, and its deadline.
#[derive(Clone, Copy, Debug)]
pub struct TimeLimits {
    pub begin_by: Instant,
    pub deadline: Instant,
}

/// The renewed limits of each request, by its requester and the time at which it was sent.
#[derive(Debug, Default)]
pub struct Renewals(BTreeMap<(ConnId, RequestId, u64), TimeLimits>);

impl Renewals {
    pub fn note(&mut self, of: Requester, sent_us: u64, limits: TimeLimits, now: Instant) {
        if self.0.len() >= RENEWALS_MAX {
            self.0.retain(|_, limits| now < limits.begin_by);
        }
        if self.0.len() < RENEWALS_MAX {
            self.0.insert((of.conn, of.request, sent_us), limits);
        }
    }

    /// The deadline of the latest renewal of a request that arrived before it.
    #[inline]
    pub(super) fn deadline_of(&self, of: Requester) -> Option<Instant> {
        let sends = (of.conn, of.request, 0)..=(of.conn, of.request, u64::MAX);
        self.0.range(sends).next_back().map(|(_, limits)| limits.deadline)
    }

    /// The deadline of a request that has just arrived, if a renewal still allows it to begin.
    #[inline]
    pub fn take(&mut self, of: Requester, sent_us: u64, now: Instant) -> Option<Instant> {
        let limits = self.0.remove(&(of.conn, of.request, sent_us))?;
        (now < limits.begin_by).then_some(limits.deadline)
    }
}
