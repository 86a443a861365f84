//! XREAD and XREADGROUP.
//!
//! XREAD has two options that Redis lacks, with which a node prepares a wait. Both only read:
//!
//! | option | reply |
//! |---|---|
//! | [`ANCHOR`] | for each stream, the id that stands for its `$` or `+` from now on |
//! | [`PROBE`] `group consumer` | XREADGROUP's error; or nil if it would deliver nothing and make no consumer |

use super::id::Id;
use super::records::{Group, Pending};
use super::{Entry, Stream, first, text};
use crate::commands::numbers::integer;
use crate::commands::view::View;
use crate::commands::words::{Outcome, is};
use crate::pages::stream::doubling;
use crate::reply::Reply;
use bytes::Bytes;
use std::ops::Range;

pub(crate) const ANCHOR: &str = "gtstore-anchor";
pub(crate) const PROBE: &str = "gtstore-probe";
/// The overhead in bytes that is charged for each stream entry, in addition to its fields. A delivery to a consumer
/// group also writes two records of the pending entry. Each is charged this overhead plus the consumer's name.
const ENTRY_BYTES: usize = 32;

/// The words of an XREAD or an XREADGROUP.
pub(crate) struct Request<'a> {
    /// The timeout of the option BLOCK; `u64::MAX` means no timeout.
    pub(crate) timeout_ms: Option<u64>,
    /// The positions of the keys among the words. Their ids follow.
    pub(crate) keys: Range<usize>,
    /// The names of the group and the consumer.
    pub(crate) reader: Option<(&'a Bytes, &'a Bytes)>,
    pub(crate) count: usize,
    /// Delivered entries become pending. This is false with the option NOACK.
    awaits_ack: bool,
    is_anchor: bool,
}

/// Where a stream is read.
#[derive(Clone, Copy)]
enum Start {
    After(Id),
    /// `$`: after the stream's last id.
    End,
    /// `+`: at the stream's last entry.
    LastEntry,
    /// `>`: at the first entry that the group has not been given.
    Undelivered,
}

/// How many more bytes one stream may add to a reply.
struct Room {
    bytes: usize,
    /// The overhead that is charged for each entry beside its fields.
    entry_bytes: usize,
}

impl<'a> Request<'a> {
    pub(crate) fn parse(args: &'a [Bytes]) -> Result<Self, Reply> {
        let has_group = is(&args[0], "xreadgroup");
        let only_with_group = |option: &str| {
            let why =
                format!("ERR The {option} option is only supported by XREADGROUP. You called XREAD instead.");
            Err(Reply::error(why))
        };
        let mut request = Self {
            timeout_ms: None,
            keys: 0..0,
            reader: None,
            count: usize::MAX,
            awaits_ack: true,
            is_anchor: false,
        };
        let mut words = &args[1..];
        loop {
            let option = words.split_off_first().ok_or(Reply::SYNTAX)?;
            match words {
                [_, ..] if is(option, "streams") => break,
                [ms, rest @ ..] if is(option, "block") => {
                    (request.timeout_ms, words) = (Some(timeout_ms(ms)?), rest);
                }
                [count, rest @ ..] if is(option, "count") => {
                    let count = usize::try_from(integer(count)?).ok().filter(|&count| count > 0);
                    (request.count, words) = (count.unwrap_or(usize::MAX), rest);
                }
                [group, consumer, rest @ ..] if is(option, if has_group { "group" } else { PROBE }) => {
                    (request.reader, words) = (Some((group, consumer)), rest);
                }
                [_, _, ..] if is(option, "group") => return only_with_group("GROUP"),
                _ if is(option, "noack") && !has_group => return only_with_group("NOACK"),
                _ if is(option, "noack") => request.awaits_ack = false,
                _ if is(option, ANCHOR) && !has_group => request.is_anchor = true,
                _ => return Err(Reply::SYNTAX),
            }
        }
        if !words.len().is_multiple_of(2) {
            let (name, ids) =
                if has_group { ("xreadgroup", "ID or '>'") } else { ("xread", "ID, '+', or '$'") };
            return Err(Reply::error(format!(
                "ERR Unbalanced '{name}' list of streams: for each stream key an {ids} must be specified."
            )));
        }
        if has_group && request.reader.is_none() {
            return Err(Reply::fixed_error("ERR Missing GROUP option for XREADGROUP"));
        }
        Ok(Self { keys: args.len() - words.len()..args.len() - words.len() / 2, ..request })
    }

    /// Each stream's key with the position from which it is read. This first makes all checks that Redis makes before
    /// it reads.
    fn starts(&self, view: &View<'_>, args: &'a [Bytes]) -> Result<Vec<(&'a Bytes, Start)>, Reply> {
        let start = |(key, word): (&'a Bytes, &Bytes)| {
            view.stream_value(key)?;
            if let Some((name, _)) = self.reader {
                view.read_stream(key, |stream| stream.group(name))?
                    .flatten()
                    .ok_or_else(|| no_group(key, name))?;
            }
            Ok((key, Start::parse(word, self.reader.is_some())?))
        };
        args[self.keys.clone()].iter().zip(&args[self.keys.end..]).map(start).collect()
    }

    fn room(&self, stream: &Stream<'_>) -> Room {
        let records =
            self.reader.filter(|_| self.awaits_ack).map_or(0, |(_, name)| 2 * (ENTRY_BYTES + name.len()));
        Room { bytes: (stream.read_bytes / self.keys.len()).max(1), entry_bytes: ENTRY_BYTES + records }
    }

    /// The first entries of a range of positions, as far as COUNT and the room in the reply allow. The first entry
    /// always fits.
    fn entries(&self, stream: &mut Stream<'_>, positions: Range<usize>) -> Result<Vec<Entry>, Reply> {
        let (mut room, mut entries) = (self.room(stream), Vec::new());
        for range in doubling(first(positions, self.count)) {
            entries
                .extend(stream.entries(range)?.into_iter().take_while(|entry| room.take(entry.fields.len())));
            if room.bytes == 0 {
                break;
            }
        }
        Ok(entries)
    }

    /// What XREAD answers for a stream.
    fn read(&self, stream: &mut Stream<'_>, start: Start) -> Result<Option<Reply>, Reply> {
        let start = match start {
            Start::After(id) => stream.count_through(id)?,
            Start::LastEntry => stream.len().saturating_sub(1),
            Start::End | Start::Undelivered => return Ok(None),
        };
        let entries = self.entries(stream, start..stream.len())?;
        (!entries.is_empty()).then(|| stream.show_all(&entries)).transpose()
    }

    /// Delivers the entries that no consumer of the group has had.
    fn deliver(
        &self,
        stream: &mut Stream<'_>,
        mut group: Group,
        name: &Bytes,
    ) -> Result<Option<Reply>, Reply> {
        let start = stream.count_through(group.last)?;
        let entries = self.entries(stream, start..stream.len())?;
        stream.see_consumer(&group, name, self.awaits_ack && !entries.is_empty())?;
        if entries.is_empty() {
            return Ok(None);
        }
        let ids: Vec<Id> = entries.iter().map(|entry| entry.id).collect();
        stream.advance(&mut group, &ids, start > 0)?;
        if self.awaits_ack {
            // After XGROUP SETID an entry may be pending already.
            for (&id, old) in ids.iter().zip(stream.pending(&group, &ids)?) {
                let new = Pending { id, consumer: name.clone(), delivered_ms: stream.now_ms, deliveries: 1 };
                stream.put_pending(&group, old.as_ref(), &new)?;
            }
        }
        stream.show_all(&entries).map(Some)
    }

    /// Delivers again those of a consumer's pending entries whose ids are above `after`.
    fn repeat(&self, stream: &mut Stream<'_>, (group, name): (&Group, &Bytes), after: Id) -> Outcome {
        stream.see_consumer(group, name, false)?;
        let span = stream.pending_span(group, Some(name), (after.next().unwrap_or(after), Id::MAX))?;
        let (mut room, mut replies) = (self.room(stream), Vec::new());
        for range in doubling(first(span, self.count)) {
            let pending = stream.pending_at(group, Some(name), range)?;
            let places = stream.find(&pending.iter().map(|it| it.id).collect::<Vec<_>>())?;
            for (old, (_, fields)) in pending.iter().zip(places) {
                if !room.take(fields.as_ref().map_or(0, Bytes::len)) {
                    return Ok(Reply::Array(replies));
                }
                let Some(fields) = fields else {
                    replies.push(Reply::Array(vec![old.id.into(), Reply::NilArray]));
                    continue;
                };
                let deliveries = old.deliveries.saturating_add(1);
                stream.put_pending(
                    group,
                    Some(old),
                    &Pending { delivered_ms: stream.now_ms, deliveries, ..old.clone() },
                )?;
                replies.push(stream.show(&Entry { id: old.id, fields })?);
            }
        }
        Ok(Reply::Array(replies))
    }
}

impl Start {
    fn parse(word: &[u8], has_group: bool) -> Result<Self, Reply> {
        match (word, has_group) {
            (b"$", false) => Ok(Self::End),
            (b"+", false) => Ok(Self::LastEntry),
            (b">", true) => Ok(Self::Undelivered),
            (b"$" | b"+", true) => Err(Reply::error(format!(
                "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the history of this \
                 consumer by specifying a proper ID, or use the > ID to get new messages. The {0} ID would just \
                 return an empty result set.",
                text(word)
            ))),
            (b">", false) => Err(Reply::fixed_error(
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> \
                 option.",
            )),
            // As in Redis, the highest id is another way to write `>`.
            _ => Id::parse(word)
                .map(|id| if id == Id::MAX && has_group { Self::Undelivered } else { Self::After(id) }),
        }
    }
}

impl Room {
    /// Charges an entry whose fields have this many bytes. Returns whether there was still room for it.
    fn take(&mut self, bytes: usize) -> bool {
        let had_room = self.bytes > 0;
        self.bytes = self.bytes.saturating_sub(bytes + self.entry_bytes);
        had_room
    }
}

pub(crate) fn xread(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (request, mut replies) = (Request::parse(args)?, Vec::new());
    for (key, start) in request.starts(view, args)? {
        let reply = match request.reader {
            Some(reader) => view.read_stream(key, |stream| probe(stream, reader, start))?.flatten(),
            None if request.is_anchor => Some(anchor(view, key, start)?),
            None => view.read_stream(key, |stream| request.read(stream, start))?.flatten(),
        };
        replies.extend(reply.map(|reply| (Reply::Bulk(key.clone()), reply)));
    }
    Ok(by_key(replies))
}

pub(crate) fn xreadgroup(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (request, mut replies, mut checkpoints) = (Request::parse(args)?, Vec::new(), Vec::new());
    let (group, name) = request.reader.ok_or(Reply::SYNTAX)?;
    for (key, start) in request.starts(view, args)? {
        checkpoints.push((key, view.checkpoint(key)));
        let served = view.change_stream(key, false, |stream| {
            let group = stream.group(group)?.ok_or_else(|| no_group(key, group))?;
            match start {
                Start::After(id) => request.repeat(stream, (&group, name), id).map(Some),
                Start::Undelivered | Start::End | Start::LastEntry => request.deliver(stream, group, name),
            }
        });
        match served {
            Ok(reply) => replies.extend(reply.flatten().map(|reply| (Reply::Bulk(key.clone()), reply))),
            Err(error) => {
                checkpoints.into_iter().rev().for_each(|(key, checkpoint)| view.roll_back(key, checkpoint));
                return Err(error);
            }
        }
    }
    Ok(by_key(replies))
}

/// The fixed id that stands for a stream's `$` or `+`. A `+` is kept while the stream has an entry, since the read then
/// does not wait.
fn anchor(view: &View<'_>, key: &[u8], start: Start) -> Outcome {
    let (last, length) =
        view.read_stream(key, |stream| Ok((stream.last, stream.len())))?.unwrap_or((Id::MIN, 0));
    Ok(match start {
        Start::After(id) => id.into(),
        Start::LastEntry if length > 0 => Reply::bulk("+"),
        Start::End | Start::LastEntry | Start::Undelivered => last.into(),
    })
}

fn probe(
    stream: &mut Stream<'_>,
    (group, name): (&Bytes, &Bytes),
    start: Start,
) -> Result<Option<Reply>, Reply> {
    let Some(group) = stream.group(group)? else { return Ok(None) };
    let has_effect = matches!(start, Start::After(_))
        || stream.count_through(group.last)? < stream.len()
        || stream.consumer(&group, name)?.is_none();
    Ok(has_effect.then_some(Reply::OK))
}

fn by_key(replies: Vec<(Reply, Reply)>) -> Reply {
    if replies.is_empty() { Reply::NilArray } else { Reply::Keyed(replies) }
}

fn timeout_ms(word: &[u8]) -> Result<u64, Reply> {
    // Like Redis, refuse a timeout that would overflow an `i64` when it is added to the current time.
    const TIMEOUT_MS_MAX: i64 = i64::MAX - (1 << 42);
    match integer(word).map_err(|_| Reply::fixed_error("ERR timeout is not an integer or out of range"))? {
        ..0 => Err(Reply::fixed_error("ERR timeout is negative")),
        0 => Ok(u64::MAX),
        ms @ 1..TIMEOUT_MS_MAX => Ok(ms.unsigned_abs()),
        TIMEOUT_MS_MAX.. => Err(Reply::fixed_error("ERR timeout is out of range")),
    }
}

fn no_group(key: &[u8], group: &[u8]) -> Reply {
    let (key, group) = (text(key), text(group));
    Reply::error(format!(
        "NOGROUP No such key '{key}' or consumer group '{group}' in XREADGROUP with GROUP option"
    ))
}
