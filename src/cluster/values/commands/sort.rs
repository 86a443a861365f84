//! SORT and SORT_RO. The keys that their BY and GET patterns yield are not among the command's keys, so they are
//! [loaded on demand](View::reach).

use super::numbers::{float, integer};
use super::view::View;
use super::words::{Outcome, is};
use super::work::{READ_ENTRY, SORTED_ENTRY};
use crate::footprint::{ENTRY, ITEM};
use crate::kind::Kind;
use crate::reply::Reply;
use bytes::Bytes;
use gtstore_protocol::limits::KEY_BYTES_MAX;
use std::cmp::Ordering;
use std::ops::Range;

/// Comparing this many bytes is charged as one step of work, which is about a nanosecond.
const COMPARED_BYTES: usize = 16;

/// The argument of BY or GET.
#[derive(Clone, Copy, Debug)]
enum Pattern<'a> {
    /// `#`.
    Element,
    /// A pattern without `*`, which yields nothing.
    Constant,
    /// `before*after`, or with `->field` for a field of that key.
    Key { before: &'a [u8], after: &'a [u8], field: Option<&'a [u8]> },
}

/// The words of a command behind its key.
#[derive(Debug, Default)]
struct Options<'a> {
    is_descending: bool,
    is_alpha: bool,
    /// Some BY pattern has no `*`, which turns sorting off.
    is_unsorted: bool,
    /// The offset and the count of the option LIMIT.
    limit: Option<(i64, i64)>,
    by: Option<Pattern<'a>>,
    gets: Vec<Pattern<'a>>,
    /// The position of STORE's key among the command's words.
    target: Option<usize>,
}

impl<'a> Pattern<'a> {
    fn parse(word: &'a [u8]) -> Self {
        let Some(star) = word.iter().position(|&letter| letter == b'*') else {
            return if word == b"#" { Self::Element } else { Self::Constant };
        };
        let (before, rest) = (&word[..star], &word[star + 1..]);
        match rest.windows(2).position(|pair| pair == b"->").filter(|arrow| arrow + 2 < rest.len()) {
            Some(arrow) => Self::Key { before, after: &rest[..arrow], field: Some(&rest[arrow + 2..]) },
            None => Self::Key { before, after: rest, field: None },
        }
    }

    /// The value that the pattern yields for each element. A key of the wrong kind yields nothing.
    fn look_up(self, view: &mut View<'_>, elements: &[Bytes]) -> Result<Vec<Option<Bytes>>, Reply> {
        view.work().reserve(elements.len().saturating_mul(READ_ENTRY))?;
        let (before, after, field) = match self {
            Self::Element => return Ok(elements.iter().cloned().map(Some).collect()),
            Self::Constant => return Ok(vec![None; elements.len()]),
            Self::Key { before, after, field } => (before, after, field),
        };
        // A view loads keys fastest in sorted order.
        let (mut places, mut found) = (Vec::from_iter(0..elements.len()), vec![None; elements.len()]);
        places.retain(|&at| before.len() + elements[at].len() + after.len() <= KEY_BYTES_MAX);
        places.sort_unstable_by_key(|&at| &elements[at]);
        for at in places {
            let key = Bytes::from([before, &elements[at], after].concat());
            view.work().reserve(key.len() + field.map_or(0, <[u8]>::len))?;
            view.reach(&key)?;
            found[at] = match (view.item(&key).map(|item| item.kind), field) {
                (Some(Kind::String), None) => view.string(&key)?,
                (Some(Kind::Hash), Some(field)) => view.find_one(&key, Kind::Hash, field)?,
                _ => None,
            };
        }
        Ok(found)
    }
}

impl<'a> Options<'a> {
    fn parse(args: &'a [Bytes], may_store: bool) -> Result<Self, Reply> {
        let (mut options, mut at) = (Self::default(), 2);
        loop {
            at += match args.get(at..).unwrap_or_default() {
                [] => return Ok(options),
                [word, ..] if is(word, "asc") || is(word, "desc") => {
                    options.is_descending = is(word, "desc");
                    1
                }
                [word, ..] if is(word, "alpha") => {
                    options.is_alpha = true;
                    1
                }
                [word, offset, count, ..] if is(word, "limit") => {
                    options.limit = Some((integer(offset)?, integer(count)?));
                    3
                }
                [word, _, ..] if is(word, "store") && may_store => {
                    options.target = Some(at + 1);
                    2
                }
                [word, pattern, ..] if is(word, "by") => {
                    options.is_unsorted |= !pattern.contains(&b'*');
                    options.by = Some(Pattern::parse(pattern));
                    2
                }
                [word, pattern, ..] if is(word, "get") => {
                    options.gets.push(Pattern::parse(pattern));
                    2
                }
                _ => return Err(Reply::SYNTAX),
            };
        }
    }

    /// The positions that LIMIT leaves.
    fn window(&self, length: usize) -> Range<usize> {
        let (offset, count) = self.limit.unwrap_or((0, -1));
        let start = usize::try_from(offset).unwrap_or(0).min(length);
        start..start + usize::try_from(count).unwrap_or(length).min(length - start)
    }

    fn direct(&self, order: Ordering) -> Ordering {
        if self.is_descending { order.reverse() } else { order }
    }
}

/// The position of STORE's key among the words of a SORT. If STORE is repeated, the last one counts.
pub(crate) fn target(args: &[Bytes]) -> Option<usize> {
    Options::parse(args, true).ok()?.target
}

/// Whether a SORT with these words reads keys that it does not name.
pub(crate) fn has_patterns(args: &[Bytes]) -> bool {
    Options::parse(args, true).is_ok_and(|options| {
        let by = options.by.filter(|_| !options.is_unsorted);
        by.iter().chain(&options.gets).any(|pattern| matches!(pattern, Pattern::Key { .. }))
    })
}

pub(crate) fn sort(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    run(view, args, Options::parse(args, true)?)
}

pub(crate) fn sort_ro(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    run(view, args, Options::parse(args, false)?)
}

fn run(view: &mut View<'_>, args: &[Bytes], mut options: Options<'_>) -> Outcome {
    let key = &args[1];
    let kind = view.item(key).map_or(Kind::List, |item| item.kind);
    if !matches!(kind, Kind::List | Kind::Set | Kind::SortedSet) {
        return Err(Reply::WRONG_TYPE);
    }
    if kind == Kind::Set && options.is_unsorted {
        // A set has no order of its own. Redis sorts it alphabetically for STORE and in scripts.
        options = Options { is_unsorted: false, is_alpha: true, by: None, ..options };
    }
    let held = view.held();
    let elements = select(view, (key, kind), &options)?;
    view.release_to(held + elements.len() * ENTRY);
    if options.gets.is_empty() {
        options.gets.push(Pattern::Element);
    }
    view.hold(elements.len().saturating_mul(options.gets.len()), ENTRY + ITEM)?;
    let columns = options.gets.iter().map(|pattern| pattern.look_up(view, &elements));
    let columns = columns.collect::<Result<Vec<_>, _>>()?;
    let cells = (0..elements.len()).flat_map(|row| columns.iter().map(move |column| column[row].clone()));
    let Some(target) = options.target else { return Ok(Reply::Array(cells.map(Reply::from).collect())) };
    view.store(&args[target], Kind::List, cells.map(Option::unwrap_or_default).collect())
}

/// The elements that LIMIT leaves, in their order.
fn select(
    view: &mut View<'_>,
    (key, kind): (&[u8], Kind),
    options: &Options<'_>,
) -> Result<Vec<Bytes>, Reply> {
    let length = view.len(key, kind)?;
    let window = options.window(length);
    let mut read = |range| -> Result<Vec<Bytes>, Reply> {
        Ok(view.range(key, kind, range)?.iter().map(|entry| entry.slice_ref(kind.split(entry).0)).collect())
    };
    match (options.is_unsorted, options.is_descending) {
        (true, false) => read(window),
        (true, true) => Ok(read(length - window.end..length - window.start)?.into_iter().rev().collect()),
        (false, _) => {
            let elements = read(0..length)?;
            Ok(order(view, &elements, options)?[window].iter().map(|&at| elements[at].clone()).collect())
        }
    }
}

/// The positions of the elements, sorted. ALPHA compares bytes, as Redis does in the C locale.
fn order(view: &mut View<'_>, elements: &[Bytes], options: &Options<'_>) -> Result<Vec<usize>, Reply> {
    const NO_NUMBER: Reply = Reply::fixed_error("ERR One or more scores can't be converted into double");
    // What was held for the items of a reply serves for the weights and the places. The scores need more.
    view.hold(elements.len(), size_of::<f64>())?;
    let weights = options.by.unwrap_or(Pattern::Element).look_up(view, elements)?;
    let bytes: usize = weights.iter().flatten().chain(elements).map(Bytes::len).sum();
    let rounds = elements.len().max(1).ilog2() as usize;
    view.work().reserve(elements.len() * SORTED_ENTRY + bytes + bytes / COMPARED_BYTES * rounds)?;
    let mut places = Vec::from_iter(0..elements.len());
    if options.is_alpha {
        places.sort_by(|&a, &b| options.direct(weights[a].cmp(&weights[b])));
        return Ok(places);
    }
    // Adding 0 turns -0 into 0.
    let score = |weight: &Option<Bytes>| weight.as_deref().map_or(Some(0.0), float).map(|it| it + 0.0);
    let scores: Vec<f64> = weights.iter().map(score).collect::<Option<_>>().ok_or(NO_NUMBER)?;
    places.sort_unstable_by(|&a, &b| {
        options.direct(scores[a].total_cmp(&scores[b]).then_with(|| elements[a].cmp(&elements[b])))
    });
    Ok(places)
}
