//! The hybrid logical clock that stamps writes (Kulkarni et al., "Logical Physical Clocks", 2014).
//!
//! A stamp breaks ties between concurrent writes and decides nothing else. Stored stamps are
//! never changed; only a process's *own* clock is clamped, so that one machine with a wrong
//! clock cannot drag the others into the future.

use crate::limits::CLOCK_DRAG_MS_MAX;
use crate::types::{Stamp, WallMs};

/// A process's source of stamps. Each stamp is above the previous one and above those observed.
#[derive(Clone, Copy, Debug, Default)]
pub struct HybridClock {
    last: Stamp,
}

impl HybridClock {
    /// Observes a stamp from another process. The clock follows it to at most [`CLOCK_DRAG_MS_MAX`] ahead of wall
    /// time.
    #[inline]
    pub fn observe(&mut self, seen: Stamp, wall: WallMs) {
        let ceiling = Stamp::at(WallMs(wall.0.saturating_add(CLOCK_DRAG_MS_MAX)));
        self.last = self.last.max(seen.min(ceiling));
    }

    /// A new stamp, above every earlier one of this clock and above `floor`.
    ///
    /// The new stamp exceeds `floor`, the highest stamp of the versions that the write replaces, however far in the
    /// future that is: the write must win over them. The clock itself still follows `floor` to at most
    /// `CLOCK_DRAG_MS_MAX` ahead of wall time.
    #[inline]
    pub fn stamp(&mut self, wall: WallMs, floor: Stamp) -> Stamp {
        self.observe(floor, wall);
        self.last = self.last.next().max(Stamp::at(wall));
        self.last.max(floor.next())
    }

    /// The latest stamp issued or observed.
    #[inline]
    #[must_use]
    pub fn latest(&self) -> Stamp {
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_rise_even_when_the_wall_stands_still_or_steps_back() {
        let mut clock = HybridClock::default();
        let first = clock.stamp(WallMs(1000), Stamp::default());
        let second = clock.stamp(WallMs(1000), Stamp::default());
        let third = clock.stamp(WallMs(10), Stamp::default());
        assert!(first < second && second < third);
    }

    #[test]
    fn a_stamp_from_the_far_future_is_beaten_but_not_followed() {
        let mut clock = HybridClock::default();
        let future = Stamp::at(WallMs(10_000_000));
        assert!(clock.stamp(WallMs(1000), future) > future);
        let next = clock.stamp(WallMs(1001), Stamp::default());
        assert!(next.wall().0 <= 1001 + CLOCK_DRAG_MS_MAX);
    }
}
