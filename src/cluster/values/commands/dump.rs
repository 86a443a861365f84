//! DUMP and RESTORE, which carry a key's value in [the format of Redis](crate::rdb).

use super::numbers::integer;
use super::sorted;
use super::view::{DAMAGED, View};
use super::words::{Outcome, is};
use super::work::{ELEMENT_TOO_LARGE, READ_ENTRY, SORTED_ENTRY, TOO_MANY_PAGES, TOO_MUCH_WORK};
use crate::expiring::Field;
use crate::footprint::{BUFFER, ENTRY, TOO_MUCH_MEMORY};
use crate::kind::Kind;
use crate::limits::{FIELD_EXPIRY_MS_MAX, RESTORED_BYTES_MAX};
use crate::rdb::payload::{self, Flaw, Payload};
use crate::rdb::{EXPIRING_SET, Encoder, Part, Server, Type};
use crate::reply::Reply;
use bytes::Bytes;
use std::io::ErrorKind;

/// The work of copying one byte of a payload and of its checksum, in steps of about a nanosecond.
const PAYLOAD_BYTE_STEPS: usize = 2;
/// How many times a payload is in memory while DUMP seals it.
pub(super) const PAYLOAD_COPIES: usize = 3;

pub(super) const BAD_FORMAT: Reply = Reply::fixed_error("ERR Bad data format");

const TOO_RECENT: Reply = Reply::fixed_error(
    "ERR a payload of Redis 8.10 or later needs level 13: upgrade every server, and then run `gtstore cluster upgrade \
     --finish`",
);

/// The options of RESTORE. IDLETIME and FREQ are checked and have no effect, since accesses are not counted.
#[derive(Default)]
struct Options {
    replaces: bool,
    is_absolute: bool,
}

pub(crate) fn dump(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let key = &args[1];
    let Some(kind) = view.kind_of(key) else { return Ok(Reply::Nil) };
    let mut encoder = Encoder::new(kind);
    match kind {
        Kind::String | Kind::PagedString => encoder.add(&Part::Plain(view.string(key)?.unwrap_or_default())),
        Kind::List | Kind::Set | Kind::SortedSet | Kind::Hash => {
            let length = view.len(key, kind)?;
            view.read_in_parts((key, kind), 0..length, |view, _, entries| {
                let before = encoder.bytes();
                dump_entries(view, (key, kind), &entries, &mut |part| encoder.add(&part))?;
                Ok((encoder.bytes() - before) * PAYLOAD_COPIES)
            })?;
        }
        Kind::Stream => view.dump_stream(key, &mut |part| encoder.add(&part))?,
    }
    let payload = payload::write(&encoder.finish(Server::Redis).ok_or(DAMAGED)?);
    view.work().charge(payload.len() * PAYLOAD_BYTE_STEPS);
    Ok(Reply::bulk(payload))
}

pub(super) fn dump_entries(
    view: &mut View<'_>,
    (key, kind): (&[u8], Kind),
    entries: &[Bytes],
    take: &mut dyn FnMut(Part),
) -> Result<(), Reply> {
    if kind == Kind::Hash {
        return dump_fields(view, key, entries, take);
    }
    for entry in entries {
        let name = entry.slice_ref(kind.split(entry).0);
        take(match kind == Kind::SortedSet {
            true => Part::Member { name, score: sorted::score(entry) },
            false => Part::Plain(name),
        });
    }
    Ok(())
}

fn dump_fields(
    view: &mut View<'_>,
    key: &[u8],
    entries: &[Bytes],
    take: &mut dyn FnMut(Part),
) -> Result<(), Reply> {
    let pair = |entry: &Bytes| <[_; 2]>::from(Kind::Hash.split(entry)).map(|part| entry.slice_ref(part));
    let timed = match view.is_expiring(key, Kind::Hash) {
        true => view.fields(key, &Vec::from_iter(entries.iter().map(|entry| Kind::Hash.split(entry).0)))?,
        false => Vec::new(),
    };
    for (at, [name, value]) in entries.iter().map(pair).enumerate() {
        let expiry_ms = timed.get(at).and_then(|field| field.as_ref()?.expiry_ms);
        take(Part::Field { name, value, expiry_ms });
    }
    Ok(())
}

pub(crate) fn restore(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (key, options) = (&args[1], Options::parse(&args[4..])?);
    if !options.replaces && view.item(key).is_some() {
        return Err(Reply::fixed_error("BUSYKEY Target key name already exists."));
    }
    let ttl_ms = not_negative(&args[2], "ERR Invalid TTL value, must be >= 0")?;
    let start_ms = if options.is_absolute { 0 } else { view.now_ms() };
    let expiry_ms = (ttl_ms > 0).then(|| start_ms.saturating_add(ttl_ms).min(i64::MAX.unsigned_abs()));
    let (kind, parts) = decode(view, &args[3])?;
    let before = view.checkpoint(key);
    view.take(key);
    if expiry_ms.is_none_or(|expiry_ms| expiry_ms > view.now_ms()) {
        build(view, key, kind, parts).inspect_err(|_| view.roll_back(key, before))?;
        view.expire(key, expiry_ms);
    }
    crate::loans::cancel(view, key);
    Ok(Reply::OK)
}

impl Options {
    fn parse(mut words: &[Bytes]) -> Result<Self, Reply> {
        const BAD_FREQUENCY: &str = "ERR Invalid FREQ value, must be >= 0 and <= 255";
        let (mut options, mut has_idle_time, mut has_frequency) = (Self::default(), false, false);
        while let Some(option) = words.split_off_first() {
            match words {
                _ if is(option, "replace") => options.replaces = true,
                _ if is(option, "absttl") => options.is_absolute = true,
                [seconds, rest @ ..] if is(option, "idletime") && !has_frequency => {
                    not_negative(seconds, "ERR Invalid IDLETIME value, must be >= 0")?;
                    (has_idle_time, words) = (true, rest);
                }
                [frequency, rest @ ..] if is(option, "freq") && !has_idle_time => {
                    u8::try_from(integer(frequency)?).map_err(|_| Reply::fixed_error(BAD_FREQUENCY))?;
                    (has_frequency, words) = (true, rest);
                }
                _ => return Err(Reply::SYNTAX),
            }
        }
        Ok(options)
    }
}

fn not_negative(word: &[u8], error: &'static str) -> Result<u64, Reply> {
    u64::try_from(integer(word)?).map_err(|_| Reply::fixed_error(error))
}

/// The value in a payload, which has at least one part. The work is counted whether or not the payload is valid.
fn decode(view: &View<'_>, bytes: &[u8]) -> Result<(Kind, Vec<Part>), Reply> {
    view.work().reserve(bytes.len() * PAYLOAD_BYTE_STEPS)?;
    let payload = Payload::open(bytes).map_err(|flaw| match flaw {
        Flaw::Footer => Reply::fixed_error("ERR DUMP payload version or checksum are wrong"),
        Flaw::Type(_) => BAD_FORMAT,
    })?;
    // A transaction's commit runs without the level's limits, so this refusal must fail all of it.
    if payload.is_recent() && !view.limits().knows_recent_redis() {
        return Err(view.note_over_limit(TOO_RECENT));
    }
    let kind = match payload.value_type {
        Type::Known(kind) => kind,
        Type::Foreign(what) => return Err(unsupported("is", what)),
    };
    // Decoding allocates at most about one byte for each step of work. That bounds what it unpacks before the first
    // part.
    let (work_left, memory_left) = (view.work().left(), view.memory_left());
    let (mut parts, mut weight, mut steps_left) = (Vec::new(), 0, work_left.min(memory_left));
    let steps_max = steps_left;
    let read = payload.read(&mut steps_left, &mut |part| {
        let words = if let Part::Entry { words, .. } = &part { words.len() } else { 0 };
        weight += size_of::<Part>() + words * size_of::<Bytes>() + part.bytes();
        // A part has its own buffers, and later an entry in the list of changes.
        let buffers = if matches!(part, Part::Plain(_)) { 1 } else { 2 };
        let bytes = size_of::<Part>() + ENTRY + buffers * BUFFER + words * (ENTRY + BUFFER) + part.bytes();
        view.hold(1, bytes).map_err(|_| ErrorKind::StorageFull)?;
        parts.push(part);
        if weight > RESTORED_BYTES_MAX { Err(ErrorKind::OutOfMemory.into()) } else { Ok(()) }
    });
    view.work().charge(steps_max - steps_left + weight);
    match read.map_err(|error| error.kind()) {
        Ok(_) if parts.contains(&Part::TooLarge) => Err(ELEMENT_TOO_LARGE),
        Ok(_) if parts.contains(&Part::ExpiringMember) => Err(unsupported("is", EXPIRING_SET)),
        // Servers of earlier releases take an older payload without what they cannot hold, and all must agree.
        Ok(ref left_out)
            if payload.is_recent()
                && let Some(what) = left_out.first() =>
        {
            Err(unsupported("has", what))
        }
        Ok(_) if !parts.is_empty() => view.work().reserve(parts.len() * READ_ENTRY).map(|()| (kind, parts)),
        Err(ErrorKind::QuotaExceeded) if work_left <= memory_left => Err(TOO_MUCH_WORK),
        Err(ErrorKind::QuotaExceeded | ErrorKind::StorageFull) => Err(TOO_MUCH_MEMORY),
        Err(ErrorKind::OutOfMemory) => Err(TOO_MANY_PAGES),
        Ok(_) | Err(_) => Err(BAD_FORMAT),
    }
}

fn unsupported(verb: &str, what: &str) -> Reply {
    Reply::error(format!("ERR the payload {verb} {what}, which GTStore does not support"))
}

/// Gives a missing key its value. After an error the key may hold a part of it.
fn build(view: &mut View<'_>, key: &Bytes, kind: Kind, parts: Vec<Part>) -> Result<(), Reply> {
    if kind == Kind::Stream {
        return view.restore_stream(key, &parts);
    }
    let named = |part| match part {
        Part::Plain(name) => Ok((name, Field { value: Bytes::new(), expiry_ms: None })),
        Part::Member { name, score } => {
            let value = Bytes::copy_from_slice(&sorted::ordered(score).to_be_bytes());
            Ok((name, Field { value, expiry_ms: None }))
        }
        Part::Field { expiry_ms: Some(ms), .. } if ms > FIELD_EXPIRY_MS_MAX => Err(BAD_FORMAT),
        Part::Field { name, value, expiry_ms } => Ok((name, Field { value, expiry_ms })),
        _ => Err(BAD_FORMAT),
    };
    let mut pairs: Vec<(Bytes, Field)> = parts.into_iter().map(named).collect::<Result<_, _>>()?;
    if !matches!(kind, Kind::String | Kind::List) {
        view.work().reserve(pairs.len() * SORTED_ENTRY)?;
        pairs.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        if pairs.array_windows().any(|[pair, next]| pair.0 == next.0) {
            return Err(BAD_FORMAT);
        }
    }
    match kind {
        Kind::String | Kind::PagedString => view.put_string(key, pairs.pop().ok_or(BAD_FORMAT)?.0, None),
        Kind::List => view.insert(key, 0, &Vec::from_iter(pairs.into_iter().map(|pair| pair.0)), None),
        Kind::Hash => {
            let now_ms = view.now_ms();
            let alive = pairs.into_iter().filter(|(_, field)| field.is_alive(now_ms));
            view.put_fields(key, &Vec::from_iter(alive.map(|(name, field)| (name, Some(field)))))
        }
        Kind::Set | Kind::SortedSet | Kind::Stream => {
            let changes = pairs.iter().map(|(name, field)| (&name[..], Some(&field.value[..])));
            view.update(key, kind, &Vec::from_iter(changes)).map(drop)
        }
    }
}
