//! Estimates how long a request waited in a socket, and so how much of its time limit is left. A put that starts late
//! would replace writes made since, including its own retry.
//!
//! A message carries its remaining milliseconds and the sender's monotonic clock. Its *offset* is its arrival time
//! minus its send time. The clocks are unrelated, so a connection's smallest offset is the *baseline* that counts as no
//! wait, and any excess is waiting time. The Hello sets the first baseline, because even the first request may have
//! waited for seconds. If the Hello itself was read late, the first wait is underestimated by that delay.
//!
//! Clocks drift (50 ppm is 4 s a day), and they pause while a machine is suspended or migrated. So the baseline is
//! revised every two seconds from *calm* messages: those that arrived just after all sockets were drained, and cannot
//! have queued here. If their offsets all rose by the same amount in one step, a clock has paused. Delays at the sender
//! or on a slow link would vary, and the backlog of an overloading client would grow gradually.
//!
//! Under constant load every message has waited, so the baseline may rise only as fast as clocks drift. The exception
//! is a minute with several messages that all seem too late for admission. That also counts as a paused clock.
//!
//! If the loop wakes much later than planned, the process was stalled, and any message may have waited that long. The
//! baselines then stay unchanged until all sockets have been drained.

use crate::limits::ADMISSION_WAIT_MS;
use gtstore_engine::lookup::Unordered;
use gtstore_protocol::limits::REQUEST_TTL_MS_MAX;
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_protocol::wire::peer::TimeLeft;
use std::collections::BTreeSet;

const WINDOW_US: u64 = 60_000_000;
/// How often the baseline is revised, in microseconds, from the messages that cannot have queued at this node (*calm*
/// messages). It is long enough that one network delay does not affect all of them.
const CALM_WINDOW_US: u64 = 2_000_000;
/// A loop that wakes this much later than planned was stalled.
const OVERSLEPT_MS: u64 = 100;
/// The backlog of a stall counts as read after this many milliseconds, even if the sockets are never drained.
const BEHIND_MS_MAX: u64 = 10_000;
/// How long a rise in offset between two consecutive messages is remembered.
const STEP_WINDOW_US: u64 = 10_000_000;
/// Messages needed in a window to conclude that a clock has jumped.
const WINDOW_MESSAGES_MIN: u32 = 3;
/// The clock drift allowed per window: 200 ppm.
const DRIFT_US: i64 = 12_000;
/// A cap on clock readings: above any real one, and low enough that offset arithmetic cannot overflow.
const FAR_US: u64 = 1 << 60;

/// The smallest offsets seen on each open connection. None may be dropped earlier, or its next message would pass for
/// fresh however long it has waited.
#[derive(Debug)]
pub struct Freshness {
    links: Unordered<ConnId, Offsets>,
    /// The connections whose clients stamp a write again if its stamp is refused.
    restamping: BTreeSet<ConnId>,
    /// Whether the last turn drained all sockets, so that messages read now have not queued here.
    is_calm: bool,
    /// If the loop wakes after this time, it was stalled.
    awake_until: Instant,
    /// Until this time, messages may belong to the backlog of a stall.
    behind_until: Instant,
    /// The last request's times and the result for them. A cache, since pipelined requests mostly have the same times.
    last: Option<((ConnId, Instant, TimeLeft), Arrival)>,
}

#[derive(Debug)]
struct Offsets {
    window_began: Instant,
    /// The number of messages in the present window.
    count: u32,
    /// The smallest offset in the present window, in microseconds.
    current: i64,
    /// The baseline at the start of the window.
    before: i64,
    /// For calm messages: the arrival of the first, and the smallest and largest offset.
    calm: Option<(Instant, i64, i64)>,
    /// The offset of the last message.
    last: i64,
    /// The time and size of the largest rise between consecutive messages in the last [`STEP_WINDOW_US`].
    step: (Instant, i64),
}

impl Default for Freshness {
    fn default() -> Self {
        let (awake_until, behind_until) = (Instant(u64::MAX), Instant(0));
        let (links, restamping) = Default::default();
        Self { links, restamping, is_calm: false, awake_until, behind_until, last: None }
    }
}

/// A request's timing at the moment it is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Arrival {
    /// How long the request has waited since it was sent, in microseconds.
    pub waited_us: u64,
    /// The request's time limit when it was sent, in microseconds.
    pub ttl_us: u64,
    /// The request's deadline by this node's clock; `None` if that has passed.
    pub deadline: Option<Instant>,
}

impl Freshness {
    /// Sets a new connection's baseline from its Hello, sent at `sent_us` by the dialer's clock.
    pub fn opened(&mut self, conn: ConnId, now: Instant, sent_us: u64) {
        self.waited_us(conn, now, sent_us);
    }

    /// Forgets a connection on which no more messages will come.
    pub fn closed(&mut self, conn: ConnId) {
        self.links.remove(&conn);
        self.restamping.remove(&conn);
    }

    pub fn note_restamping(&mut self, conn: ConnId) {
        self.restamping.insert(conn);
    }

    /// Ends a turn of the loop. `is_calm` says that the turn was short and drained all sockets. The next turn begins by
    /// `wake`, unless the process stalls.
    pub fn turn_ended(&mut self, now: Instant, is_calm: bool, wake: Option<Instant>) {
        self.look_at_clock(now);
        self.is_calm = is_calm;
        if is_calm {
            self.behind_until = Instant(0);
        }
        self.awake_until = wake.map_or(Instant(u64::MAX), |wake| wake.after_ms(OVERSLEPT_MS));
    }

    /// Computes a request's wait and deadline, and updates the connection's baseline.
    #[inline]
    pub fn arrival(&mut self, conn: ConnId, now: Instant, time_left: TimeLeft) -> Arrival {
        if let Some((of, arrival)) = self.last
            && of == (conn, now, time_left)
        {
            return arrival;
        }
        let waited_us = self.waited_us(conn, now, time_left.sent_us);
        let ttl_us = u64::from(time_left.ttl_ms.min(REQUEST_TTL_MS_MAX)) * 1000;
        let left_us = ttl_us.checked_sub(waited_us).filter(|&left| left > 0);
        let deadline = left_us.map(|left| Instant(now.0.saturating_add(left)));
        self.last.insert(((conn, now, time_left), Arrival { waited_us, ttl_us, deadline })).1
    }

    /// A request's deadline by this node's clock; `None` if that has passed.
    pub fn deadline(&mut self, conn: ConnId, now: Instant, time_left: TimeLeft) -> Option<Instant> {
        self.arrival(conn, now, time_left).deadline
    }

    /// The wait of the request that has just [arrived](Self::arrival), in microseconds; 0 if it came another way.
    #[inline]
    pub fn last_wait_us(&self, conn: ConnId) -> u64 {
        self.last.filter(|&((of, ..), _)| of == conn).map_or(0, |(_, arrival)| arrival.waited_us)
    }

    pub fn restamps(&self, conn: ConnId) -> bool {
        self.restamping.contains(&conn)
    }

    /// Detects a stall of the loop.
    fn look_at_clock(&mut self, now: Instant) {
        if now > self.awake_until {
            self.behind_until = now.after_ms(BEHIND_MS_MAX);
        }
    }

    fn waited_us(&mut self, conn: ConnId, now: Instant, sent_us: u64) -> u64 {
        self.look_at_clock(now);
        let offset = offset(now, sent_us);
        let Some(offsets) = self.links.get_mut(&conn) else {
            let (current, before, calm) = (offset, offset, None);
            let (last, step) = (offset, (now, 0));
            let (window_began, count) = (now, 1);
            self.links.insert(conn, Offsets { window_began, count, current, before, calm, last, step });
            return 0;
        };
        if now < self.behind_until {
            return offsets.waited_us(offset);
        }
        offsets.count = offsets.count.saturating_add(1);
        let step = offset - std::mem::replace(&mut offsets.last, offset);
        if step >= offsets.step.1 || now.micros_since(offsets.step.0) > STEP_WINDOW_US {
            offsets.step = (now, step);
        }
        let is_over = |(since, ..): &mut (Instant, i64, i64)| now.micros_since(*since) > CALM_WINDOW_US;
        if let Some((_, least, most)) = offsets.calm.take_if(is_over) {
            let risen = least - offsets.before;
            let is_by_the_same = |rise: i64| (rise - risen).abs() <= risen / 8;
            if risen <= DRIFT_US || (is_by_the_same(most - offsets.before) && is_by_the_same(offsets.step.1))
            {
                (offsets.window_began, offsets.current, offsets.before) = (now, least, least);
            }
        }
        let (window_us, risen) = (now.micros_since(offsets.window_began), offsets.current - offsets.before);
        let seems_jumped = risen > ADMISSION_WAIT_MS as i64 * 1000;
        if window_us > WINDOW_US && (!seems_jumped || offsets.count > WINDOW_MESSAGES_MIN) {
            // On a quiet connection a window may last for hours.
            let drift_us = DRIFT_US.saturating_mul((window_us / WINDOW_US) as i64);
            offsets.before += if seems_jumped { risen } else { risen.min(drift_us) };
            (offsets.window_began, offsets.current, offsets.count) = (now, offset, 1);
        }
        if self.is_calm {
            let (since, least, most) = offsets.calm.unwrap_or((now, offset, offset));
            offsets.calm = Some((since, least.min(offset), most.max(offset)));
        }
        offsets.current = offsets.current.min(offset);
        offsets.waited_us(offset)
    }
}

impl Offsets {
    /// The wait of a message with this offset, in microseconds.
    fn waited_us(&self, offset: i64) -> u64 {
        u64::try_from(offset - self.current.min(self.before)).unwrap_or(0)
    }
}

/// Arrival time by this node's clock minus send time by the sender's, in microseconds.
fn offset(now: Instant, sent_us: u64) -> i64 {
    now.0.min(FAR_US) as i64 - sent_us.min(FAR_US) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_spent_waiting_in_a_socket_is_taken_off() {
        let mut freshness = Freshness::default();
        let time_left = |sent_us| TimeLeft { ttl_ms: 100, sent_us };
        let conn = ConnId(1);
        // The sender's clock is 1 s behind ours, and the first message did not wait.
        assert_eq!(freshness.deadline(conn, Instant(1_000_000), time_left(0)), Some(Instant(1_100_000)));
        // Sent at 10 ms, read 60 ms later than the first would have been: 40 ms are left.
        assert_eq!(freshness.deadline(conn, Instant(1_070_000), time_left(10_000)), Some(Instant(1_110_000)));
        assert_eq!(freshness.deadline(conn, Instant(1_200_000), time_left(20_000)), None);
    }

    /// The estimated wait of a message sent at `sent_ms` by the sender's clock and read at `now_ms`.
    fn late_ms(freshness: &mut Freshness, now_ms: u64, sent_ms: u64) -> u64 {
        let time_left = TimeLeft { ttl_ms: 2000, sent_us: sent_ms * 1000 };
        freshness.arrival(ConnId(1), Instant(now_ms * 1000), time_left).waited_us / 1000
    }

    #[test]
    fn a_connection_is_remembered_until_it_closes_however_many_others_come_and_go() {
        let mut freshness = Freshness::default();
        freshness.opened(ConnId(1), Instant(0), 0);
        for conn in (2..100_000).map(ConnId) {
            freshness.opened(conn, Instant(0), 0);
            freshness.closed(conn);
            assert!(freshness.links.get(&conn).is_none());
        }
        assert_eq!(late_ms(&mut freshness, 5000, 1000), 4000);
    }

    #[test]
    fn the_first_request_on_a_connection_is_known_to_have_waited() {
        let mut freshness = Freshness::default();
        freshness.opened(ConnId(1), Instant(5_000_000), 1_000_000);
        // Eleven hours later the process stalls for 4 s.
        assert_eq!(late_ms(&mut freshness, 40_004_000, 39_996_000), 4000);
        assert_eq!(late_ms(&mut freshness, 40_004_000, 39_999_900), 100);
    }

    #[test]
    fn nor_are_those_behind_it_taken_for_new() {
        let mut freshness = Freshness::default();
        freshness.opened(ConnId(1), Instant(0), 0);
        for hour in 1..50 {
            // Each hour the process stalls for 3 s after a calm turn.
            let now_ms = hour * 3_600_000;
            let wake = Instant((now_ms - 2900) * 1000);
            freshness.turn_ended(wake, true, Some(wake));
            for sent_ms in [3000, 2990, 2980].map(|ago_ms| now_ms - ago_ms) {
                assert!(late_ms(&mut freshness, now_ms, sent_ms) > 2900, "in hour {hour}");
            }
            // There was more than one turn could read.
            freshness.turn_ended(Instant(now_ms * 1000), false, Some(Instant(now_ms * 1000 + 500_000)));
            for sent_ms in [2970, 2960, 2950, 2940].map(|ago_ms| now_ms - ago_ms) {
                assert!(late_ms(&mut freshness, now_ms + 1, sent_ms) > 2900, "in hour {hour}");
            }
        }
    }

    #[test]
    fn whatever_a_message_claims_can_be_reckoned_with() {
        let mut freshness = Freshness::default();
        freshness.turn_ended(Instant(0), true, None);
        for second in 0..200 {
            let sent_us = [0, u64::MAX, 1 << 62, second][second as usize % 4];
            let time_left = TimeLeft { ttl_ms: u32::MAX, sent_us };
            freshness.arrival(ConnId(1), Instant(second * 1_000_000), time_left);
        }
    }

    #[test]
    fn clocks_that_drift_apart_do_not_eat_up_the_time() {
        let mut freshness = Freshness::default();
        for minute in 0..1000u64 {
            let sent_us = minute * 60_000_000;
            // Our clock gains 6 ms a minute on the sender's.
            let now = Instant(sent_us + minute * 6_000);
            assert!(freshness.deadline(ConnId(1), now, TimeLeft { ttl_ms: 100, sent_us }).is_some());
        }
    }

    /// The estimated waits of one message per second, each delayed by `late_ms`.
    fn waited_ms(freshness: &mut Freshness, seconds: std::ops::Range<u64>, late_ms: u64) -> Vec<u64> {
        let arrival = |second: u64| {
            let sent_us = second * 1_000_000;
            let time_left = TimeLeft { ttl_ms: 2000, sent_us };
            freshness.arrival(ConnId(1), Instant(sent_us + late_ms * 1000), time_left).waited_us / 1000
        };
        seconds.map(arrival).collect()
    }

    #[test]
    fn a_queue_that_lasts_for_minutes_is_still_seen() {
        let mut freshness = Freshness::default();
        assert_eq!(waited_ms(&mut freshness, 0..1, 0), [0]);
        assert!(waited_ms(&mut freshness, 1..600, 400).iter().all(|&waited| waited > 250));
    }

    #[test]
    fn a_clock_that_stood_still_for_long_is_known_even_where_there_is_always_more_to_read() {
        let mut freshness = Freshness::default();
        waited_ms(&mut freshness, 0..600, 0);
        assert!(waited_ms(&mut freshness, 600..800, 3_600_000).iter().skip(130).all(|&waited| waited == 0));
    }

    #[test]
    fn waiting_on_a_slow_link_is_not_taken_for_a_clock() {
        let mut freshness = Freshness::default();
        freshness.turn_ended(Instant(0), true, None);
        waited_ms(&mut freshness, 0..10, 0);
        for second in 10..50 {
            // Each message queues for half a second to a second.
            let waited = waited_ms(&mut freshness, second..second + 1, 500 + second * 7919 % 500);
            assert!(waited[0] > 400, "{waited:?} in second {second}");
        }
    }

    #[test]
    fn what_waits_at_a_client_that_asks_for_too_much_is_not_taken_for_a_clock() {
        let mut freshness = Freshness::default();
        freshness.turn_ended(Instant(0), true, None);
        waited_ms(&mut freshness, 0..10, 0);
        // The client's backlog grows each second, until requests time out after two seconds.
        for second in 10..100 {
            let late_ms = (second * 100 - 900).min(1950);
            let waited = waited_ms(&mut freshness, second..second + 1, late_ms);
            assert!(waited[0] + 200 > late_ms, "{waited:?} of {late_ms} in second {second}");
        }
    }

    #[test]
    fn nor_is_what_waits_there_after_everything_stood_still_for_a_moment() {
        let mut freshness = Freshness::default();
        freshness.turn_ended(Instant(0), true, None);
        waited_ms(&mut freshness, 0..10, 0);
        assert!(waited_ms(&mut freshness, 10..11, 2000)[0] >= 1999);
        assert!(waited_ms(&mut freshness, 11..60, 600).iter().all(|&waited| waited > 500));
    }

    #[test]
    fn a_clock_that_stood_still_is_known_within_seconds() {
        let mut freshness = Freshness::default();
        freshness.turn_ended(Instant(0), true, None);
        assert_eq!(waited_ms(&mut freshness, 0..10, 0), [0; 10]);
        // The sender's machine was suspended for 450 ms, or its clock set back.
        let waited = waited_ms(&mut freshness, 10..20, 450);
        assert_eq!((waited[0], &waited[6..]), (450, &[0; 4][..]), "{waited:?}");
        // A real delay is still detected at once.
        assert_eq!(waited_ms(&mut freshness, 20..21, 750), [300]);
    }
}
