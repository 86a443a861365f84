//! Numbers as text, as C's `%g` writes them.

use mlua::Value;

/// The significant digits with which Lua writes a number.
pub(crate) const LUA_DIGITS: usize = 14;

/// The value as a float, if it is a number. Lua 5.1 has only floats, but mlua presents whole ones as integers.
pub(crate) fn of(value: &Value) -> Option<f64> {
    match *value {
        Value::Integer(integer) => Some(integer as f64),
        Value::Number(number) => Some(number),
        _ => None,
    }
}

/// Formats a whole number of at most `digits` digits without allocating, which is the usual case. Returns `None` for
/// any other number. `digits` must be at most `LUA_DIGITS`.
pub(crate) fn small_integer(number: f64, digits: usize, buffer: &mut [u8; LUA_DIGITS + 1]) -> Option<&[u8]> {
    let mut rest = number.abs() as u64;
    if rest as f64 != number.abs() || rest >= 10_u64.pow(digits as u32) {
        return None;
    }
    let mut start = buffer.len();
    while rest > 0 || start == buffer.len() {
        start -= 1;
        buffer[start] = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    if number.is_sign_negative() {
        start -= 1;
        buffer[start] = b'-';
    }
    Some(&buffer[start..])
}

/// Formats any number as `%g` does, with `digits` significant digits. `digits` must be at least 1.
pub(crate) fn general(number: f64, digits: usize) -> String {
    let sign = if number.is_sign_negative() { "-" } else { "" };
    if !number.is_finite() {
        return format!("{sign}{}", if number.is_nan() { "nan" } else { "inf" });
    }
    let scientific = format!("{number:.*e}", digits - 1);
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if exponent < -4 || exponent >= digits as i32 {
        return format!("{}e{exponent:+03}", without_trailing_zeros(mantissa));
    }
    without_trailing_zeros(&format!("{number:.*}", (digits as i32 - 1 - exponent) as usize)).to_owned()
}

fn without_trailing_zeros(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}
