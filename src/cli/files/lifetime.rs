//! When a value expires, and the fields and units in which files say so.

use gtstore_protocol::text::EXPIRY;
use gtstore_protocol::types::WallMs;
use std::ops::Range;

/// Timestamps that are assumed to be in seconds. As milliseconds they lie between 1970 and 1973, as seconds after 2001.
const LIKELY_SECONDS: Range<u64> = 1_000_000_000..100_000_000_000;
/// Timestamps that are assumed to be in milliseconds. As seconds they lie after the year 33000, as milliseconds between
/// 2001 and 2286.
const LIKELY_MS: Range<u64> = 1_000_000_000_000..10_000_000_000_000;

/// The fields and columns that give a TTL or an expiry time. The first of them that a record has is used.
pub(super) const LIFETIME_FIELDS: [(&str, Unit); 5] = [
    (EXPIRY, Unit::UnixMs),
    ("expireat", Unit::UnixSeconds),
    ("ttl_ms", Unit::Ms),
    ("pttl", Unit::Ms),
    ("ttl", Unit::Seconds),
];

/// When a value expires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Lifetime {
    Until(WallMs),
    /// A TTL in milliseconds, counted from when the value is written.
    For(u64),
}

/// The unit in which a file gives a TTL or an expiry time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Unit {
    UnixMs,
    UnixSeconds,
    Ms,
    Seconds,
}

impl Lifetime {
    /// Parses the number in a field. An empty field, or a TTL that is not positive, means that the value never expires.
    pub(super) fn parse((name, unit): (&str, Unit), text: &[u8]) -> Result<Option<Self>, String> {
        let text = String::from_utf8_lossy(text.trim_ascii());
        if text.is_empty() {
            return Ok(None);
        }
        let wrong = |what: &str| format!("\"{name}\" is not {what}");
        // The cast saturates, and turns a negative number into 0. A positive TTL must not round to 0, which means
        // "never expires".
        let scaled = |ms: f64| {
            let number = text.parse::<f64>().ok().filter(|number| number.is_finite())?;
            Some(((number * ms).round() as u64).max(u64::from(number > 0.0)))
        };
        // Tools such as pandas add a point to the numbers of a column that has empty cells. An exponent is not read,
        // because a spreadsheet that writes one has dropped digits.
        let (digits, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let whole = digits.parse::<u64>().ok().filter(|_| fraction.bytes().all(|byte| byte.is_ascii_digit()));
        let (ms, what, lifetime): (_, _, fn(u64) -> Self) = match unit {
            Unit::UnixMs => {
                return match whole {
                    Some(ms) if LIKELY_SECONDS.contains(&ms) => Err(wrong(
                        "in milliseconds, but seems to be in seconds: multiply it by 1000, or call it \"expireat\"",
                    )),
                    Some(ms) => Ok(Some(Lifetime::Until(WallMs(ms)))),
                    None => Err(wrong("a time in milliseconds since 1970")),
                };
            }
            Unit::UnixSeconds if whole.is_some_and(|time| LIKELY_MS.contains(&time)) => {
                return Err(wrong("in seconds, but seems to be in milliseconds: divide it by 1000"));
            }
            Unit::UnixSeconds => {
                (scaled(1000.0), "a time in seconds since 1970", |ms| Lifetime::Until(WallMs(ms)))
            }
            Unit::Ms => (scaled(1.0), "a number of milliseconds", Lifetime::For),
            Unit::Seconds => (scaled(1000.0), "a number of seconds", Lifetime::For),
        };
        ms.map(|ms| (ms > 0).then(|| lifetime(ms))).ok_or_else(|| wrong(what))
    }

    /// Milliseconds until the value expires; 0 if it has expired.
    pub(super) fn left_ms(self, now: WallMs) -> u64 {
        match self {
            Lifetime::Until(at) => at.0.saturating_sub(now.0),
            Lifetime::For(ms) => ms,
        }
    }
}
