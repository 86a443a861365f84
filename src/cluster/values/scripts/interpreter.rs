//! Compiles and runs Lua scripts. The Lua state is created when the first script arrives.

use super::bridge::Bridge;
use super::library::Recent;
use super::{Bound, Digest, NO_SCRIPT, api, convert};
use crate::commands::View;
use crate::limits::{
    REDIS_LONG_SCRIPT_STEPS_MAX, REDIS_SCRIPT_BYTES_MAX, REDIS_SCRIPT_MEMORY_BYTES_MAX,
    REDIS_SCRIPT_STEPS_MAX,
};
use crate::reply::Reply;
use gtstore_lua::mlua::{self, Table, Value};
use gtstore_lua::{Failure, KeyHash, Limits, Sandbox};
use gtstore_protocol::memory::Budget;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::Instant;
use std::cell::{OnceCell, RefCell};
use std::rc::Rc;

pub(super) const TOO_LONG: Reply = Reply::fixed_error(
    "ERR the script was ended, because it ran for too long; nothing was changed; do less in one call",
);

/// Whether an error says that a script was ended for its time or its memory.
pub(crate) fn is_ended(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(error) if error.text.starts_with("ERR the script was ended"))
}

/// Runs scripts, and keeps those compiled that were used lately. Nothing that one script does is seen by the next.
#[derive(Default)]
pub struct Interpreter {
    machine: OnceCell<Result<Machine, Reply>>,
    clock: Option<fn() -> Instant>,
    /// The cluster's feature level when this interpreter was created. It decides how Lua hashes table keys.
    level: Option<Level>,
    budget: Budget,
    /// The recently used scripts. A text that does not compile is kept with its error.
    compiled: RefCell<Recent<Result<Rc<Compiled>, Reply>>>,
}

struct Machine {
    sandbox: Sandbox,
    /// A table whose first item is the function behind `redis.call`. Each run replaces that function.
    hook: Table,
}

struct Compiled {
    script: gtstore_lua::Script,
    /// False if the script's first line has the flag `no-writes`.
    may_write: bool,
}

impl Interpreter {
    /// `clock` gives the thread's CPU time. It ends a script whose work is far more than was counted.
    #[must_use]
    pub fn new(clock: Option<fn() -> Instant>, level: Level) -> Self {
        Self { clock, level: Some(level), ..Self::default() }
    }

    /// Lowers the memory of running and of compiled scripts to suit a node's budget.
    #[must_use]
    pub fn within(mut self, budget: Budget) -> Self {
        (self.budget, self.compiled.get_mut().budget) = (budget, budget);
        self
    }

    /// The budget that was given to [`Interpreter::within`].
    #[must_use]
    pub fn budget(&self) -> Budget {
        self.budget
    }

    /// Whether scripts give the results here that they give on the other nodes of a cluster at this level.
    #[must_use]
    pub fn suits(&self, level: Level) -> bool {
        self.level == Some(level)
    }

    /// Compiles a script, unless it is compiled already.
    ///
    /// # Errors
    /// The text does not compile. Running it then gives this error, too.
    pub fn learn(&self, text: &[u8]) -> Result<(), Reply> {
        self.find(Digest::of(text), text).map(drop)
    }

    /// Whether the script is compiled here, and so can run without its text.
    pub(crate) fn knows(&self, digest: Digest) -> bool {
        self.compiled.borrow_mut().get(digest).is_some()
    }

    /// Runs a script. An error that the script raises is its reply, and its earlier changes stay. If a limit was
    /// exceeded, the caller must discard `view` with all its changes.
    pub(super) fn run(
        &self,
        view: &mut View<'_>,
        bound: &Bound<'_>,
        may_write: bool,
    ) -> Result<Reply, Reply> {
        let (compiled, Machine { sandbox, hook }) = (self.find(bound.digest, bound.text)?, self.machine()?);
        // The scripts of a MULTI share the limit.
        let steps_max =
            if view.limits().is_long() { REDIS_LONG_SCRIPT_STEPS_MAX } else { REDIS_SCRIPT_STEPS_MAX };
        let steps = steps_max.saturating_sub(view.work().steps());
        let memory_bytes = view.limits().script_bytes(self.budget.per_request(REDIS_SCRIPT_MEMORY_BYTES_MAX));
        let (limits, seed) = (Limits { steps, memory_bytes }, view.draw());
        let may_write = may_write && compiled.may_write;
        let mut bridge = Bridge::new(
            view,
            sandbox.budget(),
            bound.grants.as_ref(),
            may_write,
            sandbox.lua().used_memory(),
        );
        let ran = sandbox.lua().scope(|scope| {
            hook.raw_set(1, scope.create_function_mut(|lua, words| bridge.serve(lua, words))?)?;
            Ok(sandbox.run(&compiled.script, bound.keys, bound.args, seed, limits))
        });
        let reply = match ran.map_err(broken)? {
            Ok(value) => convert::to_reply(&value, bridge.protocol, bridge.view, sandbox.budget()),
            Err(Failure::Raised { value, line }) => Ok(raised(&value, bound.digest, line)),
            Err(Failure::TooLong) => Err(TOO_LONG),
            Err(Failure::TooLarge) => Err(Reply::error(format!(
                "ERR the script was ended, because it needed over {} MiB of memory; nothing was changed; do less in \
                 one call",
                memory_bytes >> 20
            ))),
        };
        bridge.finish(reply)
    }

    fn find(&self, digest: Digest, text: &[u8]) -> Result<Rc<Compiled>, Reply> {
        if let Some(found) = self.compiled.borrow_mut().get(digest) {
            return found;
        }
        if text.len() > REDIS_SCRIPT_BYTES_MAX || Digest::of(text) != digest {
            return Err(NO_SCRIPT);
        }
        let compiled = self.compile(text);
        self.compiled.borrow_mut().insert(digest, compiled.clone(), text.len());
        compiled
    }

    fn compile(&self, text: &[u8]) -> Result<Rc<Compiled>, Reply> {
        let (may_write, code) = read_shebang(text)?;
        let script = self.machine()?.sandbox.compile(code);
        let script = script
            .map_err(|why| Reply::error(format!("ERR Error compiling script (new function): {why}")))?;
        Ok(Rc::new(Compiled { script, may_write }))
    }

    fn machine(&self) -> Result<&Machine, Reply> {
        let make = || {
            let mut hook = None;
            // The hash of table keys decides the order of `pairs`, so all nodes must use the same one. Releases below
            // feature level 11 hash only a sample of a long key's bytes.
            let is_mixed = self.level.is_some_and(|level| level < Level::ELEVEN);
            let key_hash = if is_mixed { KeyHash::Sampled } else { KeyHash::Whole };
            let sandbox = Sandbox::new(key_hash, |lua, budget| {
                api::table(lua, budget, hook.insert(lua.create_table()?))
            });
            let sandbox = sandbox.map_err(broken)?;
            if let Some(clock) = self.clock {
                sandbox.watch(move || clock().0.saturating_mul(1000));
            }
            Ok(Machine { sandbox, hook: hook.ok_or(NO_SCRIPT)? })
        };
        self.machine.get_or_init(make).as_ref().map_err(Reply::clone)
    }
}

impl std::fmt::Debug for Interpreter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Interpreter").finish_non_exhaustive()
    }
}

/// Whether a first line such as `#!lua flags=no-writes` lets the script write, and the code behind that line.
fn read_shebang(text: &[u8]) -> Result<(bool, &[u8]), Reply> {
    if !text.starts_with(b"#!") {
        return Ok((true, text));
    }
    let end = text.iter().position(|&letter| letter == b'\n');
    let (line, code) = text.split_at(end.ok_or(Reply::fixed_error("ERR Invalid script shebang"))?);
    let (line, mut may_write) = (String::from_utf8_lossy(line), true);
    let mut words = line.split_ascii_whitespace();
    if let Some(engine) = words.next().filter(|&engine| engine != "#!lua") {
        return Err(Reply::error(format!("ERR Unexpected engine in script shebang: {engine}")));
    }
    for word in words {
        let flags = word.strip_prefix("flags=");
        for flag in
            flags.ok_or_else(|| Reply::error(format!("ERR Unknown lua shebang option: {word}")))?.split(',')
        {
            match flag {
                "no-writes" => may_write = false,
                "" | "allow-oom" | "allow-stale" | "no-cluster" | "allow-cross-slot-keys" => {}
                _ => return Err(Reply::error(format!("ERR Unexpected flag in script shebang: {flag}"))),
            }
        }
    }
    Ok((may_write, code))
}

/// The reply for an error that no `pcall` has caught.
fn raised(value: &Value, digest: Digest, line: Option<u32>) -> Reply {
    let text = match value {
        Value::Table(table) => convert::error_text(table).unwrap_or_else(|| "ERR unknown error".to_owned()),
        Value::String(text) => format!("ERR {}", convert::line_of(&text.as_bytes())),
        Value::Integer(number) => format!("ERR {number}"),
        Value::Number(number) => format!("ERR {number}"),
        other => format!("ERR {}", other.type_name()),
    };
    let place = line.map(|line| format!(" script: {digest}, on @user_script:{line}."));
    Reply::error(text + &place.unwrap_or_default())
}

fn broken(error: mlua::Error) -> Reply {
    Reply::error(format!("ERR the Lua interpreter has failed: {error}"))
}
