//! The steps and the memory of a run. Once either is used up the run has ended, and every later charge fails.

use std::cell::{Cell, OnceCell};
use std::fmt;
use std::rc::Rc;

use mlua::Lua;

use crate::limits::{CLOCK_STEPS, HOOK_INSTRUCTIONS, INSTRUCTION_STEPS, WATCHED_NS_PER_STEP};

/// What one run may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Counted work. A step is about a nanosecond.
    pub steps: usize,
    /// What the run may allocate beyond its keys and arguments.
    pub memory_bytes: usize,
}

/// The limit that has ended a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    TooLong,
    TooLarge,
}

/// The account of the present run, or of the last one. Clones share it.
#[derive(Clone)]
pub struct Budget(Rc<Account>);

struct Account {
    spent: Cell<usize>,
    steps_max: Cell<usize>,
    end: Cell<Option<End>>,
    /// The size that the whole state may reach.
    bytes_max: Cell<usize>,
    /// The size at which garbage is collected: halfway from what was last known to be live to `bytes_max`.
    collect_bytes: Cell<usize>,
    clock: OnceCell<Box<dyn Fn() -> u64>>,
    /// The run's first reading of the clock. Short runs have none.
    started_ns: Cell<Option<u64>>,
}

impl Budget {
    /// Has no limits until the first run.
    pub(crate) fn new() -> Budget {
        Budget(Rc::new(Account {
            spent: Cell::new(0),
            steps_max: Cell::new(usize::MAX),
            end: Cell::new(None),
            bytes_max: Cell::new(usize::MAX),
            collect_bytes: Cell::new(usize::MAX),
            clock: OnceCell::new(),
            started_ns: Cell::new(None),
        }))
    }

    /// Counts work, best before it is done. The error ends the run, and must be passed on.
    #[inline]
    pub fn charge(&self, steps: usize) -> mlua::Result<()> {
        let spent = self.0.spent.get().saturating_add(steps);
        let steps_max = self.0.steps_max.get();
        let before = self.0.spent.replace(spent.min(steps_max));
        if spent > steps_max || self.0.end.get().is_some() {
            return Err(self.abort());
        }
        // No hook runs inside a library function, and its prices are estimates.
        if spent / CLOCK_STEPS == before / CLOCK_STEPS { Ok(()) } else { self.check_clock() }
    }

    /// The steps of the present or the last run, at most its limit.
    pub fn spent(&self) -> usize {
        self.0.spent.get()
    }

    /// Ends the run with `Failure::TooLong`. No `pcall` catches the error.
    pub fn abort(&self) -> mlua::Error {
        self.finish(End::TooLong)
    }

    /// Ends the run, unless it has ended already.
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

    /// Opens the account of a run, in a state that has `used_bytes`. Returns the size that the state may reach.
    pub(crate) fn begin(&self, limits: Limits, used_bytes: usize) -> usize {
        self.0.spent.set(0);
        self.0.steps_max.set(limits.steps);
        self.0.end.set(None);
        self.0.started_ns.set(None);
        self.0.bytes_max.set(used_bytes.saturating_add(limits.memory_bytes));
        self.0.collect_bytes.set(used_bytes.saturating_add(limits.memory_bytes / 2));
        self.0.bytes_max.get()
    }

    /// The instruction hook. It fails only if the run has ended: Lua calls an error's handler without hooks then.
    pub(crate) fn tick(&self, lua: &Lua) -> mlua::Result<()> {
        self.charge(HOOK_INSTRUCTIONS as usize * INSTRUCTION_STEPS)?;
        self.check_clock()?;
        self.reserve(lua, 0)
    }

    /// Ends a watched run that has taken too long.
    fn check_clock(&self) -> mlua::Result<()> {
        let Some(now_ns) = self.0.clock.get().map(|clock| clock()) else { return Ok(()) };
        let started_ns = self.0.started_ns.get().unwrap_or(now_ns);
        self.0.started_ns.set(Some(started_ns));
        let is_late = now_ns.saturating_sub(started_ns) / WATCHED_NS_PER_STEP > self.0.steps_max.get() as u64;
        if is_late { Err(self.abort()) } else { Ok(()) }
    }

    /// Ends the run unless `bytes` more fit its memory.
    #[inline]
    pub(crate) fn reserve(&self, lua: &Lua, bytes: usize) -> mlua::Result<()> {
        if lua.used_memory().saturating_add(bytes) <= self.0.collect_bytes.get() {
            return Ok(());
        }
        self.collect(lua, bytes)
    }

    /// Lua 5.1 does not collect when an allocation fails, and its incremental collector falls behind long strings.
    #[cold]
    fn collect(&self, lua: &Lua, wanted_bytes: usize) -> mlua::Result<()> {
        let before = lua.used_memory();
        // Shrinking the table of strings allocates.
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

/// Does `work` without the allocator's limit, under which mlua wraps each allocation in a protected call.
/// The work must `reserve` what it allocates, and must not run a script's code.
pub(crate) fn unlimited<T>(lua: &Lua, work: impl FnOnce() -> mlua::Result<T>) -> mlua::Result<T> {
    let bytes_max = lua.set_memory_limit(0)?;
    let result = work();
    lua.set_memory_limit(bytes_max)?;
    result
}
