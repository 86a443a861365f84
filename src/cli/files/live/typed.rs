//! Reads values with the ordinary commands of their types, where DUMP is refused or its encoding is unknown here.

use super::connection::{accepted, malformed, request, text_of, value_of, words_of};
use super::contents::UNKNOWN_TYPE;
use super::source::{Info, Source, is_error};
use bytes::Bytes;
use gtstore_values::commands::Kind;
use gtstore_values::rdb::{EXPIRING_SET, Encoder, PRODUCER_IDS, Part, Server, StreamId, payload};
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Each type by its name, with the command that reads a whole value, split at the key.
const READS: [(&str, Kind, &[&str], &[&str]); 6] = [
    ("string", Kind::String, &["GET"], &[]),
    ("list", Kind::List, &["LRANGE"], &["0", "-1"]),
    ("set", Kind::Set, &["SMEMBERS"], &[]),
    ("zset", Kind::SortedSet, &["ZRANGE"], &["0", "-1", "WITHSCORES"]),
    ("hash", Kind::Hash, &["HGETALL"], &[]),
    ("stream", Kind::Stream, &["XINFO", "STREAM"], &["FULL", "COUNT", "0"]),
];

/// For each key, a payload like that of DUMP. It is `None` if the key is gone, and says what the key is if no key
/// here can hold it. What the payloads lack is added to `left_out`.
pub(super) fn payloads(
    source: &mut Source,
    database: u64,
    keys: &[Bytes],
    info: &Info,
    left_out: &mut BTreeSet<String>,
) -> io::Result<Vec<Option<Bytes>>> {
    let types = source.run(database, keys.iter().map(|key| request(&[&b"TYPE"[..], key])).collect())?;
    let (mut payloads, mut kinds, mut questions) = (vec![None; keys.len()], Vec::new(), Vec::new());
    for (at, (key, name)) in keys.iter().zip(&types).enumerate() {
        let name = text_of(name).ok_or_else(malformed)?;
        if let Some(&(_, kind, before, after)) = READS.iter().find(|read| read.0 == name) {
            let [before, after] = [before, after].map(|words| words.iter().map(|word| word.as_bytes()));
            questions.push(request(&Vec::from_iter(before.chain([&key[..]]).chain(after))));
            kinds.push((at, kind));
        } else if name != "none" {
            payloads[at] = Some(UNKNOWN_TYPE.into());
        }
    }
    let mut values = Vec::new();
    for ((at, kind), reply) in kinds.into_iter().zip(source.run(database, questions)?) {
        if kind == Kind::Stream && value_of(&reply, "pids-tracked").and_then(number_of) > Some(0) {
            left_out.insert(PRODUCER_IDS.to_owned());
        }
        values.push((at, kind, parts_of(kind, reply).ok_or_else(malformed)?));
    }
    let (redis, valkey) = (info.version("redis_version"), info.version("valkey_version"));
    // The release candidates of Redis 8.12 are 8.11. A Valkey after 9.2 may have followed it.
    let (has_field_ttls, has_member_ttls) =
        (redis >= (7, 4) || valkey >= (9, 0), redis >= (8, 11) || valkey > (9, 2));
    let is_set = |(_, kind, parts): &&(_, Kind, Vec<Part>)| *kind == Kind::Set && !parts.is_empty();
    let sets = Vec::from_iter(values.iter().filter(|value| has_member_ttls && is_set(value)));
    let questions =
        sets.iter().map(|(at, _, members)| ask_expiries(["SPEXPIRETIME", "MEMBERS"], &keys[*at], members));
    for ((at, _, _), reply) in sets.iter().zip(source.ask_in(database, questions.collect())?) {
        let lacks_them = redis < (8, 11) && is_error(&reply, "ERR unknown command");
        // A member that is missing now has expired since it was read.
        if !lacks_them
            && items_of(&accepted(reply)?).ok_or_else(malformed)?.iter().any(|it| *it != Reply::Integer(-1))
        {
            payloads[*at] = Some(EXPIRING_SET.into());
        }
    }
    values.retain(|(at, _, _)| payloads[*at].is_none());
    let is_hash = |(_, kind, parts): &&mut (_, Kind, Vec<Part>)| *kind == Kind::Hash && !parts.is_empty();
    let hashes = Vec::from_iter(values.iter_mut().filter(|value| has_field_ttls && is_hash(value)));
    let questions = hashes
        .iter()
        .map(|(at, _, fields)| ask_expiries(["HPEXPIRETIME", "FIELDS"], &keys[*at], fields))
        .collect();
    for ((_, _, fields), reply) in hashes.into_iter().zip(source.run(database, questions)?) {
        *fields = with_expiries(std::mem::take(fields), &reply).ok_or_else(malformed)?;
    }
    for (at, kind, parts) in values {
        let mut encoder = Encoder::new(kind);
        parts.iter().for_each(|part| encoder.add(part));
        payloads[at] = encoder.finish(Server::Redis).map(|value| payload::write(&value).into());
    }
    Ok(payloads)
}

/// The parts of a value, which are none if the key is gone. Returns `None` if the reply has an unexpected form.
fn parts_of(kind: Kind, reply: Reply) -> Option<Vec<Part>> {
    let pairs = |reply, part: fn(Bytes, Bytes) -> Option<Part>| {
        words_of(reply)?.chunks(2).map(|pair| part(pair[0].clone(), pair.get(1)?.clone())).collect()
    };
    match (kind, reply) {
        (_, Reply::Nil) => Some(Vec::new()),
        (Kind::String | Kind::PagedString, reply) => Some(vec![Part::Plain(bytes_of(&reply)?)]),
        (Kind::List | Kind::Set, reply) => Some(words_of(reply)?.into_iter().map(Part::Plain).collect()),
        (Kind::Hash, reply) => pairs(reply, |name, value| Some(Part::Field { name, value, expiry_ms: None })),
        (Kind::SortedSet, reply) => pairs(reply, |name, score| {
            Some(Part::Member { name, score: str::from_utf8(&score).ok()?.parse().ok()? })
        }),
        (Kind::Stream, reply) => stream_parts(&reply),
    }
}

/// The request for the expiries of a hash's fields or of a set's members.
fn ask_expiries([command, option]: [&str; 2], key: &[u8], parts: &[Part]) -> Vec<u8> {
    let count = parts.len().to_string();
    let names = parts.iter().filter_map(|it| match it {
        Part::Field { name, .. } | Part::Plain(name) => Some(&name[..]),
        _ => None,
    });
    request(&Vec::from_iter(
        [command.as_bytes(), key, option.as_bytes(), count.as_bytes()].into_iter().chain(names),
    ))
}

/// Gives the fields the expiries in the reply to HPEXPIRETIME, and drops those that have expired since they were read.
fn with_expiries(fields: Vec<Part>, reply: &Reply) -> Option<Vec<Part>> {
    let times = items_of(reply).filter(|times| times.len() == fields.len())?;
    let alive = fields.into_iter().zip(times).filter(|(_, time)| **time != Reply::Integer(-2));
    let timed = |(field, time): (Part, &Reply)| match (field, time) {
        (Part::Field { name, value, .. }, Reply::Integer(_)) => {
            Some(Part::Field { name, value, expiry_ms: number_of(time) })
        }
        (_, _) => None,
    };
    alive.map(timed).collect()
}

/// The parts in the reply to XINFO STREAM FULL. The counters of entries are missing before Redis 7.0.
fn stream_parts(stream: &Reply) -> Option<Vec<Part>> {
    let mut parts = Vec::new();
    for entry in items_of(value_of(stream, "entries")?)? {
        let [id, words] = items_of(entry)? else { return None };
        parts.push(Part::Entry { id: id_of(id)?, words: words_of(words.clone())? });
    }
    parts.push(Part::Ids {
        last: id_of(value_of(stream, "last-generated-id")?)?,
        added: number_of(value_of(stream, "entries-added").or(value_of(stream, "length"))?)?,
        deleted: value_of(stream, "max-deleted-entry-id").map_or(Some(StreamId::default()), id_of)?,
    });
    for row in items_of(value_of(stream, "groups")?)? {
        let (group, last) = (bytes_of(value_of(row, "name")?)?, id_of(value_of(row, "last-delivered-id")?)?);
        parts.push(Part::Group {
            name: group.clone(),
            last,
            read: value_of(row, "entries-read").and_then(number_of),
        });
        let mut consumers = Vec::new();
        for row in items_of(value_of(row, "consumers")?)? {
            let (name, seen_ms) =
                (bytes_of(value_of(row, "name")?)?, number_of(value_of(row, "seen-time")?)?);
            consumers.push((name, seen_ms));
        }
        let mut owned = BTreeMap::<Bytes, Vec<Part>>::new();
        for pending in items_of(value_of(row, "pending")?)? {
            let [id, consumer, delivered, deliveries] = items_of(pending)? else { return None };
            // As in a snapshot, an entry that XNACK has released goes to a consumer without a name.
            let consumer = bytes_of(consumer).unwrap_or_default();
            owned.entry(consumer.clone()).or_default().push(Part::Pending {
                group: group.clone(),
                consumer,
                id: id_of(id)?,
                delivered_ms: number_of(delivered)?,
                deliveries: number_of(deliveries)?,
            });
        }
        if owned.contains_key(&Bytes::new()) && consumers.iter().all(|(name, _)| !name.is_empty()) {
            consumers.push((Bytes::new(), 0));
        }
        for (name, seen_ms) in consumers {
            let pending = owned.remove(&name).unwrap_or_default();
            parts.push(Part::Consumer { group: group.clone(), name, seen_ms, active_ms: None });
            parts.extend(pending);
        }
        if !owned.is_empty() {
            return None;
        }
    }
    Some(parts)
}

fn items_of(reply: &Reply) -> Option<&[Reply]> {
    if let Reply::Array(items) = reply { Some(items) } else { None }
}

fn bytes_of(reply: &Reply) -> Option<Bytes> {
    if let Reply::Bulk(bytes) = reply { Some(bytes.clone()) } else { None }
}

fn number_of(reply: &Reply) -> Option<u64> {
    if let Reply::Integer(number) = reply { u64::try_from(*number).ok() } else { None }
}

fn id_of(reply: &Reply) -> Option<StreamId> {
    StreamId::parse(&bytes_of(reply)?)
}
