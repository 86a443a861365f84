//! Unions, intersections and differences of sets and of sorted sets. A set's members count with a score of 1.

use super::numbers::{at_least, float, integer};
use super::sorted;
use super::view::View;
use super::words::{Outcome, is, name, one_of};
use super::work::SORTED_ENTRY;
use crate::footprint::{BUFFER, ENTRY, ITEM, MAPPED};
use crate::kind::Kind;
use crate::reply::Reply;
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
    /// AGGREGATE COUNT: each score counts as 1, so the result is the sum of the weights of the keys that have the
    /// member.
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

/// One key of a command.
struct Source<'a> {
    key: &'a Bytes,
    /// The key's position among the command's keys, which selects its weight.
    index: usize,
    kind: Kind,
    length: usize,
}

/// What to compute.
struct Query<'a> {
    operation: Operation,
    /// The keys, in the order in which they are combined.
    sources: Vec<Source<'a>>,
    /// The WEIGHTS, one for each key; empty if the option is absent.
    weights: Vec<f64>,
    aggregate: Aggregate,
    has_scores: bool,
    limit: usize,
}

impl<'a> Query<'a> {
    /// Each key must hold a set, or a collection of `kind`.
    fn open(view: &mut View<'_>, operation: Operation, keys: &'a [Bytes], kind: Kind) -> Result<Self, Reply> {
        let mut sources = Vec::with_capacity(keys.len());
        for (index, key) in keys.iter().enumerate() {
            let kind =
                if view.item(key).is_some_and(|item| item.kind == Kind::Set) { Kind::Set } else { kind };
            sources.push(Source { key, index, kind, length: view.len(key, kind)? });
        }
        if operation != Operation::Difference {
            sources.sort_by_key(|source| source.length);
        }
        let (weights, aggregate) = (Vec::new(), Aggregate::Sum);
        Ok(Self { operation, sources, weights, aggregate, has_scores: false, limit: usize::MAX })
    }

    /// Reads `numkeys key ... [options]` of a command on sorted sets.
    fn parse(view: &mut View<'_>, args: &'a [Bytes], operation: Operation, used: Use) -> Result<Self, Reply> {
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

    /// The members of the result with their scores. This also holds the memory of one item of a reply for each.
    fn run(&self, view: &mut View<'_>) -> Result<BTreeMap<Bytes, f64>, Reply> {
        let mut result = BTreeMap::new();
        let Some((first, others)) = self.sources.split_first() else { return Ok(result) };
        // Except in a union, only the first key's members matter. In a much larger key they are looked up, which is
        // cheaper than reading all of it.
        let looks_up =
            |source: &Source<'_>| self.operation != Operation::Union && source.length / 8 > first.length;
        let entries = self.sources.iter().map(|it| if looks_up(it) { first.length } else { it.length });
        view.work().reserve(entries.fold(0, usize::saturating_add).saturating_mul(SORTED_ENTRY))?;
        let held = view.held();
        let members = self.read(view, first, None)?.into_iter();
        view.release_to(held + members.len() * ITEM);
        view.hold(members.len(), MAPPED)?;
        result.extend(members.map(|(member, score)| (member, zero_if_nan(score))));
        for source in others {
            view.release_to(held + result.len() * MAPPED);
            let members = looks_up(source).then(|| result.keys().cloned().collect());
            let source = self.read(view, source, members)?.into_iter();
            view.release_to(held + result.len() * MAPPED + source.len() * ITEM);
            let added = match self.operation {
                Operation::Union => source.len(),
                Operation::Intersection => source.len().min(result.len()),
                Operation::Difference => 0,
            };
            view.hold(added, MAPPED)?;
            match self.operation {
                Operation::Union => source.for_each(|(member, score)| {
                    let score = zero_if_nan(score);
                    result
                        .entry(member)
                        .and_modify(|held| *held = self.combine(*held, score))
                        .or_insert(score);
                }),
                Operation::Intersection => {
                    let both = |(member, score)| {
                        let held = *result.get(&member)?;
                        Some((member, self.combine(held, score)))
                    };
                    result = source.filter_map(both).collect();
                }
                Operation::Difference => source.for_each(|(member, _)| _ = result.remove(&member)),
            }
        }
        // The map is freed only as its members move into the reply or the new collection.
        view.release_to(held + result.len() * MAPPED);
        view.hold(result.len(), ITEM)?;
        Ok(result)
    }

    /// The members of one key with their weighted scores. If `members` is given, only those are looked up. Zero times
    /// infinity gives NaN.
    fn read(
        &self,
        view: &mut View<'_>,
        &Source { key, index, kind, .. }: &Source<'_>,
        members: Option<Vec<Bytes>>,
    ) -> Result<Vec<(Bytes, f64)>, Reply> {
        let weight = self.weights.get(index).copied().unwrap_or(1.0);
        let is_counted = kind == Kind::Set || self.aggregate == Aggregate::Count;
        let weigh = |stored: &[u8]| if is_counted { weight } else { sorted::score(stored) * weight };
        if let Some(members) = members {
            let found = view.find(key, kind, &members)?.into_iter().zip(members);
            return Ok(found.filter_map(|(stored, member)| Some((member, weigh(&stored?)))).collect());
        }
        let entries = view.all(key, kind)?;
        view.work().reserve(entries.iter().map(Bytes::len).sum())?;
        Ok(entries.iter().map(|entry| (entry.slice_ref(kind.split(entry).0), weigh(entry))).collect())
    }

    fn combine(&self, held: f64, score: f64) -> f64 {
        match self.aggregate {
            Aggregate::Sum | Aggregate::Count => zero_if_nan(held + score),
            Aggregate::Min => held.min(score),
            Aggregate::Max => held.max(score),
        }
    }
}

fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

fn parse_limit(word: &[u8]) -> Result<usize, Reply> {
    at_least(0, word, "ERR LIMIT can't be negative").map(|limit| if limit == 0 { usize::MAX } else { limit })
}

fn of_sets(view: &mut View<'_>, args: &[Bytes], operation: Operation, used: Use) -> Outcome {
    let keys = &args[if used == Use::Store { 2 } else { 1 }..];
    let members = Query::open(view, operation, keys, Kind::Set)?.run(view)?.into_keys();
    if used == Use::Store {
        let members = members.collect();
        return view.store(&args[1], Kind::Set, members);
    }
    Ok(Reply::Set(members.map(Reply::Bulk).collect()))
}

fn of_sorted_sets(view: &mut View<'_>, args: &[Bytes], operation: Operation, used: Use) -> Outcome {
    let query = Query::parse(view, args, operation, used)?;
    let result = query.run(view)?;
    if used == Use::Count {
        return Ok(Reply::count(result.len().min(query.limit)));
    }
    view.hold(result.len(), ENTRY + BUFFER)?;
    view.hold(1, result.keys().map(Bytes::len).sum())?;
    let mut entries: Vec<_> =
        result.into_iter().map(|(member, score)| sorted::entry(score, &member)).collect();
    if used == Use::Store {
        return view.store(&args[1], Kind::SortedSet, entries);
    }
    entries.sort_unstable();
    sorted::listing(view, entries, query.has_scores)
}

pub(crate) fn sintercard(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    const TOO_FEW: Reply = Reply::fixed_error("ERR Number of keys can't be greater than number of args");
    let count = at_least(1, &args[1], "ERR numkeys should be greater than 0")?;
    let (keys, options) = args[2..].split_at_checked(count).ok_or(TOO_FEW)?;
    let limit = options.chunks(2).try_fold(usize::MAX, |_, option| match option {
        [word, limit] if is(word, "limit") => parse_limit(limit),
        _ => Err(Reply::SYNTAX),
    })?;
    Ok(Reply::count(Query::open(view, Operation::Intersection, keys, Kind::Set)?.run(view)?.len().min(limit)))
}

pub(crate) fn sunion(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Union, Use::List)
}

pub(crate) fn sunionstore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Union, Use::Store)
}

pub(crate) fn sinter(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Intersection, Use::List)
}

pub(crate) fn sinterstore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Intersection, Use::Store)
}

pub(crate) fn sdiff(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Difference, Use::List)
}

pub(crate) fn sdiffstore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sets(view, args, Operation::Difference, Use::Store)
}

pub(crate) fn zunion(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Union, Use::List)
}

pub(crate) fn zunionstore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Union, Use::Store)
}

pub(crate) fn zinter(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Intersection, Use::List)
}

pub(crate) fn zinterstore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Intersection, Use::Store)
}

pub(crate) fn zintercard(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Intersection, Use::Count)
}

pub(crate) fn zdiff(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Difference, Use::List)
}

pub(crate) fn zdiffstore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    of_sorted_sets(view, args, Operation::Difference, Use::Store)
}
