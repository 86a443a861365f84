//! Random choices from a collection, for SPOP, SRANDMEMBER, HRANDFIELD and ZRANDMEMBER.

use super::entries::Entries;
use super::numbers::signed_count;
use super::view::{Kind, View};
use super::words::{Outcome, is};
use crate::limits::REDIS_PICKS_MAX;
use crate::values::reply::Reply;
use bytes::Bytes;
use std::collections::BTreeSet;

/// Up to `count` distinct positions below `length`, each set of them as likely as any other (Floyd's sampling).
pub(super) fn distinct(view: &mut View, length: usize, count: usize) -> Vec<usize> {
    let mut chosen = BTreeSet::new();
    for last in length.saturating_sub(count)..length {
        if !chosen.insert(view.random_below(last + 1)) {
            chosen.insert(last);
        }
    }
    chosen.into_iter().collect()
}

/// Answers `key [count [option]]`. `pair` gives an entry's name, and what `option` adds to it.
pub(super) fn random(
    view: &mut View,
    args: &[Bytes],
    kind: Kind,
    option: Option<&str>,
    pair: fn(&Entries, usize) -> (Reply, Reply),
) -> Outcome {
    let count = args.get(2).map(|count| signed_count(count)).transpose()?;
    let has_option = match (args.get(3..).unwrap_or_default(), option) {
        ([], _) => false,
        ([word], Some(option)) if is(word, option) => true,
        _ => return Err(Reply::SYNTAX),
    };
    let size = count.map_or(1, |count| count.unsigned_abs() as usize);
    if has_option && size > i64::MAX as usize / 2 {
        return Err(Reply::fixed_error("ERR value is out of range"));
    }
    let length = view.entries(&args[1], kind)?.len();
    let positions = match count {
        Some(..0) if length > 0 && size > REDIS_PICKS_MAX => {
            let text = format!("ERR count is out of range: at least -{REDIS_PICKS_MAX}");
            return Err(view.note_over_limit(Reply::error(text)));
        }
        Some(..0) if length > 0 => (0..size).map(|_| view.random_below(length)).collect(),
        _ => distinct(view, length, size),
    };
    let mut pairs = positions.into_iter().map(|at| pair(view.decoded(&args[1]), at));
    Ok(match count {
        None => pairs.next().map_or(Reply::Nil, |(name, _)| name),
        Some(_) if has_option => Reply::Pairs(pairs.collect()),
        Some(_) => Reply::Array(pairs.map(|(name, _)| name).collect()),
    })
}
