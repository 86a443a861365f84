//! The Lua state: setting it up, compiling a script, and running one within its limits.
//!
//! A run leaves nothing behind that another could see. Everything that is shared is read-only, or is reset here.

use std::cell::Cell;
use std::fmt;
use std::rc::Rc;

use mlua::chunk::ChunkMode;
use mlua::{Function, HookTriggers, Lua, LuaOptions, LuaString, RegistryKey, StdLib, Table, Value, VmState};

use crate::budget::{Budget, End, Limits};
use crate::errors::{self, PRELUDE_SOURCE, SCRIPT_SOURCE};
use crate::limits::{
    BRANCHES_MAX, BYTES_PER_STEP, COMPILE_NS, GARBAGE_BYTES, HOOK_INSTRUCTIONS, SCRIPT_BYTES_MAX,
    SHRINK_BYTES, VALUE_STEPS, WATCHED_NS_PER_STEP,
};
use crate::native::Natives;
use crate::random::Random;
use crate::{bit, bytecode, cjson, cmsgpack, strings, structs};

/// A compiled script. It runs only in the sandbox that compiled it, which frees it once all clones are dropped.
#[derive(Clone, Debug)]
pub struct Script(Rc<RegistryKey>);

/// Why a run has no result.
#[derive(Debug)]
pub enum Failure {
    /// The script has raised `value`, such as a string or `{err = ...}`, at this line.
    Raised { value: Value, line: Option<u32> },
    /// The script has exceeded its limit on work or time, or was aborted.
    TooLong,
    /// The script has used up its memory.
    TooLarge,
}

/// Which bytes of a string are hashed for its place in a table, and so decide the order of `pairs`. For strings of
/// under 32 bytes both variants give the same hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyHash {
    Whole,
    /// At most 31 bytes, as in Lua 5.1.5. A table takes quadratic time for keys that differ only in other bytes.
    Sampled,
}

/// One Lua state, which all scripts of a node use in turn.
pub struct Sandbox {
    lua: Lua,
    budget: Budget,
    /// The table of globals, and the read-only view of it that scripts have.
    globals: Table,
    environment: Table,
    /// The Lua strings `KEYS` and `ARGV`, which name the globals that hold a run's inputs.
    inputs: [LuaString; 2],
    /// Lua's own `xpcall`, by which scripts are run. `caught` is its error handler, which stores the script's current
    /// line in `line`.
    xpcall: Function,
    caught: Function,
    line: Rc<Cell<Option<u32>>>,
    /// Sets how much work the interpreter may do inside single instructions (see `vendor/lbound.h`), and returns
    /// whether the previous allowance was exceeded.
    allow: Function,
    random: Random,
    json: cjson::Shared,
    /// The size of the Lua state, in bytes, after the last garbage collection between two scripts.
    settled_bytes: Cell<usize>,
}

impl Sandbox {
    /// Creates a sandbox. `install` must return the table that scripts know as `redis` and `server`.
    pub fn new(
        key_hash: KeyHash,
        install: impl FnOnce(&Lua, &Budget) -> mlua::Result<Table>,
    ) -> mlua::Result<Sandbox> {
        let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::new())?;
        if key_hash == KeyHash::Sampled {
            lua.globals().raw_get::<Function>("samplekeys")?.call::<()>(())?;
        }
        let budget = Budget::new();
        let natives = Natives::new(&lua, &budget)?;
        let (random, json, line) = (Random::default(), cjson::Shared::default(), Rc::new(Cell::new(None)));

        let caught = lua.create_function({
            let (budget, line) = (budget.clone(), line.clone());
            move |lua, error: Value| {
                line.set(errors::script_line(lua));
                Ok((errors::plain(lua, &budget, error, line.get()), budget.end().is_some()))
            }
        })?;
        let host = meters(&lua, &budget)?;
        host.raw_set("caught", &caught)?;
        host.raw_set("strings", strings::library(&lua, &natives)?)?;
        host.raw_set("random", random.library(&lua, &natives)?)?;
        host.raw_set("bit", bit::library(&lua, &natives)?)?;
        host.raw_set("cjson", cjson::library(&lua, &natives, &json)?)?;
        host.raw_set("cmsgpack", cmsgpack::library(&lua, &natives)?)?;
        host.raw_set("struct", structs::library(&lua, &natives)?)?;
        host.raw_set("redis", install(&lua, &budget)?)?;
        let (globals, environment) =
            lua.load(include_str!("prelude.lua")).set_name(PRELUDE_SOURCE).call(host)?;

        Ok(Sandbox {
            inputs: [lua.create_string("KEYS")?, lua.create_string("ARGV")?],
            xpcall: lua.globals().raw_get("xpcall")?,
            allow: lua.globals().raw_get("allow")?,
            settled_bytes: Cell::new(lua.used_memory()),
            lua,
            budget,
            globals,
            environment,
            caught,
            line,
            random,
            json,
        })
    }

    /// The Lua state. Read a script's tables with raw access only: their metamethods are the script's code.
    pub fn lua(&self) -> &Lua {
        &self.lua
    }

    pub fn budget(&self) -> &Budget {
        &self.budget
    }

    /// Sets a clock, so that a run also ends as too long once it has taken two nanoseconds per step of its limit. This
    /// catches work that costs more than it is charged. Only the first call has an effect.
    pub fn watch(&self, clock_ns: impl Fn() -> u64 + 'static) {
        self.budget.watch(Box::new(clock_ns));
    }

    /// Compiles source text. The error is Lua's message.
    pub fn compile(&self, text: &[u8]) -> Result<Script, String> {
        if text.len() > SCRIPT_BYTES_MAX {
            return Err(format!("user_script: longer than {SCRIPT_BYTES_MAX} bytes"));
        }
        let words = text.split(|&byte| !byte.is_ascii_alphabetic());
        if words.filter(|word| matches!(*word, b"and" | b"or" | b"elseif" | b"break")).count() > BRANCHES_MAX
        {
            return Err(format!(
                "user_script: more than {BRANCHES_MAX} of 'and', 'or', 'elseif' and 'break'"
            ));
        }
        self.lua.expire_registry_values();
        self.settle();
        // Stop the collector, because the parser does not protect the chunk's name from it.
        self.lua.gc_stop();
        let script = self.load(text);
        self.lua.gc_restart();
        script.map_err(|error| match error {
            mlua::Error::SyntaxError { message, .. } | mlua::Error::RuntimeError(message) => message,
            other => other.to_string(),
        })
    }

    /// Runs a script and returns its first result. `seed` decides what `math.random` gives.
    pub fn run(
        &self,
        script: &Script,
        keys: &[impl AsRef<[u8]>],
        args: &[impl AsRef<[u8]>],
        seed: u64,
        limits: Limits,
    ) -> Result<Value, Failure> {
        self.settle();
        self.random.reset(seed);
        self.json.take();
        self.line.set(None);
        self.budget.begin(limits.steps);
        let outcome = self
            .input(&self.inputs[0], keys)
            .and_then(|()| self.input(&self.inputs[1], args))
            .and_then(|()| self.call(script, limits));
        self.conclude(outcome)
    }

    fn load(&self, text: &[u8]) -> mlua::Result<Script> {
        let source = self.lua.load(text).set_name(SCRIPT_SOURCE).set_mode(ChunkMode::Text);
        let parsed = self.within(COMPILE_NS * (1 + text.len() as u64 / 512), || source.into_function())?;
        let metered = parsed
            .transpose()?
            .and_then(|parsed| bytecode::metered(&parsed.dump(false)))
            .ok_or_else(|| mlua::Error::runtime("user_script: function or expression too complex"))?;
        let chunk = self.lua.load(metered).set_name(SCRIPT_SOURCE).set_mode(ChunkMode::Binary);
        let function = chunk.set_environment(self.environment.clone()).into_function()?;
        // Keep the script in the registry: a `Function` would hold one of mlua's 8,000 references, which calls need for
        // their arguments.
        Ok(Script(Rc::new(self.lua.create_registry_value(function)?)))
    }

    /// Sets a global to a list of strings.
    fn input(&self, name: &LuaString, strings: &[impl AsRef<[u8]>]) -> mlua::Result<()> {
        let list = self.lua.create_table_with_capacity(strings.len(), 0)?;
        for (at, string) in (1_usize..).zip(strings) {
            self.budget.charge(VALUE_STEPS + string.as_ref().len() / BYTES_PER_STEP)?;
            list.raw_set(at, self.lua.create_string(string.as_ref())?)?;
        }
        self.globals.raw_set(name, list)
    }

    /// Runs `work`, allowing `allowance_ns` for the loops inside Lua's instructions, which no hook can interrupt.
    /// Returns `None` if the allowance was exceeded: those loops then stop early, so the result is wrong.
    fn within<T>(&self, allowance_ns: u64, work: impl FnOnce() -> T) -> mlua::Result<Option<T>> {
        self.allow.call::<()>(allowance_ns as f64)?;
        let result = work();
        let is_overdrawn: bool = self.allow.call(())?;
        Ok((!is_overdrawn).then_some(result))
    }

    /// Runs the script under its limits. Returns what `xpcall` does: whether it succeeded, and its result or error.
    fn call(&self, script: &Script, limits: Limits) -> mlua::Result<(bool, Value)> {
        let bytes_max = self.budget.limit_memory(self.lua.used_memory(), limits.memory_bytes);
        let function: Function = self.lua.registry_value(&script.0)?;
        // Setting the hook restarts its count, so that a run's steps do not depend on the run before.
        let budget = self.budget.clone();
        let triggers = HookTriggers::new().every_nth_instruction(HOOK_INSTRUCTIONS);
        self.lua.set_global_hook(triggers, move |lua, _| budget.tick(lua).map(|()| VmState::Continue))?;
        let outcome = self.within((limits.steps as u64).saturating_mul(WATCHED_NS_PER_STEP), || {
            self.lua.set_memory_limit(bytes_max)?;
            let outcome = self.xpcall.call((function, &self.caught));
            self.lua.set_memory_limit(0).and(outcome)
        })?;
        for name in &self.inputs {
            self.globals.raw_set(name, false)?;
        }
        outcome.unwrap_or_else(|| Err(self.budget.abort()))
    }

    fn conclude(&self, outcome: mlua::Result<(bool, Value)>) -> Result<Value, Failure> {
        let line = self.line.get();
        let result = match outcome.unwrap_or_else(|error| (false, Value::Error(Box::new(error)))) {
            (true, value) => Ok(value),
            // Convert the error here too, because Lua calls no error handler when memory runs out.
            (false, error) => Err(errors::plain(&self.lua, &self.budget, error, line)),
        };
        let result = match self.budget.end() {
            None => result.map_err(|value| Failure::Raised { value, line }),
            Some(End::TooLong) => Err(Failure::TooLong),
            Some(End::TooLarge) => Err(Failure::TooLarge),
        };
        self.shrink();
        result
    }

    /// Collects the garbage left by the last run's result, if there is much, and then records the state's size as the
    /// new baseline.
    fn settle(&self) {
        if self.shrink() {
            self.settled_bytes.set(self.lua.used_memory());
        }
    }

    /// Collects garbage if the state has grown well beyond its baseline. Returns whether it did.
    fn shrink(&self) -> bool {
        let mut before = self.lua.used_memory();
        if before <= 2 * self.settled_bytes.get() + GARBAGE_BYTES {
            return false;
        }
        while self.lua.gc_collect().is_ok() && self.lua.used_memory() + SHRINK_BYTES < before {
            before = self.lua.used_memory();
        }
        true
    }
}

impl fmt::Debug for Sandbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sandbox").field("used_bytes", &self.lua.used_memory()).finish_non_exhaustive()
    }
}

/// Builds the functions through which `prelude.lua` accounts for a script's work: `charge(steps)` and `spent()`.
fn meters(lua: &Lua, budget: &Budget) -> mlua::Result<Table> {
    let (charged, read) = (budget.clone(), budget.clone());
    let charge = lua.create_function(move |lua, steps: f64| {
        charged.charge(steps as usize)?;
        charged.reserve(lua, 0)
    })?;
    lua.create_table_from([
        ("charge", charge),
        ("spent", lua.create_function(move |_, ()| Ok(read.spent()))?),
    ])
}
