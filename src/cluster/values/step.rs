//! The limits of one atomic step: a command, a MULTI or a script (`docs/design/long-steps.md`).
//!
//! Every step first runs as a *short* one, which holds the event loop for a quarter of a second at most. If it needs
//! more, its leader runs it again as a *long* one, whose limits all follow from one number of bytes.

use crate::limits::{
    LONG_STEP_BYTES_PER_KEY, LONG_STEPS_PER_BYTE, PAGES_READ_BYTES_MAX, PAGES_WRITTEN_BYTES_MAX,
    REDIS_STEPS_MAX,
};
use gtstore_protocol::limits::{CARRIED_BYTES_MAX, LARGE_COMMAND_BYTES_MAX, REDIS_TRANSACTION_KEYS_MAX};
use gtstore_protocol::ring::Level;

/// What one atomic step may read, change and answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StepLimits {
    /// The size of a long step; 0 for a short one.
    long_bytes: usize,
    /// The largest page, which bounds one element of a collection.
    page_bytes_max: usize,
}

impl StepLimits {
    /// The limits of a short step at the newest level.
    pub const SHORT: Self = Self { long_bytes: 0, page_bytes_max: LARGE_COMMAND_BYTES_MAX };

    /// The limits of a short step in a cluster at this level. Older servers could not read a page of over 1 MiB.
    #[must_use]
    pub fn short(level: Level) -> Self {
        if level >= Level::ELEVEN {
            Self::SHORT
        } else {
            Self { page_bytes_max: CARRIED_BYTES_MAX, ..Self::SHORT }
        }
    }

    /// The limits of a long step of this size; `None` if they would allow no more than those of a short one, or if the
    /// cluster has servers that could not read its frame.
    #[must_use]
    pub fn long(level: Level, long_bytes: usize) -> Option<Self> {
        (level >= Level::ELEVEN && long_bytes > PAGES_WRITTEN_BYTES_MAX)
            .then_some(Self { long_bytes, ..Self::SHORT })
    }

    #[must_use]
    pub fn is_long(self) -> bool {
        self.long_bytes > 0
    }

    /// The limit on some bytes for which a short step has the limit `short`.
    #[inline]
    #[must_use]
    pub fn bytes(self, short: usize) -> usize {
        short.max(self.long_bytes)
    }

    pub(crate) fn page_bytes_max(self) -> usize {
        self.page_bytes_max
    }

    /// The most bytes of distinct pages that the step reads.
    pub(crate) fn read_bytes(self) -> usize {
        self.bytes(PAGES_READ_BYTES_MAX)
    }

    /// The most keys that the step uses.
    pub(crate) fn keys(self) -> usize {
        REDIS_TRANSACTION_KEYS_MAX.max(self.long_bytes / LONG_STEP_BYTES_PER_KEY)
    }

    /// The most work of the step, in steps of about a nanosecond.
    pub(crate) fn work(self) -> usize {
        REDIS_STEPS_MAX.max(self.long_bytes.saturating_mul(LONG_STEPS_PER_BYTE))
    }

    /// The most memory of a script for which a short step has the limit `short`. Lua needs room for its garbage too.
    pub(crate) fn script_bytes(self, short: usize) -> usize {
        short.max(2 * self.long_bytes)
    }
}

impl Default for StepLimits {
    fn default() -> Self {
        Self::SHORT
    }
}
