//! The table `redis`, by which a script reaches the store.

use super::Digest;
use super::convert::{line_of, wrap};
use gtstore_lua::Budget;
use gtstore_lua::mlua::{Function, Lua, Result, Table, Value};

/// Lua source for the functions, such as `redis.call`, that depend on which script is running. They call `hook[1]`,
/// which is [`Bridge::serve`](super::bridge::Bridge::serve). It gets the arguments in a table, because mlua can hold
/// only some 8,000 values at once.
const CALLS: &str = r#"
local redis, hook, error, select = ...
function redis.call(...)
    local ok, reply = hook[1](true, select('#', ...), {...})
    if ok then return reply end
    error(reply, 0)
end
function redis.pcall(...)
    local _, reply = hook[1](true, select('#', ...), {...})
    return reply
end
function redis.setresp(...)
    local ok, reply = hook[1](false, select('#', ...), {...})
    if not ok then error(reply, 0) end
end
function redis.replicate_commands() return true end
function redis.set_repl() end
function redis.breakpoint() return false end
function redis.debug() end
"#;

const NUMBERS: [(&str, i32); 10] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
    ("REDIS_VERSION_NUM", 0x07_04_00),
];

/// The work that is charged for hashing one byte, and for writing one line of the log, in steps of about a nanosecond.
const HASHED_BYTE_STEPS: usize = 4;
const LOGGED_LINE_STEPS: usize = 100_000;

pub(super) fn table(lua: &Lua, budget: &Budget, hook: &Table) -> Result<Table> {
    let redis = lua.create_table()?;
    NUMBERS.into_iter().try_for_each(|(name, number)| redis.raw_set(name, number))?;
    redis.raw_set("REDIS_VERSION", crate::REDIS_VERSION)?;
    redis.raw_set("status_reply", lua.create_function(|lua, args| reply(lua, "ok", args))?)?;
    redis.raw_set("error_reply", lua.create_function(|lua, args| reply(lua, "err", args))?)?;
    let (hashing, logging) = (budget.clone(), budget.clone());
    let sha1hex = lua.create_function(move |lua, args| sha1hex(lua, &hashing, args))?;
    redis.raw_set("sha1hex", gtstore_lua::raising(lua, sha1hex)?)?;
    let log = lua.create_function(move |lua, args| log(lua, &logging, args))?;
    redis.raw_set("log", gtstore_lua::raising(lua, log)?)?;
    let global = |name: &str| lua.globals().raw_get::<Function>(name);
    lua.load(CALLS).set_name("=redis").call::<()>((&redis, hook, global("error")?, global("select")?))?;
    Ok(redis)
}

/// `redis.status_reply` and `redis.error_reply`. An error of one word gets `ERR` before it.
fn reply(lua: &Lua, field: &str, args: (Value, Value)) -> Result<Value> {
    let (Value::String(text), Value::Nil) = args else {
        return wrap(lua, "err", "ERR wrong number or type of arguments");
    };
    if field == "ok" {
        return wrap(lua, field, text);
    }
    let line = line_of(&text.as_bytes());
    let line = line.strip_prefix('-').unwrap_or(&line);
    wrap(lua, field, if line.contains(' ') { line.to_owned() } else { format!("ERR {line}") })
}

fn sha1hex(lua: &Lua, budget: &Budget, (value, more): (Value, Value)) -> Result<(bool, Value)> {
    if value.is_nil() || !more.is_nil() {
        return Ok((false, wrap(lua, "err", "ERR wrong number of arguments")?));
    }
    let text = lua.coerce_string(value)?.map_or_else(|| lua.create_string(""), Ok)?;
    budget.charge(HASHED_BYTE_STEPS * text.as_bytes().len())?;
    Ok((true, Value::String(lua.create_string(Digest::of(&text.as_bytes()).to_string())?)))
}

/// `redis.log`. Any user who may run scripts could fill the log, so all levels are logged as `debug`, and only the
/// first four arguments.
fn log(lua: &Lua, budget: &Budget, args: (Value, Value, Value, Value, Value)) -> Result<(bool, Value)> {
    let (level, words) = (args.0, [args.1, args.2, args.3, args.4]);
    let why = match level {
        _ if words.iter().all(Value::is_nil) => "ERR redis.log() requires two arguments or more.",
        Value::Integer(0..4) => {
            budget.charge(LOGGED_LINE_STEPS)?;
            if log::log_enabled!(log::Level::Debug) {
                let words = words.into_iter().filter_map(|word| lua.coerce_string(word).ok()?);
                let words: Vec<_> = words.map(|word| line_of(&word.as_bytes())).collect();
                log::debug!("a script says: {}", words.join(" ").escape_debug());
            }
            return Ok((true, Value::Nil));
        }
        Value::Integer(_) | Value::Number(_) => "ERR Invalid log level.",
        _ => "ERR First argument must be a number (log level).",
    };
    Ok((false, wrap(lua, "err", why)?))
}
