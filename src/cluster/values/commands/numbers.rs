//! Numbers as Redis reads them from arguments and values, and the sums of INCRBY and INCRBYFLOAT.

use crate::reply::Reply;
use bytes::Bytes;

pub(super) const NOT_A_FLOAT: Reply = Reply::fixed_error("ERR value is not a valid float");
/// Longest text of an integer in bytes. A longer value is not read, since that work would not be counted.
const INTEGER_BYTES_MAX: usize = 20;
/// Longest text of a float in bytes, as in Redis.
const FLOAT_BYTES_MAX: usize = 5 << 10;
/// Places after the point that INCRBYFLOAT keeps, as in Redis.
const PLACES: usize = 17;

/// A 64-bit integer in its shortest spelling: no plus, no leading zero, no space.
///
/// # Errors
/// [`Reply::NOT_AN_INTEGER`].
pub fn integer(word: &[u8]) -> Result<i64, Reply> {
    let is_shortest = matches!(word, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    let text = (is_shortest && word.len() <= INTEGER_BYTES_MAX).then(|| str::from_utf8(word).ok()).flatten();
    text.and_then(|text| text.parse().ok()).ok_or(Reply::NOT_AN_INTEGER)
}

/// Parses a count whose sign selects a direction or a mode. `i64::MIN` is refused, because it cannot be negated.
pub(super) fn signed_count(word: &[u8]) -> Result<i64, Reply> {
    const RANGE: &str =
        "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";
    Some(integer(word)?).filter(|&count| count != i64::MIN).ok_or(Reply::fixed_error(RANGE))
}

/// Parses an integer of at least `least`. Anything else gets the reply `error`.
pub(super) fn at_least(least: usize, word: &[u8], error: &'static str) -> Result<usize, Reply> {
    let count = integer(word).ok().and_then(|count| usize::try_from(count).ok());
    count.filter(|&count| count >= least).ok_or(Reply::fixed_error(error))
}

/// How many elements to pop.
pub(super) fn pop_count(word: &[u8]) -> Result<usize, Reply> {
    at_least(0, word, "ERR value is out of range, must be positive")
}

/// A decimal number that a double can hold, or an infinity by its name.
pub(super) fn float(word: &[u8]) -> Option<f64> {
    let number = nearest_float(word)?;
    let mut digits = word.iter().take_while(|letter| !letter.eq_ignore_ascii_case(&b'e'));
    let is_out_of_range =
        (number == 0.0 || number.is_infinite()) && digits.any(|digit| (b'1'..=b'9').contains(digit));
    (!is_out_of_range).then_some(number)
}

/// Like [`float`], but a number out of range becomes zero or an infinity.
pub(super) fn nearest_float(word: &[u8]) -> Option<f64> {
    let text = str::from_utf8(Some(word).filter(|word| word.len() < FLOAT_BYTES_MAX)?).ok()?;
    text.parse().ok().filter(|number: &f64| !number.is_nan())
}

pub(crate) fn add_integers(held: i64, by: i64) -> Result<i64, Reply> {
    held.checked_add(by).ok_or(Reply::fixed_error("ERR increment or decrement would overflow"))
}

/// The sum of two floats as text. It is exact in decimal below 10^21, so 0.1 and 0.2 make 0.3.
pub(super) fn add_floats(held: &[u8], by: &[u8]) -> Result<Bytes, Reply> {
    let (left, right) = float(held).zip(float(by)).ok_or(NOT_A_FLOAT)?;
    if !(left + right).is_finite() {
        return Err(Reply::fixed_error("ERR increment would produce NaN or Infinity"));
    }
    let exact = |word: &[u8], number: f64| {
        str::from_utf8(word).ok().and_then(fixed_point).or_else(|| fixed_point(&number.to_string()))
    };
    let Some(sum) = exact(held, left).zip(exact(by, right)).and_then(|(left, right)| left.checked_add(right))
    else {
        return Ok((left + right).to_string().into());
    };
    let digits = format!("{:0width$}", sum.unsigned_abs(), width = PLACES + 1);
    let (whole, fraction) = digits.split_at(digits.len() - PLACES);
    let text = format!("{}{whole}.{}", if sum < 0 { "-" } else { "" }, fraction.trim_end_matches('0'));
    Ok(text.trim_end_matches('.').to_owned().into())
}

/// Converts a valid float without an exponent to an integer count of its last kept decimal place, with rounding.
fn fixed_point(text: &str) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_plain = fraction.bytes().all(|digit| digit.is_ascii_digit());
    let units: i128 = format!("{whole}{fraction:0<PLACES$.PLACES$}").parse().ok().filter(|_| is_plain)?;
    let carry = i128::from(fraction.as_bytes().get(PLACES).is_some_and(|&digit| digit >= b'5'));
    units.checked_add(if whole.starts_with('-') { -carry } else { carry })
}
