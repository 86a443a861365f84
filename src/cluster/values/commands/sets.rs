//! Commands on the members of a set. Unions, intersections and differences are in `algebra`.

use super::numbers::pop_count;
use super::view::{Kind, View};
use super::words::Outcome;
use super::{picks, scan};
use crate::values::reply::Reply;
use bytes::Bytes;
use std::collections::BTreeSet;

fn add(view: &mut View, key: &Bytes, members: &[Bytes]) -> Outcome {
    let set = view.entries(key, Kind::Set)?;
    let new: BTreeSet<_> = members.iter().filter(|member| set.position(member).is_none()).cloned().collect();
    let count = new.len();
    view.replace(key, Kind::Set, Vec::new(), new.into_iter().collect())?;
    Ok(Reply::count(count))
}

fn remove(view: &mut View, key: &Bytes, members: &[Bytes]) -> Outcome {
    let set = view.entries(key, Kind::Set)?;
    let removed: BTreeSet<_> = members.iter().filter_map(|member| set.position(member)).collect();
    let count = removed.len();
    view.replace(key, Kind::Set, removed.into_iter().collect(), Vec::new())?;
    Ok(Reply::count(count))
}

pub(in crate::values) fn sadd(view: &mut View, args: &[Bytes]) -> Outcome {
    add(view, &args[1], &args[2..])
}

pub(in crate::values) fn srem(view: &mut View, args: &[Bytes]) -> Outcome {
    remove(view, &args[1], &args[2..])
}

pub(in crate::values) fn smove(view: &mut View, args: &[Bytes]) -> Outcome {
    let (source, target) = (&args[1], &args[2]);
    if view.item(source).is_none() {
        return Ok(false.into());
    }
    view.entries(target, Kind::Set)?;
    let is_member = view.entries(source, Kind::Set)?.position(&args[3]).is_some();
    if is_member && source != target {
        // Adding may fail, and removing cannot.
        add(view, target, &args[3..])?;
        remove(view, source, &args[3..])?;
    }
    Ok(is_member.into())
}

pub(in crate::values) fn spop(view: &mut View, args: &[Bytes]) -> Outcome {
    let count = match &args[2..] {
        [] => None,
        [count] => Some(pop_count(count)?),
        _ => return Err(Reply::SYNTAX),
    };
    let length = view.entries(&args[1], Kind::Set)?.len();
    let removed = picks::distinct(view, length, count.unwrap_or(1));
    let mut members: Vec<_> =
        removed.iter().map(|&at| Reply::Bulk(view.decoded(&args[1]).share(at))).collect();
    view.replace(&args[1], Kind::Set, removed, Vec::new())?;
    Ok(if count.is_some() { Reply::Set(members) } else { members.pop().unwrap_or(Reply::Nil) })
}

pub(in crate::values) fn scard(view: &mut View, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(view.entries(&args[1], Kind::Set)?.len()))
}

pub(in crate::values) fn sismember(view: &mut View, args: &[Bytes]) -> Outcome {
    Ok(view.entries(&args[1], Kind::Set)?.position(&args[2]).is_some().into())
}

pub(in crate::values) fn smismember(view: &mut View, args: &[Bytes]) -> Outcome {
    let set = view.entries(&args[1], Kind::Set)?;
    Ok(Reply::Array(args[2..].iter().map(|member| set.position(member).is_some().into()).collect()))
}

pub(in crate::values) fn smembers(view: &mut View, args: &[Bytes]) -> Outcome {
    let set = view.entries(&args[1], Kind::Set)?;
    Ok(Reply::Set((0..set.len()).map(|at| Reply::Bulk(set.share(at))).collect()))
}

pub(in crate::values) fn srandmember(view: &mut View, args: &[Bytes]) -> Outcome {
    if args.len() > 3 {
        return Err(Reply::SYNTAX);
    }
    picks::random(view, args, Kind::Set, None, |set, at| (Reply::Bulk(set.share(at)), Reply::Nil))
}

pub(in crate::values) fn sscan(view: &mut View, args: &[Bytes]) -> Outcome {
    scan::collection(view, args, Kind::Set, |set, at| (set.share(at), None))
}
