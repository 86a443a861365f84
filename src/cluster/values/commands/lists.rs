//! Commands on lists. A blocking pop tries once here; waiting is up to the connection.

use super::entries::{Entries, cost};
use super::numbers::{at_least, integer, pop_count, signed_count};
use super::view::{Kind, View};
use super::words::{NO_SUCH_KEY, Outcome, Span, is, multi_pop, one_of, timeout_ms, wrong_arity};
use crate::values::reply::Reply;
use bytes::Bytes;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum End {
    Left,
    Right,
}

const ENDS: &[(&str, End)] = &[("left", End::Left), ("right", End::Right)];

impl End {
    /// The end from which a signed count starts.
    fn of(count: i64) -> Self {
        if count < 0 { Self::Right } else { Self::Left }
    }

    /// All positions of a list, from this end.
    fn walk(self, list: &Entries) -> impl Iterator<Item = usize> + use<> {
        let length = list.len();
        (0..length).map(move |step| if self == Self::Left { step } else { length - 1 - step })
    }
}

/// The position that an index names, which counts from the end if it is negative.
fn position(list: &Entries, index: i64) -> Option<usize> {
    usize::try_from(if index < 0 { index + list.len() as i64 } else { index })
        .ok()
        .filter(|&at| at < list.len())
}

fn push(view: &mut View, key: &Bytes, end: End, elements: &[Bytes]) -> Outcome {
    view.edit(key, Kind::List, cost(elements), |list| {
        for element in elements {
            list.insert(if end == End::Left { 0 } else { list.len() }, element.clone());
        }
        Reply::count(list.len())
    })
}

pub(in crate::values) fn lpush(view: &mut View, args: &[Bytes]) -> Outcome {
    push(view, &args[1], End::Left, &args[2..])
}

pub(in crate::values) fn rpush(view: &mut View, args: &[Bytes]) -> Outcome {
    push(view, &args[1], End::Right, &args[2..])
}

pub(in crate::values) fn lpushx(view: &mut View, args: &[Bytes]) -> Outcome {
    if view.item(&args[1]).is_some() { lpush(view, args) } else { Ok(Reply::Integer(0)) }
}

pub(in crate::values) fn rpushx(view: &mut View, args: &[Bytes]) -> Outcome {
    if view.item(&args[1]).is_some() { rpush(view, args) } else { Ok(Reply::Integer(0)) }
}

/// Removes up to `count` elements, and returns them in the order in which they leave.
fn take(view: &mut View, key: &Bytes, end: End, count: usize) -> Result<Vec<Bytes>, Reply> {
    let list = view.entries(key, Kind::List)?;
    let taken: Vec<_> = end.walk(list).take(count).map(|at| list.share(at)).collect();
    let start = if end == End::Left { 0 } else { list.len() - taken.len() };
    if !taken.is_empty() {
        view.edit(key, Kind::List, 0, |list| list.remove(start..start + taken.len()))?;
    }
    Ok(taken)
}

fn pop(view: &mut View, args: &[Bytes], end: End) -> Outcome {
    match &args[2..] {
        [] => Ok(take(view, &args[1], end, 1)?.pop().into()),
        [count] => match (pop_count(count)?, view.item(&args[1])) {
            (_, None) => Ok(Reply::NilArray),
            (count, Some(_)) => take(view, &args[1], end, count).map(Reply::bulks),
        },
        _ => Err(wrong_arity(args)),
    }
}

pub(in crate::values) fn lpop(view: &mut View, args: &[Bytes]) -> Outcome {
    pop(view, args, End::Left)
}

pub(in crate::values) fn rpop(view: &mut View, args: &[Bytes]) -> Outcome {
    pop(view, args, End::Right)
}

fn pop_first(view: &mut View, args: &[Bytes], end: End) -> Outcome {
    let last = args.len() - 1;
    timeout_ms(&args[last])?;
    let Some(key) = args[1..last].iter().find(|key| view.item(key).is_some()) else {
        return Ok(Reply::NilArray);
    };
    Ok(Reply::bulks([key.clone()].into_iter().chain(take(view, key, end, 1)?)))
}

pub(in crate::values) fn blpop(view: &mut View, args: &[Bytes]) -> Outcome {
    pop_first(view, args, End::Left)
}

pub(in crate::values) fn brpop(view: &mut View, args: &[Bytes]) -> Outcome {
    pop_first(view, args, End::Right)
}

pub(in crate::values) fn lmpop(view: &mut View, args: &[Bytes]) -> Outcome {
    let (keys, end, count) = multi_pop(&args[1..], ENDS)?;
    let Some(key) = keys.iter().find(|key| view.item(key).is_some()) else { return Ok(Reply::NilArray) };
    Ok(Reply::Array(vec![Reply::Bulk(key.clone()), Reply::bulks(take(view, key, end, count)?)]))
}

pub(in crate::values) fn blmpop(view: &mut View, args: &[Bytes]) -> Outcome {
    multi_pop(&args[2..], ENDS)?;
    timeout_ms(&args[1])?;
    lmpop(view, &args[1..])
}

fn shift(view: &mut View, args: &[Bytes], from: End, to: End) -> Outcome {
    let (source, target) = (&args[1], &args[2]);
    let list = view.entries(source, Kind::List)?;
    let Some(element) = from.walk(list).next().map(|at| [list.share(at)]) else { return Ok(Reply::Nil) };
    let length = list.len();
    if source != target {
        // The push may fail, and the pop cannot.
        push(view, target, to, &element)?;
        take(view, source, from, 1)?;
    } else {
        view.edit(source, Kind::List, 0, |list| {
            list.remove(if from == End::Left { 0..1 } else { length - 1..length });
            list.insert(if to == End::Left { 0 } else { length - 1 }, element[0].clone());
        })?;
    }
    let [element] = element;
    Ok(Reply::Bulk(element))
}

pub(in crate::values) fn lmove(view: &mut View, args: &[Bytes]) -> Outcome {
    shift(view, args, one_of(&args[3], ENDS)?, one_of(&args[4], ENDS)?)
}

pub(in crate::values) fn blmove(view: &mut View, args: &[Bytes]) -> Outcome {
    let (from, to) = (one_of(&args[3], ENDS)?, one_of(&args[4], ENDS)?);
    timeout_ms(&args[5])?;
    shift(view, args, from, to)
}

pub(in crate::values) fn rpoplpush(view: &mut View, args: &[Bytes]) -> Outcome {
    shift(view, args, End::Right, End::Left)
}

pub(in crate::values) fn brpoplpush(view: &mut View, args: &[Bytes]) -> Outcome {
    timeout_ms(&args[3])?;
    rpoplpush(view, args)
}

pub(in crate::values) fn llen(view: &mut View, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(view.entries(&args[1], Kind::List)?.len()))
}

pub(in crate::values) fn lindex(view: &mut View, args: &[Bytes]) -> Outcome {
    let list = view.entries(&args[1], Kind::List)?;
    if list.is_empty() {
        return Ok(Reply::Nil);
    }
    Ok(position(list, integer(&args[2])?).map(|at| list.share(at)).into())
}

pub(in crate::values) fn lrange(view: &mut View, args: &[Bytes]) -> Outcome {
    let span = Span::parse(&args[2], &args[3])?;
    let list = view.entries(&args[1], Kind::List)?;
    Ok(Reply::bulks(span.of_entries(list.len()).map(|at| list.share(at))))
}

pub(in crate::values) fn lpos(view: &mut View, args: &[Bytes]) -> Outcome {
    const ZERO_RANK: &str = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or \
        use negative to start from the end of the list";
    let (mut rank, mut count, mut compared) = (1, None, 0);
    for option in args[3..].chunks(2) {
        match option {
            [word, number] if is(word, "rank") => {
                rank = Some(signed_count(number)?)
                    .filter(|&rank| rank != 0)
                    .ok_or(Reply::fixed_error(ZERO_RANK))?;
            }
            [word, number] if is(word, "count") => {
                count = Some(at_least(0, number, "ERR COUNT can't be negative")?);
            }
            [word, number] if is(word, "maxlen") => {
                compared = at_least(0, number, "ERR MAXLEN can't be negative")?;
            }
            _ => return Err(Reply::SYNTAX),
        }
    }
    let list = view.scanned(&args[1], Kind::List)?;
    let matches = End::of(rank).walk(list).take(all_if_zero(compared)).filter(|&at| list.get(at) == args[2]);
    let mut found = matches.skip(rank.unsigned_abs() as usize - 1).map(Reply::count);
    Ok(match count {
        None => found.next().unwrap_or(Reply::Nil),
        Some(count) => Reply::Array(found.take(all_if_zero(count)).collect()),
    })
}

fn all_if_zero(count: usize) -> usize {
    if count == 0 { usize::MAX } else { count }
}

pub(in crate::values) fn lset(view: &mut View, args: &[Bytes]) -> Outcome {
    view.item(&args[1]).ok_or(NO_SUCH_KEY)?;
    let list = view.entries(&args[1], Kind::List)?;
    let at = position(list, integer(&args[2])?).ok_or(Reply::fixed_error("ERR index out of range"))?;
    let growth = cost([&args[3]]) - cost([list.get(at)]);
    view.edit(&args[1], Kind::List, growth, |list| {
        list.replace(at, args[3].clone());
        Reply::OK
    })
}

pub(in crate::values) fn linsert(view: &mut View, args: &[Bytes]) -> Outcome {
    let offset = one_of(&args[2], &[("before", 0), ("after", 1)])?;
    let list = view.scanned(&args[1], Kind::List)?;
    let Some(pivot) = list.iter().position(|element| element == args[3]) else {
        return Ok(Reply::Integer(if list.is_empty() { 0 } else { -1 }));
    };
    view.edit(&args[1], Kind::List, cost([&args[4]]), |list| {
        list.insert(pivot + offset, args[4].clone());
        Reply::count(list.len())
    })
}

pub(in crate::values) fn lrem(view: &mut View, args: &[Bytes]) -> Outcome {
    let count = signed_count(&args[2])?;
    let list = view.scanned(&args[1], Kind::List)?;
    let matches = End::of(count).walk(list).filter(|&at| list.get(at) == args[3]);
    let removed: Vec<_> = matches.take(all_if_zero(count.unsigned_abs() as usize)).collect();
    let count = removed.len();
    view.replace(&args[1], Kind::List, removed, Vec::new())?;
    Ok(Reply::count(count))
}

pub(in crate::values) fn ltrim(view: &mut View, args: &[Bytes]) -> Outcome {
    let span = Span::parse(&args[2], &args[3])?;
    view.edit(&args[1], Kind::List, 0, |list| {
        let kept = span.of_entries(list.len());
        list.remove(kept.end..list.len());
        list.remove(0..kept.start);
        Reply::OK
    })
}
