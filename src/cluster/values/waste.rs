//! *Waste* is the dead data inside a collection that still exists: expired hash fields, trimmed stream entries, and the
//! records of destroyed consumer groups (`docs/design/collections.md`, "Waste").
//!
//! No command can see waste. This file tells a leader when a value may have some, and removes a portion of it.

use crate::commands::{Kind, Stored, View};
use crate::expiring::{self, is_expiring, time_of};
use crate::pages::stream::Trees;
use crate::pages::{PageCache, is_head};
use crate::prefixed::split_prefixed;
use crate::register::Rules;
use crate::reply::Reply;
use crate::single_key::EMPTY_KEY;
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;

/// The parts of its limit that a portion is tried with. Sizes are averages, so a portion may have far more pages than
/// expected, and would be as large at each later try.
const DIVISORS: [usize; 4] = [1, 8, 64, usize::MAX];

/// What a key's own value says of its waste.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Waste {
    /// The value has no waste before this time, in milliseconds since 1970. It is 0 if only the pages can tell.
    From(u64),
    /// A stream has fewer trimmed entries than a write would bother to delete.
    Slight,
}

/// What one removal of waste may write.
#[derive(Clone, Copy, Debug)]
pub struct Portion {
    /// The most bytes of changed pages, unless one element needs more.
    pub bytes_max: usize,
    /// Whether the little that is alive may be copied to new pages. That takes room until the old pages are gone.
    pub may_copy: bool,
}

/// The result of [`shed`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Shed {
    /// The value has no waste now. It will have some at this time, if any, in milliseconds since 1970.
    Nothing { next_ms: Option<u64> },
    /// The key's new value, which goes with the changes in the page cache.
    Portion { stored: Option<Stored>, has_more: bool },
}

impl Waste {
    /// The waste of a key's value; `None` if it will have none until it is written again.
    #[must_use]
    #[inline]
    pub fn of(key: &[u8], kind: Kind, value: &Bytes) -> Option<Self> {
        match kind {
            Kind::Hash if is_expiring(kind, value) => Self::of_fields(value),
            Kind::Stream => Self::of_stream(key, value),
            Kind::Hash | Kind::String | Kind::PagedString | Kind::List | Kind::Set | Kind::SortedSet => None,
        }
    }

    fn of_fields(value: &[u8]) -> Option<Self> {
        if is_head(Kind::Hash, value) {
            return Some(Self::From(0));
        }
        let mut rest = expiring::inner(Kind::Hash, value).get(1..)?;
        let entries = std::iter::from_fn(|| {
            let entry;
            (entry, rest) = split_prefixed(rest)?;
            Some(entry)
        });
        entries.filter_map(|entry| time_of(Kind::Hash.split(entry).1)).min().map(Self::From)
    }

    fn of_stream(key: &[u8], value: &Bytes) -> Option<Self> {
        let blank = PageCache::blank();
        let trees = Trees::open(&blank, key, Some(value)).ok().filter(Trees::has_marked)?;
        Some(if trees.has_waste() { Self::From(0) } else { Self::Slight })
    }
}

/// Removes a portion of a value's waste. Returns `None` if the value is damaged, or if a page is not in memory yet.
///
/// A field is removed only once it has expired by the lower bound of the cluster's time.
#[must_use]
pub fn shed(
    key: &Bytes,
    stored: &Stored,
    portion: Portion,
    rules: &Rules,
    page_cache: &PageCache<'_>,
) -> Option<Shed> {
    for divisor in DIVISORS {
        let bytes = portion.bytes_max / divisor;
        let sizes = (bytes, portion.may_copy.then_some(bytes / 4));
        let shed = match stored.kind == Kind::Stream {
            true => shed_stream(key, stored, sizes, page_cache),
            false => shed_fields(key, stored, sizes, rules, page_cache),
        };
        if shed.is_ok() && (page_cache.written_bytes() <= portion.bytes_max || divisor == usize::MAX) {
            return shed.ok();
        }
        page_cache.start_over();
        if page_cache.is_late() {
            break;
        }
    }
    None
}

fn shed_stream(
    key: &Bytes,
    stored: &Stored,
    (bytes, copied_bytes_max): (usize, Option<usize>),
    page_cache: &PageCache<'_>,
) -> Result<Shed, Reply> {
    let trees = Trees::open(page_cache, key, Some(&stored.bytes))?;
    if !trees.has_marked() {
        return Ok(Shed::Nothing { next_ms: None });
    }
    let (bytes, has_more) = trees.shed(key, bytes, copied_bytes_max)?;
    Ok(Shed::Portion { stored: Some(Stored { bytes, ..*stored }), has_more })
}

fn shed_fields(
    key: &Bytes,
    stored: &Stored,
    (bytes, copied_bytes_max): (usize, Option<usize>),
    rules: &Rules,
    page_cache: &PageCache<'_>,
) -> Result<Shed, Reply> {
    let now =
        if rules.planted.is(Mutant::ShedByLatestTime) { rules.time.latest } else { rules.time.earliest };
    // The empty key is stored under another name, and so has no pages.
    let page_cache = (key != EMPTY_KEY).then_some(page_cache);
    let mut view = View::new(now.0, 0, rules.unlimited().redis_bytes_max).with_page_cache(page_cache);
    view.load(key.clone(), Some(stored.clone()));
    let next_ms = view.next_field_expiry_ms(key, 0)?;
    if next_ms.is_none_or(|next_ms| next_ms > now.0) {
        return Ok(Shed::Nothing { next_ms });
    }
    let has_more = view.shed_fields(key, bytes, copied_bytes_max)?;
    let change = view.take_changes().next();
    Ok(change.map_or(Shed::Nothing { next_ms }, |(_, stored)| Shed::Portion { stored, has_more }))
}
