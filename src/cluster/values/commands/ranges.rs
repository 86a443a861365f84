//! Commands on a range of a sorted set: by rank, by score, or by member where all scores are equal.

use super::entries::{Entries, member};
use super::numbers::{integer, nearest_float};
use super::sorted::{End, listing, score};
use super::view::{Kind, View};
use super::words::{Outcome, Span, is};
use crate::values::reply::Reply;
use bytes::Bytes;
use std::ops::Range;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum By {
    Rank,
    Score,
    Member,
}

/// A place between the entries of a sorted set. The flag says whether equal entries come before it.
#[derive(Clone, Copy, Debug)]
enum Cut<'a> {
    Score(f64, bool),
    Member(&'a [u8], bool),
    Start,
    End,
}

impl<'a> Cut<'a> {
    fn of_score(word: &[u8], is_max: bool) -> Result<Self, Reply> {
        let (is_open, number) = word.strip_prefix(b"(").map_or((false, word), |rest| (true, rest));
        let score = if number.is_empty() { Some(0.0) } else { nearest_float(number) };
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

    fn position(self, set: &Entries) -> usize {
        set.count_while(|entry| match self {
            Self::Score(bound, is_after) => score(entry) < bound || is_after && score(entry) == bound,
            Self::Member(bound, is_after) => member(entry) < bound || is_after && member(entry) == bound,
            Self::Start => false,
            Self::End => true,
        })
    }
}

/// The two bounds of a command.
#[derive(Clone, Copy, Debug)]
enum Bounds<'a> {
    Ranks(Span),
    Cuts(Cut<'a>, Cut<'a>),
}

impl<'a> Bounds<'a> {
    /// `first` is the bound that is nearer to `end`.
    fn parse(by: By, end: End, first: &'a [u8], last: &'a [u8]) -> Result<Self, Reply> {
        let (min, max) = if end == End::Min { (first, last) } else { (last, first) };
        Ok(match by {
            By::Rank => Self::Ranks(Span::parse(first, last)?),
            By::Score => Self::Cuts(Cut::of_score(min, false)?, Cut::of_score(max, true)?),
            By::Member => Self::Cuts(Cut::of_member(min, false)?, Cut::of_member(max, true)?),
        })
    }

    /// The ranks between them, counted from `end`.
    fn ranks(self, set: &Entries, end: End) -> Range<usize> {
        match self {
            Self::Ranks(span) => span.of_entries(set.len()),
            Self::Cuts(min, max) => {
                let stop = max.position(set);
                let start = min.position(set).min(stop);
                if end == End::Min { start..stop } else { set.len() - stop..set.len() - start }
            }
        }
    }
}

/// The entries that `key first last [options]` selects, and whether scores are asked for. `fixed` is what an older
/// command's name says, where ZRANGE has options.
fn select(
    view: &mut View,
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
    let bounds = Bounds::parse(by, end, &words[1], &words[2])?;
    let set = view.entries(&words[0], Kind::SortedSet)?;
    // A negative offset selects nothing, and a negative limit everything.
    let [offset, limit] = [offset, limit].map(|number| usize::try_from(number).unwrap_or(usize::MAX));
    let ranks = bounds.ranks(set, end).skip(offset).take(limit);
    Ok((ranks.map(|rank| set.share(end.flip(set, rank))).collect(), has_scores))
}

fn list(view: &mut View, args: &[Bytes], fixed: Option<(By, End)>) -> Outcome {
    select(view, &args[1..], fixed, true).map(|(entries, has_scores)| listing(entries, has_scores))
}

pub(in crate::values) fn zrange(view: &mut View, args: &[Bytes]) -> Outcome {
    list(view, args, None)
}

pub(in crate::values) fn zrevrange(view: &mut View, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Rank, End::Max)))
}

pub(in crate::values) fn zrangebyscore(view: &mut View, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Score, End::Min)))
}

pub(in crate::values) fn zrevrangebyscore(view: &mut View, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Score, End::Max)))
}

pub(in crate::values) fn zrangebylex(view: &mut View, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Member, End::Min)))
}

pub(in crate::values) fn zrevrangebylex(view: &mut View, args: &[Bytes]) -> Outcome {
    list(view, args, Some((By::Member, End::Max)))
}

pub(in crate::values) fn zrangestore(view: &mut View, args: &[Bytes]) -> Outcome {
    let (entries, _) = select(view, &args[2..], None, false)?;
    view.store(&args[1], Kind::SortedSet, entries)
}

/// The positions that `key min max` names.
fn positions(view: &mut View, args: &[Bytes], by: By) -> Result<Range<usize>, Reply> {
    let bounds = Bounds::parse(by, End::Min, &args[2], &args[3])?;
    Ok(bounds.ranks(view.entries(&args[1], Kind::SortedSet)?, End::Min))
}

pub(in crate::values) fn zcount(view: &mut View, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(positions(view, args, By::Score)?.len()))
}

pub(in crate::values) fn zlexcount(view: &mut View, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(positions(view, args, By::Member)?.len()))
}

fn remove(view: &mut View, args: &[Bytes], by: By) -> Outcome {
    let removed = positions(view, args, by)?;
    view.replace(&args[1], Kind::SortedSet, removed.clone().collect(), Vec::new())?;
    Ok(Reply::count(removed.len()))
}

pub(in crate::values) fn zremrangebyrank(view: &mut View, args: &[Bytes]) -> Outcome {
    remove(view, args, By::Rank)
}

pub(in crate::values) fn zremrangebyscore(view: &mut View, args: &[Bytes]) -> Outcome {
    remove(view, args, By::Score)
}

pub(in crate::values) fn zremrangebylex(view: &mut View, args: &[Bytes]) -> Outcome {
    remove(view, args, By::Member)
}
