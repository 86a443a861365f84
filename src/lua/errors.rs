//! Converts errors when they are caught, either by a script or by the sandbox.
//!
//! A script sees only plain values, never mlua's userdata, and no position inside the prelude.

use mlua::{Lua, Value};

use crate::budget::{Budget, End};
use crate::limits::{BYTES_PER_STEP, ERROR_STEPS, FRAMES_SEARCHED};

/// The chunk names of the script and of the prelude, which Lua puts in error positions.
pub(crate) const SCRIPT_SOURCE: &str = "@user_script";
pub(crate) const PRELUDE_SOURCE: &str = "=(prelude)";
/// The prefix that Lua puts on the message of an error raised in `prelude.lua`, the sandbox's own Lua code.
const PRELUDE_POSITION: &[u8] = b"(prelude):";
/// The error message that Lua raises when an allocation fails.
const OUT_OF_MEMORY: &[u8] = b"not enough memory";

/// The current line of the innermost script function on the stack.
pub(crate) fn script_line(lua: &Lua) -> Option<u32> {
    let line_at = |level| {
        lua.inspect_stack(level, |frame| {
            frame.current_line().filter(|_| frame.source().source.as_deref() == Some(SCRIPT_SOURCE))
        })
    };
    (1..=FRAMES_SEARCHED).map_while(line_at).flatten().next().and_then(|line| line.try_into().ok())
}

/// Converts an error to a plain value that the script may see. An out-of-memory error ends the run.
pub(crate) fn plain(lua: &Lua, budget: &Budget, error: Value, line: Option<u32>) -> Value {
    let unchanged = if error.is_error() { Value::Nil } else { error.clone() };
    // The conversion can itself fail: if the run has ended, or if C calls are nested too deeply for one more.
    convert(lua, budget, error, line).unwrap_or_else(|failure| {
        if let mlua::Error::MemoryError(_) = failure {
            budget.finish(End::TooLarge);
        }
        unchanged
    })
}

fn convert(lua: &Lua, budget: &Budget, error: Value, line: Option<u32>) -> mlua::Result<Value> {
    budget.charge(ERROR_STEPS)?;
    if let Value::Error(error) = &error {
        let mut cause = &**error;
        while let mlua::Error::CallbackError { cause: inner, .. } = cause {
            cause = inner;
        }
        if let mlua::Error::MemoryError(_) = cause {
            return Err(budget.finish(End::TooLarge));
        }
        return positioned(lua, line, cause.to_string().as_bytes());
    }
    let Some(text) = error.as_string().map(|text| text.as_bytes()) else { return Ok(error) };
    budget.charge(text.len() / BYTES_PER_STEP)?;
    if *text == *OUT_OF_MEMORY {
        return Err(budget.finish(End::TooLarge));
    }
    let after_line = |rest: &[u8]| rest.iter().take_while(|byte| byte.is_ascii_digit()).count() + ": ".len();
    match text.strip_prefix(PRELUDE_POSITION).and_then(|rest| rest.get(after_line(rest)..)) {
        Some(message) => positioned(lua, line, message),
        None => Ok(error),
    }
}

fn positioned(lua: &Lua, line: Option<u32>, message: &[u8]) -> mlua::Result<Value> {
    let position = line.map(|line| format!("user_script:{line}: ")).unwrap_or_default();
    lua.create_string([position.as_bytes(), message].concat()).map(Value::String)
}
