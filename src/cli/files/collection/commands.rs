//! Reads and writes slices of collections with ordinary Redis commands, which travel as strong commands.

use super::stream::{self, Reading};
use super::{Element, Kind, Slice};
use crate::files::lifetime::Lifetime;
use crate::limits::{SLICE_BYTES, SLICE_ELEMENTS_MAX};
use bytes::Bytes;
use gtstore_client::{Answer, Call, Command, Condition, Error, ErrorKind, Item, Store};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::client::KeyResult;
use gtstore_values::call::Call as RedisCall;
use gtstore_values::limits::FIELD_EXPIRY_MS_MAX;
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{EMPTY_KEY, Head, decode_replies};

/// How many elements the first read asks for, before anything is known of their size.
const FIRST_COUNT: usize = 64;
/// From one read to the next, the count changes by at most this factor.
const COUNT_FACTOR: usize = 8;
/// Redis refuses an expiry beyond `i64`, which no clock reaches.
const EXPIRY_MS_MAX: u64 = 1 << 62;

/// What a key turns out to hold when it is read. It was a collection a moment ago, but may have changed since.
pub(in crate::files) enum Found {
    Nothing,
    String(Bytes, Option<WallMs>),
    Collection(Scan),
}

/// A collection that is being read.
pub(in crate::files) struct Scan {
    pub(in crate::files) kind: Kind,
    pub(in crate::files) expiry: Option<WallMs>,
    /// Where the next read starts: a scan cursor, or an index in a list. `None` at the end.
    position: Option<u64>,
    /// A list's length at the first read. Later pushes are not followed, since they may never end.
    length: u64,
    /// How many elements the next read asks for.
    count: usize,
    /// True if the collection is a hash and the server reports the expiries of its fields, which older releases do not.
    has_expiries: bool,
    /// The reply to the first read, until it is taken.
    first: Option<Reply>,
    /// The reader of a stream. If it is set, the other reading state is unused.
    stream: Option<Reading>,
}

/// The words of a command.
pub(in crate::files) type Words = Vec<Bytes>;

fn words(name: &'static str, key: &[u8], rest: &[&dyn ToString]) -> Words {
    let rest = rest.iter().map(|word| word.to_string().into());
    [name.into(), Bytes::copy_from_slice(key)].into_iter().chain(rest).collect()
}

/// The call that runs commands on one key in one atomic step.
pub(in crate::files) fn batch(store: &Store, key: &[u8], commands: impl IntoIterator<Item = Words>) -> Call {
    // Only a wrong name or number of words fails to parse, and both are fixed in this file.
    let calls: Vec<_> = commands.into_iter().filter_map(|words| RedisCall::parse(words).ok()).collect();
    let item = Item { ttl_ms: None, ..store.item(if key.is_empty() { EMPTY_KEY } else { key }, 0) };
    Command::new(Condition::Always, Head::default().run_all(&calls, 1)).call(item)
}

pub(in crate::files) fn replies(answer: Answer) -> Result<Vec<Reply>, Error> {
    let Answer::Found { values, .. } = answer else { return Err(unexpected(None)) };
    match KeyResult::of_values(&values) {
        KeyResult::Redis(replies) => Ok(decode_replies(replies.encoded()).collect()),
        KeyResult::Effect(effect) => Err(Error::new(ErrorKind::Usage, effect.status.to_string())),
        KeyResult::Stored
        | KeyResult::Found(_)
        | KeyResult::Missing
        | KeyResult::Transaction(_)
        | KeyResult::Refused(_) => Err(unexpected(None)),
    }
}

pub(super) fn unexpected(reply: Option<&Reply>) -> Error {
    match reply {
        Some(reply) if *reply == Reply::WRONG_TYPE => {
            Error::new(ErrorKind::Conflict, "another client has replaced the key meanwhile")
        }
        Some(Reply::Error(error)) => Error::new(ErrorKind::Refused, error.text.to_string()),
        Some(_) | None => Error::new(ErrorKind::Refused, "the server's reply does not match a Redis command"),
    }
}

/// The commands that add these elements. A hash needs one for each run of fields with the same expiry, a stream one for
/// each element, and any other collection just one.
fn adds(key: &[u8], kind: Kind, elements: Vec<Element>, level: Level) -> Vec<Words> {
    let name = match kind {
        Kind::Hash => "HSET",
        Kind::List => "RPUSH",
        Kind::Set => "SADD",
        Kind::SortedSet => "ZADD",
        Kind::Stream => {
            return elements.iter().filter_map(|element| stream::restore(key, element, level)).collect();
        }
    };
    let rows = elements.chunk_by(|a, b| a.expiry == b.expiry).map(|row| (row[0].expiry, row.len()));
    let (rows, mut elements) = (Vec::from_iter(rows), elements.into_iter());
    let add = |(expiry, count): (Option<WallMs>, usize)| {
        let mut add = match expiry {
            Some(at) => words("HSETEX", key, &[&"PXAT", &at.0.min(FIELD_EXPIRY_MS_MAX), &"FIELDS", &count]),
            None => words(name, key, &[]),
        };
        for Element { name, value, .. } in elements.by_ref().take(count) {
            let pair = if kind == Kind::SortedSet { [value, Some(name)] } else { [Some(name), value] };
            add.extend(pair.into_iter().flatten().map(Bytes::from));
        }
        add
    };
    rows.into_iter().map(add).collect()
}

/// The commands that store a slice. The first slice of a collection replaces the key.
pub(in crate::files) fn for_slice(
    key: &[u8],
    slice: Slice,
    lifetime: Option<Lifetime>,
    level: Level,
) -> Vec<Words> {
    let key = redis_key(key);
    let expire = match lifetime {
        // Sent with every slice. Otherwise a slice that arrives after the expiry would recreate part of the key.
        Some(Lifetime::Until(at)) => Some(words("PEXPIREAT", key, &[&at.0.min(EXPIRY_MS_MAX)])),
        Some(Lifetime::For(ms)) if !slice.has_more => Some(words("PEXPIRE", key, &[&ms.min(EXPIRY_MS_MAX)])),
        Some(Lifetime::For(_)) | None => None,
    };
    let delete = (slice.offset == 0).then(|| words("DEL", key, &[]));
    let create =
        (slice.offset == 0 && slice.kind == Kind::Stream).then(|| stream::create(key)).into_iter().flatten();
    delete
        .into_iter()
        .chain(create)
        .chain(adds(key, slice.kind, slice.elements, level))
        .chain(expire)
        .collect()
}

/// The command that stores a string. Unlike a put, it takes the empty key, and all sizes that Redis clients may write.
pub(in crate::files) fn for_string(key: &[u8], value: Bytes, lifetime: Option<Lifetime>) -> Words {
    let mut set = match lifetime {
        Some(Lifetime::Until(at)) => words("SET", redis_key(key), &[&"PXAT", &at.0.clamp(1, EXPIRY_MS_MAX)]),
        Some(Lifetime::For(ms)) => words("SET", redis_key(key), &[&"PX", &ms.clamp(1, EXPIRY_MS_MAX)]),
        None => words("SET", redis_key(key), &[]),
    };
    set.insert(2, value);
    set
}

/// The name that Redis clients have for a stored key. It differs only for the empty key.
pub(in crate::files) fn redis_key(stored: &[u8]) -> &[u8] {
    if stored == EMPTY_KEY { b"" } else { stored }
}

/// Checks the answer to a [`batch`] that writes.
pub(in crate::files) fn written(answer: Answer) -> Result<(), Error> {
    let replies = replies(answer)?;
    if replies.iter().any(stream::has_dropped_pending) {
        return Err(Error::new(ErrorKind::Usage, stream::DROPPED_PENDING));
    }
    let wrong = replies.iter().find(|reply| reply.fate().is_some());
    wrong.map_or(Ok(()), |reply| Err(unexpected(Some(reply))))
}

/// Begins to read keys, all at once. The results are in their order.
///
/// Each key's batch has a read for every kind of collection, of which one succeeds. So a small collection takes one
/// round trip, and is read in one atomic step with its expiry. Small streams take two more, all of them together.
pub(in crate::files) fn open<'a>(
    store: &mut Store,
    keys: impl IntoIterator<Item = &'a [u8]>,
) -> Vec<Result<Found, Error>> {
    let call = |store: &Store, key: &[u8]| {
        let facts = ["TYPE", "PEXPIRETIME", "LLEN", "GET"].map(|name| words(name, key, &[]));
        batch(
            store,
            key,
            facts
                .into_iter()
                .chain(Kind::ALL.map(|kind| read(key, (kind, kind == Kind::Hash), 0, FIRST_COUNT))),
        )
    };
    let keys = Vec::from_iter(keys);
    let mut all = store.many(keys.iter().copied(), call, |answer| found(replies(answer)?));
    let streams = keys.into_iter().zip(&mut all).filter_map(|(key, found)| match found {
        Ok(Found::Collection(scan)) => Some((key, scan.stream.as_mut()?)),
        Ok(Found::Nothing | Found::String(..)) | Err(_) => None,
    });
    stream::read_ahead(store, &mut Vec::from_iter(streams), FIRST_COUNT);
    all
}

fn found(replies: Vec<Reply>) -> Result<Found, Error> {
    let mut replies = replies.into_iter();
    let [Some(Reply::Status(name)), Some(Reply::Integer(expiry_ms)), Some(length), Some(string)] =
        std::array::from_fn(|_| replies.next())
    else {
        return Err(unexpected(None));
    };
    let expiry = u64::try_from(expiry_ms).ok().map(WallMs);
    let length = if let Reply::Integer(length) = length { length.unsigned_abs() } else { 0 };
    match (Kind::ALL.into_iter().zip(replies).find(|(kind, _)| kind.name() == name), string) {
        (Some((kind, first)), _) => {
            let (position, count, first) = (Some(0), FIRST_COUNT, Some(first));
            let (has_expiries, stream) = (kind == Kind::Hash, (kind == Kind::Stream).then(Reading::new));
            Ok(Found::Collection(Scan { kind, expiry, position, length, count, has_expiries, first, stream }))
        }
        (None, Reply::Bulk(value)) => Ok(Found::String(value, expiry)),
        (None, Reply::Nil) => Ok(Found::Nothing),
        (None, other) => Err(unexpected(Some(&other))),
    }
}

fn read(key: &[u8], (kind, has_expiries): (Kind, bool), position: u64, count: usize) -> Words {
    let name = match kind {
        Kind::List => return words("LRANGE", key, &[&position, &(position + count as u64 - 1)]),
        Kind::Hash => "HSCAN",
        Kind::Set => "SSCAN",
        // Streams are only probed with EXISTS, because a server of an earlier release would refuse the whole batch if
        // it had a stream command.
        Kind::Stream => return words("EXISTS", key, &[]),
        Kind::SortedSet => "ZSCAN",
    };
    let mut scan = words(name, key, &[&position, &"COUNT", &count]);
    scan.extend(has_expiries.then(|| "WITHEXPIRIES".into()));
    scan
}

impl Scan {
    /// The next elements; `None` after the last.
    pub(in crate::files) fn next_elements(
        &mut self,
        store: &mut Store,
        key: &[u8],
    ) -> Result<Option<Vec<Element>>, Error> {
        if let Some(stream) = &mut self.stream {
            return stream.next_elements(store, key);
        }
        while let Some(position) = self.position {
            let reply = match self.first.take() {
                Some(first) => first,
                None => {
                    let call =
                        batch(store, key, [read(key, (self.kind, self.has_expiries), position, self.count)]);
                    store.call(call).and_then(replies)?.pop().ok_or_else(|| unexpected(None))?
                }
            };
            if reply == Reply::SYNTAX && std::mem::take(&mut self.has_expiries) {
                continue;
            }
            // The elements may be too large for this many to fit in one reply, so ask for fewer.
            if reply.fate().is_some() && reply != Reply::WRONG_TYPE && self.count > 1 {
                self.count = self.count.div_ceil(COUNT_FACTOR);
                continue;
            }
            return self.advance(position, &reply).map(Some).ok_or_else(|| unexpected(Some(&reply)));
        }
        Ok(None)
    }

    /// Extracts the elements from the reply to a read at `position`, and prepares the next read. Returns `None` if the
    /// reply has an unexpected form.
    fn advance(&mut self, position: u64, reply: &Reply) -> Option<Vec<Element>> {
        let Reply::Array(items) = reply else { return None };
        let (items, next) = match (self.kind, items.as_slice()) {
            (Kind::List, _) => {
                let next = position + items.len() as u64;
                (items, Some(next).filter(|&next| items.len() == self.count && next < self.length))
            }
            (_, [Reply::Bulk(cursor), Reply::Array(items)]) => {
                (items, Some(str::from_utf8(cursor).ok()?.parse().ok()?).filter(|&cursor| cursor != 0))
            }
            (_, _) => return None,
        };
        let element = |items: &[Reply]| {
            let (name, value, expiry_ms) = match items {
                [Reply::Bulk(name)] => (name, None, -1),
                [Reply::Bulk(name), Reply::Bulk(value)] => (name, Some(value), -1),
                [Reply::Bulk(name), Reply::Bulk(value), Reply::Integer(ms)] => (name, Some(value), *ms),
                _ => return None,
            };
            let expiry = u64::try_from(expiry_ms).ok().map(WallMs);
            Some(Element { name: name.to_vec(), value: value.map(|value| value.to_vec()), expiry })
        };
        let width = 1 + usize::from(self.kind.has_pairs()) + usize::from(self.has_expiries);
        let elements: Vec<_> = items.chunks(width).map(element).collect::<Option<_>>()?;
        let weight: usize = elements.iter().map(Element::weight).sum();
        let fitting = elements.len().saturating_mul(SLICE_BYTES) / weight.max(1);
        (self.position, self.count) =
            (next, fitting.clamp(1, SLICE_ELEMENTS_MAX.min(self.count * COUNT_FACTOR)));
        Some(elements)
    }
}
