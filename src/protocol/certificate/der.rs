//! Parses the DER (X.690) values that occur in certificates, as slices of the input. No input causes a panic or
//! recursion.
//!
//! `yasna` is not used for reading, because it panics on a length near 2^64 and on a time zone in the year 9999.

#![warn(clippy::indexing_slicing)]

use crate::types::WallMs;
use time::Date;

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const OCTETS: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
/// A tag byte with all these bits set continues in further bytes. Certificates have no such tags.
const LONG_TAG: u8 = 0x1f;

#[derive(Clone, Copy)]
pub(super) struct Value<'a> {
    pub(super) tag: u8,
    pub(super) content: &'a [u8],
    /// The whole encoded value, including its tag and length.
    pub(super) whole: &'a [u8],
}

impl<'a> Value<'a> {
    /// Parses `der`. Returns `None` unless it is exactly one value.
    pub(super) fn read(mut der: &'a [u8]) -> Option<Self> {
        Self::take(&mut der).filter(|_| der.is_empty())
    }

    /// The value's content, if it has this tag.
    pub(super) fn of(self, tag: u8) -> Option<&'a [u8]> {
        (self.tag == tag).then_some(self.content)
    }

    /// The values nested in this one, if it has this tag.
    pub(super) fn items(self, tag: u8) -> Option<Vec<Self>> {
        let mut rest = self.of(tag)?;
        std::iter::from_fn(|| (!rest.is_empty()).then(|| Self::take(&mut rest))).collect()
    }

    /// Parses the value as a UTC time, to the second (RFC 5280, section 4.1.2.5). A time before 1970 becomes 0.
    pub(super) fn time(self) -> Option<WallMs> {
        let digits = self.content.strip_suffix(b"Z")?.split(|&byte| byte == b'.').next()?;
        let numbers = digits.chunks(2).map(|pair| match *pair {
            [tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => Some(10 * (tens - b'0') + (ones - b'0')),
            _ => None,
        });
        let numbers: Vec<u8> = numbers.collect::<Option<_>>()?;
        let (century, &[year, month, day, hour, minute, second]) = numbers.split_last_chunk()?;
        let century = match (self.tag, century) {
            (UTC_TIME, []) => 19 + i32::from(year < 50),
            (GENERALIZED_TIME, &[century]) => century.into(),
            _ => return None,
        };
        let date =
            Date::from_calendar_date(100 * century + i32::from(year), month.try_into().ok()?, day).ok()?;
        let seconds = date.with_hms(hour, minute, second).ok()?.assume_utc().unix_timestamp();
        Some(WallMs(u64::try_from(seconds).unwrap_or(0) * 1000))
    }

    /// Splits the first value off `der`. Lengths of up to three bytes are enough, since TLS allows no longer
    /// certificate.
    fn take(der: &mut &'a [u8]) -> Option<Self> {
        let (tag, header_bytes, length) = match **der {
            [tag, ..] if tag & LONG_TAG == LONG_TAG => return None,
            [tag, low @ ..=0x7f, ..] => (tag, 2, [0, 0, 0, low]),
            [tag, 0x81, low, ..] => (tag, 3, [0, 0, 0, low]),
            [tag, 0x82, middle, low, ..] => (tag, 4, [0, 0, middle, low]),
            [tag, 0x83, high, middle, low, ..] => (tag, 5, [0, high, middle, low]),
            _ => return None,
        };
        let whole = der.split_off(..header_bytes + u32::from_be_bytes(length) as usize)?;
        Some(Self { tag, content: whole.get(header_bytes..)?, whole })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificate::{Certificate, MEMBER_NAME};

    fn value(tag: u8, content: &[&[u8]]) -> Vec<u8> {
        [vec![tag, content.concat().len() as u8], content.concat()].concat()
    }

    /// Builds a minimal certificate with this serial number and time, and returns its parsed expiry in Unix seconds.
    fn end(serial: &[u8], tag: u8, time: &str) -> Option<u64> {
        let (empty, time) = (&value(SEQUENCE, &[]), &value(tag, &[time.as_bytes()]));
        let signed = value(SEQUENCE, &[serial, empty, empty, &value(SEQUENCE, &[time, time]), empty, empty]);
        Some(Certificate::read(&value(SEQUENCE, &[&signed, empty, empty]), MEMBER_NAME).ok()?.ends.0 / 1000)
    }

    #[test]
    fn a_length_beyond_the_input_is_refused() {
        for width in 0..=9 {
            for last in 0x80..=0xff {
                let serial = [vec![2, 0x81 + width], vec![0xff; width.into()], vec![last]].concat();
                assert_eq!(end(&serial, UTC_TIME, "200101000000Z"), None);
            }
        }
    }

    #[test]
    fn only_times_in_utc_are_read() {
        let cases = [
            (UTC_TIME, "491231235959Z", Some(2_524_607_999)),
            (UTC_TIME, "500101000000Z", Some(0)),
            (GENERALIZED_TIME, "20500101000000.5Z", Some(2_524_608_000)),
            (GENERALIZED_TIME, "99991231235959Z", Some(253_402_300_799)),
            (GENERALIZED_TIME, "99991231235959-0100", None),
            (GENERALIZED_TIME, "20500230000000Z", None),
            (GENERALIZED_TIME, "491231235959Z", None),
            (UTC_TIME, "4912312359+1Z", None),
        ];
        for (tag, time, seconds) in cases {
            assert_eq!(end(&[2, 1, 7], tag, time), seconds, "{time}");
        }
    }
}
