//! Random choices from a collection, for SPOP, SRANDMEMBER, HRANDFIELD and ZRANDMEMBER.

use super::numbers::signed_count;
use super::view::View;
use super::words::{Outcome, is};
use super::work::SORTED_ENTRY;
use crate::footprint::ITEM;
use crate::kind::Kind;
use crate::limits::REDIS_PICKS_MAX;
use crate::reply::Reply;
use bytes::Bytes;
use std::collections::BTreeSet;

/// Up to `count` distinct positions below `length`, each set of them as likely as any other (Floyd's sampling).
pub(super) fn distinct(view: &mut View<'_>, length: usize, count: usize) -> Result<Vec<usize>, Reply> {
    view.work().reserve(length.min(count).saturating_mul(SORTED_ENTRY))?;
    view.hold(length.min(count), 3 * size_of::<usize>())?;
    let mut chosen = BTreeSet::new();
    for last in length.saturating_sub(count)..length {
        if !chosen.insert(view.random_below(last + 1)) {
            chosen.insert(last);
        }
    }
    Ok(chosen.into_iter().collect())
}

/// Answers `key [count [option]]`. `pair` gives an entry's name, and what `option` adds to it.
pub(super) fn random(
    view: &mut View<'_>,
    args: &[Bytes],
    kind: Kind,
    option: Option<&str>,
    pair: fn(Bytes) -> (Reply, Reply),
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
    let length = view.len(&args[1], kind)?;
    let positions = match count {
        Some(..0) if length > 0 && size > REDIS_PICKS_MAX => {
            let text = format!("ERR count is out of range: at least -{REDIS_PICKS_MAX}");
            return Err(view.note_over_limit(Reply::error(text)));
        }
        Some(..0) if length > 0 => (0..size).map(|_| view.random_below(length)).collect(),
        _ => distinct(view, length, size)?,
    };
    view.hold(positions.len(), if has_option { ITEM } else { 0 })?;
    let mut pairs = view.pick(&args[1], kind, &positions)?.into_iter().map(pair);
    Ok(match count {
        None => pairs.next().map_or(Reply::Nil, |(name, _)| name),
        Some(_) if has_option => Reply::Pairs(pairs.collect()),
        Some(_) => Reply::Array(pairs.map(|(name, _)| name).collect()),
    })
}
