//! The library `struct`: values as the bytes of C's types. Sizes and byte order are those of Redis on x86-64.

use mlua::{Lua, MultiValue, Table, Value};

use crate::limits::{INTEGER_BYTES_MAX, RESULTS_MAX, VALUE_STEPS};
use crate::native::{Call, Fault, Natives, Output, Results, results, until_zero};

pub(crate) fn library(lua: &Lua, natives: &Natives) -> mlua::Result<Table> {
    natives.library(lua, &[("pack", pack), ("unpack", unpack), ("size", size)])
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Double,
    /// `x`: a zero byte.
    Padding,
    /// `c`: a string of a fixed size. With size 0, `pack` takes the whole string, and `unpack` uses the previous value
    /// as the size.
    Chars,
    /// `s`: a string and a zero byte.
    Terminated,
}

/// One value of a format, and the zero bytes that align it.
struct Field {
    kind: Kind,
    size: usize,
    padding: usize,
}

/// A format that is being read.
struct Format<'a> {
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    fn new(call: &Call<'_>, text: &'a [u8]) -> Result<Format<'a>, Fault> {
        call.budget.charge(text.len() * VALUE_STEPS / 2)?;
        Ok(Format { rest: until_zero(text), is_big_endian: false, alignment: 1 })
    }

    /// The next field, which would begin at `offset` if it were not aligned.
    fn next(&mut self, offset: usize) -> Result<Option<Field>, Fault> {
        while let Some(&letter) = self.rest.split_off_first() {
            let integer = if letter.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            let (kind, size) = match letter {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => (integer, self.integer_size()?),
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Double, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Chars, self.number(1)?),
                b's' => (Kind::Terminated, 0),
                _ => {
                    self.control(letter)?;
                    continue;
                }
            };
            let unit = if kind == Kind::Chars { 1 } else { size.clamp(1, self.alignment) };
            return Ok(Some(Field { kind, size, padding: (unit - (offset & (unit - 1))) & (unit - 1) }));
        }
        Ok(None)
    }

    fn control(&mut self, letter: u8) -> Result<(), Fault> {
        match letter {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = letter == b'>',
            b'!' => {
                self.alignment = self.number(8)?;
                if !self.alignment.is_power_of_two() {
                    return Err(Fault::Message(format!("alignment {} is not a power of 2", self.alignment)));
                }
            }
            _ => return Err(Fault::Argument(1, format!("invalid format option '{}'", char::from(letter)))),
        }
        Ok(())
    }

    fn integer_size(&mut self) -> Result<usize, Fault> {
        match self.number(4)? {
            size @ ..=INTEGER_BYTES_MAX => Ok(size),
            size => Err(Fault::Message(format!(
                "integral size {size} is larger than limit of {INTEGER_BYTES_MAX}"
            ))),
        }
    }

    fn number(&mut self, default: usize) -> Result<usize, Fault> {
        let (digits, rest) =
            self.rest.split_at(self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
        self.rest = rest;
        let add = |sum: i32, digit: &u8| sum.checked_mul(10)?.checked_add((digit - b'0').into());
        let number = digits.iter().try_fold(0, add).ok_or("integral size overflow")?;
        Ok(if digits.is_empty() { default } else { number as usize })
    }
}

fn pack(call: &Call<'_>) -> Results {
    let text = call.bytes(1)?;
    let mut format = Format::new(call, &text)?;
    let mut output = Output::new(call);
    let mut position = 1;
    while let Some(Field { kind, size, padding }) = format.next(output.len())? {
        let mut bytes = [0; INTEGER_BYTES_MAX];
        output.push(&bytes[..padding])?;
        position += usize::from(kind != Kind::Padding);
        let bits = match kind {
            Kind::Padding => 0,
            Kind::Signed | Kind::Unsigned => match call.number(position)? {
                negative @ ..0.0 => (negative as i64).cast_unsigned(),
                number => number as u64,
            },
            Kind::Float => (call.number(position)? as f32).to_bits().into(),
            Kind::Double => call.number(position)?.to_bits(),
            Kind::Chars | Kind::Terminated => {
                let string = call.bytes(position)?;
                let taken = string.get(..if size == 0 { string.len() } else { size });
                output.push(taken.ok_or_else(|| Fault::argument(position + 1, "string too short"))?)?;
                output.push(&bytes[..usize::from(kind == Kind::Terminated)])?;
                continue;
            }
        };
        bytes[..8].copy_from_slice(&bits.to_le_bytes());
        if format.is_big_endian {
            bytes[..size].reverse();
        }
        output.push(&bytes[..size])?;
    }
    results([output.finish()?])
}

fn unpack(call: &Call<'_>) -> Results {
    let (text, data) = (call.bytes(1)?, call.bytes(2)?);
    let mut format = Format::new(call, &text)?;
    let too_short = || Fault::argument(2, "data string too short");
    let mut offset = match call.integer_or(3, 1)? {
        0 => return Err(Fault::argument(3, "offset must be 1 or greater")),
        start => usize::try_from(start).map_err(|_| too_short())? - 1,
    };
    let mut values = MultiValue::new();
    while let Some(Field { kind, mut size, padding }) = format.next(offset)? {
        offset += padding;
        let rest = data.get(offset..).ok_or_else(too_short)?;
        if kind == Kind::Chars && size == 0 {
            let previous = values.pop_back().map(|value| call.coerce(&value)).transpose()?.flatten();
            let previous = previous.ok_or("format 'c0' needs a previous size")?;
            size = usize::try_from(previous as i64).map_err(|_| too_short())?;
        } else if kind == Kind::Terminated {
            call.budget.charge(until_zero(rest).len())?;
            size = memchr::memchr(0, rest).ok_or("unfinished string in data")? + 1;
        }
        let bytes = rest.get(..size).ok_or_else(too_short)?;
        offset += size;
        let bits = || low_bits(bytes, format.is_big_endian);
        values.push_back(match kind {
            Kind::Padding => continue,
            Kind::Unsigned => Value::Number(bits() as f64),
            Kind::Signed => {
                let unused = 64 - 8 * size.clamp(1, 8);
                Value::Integer((bits() << unused).cast_signed() >> unused)
            }
            Kind::Float => Value::Number(f32::from_bits(bits() as u32).into()),
            Kind::Double => Value::Number(f64::from_bits(bits())),
            Kind::Chars => call.string(bytes)?,
            Kind::Terminated => call.string(&bytes[..size - 1])?,
        });
        if values.len() > RESULTS_MAX {
            return Err("stack overflow (too many results)".into());
        }
    }
    values.push_back(Value::Number(offset as f64 + 1.0));
    Ok(values)
}

fn size(call: &Call<'_>) -> Results {
    let text = call.bytes(1)?;
    let mut format = Format::new(call, &text)?;
    let mut offset = 0_usize;
    while let Some(Field { kind, size, padding }) = format.next(offset)? {
        if kind == Kind::Terminated {
            return Err(Fault::argument(1, "option 's' has no fixed size"));
        } else if kind == Kind::Chars && size == 0 {
            return Err(Fault::argument(1, "option 'c0' has no fixed size"));
        }
        offset = offset.saturating_add(padding + size);
    }
    results([Value::Number(offset as f64)])
}

/// The low 64 bits of an integer.
fn low_bits(bytes: &[u8], is_big_endian: bool) -> u64 {
    let add = |bits: u64, &byte: &u8| bits << 8 | u64::from(byte);
    if is_big_endian { bytes.iter().fold(0, add) } else { bytes.iter().rev().fold(0, add) }
}
