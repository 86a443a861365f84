//! The sandbox for Redis scripts: Lua 5.1 with bounded time and memory (`docs/design/scripts.md`).
//!
//! | module | owns |
//! |---|---|
//! | `sandbox` | the Lua state; compiling and running a script |
//! | `budget` | the steps and the memory of a run, and its end |
//! | `bytecode` | the charges that are inserted into a compiled script |
//! | `errors` | what a caught error becomes, and its line |
//! | `prelude.lua` | the globals: which there are, that they are read-only, and the charges for Lua's own library |
//! | `native` | how a library function in Rust takes arguments, allocates and fails |
//! | `strings/` | patterns, `string.rep` and `table.concat` |
//! | `cjson/`, `cmsgpack`, `bit`, `structs`, `random` | the libraries that Redis adds or replaces |
//! | `number` | numbers as text |
//! | `vendor/` | the interpreter, with a hash of whole strings and a bound on the work inside one instruction |
//!
//! The crate is pure, and knows nothing of keys or commands: its user supplies the `redis` table.

mod bit;
mod budget;
mod bytecode;
mod cjson;
mod cmsgpack;
mod errors;
pub mod limits;
mod native;
mod number;
mod random;
mod sandbox;
mod strings;
mod structs;
#[cfg(test)]
mod tests;

pub use budget::{Budget, Limits};
pub use mlua;
pub use native::raising;
pub use sandbox::{Failure, KeyHash, Sandbox, Script};
