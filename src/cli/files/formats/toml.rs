//! TOML. Tables give dotted keys, and arrays are stored as JSON text.

use super::input::too_deep;
use crate::files::record::{Record, Sink, refusal, refusal_at};
use crate::output::joined;
use ::toml::de::{DeTable, DeValue};
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_server::config::toml::{Cause, Fault, parse};
use serde_json::Value;
use std::io;

/// Whether a text is valid TOML, even if it is nested too deeply to be imported.
pub(super) fn is_valid(text: &str) -> bool {
    !matches!(parse(text), Err(Fault { cause: Cause::Syntax(_), .. }))
}

pub(super) fn read(text: &str, sink: &mut Sink<'_>) -> io::Result<()> {
    let table = parse(text).map_err(|Fault { line, cause }| match cause {
        Cause::TooDeep => too_deep(line),
        Cause::Syntax(why) => refusal_at(line, format!("not TOML: {why}")),
    })?;
    flatten("", &table, sink)
}

/// [`parse`] limits the depth of tables and arrays, and so of this recursion.
fn flatten(prefix: &str, table: &DeTable<'_>, sink: &mut Sink<'_>) -> io::Result<()> {
    if prefix.len() > KEY_BYTES_MAX {
        return Err(refusal("the name of a table is longer than a key may be"));
    }
    for (name, value) in table {
        let key = format!("{prefix}{}", name.get_ref());
        match value.get_ref() {
            DeValue::Table(inner) if !inner.is_empty() => flatten(&format!("{key}."), inner, sink)?,
            DeValue::String(text) => sink.push(Ok(Record::new(key, text.as_bytes())))?,
            DeValue::Datetime(time) => sink.push(Ok(Record::new(key, time.to_string())))?,
            DeValue::Float(number) => sink.push(Ok(Record::new(key, number.as_str())))?,
            other => sink.push(Ok(Record::new(key, json(other))))?,
        }
    }
    Ok(())
}

fn json(value: &DeValue<'_>) -> String {
    let string = |text: &str| Value::from(text).to_string();
    match value {
        DeValue::String(text) => string(text),
        DeValue::Datetime(time) => string(&time.to_string()),
        DeValue::Boolean(flag) => flag.to_string(),
        DeValue::Integer(number) => i128::from_str_radix(number.as_str(), number.radix())
            .map_or_else(|_| string(&number.to_string()), |number| number.to_string()),
        // JSON has no infinity.
        DeValue::Float(number) if number.as_str().ends_with(char::is_alphabetic) => string(number.as_str()),
        DeValue::Float(number) => number.as_str().trim_start_matches('+').to_owned(),
        DeValue::Array(items) => format!("[{}]", joined(items.iter().map(|item| json(item.get_ref())), ",")),
        DeValue::Table(table) => {
            let members = table
                .iter()
                .map(|(name, value)| format!("{}:{}", string(name.get_ref()), json(value.get_ref())));
            format!("{{{}}}", joined(members, ","))
        }
    }
}
