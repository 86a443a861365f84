//! The caps of a bundle, which carries the puts of many keys in one request, each with its reason.

use super::BATCH_REQUESTS_MAX;

/// Most puts in a bundle. That many writes fill one batch to the other owners.
pub const BUNDLE_PUTS_MAX: usize = BATCH_REQUESTS_MAX;
/// A bundle is closed once it has this many bytes of keys and values, because a node starts on it only when all of it
/// has arrived.
pub const BUNDLE_BYTES: usize = 32 << 10;
/// Largest value in a bundle, in bytes. A larger value costs much more than a request of its own does.
pub const BUNDLED_VALUE_BYTES_MAX: usize = 4 << 10;
