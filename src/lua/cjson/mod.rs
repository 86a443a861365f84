//! The library `cjson`, as Lua CJSON 2.1.0 in Redis: its table and its settings.
//!
//! Unlike in Redis, a setting lasts only for the run that has made it.

mod decode;
mod encode;

use std::cell::Cell;
use std::rc::Rc;

use mlua::{Lua, MultiValue, Table, Value};

use crate::limits::{CALL_STEPS, JSON_DEPTH_MAX};
use crate::native::{Call, Fault, Natives, Results, results};
use crate::number::LUA_DIGITS;

/// A table whose metatable has this field is an array even when it is empty.
const ARRAY_MARK: &str = "__is_cjson_array";
/// The steps charged for `cjson.new`, which creates a dozen functions.
const NEW_STEPS: usize = 200 * CALL_STEPS;

/// The values of an on/off setting. They are indexes into `SWITCH_NAMES`.
const OFF: i64 = 0;
const ON: i64 = 1;
const AS_NULL: i64 = 2;
const SWITCH_NAMES: [&str; 3] = ["off", "on", "null"];

/// The settings of one `cjson` table, shared by its functions.
pub(crate) type Shared = Rc<Cell<Settings>>;

#[derive(Clone, Copy)]
pub(crate) struct Settings {
    /// Whether an array that is too sparse is encoded as a JSON object. If this is off, encoding it is an error.
    sparse_convert: i64,
    /// An array is too sparse if its highest index exceeds both `sparse_safe` and this many times its number of
    /// elements.
    sparse_ratio: i64,
    sparse_safe: i64,
    encode_depth: i64,
    decode_depth: i64,
    precision: i64,
    /// The setting `encode_keep_buffer`. It is accepted for compatibility, and has no effect.
    keep_buffer: i64,
    encode_invalid_numbers: i64,
    decode_invalid_numbers: i64,
    mark_arrays: i64,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            sparse_convert: OFF,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_depth: 1000,
            decode_depth: 1000,
            precision: LUA_DIGITS as i64,
            keep_buffer: ON,
            encode_invalid_numbers: OFF,
            decode_invalid_numbers: ON,
            mark_arrays: OFF,
        }
    }
}

/// What a setting accepts.
#[derive(Clone, Copy)]
enum Range {
    /// A boolean, or one of `SWITCH_NAMES` up to this index.
    Switch(i64),
    Integer(i64, i64),
}

type Parameter = (Range, fn(&mut Settings) -> &mut i64);

const INT_MAX: i64 = i32::MAX as i64;

/// The configuration functions of `cjson`, with their parameters. Each sets the parameters that are given, and returns
/// the values of all.
const SETTERS: [(&str, &[Parameter]); 8] = [
    (
        "encode_sparse_array",
        &[
            (Range::Switch(ON), |settings| &mut settings.sparse_convert),
            (Range::Integer(0, INT_MAX), |settings| &mut settings.sparse_ratio),
            (Range::Integer(0, INT_MAX), |settings| &mut settings.sparse_safe),
        ],
    ),
    ("encode_max_depth", &[(Range::Integer(1, INT_MAX), |settings| &mut settings.encode_depth)]),
    ("decode_max_depth", &[(Range::Integer(1, INT_MAX), |settings| &mut settings.decode_depth)]),
    (
        "encode_number_precision",
        &[(Range::Integer(1, LUA_DIGITS as i64), |settings| &mut settings.precision)],
    ),
    ("encode_keep_buffer", &[(Range::Switch(ON), |settings| &mut settings.keep_buffer)]),
    ("encode_invalid_numbers", &[(Range::Switch(AS_NULL), |settings| &mut settings.encode_invalid_numbers)]),
    ("decode_invalid_numbers", &[(Range::Switch(ON), |settings| &mut settings.decode_invalid_numbers)]),
    ("decode_array_with_array_mt", &[(Range::Switch(ON), |settings| &mut settings.mark_arrays)]),
];

pub(crate) fn library(lua: &Lua, natives: &Natives, shared: &Shared) -> mlua::Result<Table> {
    let library = natives.library(lua, &[("new", new)])?;
    let (encoding, decoding) = (shared.clone(), shared.clone());
    library.raw_set("encode", natives.function(lua, move |call| encode::encode(call, encoding.get()))?)?;
    library.raw_set("decode", natives.function(lua, move |call| decode::decode(call, decoding.get()))?)?;
    for (name, parameters) in SETTERS {
        let shared = shared.clone();
        library.raw_set(name, natives.function(lua, move |call| configure(call, &shared, parameters))?)?;
    }
    library.raw_set("null", Value::NULL)?;
    library.raw_set("_NAME", "cjson")?;
    library.raw_set("_VERSION", "2.1.0")?;
    Ok(library)
}

fn new(call: &Call<'_>) -> Results {
    call.budget.charge(NEW_STEPS)?;
    call.allocate(0)?;
    results([Value::Table(library(call.lua, call.natives, &Shared::default())?)])
}

fn configure(call: &Call<'_>, shared: &Shared, parameters: &[Parameter]) -> Results {
    if call.arguments.len() > parameters.len() {
        return Err(Fault::argument(parameters.len() + 1, "found too many arguments"));
    }
    let mut settings = shared.get();
    let mut values = MultiValue::new();
    for (position, &(range, field)) in (1..).zip(parameters) {
        let setting = field(&mut settings);
        if let Some(given) = call.given(position) {
            *setting = parse(call, position, given, range)?;
        }
        values.push_back(match (range, *setting) {
            (Range::Switch(_), AS_NULL) => call.string(b"null")?,
            (Range::Switch(_), switch) => Value::Boolean(switch == ON),
            (Range::Integer(..), integer) => Value::Integer(integer),
        });
    }
    shared.set(settings);
    Ok(values)
}

fn parse(call: &Call<'_>, position: usize, given: &Value, range: Range) -> Result<i64, Fault> {
    match (range, given) {
        (Range::Switch(_), &Value::Boolean(truth)) => Ok(truth.into()),
        (Range::Switch(last), _) => {
            let name = call.bytes(position)?;
            call.allocate(name.len())?;
            let known = (0..=last).zip(SWITCH_NAMES).find(|(_, known)| *known.as_bytes() == *name);
            let invalid =
                || Fault::Argument(position, format!("invalid option '{}'", String::from_utf8_lossy(&name)));
            known.map(|(switch, _)| switch).ok_or_else(invalid)
        }
        (Range::Integer(min, max), _) => Some(call.integer(position)?)
            .filter(|integer| (min..=max).contains(integer))
            .ok_or_else(|| Fault::Argument(1, format!("expected integer between {min} and {max}"))),
    }
}

fn is_too_deep(depth: usize, setting: i64) -> bool {
    depth > JSON_DEPTH_MAX || depth as i64 > setting
}
