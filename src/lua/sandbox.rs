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
    BRANCHES_MAX, BYTES_PER_STEP, GARBAGE_BYTES, HOOK_INSTRUCTIONS, SCRIPT_BYTES_MAX, SHRINK_BYTES,
    VALUE_STEPS,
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
    /// It has used up its steps, or was aborted.
    TooLong,
    /// It has used up its memory.
    TooLarge,
}

/// One Lua state, which all scripts of a node use in turn.
pub struct Sandbox {
    lua: Lua,
    budget: Budget,
    /// The table of globals, and the read-only view of it that scripts have.
    globals: Table,
    environment: Table,
    /// The names `KEYS` and `ARGV`.
    inputs: [LuaString; 2],
    /// Lua's own `xpcall`, and the handler that sets `line`.
    xpcall: Function,
    caught: Function,
    line: Rc<Cell<Option<u32>>>,
    random: Random,
    json: cjson::Shared,
    /// The state's size after the last collection between runs.
    settled_bytes: Cell<usize>,
}

impl Sandbox {
    /// `install` returns the table that scripts know as `redis` and `server`.
    pub fn new(install: impl FnOnce(&Lua, &Budget) -> mlua::Result<Table>) -> mlua::Result<Sandbox> {
        let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::new())?;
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

    /// The state. Read a script's tables with raw access only: their metamethods are the script's code.
    pub fn lua(&self) -> &Lua {
        &self.lua
    }

    pub fn budget(&self) -> &Budget {
        &self.budget
    }

    /// Also ends a run as too long once `clock_ns` shows twice its steps. This catches the work that cannot be
    /// counted, such as lookups among keys that were made to collide. The first clock that is given stays.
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
        // The parser does not protect the chunk's name from the collector.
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
        let steps = self
            .input(&self.inputs[0], keys)
            .and_then(|steps| Ok(steps + self.input(&self.inputs[1], args)?));
        let bytes_max = self.budget.begin(limits, self.lua.used_memory());
        let outcome =
            steps.and_then(|steps| self.budget.charge(steps)).and_then(|()| self.call(script, bytes_max));
        self.conclude(outcome)
    }

    fn load(&self, text: &[u8]) -> mlua::Result<Script> {
        let parsed = self.lua.load(text).set_name(SCRIPT_SOURCE).set_mode(ChunkMode::Text).into_function()?;
        let metered = bytecode::metered(&parsed.dump(false))
            .ok_or_else(|| mlua::Error::runtime("user_script: function or expression too complex"))?;
        let chunk = self.lua.load(metered).set_name(SCRIPT_SOURCE).set_mode(ChunkMode::Binary);
        let function = chunk.set_environment(self.environment.clone()).into_function()?;
        // In the registry, since a `Function` would hold one of the 8,000 references that calls need for arguments.
        Ok(Script(Rc::new(self.lua.create_registry_value(function)?)))
    }

    /// Sets a global to a list of strings, and returns the steps that this took.
    fn input(&self, name: &LuaString, strings: &[impl AsRef<[u8]>]) -> mlua::Result<usize> {
        self.globals.raw_set(name, self.lua.create_sequence_from(strings.iter().map(LuaString::wrap))?)?;
        Ok(strings.iter().map(|string| VALUE_STEPS + string.as_ref().len() / BYTES_PER_STEP).sum())
    }

    /// Returns what `xpcall` does.
    fn call(&self, script: &Script, bytes_max: usize) -> mlua::Result<(bool, Value)> {
        let function: Function = self.lua.registry_value(&script.0)?;
        // Setting the hook restarts its count, so that a run's steps do not depend on the run before.
        let budget = self.budget.clone();
        let triggers = HookTriggers::new().every_nth_instruction(HOOK_INSTRUCTIONS);
        self.lua.set_global_hook(triggers, move |lua, _| budget.tick(lua).map(|()| VmState::Continue))?;
        self.lua.set_memory_limit(bytes_max)?;
        let outcome = self.xpcall.call((function, &self.caught));
        self.lua.set_memory_limit(0)?;
        for name in &self.inputs {
            self.globals.raw_set(name, false)?;
        }
        outcome
    }

    fn conclude(&self, outcome: mlua::Result<(bool, Value)>) -> Result<Value, Failure> {
        let line = self.line.get();
        let result = match outcome.unwrap_or_else(|error| (false, Value::Error(Box::new(error)))) {
            (true, value) => Ok(value),
            // Lua calls no handler when memory runs out.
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

    /// Frees what the last run's result has held, and notes the size of the state without it.
    fn settle(&self) {
        if self.shrink() {
            self.settled_bytes.set(self.lua.used_memory());
        }
    }

    /// Collects garbage if there is much, and says whether it has.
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

/// The prelude's access to the budget: `charge(steps)` and `spent()`.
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
