//! PFADD, PFCOUNT and PFMERGE. A HyperLogLog is a string with the bytes that Redis would have.
//!
//! `sketch` has that format, and `estimate` the hash and the count. PFCOUNT is a read: it uses a count that Redis has
//! cached in an imported value, but stores none.

mod estimate;
mod sketch;
#[cfg(test)]
mod tests;

use super::view::View;
use super::words::Outcome;
use crate::reply::Reply;
use bytes::Bytes;
use estimate::{REGISTERS, estimate, observe};
use sketch::Sketch;

/// The work of visiting all registers of a sketch, in steps of about a nanosecond.
const REGISTERS_STEPS: usize = 2 * REGISTERS;

fn open(view: &View<'_>, key: &[u8]) -> Result<Option<Sketch>, Reply> {
    let Some(value) = view.string(key)? else { return Ok(None) };
    view.work().reserve(value.len())?;
    Sketch::open(&value).map(Some)
}

/// Raises registers to at least these ranks. Returns whether any was lower.
fn raise(
    view: &View<'_>,
    sketch: &mut Sketch,
    ranks: impl Iterator<Item = (usize, u8)>,
) -> Result<bool, Reply> {
    let mut is_changed = false;
    for (register, rank) in ranks {
        if sketch.rank(register) < rank {
            view.work().reserve(sketch.steps_to_raise())?;
            sketch.raise(register, rank);
            is_changed = true;
        }
    }
    Ok(is_changed)
}

/// The highest rank of each register in these keys, and whether any of them is dense.
fn union(view: &View<'_>, keys: &[Bytes]) -> Result<(Vec<u8>, bool), Reply> {
    let (mut ranks, mut has_dense) = (vec![0; REGISTERS], false);
    view.work().charge(REGISTERS_STEPS);
    for key in keys {
        if let Some(sketch) = open(view, key)? {
            view.work().charge(REGISTERS_STEPS);
            sketch.merge_into(&mut ranks);
            has_dense |= sketch.is_dense();
        }
    }
    Ok((ranks, has_dense))
}

pub(crate) fn pfadd(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (key, held) = (&args[1], open(view, &args[1])?);
    let (is_new, mut sketch) = (held.is_none(), held.unwrap_or_else(Sketch::empty));
    let is_changed = raise(view, &mut sketch, args[2..].iter().map(|element| observe(element)))? || is_new;
    if is_changed {
        view.put_string(key, sketch.into_changed(), view.expiry_ms(key))?;
    }
    Ok(is_changed.into())
}

pub(crate) fn pfcount(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    if let [_, key] = args
        && let Some(count) = view.string(key)?.and_then(|value| sketch::cached_count(&value))
    {
        return Ok(Reply::Integer(count));
    }
    Ok(Reply::Integer(estimate(&union(view, &args[1..])?.0)))
}

pub(crate) fn pfmerge(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (key, (ranks, has_dense)) = (&args[1], union(view, &args[1..])?);
    let mut sketch = open(view, key)?.unwrap_or_else(Sketch::empty);
    if has_dense {
        sketch.make_dense();
    }
    raise(view, &mut sketch, ranks.into_iter().enumerate())?;
    view.put_string(key, sketch.into_changed(), view.expiry_ms(key))?;
    Ok(Reply::OK)
}
