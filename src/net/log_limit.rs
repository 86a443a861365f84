//! Rate-limits the warning for a connection closed on bad input, because its host usually reconnects and fails again.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

/// The log target of these warnings, which is that of the socket code.
const TARGET: &str = "gtstore::shell::net";
/// Minimum interval between identical warnings about one host.
const REPEAT: Duration = Duration::from_secs(60);
/// Maximum number of warnings remembered for deduplication.
const REPEATS_MAX: usize = 256;

/// Lets identical warnings about a host through once a minute, and counts the others.
#[derive(Debug, Default)]
pub(crate) struct LogLimit {
    repeats: BTreeMap<(IpAddr, String), Repeat>,
}

/// A warning that was shown.
#[derive(Debug)]
struct Repeat {
    shown: Instant,
    /// The number of repeats suppressed since the warning was last shown.
    hidden: u32,
}

impl LogLimit {
    /// Logs a closed connection. The peer usually reconnects and fails again, so repeats are logged once a minute with
    /// a count.
    pub(crate) fn warn_closed(&mut self, peer: SocketAddr, why: &dyn Display) {
        let why = why.to_string();
        match self.count_repeat(peer.ip(), &why, Instant::now()) {
            None => {}
            Some(0) => log::warn!(target: TARGET, "connection with {peer} closed: {why}"),
            Some(hidden) => log::warn!(
                target: TARGET,
                "connection with {peer} closed: {why} ({hidden} times more since it was last shown)"
            ),
        }
    }

    /// Returns the number of suppressed repeats if the warning should be shown now.
    fn count_repeat(&mut self, from: IpAddr, text: &str, now: Instant) -> Option<u32> {
        let key = (from, text.to_owned());
        let Some(repeat) = self.repeats.get_mut(&key) else {
            if self.repeats.len() >= REPEATS_MAX {
                let oldest = self.repeats.values().map(|repeat| repeat.shown).min();
                self.repeats.retain(|_, repeat| Some(repeat.shown) != oldest);
            }
            self.repeats.insert(key, Repeat { shown: now, hidden: 0 });
            return Some(0);
        };
        if now.duration_since(repeat.shown) < REPEAT {
            repeat.hidden = repeat.hidden.saturating_add(1);
            return None;
        }
        repeat.shown = now;
        Some(std::mem::take(&mut repeat.hidden))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_goes_on_and_on_is_shown_once_a_minute_with_a_count() {
        let mut limit = LogLimit::default();
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let from = |last| IpAddr::from([127, 0, 0, last]);
        let mut at = |s: u32, last, text| limit.count_repeat(from(last), text, start + second * s);
        assert_eq!(at(0, 1, "of another cluster"), Some(0));
        assert!((1..60).all(|s| at(s, 1, "of another cluster").is_none()));
        assert_eq!(at(1, 1, "of another version"), Some(0), "something else");
        assert_eq!(at(1, 2, "of another cluster"), Some(0), "somebody else");
        assert_eq!(at(60, 1, "of another cluster"), Some(59));
        assert_eq!(at(61, 1, "of another cluster"), None);
    }
}
