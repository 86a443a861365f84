//! Commands on a range of a sorted set: by rank, by score, or by member where all scores are equal.

use super::numbers::{integer, nearest_float};
use super::sorted::{End, listing, ordered};
use super::view::View;
use super::words::{Outcome, Span, is};
use crate::kind::Kind;
use crate::reply::Reply;
use crate::step::StepLimits;
use bytes::Bytes;
use std::ops::Range;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum By {
    Rank,
    Score,
    Member,
}

/// A boundary between two entries of a sorted set. The flag says whether entries equal to the bound come before the
/// boundary.
#[derive(Clone, Copy, Debug)]
enum Cut<'a> {
    Score(f64, bool),
    Member(&'a [u8], bool),
    Start,
    End,
}

impl<'a> Cut<'a> {
    fn of_score(word: &[u8], is_max: bool, limits: StepLimits) -> Result<Self, Reply> {
        let (is_open, number) = word.strip_prefix(b"(").map_or((false, word), |rest| (true, rest));
        let digits = if limits.knows_recent_redis() { number.trim_ascii_start() } else { number };
        let score = if number.is_empty() { Some(0.0) } else { nearest_float(digits) };
        Ok(Self::Score(score.ok_or(Reply::fixed_error("ERR min or max is not a float"))?, is_open != is_max))
    }

    fn of_member(word: &'a [u8], is_max: bool) -> Result<Self, Reply> {
        match word {
            b"-" => Ok(Self::Start),
            b"+" => Ok(Self::End),
            [b'[', member @ ..] => Ok(Self::Member(member, is_max)),
            [b'(', member @ ..] => Ok(Self::Member(member, !is_max)),
            _ => Err(Reply::fixed_error("ERR min or max not valid string range item")),
        }
    }

    fn position(self, view: &mut View<'_>, key: &[u8]) -> Result<usize, Reply> {
        let length = view.len(key, Kind::SortedSet)?;
        match self {
            Self::Score(bound, is_after) => {
                view.rank(key, &ordered(bound).saturating_add(is_after.into()).to_be_bytes())
            }
            Self::Member(bound, is_after) => {
                let first = view.range(key, Kind::SortedSet, 0..length.min(1))?.pop().unwrap_or_default();
                let score = Kind::SortedSet.split(&first).1;
                view.rank(key, &[score, bound, if is_after { &[0] } else { &[] }].concat())
            }
            Self::Start => Ok(0),
            Self::End => Ok(length),
        }
    }
}

/// The two bounds of a command.
#[derive(Clone, Copy, Debug)]
enum Bounds<'a> {
    Ranks(Span),
    Cuts(Cut<'a>, Cut<'a>),
}

impl<'a> Bounds<'a> {
    /// `first` is the bound on the side of `end`, where the command begins to read.
    fn parse(by: By, end: End, first: &'a [u8], last: &'a [u8], limits: StepLimits) -> Result<Self, Reply> {
        let (min, max) = if end == End::Min { (first, last) } else { (last, first) };
        Ok(match by {
            By::Rank => Self::Ranks(Span::parse(first, last)?),
            By::Score => Self::Cuts(Cut::of_score(min, false, limits)?, Cut::of_score(max, true, limits)?),
            By::Member => Self::Cuts(Cut::of_member(min, false)?, Cut::of_member(max, true)?),
        })
    }

    /// The ranks between the bounds, counted from `end`.
    fn ranks(self, view: &mut View<'_>, key: &[u8], end: End) -> Result<Range<usize>, Reply> {
        let length = view.len(key, Kind::SortedSet)?;
        Ok(match self {
            Self::Ranks(span) => span.of_entries(length),
            Self::Cuts(min, max) => {
                let stop = max.position(view, key)?;
                end.flip(length, min.position(view, key)?.min(stop)..stop)
            }
        })
    }
}

/// The entries that `key first last [options]` selects, and whether scores are asked for. `fixed` has the kind of range
/// and the direction for older commands such as ZREVRANGE, whose name implies them. ZRANGE takes them from its options.
fn select(
    view: &mut View<'_>,
    words: &[Bytes],
    fixed: Option<(By, End)>,
    may_list_scores: bool,
) -> Result<(Vec<Bytes>, bool), Reply> {
    const LIMIT_BY_RANK: &str =
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
    const SCORES_BY_MEMBER: &str = "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
    let (mut by, mut end) = fixed.unzip();
    let (mut has_scores, mut offset, mut limit, mut options) = (false, 0, -1, &words[3..]);
    while let [word, rest @ ..] = options {
        options = rest;
        match rest {
            _ if is(word, "withscores") && may_list_scores => has_scores = true,
            _ if is(word, "rev") && end.is_none() => end = Some(End::Max),
            _ if is(word, "byscore") && by.is_none() => by = Some(By::Score),
            _ if is(word, "bylex") && by.is_none() => by = Some(By::Member),
            [skipped, count, rest @ ..] if is(word, "limit") => {
                (offset, limit, options) = (integer(skipped)?, integer(count)?, rest);
            }
            _ => return Err(Reply::SYNTAX),
        }
    }
    let (by, end) = (by.unwrap_or(By::Rank), end.unwrap_or(End::Min));
    match by {
        By::Rank if limit != -1 => return Err(Reply::fixed_error(LIMIT_BY_RANK)),
        By::Rank => offset = 0,
        By::Member if has_scores => return Err(Reply::fixed_error(SCORES_BY_MEMBER)),
        By::Member | By::Score => {}
    }
    let bounds = Bounds::parse(by, end, &words[1], &words[2], view.limits())?;
    let ranks = bounds.ranks(view, &words[0], end)?;
    // A negative offset selects nothing, and a negative limit everything.
    let [offset, limit] = [offset, limit].map(|number| usize::try_from(number).unwrap_or(usize::MAX));
    let start = ranks.start.saturating_add(offset).min(ranks.end);
    Ok((end.read(view, &words[0], start..start.saturating_add(limit).min(ranks.end))?, has_scores))
}

fn list(view: &mut View<'_>, args: &[Bytes], fixed: Option<(By, End)>) -> Outcome {
    select(view, &args[1..], fixed, true).and_then(|(entries, has_scores)| listing(view, entries, has_scores))
}

pub(crate) fn zrange(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    list(view, args, None)
}

pub(crate) fn zrevrange(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Rank, End::Max)))
}

pub(crate) fn zrangebyscore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Score, End::Min)))
}

pub(crate) fn zrevrangebyscore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Score, End::Max)))
}

pub(crate) fn zrangebylex(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Member, End::Min)))
}

pub(crate) fn zrevrangebylex(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Member, End::Max)))
}

pub(crate) fn zrangestore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (entries, _) = select(view, &args[2..], None, false)?;
    view.store(&args[1], Kind::SortedSet, entries)
}

/// The positions that `key min max` names.
fn positions(view: &mut View<'_>, args: &[Bytes], by: By) -> Result<Range<usize>, Reply> {
    let bounds = Bounds::parse(by, End::Min, &args[2], &args[3], view.limits())?;
    bounds.ranks(view, &args[1], End::Min)
}

pub(crate) fn zcount(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(positions(view, args, By::Score)?.len()))
}

pub(crate) fn zlexcount(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(positions(view, args, By::Member)?.len()))
}

fn remove(view: &mut View<'_>, args: &[Bytes], by: By) -> Outcome {
    let removed = positions(view, args, by)?;
    view.remove(&args[1], Kind::SortedSet, std::slice::from_ref(&removed))?;
    Ok(Reply::count(removed.len()))
}

pub(crate) fn zremrangebyrank(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    remove(view, args, By::Rank)
}

pub(crate) fn zremrangebyscore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    remove(view, args, By::Score)
}

pub(crate) fn zremrangebylex(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    remove(view, args, By::Member)
}
