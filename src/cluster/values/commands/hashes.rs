//! Commands on hashes. An entry is a field behind its length, and then its value.

use super::entries::{Entries, split_prefixed, write_prefixed};
use super::numbers::{NOT_A_FLOAT, add_floats, add_integers, float, integer};
use super::view::{Kind, View};
use super::words::{Outcome, wrong_arity};
use super::{picks, scan};
use crate::values::reply::Reply;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

fn entry(field: &[u8], value: &[u8]) -> Bytes {
    let mut entry = Vec::with_capacity(3 + field.len() + value.len());
    write_prefixed(&mut entry, field);
    entry.extend_from_slice(value);
    entry.into()
}

/// The field and the value at a position. Both are empty if the entry is damaged.
fn pair(hash: &Entries, at: usize) -> (Bytes, Bytes) {
    let entry = hash.share(at);
    let (field, value) = split_prefixed(&entry).unwrap_or_default();
    (entry.slice_ref(field), entry.slice_ref(value))
}

fn bulk_pair(hash: &Entries, at: usize) -> (Reply, Reply) {
    let (field, value) = pair(hash, at);
    (Reply::Bulk(field), Reply::Bulk(value))
}

fn position(hash: &Entries, field: &[u8]) -> Option<usize> {
    let start = entry(field, &[]);
    Some(hash.count_while(|entry| entry < &start[..]))
        .filter(|&at| at < hash.len() && hash.get(at).starts_with(&start))
}

fn value(hash: &Entries, field: &[u8]) -> Option<Bytes> {
    position(hash, field).map(|at| pair(hash, at).1)
}

/// The value of the field that a command's third word names.
fn named(view: &mut View, args: &[Bytes]) -> Result<Option<Bytes>, Reply> {
    Ok(value(view.entries(&args[1], Kind::Hash)?, &args[2]))
}

/// Writes fields, and returns how many are new. Of a repeated field the last value counts.
fn write(view: &mut View, key: &Bytes, pairs: &[[Bytes; 2]]) -> Result<usize, Reply> {
    let hash = view.entries(key, Kind::Hash)?;
    let fields: BTreeMap<_, _> = pairs.iter().map(|[field, value]| (field, value)).collect();
    let removed: Vec<_> = fields.keys().filter_map(|field| position(hash, field)).collect();
    let new = fields.len() - removed.len();
    view.replace(
        key,
        Kind::Hash,
        removed,
        fields.into_iter().map(|(field, value)| entry(field, value)).collect(),
    )?;
    Ok(new)
}

pub(in crate::values) fn hset(view: &mut View, args: &[Bytes]) -> Outcome {
    let (pairs, []) = args[2..].as_chunks() else { return Err(wrong_arity(args)) };
    write(view, &args[1], pairs).map(Reply::count)
}

pub(in crate::values) fn hmset(view: &mut View, args: &[Bytes]) -> Outcome {
    hset(view, args).map(|_| Reply::OK)
}

pub(in crate::values) fn hsetnx(view: &mut View, args: &[Bytes]) -> Outcome {
    if named(view, args)?.is_some() { Ok(false.into()) } else { hset(view, args) }
}

pub(in crate::values) fn hdel(view: &mut View, args: &[Bytes]) -> Outcome {
    let hash = view.entries(&args[1], Kind::Hash)?;
    let removed: BTreeSet<_> = args[2..].iter().filter_map(|field| position(hash, field)).collect();
    let count = removed.len();
    view.replace(&args[1], Kind::Hash, removed.into_iter().collect(), Vec::new())?;
    Ok(Reply::count(count))
}

pub(in crate::values) fn hincrby(view: &mut View, args: &[Bytes]) -> Outcome {
    let by = integer(&args[3])?;
    let held = named(view, args)?.map_or(Ok(0), |held| integer(&held));
    let sum = add_integers(held.map_err(|_| Reply::fixed_error("ERR hash value is not an integer"))?, by)?;
    write(view, &args[1], &[[args[2].clone(), sum.to_string().into()]])?;
    Ok(Reply::Integer(sum))
}

pub(in crate::values) fn hincrbyfloat(view: &mut View, args: &[Bytes]) -> Outcome {
    if float(&args[3]).ok_or(NOT_A_FLOAT)?.is_infinite() {
        return Err(Reply::fixed_error("ERR value is NaN or Infinity"));
    }
    let held = named(view, args)?.unwrap_or(Bytes::from_static(b"0"));
    float(&held).ok_or(Reply::fixed_error("ERR hash value is not a float"))?;
    let sum = add_floats(&held, &args[3])?;
    write(view, &args[1], &[[args[2].clone(), sum.clone()]])?;
    Ok(Reply::Bulk(sum))
}

pub(in crate::values) fn hget(view: &mut View, args: &[Bytes]) -> Outcome {
    Ok(named(view, args)?.into())
}

pub(in crate::values) fn hmget(view: &mut View, args: &[Bytes]) -> Outcome {
    let hash = view.entries(&args[1], Kind::Hash)?;
    Ok(Reply::Array(args[2..].iter().map(|field| value(hash, field).into()).collect()))
}

pub(in crate::values) fn hexists(view: &mut View, args: &[Bytes]) -> Outcome {
    Ok(named(view, args)?.is_some().into())
}

pub(in crate::values) fn hstrlen(view: &mut View, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(named(view, args)?.map_or(0, |value| value.len())))
}

pub(in crate::values) fn hlen(view: &mut View, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(view.entries(&args[1], Kind::Hash)?.len()))
}

pub(in crate::values) fn hgetall(view: &mut View, args: &[Bytes]) -> Outcome {
    let hash = view.entries(&args[1], Kind::Hash)?;
    Ok(Reply::Map((0..hash.len()).map(|at| bulk_pair(hash, at)).collect()))
}

pub(in crate::values) fn hkeys(view: &mut View, args: &[Bytes]) -> Outcome {
    let hash = view.entries(&args[1], Kind::Hash)?;
    Ok(Reply::bulks((0..hash.len()).map(|at| pair(hash, at).0)))
}

pub(in crate::values) fn hvals(view: &mut View, args: &[Bytes]) -> Outcome {
    let hash = view.entries(&args[1], Kind::Hash)?;
    Ok(Reply::bulks((0..hash.len()).map(|at| pair(hash, at).1)))
}

pub(in crate::values) fn hrandfield(view: &mut View, args: &[Bytes]) -> Outcome {
    picks::random(view, args, Kind::Hash, Some("withvalues"), bulk_pair)
}

pub(in crate::values) fn hscan(view: &mut View, args: &[Bytes]) -> Outcome {
    scan::collection(view, args, Kind::Hash, |hash, at| {
        let (field, value) = pair(hash, at);
        (field, Some(value))
    })
}
