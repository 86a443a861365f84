//! Unions, intersections and differences of sets and of sorted sets. A set's members count with a score of 1.

use super::entries::member;
use super::numbers::{at_least, float, integer};
use super::sorted;
use super::view::{Kind, View};
use super::words::{Outcome, is, name, one_of};
use super::work::SORTED_ENTRY;
use crate::values::reply::Reply;
use bytes::Bytes;
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Operation {
    Union,
    Intersection,
    Difference,
}

/// How the scores of one member are combined.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Aggregate {
    Sum,
    Min,
    Max,
    /// The sum of the weights alone.
    Count,
}

const AGGREGATES: &[(&str, Aggregate)] =
    &[("sum", Aggregate::Sum), ("min", Aggregate::Min), ("max", Aggregate::Max), ("count", Aggregate::Count)];

/// What a command does with its result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Use {
    List,
    Store,
    Count,
}

/// What to compute. Its keys have been opened.
struct Query<'a> {
    operation: Operation,
    keys: &'a [Bytes],
    /// One for each key, or none.
    weights: Vec<f64>,
    aggregate: Aggregate,
    has_scores: bool,
    limit: usize,
}

impl<'a> Query<'a> {
    /// Decodes the keys, which must be sets or of `kind`.
    fn open(view: &mut View, operation: Operation, keys: &'a [Bytes], kind: Kind) -> Result<Self, Reply> {
        for key in keys {
            let entries = view.entries(key, if is_set(view, key) { Kind::Set } else { kind })?;
            let steps = entries.len() * SORTED_ENTRY + entries.bytes();
            view.work().reserve(steps)?;
        }
        let (weights, aggregate) = (Vec::new(), Aggregate::Sum);
        Ok(Self { operation, keys, weights, aggregate, has_scores: false, limit: usize::MAX })
    }

    /// Reads `numkeys key ... [options]` of a command on sorted sets.
    fn parse(view: &mut View, args: &'a [Bytes], operation: Operation, used: Use) -> Result<Self, Reply> {
        let words = &args[if used == Use::Store { 2 } else { 1 }..];
        let Ok(count @ 1..) = usize::try_from(integer(&words[0])?) else {
            return Err(Reply::error(format!(
                "ERR at least 1 input key is needed for '{}' command",
                name(args)
            )));
        };
        let (keys, mut options) = words[1..].split_at_checked(count).ok_or(Reply::SYNTAX)?;
        let mut query = Self::open(view, operation, keys, Kind::SortedSet)?;
        let combines_scores = operation != Operation::Difference && used != Use::Count;
        loop {
            options = match options {
                [] => return Ok(query),
                [word, rest @ ..] if combines_scores && is(word, "weights") && rest.len() >= count => {
                    let weights = rest[..count].iter().map(|weight| float(weight)).collect::<Option<_>>();
                    query.weights = weights.ok_or(Reply::fixed_error("ERR weight value is not a float"))?;
                    &rest[count..]
                }
                [word, how, rest @ ..] if combines_scores && is(word, "aggregate") => {
                    query.aggregate = one_of(how, AGGREGATES)?;
                    rest
                }
                [word, rest @ ..] if used == Use::List && is(word, "withscores") => {
                    query.has_scores = true;
                    rest
                }
                [word, limit, rest @ ..] if used == Use::Count && is(word, "limit") => {
                    query.limit = parse_limit(limit)?;
                    rest
                }
                _ => return Err(Reply::SYNTAX),
            };
        }
    }

    /// The members of the result with their scores.
    fn run<'v>(&self, view: &'v View) -> BTreeMap<&'v [u8], f64> {
        let mut order: Vec<_> = (0..self.keys.len()).collect();
        if self.operation != Operation::Difference {
            order.sort_by_key(|&index| view.decoded(&self.keys[index]).len());
        }
        let mut sources = order.into_iter().map(|index| self.source(view, index));
        let mut result: BTreeMap<_, _> = sources
            .next()
            .into_iter()
            .flatten()
            .map(|(member, score)| (member, zero_if_nan(score)))
            .collect();
        for source in sources {
            match self.operation {
                Operation::Union => source.for_each(|(member, score)| {
                    let score = zero_if_nan(score);
                    result
                        .entry(member)
                        .and_modify(|held| *held = self.combine(*held, score))
                        .or_insert(score);
                }),
                Operation::Intersection => {
                    let both = |(member, score)| Some((member, self.combine(*result.get(member)?, score)));
                    result = source.filter_map(both).collect();
                }
                Operation::Difference => source.for_each(|(member, _)| _ = result.remove(member)),
            }
        }
        result
    }

    /// The members of one key with their weighted scores. Zero times infinity gives NaN.
    fn source<'v>(&self, view: &'v View, index: usize) -> impl Iterator<Item = (&'v [u8], f64)> + use<'v> {
        let (key, weight) = (&self.keys[index], self.weights.get(index).copied().unwrap_or(1.0));
        let (entries, is_set) = (view.decoded(key), is_set(view, key));
        let is_counted = is_set || self.aggregate == Aggregate::Count;
        entries.iter().map(move |entry| {
            let score = if is_counted { weight } else { sorted::score(entry) * weight };
            (if is_set { entry } else { member(entry) }, score)
        })
    }

    fn combine(&self, held: f64, score: f64) -> f64 {
        match self.aggregate {
            Aggregate::Sum | Aggregate::Count => zero_if_nan(held + score),
            Aggregate::Min => held.min(score),
            Aggregate::Max => held.max(score),
        }
    }
}

fn is_set(view: &View, key: &[u8]) -> bool {
    view.item(key).is_some_and(|item| item.kind == Kind::Set)
}

fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

fn parse_limit(word: &[u8]) -> Result<usize, Reply> {
    at_least(0, word, "ERR LIMIT can't be negative").map(|limit| if limit == 0 { usize::MAX } else { limit })
}

fn of_sets(view: &mut View, args: &[Bytes], operation: Operation, used: Use) -> Outcome {
    let keys = &args[if used == Use::Store { 2 } else { 1 }..];
    let members =
        Query::open(view, operation, keys, Kind::Set)?.run(view).into_keys().map(Bytes::copy_from_slice);
    if used == Use::Store {
        let members = members.collect();
        return view.store(&args[1], Kind::Set, members);
    }
    Ok(Reply::Set(members.map(Reply::Bulk).collect()))
}

fn of_sorted_sets(view: &mut View, args: &[Bytes], operation: Operation, used: Use) -> Outcome {
    let query = Query::parse(view, args, operation, used)?;
    let result = query.run(view);
    if used == Use::Count {
        return Ok(Reply::count(result.len().min(query.limit)));
    }
    let mut entries: Vec<_> =
        result.into_iter().map(|(member, score)| sorted::entry(score, member)).collect();
    if used == Use::Store {
        return view.store(&args[1], Kind::SortedSet, entries);
    }
    entries.sort_unstable();
    Ok(sorted::listing(entries, query.has_scores))
}

pub(in crate::values) fn sintercard(view: &mut View, args: &[Bytes]) -> Outcome {
    const TOO_FEW: Reply = Reply::fixed_error("ERR Number of keys can't be greater than number of args");
    let count = at_least(1, &args[1], "ERR numkeys should be greater than 0")?;
    let (keys, options) = args[2..].split_at_checked(count).ok_or(TOO_FEW)?;
    let limit = options.chunks(2).try_fold(usize::MAX, |_, option| match option {
        [word, limit] if is(word, "limit") => parse_limit(limit),
        _ => Err(Reply::SYNTAX),
    })?;
    Ok(Reply::count(Query::open(view, Operation::Intersection, keys, Kind::Set)?.run(view).len().min(limit)))
}

pub(in crate::values) fn sunion(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Union, Use::List)
}

pub(in crate::values) fn sunionstore(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Union, Use::Store)
}

pub(in crate::values) fn sinter(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Intersection, Use::List)
}

pub(in crate::values) fn sinterstore(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Intersection, Use::Store)
}

pub(in crate::values) fn sdiff(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Difference, Use::List)
}

pub(in crate::values) fn sdiffstore(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Difference, Use::Store)
}

pub(in crate::values) fn zunion(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Union, Use::List)
}

pub(in crate::values) fn zunionstore(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Union, Use::Store)
}

pub(in crate::values) fn zinter(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Intersection, Use::List)
}

pub(in crate::values) fn zinterstore(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Intersection, Use::Store)
}

pub(in crate::values) fn zintercard(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Intersection, Use::Count)
}

pub(in crate::values) fn zdiff(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Difference, Use::List)
}

pub(in crate::values) fn zdiffstore(view: &mut View, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Difference, Use::Store)
}
