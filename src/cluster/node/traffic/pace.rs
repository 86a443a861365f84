//! Paces the streaming of sectors, so that client latency barely rises and the operator's rate limit is kept.
//!
//! ```text
//! a second by the wall clock:  | rest: nothing is sent | chunks, one after the other at an even rate |
//!                                   requests that begin  versus  requests that begin
//!                                         here                         here
//! ```
//! Latency alone is no signal, because it also varies with load, the disk and other processes. So each second has a
//! *rest* without chunks, and latencies with and without chunks are compared. If chunks slow requests down the rate
//! falls, and otherwise it rises (delay-based, like LEDBAT, RFC 6817). The step shrinks at each reversal, as in a
//! staircase procedure. The rate therefore converges, and the duration of a move can be estimated.
//!
//! All nodes rest at the same wall-clock time, because their chunks affect each other's requests. Clock skew only blurs
//! the measurement. The rate has a floor, so that every move finishes.
//!
//! This module sends no messages.

use crate::limits::TRANSFER_REST_MS;
use gtstore_protocol::limits::TRANSFER_BYTES_PER_SECOND;
use gtstore_protocol::types::{Instant, Now};

/// Requests that begin in the first this many milliseconds of a rest are not counted, because chunks are still in
/// flight.
const DRAIN_MS: u64 = 50;
/// Samples from rests that are needed to compare mean latencies.
const MEASURED_MIN: u64 = 10;
/// Samples from rests that are needed to compare 95th percentiles.
const LATE_MEASURED_MIN: u64 = 40;
/// Latency differences up to this are ignored: one turn of the loop may take as long.
const UNNOTICED_US: u64 = 100;
/// Seconds at one rate before it is evaluated, so that a single hiccup does not decide.
const JUDGED_SECONDS: u32 = 2;
/// The smallest and largest change of the rate in one step, in percent.
const STEP_PERCENT: (u64, u64) = (10, 50);
/// The largest increase in one step. Too high a rate shows only after it has slowed clients down.
const RISE_PERCENT_MAX: u64 = 25;
/// Histogram buckets. They reach two minutes, which is longer than any request.
const BUCKETS: usize = 192;
/// The fixed-point weight of one request, which lets counts decay gradually.
const ONE: u32 = 256;
/// The minimum time between rests, in case the wall clock is adjusted.
const REST_EVERY_MS_MIN: u64 = 500;
/// How much lost time a sender may make up under the adaptive rate, in microseconds. It allows for timers that fire a
/// millisecond or two late.
const RATE_CREDIT_US: u64 = 10_000;
/// How much lost time a sender may make up under the operator's limit, in microseconds. It also allows for rests.
const LIMIT_CREDIT_US: u64 = 2 * TRANSFER_REST_MS * 1000;

#[derive(Debug)]
pub struct Pace {
    /// The adaptive rate.
    bytes_per_second: u64,
    /// When the next chunk is due by the adaptive rate, and by the operator's limit.
    paid_at: (Instant, Instant),
    /// The end of the latest pause in streaming, in which latency is measured without chunks.
    rested_at: Instant,
    /// The wall-clock second being measured, and the bytes sent in it.
    second: u64,
    sent: u64,
    /// Request latencies in recent pauses of the streaming. `sending` has those while streaming at the present rate,
    /// which has lasted for `seconds`.
    resting: Took,
    sending: Took,
    seconds: u32,
    /// The size of the last change of the rate. `was_noticed` says that it went down, and `steps` counts the
    /// consecutive changes in that direction.
    step_percent: u64,
    was_noticed: bool,
    steps: u32,
    /// Whether there have been requests lately.
    has_clients: bool,
}

/// A histogram of recent request latencies.
///
/// The geometric mean and the 95th percentile are used. An arithmetic mean would be dominated by the stalls of a busy
/// machine. The median is unstable when half of the requests wait for the disk and half do not.
#[derive(Clone, Copy, Debug)]
struct Took([u32; BUCKETS]);

impl Took {
    fn add(&mut self, us: u64) {
        if let Some(count) = self.0.get_mut(bucket_of(us)) {
            *count = count.saturating_add(ONE);
        }
    }

    /// Decays all counts by an eighth.
    fn fade(&mut self) {
        self.0.iter_mut().for_each(|count| *count -= count.div_ceil(8));
    }

    fn requests(&self) -> u64 {
        self.0.iter().copied().map(u64::from).sum::<u64>() / u64::from(ONE)
    }

    /// The geometric mean, which is the mean bucket because buckets are logarithmic.
    fn typical_us(&self) -> u64 {
        let (mut sum, mut all) = (0, 0);
        for (bucket, &count) in (0..).zip(&self.0) {
            (sum, all) = (sum + bucket * u64::from(count), all + u64::from(count));
        }
        us_of(((sum + all / 2) / all.max(1)) as usize)
    }

    /// The latency that `percent` percent of requests stay below.
    fn percentile_us(&self, percent: u64) -> u64 {
        let share = self.0.iter().copied().map(u64::from).sum::<u64>() * percent / 100;
        let mut below = 0;
        let found = self.0.iter().position(|&count| {
            below += u64::from(count);
            below > share
        });
        found.map_or(0, us_of)
    }
}

/// The bucket of a latency. There are eight per doubling, starting at 8 microseconds.
fn bucket_of(us: u64) -> usize {
    let us = us.max(8);
    let doublings = us.ilog2() - 3;
    (doublings * 8) as usize + ((us >> doublings) & 7) as usize
}

/// The lower bound of a bucket, in microseconds.
fn us_of(bucket: usize) -> u64 {
    (8 + (bucket % 8) as u64) << (bucket / 8)
}

impl Pace {
    /// `allowed_per_second` is the operator's limit in bytes, or 0 for none. The operator knows the machine, so a limit
    /// is also the initial rate, within bounds.
    pub fn new(allowed_per_second: u64) -> Self {
        let (least, first, _) = TRANSFER_BYTES_PER_SECOND;
        let known = (allowed_per_second > 0).then(|| allowed_per_second.clamp(least, first * 4));
        Self {
            bytes_per_second: known.unwrap_or(first),
            paid_at: Default::default(),
            rested_at: Instant::default(),
            second: 0,
            sent: 0,
            resting: Took([0; BUCKETS]),
            sending: Took([0; BUCKETS]),
            seconds: 0,
            step_percent: STEP_PERCENT.1,
            was_noticed: false,
            steps: 1,
            has_clients: false,
        }
    }

    /// Records the latency of a client's request.
    pub fn answered(&mut self, now: Now, took_us: u64) {
        let began_ms = now.wall.0.saturating_sub(took_us / 1000) % 1000;
        if began_ms >= TRANSFER_REST_MS {
            self.sending.add(took_us);
        } else if began_ms >= DRAIN_MS {
            self.resting.add(took_us);
        }
    }

    /// When the next chunk may be sent, if not now.
    pub fn wait(&mut self, now: Now) -> Option<Instant> {
        if now.wall.0 / 1000 != self.second {
            self.second = now.wall.0 / 1000;
            self.judge();
        }
        let rest_ms = TRANSFER_REST_MS.saturating_sub(now.wall.0 % 1000);
        // Without clients no pause is needed. A wall clock that stops or is set back must not cause an endless pause.
        let is_due = now.mono >= self.rested_at.after_ms(REST_EVERY_MS_MIN);
        if rest_ms > 0 && is_due && self.has_clients {
            self.rested_at = now.mono.after_ms(rest_ms);
        }
        let at = self.rested_at.max(self.paid_at.0).max(self.paid_at.1);
        (at > now.mono).then_some(at)
    }

    /// Accounts for a chunk of `bytes`. `allowed_per_second` is the operator's limit, or 0 for none.
    pub fn pay(&mut self, now: Instant, bytes: u64, allowed_per_second: u64) {
        self.sent += bytes;
        let pay = |paid_at: Instant, credit_us: u64, bytes_per_second: u64| {
            let from = paid_at.max(Instant(now.0.saturating_sub(credit_us)));
            (bytes * 1_000_000).checked_div(bytes_per_second).map_or(paid_at, |us| from.after_us(us))
        };
        self.paid_at.0 = pay(self.paid_at.0, RATE_CREDIT_US, self.bytes_per_second);
        self.paid_at.1 = pay(self.paid_at.1, LIMIT_CREDIT_US, allowed_per_second);
    }

    /// Cancels the wait that the operator's limit has caused.
    pub fn forget_limit(&mut self) {
        self.paid_at.1 = Instant::default();
    }

    /// Ends a second, and evaluates the rate every [`JUDGED_SECONDS`].
    fn judge(&mut self) {
        self.has_clients = self.sending.requests() + self.resting.requests() > 0;
        // The rate rises only if at least half of it was used.
        let is_used = self.sent >= self.bytes_per_second / 2;
        self.sent = 0;
        if !self.has_clients && is_used {
            self.bytes_per_second = (self.bytes_per_second * 2).min(TRANSFER_BYTES_PER_SECOND.2);
        }
        self.seconds += 1;
        if self.has_clients && self.seconds >= JUDGED_SECONDS {
            self.step(is_used);
            (self.sending, self.seconds) = (Took([0; BUCKETS]), 0);
        }
        self.resting.fade();
    }

    /// Changes the rate. The step halves after a reversal, and doubles from the fourth step in one direction.
    fn step(&mut self, is_used: bool) {
        let is_noticed = self.is_noticed();
        if !is_noticed && !is_used {
            return;
        }
        self.steps = if is_noticed == self.was_noticed { self.steps + 1 } else { 1 };
        self.was_noticed = is_noticed;
        self.step_percent = match self.steps {
            1 => (self.step_percent / 2).max(STEP_PERCENT.0),
            2..=3 => self.step_percent,
            _ => (self.step_percent * 2).min(STEP_PERCENT.1),
        };
        let percent = match is_noticed {
            true => 100 - self.step_percent,
            false => 100 + self.step_percent.min(RISE_PERCENT_MAX),
        };
        let (least, _, most) = TRANSFER_BYTES_PER_SECOND;
        self.bytes_per_second = (self.bytes_per_second * percent / 100).clamp(least, most);
    }

    /// Whether sending chunks raises the mean latency or the 95th percentile.
    fn is_noticed(&self) -> bool {
        let (alone, beside) = (self.resting.typical_us(), self.sending.typical_us());
        let (late, late_beside) = (self.resting.percentile_us(95), self.sending.percentile_us(95));
        let is_slower = beside > alone + alone / 4 + UNNOTICED_US;
        // The tail has few samples, so only a rise of over 50% counts.
        let is_later =
            self.resting.requests() >= LATE_MEASURED_MIN && late_beside > late + late / 2 + UNNOTICED_US;
        self.resting.requests() >= MEASURED_MIN && (is_slower || is_later)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::WallMs;

    /// Sends at the full pace for `seconds`. `took_us` is the request latency without and with chunks. Returns the
    /// bytes sent in the last second.
    fn run(pace: &mut Pace, seconds: u64, allowed: u64, took_us: Option<(u64, u64)>) -> u64 {
        let start = pace.second * 1000 + 1000;
        let mut sent = 0;
        for ms in start..start + seconds * 1000 {
            let now = Now { mono: Instant(ms * 1000), wall: WallMs(ms) };
            if let Some((alone, beside)) = took_us {
                pace.answered(now, if ms % 1000 < TRANSFER_REST_MS { alone } else { beside });
            }
            while pace.wait(now).is_none() {
                pace.pay(now.mono, 1 << 16, allowed);
                sent += if ms >= start + (seconds - 1) * 1000 { 1 << 16 } else { 0 };
            }
        }
        sent
    }

    #[test]
    fn what_clients_notice_is_sent_more_slowly_and_never_not_at_all() {
        let mut pace = Pace::new(0);
        let first = run(&mut pace, 1, 0, Some((900, 950)));
        let unnoticed = run(&mut pace, 20, 0, Some((900, 950)));
        assert!(unnoticed > 4 * first, "{first}, then {unnoticed}");
        let noticed = run(&mut pace, 12, 0, Some((900, 2000)));
        assert!(noticed < unnoticed / 2, "{unnoticed}, then {noticed}");
        let floor = run(&mut pace, 60, 0, Some((900, 2000)));
        assert!(floor > TRANSFER_BYTES_PER_SECOND.0 / 2, "{floor}");
    }

    #[test]
    fn what_one_request_in_ten_notices_is_sent_more_slowly_too() {
        let mut pace = Pace::new(0);
        let mut sent = Vec::new();
        for second in 1..40 {
            let mut bytes = 0;
            for ms in second * 1000..second * 1000 + 1000 {
                let now = Now { mono: Instant(ms * 1000), wall: WallMs(ms) };
                let is_late = ms % 1000 >= TRANSFER_REST_MS && ms % 10 == 0;
                pace.answered(now, if is_late { 40_000 } else { 900 });
                while pace.wait(now).is_none() {
                    pace.pay(now.mono, 1 << 16, 0);
                    bytes += 1 << 16;
                }
            }
            sent.push(bytes);
        }
        assert!(sent[38] < sent[0] / 2, "{sent:?}");
    }

    #[test]
    fn the_rate_settles_where_clients_begin_to_notice() {
        let mut pace = Pace::new(0);
        let mut rates = Vec::new();
        for _ in 0..60 {
            // Latency rises above 3 MiB per second.
            let beside_us = if pace.bytes_per_second > 3 << 20 { 2000 } else { 900 };
            run(&mut pace, 1, 0, Some((900, beside_us)));
            rates.push(pace.bytes_per_second as f64 / f64::from(3 << 20));
        }
        assert!(rates[20..].iter().all(|rate| (0.7..1.3).contains(rate)), "{rates:?}");
    }

    #[test]
    fn gets_and_puts_that_differ_are_no_difference_in_time() {
        let mut pace = Pace::new(0);
        let first = pace.bytes_per_second;
        for ms in 1000..31_000 {
            let now = Now { mono: Instant(ms * 1000), wall: WallMs(ms) };
            // Half of the requests are puts, by chance slightly more while chunks are sent.
            let is_put = ms * 7919 % 100 < if ms % 1000 < TRANSFER_REST_MS { 47 } else { 53 };
            pace.answered(now, if is_put { 5000 } else { 300 });
            while pace.wait(now).is_none() {
                pace.pay(now.mono, 1 << 16, 0);
            }
        }
        assert!(pace.bytes_per_second > 8 * first, "{}", pace.bytes_per_second);
    }

    #[test]
    fn requests_that_take_long_anyway_slow_nothing_down() {
        let mut pace = Pace::new(0);
        let first = run(&mut pace, 1, 0, Some((30_000, 31_000)));
        assert!(run(&mut pace, 20, 0, Some((30_000, 31_000))) > 4 * first);
    }

    #[test]
    fn what_was_allowed_is_sent_rests_or_not() {
        for took_us in [None, Some((900, 950))] {
            let mut pace = Pace::new(0);
            let allowed = 3 << 20;
            let sent = run(&mut pace, 10, allowed, took_us) as f64 / allowed as f64;
            assert!((0.95..1.05).contains(&sent), "{sent} of it");
        }
    }
}
