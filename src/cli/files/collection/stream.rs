//! Represents a Redis stream as elements. Each is a list of words, and is restored by one Redis command. They come in
//! this order:
//!
//! ```text
//! id, field, value, ...                                       each entry
//! "ids", last id, entries added, highest deleted id           once, so an empty stream has an element too
//! "group", name, last delivered id, entries read or -1        each group, followed by:
//! "consumer", group, name                                       each of its consumers
//! "pending", group, consumer, id, delivered at, deliveries      each of its pending entries
//! ```
//! No command restores when a consumer was seen. A pending entry that the stream no longer has needs level 11.

use super::Element;
use super::commands::{Words, batch, replies, unexpected};
use crate::limits::SLICE_ELEMENTS_MAX;
use bytes::Bytes;
use gtstore_client::{Call, Error, Store};
use gtstore_net::clock;
use gtstore_protocol::ring::Level;
use gtstore_values::rdb::StreamId;
use gtstore_values::reply::Reply;
use std::collections::VecDeque;

/// Why a stream fails if [`has_dropped_pending`] holds for one of its commands.
pub(in crate::files) const DROPPED_PENDING: &str = "a pending entry that its stream no longer has needs level 11: \
    upgrade every server, run `gtstore cluster upgrade --finish`, and import it again";

/// How many of a stream's reads share the request that reads ahead: those of its entries and of three groups.
const READS_AHEAD: usize = 7;

/// A stream that is being read. Entries and groups that are added after the first read are left out.
pub(super) struct Reading {
    last: StreamId,
    steps: VecDeque<Step>,
    /// The elements that have been read, and not taken yet.
    ready: Vec<Element>,
}

#[derive(Clone)]
enum Step {
    /// Read the stream's ids and its list of groups.
    Begin,
    /// Read the entries after this id.
    Entries(Bytes),
    Known(Element),
    /// Read the consumers of this group.
    Consumers(Bytes),
    /// Read the pending entries of this group, starting at this bound.
    Pending(Bytes, Bytes),
}

impl Element {
    /// Packs a list of words into a stream's element. The first word becomes the element's name.
    pub(in crate::files) fn of_words(words: &[impl AsRef<[u8]>]) -> Self {
        let (mut words, mut rest) = (words.iter().map(AsRef::as_ref), Vec::new());
        let name = words.next().unwrap_or_default().to_vec();
        for word in words {
            rest.extend((word.len() as u32).to_le_bytes());
            rest.extend(word);
        }
        Self { name, value: Some(rest), expiry: None }
    }

    /// Unpacks the words that [`Element::of_words`] has packed.
    pub(in crate::files) fn words(&self) -> Vec<&[u8]> {
        let mut rest = self.value.as_deref().unwrap_or_default();
        let next = || {
            let length = u32::from_le_bytes(rest.split_off(..size_of::<u32>())?.try_into().ok()?);
            rest.split_off(..length as usize)
        };
        [&self.name[..]].into_iter().chain(std::iter::from_fn(next)).collect()
    }
}

/// The command that restores a stream's element; `None` if the element has none of the forms listed for this module.
pub(in crate::files) fn restore(key: &[u8], element: &Element, level: Level) -> Option<Words> {
    Some(match element.words()[..] {
        [b"ids", last, added, deleted] => {
            command(&[b"XSETID", key, last, b"ENTRIESADDED", added, b"MAXDELETEDID", deleted])
        }
        [b"group", name, last, read] => {
            command(&[b"XGROUP", b"CREATE", key, name, last, b"ENTRIESREAD", read])
        }
        [b"consumer", group, name] => command(&[b"XGROUP", b"CREATECONSUMER", key, group, name]),
        [b"pending", group, consumer, id, ms, count] => {
            let mut claim = command(&[b"XCLAIM", key, group, consumer, b"0", id]);
            claim.extend(command(&[b"TIME", ms, b"RETRYCOUNT", count, b"FORCE", b"JUSTID"]));
            claim.extend((level >= Level::ELEVEN).then(|| Bytes::from("DANGLING")));
            claim
        }
        ref words @ [id, _, _, ..] if words.len() % 2 == 1 && StreamId::parse(id).is_some() => {
            command(&[&[b"XADD", key], words].concat())
        }
        _ => return None,
    })
}

/// Whether this reply to a command of [`restore`] says that a pending entry was not restored. Of the commands that
/// store a value, only XCLAIM replies with a list, and that is empty if it has claimed nothing.
pub(in crate::files) fn has_dropped_pending(reply: &Reply) -> bool {
    items(reply).is_some_and(<[Reply]>::is_empty)
}

/// The commands that make an empty stream under a free key.
pub(super) fn create(key: &[u8]) -> [Words; 2] {
    [
        command(&[b"XGROUP", b"CREATE", key, b"", b"0", b"MKSTREAM"]),
        command(&[b"XGROUP", b"DESTROY", key, b""]),
    ]
}

/// Reads the beginnings of many streams together, up to `count` entries of each. A small stream is then read whole, in
/// two round trips for all of them. A read that fails is left to [`Reading::next_elements`], which repeats it.
pub(super) fn read_ahead(store: &mut Store, streams: &mut [(&[u8], &mut Reading)], count: usize) {
    for _ in 0..2 {
        let mut unread: Vec<_> = streams.iter_mut().filter(|(_, it)| !it.steps.is_empty()).collect();
        let call =
            |store: &Store, (key, it): &&mut (&[u8], &mut Reading)| it.call(store, key, READS_AHEAD, count);
        let outcomes = store.many(&unread, call, replies);
        for ((_, reading), replies) in unread.iter_mut().map(|stream| &mut **stream).zip(outcomes) {
            let _ = replies.and_then(|replies| reading.take_all(&replies, count));
        }
    }
}

impl Reading {
    pub(super) fn new() -> Self {
        Self { last: StreamId::default(), steps: [Step::Begin].into(), ready: Vec::new() }
    }

    /// The next elements; `None` after the last.
    pub(super) fn next_elements(
        &mut self,
        store: &mut Store,
        key: &[u8],
    ) -> Result<Option<Vec<Element>>, Error> {
        while self.ready.is_empty() && !self.steps.is_empty() {
            let replies = store.call(self.call(store, key, 1, SLICE_ELEMENTS_MAX)).and_then(replies)?;
            self.take_all(&replies, SLICE_ELEMENTS_MAX)?;
        }
        Ok(Some(std::mem::take(&mut self.ready)).filter(|ready| !ready.is_empty()))
    }

    /// The call for the next `reads` steps that read, each for up to `count` elements.
    fn call(&self, store: &Store, key: &[u8], reads: usize, count: usize) -> Call {
        let count = count.to_string().into_bytes();
        let commands = |step: &Step| match step {
            Step::Begin => [&b"STREAM"[..], b"GROUPS"].map(|what| command(&[b"XINFO", what, key])).into(),
            Step::Known(_) => Vec::new(),
            Step::Entries(after) => vec![command(&[b"XREAD", b"COUNT", &count, b"STREAMS", key, after])],
            Step::Consumers(group) => vec![command(&[b"XINFO", b"CONSUMERS", key, group])],
            Step::Pending(group, start) => vec![command(&[b"XPENDING", key, group, start, b"+", &count])],
        };
        batch(store, key, self.steps.iter().map(commands).filter(|it| !it.is_empty()).take(reads).flatten())
    }

    /// Completes the steps that the replies to a [`call`](Self::call) are for. It stops after a step that has more to
    /// read, because the elements must stay in order. A step that fails is kept, so that it can be repeated.
    fn take_all(&mut self, replies: &[Reply], count: usize) -> Result<(), Error> {
        let failure = || unexpected(replies.iter().find(|reply| reply.fate().is_some()));
        if matches!(self.steps.front(), Some(Step::Begin)) {
            self.steps = match replies {
                [stream, _] if is_gone(stream) => VecDeque::new(),
                [stream, groups] => self.begin(stream, groups).ok_or_else(failure)?,
                _ => return Err(failure()),
            };
            return Ok(());
        }
        if replies.is_empty() {
            return Err(failure());
        }
        let mut replies = replies.iter();
        while let Some(step) = self.steps.front().cloned() {
            let (elements, rest) = if let Step::Known(element) = step {
                (vec![element], None)
            } else {
                let Some(reply) = replies.next() else { break };
                self.take(step, reply, count).ok_or_else(|| unexpected(Some(reply)))?
            };
            self.ready.extend(elements);
            self.steps.pop_front();
            if let Some(rest) = rest {
                self.steps.push_front(rest);
                break;
            }
        }
        Ok(())
    }

    /// Plans the remaining steps from the replies to XINFO STREAM and XINFO GROUPS. Returns `None` if a reply has an
    /// unexpected form.
    fn begin(&mut self, stream: &Reply, groups: &Reply) -> Option<VecDeque<Step>> {
        let [last, added, deleted] =
            fields(stream, ["last-generated-id", "entries-added", "max-deleted-entry-id"])?;
        let ids = Element::of_words(&[b"ids", &last[..], &added, &deleted]);
        self.last = StreamId::parse(&last)?;
        let mut steps = VecDeque::from([Step::Entries("0".into()), Step::Known(ids)]);
        for group in items(groups)? {
            let [name, last, read] = fields(group, ["name", "last-delivered-id", "entries-read"])?;
            let group = Element::of_words(&[b"group", &name[..], &last, &read]);
            steps.extend([
                Step::Known(group),
                Step::Consumers(name.clone()),
                Step::Pending(name, "-".into()),
            ]);
        }
        Some(steps)
    }

    /// Extracts the elements from the reply to a step's read of up to `count`, and the step that reads the rest if
    /// there is any. Returns `None` if the reply has an unexpected form.
    fn take(&self, step: Step, reply: &Reply, count: usize) -> Option<(Vec<Element>, Option<Step>)> {
        let (mut elements, mut rest) = (Vec::new(), None);
        match (step, reply) {
            _ if is_gone(reply) => {}
            (Step::Entries(_), Reply::NilArray) => {}
            (Step::Entries(_), Reply::Keyed(streams)) => {
                for entry in items(&streams.first()?.1)? {
                    let [id, fields] = items(entry)? else { return None };
                    let words: Vec<Bytes> =
                        [id].into_iter().chain(items(fields)?).map(word).collect::<Option<_>>()?;
                    if StreamId::parse(&words[0])? > self.last {
                        return Some((elements, None));
                    }
                    elements.push(Element::of_words(&words));
                }
                let last = &elements.last()?.name;
                if StreamId::parse(last)? < self.last {
                    rest = Some(Step::Entries(last.clone().into()));
                }
            }
            (Step::Consumers(group), Reply::Array(rows)) => {
                for row in rows {
                    elements.push(Element::of_words(&[b"consumer", &group[..], &fields(row, ["name"])?[0]]));
                }
            }
            (Step::Pending(group, _), Reply::Array(rows)) => {
                for (row, number) in rows.iter().zip(1..) {
                    let [Reply::Bulk(id), Reply::Bulk(name), Reply::Integer(idle_ms), deliveries] =
                        items(row)?
                    else {
                        return None;
                    };
                    let ms = clock::wall().0.saturating_sub(idle_ms.unsigned_abs()).to_string();
                    elements.push(Element::of_words(&[
                        &b"pending"[..],
                        &group[..],
                        name,
                        id,
                        ms.as_bytes(),
                        &word(deliveries)?,
                    ]));
                    if number == count {
                        rest = Some(Step::Pending(group.clone(), [b"(", &id[..]].concat().into()));
                    }
                }
            }
            (_, _) => return None,
        }
        Some((elements, rest))
    }
}

/// Whether the stream or the group has been deleted meanwhile.
fn is_gone(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(error) if error.text.starts_with("NOGROUP") || error.text == "ERR no such key")
}

fn command(words: &[&[u8]]) -> Words {
    words.iter().map(|word| Bytes::copy_from_slice(word)).collect()
}

fn items(reply: &Reply) -> Option<&[Reply]> {
    if let Reply::Array(items) = reply { Some(items) } else { None }
}

/// The values of some fields of a map.
fn fields<const N: usize>(map: &Reply, names: [&'static str; N]) -> Option<[Bytes; N]> {
    let Reply::Map(pairs) = map else { return None };
    let value = |name| word(&pairs.iter().find(|pair| pair.0 == Reply::bulk(name))?.1);
    names.into_iter().map(value).collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// Converts a reply to a word. Nil, which stands for an unknown count, becomes -1.
fn word(reply: &Reply) -> Option<Bytes> {
    match reply {
        Reply::Bulk(bytes) => Some(bytes.clone()),
        Reply::Integer(number) => Some(number.to_string().into()),
        _ => (*reply == Reply::Nil).then(|| "-1".into()),
    }
}
