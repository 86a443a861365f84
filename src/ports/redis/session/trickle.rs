//! Recognises a client that writes each command of a pipeline by itself, as Ruby's does.
//!
//! The client's first command would arrive alone and take a round trip, and the second would wait for that and take
//! another. So if a command has always been followed by another while it was in flight, the session waits a moment for
//! that successor. It stops doing so after one wait in which nothing arrives.

use crate::limits::{REDIS_TRICKLE_STREAK, REDIS_TRICKLE_WAIT_MS};
use gtstore_protocol::types::Instant;

#[derive(Debug, Default)]
pub(super) struct Trickle {
    /// The name of the command that is in flight alone, while nothing has arrived behind it.
    alone: Option<&'static str>,
    /// The last command that started alone and then got a successor. `streak` counts how often in a row it did.
    opener: &'static str,
    streak: u8,
    /// The end of the present wait.
    until: Option<Instant>,
}

impl Trickle {
    /// Notes that a job has started with this command alone, and that nothing has arrived behind it.
    pub(super) fn start_alone(&mut self, name: &'static str) {
        self.alone = Some(name);
    }

    /// Learns from the session's state: whether no job is in flight, and whether a further request has arrived.
    #[inline]
    pub(super) fn observe(&mut self, is_idle: bool, has_arrived: bool) {
        let Some(name) = self.alone.take_if(|_| is_idle || has_arrived) else { return };
        match (has_arrived, name == self.opener) {
            (true, true) => self.streak = self.streak.saturating_add(1),
            (true, false) => (self.opener, self.streak) = (name, 1),
            (false, true) => self.streak = 0,
            (false, false) => {}
        }
    }

    /// Whether the client is recognised, so that the opening command waits for its successor.
    #[inline]
    pub(super) fn is_known(&self) -> bool {
        self.streak >= REDIS_TRICKLE_STREAK
    }

    /// Until when the session waits. `only` names the command that has arrived, if there is exactly one.
    pub(super) fn wait(&mut self, only: Option<&str>, now: Instant) -> Option<Instant> {
        let until = self.until.take().unwrap_or(now.after_ms(REDIS_TRICKLE_WAIT_MS));
        match only == Some(self.opener) {
            true if now < until => self.until = Some(until),
            true => self.streak = 0,
            false => {}
        }
        self.until
    }
}
