//! The commands on pending entries: XACK, XPENDING, XCLAIM and XAUTOCLAIM.

use super::id::Id;
use super::records::{Group, Pending};
use super::{Entry, Stream, first, number, text};
use crate::commands::numbers::integer;
use crate::commands::view::View;
use crate::commands::words::{Outcome, is};
use crate::pages::stream::doubling;
use crate::reply::Reply;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// XAUTOCLAIM's default COUNT.
const CLAIMED_COUNT: usize = 100;
/// How many pending entries XAUTOCLAIM looks at for each one that it may claim.
const ATTEMPTS_FACTOR: usize = 10;

/// What XCLAIM or XAUTOCLAIM does with an entry.
struct Claim<'a> {
    consumer: &'a Bytes,
    idle_ms_min: u64,
    delivered_ms: u64,
    /// The delivery count that the option RETRYCOUNT sets.
    deliveries: Option<u64>,
    is_id_only: bool,
    /// The option DANGLING, which only GTStore has: an id becomes pending although the stream has no such entry. An
    /// import needs it, since a trim leaves such ids behind.
    may_dangle: bool,
}

impl Stream<'_> {
    /// Acknowledges ids for a group. Returns those that were pending.
    pub(super) fn acknowledge(&mut self, group: &Group, ids: &[Id]) -> Result<BTreeSet<Id>, Reply> {
        let pending = self.pending(group, ids)?.into_iter().flatten();
        pending.map(|it| self.remove_pending(group, it.id, &it.consumer).map(|()| it.id)).collect()
    }

    fn idle_ms(&self, pending: &Pending) -> u64 {
        self.now_ms.saturating_sub(pending.delivered_ms)
    }
}

impl Claim<'_> {
    /// Gives an entry to the claiming consumer. Returns the new pending record, and the entry's reply.
    fn take(
        &self,
        stream: &mut Stream<'_>,
        (group, old): (&Group, Option<&Pending>),
        entry: &Entry,
    ) -> Result<(Pending, Reply), Reply> {
        let counted = old.map_or(1, |old| old.deliveries).saturating_add((!self.is_id_only).into());
        let (consumer, deliveries) = (self.consumer.clone(), self.deliveries.unwrap_or(counted));
        let new = Pending { id: entry.id, consumer, delivered_ms: self.delivered_ms, deliveries };
        stream.put_pending(group, old, &new)?;
        Ok((new, if self.is_id_only { entry.id.into() } else { stream.show(entry)? }))
    }
}

pub(crate) fn xack(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let count = view.change_stream(&args[1], false, |stream| match stream.group(&args[2])? {
        Some(group) => Ok(stream.acknowledge(&group, &Id::parse_all(&args[3..])?)?.len()),
        None => Ok(0),
    })?;
    Ok(Reply::count(count.unwrap_or(0)))
}

pub(crate) fn xpending(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (idle_ms_min, words) = match &args[3..] {
        [] => return read_group(view, args, summary),
        words if !(3..=6).contains(&words.len()) => return Err(Reply::SYNTAX),
        [option, ms, rest @ ..] if is(option, "idle") => (integer(ms)?.try_into().unwrap_or(0), rest),
        words => (0, words),
    };
    let [start, end, count, rest @ ..] = words else { return Err(Reply::SYNTAX) };
    let (count, consumer) = (integer(count)?.try_into().unwrap_or(0), rest.first().map(|name| &name[..]));
    let ids = (Id::parse_start(start)?, Id::parse_end(end)?);
    read_group(view, args, |stream, group| {
        let (span, mut rows) = (stream.pending_span(group, consumer, ids)?, Vec::new());
        for range in doubling(if idle_ms_min == 0 { first(span, count) } else { span }) {
            if rows.len() >= count {
                break;
            }
            for pending in stream.pending_at(group, consumer, range)? {
                let (idle_ms, Pending { id, consumer, deliveries, .. }) = (stream.idle_ms(&pending), pending);
                let row = || {
                    Reply::Array(vec![id.into(), Reply::Bulk(consumer), number(idle_ms), number(deliveries)])
                };
                rows.extend((idle_ms >= idle_ms_min).then(row));
            }
        }
        rows.truncate(count);
        Ok(Reply::Array(rows))
    })
}

fn summary(stream: &mut Stream<'_>, group: &Group) -> Outcome {
    let span = stream.pending_span(group, None, (Id::MIN, Id::MAX))?;
    if span.is_empty() {
        return Ok(Reply::Array(vec![Reply::Integer(0), Reply::Nil, Reply::Nil, Reply::NilArray]));
    }
    let mut parts = vec![Reply::count(span.len())];
    for at in [span.start, span.end - 1] {
        parts.extend(
            stream.pending_at(group, None, at..at + 1)?.iter().map(|pending| Reply::from(pending.id)),
        );
    }
    let owners = stream.consumers(group)?.into_iter().filter(|(_, owned)| !owned.is_empty());
    let rows = owners.map(|(consumer, owned)| Reply::bulks([consumer.name, owned.len().to_string().into()]));
    parts.push(Reply::Array(rows.collect()));
    Ok(Reply::Array(parts))
}

pub(crate) fn xclaim(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    change_group(view, args, |stream, mut group| {
        let mut claim = claim_of(args, "XCLAIM", stream.now_ms)?;
        let ids: Vec<Id> = args[5..].iter().map_while(|word| Id::parse(word).ok()).collect();
        let (is_forced, last) = claim_options(&args[5 + ids.len()..], &mut claim)?;
        if last > group.last {
            group.last = last;
            stream.put_group(&group);
        }
        let pending = stream.pending(&group, &ids)?.into_iter().flatten();
        let (mut pending, mut replies) = (BTreeMap::from_iter(pending.map(|it| (it.id, it))), Vec::new());
        for (&id, (_, fields)) in ids.iter().zip(stream.find(&ids)?) {
            match (fields.or_else(|| claim.may_dangle.then(Bytes::new)), pending.get(&id)) {
                (None, Some(old)) => stream.remove_pending(&group, id, &old.consumer)?,
                (Some(fields), old)
                    if old.map_or(is_forced, |old| stream.idle_ms(old) >= claim.idle_ms_min) =>
                {
                    let (new, reply) = claim.take(stream, (&group, old), &Entry { id, fields })?;
                    pending.insert(id, new);
                    replies.push(reply);
                }
                _ => {}
            }
        }
        stream.see_consumer(&group, claim.consumer, !replies.is_empty())?;
        Ok(Reply::Array(replies))
    })
}

pub(crate) fn xautoclaim(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let mut claim = claim_of(args, "XAUTOCLAIM", view.now_ms())?;
    let (start, mut count, mut words) = (Id::parse_start(&args[5])?, CLAIMED_COUNT, &args[6..]);
    while let Some(option) = words.split_off_first() {
        match words {
            [word, rest @ ..] if is(option, "count") => {
                let given = integer(word).ok().filter(|count| (1..=i64::MAX / 16).contains(count));
                (count, words) = (given.ok_or(Reply::fixed_error("ERR COUNT must be > 0"))? as usize, rest);
            }
            _ if is(option, "justid") => claim.is_id_only = true,
            _ => return Err(Reply::SYNTAX),
        }
    }
    change_group(view, args, |stream, group| {
        let span = stream.pending_span(&group, None, (start, Id::MAX))?;
        let (mut next, mut claimed, mut deleted) = (span.start, Vec::new(), Vec::new());
        'all: for range in doubling(first(span.clone(), count * ATTEMPTS_FACTOR)) {
            let pending = stream.pending_at(&group, None, range)?;
            let places = stream.find(&pending.iter().map(|it| it.id).collect::<Vec<_>>())?;
            for (old, (_, fields)) in pending.iter().zip(places) {
                match fields {
                    None => {
                        stream.remove_pending(&group, old.id, &old.consumer)?;
                        deleted.push(old.id.into());
                    }
                    Some(fields) if stream.idle_ms(old) >= claim.idle_ms_min => {
                        claimed
                            .push(claim.take(stream, (&group, Some(old)), &Entry { id: old.id, fields })?.1);
                    }
                    Some(_) => {}
                }
                next += 1;
                if claimed.len() + deleted.len() == count {
                    break 'all;
                }
            }
        }
        let cursor =
            stream.pending_at(&group, None, first(next..span.end, 1))?.pop().map_or(Id::MIN, |it| it.id);
        stream.see_consumer(&group, claim.consumer, !claimed.is_empty())?;
        Ok(Reply::Array(vec![cursor.into(), Reply::Array(claimed), Reply::Array(deleted)]))
    })
}

/// Parses `key group consumer min-idle-time`.
fn claim_of<'a>(args: &'a [Bytes], name: &str, now_ms: u64) -> Result<Claim<'a>, Reply> {
    let invalid = |_| Reply::error(format!("ERR Invalid min-idle-time argument for {name}"));
    let idle_ms_min = integer(&args[4]).map_err(invalid)?.try_into().unwrap_or(0);
    let (consumer, is_id_only, may_dangle) = (&args[3], false, false);
    Ok(Claim { consumer, idle_ms_min, delivered_ms: now_ms, deliveries: None, is_id_only, may_dangle })
}

/// Parses XCLAIM's options into `claim`. Returns whether FORCE is given, and the id of LASTID.
fn claim_options(mut words: &[Bytes], claim: &mut Claim<'_>) -> Result<(bool, Id), Reply> {
    let (now_ms, mut is_forced, mut last) = (claim.delivered_ms, false, Id::MIN);
    while let Some(option) = words.split_off_first() {
        if is(option, "force") {
            is_forced = true;
            continue;
        }
        if is(option, "justid") {
            claim.is_id_only = true;
            continue;
        }
        if is(option, "dangling") {
            claim.may_dangle = true;
            continue;
        }
        let amount = |word: &[u8]| match integer(word) {
            Ok(amount) => Ok(u64::try_from(amount).ok()),
            Err(_) => Err(Reply::error(format!(
                "ERR Invalid {} option argument for XCLAIM",
                text(option).to_uppercase()
            ))),
        };
        match words.split_off_first() {
            Some(word) if is(option, "idle") => {
                claim.delivered_ms = amount(word)?.and_then(|ms| now_ms.checked_sub(ms)).unwrap_or(now_ms);
            }
            Some(word) if is(option, "time") => {
                claim.delivered_ms = amount(word)?.map_or(now_ms, |ms| ms.min(now_ms));
            }
            Some(word) if is(option, "retrycount") => claim.deliveries = amount(word)?,
            Some(word) if is(option, "lastid") => last = Id::parse(word)?,
            _ => return Err(Reply::error(format!("ERR Unrecognized XCLAIM option '{}'", text(option)))),
        }
    }
    Ok((is_forced, last))
}

fn read_group(
    view: &View<'_>,
    args: &[Bytes],
    read: impl FnOnce(&mut Stream<'_>, &Group) -> Outcome,
) -> Outcome {
    let reply = view.read_stream(&args[1], |stream| {
        let group = stream.group(&args[2])?.ok_or_else(|| no_group(args))?;
        read(stream, &group)
    })?;
    reply.ok_or_else(|| no_group(args))
}

fn change_group(
    view: &mut View<'_>,
    args: &[Bytes],
    change: impl FnOnce(&mut Stream<'_>, Group) -> Outcome,
) -> Outcome {
    let reply = view.change_stream(&args[1], false, |stream| {
        let group = stream.group(&args[2])?.ok_or_else(|| no_group(args))?;
        change(stream, group)
    })?;
    reply.ok_or_else(|| no_group(args))
}

fn no_group(args: &[Bytes]) -> Reply {
    Reply::error(format!("NOGROUP No such key '{}' or consumer group '{}'", text(&args[1]), text(&args[2])))
}
