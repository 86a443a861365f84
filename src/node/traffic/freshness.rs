//! How much of a request's time is left when it is read, counting its wait in a socket.
//!
//! A message carries the milliseconds it had left and its sender's monotonic clock at sending.
//! The two clocks have nothing in common, but the smallest (arrival - sent) that a connection has
//! shown is as good as no wait at all; what is above it is time the message spent waiting, and is
//! taken off. The first to show it is the Hello: the first request may have waited for seconds, on a connection
//! that was opened long before. A put that is begun so late takes the place of what was written since, by others
//! or by its own second attempt. (Where the Hello itself was read late, as much of the first wait is not seen.)
//!
//! Clocks drift apart (50 ppm is 4 s a day), and one stands still while its machine is suspended or moved.
//! So the smallest is looked for anew every two seconds, among the messages that are known not to have
//! waited here: those that came when all sockets had just been read to their ends. If all of these come
//! later than before, all by the same, and from one message to the next, a clock stood still. Had they waited
//! at their sender or on a slow link, some would have waited longer than others; and where a client asks for
//! more than is done, what waits there grows by and by.
//!
//! Where there is always more to read, even the smallest has waited: it may rise by as much as clocks drift,
//! and no further. Only if all of a minute's messages, and they are several, seem to have waited for longer than
//! anything that is begun, then it was a clock there, too.
//!
//! Nothing at all is learnt of clocks from what is found by a loop that has overslept: the process was stopped, and
//! all of it may have waited as long. So may what it reads next, until all sockets have been read to their ends.

use crate::limits::{ADMISSION_WAIT_MS, CONNECTIONS_MAX, REQUEST_TTL_MS_MAX};
use crate::lookup::Lookup;
use crate::types::{ConnId, Instant};
use crate::wire::peer::TimeLeft;

const WINDOW_US: u64 = 60_000_000;
/// Long enough that not every message of it was held up in the network.
const CALM_WINDOW_US: u64 = 2_000_000;
/// A loop that goes on so much later than it was to has been stopped.
const OVERSLEPT_MS: u64 = 100;
/// By then it has read what had waited, even if it never comes to the end of all sockets.
const BEHIND_MS_MAX: u64 = 10_000;
/// How long it is remembered that messages came later from one to the next.
const STEP_WINDOW_US: u64 = 10_000_000;
/// Messages by which it can be told that a clock has jumped.
const WINDOW_MESSAGES_MIN: u32 = 3;
/// What clocks may drift apart in a window: 200 ppm.
const DRIFT_US: i64 = 12_000;
/// Later than any clock says, and so early that what is reckoned with such times fits.
const FAR_US: u64 = 1 << 60;

/// The smallest offsets seen on each accepted connection.
#[derive(Debug)]
pub struct Freshness {
    links: Lookup<ConnId, Offsets>,
    /// Whether what is read now has come just now.
    is_calm: bool,
    /// After it, the loop has overslept.
    awake_until: Instant,
    /// Until then what it finds may have waited for it.
    behind_until: Instant,
}

#[derive(Debug)]
struct Offsets {
    window_began: Instant,
    /// Messages of the present window.
    count: u32,
    /// The smallest of the present window.
    current: i64,
    /// What counted as the smallest when it began.
    before: i64,
    /// Of those that had just come: when the first did, the smallest and the greatest of them.
    calm: Option<(Instant, i64, i64)>,
    /// That of the last message.
    last: i64,
    /// The greatest rise from one message to the next of the last [`STEP_WINDOW_US`], and when it was.
    step: (Instant, i64),
}

impl Default for Freshness {
    fn default() -> Self {
        let (awake_until, behind_until) = (Instant(u64::MAX), Instant(0));
        Self { links: Lookup::new(2 * CONNECTIONS_MAX), is_calm: false, awake_until, behind_until }
    }
}

/// A request as it is when it is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Arrival {
    /// How long it has waited since it was sent, in microseconds.
    pub waited_us: u64,
    /// The time it was worth when it was sent, in microseconds.
    pub ttl_us: u64,
    /// The instant after which it is not worth working on; `None` if that has passed.
    pub deadline: Option<Instant>,
}

impl Freshness {
    /// A connection is open; by its dialer's clock it said Hello at `sent_us`.
    pub fn opened(&mut self, conn: ConnId, now: Instant, sent_us: u64) {
        self.waited_us(conn, now, sent_us);
    }

    /// The loop has come round. `is_calm`: it took no time to speak of, and has left nothing unread. It goes on at
    /// `wake` at the latest, unless the process is stopped.
    pub fn turn_ended(&mut self, now: Instant, is_calm: bool, wake: Option<Instant>) {
        self.look_at_clock(now);
        self.is_calm = is_calm;
        if is_calm {
            self.behind_until = Instant(0);
        }
        self.awake_until = wake.map_or(Instant(u64::MAX), |wake| wake.after_ms(OVERSLEPT_MS));
    }

    /// What has become of a request's time on its way.
    pub fn arrival(&mut self, conn: ConnId, now: Instant, time_left: TimeLeft) -> Arrival {
        let waited_us = self.waited_us(conn, now, time_left.sent_us);
        let ttl_us = u64::from(time_left.ttl_ms.min(REQUEST_TTL_MS_MAX)) * 1000;
        let left_us = ttl_us.checked_sub(waited_us).filter(|&left| left > 0);
        Arrival { waited_us, ttl_us, deadline: left_us.map(|left| Instant(now.0.saturating_add(left))) }
    }

    /// The instant after which the request is not worth working on; `None` if that has passed.
    pub fn deadline(&mut self, conn: ConnId, now: Instant, time_left: TimeLeft) -> Option<Instant> {
        self.arrival(conn, now, time_left).deadline
    }

    /// About how long a request has waited since it was sent, in microseconds. Nothing is learnt from it.
    pub fn estimate_wait_us(&self, conn: ConnId, now: Instant, time_left: TimeLeft) -> u64 {
        let offset = offset(now, time_left.sent_us);
        self.links.get(&conn).map_or(0, |offsets| offsets.waited_us(offset))
    }

    /// Whether the loop has overslept.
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
            // Where little is asked a window may last for hours.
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
    /// The wait of a message that has come with this offset.
    fn waited_us(&self, offset: i64) -> u64 {
        u64::try_from(offset - self.current.min(self.before)).unwrap_or(0)
    }
}

/// By how much a message came later, by our clock, than it was sent by the sender's.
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
        // The sender's clock is 1 s behind ours; the first message took no time to speak of.
        assert_eq!(freshness.deadline(conn, Instant(1_000_000), time_left(0)), Some(Instant(1_100_000)));
        // Sent at 10 ms, read 60 ms later than the first would have been: 40 ms are left.
        assert_eq!(freshness.deadline(conn, Instant(1_070_000), time_left(10_000)), Some(Instant(1_110_000)));
        assert_eq!(freshness.deadline(conn, Instant(1_200_000), time_left(20_000)), None);
    }

    /// How long a message seems to have waited that was sent then, by a clock of its own, and read now.
    fn late_ms(freshness: &mut Freshness, now_ms: u64, sent_ms: u64) -> u64 {
        let time_left = TimeLeft { ttl_ms: 2000, sent_us: sent_ms * 1000 };
        freshness.arrival(ConnId(1), Instant(now_ms * 1000), time_left).waited_us / 1000
    }

    #[test]
    fn the_first_request_on_a_connection_is_known_to_have_waited() {
        let mut freshness = Freshness::default();
        freshness.opened(ConnId(1), Instant(5_000_000), 1_000_000);
        // The process was stopped for 4 s, on the next morning.
        assert_eq!(late_ms(&mut freshness, 40_004_000, 39_996_000), 4000);
        assert_eq!(late_ms(&mut freshness, 40_004_000, 39_999_900), 100);
    }

    #[test]
    fn nor_are_those_behind_it_taken_for_new() {
        let mut freshness = Freshness::default();
        freshness.opened(ConnId(1), Instant(0), 0);
        for hour in 1..50 {
            // Each time the process is stopped for 3 s after a turn in which all was calm.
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

    /// How long messages seem to have waited that come so late, one each second.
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
            // Behind others for half a second to a second.
            let waited = waited_ms(&mut freshness, second..second + 1, 500 + second * 7919 % 500);
            assert!(waited[0] > 400, "{waited:?} in second {second}");
        }
    }

    #[test]
    fn what_waits_at_a_client_that_asks_for_too_much_is_not_taken_for_a_clock() {
        let mut freshness = Freshness::default();
        freshness.turn_ended(Instant(0), true, None);
        waited_ms(&mut freshness, 0..10, 0);
        // More waits there with each second, until it is given up after two.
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
        // One that really comes late is seen as such at once.
        assert_eq!(waited_ms(&mut freshness, 20..21, 750), [300]);
    }
}
