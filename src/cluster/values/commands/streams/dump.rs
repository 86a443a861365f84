//! A whole stream as the [parts](Part) that DUMP writes and RESTORE reads.

use super::id::Id;
use super::records::{Consumer, Pending};
use super::{Entry, Stream};
use crate::commands::dump::{BAD_FORMAT, PAYLOAD_COPIES};
use crate::commands::view::{DAMAGED, View};
use crate::footprint::CHANGE;
use crate::prefixed::{split_prefixed, write_prefixed};
use crate::rdb::{Part, StreamId};
use crate::reply::Reply;
use bytes::Bytes;
use std::collections::BTreeSet;

impl View<'_> {
    pub(in crate::commands) fn dump_stream(
        &self,
        key: &[u8],
        take: &mut dyn FnMut(Part),
    ) -> Result<(), Reply> {
        self.read_stream(key, |stream| stream.dump(take)).map(drop)
    }

    /// Gives a missing key a stream.
    pub(in crate::commands) fn restore_stream(&mut self, key: &Bytes, parts: &[Part]) -> Result<(), Reply> {
        self.change_stream(key, true, |stream| stream.restore(parts)).map(drop)
    }
}

impl Stream<'_> {
    fn dump(&mut self, take: &mut dyn FnMut(Part)) -> Result<(), Reply> {
        for Entry { id, fields } in self.entries(0..self.len())? {
            let (mut rest, mut words) = (&fields[..], Vec::new());
            while !rest.is_empty() {
                let word;
                (word, rest) = split_prefixed(rest).ok_or(DAMAGED)?;
                words.push(fields.slice_ref(word));
            }
            self.work.reserve(words.len() * size_of::<Bytes>())?;
            self.hold(fields.len() + size_of::<Id>(), PAYLOAD_COPIES)?;
            take(Part::Entry { id: id.into(), words });
        }
        take(Part::Ids { last: self.last.into(), added: self.added, deleted: self.deleted.into() });
        for group in self.groups()? {
            let name = || group.name.clone();
            take(Part::Group { name: name(), last: group.last.into(), read: group.read });
            for (Consumer { name: consumer, seen_ms, active_ms }, _) in self.consumers(&group)? {
                take(Part::Consumer { group: name(), name: consumer, seen_ms, active_ms });
            }
            let span = self.pending_span(&group, None, (Id::MIN, Id::MAX))?;
            for Pending { id, consumer, delivered_ms, deliveries } in self.pending_at(&group, None, span)? {
                take(Part::Pending { group: name(), consumer, id: id.into(), delivered_ms, deliveries });
            }
        }
        Ok(())
    }

    /// Fills an empty stream. Ids that are out of order, and repeated names, are refused.
    fn restore(&mut self, parts: &[Part]) -> Result<(), Reply> {
        let (mut entries, mut latest) = (Vec::new(), None);
        let (mut groups, mut consumers) = (BTreeSet::new(), BTreeSet::new());
        for part in parts {
            match (part, &latest) {
                (Part::Entry { id, words }, None) if Id::from(*id) > self.last => {
                    self.hold(1, CHANGE + 2 * part.bytes())?;
                    let mut fields = Vec::new();
                    words.iter().for_each(|word| write_prefixed(&mut fields, word));
                    self.last = (*id).into();
                    entries.push((self.last.behind(&[]), fields));
                }
                (&Part::Ids { last, added, deleted }, None) if Id::from(last) >= self.last => {
                    (self.last, self.deleted) = (last.into(), deleted.into());
                    self.added = added.max(entries.len() as u64);
                }
                (Part::Group { name, last, read }, _) if groups.insert(name.clone()) => {
                    latest = Some(self.add_group(name.clone(), (*last).into(), *read)?);
                    consumers.clear();
                }
                (&Part::Consumer { ref name, seen_ms, active_ms, .. }, Some(group))
                    if consumers.insert(name.clone()) =>
                {
                    self.put_consumer(group, &Consumer { name: name.clone(), seen_ms, active_ms })?;
                }
                (&Part::Pending { ref consumer, id, delivered_ms, deliveries, .. }, Some(group)) => {
                    let pending =
                        Pending { id: id.into(), consumer: consumer.clone(), delivered_ms, deliveries };
                    self.put_pending(group, None, &pending)?;
                }
                (_, _) => return Err(BAD_FORMAT),
            }
        }
        self.trees.append_all(entries.iter().map(|(key, fields)| (&key[..], &fields[..])));
        Ok(())
    }
}

impl From<Id> for StreamId {
    fn from(Id { ms, sequence }: Id) -> Self {
        Self { ms, sequence }
    }
}

impl From<StreamId> for Id {
    fn from(StreamId { ms, sequence }: StreamId) -> Self {
        Self { ms, sequence }
    }
}
