//! BITFIELD and BITFIELD_RO: integers of any width at any bit of a string, with their highest bit first.

use super::bits::BAD_OFFSET;
use super::numbers::integer;
use super::view::View;
use super::words::{Outcome, is, one_of};
use crate::reply::Reply;
use bytes::Bytes;
use std::ops::Range;

/// An integer in a string.
#[derive(Clone, Copy, Debug)]
struct Field {
    is_signed: bool,
    /// The width in bits, from 1 to 64.
    bits: usize,
    offset: usize,
}

/// What becomes of a number that its field cannot hold.
#[derive(Clone, Copy, Debug)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

const OVERFLOWS: &[(&str, Overflow)] =
    &[("wrap", Overflow::Wrap), ("sat", Overflow::Saturate), ("fail", Overflow::Fail)];

#[derive(Clone, Copy, Debug)]
enum Operation {
    Get,
    Set(i64, Overflow),
    Add(i64, Overflow),
}

impl Field {
    /// Parses a type such as `u8`, and an offset. The offset counts bits, or fields of this width if it begins with
    /// `#`.
    fn parse(kind: &[u8], offset: &[u8]) -> Result<Self, Reply> {
        const BAD_TYPE: &str = "ERR Invalid bitfield type. Use something like i16 u8. \
            Note that u64 is not supported but i64 is.";
        let (is_signed, bits) = match kind.split_first().map(|(sign, bits)| (sign, integer(bits))) {
            Some((b'i', Ok(bits @ 1..=64))) => (true, bits),
            Some((b'u', Ok(bits @ 1..=63))) => (false, bits),
            Some(_) | None => return Err(Reply::fixed_error(BAD_TYPE)),
        };
        let (unit, count) = offset.strip_prefix(b"#").map_or((1, offset), |count| (bits, count));
        let offset = integer(count).ok().and_then(|count| u32::try_from(count.checked_mul(unit)?).ok());
        Ok(Self { is_signed, bits: bits as usize, offset: offset.ok_or(BAD_OFFSET)? as usize })
    }

    /// The range of bytes that holds the field: at most nine bytes.
    fn bytes(self) -> Range<usize> {
        self.offset / 8..(self.offset + self.bits).div_ceil(8)
    }

    /// The bytes that hold the field, as one number. `part` has those that lie within the string, and the others count
    /// as zeros.
    fn window(self, part: &[u8]) -> i128 {
        (0..self.bytes().len())
            .fold(0, |window, at| window << 8 | i128::from(part.get(at).copied().unwrap_or(0)))
    }

    /// The number of bits in the field's window that follow the field.
    fn shift(self) -> usize {
        8 * self.bytes().end - self.offset - self.bits
    }

    fn least(self) -> i128 {
        if self.is_signed { -(1 << (self.bits - 1)) } else { 0 }
    }

    fn mask(self) -> i128 {
        (1 << self.bits) - 1
    }

    fn wrap(self, number: i128) -> i128 {
        ((number - self.least()) & self.mask()) + self.least()
    }

    /// The number that the field gets for `wanted` under an overflow policy; `None` if the field stays unchanged.
    fn fit(self, wanted: i128, overflow: Overflow) -> Option<i128> {
        match overflow {
            Overflow::Wrap => Some(self.wrap(wanted)),
            Overflow::Saturate => Some(wanted.clamp(self.least(), self.least() + self.mask())),
            Overflow::Fail => Some(wanted).filter(|&wanted| self.wrap(wanted) == wanted),
        }
    }
}

fn parse(mut words: &[Bytes]) -> Result<Vec<(Field, Operation)>, Reply> {
    let (mut operations, mut overflow) = (Vec::new(), Overflow::Wrap);
    loop {
        words = match words {
            [] => return Ok(operations),
            [word, kind, offset, rest @ ..] if is(word, "get") => {
                operations.push((Field::parse(kind, offset)?, Operation::Get));
                rest
            }
            [word, kind, offset, number, rest @ ..] if is(word, "set") || is(word, "incrby") => {
                let operation = if is(word, "set") { Operation::Set } else { Operation::Add };
                operations.push((Field::parse(kind, offset)?, operation(integer(number)?, overflow)));
                rest
            }
            [word, how, rest @ ..] if is(word, "overflow") => {
                let how = one_of(how, OVERFLOWS);
                overflow = how.map_err(|_| Reply::fixed_error("ERR Invalid OVERFLOW type specified"))?;
                rest
            }
            _ => return Err(Reply::SYNTAX),
        };
    }
}

/// The length that the string needs for the writes, if there are any.
fn written_length(operations: &[(Field, Operation)]) -> Option<usize> {
    let writes = operations.iter().filter(|(_, operation)| !matches!(operation, Operation::Get));
    writes.map(|(field, _)| field.bytes().end).max()
}

pub(crate) fn bitfield(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    run(view, &args[1], &parse(&args[2..])?)
}

pub(crate) fn bitfield_ro(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let operations = parse(&args[2..])?;
    if written_length(&operations).is_some() {
        return Err(Reply::fixed_error("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    run(view, &args[1], &operations)
}

fn run(view: &mut View<'_>, key: &Bytes, operations: &[(Field, Operation)]) -> Outcome {
    let (held, written) = (view.string_len(key)?.unwrap_or(0), written_length(operations));
    if view.is_paged(key) {
        // Ask for the pages of all fields before any fails, so that those on disk are read together.
        let parts = Vec::from_iter(operations.iter().map(|(field, _)| view.string_part(key, field.bytes())));
        parts.into_iter().try_for_each(|part| part.map(drop))?;
    }
    // Once a flat string has its length, no later step can fail. A change of a page can.
    let may_fail = written.is_some_and(|length| view.may_patch_pages(key, length.max(held)));
    let before = may_fail.then(|| view.checkpoint(key));
    apply_all(view, key, operations, written.filter(|&length| length > held))
        .inspect_err(|_| before.into_iter().for_each(|before| view.roll_back(key, before)))
}

/// Extends the string to `grown` bytes, and applies the operations.
fn apply_all(
    view: &mut View<'_>,
    key: &Bytes,
    operations: &[(Field, Operation)],
    grown: Option<usize>,
) -> Outcome {
    // As in Redis, the string grows also for a write that overflows.
    if let Some(length) = grown {
        view.patch_string(key, length, &[])?;
    }
    let replies = operations.iter().map(|&(field, operation)| apply(view, key, field, operation));
    replies.collect::<Result<_, _>>().map(Reply::Array)
}

fn apply(view: &mut View<'_>, key: &Bytes, field: Field, operation: Operation) -> Outcome {
    let window = field.window(&view.string_part(key, field.bytes())?);
    let old = field.wrap(window >> field.shift());
    let new = match operation {
        Operation::Get => Some(old),
        Operation::Set(number, overflow) if field.is_signed => field.fit(number.into(), overflow),
        // Redis takes a negative number for a very large one.
        Operation::Set(number, overflow) => field.fit(number.cast_unsigned().into(), overflow),
        Operation::Add(by, overflow) => field.fit(old + i128::from(by), overflow),
    };
    let Some(new) = new else { return Ok(Reply::Nil) };
    if new != old {
        let bytes = (window ^ (((old ^ new) & field.mask()) << field.shift())).to_be_bytes();
        view.patch_string(key, field.bytes().start, &bytes[bytes.len() - field.bytes().len()..])?;
    }
    Ok(Reply::Integer(if matches!(operation, Operation::Set(..)) { old } else { new } as i64))
}
