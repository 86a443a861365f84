//! Tests of the sandbox through its public interface, and their shared helpers.

mod bounds;
mod collisions;
mod isolation;
mod properties;
mod recorded;

use mlua::{MultiValue, Value};

use crate::{Failure, KeyHash, Limits, Sandbox, raising};

const LIMITS: Limits = Limits { steps: 20_000_000, memory_bytes: 8 << 20 };
const NONE: &[&[u8]] = &[];

/// A sandbox whose `redis` has `echo`, `fail`, `abort`, `broken`, `large` and a nested table.
fn sandbox() -> Sandbox {
    sandbox_with(KeyHash::Whole)
}

fn sandbox_with(key_hash: KeyHash) -> Sandbox {
    Sandbox::new(key_hash, |lua, budget| {
        let redis = lua.create_table()?;
        redis.set(
            "echo",
            raising(lua, lua.create_function(|_, mut values: MultiValue| Ok((true, values.pop_back())))?)?,
        )?;
        redis.set("fail", raising(lua, lua.create_function(|_, value: Value| Ok((false, value)))?)?)?;
        let budget = budget.clone();
        redis.set("abort", lua.create_function(move |_, ()| Err::<(), _>(budget.abort()))?)?;
        redis.set("broken", lua.create_function(|_, ()| Err::<(), _>(mlua::Error::runtime("broken")))?)?;
        redis.set("large", lua.create_function(|lua, bytes: usize| lua.create_string(vec![0; bytes]))?)?;
        redis.set("nested", lua.create_table_from([("level", 1)])?)?;
        Ok(redis)
    })
    .unwrap()
}

fn run_with(sandbox: &Sandbox, text: &str, args: &[&[u8]], limits: Limits) -> Result<Value, Failure> {
    let script = sandbox.compile(text.as_bytes()).unwrap_or_else(|error| panic!("{error}: {text}"));
    sandbox.run(&script, NONE, args, 0, limits)
}

/// The result or the failure, as text.
fn outcome(sandbox: &Sandbox, text: &str) -> String {
    describe(run_with(sandbox, text, NONE, LIMITS))
}

fn describe(result: Result<Value, Failure>) -> String {
    match result {
        Ok(value) => value.to_string().unwrap(),
        Err(Failure::Raised { value, line }) => format!("{} at {line:?}", value.to_string().unwrap()),
        Err(limit) => format!("{limit:?}"),
    }
}

/// Lua source, on one line, of a function `show` that writes its arguments as printable text.
const SHOW: &str = "local function show(...) local out = '' for i = 1, select('#', ...) do \
    local value, text = (select(i, ...)), '' \
    if type(value) == 'string' then for j = 1, #value do local byte = value:byte(j) \
        text = text .. (byte >= 32 and byte < 127 and string.char(byte) or '<' .. byte .. '>') end \
        text = \"'\" .. text .. \"'\" \
    elseif type(value) == 'number' then text = string.format('%.17g', value) \
    elseif type(value) == 'table' then for k, v in pairs(value) do text = text .. show(k) .. '=' .. show(v) .. ';' end \
        text = '{' .. text .. '}' \
    elseif type(value) == 'boolean' then text = tostring(value) else text = type(value) end \
    out = out .. (i > 1 and ' ' or '') .. text end return out end ";
