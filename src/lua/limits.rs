//! The caps of the sandbox and the prices of its work, each with its reason. A step is about a nanosecond.
//!
//! The prices of Lua's own library are in `prelude.lua`.

/// The longest script. No hook runs in the parser, so its input bounds its time. BullMQ's largest has 40 kB.
pub const SCRIPT_BYTES_MAX: usize = 512 << 10;
/// The words `and`, `or`, `elseif` and `break` in a script. The parser takes quadratic time for a chain of them.
pub(crate) const BRANCHES_MAX: usize = 8192;

/// Instructions between two calls of the hook, which costs as much as ten of them.
pub(crate) const HOOK_INSTRUCTIONS: u32 = 128;
/// An instruction: between an addition, at 3 ns, and a new table, at 80.
pub(crate) const INSTRUCTION_STEPS: usize = 16;
/// A call of a library function in Rust.
pub(crate) const CALL_STEPS: usize = 100;
/// A value that passes between Lua and Rust.
pub(crate) const VALUE_STEPS: usize = 60;
/// Writing a number that is not a small integer.
pub(crate) const FRACTION_STEPS: usize = 400;
/// Raising and catching an error.
pub(crate) const ERROR_STEPS: usize = 1500;
/// One attempt of the pattern matcher at one position.
pub(crate) const MATCH_STEPS: usize = 16;
/// The bytes that one step copies.
pub(crate) const BYTES_PER_STEP: usize = 4;
/// A watched run ends after this many nanoseconds for each step of its limit, so that counting usually ends it first.
pub(crate) const WATCHED_NS_PER_STEP: u64 = 2;
/// Steps between two readings of the clock inside library functions.
pub(crate) const CLOCK_STEPS: usize = 1 << 20;

/// Between runs, garbage is collected at once if the state has doubled and grown by this many bytes more.
pub(crate) const GARBAGE_BYTES: usize = 2 << 20;
/// Collections are repeated while one frees this many bytes, since each only halves Lua's stacks and buffers.
pub(crate) const SHRINK_BYTES: usize = 128 << 10;

/// The results of one call. Lua's stack for C functions has 8,000 slots, and so has mlua's for references.
pub(crate) const RESULTS_MAX: usize = 7900;
/// Captures in a pattern, as in Lua.
pub(crate) const CAPTURES_MAX: usize = 32;
/// Nested attempts of the pattern matcher, which recurses on the thread's stack.
pub(crate) const MATCH_DEPTH_MAX: usize = 400;
/// Nesting in JSON, whatever a script sets. Each level holds two of mlua's references.
pub(crate) const JSON_DEPTH_MAX: usize = 2000;
/// Deeper tables are packed as nil, as in Redis.
pub(crate) const PACK_DEPTH_MAX: usize = 16;
/// Nesting in MessagePack that is unpacked, which recurses on the thread's stack.
pub(crate) const UNPACK_DEPTH_MAX: usize = 200;
/// The widest integer of `struct`, as in Redis.
pub(crate) const INTEGER_BYTES_MAX: usize = 32;
/// Stack frames that are searched for the script's line. Those of the prelude lie above it.
pub(crate) const FRAMES_SEARCHED: usize = 24;
