//! The monotonic clock and the wall clock.

use gtstore_protocol::types::{Instant, Now, WallMs};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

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

#[cfg(any(target_os = "linux", target_os = "android"))]
fn since_boot() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0))
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn since_boot() -> Duration {
    static START: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
    START.elapsed()
}

impl Clock {
    /// A clock of this process.
    #[must_use]
    pub fn start() -> Self {
        Self { latest: mono() }
    }

    /// Both clocks, read once.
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
    fn monotonic_time_never_runs_backwards() {
        let mut clock = Clock::start();
        let first = clock.now().mono;
        clock.latest = first.after_ms(60_000);
        assert_eq!(clock.now().mono, first.after_ms(60_000));
    }
}
