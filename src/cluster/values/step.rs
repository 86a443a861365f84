//! The limits of one atomic step: a command, a MULTI or a script (`docs/design/redis.md`, "Long steps").
//!
//! Every step first runs as a *short* one, which holds the event loop for a quarter of a second at most. If it needs
//! more, its leader runs it again as a *long* one, whose limits all follow from one number of bytes. Either kind
//! may take only the memory that its node has free.

use crate::limits::{
    LONG_STEP_BYTES_PER_KEY, LONG_STEPS_PER_BYTE, PAGES_READ_BYTES_MAX, PAGES_WRITTEN_BYTES_MAX,
    REDIS_STEPS_MAX,
};
use gtstore_protocol::limits::{
    BESIDE_VALUE_BYTES, CARRIED_BYTES_MAX, LARGE_COMMAND_BYTES_MAX, LARGE_VALUE_BYTES_HIGH,
    REDIS_TRANSACTION_KEYS_MAX,
};
use gtstore_protocol::ring::Level;

/// What one atomic step may read, change and answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StepLimits {
    /// The bytes that a long step may read, change or answer, from which its other limits are derived. It is 0 for a
    /// short step.
    long_bytes: usize,
    /// The largest B-tree page of a collection, in bytes. It also limits the size of one element.
    page_bytes_max: usize,
    /// Whether all servers know strings that are stored in pages.
    has_paged_strings: bool,
    /// Whether all servers count the search of a list as less work than reading it. An older leader may have to
    /// complete a transaction, and must not find it too much work.
    has_cheap_searches: bool,
    /// Whether strings may have pages of other sizes, for renewals and sketches, and receipts may refer to pages.
    has_fitted_pages: bool,
    /// Whether all servers can read a loan whose token has been given back.
    knows_tokens: bool,
    /// Whether all servers restore the payloads of Redis 8.10 and later, and allow white space before a score's bound.
    knows_recent_redis: bool,
    /// The most memory that the step takes, in bytes.
    memory_bytes: usize,
}

impl StepLimits {
    /// The limits of a short step at the newest level, with the longest values that a keyspace may allow.
    pub const SHORT: Self = Self {
        long_bytes: 0,
        page_bytes_max: LARGE_COMMAND_BYTES_MAX,
        has_paged_strings: true,
        has_cheap_searches: true,
        has_fitted_pages: true,
        knows_tokens: true,
        knows_recent_redis: true,
        memory_bytes: usize::MAX,
    };

    /// The limits of a short step in a cluster at this level. Older servers could not read a page of over 1 MiB.
    #[must_use]
    pub fn short(level: Level) -> Self {
        let (is_twelve, knows_tokens) = (level >= Level::TWELVE, level >= Level::THIRTEEN);
        let short = Self {
            has_cheap_searches: is_twelve,
            has_fitted_pages: is_twelve,
            knows_tokens,
            knows_recent_redis: level >= Level::THIRTEEN,
            ..Self::SHORT
        };
        if level >= Level::ELEVEN {
            Self { page_bytes_max: LARGE_VALUE_BYTES_HIGH + BESIDE_VALUE_BYTES, ..short }
        } else {
            Self { page_bytes_max: CARRIED_BYTES_MAX, has_paged_strings: false, ..short }
        }
    }

    /// The limits of a long step that may use `long_bytes` bytes. Returns `None` if those limits would be no higher
    /// than a short step's, or if the cluster is below feature level 11, whose older servers could not read so large a
    /// Paxos proposal.
    #[must_use]
    pub fn long(level: Level, long_bytes: usize) -> Option<Self> {
        (level >= Level::ELEVEN && long_bytes > PAGES_WRITTEN_BYTES_MAX)
            .then_some(Self { long_bytes, ..Self::short(level) })
    }

    /// These limits in a keyspace whose values may be this long.
    #[inline]
    #[must_use]
    pub fn for_values_of(self, bytes: usize) -> Self {
        if bytes > LARGE_VALUE_BYTES_HIGH {
            Self { page_bytes_max: bytes + BESIDE_VALUE_BYTES, ..self }
        } else {
            self
        }
    }

    /// Like [`bytes`](Self::bytes), for a limit that has room for one value of [`LARGE_VALUE_BYTES_HIGH`]. It grows
    /// with the keyspace's limit on values.
    #[inline]
    #[must_use]
    pub fn bytes_with_value(self, short: usize) -> usize {
        self.bytes(short + self.excess_bytes())
    }

    /// By how many bytes a value may be longer than [`LARGE_VALUE_BYTES_HIGH`].
    #[inline]
    pub(crate) fn excess_bytes(self) -> usize {
        self.page_bytes_max.saturating_sub(LARGE_VALUE_BYTES_HIGH + BESIDE_VALUE_BYTES)
    }

    /// These limits for a step that may take this much memory. Without a call, it may take any amount.
    #[inline]
    #[must_use]
    pub fn within(self, memory_bytes: usize) -> Self {
        Self { memory_bytes, ..self }
    }

    #[inline]
    #[must_use]
    pub fn memory_bytes(self) -> usize {
        self.memory_bytes
    }

    #[must_use]
    pub fn is_long(self) -> bool {
        self.long_bytes > 0
    }

    /// Adapts a limit in bytes to this step. `short` is the limit for a short step, and a long step raises it to
    /// `long_bytes` if that is larger.
    #[inline]
    #[must_use]
    pub fn bytes(self, short: usize) -> usize {
        short.max(self.long_bytes)
    }

    pub(crate) fn page_bytes_max(self) -> usize {
        self.page_bytes_max
    }

    pub(crate) fn has_paged_strings(self) -> bool {
        self.has_paged_strings
    }

    pub(crate) fn has_cheap_searches(self) -> bool {
        self.has_cheap_searches
    }

    pub(crate) fn has_fitted_pages(self) -> bool {
        self.has_fitted_pages
    }

    pub(crate) fn knows_recent_redis(self) -> bool {
        self.knows_recent_redis
    }

    pub(crate) fn knows_tokens(self) -> bool {
        self.knows_tokens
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

    /// The most bytes of memory that a script may use, where `short` is the limit for a short step. A long step raises
    /// it to twice `long_bytes`, because Lua needs room for its garbage too.
    pub(crate) fn script_bytes(self, short: usize) -> usize {
        short.max(2 * self.long_bytes)
    }
}

impl Default for StepLimits {
    fn default() -> Self {
        Self::SHORT
    }
}
