//! The library `cmsgpack`: MessagePack as lua-cmsgpack 0.4.0 reads and writes it, without binary and extension types.

use mlua::{Lua, MultiValue, Table, Value};

use crate::limits::{PACK_DEPTH_MAX, RESULTS_MAX, UNPACK_DEPTH_MAX, VALUE_STEPS};
use crate::native::{Call, Fault, Natives, Output, Results, results};

const NIL: u8 = 0xc0;
const FALSE: u8 = 0xc2;
const TRUE: u8 = 0xc3;
const FLOAT: u8 = 0xca;
const DOUBLE: u8 = 0xcb;
/// The MessagePack tag of each type's narrowest form. Adding 1 to a tag gives the form that is twice as wide.
const UNSIGNED_8: u8 = 0xcc;
const SIGNED_8: u8 = 0xd0;
const STRING_8: u8 = 0xd9;
const ARRAY_16: u8 = 0xdc;
const MAP_16: u8 = 0xde;
/// The tags of the short forms, which hold the length in their low bits.
const SHORT_MAP: u8 = 0x80;
const SHORT_ARRAY: u8 = 0x90;
const SHORT_STRING: u8 = 0xa0;

const TOO_MANY: &str =
    "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)";

pub(crate) fn library(lua: &Lua, natives: &Natives) -> mlua::Result<Table> {
    let library = natives.library(
        lua,
        &[
            ("pack", pack),
            ("unpack", |call| unpack(call, 0, 0)),
            ("unpack_one", |call| unpack(call, 1, call.integer_or(2, 0)?)),
            ("unpack_limit", |call| unpack(call, call.integer(2)?, call.integer_or(3, 0)?)),
        ],
    )?;
    library.raw_set("_NAME", "cmsgpack")?;
    library.raw_set("_VERSION", "lua-cmsgpack 0.4.0")?;
    Ok(library)
}

fn pack(call: &Call<'_>) -> Results {
    if call.arguments.is_empty() {
        return Err(Fault::argument(0, "MessagePack pack needs input."));
    }
    let mut packer = Packer { call, output: Output::new(call) };
    call.arguments.iter().try_for_each(|value| packer.value(value, 0))?;
    results([packer.output.finish()?])
}

struct Packer<'a> {
    call: &'a Call<'a>,
    output: Output<'a>,
}

impl Packer<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Result<(), Fault> {
        match *value {
            Value::Boolean(truth) => self.output.push(&[if truth { TRUE } else { FALSE }]),
            Value::Integer(small @ -32..=127) => self.output.push(&[small as u8]),
            Value::Integer(positive @ 0..) => self.unsigned(UNSIGNED_8, 1, positive.cast_unsigned()),
            Value::Integer(negative) => {
                let doublings =
                    [i8::MIN.into(), i16::MIN.into(), i32::MIN.into()].map(|min: i64| negative < min);
                let doublings = doublings.into_iter().map(u8::from).sum::<u8>();
                self.tagged(SIGNED_8 + doublings, 1 << doublings, negative.cast_unsigned())
            }
            // Only negative zero gets here: mlua presents positive zero as an integer.
            Value::Number(0.0) => self.output.push(&[0]),
            Value::Number(number) if f64::from(number as f32) == number => {
                self.tagged(FLOAT, 4, (number as f32).to_bits().into())
            }
            Value::Number(number) => self.tagged(DOUBLE, 8, number.to_bits()),
            Value::String(ref string) => {
                let bytes = string.as_bytes();
                match bytes.len() {
                    short @ ..32 => self.output.push(&[SHORT_STRING | short as u8])?,
                    length => self.unsigned(STRING_8, 1, length as u64)?,
                }
                self.output.push(&bytes)
            }
            Value::Table(ref table) if depth < PACK_DEPTH_MAX => self.table(table, depth + 1),
            _ => self.output.push(&[NIL]),
        }
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<(), Fault> {
        if let Some((count, _)) = self.call.indexes(table)?.filter(|(count, highest)| count == highest) {
            self.count(SHORT_ARRAY, ARRAY_16, count.cast_unsigned())?;
            return (1..=count).try_for_each(|index| self.value(&self.call.element(table, index)?, depth));
        }
        let (mut count, mut key) = (0, Value::Nil);
        while let Some((next, _)) = self.call.next(table, &key)? {
            (count, key) = (count + 1, next);
        }
        self.count(SHORT_MAP, MAP_16, count)?;
        key = Value::Nil;
        while let Some((next, value)) = self.call.next(table, &key)? {
            self.value(&next, depth)?;
            self.value(&value, depth)?;
            key = next;
        }
        Ok(())
    }

    fn count(&mut self, short_tag: u8, tag_16: u8, count: u64) -> Result<(), Fault> {
        if count < 16 {
            self.output.push(&[short_tag | count as u8])
        } else {
            self.unsigned(tag_16, 2, count)
        }
    }

    /// Writes a number in the narrowest form that holds it, starting from the form with this tag and width in bytes.
    fn unsigned(&mut self, mut tag: u8, mut width: usize, number: u64) -> Result<(), Fault> {
        while width < 8 && number >> (8 * width) != 0 {
            (tag, width) = (tag + 1, width * 2);
        }
        self.tagged(tag, width, number)
    }

    fn tagged(&mut self, tag: u8, width: usize, bits: u64) -> Result<(), Fault> {
        self.output.push(&[tag])?;
        self.output.push(&bits.to_be_bytes()[8 - width..])
    }
}

/// Unpacks values. If `limit` and `offset` are both 0, returns all values. Otherwise the first result is the next
/// offset, or -1 at the end of the input.
fn unpack(call: &Call<'_>, limit: i64, offset: i64) -> Results {
    let input = call.bytes(1)?;
    let length = input.len();
    let (Ok(limit), Ok(start)) = (usize::try_from(limit), usize::try_from(offset)) else {
        // The message calls the input's length "limit". That is a mistake in Redis, which is kept for compatibility.
        let message = format!("Invalid request to unpack with offset of {offset} and limit of {length}.");
        return Err(Fault::Message(message));
    };
    let Some(rest) = input.get(start..) else {
        return Err(Fault::Message(format!("Start offset {offset} greater than input length {length}.")));
    };
    let takes_all = limit == 0 && start == 0;
    let mut unpacker = Unpacker { call, rest };
    let mut values = MultiValue::new();
    while !unpacker.rest.is_empty() && (takes_all || values.len() < limit) {
        if values.len() == RESULTS_MAX {
            return Err(TOO_MANY.into());
        }
        call.budget.charge(VALUE_STEPS)?;
        values.push_back(unpacker.value(0)?);
    }
    if !takes_all {
        let left = unpacker.rest.len();
        values.push_front(Value::Integer(if left == 0 { -1 } else { (length - left) as i64 }));
    }
    Ok(values)
}

struct Unpacker<'a> {
    call: &'a Call<'a>,
    rest: &'a [u8],
}

impl<'a> Unpacker<'a> {
    fn value(&mut self, depth: usize) -> Result<Value, Fault> {
        let tag = self.bits(1)? as u8;
        let (count, is_map) = match tag {
            SHORT_MAP..SHORT_STRING => (u64::from(tag & 0xf), tag < SHORT_ARRAY),
            ARRAY_16..=0xdf => (self.bits(2 << (tag & 1))?, tag >= MAP_16),
            _ => return self.scalar(tag),
        };
        if depth == UNPACK_DEPTH_MAX {
            return Err(TOO_MANY.into());
        }
        let table = self.call.table()?;
        for index in 1..=count.cast_signed() {
            let key = if is_map { self.value(depth + 1)? } else { Value::Integer(index) };
            let value = self.value(depth + 1)?;
            match key {
                Value::Nil => return Err("table index is nil".into()),
                Value::Number(number) if number.is_nan() => return Err("table index is NaN".into()),
                key => self.call.set(&table, key, value)?,
            }
        }
        Ok(Value::Table(table))
    }

    fn scalar(&mut self, tag: u8) -> Result<Value, Fault> {
        Ok(match tag {
            ..SHORT_MAP | 0xe0.. => Value::Integer(tag.cast_signed().into()),
            SHORT_STRING..NIL => self.call.string(self.take(usize::from(tag - SHORT_STRING))?)?,
            NIL => Value::Nil,
            FALSE | TRUE => Value::Boolean(tag == TRUE),
            FLOAT => Value::Number(f32::from_bits(self.bits(4)? as u32).into()),
            DOUBLE => Value::Number(f64::from_bits(self.bits(8)?)),
            // As in Redis, unsigned values from 2^63 on become negative.
            UNSIGNED_8..SIGNED_8 => Value::Integer(self.bits(1 << (tag - UNSIGNED_8))?.cast_signed()),
            SIGNED_8..=0xd3 => {
                let width = 1 << (tag - SIGNED_8);
                let unused = 64 - 8 * width;
                Value::Integer((self.bits(width)? << unused).cast_signed() >> unused)
            }
            STRING_8..ARRAY_16 => {
                let length = self.bits(1 << (tag - STRING_8))?;
                self.call.string(self.take(length as usize)?)?
            }
            _ => return Err("Bad data format in input.".into()),
        })
    }

    fn bits(&mut self, width: usize) -> Result<u64, Fault> {
        Ok(self.take(width)?.iter().fold(0, |bits, &byte| bits << 8 | u64::from(byte)))
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Fault> {
        Ok(self.rest.split_off(..length).ok_or("Missing bytes in input.")?)
    }
}
