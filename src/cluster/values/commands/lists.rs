//! Commands on lists. A blocking pop tries once here; waiting is up to the connection.

use super::collection::runs;
use super::numbers::{at_least, integer, pop_count, signed_count};
use super::view::View;
use super::words::{NO_SUCH_KEY, Outcome, Span, is, multi_pop, one_of, timeout_ms, wrong_arity};
use crate::kind::Kind;
use crate::limits::POPPED_PAGES_AHEAD;
use crate::loans::{Origin, give_back, lend, lend_moved};
use crate::pages::Fault;
use crate::reply::Reply;
use bytes::Bytes;
use std::ops::Range;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum End {
    Left,
    Right,
}

const ENDS: &[(&str, End)] = &[("left", End::Left), ("right", End::Right)];

impl End {
    /// The positions of up to `count` elements at this end of a list.
    fn span(self, length: usize, count: usize) -> Range<usize> {
        if self == Self::Left { 0..count.min(length) } else { length.saturating_sub(count)..length }
    }

    /// Where a pop at this end takes elements from a key, with the expiry that the key has before.
    fn origin(self, view: &View<'_>, key: &[u8]) -> (Origin, Option<u64>) {
        (if self == Self::Left { Origin::Left } else { Origin::Right }, view.expiry_ms(key))
    }

    /// The position at which a push at this end inserts.
    fn gap(self, length: usize) -> usize {
        self.span(length, 0).start
    }
}

/// The position that an index names, which counts from the end if it is negative.
fn position(length: usize, index: i64) -> Option<usize> {
    usize::try_from(if index < 0 { index + length as i64 } else { index }).ok().filter(|&at| at < length)
}

fn push(view: &mut View<'_>, key: &Bytes, end: End, elements: &[Bytes]) -> Outcome {
    let paged = &mut view.paged(key, Kind::List)?;
    let length = view.len_in((key, Kind::List), paged.as_ref())?;
    let elements = match (end, elements) {
        (End::Left, [_, _, ..]) => &Vec::from_iter(elements.iter().rev().cloned()),
        _ => elements,
    };
    view.insert_in(key, paged.as_mut(), (end.gap(length), elements), None)?;
    if let (0, [element]) = (length, elements) {
        give_back(view, key, element);
    }
    Ok(Reply::count(length + elements.len()))
}

pub(crate) fn lpush(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    push(view, &args[1], End::Left, &args[2..])
}

pub(crate) fn rpush(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    push(view, &args[1], End::Right, &args[2..])
}

pub(crate) fn lpushx(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    if view.item(&args[1]).is_some() { lpush(view, args) } else { Ok(Reply::Integer(0)) }
}

pub(crate) fn rpushx(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    if view.item(&args[1]).is_some() { rpush(view, args) } else { Ok(Reply::Integer(0)) }
}

/// Asks for the next pages at one end of a list, if a pop has failed because its own page is on the leader's disk. The
/// pop runs again anyway. Otherwise a backlog would cost one wait for each page.
fn read_ahead(view: &View<'_>, key: &[u8], end: End, error: &Reply) {
    if let Some(page_cache) =
        view.page_cache().filter(|it| it.memory().is_some() && *error == Fault::Later.into())
        && let Ok(Some(mut list)) = view.paged(key, Kind::List)
    {
        let count = POPPED_PAGES_AHEAD * page_cache.page_bytes() / list.bytes_of(1).max(1);
        let _ = list.read(&[end.span(list.len(), count.max(1))]);
    }
}

/// Removes up to `count` elements, and returns them in the order in which they leave.
fn take(view: &mut View<'_>, key: &Bytes, end: End, count: usize) -> Result<Vec<Bytes>, Reply> {
    let paged = &mut view.paged(key, Kind::List)?;
    let span = end.span(view.len_in((key, Kind::List), paged.as_ref())?, count);
    let mut taken = view
        .range_in((key, Kind::List), paged.as_mut(), span.clone())
        .inspect_err(|error| read_ahead(view, key, end, error))?;
    let origin = end.origin(view, key);
    view.remove_in((key, Kind::List), paged.as_mut(), &[span])?;
    if end == End::Right {
        taken.reverse();
    }
    lend(view, key, origin, &taken);
    Ok(taken)
}

fn take_one(view: &mut View<'_>, key: &Bytes, end: End) -> Result<Option<Bytes>, Reply> {
    let paged = &mut view.paged(key, Kind::List)?;
    let length @ 1.. = view.len_in((key, Kind::List), paged.as_ref())? else { return Ok(None) };
    let span = end.span(length, 1);
    let element = view
        .entry_in((key, Kind::List), paged.as_mut(), span.start)
        .inspect_err(|error| read_ahead(view, key, end, error))?;
    let origin = end.origin(view, key);
    view.remove_in((key, Kind::List), paged.as_mut(), &[span])?;
    lend(view, key, origin, std::slice::from_ref(&element));
    Ok(Some(element))
}

fn pop(view: &mut View<'_>, args: &[Bytes], end: End) -> Outcome {
    match &args[2..] {
        [] => take_one(view, &args[1], end).map(Reply::from),
        [count] => match (pop_count(count)?, view.item(&args[1])) {
            (_, None) => Ok(Reply::NilArray),
            (count, Some(_)) => take(view, &args[1], end, count).map(Reply::bulks),
        },
        _ => Err(wrong_arity(args)),
    }
}

pub(crate) fn lpop(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    pop(view, args, End::Left)
}

pub(crate) fn rpop(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    pop(view, args, End::Right)
}

fn pop_first(view: &mut View<'_>, args: &[Bytes], end: End) -> Outcome {
    let last = args.len() - 1;
    timeout_ms(&args[last])?;
    let Some(key) = args[1..last].iter().find(|key| view.item(key).is_some()) else {
        return Ok(Reply::NilArray);
    };
    Ok(Reply::bulks([key.clone()].into_iter().chain(take_one(view, key, end)?)))
}

pub(crate) fn blpop(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    pop_first(view, args, End::Left)
}

pub(crate) fn brpop(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    pop_first(view, args, End::Right)
}

pub(crate) fn lmpop(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (keys, end, count) = multi_pop(&args[1..], ENDS)?;
    let Some(key) = keys.iter().find(|key| view.item(key).is_some()) else { return Ok(Reply::NilArray) };
    Ok(Reply::Array(vec![Reply::Bulk(key.clone()), Reply::bulks(take(view, key, end, count)?)]))
}

pub(crate) fn blmpop(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    multi_pop(&args[2..], ENDS)?;
    timeout_ms(&args[1])?;
    lmpop(view, &args[1..])
}

fn shift(view: &mut View<'_>, args: &[Bytes], from: End, to: End) -> Outcome {
    let (source, target) = (&args[1], &args[2]);
    let paged = &mut view.paged(source, Kind::List)?;
    let length @ 1.. = view.len_in((source, Kind::List), paged.as_ref())? else { return Ok(Reply::Nil) };
    let span = from.span(length, 1);
    let element = view
        .entry_in((source, Kind::List), paged.as_mut(), span.start)
        .inspect_err(|error| read_ahead(view, source, from, error))?;
    let elements = std::slice::from_ref(&element);
    if source != target {
        let origin = from.origin(view, source);
        view.transfer(
            target,
            |view| push(view, target, to, elements).map(drop),
            |view| view.remove_in((source, Kind::List), paged.as_mut(), &[span]),
        )?;
        lend_moved(view, source, origin, (target, to == End::Left), &element);
    } else {
        view.insert_in(source, paged.as_mut(), (to.gap(length), elements), Some(span.start))?;
    }
    Ok(Reply::Bulk(element))
}

pub(crate) fn lmove(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    shift(view, args, one_of(&args[3], ENDS)?, one_of(&args[4], ENDS)?)
}

pub(crate) fn blmove(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (from, to) = (one_of(&args[3], ENDS)?, one_of(&args[4], ENDS)?);
    timeout_ms(&args[5])?;
    shift(view, args, from, to)
}

pub(crate) fn rpoplpush(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    shift(view, args, End::Right, End::Left)
}

pub(crate) fn brpoplpush(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    timeout_ms(&args[3])?;
    rpoplpush(view, args)
}

pub(crate) fn llen(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.len(&args[1], Kind::List).map(Reply::count)
}

pub(crate) fn lindex(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let length @ 1.. = view.len(&args[1], Kind::List)? else { return Ok(Reply::Nil) };
    let Some(at) = position(length, integer(&args[2])?) else { return Ok(Reply::Nil) };
    Ok(view.range(&args[1], Kind::List, at..at + 1)?.pop().into())
}

pub(crate) fn lrange(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let range = Span::parse(&args[2], &args[3])?.of_entries(view.len(&args[1], Kind::List)?);
    view.range(&args[1], Kind::List, range).map(Reply::bulks)
}

pub(crate) fn lpos(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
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
    let skipped = rank.unsigned_abs() as usize - 1;
    let wanted = skipped.saturating_add(count.map_or(1, all_if_zero));
    let found = view.search(&args[1], &args[2], (rank < 0, all_if_zero(compared)), wanted)?;
    let mut found = found.into_iter().skip(skipped).map(Reply::count);
    Ok(if count.is_some() { Reply::Array(found.collect()) } else { found.next().unwrap_or(Reply::Nil) })
}

fn all_if_zero(count: usize) -> usize {
    if count == 0 { usize::MAX } else { count }
}

pub(crate) fn lset(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.item(&args[1]).ok_or(NO_SUCH_KEY)?;
    let length = view.len(&args[1], Kind::List)?;
    let at = position(length, integer(&args[2])?).ok_or(Reply::fixed_error("ERR index out of range"))?;
    view.insert(&args[1], at, &args[3..], Some(at)).map(|()| Reply::OK)
}

pub(crate) fn linsert(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let offset = one_of(&args[2], &[("before", 0), ("after", 1)])?;
    let length = view.len(&args[1], Kind::List)?;
    let Some(pivot) = view.search(&args[1], &args[3], (false, length), 1)?.pop() else {
        return Ok(Reply::Integer(if length == 0 { 0 } else { -1 }));
    };
    view.insert(&args[1], pivot + offset, &args[4..], None).map(|()| Reply::count(length + 1))
}

pub(crate) fn lrem(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let count = signed_count(&args[2])?;
    let wanted = all_if_zero(count.unsigned_abs() as usize);
    let mut removed = view.search(&args[1], &args[3], (count < 0, usize::MAX), wanted)?;
    removed.sort_unstable();
    view.remove(&args[1], Kind::List, &runs(&removed)).map(|()| Reply::count(removed.len()))
}

pub(crate) fn ltrim(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let span = Span::parse(&args[2], &args[3])?;
    let length = view.len(&args[1], Kind::List)?;
    let kept = span.of_entries(length);
    view.remove(&args[1], Kind::List, &[0..kept.start, kept.end..length])?;
    // LTRIM counts as a change even if it removes nothing. Setting the same expiry again marks the key as changed.
    view.expire(&args[1], view.expiry_ms(&args[1]));
    Ok(Reply::OK)
}
