//! How fast copies of sectors are sent: so that clients hardly notice, and never faster than allowed.
//!
//! ```text
//! a second by the wall clock:  | rest: nothing is sent | chunks, one after the other at an even rate |
//!                                   requests that begin  versus  requests that begin
//!                                         here                         here
//! ```
//! How long requests take says nothing by itself: their number, the disk and the machine's other work
//! change it as well, from one minute to the next. So it is measured with and without, many times in
//! turn. If requests take longer while chunks are sent, fewer are, else more (as LEDBAT, RFC 6817, gives
//! way to others by their delay), in steps that become smaller each time the answer changes (a staircase,
//! as in measuring a sense's threshold): the rate settles at what clients hardly notice, and how long a
//! move will take can be said. All nodes rest at the same time, for each other's chunks count too. Clocks
//! that differ blur the measure and do no harm: a rate has a floor, for a sector that never arrives is of
//! no use to clients either.
//!
//! Pure, and no messages.

use crate::limits::{TRANSFER_BYTES_PER_SECOND, TRANSFER_REST_MS};
use crate::types::{Instant, Now};

/// Of a rest, what chunks still on their way take: requests that begin then are not counted.
const DRAIN_MS: u64 = 50;
/// Requests that must have begun in rests before they are taken for a measure.
const MEASURED_MIN: u64 = 10;
/// The same for the slowest of them.
const LATE_MEASURED_MIN: u64 = 40;
/// A difference that is none, in microseconds: what a loop's turn may take anyway.
const UNNOTICED_US: u64 = 100;
/// Seconds of sending at one rate before it is judged: one hiccup of the machine is then no verdict.
const JUDGED_SECONDS: u32 = 2;
/// How much the rate changes at a time, in percent: least and most.
const STEP_PERCENT: (u64, u64) = (10, 50);
/// By how much it grows at most: clients notice too much only after it was sent.
const RISE_PERCENT_MAX: u64 = 25;
/// Up to two minutes: longer than any request.
const BUCKETS: usize = 192;
/// What a request counts for, so that it can be forgotten bit by bit.
const ONE: u32 = 256;
/// Least time from one rest to the next: clocks are adjusted.
const REST_EVERY_MS_MIN: u64 = 500;
/// How far behind its rate a node may be and yet make up for it, in microseconds: timers are late by a
/// millisecond or two; with a rate that an operator gave, rests are made up for as well.
const CREDIT_US: (u64, u64) = (10_000, 2 * TRANSFER_REST_MS * 1000);

/// See the module.
#[derive(Debug)]
pub struct Pace {
    /// What clients leave room for.
    bytes_per_second: u64,
    /// When all that was sent is paid for, by that rate and by the one that was allowed.
    paid_at: (Instant, Instant),
    /// When the last rest is over, or was.
    rested_at: Instant,
    /// The wall clock's second that is being measured, and what was sent in it.
    second: u64,
    sent: u64,
    /// Requests of the last rests, whatever the rate was then; and those beside chunks sent at this rate,
    /// in so many seconds.
    resting: Took,
    sending: Took,
    seconds: u32,
    /// By how much the rate last changed, whether because clients had noticed, and how often in a row.
    step_percent: u64,
    was_noticed: bool,
    steps: u32,
    /// Whether there have been requests lately.
    has_clients: bool,
}

/// How long requests took, lately: how many of them took about so long.
///
/// Of this the geometric mean counts, and what all but one in twenty stay below. On a busy machine a process
/// stands still now and then whatever it does, for many times what a request takes; a plain mean would tell of
/// little else. And where half of the requests wait for a disk and half do not, the median is one or the other
/// by chance.
#[derive(Clone, Copy, Debug)]
struct Took([u32; BUCKETS]);

impl Took {
    fn add(&mut self, us: u64) {
        if let Some(count) = self.0.get_mut(bucket_of(us)) {
            *count = count.saturating_add(ONE);
        }
    }

    /// An eighth of it is forgotten.
    fn fade(&mut self) {
        self.0.iter_mut().for_each(|count| *count -= count.div_ceil(8));
    }

    fn requests(&self) -> u64 {
        self.0.iter().copied().map(u64::from).sum::<u64>() / u64::from(ONE)
    }

    /// The geometric mean: buckets are logarithms.
    fn typical_us(&self) -> u64 {
        let (mut sum, mut all) = (0, 0);
        for (bucket, &count) in (0..).zip(&self.0) {
            (sum, all) = (sum + bucket * u64::from(count), all + u64::from(count));
        }
        us_of(((sum + all / 2) / all.max(1)) as usize)
    }

    /// What so many of a hundred requests stay below.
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

/// Times in eighths of a doubling, from 8 microseconds on.
fn bucket_of(us: u64) -> usize {
    let us = us.max(8);
    let doublings = us.ilog2() - 3;
    (doublings * 8) as usize + ((us >> doublings) & 7) as usize
}

/// The least time of a bucket.
fn us_of(bucket: usize) -> u64 {
    (8 + (bucket % 8) as u64) << (bucket / 8)
}

impl Pace {
    /// Who allows so many bytes a second knows the machine, and the rate begins with that, in bounds; 0: any
    /// number.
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

    /// A client's request was answered after so long.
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
        // Without clients there is nobody to rest for; and a clock that stands still or is set back must not
        // make it one long rest.
        let is_due = now.mono >= self.rested_at.after_ms(REST_EVERY_MS_MIN);
        if rest_ms > 0 && is_due && self.has_clients {
            self.rested_at = now.mono.after_ms(rest_ms);
        }
        let at = self.rested_at.max(self.paid_at.0).max(self.paid_at.1);
        (at > now.mono).then_some(at)
    }

    /// So many bytes are sent, of those that were allowed in a second; 0: any number.
    pub fn pay(&mut self, now: Instant, bytes: u64, allowed_per_second: u64) {
        self.sent += bytes;
        let pay = |paid_at: Instant, credit_us: u64, bytes_per_second: u64| {
            let from = paid_at.max(Instant(now.0.saturating_sub(credit_us)));
            (bytes * 1_000_000).checked_div(bytes_per_second).map_or(paid_at, |us| from.after_us(us))
        };
        self.paid_at.0 = pay(self.paid_at.0, CREDIT_US.0, self.bytes_per_second);
        self.paid_at.1 = pay(self.paid_at.1, CREDIT_US.1, allowed_per_second);
    }

    /// A second is over. Two of them show whether clients notice.
    fn judge(&mut self) {
        self.has_clients = self.sending.requests() + self.resting.requests() > 0;
        // What is not used needs not grow.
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

    /// Changes the rate: by less if it was changed the other way before, by more if that does not help.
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

    /// Whether requests take longer beside chunks: all in all, or one in twenty.
    fn is_noticed(&self) -> bool {
        let (alone, beside) = (self.resting.typical_us(), self.sending.typical_us());
        let (late, late_beside) = (self.resting.percentile_us(95), self.sending.percentile_us(95));
        let is_slower = beside > alone + alone / 4 + UNNOTICED_US;
        // Few measures lie so far out: only half as long again is a difference.
        let is_later =
            self.resting.requests() >= LATE_MEASURED_MIN && late_beside > late + late / 2 + UNNOTICED_US;
        self.resting.requests() >= MEASURED_MIN && (is_slower || is_later)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::WallMs;

    /// Sends as much as may be for so many seconds, while requests take so long with and without; gives
    /// back what was sent in the last second.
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
            // More than 3 MiB a second are noticed.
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
            // Half of them, by chance a few more beside chunks.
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
