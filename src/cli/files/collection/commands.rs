//! Writes slices of collections with ordinary Redis commands, which travel as strong commands.

use super::{Element, Kind, Slice, stream};
use crate::files::lifetime::Lifetime;
use bytes::Bytes;
use gtstore_client::{Answer, Call, Command, Condition, Error, ErrorKind, Item, Store};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::client::KeyResult;
use gtstore_values::call::Call as RedisCall;
use gtstore_values::limits::FIELD_EXPIRY_MS_MAX;
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{EMPTY_KEY, Head, decode_replies};

/// The latest expiry that a Redis command can name.
const EXPIRY_MS_MAX: u64 = i64::MAX.unsigned_abs();
/// The longest TTL that is sent in a Redis command. It leaves room for the present time, which the leader adds.
const TTL_MS_MAX: u64 = EXPIRY_MS_MAX - (1 << 48);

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

fn unexpected(reply: Option<&Reply>) -> Error {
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
        Some(Lifetime::For(ms)) if !slice.has_more => Some(words("PEXPIRE", key, &[&ms.min(TTL_MS_MAX)])),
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
        Some(Lifetime::For(ms)) => words("SET", redis_key(key), &[&"PX", &ms.clamp(1, TTL_MS_MAX)]),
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
