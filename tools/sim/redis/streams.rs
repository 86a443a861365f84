//! Clients that add to two streams, consume them with one group and trim them, and the checks of their replies.
//!
//! - An entry has one id, above those of all entries that were acknowledged before it was sent.
//! - An entry whose XADD failed is never seen. One whose XADD was acknowledged stays until a consumer acknowledges it.
//! - No entry is delivered as new twice. It is pending from its delivery until its XACK.

use super::checks::Span;
use crate::resp::{Told, items, text};
use gtstore_engine::testing::Rng;
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const STREAMS: u64 = 2;

/// A stream, and an id in it.
type Place = (u64, (u64, u64));

#[derive(Clone, Debug)]
pub(super) enum StreamOp {
    /// Makes a stream with its group.
    Create(u64),
    Add {
        stream: u64,
        element: u64,
    },
    /// Reads new entries of one stream, or of all.
    Consume {
        stream: Option<u64>,
        consumer: u64,
    },
    Acknowledge(Place),
    /// Removes only entries that were acknowledged.
    Trim(u64),
    /// Reads a stream and its pending entries in a MULTI.
    Audit(u64),
}

#[derive(Debug, Default)]
pub(super) struct Streams {
    /// The last number that was used for an element.
    last: u64,
    /// Where each element has been seen, and what has been seen at each place.
    places: BTreeMap<u64, Place>,
    elements: BTreeMap<Place, u64>,
    failed: BTreeSet<u64>,
    /// The acknowledged XADDs, each with the time of its reply.
    added: BTreeMap<Place, u64>,
    delivered: BTreeMap<Place, Ack>,
}

/// How far the XACK of a delivered entry has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Ack {
    Due,
    Sent,
    Done,
}

impl StreamOp {
    /// The operation's command, or the commands of its MULTI.
    pub(super) fn lines(&self) -> Vec<String> {
        let line = match self {
            Self::Create(stream) => format!("XGROUP CREATE stream{stream} g 0 MKSTREAM"),
            Self::Add { stream, element } => format!("XADD stream{stream} * element {element}"),
            Self::Consume { stream, consumer } => {
                let streams =
                    stream.map_or("stream0 stream1 > >".to_owned(), |stream| format!("stream{stream} >"));
                format!("XREADGROUP GROUP g {consumer} COUNT 3 STREAMS {streams}")
            }
            Self::Acknowledge((stream, (ms, sequence))) => format!("XACK stream{stream} g {ms}-{sequence}"),
            Self::Trim(stream) => format!("XTRIM stream{stream} MAXLEN 2 ACKED"),
            Self::Audit(stream) => {
                return vec![
                    format!("XRANGE stream{stream} - +"),
                    format!("XPENDING stream{stream} g - + 100000"),
                ];
            }
        };
        vec![line]
    }
}

impl Streams {
    /// A client's next pipelines.
    pub(super) fn draw(&mut self, rng: &mut Rng) -> Vec<Vec<StreamOp>> {
        let stream = rng.below(STREAMS);
        let add = |_| {
            self.last += 1;
            StreamOp::Add { stream, element: self.last }
        };
        let adds = (0..rng.range(1, 3)).map(add).collect();
        let consume = StreamOp::Consume { stream: rng.once_in(2).then_some(stream), consumer: rng.below(3) };
        let mut last = Vec::new();
        for (&place, ack) in
            self.delivered.iter_mut().filter(|it| *it.1 == Ack::Due && rng.once_in(2)).take(3)
        {
            *ack = Ack::Sent;
            last.push(StreamOp::Acknowledge(place));
        }
        last.push(StreamOp::Trim(stream));
        vec![adds, vec![consume], last]
    }

    /// Records a reply, and returns whether it agrees with all earlier replies. An audit must come after all writes.
    pub(super) fn note(&mut self, op: &StreamOp, Span { sent_us, told_us }: Span, told: &Told) -> bool {
        match (op, told) {
            (StreamOp::Add { element, .. }, Told::Failed) => {
                self.failed.insert(*element);
                !self.places.contains_key(element)
            }
            (_, Told::Failed | Told::Unknown) => true,
            (StreamOp::Create(_), Told::Reply(Reply::Error(error))) => error.text.starts_with("BUSYGROUP"),
            (_, Told::Reply(Reply::Error(_))) => false,
            (StreamOp::Create(_), Told::Reply(reply)) => *reply == Reply::OK,
            (StreamOp::Trim(_), Told::Reply(reply)) => matches!(reply, Reply::Integer(0..)),
            (&StreamOp::Add { stream, element }, Told::Reply(reply)) => id(reply).is_some_and(|id| {
                let mut higher = self.added.range((stream, id)..(stream + 1, (0, 0)));
                higher.all(|(_, &at_us)| at_us >= sent_us)
                    && self.added.insert((stream, id), told_us).is_none()
                    && self.see((stream, id), element)
            }),
            (StreamOp::Consume { .. }, Told::Reply(Reply::Array(streams))) => {
                streams.iter().all(|pair| matches!(items(pair), [key, entries] if self.deliver(key, entries)))
            }
            (StreamOp::Consume { .. }, Told::Reply(reply)) => matches!(reply, Reply::Nil | Reply::NilArray),
            (&StreamOp::Acknowledge(place), Told::Reply(reply)) => {
                self.delivered.insert(place, Ack::Done);
                *reply == Reply::Integer(1)
            }
            (&StreamOp::Audit(stream), Told::Reply(reply)) => self.audit(stream, reply) == Some(true),
        }
    }

    /// Records these entries as delivered. Returns false if any of them was delivered before.
    fn deliver(&mut self, key: &Reply, entries: &Reply) -> bool {
        let stream = text(key).and_then(|key| key.strip_prefix("stream")?.parse().ok());
        let places = stream.and_then(|stream| self.see_all(stream, entries));
        places.is_some_and(|all| all.into_iter().all(|it| self.delivered.insert(it, Ack::Due).is_none()))
    }

    fn audit(&mut self, stream: u64, reply: &Reply) -> Option<bool> {
        // The MULTI may have one script in the place of its commands.
        let reply = if let [script] = items(reply) { script } else { reply };
        let [entries, pending] = items(reply) else { return None };
        let held = self.see_all(stream, entries)?;
        let pending: Vec<_> =
            items(pending).iter().map(|row| id(items(row).first()?)).collect::<Option<_>>()?;
        let own = (stream, (0, 0))..(stream + 1, (0, 0));
        let may_be_trimmed = |place| matches!(self.delivered.get(place), Some(Ack::Sent | Ack::Done));
        let is_whole =
            self.added.range(own.clone()).all(|(place, _)| held.contains(place) || may_be_trimmed(place));
        let agrees =
            |((_, id), ack): (&Place, &Ack)| *ack == Ack::Sent || pending.contains(id) == (*ack == Ack::Due);
        Some(is_whole && self.delivered.range(own).all(agrees))
    }

    /// The stream and id of each of these entries. `None` if they are not in order, or contradict what was seen before.
    fn see_all(&mut self, stream: u64, entries: &Reply) -> Option<Vec<Place>> {
        let see = |entry: &Reply| {
            let [own, fields] = items(entry) else { return None };
            let place = (stream, id(own)?);
            self.see(place, text(items(fields).get(1)?)?.parse().ok()?).then_some(place)
        };
        items(entries)
            .iter()
            .map(see)
            .collect::<Option<Vec<_>>>()
            .filter(|places| places.is_sorted_by(|a, b| a < b))
    }

    fn see(&mut self, place: Place, element: u64) -> bool {
        *self.places.entry(element).or_insert(place) == place
            && *self.elements.entry(place).or_insert(element) == element
            && !self.failed.contains(&element)
    }
}

fn id(reply: &Reply) -> Option<(u64, u64)> {
    let (ms, sequence) = text(reply)?.split_once('-')?;
    ms.parse().ok().zip(sequence.parse().ok())
}
