//! How a library function in Rust takes its arguments, allocates and fails.
//!
//! Rust can raise only mlua's userdata. So a function returns `true` and its results, or `false` and an error, and a
//! wrapper in Lua raises that. It runs without the allocator's limit, and allocates only through `Call` and `Output`.

use mlua::{BorrowedBytes, Function, IntoLuaMulti, Lua, MultiValue, Table, Value};

use crate::budget::{Budget, unlimited};
use crate::errors::PRELUDE_SOURCE;
use crate::limits::{BYTES_PER_STEP, CALL_STEPS, FRACTION_STEPS, VALUE_STEPS};
use crate::number;

/// The key in Lua's registry of a function that wraps a Rust function in a Lua one. The wrapper raises the Rust
/// function's errors as plain Lua values.
const WRAP: &str = "gtstore.wrap";
const WRAP_SOURCE: &str = "
    local error = error
    local function finish(ok, ...)
        if ok then return ... end
        error((...), 0)
    end
    return function(inner) return function(...) return finish(inner(...)) end end";

/// Wraps `inner`, which must return either `true` and a value, or `false` and an error. The wrapper returns the value,
/// or raises the error unchanged. `lua` must be a sandbox's state.
pub fn raising(lua: &Lua, inner: Function) -> mlua::Result<Function> {
    lua.named_registry_value::<Function>(WRAP)?.call(inner)
}

/// Why a library function fails.
#[derive(Debug)]
pub(crate) enum Fault {
    /// An error for the script, to which the caller's position is added.
    Message(String),
    /// The argument at this position, counted from 1, is wrong. The text says why.
    Argument(usize, String),
    /// A limit has stopped the script, or mlua has failed.
    Lua(mlua::Error),
}

impl From<mlua::Error> for Fault {
    fn from(error: mlua::Error) -> Fault {
        Fault::Lua(error)
    }
}

impl From<&str> for Fault {
    fn from(message: &str) -> Fault {
        Fault::Message(message.to_owned())
    }
}

impl Fault {
    pub(crate) fn argument(position: usize, why: &str) -> Fault {
        Fault::Argument(position, why.to_owned())
    }

    /// The message that `luaL_error` or `luaL_argerror` would give. Level 1 of the stack is the wrapper, and level 2
    /// its caller.
    fn into_text(self, lua: &Lua) -> mlua::Result<String> {
        let message = match self {
            Fault::Lua(error) => return Err(error),
            Fault::Message(message) => message,
            Fault::Argument(position, why) => {
                let called = lua.inspect_stack(1, |frame| {
                    let names = frame.names();
                    (names.name.map(String::from), names.name_what == Some("method"))
                });
                let (name, is_method) = called.unwrap_or_default();
                let position = position.saturating_sub(is_method.into());
                format!("bad argument #{position} to '{}' ({why})", name.as_deref().unwrap_or("?"))
            }
        };
        let position = lua.inspect_stack(2, |frame| {
            Some(format!("{}:{}: ", frame.source().short_src?, frame.current_line()?))
        });
        Ok(position.flatten().unwrap_or_default() + &message)
    }
}

pub(crate) type Results = Result<MultiValue, Fault>;
/// A library function without state, and its name.
pub(crate) type Entry = (&'static str, fn(&Call<'_>) -> Results);

/// Turns Rust functions into library functions that scripts can call.
#[derive(Clone)]
pub(crate) struct Natives {
    budget: Budget,
    /// Lua's own `next`. mlua's iterators cannot be used: they borrow their table or nest C calls, of which Lua allows
    /// only 200.
    next: Function,
    /// Lua's `rawequal`, which allocates nothing. Calling it tests whether the C stack has room for one more call.
    rawequal: Function,
}

impl Natives {
    pub(crate) fn new(lua: &Lua, budget: &Budget) -> mlua::Result<Natives> {
        let wrap: Function = lua.load(WRAP_SOURCE).set_name(PRELUDE_SOURCE).call(())?;
        lua.set_named_registry_value(WRAP, wrap)?;
        let globals = lua.globals();
        Ok(Natives {
            budget: budget.clone(),
            next: globals.raw_get("next")?,
            rawequal: globals.raw_get("rawequal")?,
        })
    }

    pub(crate) fn library(&self, lua: &Lua, entries: &[Entry]) -> mlua::Result<Table> {
        let library = lua.create_table()?;
        for &(name, body) in entries {
            library.raw_set(name, self.function(lua, body)?)?;
        }
        Ok(library)
    }

    pub(crate) fn function(
        &self,
        lua: &Lua,
        body: impl Fn(&Call<'_>) -> Results + 'static,
    ) -> mlua::Result<Function> {
        let natives = self.clone();
        let inner = lua
            .create_function(move |lua, arguments| unlimited(lua, || natives.call(lua, arguments, &body)))?;
        raising(lua, inner)
    }

    fn call(
        &self,
        lua: &Lua,
        arguments: MultiValue,
        body: &dyn Fn(&Call<'_>) -> Results,
    ) -> mlua::Result<MultiValue> {
        self.budget.charge(CALL_STEPS + arguments.len() * VALUE_STEPS)?;
        // Any allocation may call one of mlua's finalizers. If that C call exceeded Lua's nesting limit, Lua would
        // longjmp out of the unprotected allocation and over these Rust frames. So first make a harmless C call at the
        // same depth, under protection.
        self.rawequal.call::<()>((false, false))?;
        match body(&Call { lua, budget: &self.budget, natives: self, arguments }) {
            Ok(mut results) => {
                results.push_front(Value::Boolean(true));
                Ok(results)
            }
            Err(fault) => (false, fault.into_text(lua)?).into_lua_multi(lua),
        }
    }
}

/// One call of a library function. Positions of arguments count from 1.
pub(crate) struct Call<'a> {
    pub lua: &'a Lua,
    pub budget: &'a Budget,
    pub natives: &'a Natives,
    pub arguments: MultiValue,
}

impl Call<'_> {
    /// The argument, unless it is absent or nil.
    pub(crate) fn given(&self, position: usize) -> Option<&Value> {
        self.arguments.get(position - 1).filter(|value| !value.is_nil())
    }

    /// The argument as a string. A number is converted, as in Lua.
    pub(crate) fn bytes(&self, position: usize) -> Result<BorrowedBytes, Fault> {
        let string = match self.given(position) {
            Some(Value::String(string)) => return Ok(string.as_bytes()),
            Some(number @ (Value::Integer(_) | Value::Number(_))) => {
                self.budget.charge(FRACTION_STEPS)?;
                self.lua.coerce_string(number.clone())?
            }
            _ => None,
        };
        string.map(|string| string.as_bytes()).ok_or_else(|| self.expected(position, "string"))
    }

    /// The argument as a number. A numeric string is converted, as in Lua.
    pub(crate) fn number(&self, position: usize) -> Result<f64, Fault> {
        let number = match self.given(position) {
            Some(value) => self.coerce(value)?,
            None => None,
        };
        number.ok_or_else(|| self.expected(position, "number"))
    }

    pub(crate) fn coerce(&self, value: &Value) -> Result<Option<f64>, Fault> {
        let Value::String(string) = value else { return Ok(number::of(value)) };
        self.budget.charge(VALUE_STEPS + string.as_bytes().len())?;
        Ok(self.lua.coerce_number(value.clone())?)
    }

    pub(crate) fn integer(&self, position: usize) -> Result<i64, Fault> {
        Ok(self.number(position)? as i64)
    }

    pub(crate) fn integer_or(&self, position: usize, default: i64) -> Result<i64, Fault> {
        self.given(position).map_or(Ok(default), |_| self.integer(position))
    }

    pub(crate) fn expected(&self, position: usize, wanted: &str) -> Fault {
        let got = self.arguments.get(position - 1).map_or("no value", type_name);
        Fault::Argument(position, format!("{wanted} expected, got {got}"))
    }

    /// Charges steps and reserves memory for one more value, whose contents take `bytes` bytes.
    pub(crate) fn allocate(&self, bytes: usize) -> Result<(), Fault> {
        self.budget.reserve(self.lua, bytes)?;
        Ok(self.budget.charge(VALUE_STEPS + bytes / BYTES_PER_STEP)?)
    }

    pub(crate) fn string(&self, bytes: &[u8]) -> Result<Value, Fault> {
        self.allocate(bytes.len())?;
        Ok(Value::String(self.lua.create_string(bytes)?))
    }

    pub(crate) fn table(&self) -> Result<Table, Fault> {
        self.allocate(0)?;
        Ok(self.lua.create_table()?)
    }

    pub(crate) fn set(&self, table: &Table, key: Value, value: Value) -> Result<(), Fault> {
        self.allocate(0)?;
        Ok(table.raw_set(key, value)?)
    }

    pub(crate) fn element(&self, table: &Table, index: i64) -> Result<Value, Fault> {
        self.budget.charge(VALUE_STEPS)?;
        Ok(table.raw_get(index)?)
    }

    /// The table's entry after `key`, or its first entry if `key` is nil.
    pub(crate) fn next(&self, table: &Table, key: &Value) -> Result<Option<(Value, Value)>, Fault> {
        self.budget.charge(2 * VALUE_STEPS)?;
        let entry: (Value, Value) = self.natives.next.call((table, key))?;
        Ok(Some(entry).filter(|(key, _)| !key.is_nil()))
    }

    /// If all keys of a table are positive integers: their number, and the highest of them.
    pub(crate) fn indexes(&self, table: &Table) -> Result<Option<(i64, i64)>, Fault> {
        let (mut count, mut highest, mut key) = (0, 0, Value::Nil);
        while let Some((next, _)) = self.next(table, &key)? {
            let Value::Integer(index @ 1..) = next else { return Ok(None) };
            (count, highest, key) = (count + 1, highest.max(index), next);
        }
        Ok(Some((count, highest)))
    }
}

/// Collects the results of a call, with spare capacity for the success flag that is put before them.
pub(crate) fn results<const N: usize>(values: [Value; N]) -> Results {
    let mut results = MultiValue::with_capacity(N + 1);
    results.extend(values);
    Ok(results)
}

/// The name of a value's type, as Lua's `type` returns it.
pub(crate) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) => "userdata",
        other => other.type_name(),
    }
}

/// What a C function sees of a string: the bytes before the first zero.
pub(crate) fn until_zero(bytes: &[u8]) -> &[u8] {
    &bytes[..memchr::memchr(0, bytes).unwrap_or(bytes.len())]
}

/// A string that is being built. It grows only within the run's memory.
pub(crate) struct Output<'a> {
    call: &'a Call<'a>,
    bytes: Vec<u8>,
}

impl<'a> Output<'a> {
    pub(crate) fn new(call: &'a Call<'a>) -> Output<'a> {
        Output { call, bytes: Vec::with_capacity(128) }
    }

    #[inline]
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        if bytes.len() > self.bytes.capacity() - self.bytes.len() {
            self.call.allocate(self.bytes.len() + bytes.len())?;
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    /// Writes a number as `%.{digits}g` does.
    pub(crate) fn push_number(&mut self, number: f64, digits: usize) -> Result<(), Fault> {
        if let Some(text) = number::small_integer(number, digits, &mut [0; _]) {
            return self.push(text);
        }
        self.call.budget.charge(FRACTION_STEPS)?;
        self.push(number::general(number, digits).as_bytes())
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn finish(self) -> Result<Value, Fault> {
        self.call.string(&self.bytes)
    }
}
