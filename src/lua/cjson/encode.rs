//! `cjson.encode`. It keeps its own stack of open tables, so that deep nesting cannot overflow the thread's stack.

use mlua::{Table, Value};

use super::{ARRAY_MARK, AS_NULL, OFF, Settings, is_too_deep};
use crate::native::{Call, Fault, Output, Results, results, type_name};
use crate::number;

/// A table that is being written.
enum Open {
    Array { table: Table, written: i64, length: i64 },
    Object { table: Table, last_key: Value },
}

struct Encoder<'a> {
    call: &'a Call<'a>,
    settings: Settings,
    output: Output<'a>,
    open: Vec<Open>,
}

pub(super) fn encode(call: &Call<'_>, settings: Settings) -> Results {
    if call.arguments.len() != 1 {
        return Err(Fault::argument(1, "expected 1 argument"));
    }
    let mut encoder = Encoder { call, settings, output: Output::new(call), open: Vec::new() };
    encoder.value(call.arguments[0].clone())?;
    while let Some(innermost) = encoder.open.pop() {
        encoder.advance(innermost)?;
    }
    results([encoder.output.finish()?])
}

impl Encoder<'_> {
    /// Writes the table's next element, or closes it.
    fn advance(&mut self, innermost: Open) -> Result<(), Fault> {
        match innermost {
            Open::Array { written, length, .. } if written == length => self.output.push(b"]"),
            Open::Array { table, written, length } => {
                if written > 0 {
                    self.output.push(b",")?;
                }
                let value = self.call.element(&table, written + 1)?;
                self.open.push(Open::Array { table, written: written + 1, length });
                self.value(value)
            }
            Open::Object { table, last_key } => {
                let Some((key, value)) = self.call.next(&table, &last_key)? else {
                    return self.output.push(b"}");
                };
                self.output.push(if last_key.is_nil() { b"\"" } else { b",\"" })?;
                match (&key, number::of(&key)) {
                    (Value::String(string), _) => self.escaped(&string.as_bytes())?,
                    (_, Some(number)) => self.number(number)?,
                    (_, None) => {
                        return Err(refusal(type_name(&key), "table key must be a number or string"));
                    }
                }
                self.output.push(b"\":")?;
                self.open.push(Open::Object { table, last_key: key });
                self.value(value)
            }
        }
    }

    /// Writes a scalar, or opens a table.
    fn value(&mut self, value: Value) -> Result<(), Fault> {
        match value {
            Value::String(string) => {
                self.output.push(b"\"")?;
                self.escaped(&string.as_bytes())?;
                self.output.push(b"\"")
            }
            Value::Integer(integer) => self.number(integer as f64),
            Value::Number(number) => self.number(number),
            Value::Boolean(truth) => self.output.push(if truth { b"true" } else { b"false" }),
            Value::Table(table) => self.table(table),
            null if null.is_nil() || null.is_null() => self.output.push(b"null"),
            other => Err(refusal(type_name(&other), "type not supported")),
        }
    }

    fn table(&mut self, table: Table) -> Result<(), Fault> {
        let depth = self.open.len() + 1;
        if is_too_deep(depth, self.settings.encode_depth) {
            return Err(Fault::Message(format!("Cannot serialise, excessive nesting ({depth})")));
        }
        let length = self.array_length(&table)?;
        self.open.push(match length {
            Some(length) => Open::Array { table, written: 0, length },
            None => Open::Object { table, last_key: Value::Nil },
        });
        self.output.push(if length.is_some() { b"[" } else { b"{" })
    }

    /// The table's length as a JSON array, or `None` if it is written as an object.
    fn array_length(&self, table: &Table) -> Result<Option<i64>, Fault> {
        if let Some(metatable) = table.metatable()
            && metatable.raw_get::<bool>(ARRAY_MARK)?
        {
            return Ok(Some(table.raw_len() as i64));
        }
        let Some((count @ 1.., highest)) = self.call.indexes(table)? else { return Ok(None) };
        let Settings { sparse_convert, sparse_ratio, sparse_safe, .. } = self.settings;
        if sparse_ratio == 0 || highest <= count.saturating_mul(sparse_ratio).max(sparse_safe) {
            Ok(Some(highest))
        } else if sparse_convert == OFF {
            Err(refusal("table", "excessively sparse array"))
        } else {
            Ok(None)
        }
    }

    fn number(&mut self, number: f64) -> Result<(), Fault> {
        match self.settings.encode_invalid_numbers {
            OFF if !number.is_finite() => Err(refusal("number", "must not be NaN or Inf")),
            AS_NULL if !number.is_finite() => self.output.push(b"null"),
            _ if number.is_nan() => self.output.push(b"nan"),
            _ => self.output.push_number(number, self.settings.precision as usize),
        }
    }

    fn escaped(&mut self, mut rest: &[u8]) -> Result<(), Fault> {
        self.call.budget.charge(rest.len())?;
        while let Some(at) = rest.iter().position(|byte| matches!(byte, ..b' ' | b'"' | b'/' | b'\\' | 0x7f))
        {
            self.call.budget.charge(8)?;
            self.output.push(&rest[..at])?;
            let hex = |digit: u8| b"0123456789abcdef"[usize::from(digit)];
            match rest[at] {
                0x08 => self.output.push(b"\\b"),
                b'\t' => self.output.push(b"\\t"),
                b'\n' => self.output.push(b"\\n"),
                0x0c => self.output.push(b"\\f"),
                b'\r' => self.output.push(b"\\r"),
                byte @ (b'"' | b'/' | b'\\') => self.output.push(&[b'\\', byte]),
                byte => self.output.push(&[b'\\', b'u', b'0', b'0', hex(byte >> 4), hex(byte & 0xf)]),
            }?;
            rest = &rest[at + 1..];
        }
        self.output.push(rest)
    }
}

fn refusal(kind: &str, why: &str) -> Fault {
    Fault::Message(format!("Cannot serialise {kind}: {why}"))
}
