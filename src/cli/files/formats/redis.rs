//! Commands of Redis, as `redis-cli --pipe` takes them: in its protocol (RESP), or as lines of words.
//!
//! Only commands that set strings and their TTLs are read. A command that changes or deletes a key refuses the file,
//! since only Redis could compute the result.

use super::input::{Input, Sample, check_length};
use crate::files::lifetime::{Lifetime, Unit};
use crate::files::record::{Parsed, Record, Sink, refusal};
use crate::limits::{IMPORT_COLUMNS_MAX, IMPORT_RECORD_BYTES_MAX};
use gtstore_ports::redis::resp::inline;
use gtstore_protocol::text::quoted;
use gtstore_protocol::types::WallMs;
use std::io;

/// The error for a command on a collection. Such commands add to a key, whereas an import replaces the key.
fn not_a_string(key: &[u8]) -> String {
    let way_out = "send such commands to a node's Redis port, with redis-cli --pipe";
    format!("{} is a list, set or hash of Redis, not a string; {way_out}", quoted(key))
}

/// What follows the timestamp with which a server begins an append-only file under `aof-timestamp-enabled`.
pub(crate) fn after_timestamp(head: &[u8]) -> Option<&[u8]> {
    let time = head.strip_prefix(b"#TS:")?;
    time[time.iter().take_while(|byte| byte.is_ascii_digit()).count()..].strip_prefix(b"\r\n")
}

/// Whether the bytes begin with an array of strings in RESP.
pub(crate) fn is_protocol(head: &[u8]) -> bool {
    let head = after_timestamp(head).unwrap_or(head);
    let Some(count) = head.strip_prefix(b"*") else { return false };
    let digits = count.iter().take_while(|byte| byte.is_ascii_digit()).count();
    digits > 0 && count[digits..].starts_with(b"\r\n$")
}

/// Whether a text begins with a command.
pub(crate) fn is_commands(sample: &Sample<'_>) -> bool {
    let first = sample.lines().next().filter(|line| !line.contains(&b'\t'));
    let Some(words) = first.and_then(split) else { return false };
    match (words.first().map(|name| name.to_ascii_uppercase()).as_deref(), words.len()) {
        (Some(b"SELECT"), 2) => words[1].iter().all(u8::is_ascii_digit),
        (Some(b"SET" | b"SETEX" | b"PSETEX" | b"MSET" | b"RPUSH" | b"SADD" | b"HSET" | b"ZADD"), 3..) => true,
        _ => false,
    }
}

/// The last key that was set. It is held back, because the next command may give it a TTL.
type Held = Option<(Vec<u8>, Parsed)>;

pub(super) fn read(input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
    let (mut held, mut count) = (None, 0u64);
    sink.select(Some(0));
    while let Some(words) = next_command(input)? {
        if let Some((name, arguments)) = words.split_first() {
            input.end_gap();
            count += 1;
            let name = name.to_ascii_uppercase();
            let wrong = |why: String| refusal(format!("command {count}, {}: {why}", quoted(&name)));
            if let (b"SELECT", [number]) = (&name[..], arguments) {
                let database = String::from_utf8_lossy(number).parse();
                let database = database.map_err(|_| wrong("the database is not a number".to_owned()))?;
                held.take().map_or(Ok(()), |(_, parsed)| sink.push(parsed))?;
                sink.select(Some(database));
                continue;
            }
            for set in apply(&name, arguments, &mut held).map_err(wrong)? {
                held.replace(set).map_or(Ok(()), |(_, parsed)| sink.push(parsed))?;
            }
        }
    }
    held.map_or(Ok(()), |(_, parsed)| sink.push(parsed))
}

/// The keys that a command sets.
fn apply(name: &[u8], arguments: &[Vec<u8>], held: &mut Held) -> Result<Vec<(Vec<u8>, Parsed)>, String> {
    let set = |key: &[u8], value: &[u8], lifetime| {
        (key.to_vec(), Ok(Record { lifetime, ..Record::new(key, value) }))
    };
    let is_held = |key: &[u8]| held.as_ref().is_some_and(|held| held.0 == key);
    Ok(match (name, arguments) {
        (b"SET", [key, value]) => vec![set(key, value, None)],
        (b"SET", [key, value, option, time]) => {
            vec![set(key, value, lifetime(&option.to_ascii_uppercase(), time)?)]
        }
        (b"SETEX" | b"PSETEX", [key, time, value]) => vec![set(key, value, lifetime(name, time)?)],
        (b"MSET", pairs) if pairs.len().is_multiple_of(2) => {
            pairs.chunks(2).map(|pair| set(&pair[0], &pair[1], None)).collect()
        }
        (b"EXPIRE" | b"PEXPIRE" | b"EXPIREAT" | b"PEXPIREAT", [key, time]) if is_held(key) => {
            if let Some((_, Ok(record))) = held {
                record.lifetime = lifetime(name, time)?;
            }
            Vec::new()
        }
        (b"RPUSH" | b"LPUSH" | b"SADD" | b"ZADD" | b"HSET" | b"HMSET" | b"XADD", [key, ..]) => {
            if is_held(key) { Vec::new() } else { vec![(key.clone(), Err(not_a_string(key)))] }
        }
        (b"MULTI" | b"EXEC" | b"PING", []) => Vec::new(),
        _ => return Err(UNSUPPORTED.to_owned()),
    })
}

const UNSUPPORTED: &str = "only SET, SETEX, PSETEX, MSET, and EXPIRE right after its SET are read. Give the commands \
                           to Redis, and import what redis-cli --rdb FILE writes";

/// The expiry that a command or an option of SET gives. A time that is not positive means that the key has expired.
fn lifetime(word: &[u8], time: &[u8]) -> Result<Option<Lifetime>, String> {
    let unit = match word {
        b"EX" | b"SETEX" | b"EXPIRE" => Unit::Seconds,
        b"PX" | b"PSETEX" | b"PEXPIRE" => Unit::Ms,
        b"EXAT" | b"EXPIREAT" => Unit::UnixSeconds,
        b"PXAT" | b"PEXPIREAT" => Unit::UnixMs,
        _ => return Err(UNSUPPORTED.to_owned()),
    };
    let lifetime = Lifetime::parse((&String::from_utf8_lossy(time), unit), time)?;
    Ok(lifetime.or(Some(Lifetime::Until(WallMs(0)))))
}

/// The words of the next command; none for an empty line or a comment.
fn next_command(input: &mut Input) -> io::Result<Option<Vec<Vec<u8>>>> {
    let mut text = Vec::new();
    let Some(line) = input.read_line(&mut text)? else { return Ok(None) };
    let broken = |input: &Input| input.refusal("a command of Redis is malformed or cut short");
    let number = |digits: &[u8]| std::str::from_utf8(digits).ok()?.parse::<usize>().ok();
    let count = match text.split_first() {
        Some((b'*', count)) => number(count).filter(|&count| count <= IMPORT_COLUMNS_MAX),
        Some((b'#', _)) => Some(0),
        Some(_) | None => return split(&text).map(Some).ok_or_else(|| broken(input)),
    };
    let (mut words, mut bytes) = (Vec::new(), 0usize);
    for _ in 0..count.ok_or_else(|| broken(input))? {
        let length = input.read_line(&mut text)?.and_then(|_| number(text.strip_prefix(b"$")?));
        let length = length.ok_or_else(|| broken(input))?;
        bytes = bytes.saturating_add(length);
        check_length(line, bytes, IMPORT_RECORD_BYTES_MAX)?;
        let mut word = Vec::new();
        if !input.consume(length as u64 + 2, |piece| word.extend_from_slice(piece))?
            || !word.ends_with(b"\r\n")
        {
            return Err(broken(input));
        }
        word.truncate(length);
        words.push(word);
    }
    Ok(Some(words))
}

/// Splits a line into words. Returns `None` if a quote is not closed, or if there are too many words.
fn split(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    inline::split(line, IMPORT_COLUMNS_MAX)
}
