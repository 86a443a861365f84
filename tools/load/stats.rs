//! Statistics of a load: operation counts, latencies and errors.

use crate::workload::OpKind;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::client::Rejection;
use hdrhistogram::Histogram;

/// The histograms' upper bound in microseconds, above the longest timeout.
const TOOK_US_MAX: u64 = 120_000_000;
const DIGITS: u8 = 3;
const KINDS: usize = OpKind::ALL.len();

/// Why an operation failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trouble {
    /// Too few owners could be reached: nothing was written.
    NoQuorum,
    /// A write that may or may not have been applied: too few confirmed it in time, or its
    /// connection was closed before its answer came.
    Unknown,
    /// No reply in time. A write's outcome is unknown.
    Timeout,
    /// The node had too much work in flight.
    Overloaded,
    /// Not sent, because every connection was busy for half of the operation's timeout.
    NotSent,
    /// A read whose connection was closed before its answer came. It says nothing about the data.
    NoAnswer,
    /// The cluster has too few members.
    NotServing,
    /// The node asked directly does not own the key.
    NotOwner,
    /// The node is stopping.
    Stopping,
    /// Too few owners could be reached, and their fallbacks have no room for more hints.
    HintsFull,
    /// No owner has room on its disk, or the keyspace is at its bound.
    DiskFull,
    /// Too few copies are readable.
    Unreadable,
    /// The key has the maximum number of siblings, or a prepared transaction holds it.
    Conflict,
    /// The request is invalid: it exceeds a limit, or has a bad quorum or keyspace.
    Rejected,
    /// The node wants a login or TLS, or the user lacks a right: nothing was done.
    Refused,
    /// An incorrect reply: a value that was never written, or a reply of the wrong kind.
    Wrong,
    /// Verification found a key missing, or holding a value that an acknowledged write had replaced.
    Lost,
}

impl Trouble {
    /// All errors with their names, in reporting order.
    pub const ALL: [(Trouble, &'static str); 17] = [
        (Trouble::Wrong, "wrong"),
        (Trouble::Lost, "lost"),
        (Trouble::Unknown, "unknown"),
        (Trouble::Timeout, "timeout"),
        (Trouble::NoAnswer, "no_answer"),
        (Trouble::NoQuorum, "no_quorum"),
        (Trouble::Overloaded, "overloaded"),
        (Trouble::NotSent, "not_sent"),
        (Trouble::NotServing, "not_serving"),
        (Trouble::NotOwner, "not_owner"),
        (Trouble::Stopping, "stopping"),
        (Trouble::HintsFull, "hints_full"),
        (Trouble::DiskFull, "disk_full"),
        (Trouble::Unreadable, "unreadable"),
        (Trouble::Conflict, "conflict"),
        (Trouble::Rejected, "rejected"),
        (Trouble::Refused, "refused"),
    ];

    /// Whether this error means lost or corrupt data.
    pub fn is_loss(self) -> bool {
        matches!(self, Trouble::Wrong | Trouble::Lost)
    }

    /// Classifies a refusal of an operation of this kind.
    pub fn of(kind: OpKind, reason: Rejection) -> Self {
        match (reason, kind) {
            (Rejection::NoQuorum | Rejection::MajorityLost, _) => Trouble::NoQuorum,
            (Rejection::Unconfirmed, kind) if kind.writes() => Trouble::Unknown,
            (Rejection::Unconfirmed | Rejection::Expired, _) => Trouble::Timeout,
            (Rejection::Overloaded | Rejection::Contended | Rejection::Sealed | Rejection::OverLimit, _) => {
                Trouble::Overloaded
            }
            (Rejection::NotServing { .. }, _) => Trouble::NotServing,
            (Rejection::NotOwner(_), _) => Trouble::NotOwner,
            (Rejection::Stopping, _) => Trouble::Stopping,
            (Rejection::HintsFull, _) => Trouble::HintsFull,
            (Rejection::DiskFull { .. } | Rejection::OutOfMemory | Rejection::KeyspaceFull, _) => {
                Trouble::DiskFull
            }
            (Rejection::Unreadable { .. }, _) => Trouble::Unreadable,
            (Rejection::TooManySiblings { .. } | Rejection::Changed | Rejection::Held, _) => {
                Trouble::Conflict
            }
            (
                Rejection::EmptyKey
                | Rejection::ForeignContext
                | Rejection::HistoryFull { .. }
                | Rejection::KeyTooLong { .. }
                | Rejection::ValueTooLarge { .. }
                | Rejection::UnknownKeyspace
                | Rejection::BadQuorum { .. }
                | Rejection::WrongClock
                | Rejection::NotStrong
                | Rejection::BadCommand
                | Rejection::TransactionTooLarge
                | Rejection::ReservedKey
                | Rejection::ReadOnly
                | Rejection::WrongKind
                | Rejection::NotOnDataPath,
                _,
            ) => Trouble::Rejected,
        }
    }
}

/// The outcome of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Done {
    Right,
    /// A successful read that found nothing.
    Missing,
    Failed(Trouble),
}

/// The occurrences of one kind of error.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Count {
    /// Failed operations, indexed like [`OpKind::ALL`].
    pub ops: [u64; KINDS],
    /// The first occurrence, in microseconds since the load started.
    pub first_us: u64,
    /// The last occurrence, in microseconds since the load started.
    pub last_us: u64,
}

impl Count {
    /// Operations of all kinds.
    pub fn all(&self) -> u64 {
        self.ops.iter().sum()
    }
}

/// The interval between two progress lines.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Second {
    /// The interval's end, in seconds since the load started.
    pub at: f64,
    /// Successful operations per second.
    pub ops_per_second: f64,
    /// Median latency, in microseconds.
    pub p50_us: u64,
    /// 99th percentile of latency, in microseconds.
    pub p99_us: u64,
    /// Errors since the beginning.
    pub errors: u64,
}

/// How long the operations of one kind took, in microseconds.
#[derive(Debug)]
pub struct Times {
    /// Measured from the scheduled start, which in a closed loop is the send time.
    pub response: Histogram<u64>,
    /// Measured from the send time. Empty in a closed loop.
    pub service: Histogram<u64>,
}

/// Statistics of one kind of operation.
#[derive(Clone, Copy, Debug)]
pub struct Kind<'a> {
    pub name: &'static str,
    /// Latency of successful operations.
    pub times: &'a Times,
    /// Number of failed operations.
    pub errors: u64,
}

impl Kind<'_> {
    /// Whether any operation of this kind ran.
    pub fn is_met(&self) -> bool {
        self.errors > 0 || !self.times.response.is_empty()
    }
}

/// Statistics of one stretch of the load.
#[derive(Debug)]
pub struct Stats {
    /// The target operations per second of an open loop.
    pub rate: Option<u64>,
    began: Instant,
    /// The end of the duration or the last success, whichever is later.
    ended: Instant,
    /// The latencies of each kind of operation, indexed like [`OpKind::ALL`].
    times: Vec<Times>,
    /// Latency of all kinds of operation. Samples since the last progress line are still in `lately`.
    pub all: Histogram<u64>,
    lately: Histogram<u64>,
    /// When the last progress line was printed.
    told: Instant,
    /// The per-second timeline.
    pub seconds: Vec<Second>,
    /// Successful reads that found nothing.
    pub missing: u64,
    /// Requests that were retried because their connection was lost.
    pub asked_again: u64,
    /// Operations that were due but had not started when the duration ended.
    pub not_begun: u64,
    /// CPU time that this process took, in microseconds.
    pub cpu_us: u64,
    /// Total elapsed time, in microseconds.
    took_us: u64,
    /// The counts of each kind of error, indexed by [`Trouble`].
    troubles: [Count; Trouble::ALL.len()],
}

impl Stats {
    /// Empty statistics that start at `now`.
    ///
    /// # Errors
    /// A histogram of these bounds cannot be made.
    pub fn new(now: Instant, rate: Option<u64>) -> Result<Self, String> {
        let times = || Ok(Times { response: histogram()?, service: histogram()? });
        Ok(Self {
            rate,
            began: now,
            ended: now,
            times: OpKind::ALL.iter().map(|_| times()).collect::<Result<_, String>>()?,
            all: histogram()?,
            lately: histogram()?,
            told: now,
            seconds: Vec::new(),
            missing: 0,
            asked_again: 0,
            not_begun: 0,
            cpu_us: 0,
            took_us: 0,
            troubles: Default::default(),
        })
    }

    /// The load begins now.
    pub fn begin(&mut self, now: Instant) {
        (self.began, self.ended, self.told) = (now, now, now);
    }

    /// Marks the end of the requested duration. All of it counts toward throughput, even if replies stopped earlier.
    pub fn load_ended(&mut self, now: Instant) {
        self.ended = self.ended.max(now);
    }

    /// Records a finished operation that was scheduled at `due` and sent at `sent`.
    pub fn record(&mut self, now: Instant, kind: OpKind, (due, sent): (Instant, Instant), done: Done) {
        match done {
            Done::Right | Done::Missing => {
                let took_us = now.micros_since(due);
                self.ended = now;
                self.missing += u64::from(done == Done::Missing);
                self.lately.saturating_record(took_us);
                let times = &mut self.times[kind as usize];
                times.response.saturating_record(took_us);
                if self.rate.is_some() {
                    times.service.saturating_record(now.micros_since(sent));
                }
            }
            Done::Failed(trouble) => self.record_trouble(now, kind, trouble),
        }
    }

    fn record_trouble(&mut self, now: Instant, kind: OpKind, trouble: Trouble) {
        let at_us = self.elapsed_us(now);
        let count = &mut self.troubles[trouble as usize];
        if count.all() == 0 {
            count.first_us = at_us;
        }
        count.last_us = at_us;
        count.ops[kind as usize] += 1;
    }

    /// Closes the current interval and returns its statistics.
    pub fn end_second(&mut self, now: Instant) -> Second {
        let second = Second {
            at: self.elapsed_us(now) as f64 / 1e6,
            ops_per_second: self.lately.len() as f64 * 1e6 / now.micros_since(self.told).max(1) as f64,
            p50_us: self.lately.value_at_quantile(0.5),
            p99_us: self.lately.value_at_quantile(0.99),
            errors: self.errors(),
        };
        self.add_lately();
        self.told = now;
        self.seconds.push(second);
        second
    }

    /// Finishes the statistics and records the generator's CPU time. A final partial second is added to the timeline
    /// only if the timeline would otherwise be empty.
    pub fn end(&mut self, now: Instant, cpu_us: u64) {
        if self.seconds.is_empty() && self.right() > 0 {
            self.end_second(now);
        }
        self.add_lately();
        (self.cpu_us, self.took_us) = (cpu_us, self.elapsed_us(now));
    }

    fn add_lately(&mut self) {
        // Histograms of the same bounds can always be added.
        let _ = self.all.add(&self.lately);
        self.lately.reset();
    }

    /// The errors that occurred, by name.
    pub fn troubles(&self) -> impl Iterator<Item = (&'static str, Count)> + '_ {
        let named = Trouble::ALL.iter().map(|&(trouble, name)| (name, self.troubles[trouble as usize]));
        named.filter(|(_, count)| count.all() > 0)
    }

    /// Statistics of each kind of operation, in the order of [`OpKind::ALL`].
    pub fn kinds(&self) -> impl Iterator<Item = Kind<'_>> {
        let errors = |kind: OpKind| self.troubles.iter().map(|count| count.ops[kind as usize]).sum();
        let all = OpKind::ALL.iter().zip(&self.times);
        all.map(move |(&(kind, name), times)| Kind { name, times, errors: errors(kind) })
    }

    /// Number of failed operations.
    pub fn errors(&self) -> u64 {
        self.troubles.iter().map(Count::all).sum()
    }

    /// Number of failures that mean lost or corrupt data.
    pub fn losses(&self) -> u64 {
        Trouble::ALL
            .iter()
            .filter(|known| known.0.is_loss())
            .map(|known| self.troubles[known.0 as usize].all())
            .sum()
    }

    /// Number of successful operations.
    pub fn right(&self) -> u64 {
        self.times.iter().map(|times| times.response.len()).sum()
    }

    /// Microseconds from the beginning.
    pub fn elapsed_us(&self, now: Instant) -> u64 {
        now.micros_since(self.began)
    }

    /// Seconds from the start to the end of the duration or the last success.
    pub fn seconds(&self) -> f64 {
        self.elapsed_us(self.ended) as f64 / 1e6
    }

    /// Converts a count to a rate per second.
    pub fn per_second(&self, count: u64) -> f64 {
        if count == 0 { 0.0 } else { count as f64 / self.seconds().max(1e-6) }
    }

    /// CPU time that this process took for each operation, in microseconds, and the share of its time
    /// in which it was busy.
    pub fn own_cost(&self) -> (f64, f64) {
        let (cpu_us, ops) = (self.cpu_us as f64, self.right() + self.errors());
        (cpu_us / ops.max(1) as f64, (cpu_us / self.took_us.max(1) as f64).min(1.0))
    }
}

fn histogram() -> Result<Histogram<u64>, String> {
    Histogram::new_with_bounds(1, TOOK_US_MAX, DIGITS).map_err(|error| format!("histogram: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GET: OpKind = OpKind::Get;
    const PUT: OpKind = OpKind::Put;

    fn at(us: u64) -> (Instant, Instant) {
        (Instant(us), Instant(us))
    }

    #[test]
    fn errors_are_counted_by_kind_and_operation_with_first_and_last_time() {
        let mut stats = Stats::new(Instant(0), None).unwrap();
        stats.begin(Instant(1000));
        for (now, kind, trouble) in [
            (2000, GET, Trouble::NoAnswer),
            (3000, PUT, Trouble::Unknown),
            (4000, GET, Trouble::NoAnswer),
            (9000, PUT, Trouble::Unknown),
        ] {
            stats.record(Instant(now), kind, at(1500), Done::Failed(trouble));
        }
        let told: Vec<_> = stats.troubles().collect();
        assert_eq!(
            told,
            [
                ("unknown", Count { ops: [0, 2, 0, 0, 0], first_us: 2000, last_us: 8000 }),
                ("no_answer", Count { ops: [2, 0, 0, 0, 0], first_us: 1000, last_us: 3000 }),
            ]
        );
        assert_eq!((stats.errors(), stats.right(), stats.per_second(0)), (4, 0, 0.0));
        stats.end(Instant(11_000), 5000);
        assert_eq!(stats.own_cost(), (1250.0, 0.5), "a load without a right answer takes its time, too");
    }

    #[test]
    fn the_rate_counts_right_answers_up_to_the_last_of_them() {
        let mut stats = Stats::new(Instant(0), None).unwrap();
        stats.record(Instant(1_000_000), GET, at(999_000), Done::Missing);
        stats.record(Instant(2_000_000), PUT, at(1_000_000), Done::Right);
        stats.record(Instant(9_000_000), PUT, at(2_000_000), Done::Failed(Trouble::Timeout));
        assert_eq!((stats.right(), stats.missing, stats.errors()), (2, 1, 1));
        assert_eq!(stats.per_second(stats.right()), 1.0);
        let second = stats.end_second(Instant(4_000_000));
        assert_eq!((second.ops_per_second, second.p50_us, second.errors), (0.5, 1000, 1));
        assert_eq!(stats.end_second(Instant(5_000_000)).ops_per_second, 0.0);
    }

    #[test]
    fn with_a_rate_the_wait_before_the_sending_counts_as_response_and_not_as_service() {
        let mut stats = Stats::new(Instant(0), Some(100)).unwrap();
        stats.record(Instant(10_000), GET, (Instant(1000), Instant(8000)), Done::Right);
        stats.end(Instant(10_000), 0);
        let met: Vec<_> = stats.kinds().filter(Kind::is_met).collect();
        assert_eq!((met.len(), met[0].name, stats.all.len()), (1, "get", 1));
        assert_eq!((met[0].times.response.min(), met[0].times.service.min()), (9000, 2000));
    }

    #[test]
    fn every_trouble_has_a_place_and_a_name_of_its_own() {
        for (at, (trouble, name)) in Trouble::ALL.iter().enumerate() {
            let again = Trouble::ALL.iter().position(|other| other.0 == *trouble || other.1 == *name);
            assert_eq!(again, Some(at));
        }
    }

    #[test]
    fn every_kind_has_the_place_that_its_number_says() {
        assert!(OpKind::ALL.iter().enumerate().all(|(at, entry)| entry.0 as usize == at));
    }
}
