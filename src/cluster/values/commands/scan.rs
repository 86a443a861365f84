//! The arguments and the reply of SCAN, and all of HSCAN, SSCAN and ZSCAN.

use super::glob;
use super::numbers::integer;
use super::view::View;
use super::words::{Outcome, is};
use crate::kind::Kind;
use crate::limits::SCANNED_ENTRIES_MAX;
use crate::reply::Reply;
use bytes::Bytes;

/// The arguments of a scan.
#[derive(Clone, Debug)]
pub struct Scan {
    /// Where the scan continues; 0 is the start.
    pub cursor: u64,
    /// The pattern of the option MATCH.
    pub pattern: Option<Bytes>,
    /// The option COUNT: how many items to look at, at least 1.
    pub count: usize,
    /// The option TYPE, in a scan of keys.
    pub kind: Option<Bytes>,
    /// The option NOVALUES, in a scan of a hash.
    is_names_only: bool,
    /// The option WITHEXPIRIES, in a scan of a hash. Redis lacks it. With it, an export reads each field and its expiry
    /// in one step.
    has_expiries: bool,
}

impl Scan {
    /// A scan of keys with these options.
    pub(super) fn of_keys(cursor: u64, pattern: Option<Bytes>, count: usize, kind: Option<Bytes>) -> Self {
        Self { cursor, pattern, count, kind, is_names_only: false, has_expiries: false }
    }

    /// Reads a cursor and its options, for a scan of keys or else of a collection.
    ///
    /// # Errors
    /// Redis' error reply for a bad cursor or option.
    pub fn parse(words: &[Bytes], is_of_keys: bool) -> Result<Self, Reply> {
        let (cursor, options) = words.split_first().ok_or(Reply::SYNTAX)?;
        let mut scan = Self::of_keys(parse_cursor(cursor)?, None, 10, None);
        let mut options = options.iter();
        while let Some(option) = options.next() {
            if is(option, "novalues") {
                scan.is_names_only = true;
                continue;
            }
            if is(option, "withexpiries") && !is_of_keys {
                scan.has_expiries = true;
                continue;
            }
            match options.next() {
                Some(pattern) if is(option, "match") => scan.pattern = Some(glob::checked(pattern)?.clone()),
                Some(kind) if is(option, "type") && is_of_keys => scan.kind = Some(kind.clone()),
                Some(count) if is(option, "count") => {
                    scan.count =
                        integer(count)?.try_into().ok().filter(|&count| count > 0).ok_or(Reply::SYNTAX)?;
                }
                _ => return Err(Reply::SYNTAX),
            }
        }
        if scan.is_names_only && is_of_keys { Err(ONLY_HASHES) } else { Ok(scan) }
    }

    /// The reply with the next cursor, which is 0 at the end.
    #[must_use]
    pub fn reply(cursor: u64, items: Vec<Reply>) -> Reply {
        Reply::Array(vec![Reply::bulk(cursor.to_string()), Reply::Array(items)])
    }

    /// Whether TYPE allows a key of this kind.
    #[must_use]
    pub fn admits(&self, kind: Kind) -> bool {
        self.kind.as_ref().is_none_or(|wanted| is(wanted, kind.name()))
    }

    fn matches(&self, name: &[u8]) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, name))
    }
}

const ONLY_HASHES: Reply = Reply::fixed_error("ERR NOVALUES option can only be used in HSCAN");

pub(super) fn parse_cursor(word: &[u8]) -> Result<u64, Reply> {
    str::from_utf8(word)
        .ok()
        .and_then(|text| text.parse().ok())
        .ok_or(Reply::fixed_error("ERR invalid cursor"))
}

/// Answers `key cursor [options]`. `shown` gives what the reply has for a name's value.
pub(super) fn collection(
    view: &mut View<'_>,
    args: &[Bytes],
    kind: Kind,
    shown: fn(Bytes) -> Option<Bytes>,
) -> Outcome {
    parse_cursor(&args[2])?;
    if view.len(&args[1], kind)? == 0 {
        return Ok(Scan::reply(0, Vec::new()));
    }
    let scan = Scan::parse(&args[2..], false)?;
    if scan.is_names_only && kind != Kind::Hash {
        return Err(ONLY_HASHES);
    }
    if scan.has_expiries && (kind != Kind::Hash || scan.is_names_only) {
        return Err(Reply::SYNTAX);
    }
    let (pairs, cursor) = view.scan(&args[1], kind, (scan.cursor, scan.count.min(SCANNED_ENTRIES_MAX)))?;
    let name_bytes: usize = pairs.iter().map(|[name, _]| name.len() + 1).sum();
    view.work().reserve(name_bytes * scan.pattern.as_ref().map_or(1, Bytes::len))?;
    let pairs = pairs.into_iter().filter(|[name, _]| scan.matches(name));
    if scan.has_expiries {
        return Ok(Scan::reply(cursor, with_expiries(view, &args[1], pairs.collect())?));
    }
    let items = pairs.flat_map(|[name, value]| [Some(name), shown(value).filter(|_| !scan.is_names_only)]);
    Ok(Scan::reply(cursor, items.flatten().map(Reply::Bulk).collect()))
}

/// The reply's items: each name, its value, and what HPEXPIRETIME would answer for it.
fn with_expiries(view: &mut View<'_>, key: &[u8], pairs: Vec<[Bytes; 2]>) -> Result<Vec<Reply>, Reply> {
    let fields = match view.is_expiring(key, Kind::Hash) {
        true => view.fields(key, &Vec::from_iter(pairs.iter().map(|[name, _]| name)))?,
        false => vec![None; pairs.len()],
    };
    let items = pairs.into_iter().zip(fields).flat_map(|([name, value], field)| {
        let expiry_ms = field.and_then(|field| field.expiry_ms).map_or(-1, u64::cast_signed);
        [Reply::Bulk(name), Reply::Bulk(value), Reply::Integer(expiry_ms)]
    });
    Ok(items.collect())
}
