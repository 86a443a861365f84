//! Commands on the members of a set. Unions, intersections and differences are in `algebra`.

use super::collection::{distinct, runs};
use super::numbers::pop_count;
use super::view::View;
use super::words::Outcome;
use super::{picks, scan};
use crate::kind::Kind;
use crate::reply::Reply;
use bytes::Bytes;

fn add(view: &mut View<'_>, key: &Bytes, members: &[Bytes]) -> Result<usize, Reply> {
    let changes = distinct(members, Some(&[]));
    Ok(changes.len().saturating_sub(view.update(key, Kind::Set, &changes)?))
}

pub(crate) fn sadd(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    add(view, &args[1], &args[2..]).map(Reply::count)
}

pub(crate) fn srem(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.remove_names(&args[1], Kind::Set, &args[2..]).map(Reply::count)
}

pub(crate) fn smove(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (source, target) = (&args[1], &args[2]);
    if view.item(source).is_none() {
        return Ok(false.into());
    }
    view.len(target, Kind::Set)?;
    let is_member = view.find_one(source, Kind::Set, &args[3])?.is_some();
    if is_member && source != target {
        view.transfer(
            target,
            |view| add(view, target, &args[3..]).map(drop),
            |view| view.remove_names(source, Kind::Set, &args[3..]).map(drop),
        )?;
    }
    Ok(is_member.into())
}

pub(crate) fn spop(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let count = match &args[2..] {
        [] => None,
        [count] => Some(pop_count(count)?),
        _ => return Err(Reply::SYNTAX),
    };
    let length = view.len(&args[1], Kind::Set)?;
    let removed = picks::distinct(view, length, count.unwrap_or(1))?;
    let mut members: Vec<_> =
        view.pick(&args[1], Kind::Set, &removed)?.into_iter().map(Reply::Bulk).collect();
    view.remove(&args[1], Kind::Set, &runs(&removed))?;
    Ok(if count.is_some() { Reply::Set(members) } else { members.pop().unwrap_or(Reply::Nil) })
}

pub(crate) fn scard(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.len(&args[1], Kind::Set).map(Reply::count)
}

pub(crate) fn sismember(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(view.find_one(&args[1], Kind::Set, &args[2])?.is_some().into())
}

pub(crate) fn smismember(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::Array(
        view.find(&args[1], Kind::Set, &args[2..])?.iter().map(|it| it.is_some().into()).collect(),
    ))
}

pub(crate) fn smembers(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::Set(view.all(&args[1], Kind::Set)?.into_iter().map(Reply::Bulk).collect()))
}

pub(crate) fn srandmember(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    if args.len() > 3 {
        return Err(Reply::SYNTAX);
    }
    picks::random(view, args, Kind::Set, None, |member| (Reply::Bulk(member), Reply::Nil))
}

pub(crate) fn sscan(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    scan::collection(view, args, Kind::Set, |_| None)
}
