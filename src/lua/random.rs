//! `math.random` and `math.randomseed`. The generator is Redis' `lrand48`, so a seed gives the numbers of Redis.

use std::cell::Cell;
use std::rc::Rc;

use mlua::{Lua, Table, Value};

use crate::native::{Call, Fault, Natives, Results, results};

const MULTIPLIER: u64 = 0x5_DEEC_E66D;
const INCREMENT: u64 = 0xB;
const STATE_MASK: u64 = (1 << 48) - 1;
/// The low bits of the state after `srand48`.
const SEED_FILL: u64 = 0x330E;

/// The generator's state. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Random(Rc<Cell<u64>>);

impl Random {
    /// Seeds the generator for a new run. The seed is mixed, so that consecutive seeds give unrelated numbers.
    pub(crate) fn reset(&self, seed: u64) {
        let mixed = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        self.0.set((mixed ^ mixed >> 32).wrapping_mul(0xBF58_476D_1CE4_E5B9) >> 16);
    }

    pub(crate) fn library(&self, lua: &Lua, natives: &Natives) -> mlua::Result<Table> {
        let (drawn, seeded) = (self.clone(), self.clone());
        lua.create_table_from([
            ("random", natives.function(lua, move |call| drawn.random(call))?),
            ("randomseed", natives.function(lua, move |call| seeded.randomseed(call))?),
        ])
    }

    fn random(&self, call: &Call<'_>) -> Results {
        self.0.set(self.0.get().wrapping_mul(MULTIPLIER).wrapping_add(INCREMENT) & STATE_MASK);
        let fraction = ((self.0.get() >> 17) % i32::MAX as u64) as f64 / f64::from(i32::MAX);
        let (low, high) = match call.arguments.len() {
            0 => return results([Value::Number(fraction)]),
            1 => (1, call.integer(1)? as i32),
            2 => (call.integer(1)? as i32, call.integer(2)? as i32),
            _ => return Err("wrong number of arguments".into()),
        };
        if low > high {
            return Err(Fault::argument(call.arguments.len(), "interval is empty"));
        }
        let (low, high) = (f64::from(low), f64::from(high));
        results([Value::Number((fraction * (high - low + 1.0)).floor() + low)])
    }

    fn randomseed(&self, call: &Call<'_>) -> Results {
        self.0.set(u64::from(call.integer(1)? as u32) << 16 | SEED_FILL);
        results([])
    }
}
