//! The commands that add and read entries by their ids: XADD, XLEN, XRANGE, XREVRANGE and XSETID.

use super::id::Id;
use super::removal::Options;
use super::{Stream, first};
use crate::commands::numbers::integer;
use crate::commands::view::View;
use crate::commands::words::{NO_SUCH_KEY, Outcome, is, wrong_arity};
use crate::prefixed::write_prefixed;
use crate::reply::Reply;
use bytes::Bytes;

/// What XADD says of the new entry's id.
#[derive(Clone, Copy)]
pub(super) enum Wanted {
    /// `*`: the server chooses the whole id.
    Any,
    /// `ms-*`: the server chooses the sequence number.
    At(u64),
    Exactly(Id),
}

impl Wanted {
    pub(super) fn parse(word: &[u8]) -> Result<Self, Reply> {
        match word.strip_suffix(b"-*") {
            Some(ms) if !ms.contains(&b'-') => Ok(Self::At(Id::parse(ms)?.ms)),
            _ if word == b"*" => Ok(Self::Any),
            _ => Id::parse(word).map(Self::Exactly),
        }
    }

    fn choose(self, stream: &Stream<'_>) -> Result<Id, Reply> {
        const EXHAUSTED: &str = "ERR The stream has exhausted the last possible ID, unable to add more items";
        const TOO_LOW: &str =
            "ERR The ID specified in XADD is equal or smaller than the target stream top item";
        let least = stream.last.next().ok_or(Reply::fixed_error(EXHAUSTED))?;
        let id = match self {
            Self::Any => least.max(Id { ms: stream.now_ms, sequence: 0 }),
            Self::At(ms) if ms == least.ms => least,
            Self::At(ms) => Id { ms, sequence: 0 },
            Self::Exactly(id) => id,
        };
        if id >= least { Ok(id) } else { Err(Reply::fixed_error(TOO_LOW)) }
    }
}

pub(crate) fn xadd(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (Options { trim, makes, wanted }, words) = Options::parse(&args[2..], true)?;
    let Some(wanted) = wanted.filter(|_| !words.is_empty() && words.len() % 2 == 0) else {
        return Err(wrong_arity(args));
    };
    if matches!(wanted, Wanted::Exactly(Id::MIN)) {
        return Err(Reply::fixed_error("ERR The ID specified in XADD must be greater than 0-0"));
    }
    let mut fields = Vec::with_capacity(words.iter().map(|word| word.len() + 2).sum());
    words.iter().for_each(|word| write_prefixed(&mut fields, word));
    let id = view.change_stream(&args[1], makes, |stream| {
        let id = wanted.choose(stream)?;
        stream.trees.append(&id.behind(&[]), &fields);
        (stream.last, stream.added) = (id, stream.added.saturating_add(1));
        trim.map(|trim| trim.apply(stream)).transpose()?;
        Ok(id)
    })?;
    Ok(id.map_or(Reply::Nil, Reply::from))
}

pub(crate) fn xlen(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(view.read_stream(&args[1], |stream| Ok(stream.len()))?.unwrap_or(0)))
}

pub(crate) fn xrange(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    range(view, args, false)
}

pub(crate) fn xrevrange(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    range(view, args, true)
}

fn range(view: &View<'_>, args: &[Bytes], is_backwards: bool) -> Outcome {
    let (start, end) = if is_backwards { (&args[3], &args[2]) } else { (&args[2], &args[3]) };
    let (start, end, mut count) = (Id::parse_start(start)?, Id::parse_end(end)?, usize::MAX);
    for option in args[4..].chunks(2) {
        match option {
            [option, word] if is(option, "count") => count = integer(word)?.try_into().unwrap_or(0),
            _ => return Err(Reply::SYNTAX),
        }
    }
    let reply = view.read_stream(&args[1], |stream| {
        if count == 0 {
            return Ok(Reply::NilArray);
        }
        let all = stream.count_below(start)?..stream.count_through(end)?;
        let taken = if is_backwards { all.end - all.len().min(count)..all.end } else { first(all, count) };
        let mut entries = stream.entries(taken)?;
        if is_backwards {
            entries.reverse();
        }
        stream.show_all(&entries)
    })?;
    Ok(reply.unwrap_or(Reply::Array(Vec::new())))
}

pub(crate) fn xsetid(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let too_low =
        |than: &str| Err(Reply::error(format!("ERR The ID specified in XSETID is smaller than {than}")));
    let (id, mut added, mut deleted) = (Id::parse(&args[2])?, None, Id::MIN);
    for option in args[3..].chunks(2) {
        match option {
            [option, word] if is(option, "entriesadded") => {
                let count = u64::try_from(integer(word)?);
                added = Some(count.map_err(|_| Reply::fixed_error("ERR entries_added must be positive"))?);
            }
            [option, word] if is(option, "maxdeletedid") => {
                deleted = Id::parse(word)?;
                if id < deleted {
                    return too_low("the provided max_deleted_entry_id");
                }
            }
            _ => return Err(Reply::SYNTAX),
        }
    }
    let reply = view.change_stream(&args[1], false, |stream| {
        if id < stream.deleted {
            return too_low("current max_deleted_entry_id");
        }
        if stream.count_through(id)? < stream.len() {
            return too_low("the target stream top item");
        }
        if added.is_some_and(|added| added < stream.len() as u64) {
            return Err(Reply::fixed_error(
                "ERR The entries_added specified in XSETID is smaller than the target stream length",
            ));
        }
        if id < stream.last && stream.len() == 0 {
            stream.trees.forget_trimmed()?;
        }
        (stream.last, stream.added) = (id, added.unwrap_or(stream.added));
        if deleted != Id::MIN {
            stream.deleted = deleted;
        }
        Ok(Reply::OK)
    })?;
    reply.ok_or(NO_SUCH_KEY)
}
