//! Commands on hashes. Each field is stored as one entry: the length of its name, the name, and the value.

use super::collection::Changes;
use super::numbers::{NOT_A_FLOAT, add_floats, add_integers, float, integer};
use super::view::View;
use super::words::{Outcome, wrong_arity};
use super::{picks, scan};
use crate::expiring::Field;
use crate::footprint::ITEM;
use crate::kind::Kind;
use crate::reply::Reply;
use bytes::Bytes;

/// The field and the value of an entry.
fn pair(entry: Bytes) -> (Reply, Reply) {
    let (field, value) = Kind::Hash.split(&entry);
    (Reply::Bulk(entry.slice_ref(field)), Reply::Bulk(entry.slice_ref(value)))
}

fn pairs(view: &mut View<'_>, key: &[u8]) -> Result<impl Iterator<Item = (Reply, Reply)> + use<>, Reply> {
    Ok(view.all(key, Kind::Hash)?.into_iter().map(pair))
}

/// The value of the field that a command's third word names.
fn named(view: &mut View<'_>, args: &[Bytes]) -> Result<Option<Bytes>, Reply> {
    view.find_one(&args[1], Kind::Hash, &args[2])
}

/// Writes fields, and returns how many are new. If a field is repeated, its last value counts.
fn write(view: &mut View<'_>, key: &Bytes, pairs: &[[Bytes; 2]]) -> Result<usize, Reply> {
    let mut fields: Changes<'_> =
        pairs.iter().rev().map(|[field, value]| (&field[..], Some(&value[..]))).collect();
    fields.sort_by_key(|&(field, _)| field);
    fields.dedup_by_key(|&mut (field, _)| field);
    Ok(fields.len().saturating_sub(view.update(key, Kind::Hash, &fields)?))
}

/// Reads the field that HINCRBY or HINCRBYFLOAT names in `args[2]`. A missing field counts as 0.
fn counter(view: &mut View<'_>, args: &[Bytes]) -> Result<Field, Reply> {
    let held = view.fields(&args[1], &args[2..3])?.pop().flatten();
    Ok(held.unwrap_or(Field { value: Bytes::from_static(b"0"), expiry_ms: None }))
}

pub(crate) fn hset(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (pairs, []) = args[2..].as_chunks() else { return Err(wrong_arity(args)) };
    write(view, &args[1], pairs).map(Reply::count)
}

pub(crate) fn hmset(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    hset(view, args).map(|_| Reply::OK)
}

pub(crate) fn hsetnx(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    if named(view, args)?.is_some() { Ok(false.into()) } else { hset(view, args) }
}

pub(crate) fn hdel(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.remove_names(&args[1], Kind::Hash, &args[2..]).map(Reply::count)
}

pub(crate) fn hincrby(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let by = integer(&args[3])?;
    let held = counter(view, args)?;
    let number = integer(&held.value).map_err(|_| Reply::fixed_error("ERR hash value is not an integer"))?;
    let sum = add_integers(number, by)?;
    view.put_fields(&args[1], &[(args[2].clone(), Some(Field { value: sum.to_string().into(), ..held }))])?;
    Ok(Reply::Integer(sum))
}

pub(crate) fn hincrbyfloat(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    if float(&args[3]).ok_or(NOT_A_FLOAT)?.is_infinite() {
        return Err(Reply::fixed_error("ERR value is NaN or Infinity"));
    }
    let held = counter(view, args)?;
    float(&held.value).ok_or(Reply::fixed_error("ERR hash value is not a float"))?;
    let sum = add_floats(&held.value, &args[3])?;
    view.put_fields(&args[1], &[(args[2].clone(), Some(Field { value: sum.clone(), ..held }))])?;
    Ok(Reply::Bulk(sum))
}

pub(crate) fn hget(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(named(view, args)?.into())
}

pub(crate) fn hmget(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::Array(view.find(&args[1], Kind::Hash, &args[2..])?.into_iter().map(Reply::from).collect()))
}

pub(crate) fn hexists(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(named(view, args)?.is_some().into())
}

pub(crate) fn hstrlen(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(named(view, args)?.map_or(0, |value| value.len())))
}

pub(crate) fn hlen(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.len(&args[1], Kind::Hash).map(Reply::count)
}

pub(crate) fn hgetall(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let fields = view.len(&args[1], Kind::Hash)?;
    view.hold(fields, ITEM)?;
    Ok(Reply::Map(pairs(view, &args[1])?.collect()))
}

pub(crate) fn hkeys(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::Array(pairs(view, &args[1])?.map(|(field, _)| field).collect()))
}

pub(crate) fn hvals(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::Array(pairs(view, &args[1])?.map(|(_, value)| value).collect()))
}

pub(crate) fn hrandfield(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    picks::random(view, args, Kind::Hash, Some("withvalues"), pair)
}

pub(crate) fn hscan(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    scan::collection(view, args, Kind::Hash, Some)
}
