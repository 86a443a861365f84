//! The limits on work and memory of one script run. Once either is used up the run has ended, and every later charge
//! fails.

use std::cell::{Cell, OnceCell};
use std::fmt;
use std::rc::Rc;

use mlua::Lua;

use crate::limits::{
    CLOCK_STEPS, HOOK_INSTRUCTIONS, INSTRUCTION_STEPS, TIMED_STEPS_MAX, WATCHED_NS_PER_STEP,
};

/// The work and memory that one execution (run) of a script may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The most work, in steps. A step is about a nanosecond.
    pub steps: usize,
    /// The most bytes that the run may allocate beyond its keys and arguments.
    pub memory_bytes: usize,
}

/// Which limit has stopped a script: that on its work, or that on its memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    TooLong,
    TooLarge,
}

/// The work and memory accounting of the current run, or of the last one. Clones share it.
#[derive(Clone)]
pub struct Budget(Rc<Account>);

struct Account {
    spent: Cell<usize>,
    steps_max: Cell<usize>,
    end: Cell<Option<End>>,
    /// The size in bytes that the whole Lua state may reach.
    bytes_max: Cell<usize>,
    /// The size of the Lua state, in bytes, at which garbage is collected. It is halfway between the last known live
    /// size and `bytes_max`.
    collect_bytes: Cell<usize>,
    clock: OnceCell<Box<dyn Fn() -> u64>>,
    /// The clock's reading when the run began.
    started_ns: Cell<u64>,
}

impl Budget {
    /// Creates a budget, which has no limits until the first run begins.
    pub(crate) fn new() -> Budget {
        Budget(Rc::new(Account {
            spent: Cell::new(0),
            steps_max: Cell::new(usize::MAX),
            end: Cell::new(None),
            bytes_max: Cell::new(usize::MAX),
            collect_bytes: Cell::new(usize::MAX),
            clock: OnceCell::new(),
            started_ns: Cell::new(0),
        }))
    }

    /// Charges steps for some work, preferably before it is done. An error ends the run, and the caller must propagate
    /// it.
    #[inline]
    pub fn charge(&self, steps: usize) -> mlua::Result<()> {
        let spent = self.0.spent.get().saturating_add(steps);
        let steps_max = self.0.steps_max.get();
        let before = self.0.spent.replace(spent.min(steps_max));
        if spent > steps_max || self.0.end.get().is_some() {
            return Err(self.abort());
        }
        // Check the clock every `CLOCK_STEPS`: no hook runs inside a library function, and its charges are only
        // estimates.
        if spent / CLOCK_STEPS == before / CLOCK_STEPS { Ok(()) } else { self.check_clock() }
    }

    /// The work that the current or last script has done, in steps of about a nanosecond. It never exceeds the script's
    /// limit.
    pub fn spent(&self) -> usize {
        self.0.spent.get()
    }

    /// The run's elapsed time, converted to steps at `WATCHED_NS_PER_STEP`. It is 0 if no clock was set.
    pub fn timed_steps(&self) -> usize {
        let time_ns = self.now_ns().saturating_sub(self.0.started_ns.get());
        usize::try_from(time_ns / WATCHED_NS_PER_STEP).unwrap_or(usize::MAX)
    }

    /// Ends the run if a clock is set and shows that the run has taken too long. Work that charges no steps calls this
    /// periodically.
    pub fn check_clock(&self) -> mlua::Result<()> {
        if self.timed_steps() > self.0.steps_max.get().min(TIMED_STEPS_MAX) {
            Err(self.abort())
        } else {
            Ok(())
        }
    }

    /// Ends the run with `Failure::TooLong`. No `pcall` catches the error.
    pub fn abort(&self) -> mlua::Error {
        self.finish(End::TooLong)
    }

    /// Records that a limit has stopped the running script, and returns the error to raise. If the script was already
    /// stopped, the first cause is kept.
    #[cold]
    pub(crate) fn finish(&self, end: End) -> mlua::Error {
        self.0.end.set(self.end().or(Some(end)));
        mlua::Error::runtime("the script has exceeded a limit")
    }

    pub(crate) fn end(&self) -> Option<End> {
        self.0.end.get()
    }

    pub(crate) fn watch(&self, clock: Box<dyn Fn() -> u64>) {
        self.0.clock.get_or_init(|| clock);
    }

    /// Resets the accounting for a new run.
    pub(crate) fn begin(&self, steps_max: usize) {
        self.0.spent.set(0);
        self.0.steps_max.set(steps_max);
        self.0.end.set(None);
        self.0.started_ns.set(self.now_ns());
    }

    /// Lets a state that has `used_bytes` grow by `memory_bytes`. Returns the size that it may reach.
    pub(crate) fn limit_memory(&self, used_bytes: usize, memory_bytes: usize) -> usize {
        self.0.bytes_max.set(used_bytes.saturating_add(memory_bytes));
        self.0.collect_bytes.set(used_bytes.saturating_add(memory_bytes / 2));
        self.0.bytes_max.get()
    }

    /// The hook that Lua calls every `HOOK_INSTRUCTIONS` instructions, to charge for them. It may fail only once the
    /// script is being stopped for good, because Lua calls the error handler of a failed hook with hooks disabled.
    pub(crate) fn tick(&self, lua: &Lua) -> mlua::Result<()> {
        self.charge(HOOK_INSTRUCTIONS as usize * INSTRUCTION_STEPS)?;
        self.check_clock()?;
        self.reserve(lua, 0)
    }

    fn now_ns(&self) -> u64 {
        self.0.clock.get().map_or(0, |clock| clock())
    }

    /// Ends the run unless `bytes` more fit within its memory limit.
    #[inline]
    pub(crate) fn reserve(&self, lua: &Lua, bytes: usize) -> mlua::Result<()> {
        if lua.used_memory().saturating_add(bytes) <= self.0.collect_bytes.get() {
            return Ok(());
        }
        self.collect(lua, bytes)
    }

    /// Runs a full garbage collection, and ends the run if `wanted_bytes` still do not fit. Lua 5.1 does not collect
    /// when an allocation fails, and its incremental collector cannot keep up with long strings.
    #[cold]
    fn collect(&self, lua: &Lua, wanted_bytes: usize) -> mlua::Result<()> {
        let before = lua.used_memory();
        // The collection needs the memory limit lifted, because shrinking the string table allocates.
        let collected = unlimited(lua, || lua.gc_collect());
        let live = lua.used_memory();
        let room = self.0.bytes_max.get().checked_sub(live.saturating_add(wanted_bytes));
        let (Ok(()), Some(room)) = (collected, room) else { return Err(self.finish(End::TooLarge)) };
        self.0.collect_bytes.set(live + wanted_bytes + room / 2);
        self.charge(live / 2 + before.saturating_sub(live) / 16)
    }
}

impl fmt::Debug for Budget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Budget").field("spent", &self.spent()).field("end", &self.end()).finish()
    }
}

/// Runs `work` with the allocator's limit lifted, because with a limit mlua wraps each allocation in a protected call.
/// The work must `reserve` what it allocates, and must not run a script's code.
pub(crate) fn unlimited<T>(lua: &Lua, work: impl FnOnce() -> mlua::Result<T>) -> mlua::Result<T> {
    let bytes_max = lua.set_memory_limit(0)?;
    let result = work();
    lua.set_memory_limit(bytes_max)?;
    result
}
