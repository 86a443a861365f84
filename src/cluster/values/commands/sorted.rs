//! Commands on the members of a sorted set. Its ranges are in `ranges`, and its unions and the like in `algebra`.
//!
//! An entry is a score and a member, so a position is a rank.

use super::entries::member;
use super::numbers::{NOT_A_FLOAT, float, pop_count};
use super::view::View;
use super::words::{Outcome, is, multi_pop, timeout_ms, wrong_arity};
use super::{picks, scan};
use crate::footprint::{BUFFER, ITEM, MAPPED};
use crate::kind::Kind;
use crate::loans::{Origin, lend};
use crate::reply::{Reply, double_text};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Range;

const SIGN: u64 = 1 << 63;

/// A score's bits, flipped so that they sort as the numbers do. Minus zero is stored as zero.
pub(super) fn ordered(score: f64) -> u64 {
    let bits = (score + 0.0).to_bits();
    if bits & SIGN == 0 { bits | SIGN } else { !bits }
}

pub(super) fn entry(score: f64, member: &[u8]) -> Bytes {
    Kind::SortedSet.join(member, &ordered(score).to_be_bytes())
}

/// The score of an entry, or 0 if it is damaged.
pub(crate) fn score(entry: &[u8]) -> f64 {
    let ordered = entry.first_chunk().map_or(SIGN, |&bytes| u64::from_be_bytes(bytes));
    Some(f64::from_bits(if ordered & SIGN == 0 { !ordered } else { ordered ^ SIGN }))
        .filter(|score| !score.is_nan())
        .unwrap_or(0.0)
}

/// The member and the score of an entry.
pub(super) fn pair(entry: Bytes) -> (Reply, Reply) {
    (Reply::Bulk(entry.slice_ref(member(&entry))), Reply::Double(score(&entry)))
}

/// The members of entries, with or without their scores.
pub(super) fn listing(view: &View<'_>, entries: Vec<Bytes>, has_scores: bool) -> Outcome {
    let pairs = entries.into_iter().map(pair);
    if has_scores {
        view.hold(pairs.len(), ITEM)?;
        Ok(Reply::Pairs(pairs.collect()))
    } else {
        Ok(Reply::Array(pairs.map(|(member, _)| member).collect()))
    }
}

pub(crate) fn zadd(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    add(view, args, false)
}

pub(crate) fn zincrby(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    add(view, args, true)
}

fn add(view: &mut View<'_>, args: &[Bytes], is_increment: bool) -> Outcome {
    const OPTIONS: [&str; 6] = ["nx", "xx", "gt", "lt", "ch", "incr"];
    let option_count =
        args[2..].iter().take_while(|word| OPTIONS.iter().any(|option| is(word, option))).count();
    let (options, pairs) = args[2..].split_at(option_count);
    let [nx, xx, gt, lt, ch, incr] = OPTIONS.map(|option| options.iter().any(|word| is(word, option)));
    let incr = incr || is_increment;
    let (pairs @ [_, ..], []) = pairs.as_chunks::<2>() else { return Err(Reply::SYNTAX) };
    if nx && xx {
        return Err(Reply::fixed_error("ERR XX and NX options at the same time are not compatible"));
    }
    if u8::from(nx) + u8::from(gt) + u8::from(lt) > 1 {
        return Err(Reply::fixed_error("ERR GT, LT, and/or NX options at the same time are not compatible"));
    }
    if incr && pairs.len() > 1 {
        return Err(Reply::fixed_error("ERR INCR option supports a single increment-element pair"));
    }
    let (mut count, mut last) = (0, Reply::Nil);
    // Returns a member's new score if that differs from the one that it has.
    let mut choose = |held: Option<f64>, given: f64| {
        if if held.is_some() { nx } else { xx } {
            return Ok(None);
        }
        let new = held.filter(|_| incr).map_or(given, |held| held + given);
        if new.is_nan() {
            return Err(Reply::fixed_error("ERR resulting score is not a number (NaN)"));
        }
        if held.is_some_and(|held| gt && new <= held || lt && new >= held) {
            return Ok(None);
        }
        last = Reply::Double(new);
        count += usize::from(held != Some(new) && (ch || held.is_none()));
        Ok(Some(new).filter(|&new| held != Some(new)))
    };
    if let [[given, member]] = pairs {
        let given = float(given).ok_or(NOT_A_FLOAT)?;
        view.rescore(&args[1], member, |held| {
            Ok(choose(held.map(score), given)?.map(|new| ordered(new).to_be_bytes()))
        })?;
    } else {
        add_all(view, &args[1], pairs, choose)?;
    }
    Ok(if incr { last } else { Reply::count(count) })
}

/// Gives members, which may repeat, the scores that `choose` returns for the present and the given ones.
fn add_all(
    view: &mut View<'_>,
    key: &Bytes,
    pairs: &[[Bytes; 2]],
    mut choose: impl FnMut(Option<f64>, f64) -> Result<Option<f64>, Reply>,
) -> Result<(), Reply> {
    view.hold(pairs.len(), MAPPED)?;
    let given: Vec<_> =
        pairs.iter().map(|[score, _]| float(score)).collect::<Option<_>>().ok_or(NOT_A_FLOAT)?;
    let members: Vec<_> = pairs.iter().map(|[_, member]| &member[..]).collect();
    let stored = view.find(key, Kind::SortedSet, &members)?;
    let mut written = BTreeMap::<&[u8], f64>::new();
    for ((member, given), stored) in members.into_iter().zip(given).zip(stored) {
        let held = written.get(member).copied().or(stored.as_deref().map(score));
        written.extend(choose(held, given)?.map(|new| (member, new)));
    }
    let scores: Vec<_> = written.values().map(|&score| ordered(score).to_be_bytes()).collect();
    let changes: Vec<_> = written.into_keys().zip(scores.iter().map(|score| Some(&score[..]))).collect();
    view.update(key, Kind::SortedSet, &changes).map(drop)
}

pub(crate) fn zrem(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.remove_names(&args[1], Kind::SortedSet, &args[2..]).map(Reply::count)
}

pub(crate) fn zcard(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.len(&args[1], Kind::SortedSet).map(Reply::count)
}

fn score_reply(stored: Option<Bytes>) -> Reply {
    stored.map_or(Reply::Nil, |stored| Reply::Double(score(&stored)))
}

pub(crate) fn zscore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.find_one(&args[1], Kind::SortedSet, &args[2]).map(score_reply)
}

pub(crate) fn zmscore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::Array(view.find(&args[1], Kind::SortedSet, &args[2..])?.into_iter().map(score_reply).collect()))
}

/// The end of a sorted set from which ranks count or members are popped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum End {
    Min,
    Max,
}

const ENDS: &[(&str, End)] = &[("min", End::Min), ("max", End::Max)];

impl End {
    /// Converts ranks that count from this end into positions that count from the lowest score. The same call converts
    /// them back.
    pub(super) fn flip(self, length: usize, ranks: Range<usize>) -> Range<usize> {
        match self {
            Self::Min => ranks,
            Self::Max => length.saturating_sub(ranks.end)..length.saturating_sub(ranks.start),
        }
    }

    /// The entries at ranks from this end, in that order.
    pub(super) fn read(
        self,
        view: &mut View<'_>,
        key: &[u8],
        ranks: Range<usize>,
    ) -> Result<Vec<Bytes>, Reply> {
        let positions = self.flip(view.len(key, Kind::SortedSet)?, ranks);
        let mut entries = view.range(key, Kind::SortedSet, positions)?;
        if self == Self::Max {
            entries.reverse();
        }
        Ok(entries)
    }
}

fn rank(view: &mut View<'_>, args: &[Bytes], end: End) -> Outcome {
    let has_score = match &args[3..] {
        [] => false,
        [word] if is(word, "withscore") => true,
        [_] => return Err(Reply::SYNTAX),
        _ => return Err(wrong_arity(args)),
    };
    let Some(stored) = view.find_one(&args[1], Kind::SortedSet, &args[2])? else {
        return Ok(if has_score { Reply::NilArray } else { Reply::Nil });
    };
    let at = view.rank(&args[1], &Kind::SortedSet.join(&args[2], &stored))?;
    let rank = Reply::count(end.flip(view.len(&args[1], Kind::SortedSet)?, at..at + 1).start);
    Ok(if has_score { Reply::Array(vec![rank, score_reply(Some(stored))]) } else { rank })
}

pub(crate) fn zrank(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    rank(view, args, End::Min)
}

pub(crate) fn zrevrank(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    rank(view, args, End::Max)
}

/// Removes up to `count` members, and returns them with their scores in the order in which they leave.
fn take(view: &mut View<'_>, key: &Bytes, end: End, count: usize) -> Result<Vec<(Reply, Reply)>, Reply> {
    let length = view.len(key, Kind::SortedSet)?;
    let ranks = 0..count.min(length);
    view.hold(ranks.len(), ITEM)?;
    let taken = end.read(view, key, ranks.clone())?;
    let origin = (Origin::Sorted, view.expiry_ms(key));
    view.remove(key, Kind::SortedSet, &[end.flip(length, ranks)])?;
    lend(view, key, origin, &taken);
    Ok(taken.into_iter().map(pair).collect())
}

fn flat(pairs: Vec<(Reply, Reply)>) -> impl Iterator<Item = Reply> {
    pairs.into_iter().flat_map(<[Reply; 2]>::from)
}

fn pop(view: &mut View<'_>, args: &[Bytes], end: End) -> Outcome {
    match &args[2..] {
        [] => Ok(Reply::Array(flat(take(view, &args[1], end, 1)?).collect())),
        [count] => take(view, &args[1], end, pop_count(count)?).map(Reply::Pairs),
        _ => Err(Reply::SYNTAX),
    }
}

pub(crate) fn zpopmin(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    pop(view, args, End::Min)
}

pub(crate) fn zpopmax(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    pop(view, args, End::Max)
}

fn pop_first(view: &mut View<'_>, args: &[Bytes], end: End) -> Outcome {
    let last = args.len() - 1;
    timeout_ms(&args[last])?;
    let Some(key) = args[1..last].iter().find(|key| view.item(key).is_some()) else {
        return Ok(Reply::NilArray);
    };
    Ok(Reply::Array([Reply::Bulk(key.clone())].into_iter().chain(flat(take(view, key, end, 1)?)).collect()))
}

pub(crate) fn bzpopmin(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    pop_first(view, args, End::Min)
}

pub(crate) fn bzpopmax(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    pop_first(view, args, End::Max)
}

pub(crate) fn zmpop(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (keys, end, count) = multi_pop(&args[1..], ENDS)?;
    let Some(key) = keys.iter().find(|key| view.item(key).is_some()) else { return Ok(Reply::NilArray) };
    // Each member gets an array of its own.
    let length = view.len(key, Kind::SortedSet)?;
    view.hold(count.min(length), 2 * ITEM + BUFFER)?;
    let pairs =
        take(view, key, end, count)?.into_iter().map(|(member, score)| Reply::Array(vec![member, score]));
    Ok(Reply::Array(vec![Reply::Bulk(key.clone()), Reply::Array(pairs.collect())]))
}

pub(crate) fn bzmpop(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    multi_pop(&args[2..], ENDS)?;
    timeout_ms(&args[1])?;
    zmpop(view, &args[1..])
}

pub(crate) fn zrandmember(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    picks::random(view, args, Kind::SortedSet, Some("withscores"), pair)
}

pub(crate) fn zscan(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    scan::collection(view, args, Kind::SortedSet, |stored| Some(double_text(score(&stored)).into()))
}
