//! The caps of the sandbox, and the steps that it charges for each kind of work, each with its reason. A step is about
//! a nanosecond.
//!
//! The charges for Lua's own library are in `prelude.lua`.

/// The longest script in bytes. No hook runs in the parser, so only the input's size bounds its time. BullMQ's largest
/// script has 40 kB.
pub const SCRIPT_BYTES_MAX: usize = 512 << 10;
/// The most occurrences of `and`, `or`, `elseif` and `break` in a script. The parser takes quadratic time for a chain
/// of them.
pub(crate) const BRANCHES_MAX: usize = 8192;

/// The number of instructions between two calls of the hook. One call costs as much as ten instructions.
pub(crate) const HOOK_INSTRUCTIONS: u32 = 128;
/// Steps charged per instruction. The real cost is between 3 ns for an addition and 80 ns for a new table.
pub(crate) const INSTRUCTION_STEPS: usize = 16;
/// Steps charged for a call of a library function written in Rust.
pub(crate) const CALL_STEPS: usize = 100;
/// Steps charged for a value that passes between Lua and Rust.
pub(crate) const VALUE_STEPS: usize = 60;
/// Steps charged for formatting a number that is not a small integer.
pub(crate) const FRACTION_STEPS: usize = 400;
/// The work that a script is charged for raising and catching an error, in steps of about a nanosecond.
pub(crate) const ERROR_STEPS: usize = 1500;
/// Steps charged for one attempt of the pattern matcher at one position.
pub(crate) const MATCH_STEPS: usize = 16;
/// A script is charged one step of work, which is about a nanosecond, for copying this many bytes.
pub(crate) const BYTES_PER_STEP: usize = 4;
/// A script's work limit is counted in steps. If a clock is set, the script is also stopped after this many nanoseconds
/// of real time per step of that limit. The factor is above 1 so that the step count is usually reached first.
pub(crate) const WATCHED_NS_PER_STEP: u64 = 2;
/// The clock stops a script after the time of this many steps, which is four seconds, however high its limit is.
pub(crate) const TIMED_STEPS_MAX: usize = 2_000_000_000;
/// Steps between two readings of the clock inside library functions.
pub(crate) const CLOCK_STEPS: usize = 1 << 14;
/// The compiler's time limit in nanoseconds: this much, plus as much again for each 512 bytes of the script. Only
/// constants that were crafted to collide in a hash table reach it.
pub(crate) const COMPILE_NS: u64 = 100_000;

/// After a script, garbage is collected at once if the Lua state has grown to twice its usual size plus this many
/// bytes.
pub(crate) const GARBAGE_BYTES: usize = 2 << 20;
/// Garbage collection is repeated as long as a pass frees this many bytes, since each pass only halves Lua's stacks and
/// buffers.
pub(crate) const SHRINK_BYTES: usize = 128 << 10;

/// The most results of one call. Lua's stack for C functions has 8,000 slots, and so has mlua's stack of references.
pub(crate) const RESULTS_MAX: usize = 7900;
/// The most captures in a pattern, as in Lua.
pub(crate) const CAPTURES_MAX: usize = 32;
/// The deepest recursion of the pattern matcher, which uses the thread's stack.
pub(crate) const MATCH_DEPTH_MAX: usize = 400;
/// The deepest nesting in JSON, whatever a script configures. Each level holds two references to Lua values, and mlua
/// has room for only 8,000.
pub(crate) const JSON_DEPTH_MAX: usize = 2000;
/// `cmsgpack.pack` writes tables that are nested deeper than this as nil, as in Redis.
pub(crate) const PACK_DEPTH_MAX: usize = 16;
/// The deepest nesting that `cmsgpack.unpack` accepts. It recurses on the thread's stack.
pub(crate) const UNPACK_DEPTH_MAX: usize = 200;
/// The widest integer of `struct` in bytes, as in Redis.
pub(crate) const INTEGER_BYTES_MAX: usize = 32;
/// The most stack frames that are searched for the script's current line. Frames of the prelude may lie above it.
pub(crate) const FRAMES_SEARCHED: usize = 24;
