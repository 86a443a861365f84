//! Converts between the elements of slices and the [parts](Part) of values in Redis' own format.

use super::{Element, Kind, score};
use bytes::Bytes;
use gtstore_protocol::types::WallMs;
use gtstore_values::rdb::{Part, StreamId};

impl Element {
    /// The element for a part of a collection; `None` if the part was too large to be read.
    pub(in crate::files) fn of_part(part: Part) -> Option<Self> {
        let word = |number: &dyn ToString| Bytes::from(number.to_string());
        let words = match part {
            Part::TooLarge | Part::ExpiringMember => return None,
            Part::Plain(name) => return Some(Self { name: name.into(), value: None, expiry: None }),
            Part::Field { name, value, expiry_ms } => {
                return Some(Self {
                    name: name.into(),
                    value: Some(value.into()),
                    expiry: expiry_ms.map(WallMs),
                });
            }
            Part::Member { name, score: number } => {
                return Some(Self { name: name.into(), value: score(number), expiry: None });
            }
            Part::Entry { id, words } => [vec![word(&id)], words].concat(),
            Part::Ids { last, added, deleted } => {
                vec!["ids".into(), word(&last), word(&added), word(&deleted)]
            }
            Part::Group { name, last, read } => {
                vec!["group".into(), name, word(&last), read.map_or("-1".into(), |read| word(&read))]
            }
            Part::Consumer { group, name, .. } => vec!["consumer".into(), group, name],
            Part::Pending { group, consumer, id, delivered_ms, deliveries } => {
                vec!["pending".into(), group, consumer, word(&id), word(&delivered_ms), word(&deliveries)]
            }
        };
        Some(Self::of_words(&words))
    }

    /// Converts an element of a collection of this kind to a part of a Redis snapshot; `None` if the element is
    /// malformed. An element does not record when a stream's consumer was last seen, so that time is set to `now`.
    pub(in crate::files) fn part(&self, kind: Kind, now: WallMs) -> Option<Part> {
        let (name, value) = (|| Bytes::copy_from_slice(&self.name), self.value.as_deref());
        Some(match kind {
            Kind::List | Kind::Set => Part::Plain(name()),
            Kind::Hash => {
                let (value, expiry_ms) = (Bytes::copy_from_slice(value?), self.expiry.map(|at| at.0));
                Part::Field { name: name(), value, expiry_ms }
            }
            Kind::SortedSet => Part::Member { name: name(), score: number(value?)? },
            Kind::Stream => stream_part(&self.words(), now)?,
        })
    }
}

fn stream_part(words: &[&[u8]], now: WallMs) -> Option<Part> {
    let (copy, id) = (Bytes::copy_from_slice, StreamId::parse);
    Some(match *words {
        [b"ids", last, added, deleted] => {
            Part::Ids { last: id(last)?, added: number(added)?, deleted: id(deleted)? }
        }
        [b"group", name, last, read] => Part::Group { name: copy(name), last: id(last)?, read: number(read) },
        [b"consumer", group, name] => {
            Part::Consumer { group: copy(group), name: copy(name), seen_ms: now.0, active_ms: None }
        }
        [b"pending", group, consumer, entry, ms, count] => Part::Pending {
            group: copy(group),
            consumer: copy(consumer),
            id: id(entry)?,
            delivered_ms: number(ms)?,
            deliveries: number(count)?,
        },
        [entry, ref words @ ..] => {
            Part::Entry { id: id(entry)?, words: words.iter().copied().map(copy).collect() }
        }
        [] => return None,
    })
}

fn number<T: std::str::FromStr>(digits: &[u8]) -> Option<T> {
    str::from_utf8(digits).ok()?.parse().ok()
}
