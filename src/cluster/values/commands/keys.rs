//! Commands on keys of any kind: DEL, EXISTS, TYPE, RENAME, COPY, OBJECT and MEMORY USAGE.

use super::numbers::integer;
use super::view::View;
use super::words::{NO_SUCH_KEY, Outcome, is};
use crate::kind::Kind;
use crate::loans::cancel;
use crate::reply::Reply;
use bytes::Bytes;

pub(crate) fn del(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    args[1..].iter().for_each(|key| cancel(view, key));
    Ok(Reply::count(args[1..].iter().filter_map(|key| view.take(key)).count()))
}

pub(crate) fn exists(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::count(args[1..].iter().filter_map(|key| view.item(key)).count()))
}

pub(crate) fn kind(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(Reply::Status(view.item(&args[1]).map_or("none", |item| item.kind.name())))
}

pub(crate) fn rename(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.item(&args[1]).ok_or(NO_SUCH_KEY)?;
    if args[1] != args[2] {
        let copy = if view.is_paged(&args[1]) { view.copy_for(&args[1], &args[2])? } else { None };
        // The collection is copied and its pages are deleted. The pages' keys contain the old name, so if they were
        // kept, erasing the new name would not find them.
        view.delete_pages(&args[1]);
        let item = copy.or(view.take(&args[1]));
        view.put(&args[2], item);
        cancel(view, &args[2]);
    }
    Ok(Reply::OK)
}

pub(crate) fn renamenx(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    view.item(&args[1]).ok_or(NO_SUCH_KEY)?;
    let is_free = view.item(&args[2]).is_none();
    if is_free {
        rename(view, args)?;
    }
    Ok(is_free.into())
}

pub(crate) fn copy(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    match args[3..].iter().position(|word| !is(word, "replace")).map(|at| &args[3 + at..]) {
        Some([word, _, ..]) if is(word, "db") => {
            return Err(Reply::fixed_error("ERR Copying to another database is not allowed in cluster mode"));
        }
        Some(_) => return Err(Reply::SYNTAX),
        None if args[1] == args[2] => {
            return Err(Reply::fixed_error("ERR source and destination objects are the same"));
        }
        None => {}
    }
    let may_write = args.len() > 3 || view.item(&args[2]).is_none();
    let Some(item) = (if may_write { view.copy_for(&args[1], &args[2])? } else { None }) else {
        return Ok(false.into());
    };
    view.work().charge(item.bytes());
    view.put(&args[2], Some(item));
    cancel(view, &args[2]);
    Ok(true.into())
}

/// Answers the name that Redis has for the most similar encoding.
pub(crate) fn object_encoding(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    const EMBEDDED_BYTES_MAX: usize = 44;
    let Some(item) = view.item(&args[2]) else { return Ok(Reply::Nil) };
    Ok(Reply::bulk(match item.kind {
        _ if item.string_head().is_some() => "raw",
        Kind::String if view.flat_string(&args[2])?.is_some_and(|value| integer(value).is_ok()) => "int",
        Kind::String if item.bytes() <= EMBEDDED_BYTES_MAX => "embstr",
        Kind::String | Kind::PagedString => "raw",
        Kind::Stream => "stream",
        _ if item.head().is_none() && item.expiring().is_some() => "listpackex",
        _ if item.head().is_none() => "listpack",
        Kind::Hash | Kind::Set => "hashtable",
        Kind::List => "quicklist",
        Kind::SortedSet => "skiplist",
    }))
}

/// The error begins as that of Redis, because tools match it.
pub(crate) fn object_freq(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    const UNTRACKED: &str = "ERR An LFU maxmemory policy is not selected, access frequency not tracked. GTStore \
        samples requests instead: `gtstore hot` lists the hot keys";
    view.item(&args[2]).map_or(Ok(Reply::Nil), |_| Err(Reply::fixed_error(UNTRACKED)))
}

pub(crate) fn object_idletime(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    const UNTRACKED: &str = "ERR idle time not tracked, because GTStore does not store when a key was read. To drop \
        unused keys, give them a TTL, or use `gtstore keyspace set NAME --when-full evict`";
    view.item(&args[2]).map_or(Ok(Reply::Nil), |_| Err(Reply::fixed_error(UNTRACKED)))
}

/// `OBJECT NEXTEXPIRY key past-ms`, which Redis lacks. Answers the milliseconds until the key or one of its fields
/// expires, or -1 if none will. It answers 0 if a field that is still stored has expired within the last `past-ms`.
pub(crate) fn object_next_expiry(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let past_ms = u64::try_from(integer(&args[3])?).map_err(|_| Reply::NOT_AN_INTEGER)?;
    let (key, now_ms) = (&args[2], view.now_ms());
    let of_field = view.next_field_expiry_ms(key, now_ms.saturating_sub(past_ms))?;
    let left_ms = view.expiry_ms(key).into_iter().chain(of_field).min().map(|at| at.saturating_sub(now_ms));
    Ok(Reply::Integer(left_ms.map_or(-1, |ms| ms.try_into().unwrap_or(i64::MAX))))
}

pub(crate) fn object_refcount(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(view.item(&args[2]).map_or(Reply::Nil, |_| Reply::Integer(1)))
}

pub(crate) fn object_help(_: &mut View<'_>, _: &[Bytes]) -> Outcome {
    let lines = [
        "OBJECT <subcommand> <key>. Subcommands are:",
        "ENCODING <key>: the name of Redis' most similar encoding.",
        "FREQ <key>: an error, since accesses are not counted.",
        "IDLETIME <key>: an error, since the time of the last read is not stored.",
        "NEXTEXPIRY <key> <past-ms>: the milliseconds until the key or one of its fields expires.",
        "REFCOUNT <key>: always 1.",
    ];
    Ok(Reply::Array(lines.map(Reply::Status).into()))
}

/// Answers the bytes of the key and of its stored value. For pages that is an estimate.
pub(crate) fn memory_usage(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    for option in args[3..].chunks(2) {
        if !matches!(option, [word, samples] if is(word, "samples") && integer(samples)? >= 0) {
            return Err(Reply::SYNTAX);
        }
    }
    Ok(view.size(&args[2])?.map_or(Reply::Nil, |bytes| Reply::count(args[2].len() + bytes)))
}

/// Answers WAIT. A write is acknowledged only once `write_quorum` copies have it, so there is nothing to wait for.
///
/// # Errors
/// Redis' error reply for a bad argument.
pub fn wait(args: &[Bytes], write_quorum: u8) -> Result<Reply, Reply> {
    integer(&args[1])?;
    match integer(&args[2]) {
        Ok(0..) => Ok(Reply::Integer(i64::from(write_quorum) - 1)),
        Ok(_) => Err(Reply::fixed_error("ERR timeout is negative")),
        Err(_) => Err(Reply::fixed_error("ERR timeout is not an integer or out of range")),
    }
}
