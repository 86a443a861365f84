//! The groups of a stream, their consumers and their pending entries, as the records of one sorted tree.
//!
//! ```text
//!             key                                          value
//! group       | 0 | name |                                 | number | last delivered id | entries read + 1, or 0 |
//! consumer    | 1 | group's number | 0 | name |            | seen at | active at + 1, or 0 |
//! pending     | 1 | group's number | 1 | id |              | delivered at | deliveries | consumer's name |
//! owned       | 1 | group's number | 2 | name | id |       nothing: it finds a consumer's pending entries
//! ```
//! A name in a key follows its length as a u16. No number is given twice, so a destroyed group's records can go later.
//! Counts are differences of positions, and are not stored.

use super::Stream;
use super::id::{Id, take_number, write_number};
use crate::commands::view::DAMAGED;
use crate::footprint::{BUFFER, ITEM, MAPPED};
use crate::limits::STREAM_NAME_BYTES_MAX;
use crate::pages::stream::{Pair, Place};
use crate::reply::Reply;
use bytes::Bytes;
use std::ops::Range;

const GROUPS: u8 = 0;
const OF_GROUP: u8 = 1;
const CONSUMERS: u8 = 0;
const PENDING: u8 = 1;
const OWNED: u8 = 2;

const NAME_TOO_LONG: Reply =
    Reply::fixed_error("ERR the name of a group or a consumer has at most 1024 bytes");
const _: () = assert!(STREAM_NAME_BYTES_MAX == 1024);

pub(super) struct Group {
    pub(super) name: Bytes,
    number: u64,
    /// The last id that was delivered as new.
    pub(super) last: Id,
    /// How many entries the stream has had up to the last delivered id, if that is known.
    pub(super) read: Option<u64>,
}

pub(super) struct Consumer {
    pub(super) name: Bytes,
    /// When the consumer last tried to read or claim, in milliseconds since 1970.
    pub(super) seen_ms: u64,
    /// When the consumer last read or claimed an entry, in milliseconds since 1970.
    pub(super) active_ms: Option<u64>,
}

/// An entry that was delivered and not acknowledged.
#[derive(Clone)]
pub(super) struct Pending {
    pub(super) id: Id,
    pub(super) consumer: Bytes,
    pub(super) delivered_ms: u64,
    pub(super) deliveries: u64,
}

impl Group {
    fn decode(name: Bytes, mut value: &[u8]) -> Result<Self, Reply> {
        let value = &mut value;
        Ok(Self { name, number: take_number(value)?, last: Id::take(value)?, read: take_optional(value)? })
    }

    /// The key prefix of one part of the group's records, or of all of them if `part` is empty.
    fn prefix(&self, part: &[u8]) -> Vec<u8> {
        let mut prefix = vec![OF_GROUP];
        write_number(&mut prefix, self.number);
        prefix.extend_from_slice(part);
        prefix
    }

    /// The key prefix of the group's pending entries, or of those of one consumer. An id follows it.
    fn pending_prefix(&self, consumer: Option<&[u8]>) -> Vec<u8> {
        consumer.map_or_else(|| self.prefix(&[PENDING]), |name| named(&self.prefix(&[OWNED]), name))
    }
}

impl Consumer {
    fn decode(name: Bytes, mut value: &[u8]) -> Result<Self, Reply> {
        Ok(Self { name, seen_ms: take_number(&mut value)?, active_ms: take_optional(&mut value)? })
    }
}

impl Pending {
    fn decode(id: Id, value: &Bytes) -> Result<Self, Reply> {
        let mut rest = &value[..];
        let (delivered_ms, deliveries) = (take_number(&mut rest)?, take_number(&mut rest)?);
        Ok(Self { id, consumer: value.slice_ref(rest), delivered_ms, deliveries })
    }
}

impl Stream<'_> {
    pub(super) fn group(&mut self, name: &Bytes) -> Result<Option<Group>, Reply> {
        self.record(named(&[GROUPS], name))?.map(|value| Group::decode(name.clone(), &value)).transpose()
    }

    pub(super) fn count_groups(&mut self) -> Result<usize, Reply> {
        Ok(self.span(vec![GROUPS])?.len())
    }

    /// All groups, in the order of their names.
    pub(super) fn groups(&mut self) -> Result<Vec<Group>, Reply> {
        self.by_name(vec![GROUPS])?.into_iter().map(|(name, value)| Group::decode(name, &value)).collect()
    }

    pub(super) fn add_group(&mut self, name: Bytes, last: Id, read: Option<u64>) -> Result<Group, Reply> {
        check_name(&name)?;
        let group = Group { name, number: self.groups_made, last, read };
        self.put_group(&group);
        self.groups_made = self.groups_made.checked_add(1).ok_or(DAMAGED)?;
        Ok(group)
    }

    pub(super) fn put_group(&mut self, group: &Group) {
        let mut value = Vec::new();
        write_number(&mut value, group.number);
        group.last.write(&mut value);
        write_optional(&mut value, group.read);
        self.changes.insert(named(&[GROUPS], &group.name), Some(value));
    }

    pub(super) fn remove_group(&mut self, group: &Group) {
        self.changes.insert(named(&[GROUPS], &group.name), None);
        self.trees.drop_records(group.prefix(&[]).into());
    }

    pub(super) fn consumer(&mut self, group: &Group, name: &Bytes) -> Result<Option<Consumer>, Reply> {
        let value = self.record(named(&group.prefix(&[CONSUMERS]), name))?;
        value.map(|value| Consumer::decode(name.clone(), &value)).transpose()
    }

    pub(super) fn count_consumers(&mut self, group: &Group) -> Result<usize, Reply> {
        Ok(self.span(group.prefix(&[CONSUMERS]))?.len())
    }

    /// A group's consumers in the order of their names, each with the positions of its pending entries.
    pub(super) fn consumers(&mut self, group: &Group) -> Result<Vec<(Consumer, Range<usize>)>, Reply> {
        let consumers = self.by_name(group.prefix(&[CONSUMERS]))?;
        let spans = self.spans(consumers.iter().map(|(name, _)| group.pending_prefix(Some(name))))?;
        consumers
            .into_iter()
            .zip(spans)
            .map(|((name, value), span)| Ok((Consumer::decode(name, &value)?, span)))
            .collect()
    }

    /// Notes that a consumer has tried to read or claim, and makes it if it is new.
    pub(super) fn see_consumer(&mut self, group: &Group, name: &Bytes, is_active: bool) -> Result<(), Reply> {
        let active_ms = match is_active {
            true => Some(self.now_ms),
            false => self.consumer(group, name)?.and_then(|consumer| consumer.active_ms),
        };
        self.put_consumer(group, &Consumer { name: name.clone(), seen_ms: self.now_ms, active_ms })
    }

    pub(super) fn put_consumer(&mut self, group: &Group, consumer: &Consumer) -> Result<(), Reply> {
        check_name(&consumer.name)?;
        let mut value = Vec::new();
        write_number(&mut value, consumer.seen_ms);
        write_optional(&mut value, consumer.active_ms);
        self.changes.insert(named(&group.prefix(&[CONSUMERS]), &consumer.name), Some(value));
        Ok(())
    }

    /// Removes a consumer with its pending entries. Returns their number.
    pub(super) fn remove_consumer(&mut self, group: &Group, name: &[u8]) -> Result<usize, Reply> {
        let span = self.span(group.pending_prefix(Some(name)))?;
        let ids = self.owned(group, name, span)?;
        ids.iter().try_for_each(|&id| self.remove_pending(group, id, name))?;
        self.changes.insert(named(&group.prefix(&[CONSUMERS]), name), None);
        Ok(ids.len())
    }

    /// The positions of the pending entries from one id to another, of a group or of one of its consumers.
    pub(super) fn pending_span(
        &mut self,
        group: &Group,
        consumer: Option<&[u8]>,
        (start, end): (Id, Id),
    ) -> Result<Range<usize>, Reply> {
        let prefix = group.pending_prefix(consumer);
        let places = self.places(&[start.behind(&prefix), end.behind(&prefix)])?;
        Ok(places[0].0..places[1].0 + usize::from(places[1].1.is_some()))
    }

    /// The pending entries at positions that `pending_span` has returned.
    pub(super) fn pending_at(
        &mut self,
        group: &Group,
        consumer: Option<&[u8]>,
        span: Range<usize>,
    ) -> Result<Vec<Pending>, Reply> {
        // A pending entry is shown as an array of four items, one of which is its id.
        self.hold(span.len(), 5 * ITEM + BUFFER)?;
        if let Some(name) = consumer {
            let ids = self.owned(group, name, span)?;
            return self.pending(group, &ids)?.into_iter().collect::<Option<_>>().ok_or(DAMAGED);
        }
        let records = self.records(&group.pending_prefix(None), span)?;
        records.iter().map(|(id, value)| Pending::decode(Id::take(&mut &id[..])?, value)).collect()
    }

    /// The pending entry for each id, if there is one.
    pub(super) fn pending(&mut self, group: &Group, ids: &[Id]) -> Result<Vec<Option<Pending>>, Reply> {
        let prefix = group.pending_prefix(None);
        let places = self.places(&ids.iter().map(|id| id.behind(&prefix)).collect::<Vec<_>>())?;
        ids.iter()
            .zip(places)
            .map(|(&id, (_, value))| value.map(|it| Pending::decode(id, &it)).transpose())
            .collect()
    }

    /// Stores a pending entry in the place of the `old` one with its id.
    pub(super) fn put_pending(
        &mut self,
        group: &Group,
        old: Option<&Pending>,
        new: &Pending,
    ) -> Result<(), Reply> {
        check_name(&new.consumer)?;
        self.work.reserve(2 * new.consumer.len())?;
        self.hold(2, MAPPED + BUFFER + new.consumer.len())?;
        if old.is_none_or(|old| old.consumer != new.consumer) {
            old.into_iter().try_for_each(|old| self.remove_pending(group, old.id, &old.consumer))?;
            self.changes.insert(new.id.behind(&group.pending_prefix(Some(&new.consumer))), Some(Vec::new()));
        }
        let mut value = Vec::with_capacity(12 + new.consumer.len());
        [new.delivered_ms, new.deliveries].into_iter().for_each(|number| write_number(&mut value, number));
        value.extend_from_slice(&new.consumer);
        self.changes.insert(new.id.behind(&group.pending_prefix(None)), Some(value));
        Ok(())
    }

    pub(super) fn remove_pending(&mut self, group: &Group, id: Id, consumer: &[u8]) -> Result<(), Reply> {
        self.hold(2, MAPPED + BUFFER + consumer.len())?;
        for of in [None, Some(consumer)] {
            self.changes.insert(id.behind(&group.pending_prefix(of)), None);
        }
        Ok(())
    }

    fn owned(&mut self, group: &Group, name: &[u8], span: Range<usize>) -> Result<Vec<Id>, Reply> {
        let records = self.records(&group.pending_prefix(Some(name)), span)?;
        records.iter().map(|(id, _)| Id::take(&mut &id[..])).collect()
    }

    /// All records whose key is `prefix` followed by a name, such as a group's or a consumer's. Returns pairs of name
    /// and value, sorted by name.
    fn by_name(&mut self, prefix: Vec<u8>) -> Result<Vec<Pair>, Reply> {
        let span = self.span(prefix.clone())?;
        // A group or a consumer is shown as a map of up to six pairs.
        self.hold(span.len(), 13 * ITEM + BUFFER)?;
        let mut records = self.records(&prefix, span)?;
        for (name, _) in &mut records {
            *name = name.slice_ref(name.get(size_of::<u16>()..).ok_or(DAMAGED)?);
        }
        records.sort_unstable();
        Ok(records)
    }

    /// The records at a range of positions, with `prefix` removed from their keys.
    fn records(&mut self, prefix: &[u8], span: Range<usize>) -> Result<Vec<Pair>, Reply> {
        self.spend(span.len())?;
        let records = if span.is_empty() { Vec::new() } else { self.trees.records(&[span])? };
        let rest = |(key, value): Pair| Ok((key.slice_ref(key.strip_prefix(prefix).ok_or(DAMAGED)?), value));
        records.into_iter().map(rest).collect()
    }

    fn record(&mut self, key: Vec<u8>) -> Result<Option<Bytes>, Reply> {
        Ok(self.places(&[key])?.pop().and_then(|(_, value)| value))
    }

    fn span(&mut self, prefix: Vec<u8>) -> Result<Range<usize>, Reply> {
        self.spans(std::iter::once(prefix))?.pop().ok_or(DAMAGED)
    }

    /// The positions of the records with each prefix.
    fn spans(&mut self, prefixes: impl Iterator<Item = Vec<u8>>) -> Result<Vec<Range<usize>>, Reply> {
        let bounds = prefixes.flat_map(|prefix| [prefix.clone(), [prefix, vec![u8::MAX]].concat()]);
        Ok(self.places(&bounds.collect::<Vec<_>>())?.chunks(2).map(|ends| ends[0].0..ends[1].0).collect())
    }

    fn places(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Place>, Reply> {
        self.spend(keys.len())?;
        Ok(self.trees.find_records(keys)?)
    }
}

/// The record key for a name behind a prefix. A name that is too long gets a key that no record has.
fn named(prefix: &[u8], name: &[u8]) -> Vec<u8> {
    let name = &name[..name.len().min(STREAM_NAME_BYTES_MAX + 1)];
    [prefix, &(name.len() as u16).to_be_bytes(), name].concat()
}

fn check_name(name: &[u8]) -> Result<(), Reply> {
    if name.len() <= STREAM_NAME_BYTES_MAX { Ok(()) } else { Err(NAME_TOO_LONG) }
}

fn write_optional(out: &mut Vec<u8>, number: Option<u64>) {
    write_number(out, number.map_or(0, |number| number.saturating_add(1)));
}

fn take_optional(bytes: &mut &[u8]) -> Result<Option<u64>, Reply> {
    Ok(take_number(bytes)?.checked_sub(1))
}
