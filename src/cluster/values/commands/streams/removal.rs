//! The commands that remove entries: XTRIM and the trimming of XADD, XDEL, XDELEX and XACKDEL.

use super::entries::Wanted;
use super::id::Id;
use super::records::Group;
use super::{Stream, first};
use crate::commands::numbers::{at_least, integer};
use crate::commands::view::View;
use crate::commands::words::{Outcome, is, one_of};
use crate::limits::STREAM_TRIM_LIMIT;
use crate::pages::stream::doubling;
use crate::reply::Reply;
use bytes::Bytes;
use std::collections::BTreeSet;

/// What a removal does about the groups that still need an entry.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Policy {
    /// KEEPREF: the entry is removed, and stays pending in the groups.
    #[default]
    Keep,
    /// DELREF: the entry is removed, and is no longer pending in any group.
    Delete,
    /// ACKED: the entry is not removed.
    Spare,
}

const POLICIES: [(&str, Policy); 3] =
    [("keepref", Policy::Keep), ("delref", Policy::Delete), ("acked", Policy::Spare)];

/// What XDELEX and XACKDEL answer for an id.
const MISSING: Reply = Reply::Integer(-1);
const REMOVED: Reply = Reply::Integer(1);
const SPARED: Reply = Reply::Integer(2);

/// The options of XADD or XTRIM.
pub(super) struct Options {
    pub(super) trim: Option<Trim>,
    /// A missing stream is created. This is false with the option NOMKSTREAM.
    pub(super) makes: bool,
    pub(super) wanted: Option<Wanted>,
}

#[derive(Clone, Copy)]
pub(super) struct Trim {
    threshold: Threshold,
    /// With `~`, the most entries to remove.
    limit: Option<usize>,
    policy: Policy,
}

#[derive(Clone, Copy)]
enum Threshold {
    Length(usize),
    Least(Id),
}

impl Options {
    /// Parses the options. Also returns the words that follow XADD's id.
    pub(super) fn parse(mut words: &[Bytes], is_add: bool) -> Result<(Self, &[Bytes]), Reply> {
        let syntax = |why: &str| Err(Reply::error(format!("ERR syntax error, {why}")));
        let count = |word: &[u8], name: &str| {
            usize::try_from(integer(word)?)
                .map_err(|_| Reply::error(format!("ERR The {name} argument must be >= 0.")))
        };
        let (mut threshold, mut is_rough, mut limit, mut policy) = (None, false, None, None);
        let (mut makes, mut wanted) = (true, None);
        while wanted.is_none()
            && let Some(option) = words.split_off_first()
        {
            match words {
                [word, rest @ ..] if is(option, "maxlen") || is(option, "minid") => {
                    if threshold.is_some() {
                        return syntax("MAXLEN and MINID options at the same time are not compatible");
                    }
                    let bound;
                    (is_rough, bound, words) = match (&word[..], rest) {
                        (b"~" | b"=", [bound, rest @ ..]) => (word == "~", bound, rest),
                        _ => (false, word, rest),
                    };
                    threshold = Some(match is(option, "maxlen") {
                        true => Threshold::Length(count(bound, "MAXLEN")?),
                        false => Threshold::Least(Id::parse(bound)?),
                    });
                }
                [word, rest @ ..] if is(option, "limit") => {
                    (limit, words) = (Some(count(word, "LIMIT")?), rest);
                }
                _ if policy.is_none() && one_of(option, &POLICIES).is_ok() => {
                    policy = one_of(option, &POLICIES).ok();
                }
                _ if !is_add => return Err(Reply::SYNTAX),
                _ if is(option, "nomkstream") => makes = false,
                _ => wanted = Some(Wanted::parse(option)?),
            }
        }
        match (threshold, limit) {
            (None, Some(1..)) => {
                return syntax("LIMIT cannot be used without specifying a trimming strategy");
            }
            (None, _) if !is_add => return syntax("XTRIM must be called with a trimming strategy"),
            (_, Some(_)) if !is_rough => return syntax("LIMIT cannot be used without the special ~ option"),
            _ => {}
        }
        let limit = is_rough.then_some(if limit == Some(0) {
            usize::MAX
        } else {
            limit.unwrap_or(STREAM_TRIM_LIMIT)
        });
        let trim = threshold.map(|threshold| Trim { threshold, limit, policy: policy.unwrap_or_default() });
        Ok((Self { trim, makes, wanted }, words))
    }
}

impl Trim {
    /// Trims the stream, and returns how many entries were removed.
    pub(super) fn apply(self, stream: &mut Stream<'_>) -> Result<usize, Reply> {
        let (length, limit) = (stream.len(), self.limit.unwrap_or(usize::MAX));
        let excess = match self.threshold {
            Threshold::Length(most) => length.saturating_sub(most),
            Threshold::Least(id) => stream.count_below(id)?,
        };
        let mut count = excess.min(limit);
        if self.policy == Policy::Keep && self.limit.is_some() && count < length {
            count -= count % stream.trees.trim_step();
        }
        let groups = if self.policy == Policy::Keep || count == 0 { Vec::new() } else { stream.groups()? };
        let Some(delivered) = groups.iter().map(|group| group.last).min() else {
            stream.trees.trim(count);
            return Ok(count);
        };
        if self.policy == Policy::Delete {
            let ids: Vec<Id> = stream.entries(0..count)?.iter().map(|entry| entry.id).collect();
            groups.iter().try_for_each(|group| stream.acknowledge(group, &ids).map(drop))?;
            stream.trees.trim(count);
            return Ok(count);
        }
        let end = if let Threshold::Least(_) = self.threshold { excess } else { length };
        let mut positions = Vec::new();
        for range in doubling(first(0..end.min(stream.count_through(delivered)?), limit)) {
            let ids: Vec<Id> = stream.entries(range.clone())?.iter().map(|entry| entry.id).collect();
            let needed = stream.needed(&groups, &ids)?;
            positions.extend(range.zip(ids).filter(|(_, id)| !needed.contains(id)).map(|(at, _)| at));
            if positions.len() >= count {
                break;
            }
        }
        positions.truncate(count);
        stream.trees.remove(&positions)?;
        Ok(positions.len())
    }
}

impl Stream<'_> {
    /// Removes the entries with these ids. Returns the ids that existed.
    fn delete(&mut self, ids: &[Id]) -> Result<BTreeSet<Id>, Reply> {
        let found = ids.iter().zip(self.find(ids)?).filter(|(_, (_, fields))| fields.is_some());
        let (ids, positions): (BTreeSet<Id>, BTreeSet<usize>) = found.map(|(&id, (at, _))| (id, at)).unzip();
        self.trees.remove(&Vec::from_iter(positions))?;
        self.deleted = ids.last().map_or(self.deleted, |&id| id.max(self.deleted));
        Ok(ids)
    }

    /// Deletes entries under a policy. `done` is the consumer group that has just acknowledged them, if any. Returns
    /// the ids that were removed, and those that were kept because a group still needs them.
    fn delete_by(
        &mut self,
        policy: Policy,
        ids: &[Id],
        done: Option<&Group>,
    ) -> Result<[BTreeSet<Id>; 2], Reply> {
        let mut groups = if policy == Policy::Keep { Vec::new() } else { self.groups()? };
        groups.retain(|group| done.is_none_or(|done| done.name != group.name));
        let mut spared = BTreeSet::new();
        if policy == Policy::Spare {
            spared = self.needed(&groups, ids)?;
            spared.extend(ids.iter().filter(|&&id| done.is_some_and(|done| id > done.last)));
        } else {
            groups.iter().try_for_each(|group| self.acknowledge(group, ids).map(drop))?;
        }
        let others: Vec<Id> = ids.iter().copied().filter(|id| !spared.contains(id)).collect();
        Ok([self.delete(&others)?, spared])
    }

    /// The ids that some group has not read yet, or not acknowledged.
    fn needed(&mut self, groups: &[Group], ids: &[Id]) -> Result<BTreeSet<Id>, Reply> {
        let mut needed = BTreeSet::new();
        for group in groups {
            let pending = ids.iter().zip(self.pending(group, ids)?);
            needed.extend(
                pending.filter(|(id, pending)| **id > group.last || pending.is_some()).map(|it| it.0),
            );
        }
        Ok(needed)
    }
}

pub(crate) fn xtrim(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let trim = Options::parse(&args[2..], false)?.0.trim.ok_or(Reply::SYNTAX)?;
    Ok(Reply::count(view.change_stream(&args[1], false, |stream| trim.apply(stream))?.unwrap_or(0)))
}

pub(crate) fn xdel(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let deleted = view.change_stream(&args[1], false, |stream| stream.delete(&Id::parse_all(&args[2..])?))?;
    Ok(Reply::count(deleted.map_or(0, |ids| ids.len())))
}

pub(crate) fn xdelex(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.stream_value(&args[1])?;
    let (policy, words) = policy_and_ids(&args[2..])?;
    let replies = view.change_stream(&args[1], false, |stream| {
        let ids = Id::parse_all(words)?;
        let [mut removed, spared] = stream.delete_by(policy, &ids, None)?;
        let reply = |id| {
            if removed.remove(id) {
                REMOVED
            } else if spared.contains(id) {
                SPARED
            } else {
                MISSING
            }
        };
        Ok(ids.iter().map(reply).collect())
    })?;
    Ok(Reply::Array(replies.unwrap_or_else(|| vec![MISSING; words.len()])))
}

pub(crate) fn xackdel(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.stream_value(&args[1])?;
    let (policy, words) = policy_and_ids(&args[3..])?;
    let replies = view.change_stream(&args[1], false, |stream| {
        let Some(group) = stream.group(&args[2])? else { return Ok(None) };
        let ids = Id::parse_all(words)?;
        let mut done = stream.acknowledge(&group, &ids)?;
        let [_, spared] = stream.delete_by(policy, &Vec::from_iter(done.iter().copied()), Some(&group))?;
        let reply = |id| {
            if !done.remove(id) {
                MISSING
            } else if spared.contains(id) {
                SPARED
            } else {
                REMOVED
            }
        };
        Ok(Some(ids.iter().map(reply).collect()))
    })?;
    Ok(Reply::Array(replies.flatten().unwrap_or_else(|| vec![MISSING; words.len()])))
}

/// Parses a policy, which is optional, and `IDS count id ...`, in either order.
fn policy_and_ids(mut words: &[Bytes]) -> Result<(Policy, &[Bytes]), Reply> {
    const TOO_FEW: Reply =
        Reply::fixed_error("ERR The `numids` parameter must match the number of arguments");
    let (mut policy, mut ids) = (None, None);
    while let Some(option) = words.split_off_first() {
        match words {
            [count, rest @ ..] if is(option, "ids") => {
                let count = at_least(1, count, "ERR Number of IDs must be a positive integer")?;
                let (named, rest) = rest.split_at_checked(count).ok_or(TOO_FEW)?;
                (ids, words) = (Some(named), rest);
            }
            _ if policy.is_none() => policy = Some(one_of(option, &POLICIES)?),
            _ => return Err(Reply::SYNTAX),
        }
    }
    Ok((policy.unwrap_or_default(), ids.ok_or(Reply::fixed_error("ERR IDS option is required"))?))
}
