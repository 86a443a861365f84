//! Replies as Lua values, and Lua values as words and replies, by the rules of Redis.
//!
//! A script's values are read without their metatables, so no Lua code runs here. The interpreter's hook that enforces
//! the time limit does not run either, and colliding table keys can make a conversion slow. So both directions check
//! the script's time budget at each value.

use super::interpreter::TOO_LONG;
use crate::commands::{View, Work, reply_too_large};
use crate::limits::{REDIS_BATCH_REPLY_BYTES_MAX, REDIS_REPLY_DEPTH_MAX};
use crate::reply::{Reply, double_text};
use bytes::Bytes;
use gtstore_lua::Budget;
use gtstore_lua::mlua::{self, IntoLua, Lua, Table, Value};

/// Most bytes of an error or a status from a script. A longer one is cut.
const LINE_BYTES_MAX: usize = 8 << 10;
/// The work that is charged for reading one value of a script's result, in steps of about a nanosecond.
const VALUE_STEPS: usize = 200;

/// What `redis.setresp` has chosen.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Protocol {
    #[default]
    Two,
    Three,
}

/// Reads a script's result. Its tables may contain each other, so the reply's size is counted as it grows.
struct Reader<'a> {
    protocol: Protocol,
    work: &'a Work,
    budget: &'a Budget,
    room: usize,
}

/// An argument of `redis.call`; none unless it is a string or a number.
pub(super) fn to_word(value: &Value) -> Option<Bytes> {
    match value {
        Value::String(text) => Some(Bytes::copy_from_slice(&text.as_bytes())),
        Value::Integer(number) => Some(number.to_string().into()),
        Value::Number(number) => Some(double_text(*number).into()),
        _ => None,
    }
}

pub(super) fn to_lua(lua: &Lua, reply: &Reply, protocol: Protocol, budget: &Budget) -> mlua::Result<Value> {
    use Protocol::{Three, Two};
    let string = |bytes: &[u8]| lua.create_string(bytes).map(Value::String);
    let value = |reply: &Reply| budget.check_clock().and_then(|()| to_lua(lua, reply, protocol, budget));
    match (reply, protocol) {
        (Reply::Status(text), _) => wrap(lua, "ok", *text),
        (Reply::Line(text), _) => wrap(lua, "ok", text.as_str()),
        (Reply::Error(error), _) => wrap(lua, "err", &*error.text),
        (Reply::Integer(number), _) => Ok(Value::Number(*number as f64)),
        (Reply::Boolean(is_so), Two) => Ok(Value::Integer((*is_so).into())),
        (Reply::Boolean(is_so), Three) => Ok(Value::Boolean(*is_so)),
        (Reply::Bulk(bytes), _) => string(bytes),
        (Reply::Text(text), _) => string(text.as_bytes()),
        (Reply::Double(number), Two) => string(double_text(*number).as_bytes()),
        (Reply::Double(number), Three) => wrap(lua, "double", *number),
        (Reply::Nil | Reply::NilArray, Two) => Ok(Value::Boolean(false)),
        (Reply::Nil | Reply::NilArray, Three) => Ok(Value::Nil),
        (Reply::Array(items) | Reply::Publishing(items), _) | (Reply::Set(items), Two) => {
            sequence(lua, items.len(), items.iter().map(value))
        }
        (Reply::Set(items), Three) => {
            wrap(lua, "set", mapping(lua, items.iter().map(|item| Ok((value(item)?, Value::Boolean(true)))))?)
        }
        (Reply::Map(pairs) | Reply::Pairs(pairs), Two) => {
            sequence(lua, 2 * pairs.len(), pairs.iter().flat_map(|(name, item)| [name, item]).map(value))
        }
        (Reply::Map(pairs) | Reply::Keyed(pairs), Three) => {
            wrap(lua, "map", mapping(lua, pairs.iter().map(|(name, item)| Ok((value(name)?, value(item)?))))?)
        }
        (Reply::Pairs(pairs), Three) | (Reply::Keyed(pairs), Two) => {
            let pair = |(name, item): &(Reply, Reply)| sequence(lua, 2, [name, item].into_iter().map(value));
            sequence(lua, pairs.len(), pairs.iter().map(pair))
        }
    }
}

/// Converts a script's result to a reply. Returns `Err` if a limit was exceeded.
pub(super) fn to_reply(
    value: &Value,
    protocol: Protocol,
    view: &View<'_>,
    budget: &Budget,
) -> Result<Reply, Reply> {
    Reader { protocol, work: view.work(), budget, room: view.limits().bytes(REDIS_BATCH_REPLY_BYTES_MAX) }
        .read(value, REDIS_REPLY_DEPTH_MAX - 2)
}

/// A table with one field, such as `{ok = "OK"}`.
pub(super) fn wrap(lua: &Lua, field: &str, value: impl IntoLua) -> mlua::Result<Value> {
    let table = lua.create_table_with_capacity(0, 1)?;
    table.raw_set(field, value).map(|()| Value::Table(table))
}

/// The text of a table such as `{err = "ERR no"}`.
pub(super) fn error_text(table: &Table) -> Option<String> {
    Some(line_of(&table.raw_get::<Value>("err").ok()?.as_string()?.as_bytes()))
}

/// Any bytes as one line of a reply.
pub(super) fn line_of(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.get(..LINE_BYTES_MAX).unwrap_or(bytes)).replace(['\r', '\n'], " ")
}

fn sequence(
    lua: &Lua,
    length: usize,
    items: impl Iterator<Item = mlua::Result<Value>>,
) -> mlua::Result<Value> {
    let table = lua.create_table_with_capacity(length, 0)?;
    (1..).zip(items).try_for_each(|(at, item): (usize, _)| table.raw_set(at, item?))?;
    Ok(Value::Table(table))
}

fn mapping(lua: &Lua, mut pairs: impl Iterator<Item = mlua::Result<(Value, Value)>>) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    pairs.try_for_each(|pair| pair.and_then(|(name, item)| table.raw_set(name, item))).map(|()| table)
}

impl Reader<'_> {
    fn read(&mut self, value: &Value, depth: u8) -> Result<Reply, Reply> {
        self.take(size_of::<Reply>())?;
        self.work.reserve(VALUE_STEPS)?;
        self.budget.check_clock().map_err(|_| TOO_LONG)?;
        Ok(match value {
            Value::Boolean(is_so) if self.protocol == Protocol::Three => Reply::Boolean(*is_so),
            Value::Boolean(true) => Reply::Integer(1),
            Value::Integer(number) => Reply::Integer(*number),
            Value::Number(number) => Reply::Integer(*number as i64),
            Value::String(text) => {
                self.take(text.as_bytes().len())?;
                Reply::Bulk(Bytes::copy_from_slice(&text.as_bytes()))
            }
            Value::Table(table) => {
                let too_deep =
                    Reply::fixed_error("ERR the script's result is nested too deeply; nothing was changed");
                self.read_table(table, depth.checked_sub(1).ok_or(too_deep)?)?
            }
            _ => Reply::Nil,
        })
    }

    fn read_table(&mut self, table: &Table, depth: u8) -> Result<Reply, Reply> {
        let field = |table: &Table, name: &str| table.raw_get(name).unwrap_or(Value::Nil);
        let mut items = Vec::new();
        if let Some(text) = error_text(table) {
            self.take(text.len())?;
            return Ok(Reply::error(text));
        }
        if let Value::String(text) = field(table, "ok") {
            let text = line_of(&text.as_bytes());
            self.take(text.len())?;
            return Ok(if text == "OK" { Reply::OK } else { Reply::Line(text) });
        }
        while let Ok(item) = table.raw_get::<Value>(items.len() + 1)
            && !item.is_nil()
        {
            items.push(self.read(&item, depth)?);
        }
        if !items.is_empty() {
            return Ok(Reply::Array(items));
        }
        match ["double", "map", "set", "big_number", "verbatim_string"].map(|name| field(table, name)) {
            [Value::Number(number), ..] => Ok(Reply::Double(number)),
            [Value::Integer(number), ..] => Ok(Reply::Double(number as f64)),
            [_, Value::Table(map), ..] => {
                let pairs = map.pairs::<Value, Value>().flatten();
                let pairs =
                    pairs.map(|(name, item)| Ok((self.read(&name, depth)?, self.read(&item, depth)?)));
                pairs.collect::<Result<_, _>>().map(Reply::Map)
            }
            [_, _, Value::Table(set), ..] => {
                let members =
                    set.pairs::<Value, Value>().flatten().map(|(member, _)| self.read(&member, depth));
                members.collect::<Result<_, _>>().map(Reply::Set)
            }
            [.., digits @ Value::String(_), _] => self.read(&digits, depth),
            [.., Value::Table(text)] => self.read(&field(&text, "string"), depth),
            _ => Ok(Reply::Array(items)),
        }
    }

    fn take(&mut self, bytes: usize) -> Result<(), Reply> {
        self.room = self.room.checked_sub(bytes).ok_or_else(reply_too_large)?;
        Ok(())
    }
}
