//! The library `bit`, as LuaBitOp 1.0.2 defines it: operations on 32 bits, with signed results.

use mlua::{Lua, Table, Value};

use crate::native::{Call, Fault, Natives, Results, results};

/// 2^52 + 2^51. Adding it rounds a number, and leaves the integer in the low bits of the sum.
const ROUNDER: f64 = 6_755_399_441_055_744.0;

pub(crate) fn library(lua: &Lua, natives: &Natives) -> mlua::Result<Table> {
    natives.library(
        lua,
        &[
            ("tobit", |call| signed(bits(call, 1)?)),
            ("bnot", |call| signed(!bits(call, 1)?)),
            ("band", |call| fold(call, |a, b| a & b)),
            ("bor", |call| fold(call, |a, b| a | b)),
            ("bxor", |call| fold(call, |a, b| a ^ b)),
            ("lshift", |call| shift(call, u32::wrapping_shl)),
            ("rshift", |call| shift(call, u32::wrapping_shr)),
            ("arshift", |call| shift(call, |bits, by| bits.cast_signed().wrapping_shr(by).cast_unsigned())),
            ("rol", |call| shift(call, u32::rotate_left)),
            ("ror", |call| shift(call, u32::rotate_right)),
            ("bswap", |call| signed(bits(call, 1)?.swap_bytes())),
            ("tohex", tohex),
        ],
    )
}

fn fold(call: &Call<'_>, operation: fn(u32, u32) -> u32) -> Results {
    let mut result = bits(call, 1)?;
    for position in (2..=call.arguments.len()).rev() {
        result = operation(result, bits(call, position)?);
    }
    signed(result)
}

fn shift(call: &Call<'_>, operation: fn(u32, u32) -> u32) -> Results {
    signed(operation(bits(call, 1)?, bits(call, 2)?))
}

/// `bit.tohex`. A negative number of digits selects upper case.
fn tohex(call: &Call<'_>) -> Results {
    let value = bits(call, 1)?;
    let digits = if call.arguments.len() < 2 { 8 } else { bits(call, 2)?.cast_signed() };
    let text = if digits < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    results([call.string(&text.as_bytes()[8 - digits.unsigned_abs().min(8) as usize..])?])
}

fn bits(call: &Call<'_>, position: usize) -> Result<u32, Fault> {
    Ok((call.number(position)? + ROUNDER).to_bits() as u32)
}

fn signed(bits: u32) -> Results {
    results([Value::Integer(bits.cast_signed().into())])
}
