//! The monotonic clock, the wall clock, and CPU time.

use crate::platform::Platform;
use gtstore_protocol::types::{Instant, Now, WallMs};
use rustix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

/// How long a reading of the thread's CPU time is cached, in microseconds.
const CPU_READING_US: u64 = 250;

/// Reads both clocks. Monotonic time is clamped so that it never runs backwards, because timeouts depend on it.
#[derive(Debug)]
pub struct Clock {
    latest: Instant,
}

/// Monotonic time since the first call, shared by all clocks of this process.
///
/// Where the OS supports it, this includes time spent suspended, so requests that waited through a suspend expire.
pub fn mono() -> Instant {
    static START: LazyLock<Duration> = LazyLock::new(since_boot);
    Instant(0).after(since_boot().saturating_sub(*START))
}

fn since_boot() -> Duration {
    read(Platform::current().monotonic_clock())
}

/// The CPU time that all threads of this process have used, in microseconds.
#[must_use]
pub fn process_cpu_us() -> u64 {
    u64::try_from(read(ClockId::ProcessCPUTime).as_micros()).unwrap_or(u64::MAX)
}

/// The CPU time that this thread has used. The result may be up to a quarter of a millisecond old.
///
/// It is cached because reading the CPU time takes a system call, whereas reading the monotonic clock does not.
pub fn thread_cpu() -> Instant {
    thread_local! {
        static USED: Cell<Instant> = const { Cell::new(Instant(0)) };
        static STALE_AT: Cell<Instant> = const { Cell::new(Instant(0)) };
    }
    let now = mono();
    if now >= STALE_AT.get() {
        USED.set(Instant(0).after(read(ClockId::ThreadCPUTime)));
        STALE_AT.set(now.after_us(CPU_READING_US));
    }
    USED.get()
}

fn read(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0))
}

impl Clock {
    /// A clock of this process.
    #[must_use]
    pub fn start() -> Self {
        Self { latest: mono() }
    }

    /// Reads the monotonic clock and the wall clock.
    pub fn now(&mut self) -> Now {
        self.latest = self.latest.max(mono());
        Now { mono: self.latest, wall: wall() }
    }
}

/// Wall time; a clock set before 1970 reads as 1970.
pub fn wall() -> WallMs {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    WallMs(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_passes_only_while_the_thread_works() {
        let start = thread_cpu();
        std::thread::sleep(Duration::from_millis(100));
        assert!(thread_cpu() < start.after_ms(50));
        let until = mono().after_ms(60_000);
        while thread_cpu() < start.after_ms(50) {
            assert!(mono() < until);
        }
    }

    #[test]
    fn monotonic_time_never_runs_backwards() {
        let mut clock = Clock::start();
        let first = clock.now().mono;
        clock.latest = first.after_ms(60_000);
        assert_eq!(clock.now().mono, first.after_ms(60_000));
    }
}
