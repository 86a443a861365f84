//! Checks that the calls on lists are strictly serializable. It shares no logic with the node.
//!
//! Elements are unique and never removed, so the longest read of a list shows the order of its appends (Kingsbury and
//! Alvaro, "Elle", 2020). An append that is not in it comes after all reads. A lost append is therefore a cycle with a
//! later read, and so is a transaction that is in only some of its lists.

use super::history::{Asked, Entry, Fate, Step, Told, Work, show};
use super::order::{Edge, Order};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

const ELEMENT_BYTES: usize = 8;

/// The list element that the call with this number appends.
pub(super) fn element(number: usize) -> Bytes {
    format!("{number:07},").into()
}

/// What the answers show of one list.
#[derive(Default)]
struct List {
    /// Each call that has read the list, and the elements that it found, without any that it appended itself.
    reads: Vec<(usize, Vec<usize>)>,
    /// The calls that asked to append, each with the list's length that its reply named, if any.
    appends: BTreeMap<usize, Option<usize>>,
    /// The observed lengths of the list, each with its version and the call that observed it.
    versions: BTreeSet<(usize, u64, usize)>,
}

/// Checks the calls on all lists for strict serializability. `fates` says for each call whether and when it took
/// effect.
pub(super) fn check(history: &[Entry], fates: &[Fate]) -> Result<(), String> {
    let lists = observe(history, fates)?;
    let seen: BTreeSet<usize> = lists.values().flat_map(List::longest).copied().collect();
    let is_applied = |call: usize| matches!(fates[call], Fate::Applied { .. }) || seen.contains(&call);
    let span = |(call, entry): (usize, &Entry)| match fates[call] {
        Fate::Applied { from_us, until_us } => (from_us, until_us),
        Fate::Maybe { from_us } if is_applied(call) => (from_us, u64::MAX),
        // The reads of a prepared transaction count even if it is never committed.
        Fate::Maybe { .. } | Fate::Never => (entry.start_us, entry.end_us),
    };
    let mut order = Order::by_time(&history.iter().enumerate().map(span).collect::<Vec<_>>());
    for (&at, list) in &lists {
        list.check(history, fates, is_applied).map_err(|text| format!("list {at}: {text}"))?;
        list.add_edges(at, is_applied, &mut order);
    }
    let Some(cycle) = order.cycle() else { return Ok(()) };
    let steps: Vec<String> =
        cycle.iter().map(|(call, edge)| format!("{} {edge:?}", show(history, *call))).collect();
    Err(format!("transactions are not serializable; each precedes the next: {}", steps.join(" -> ")))
}

fn observe(history: &[Entry], fates: &[Fate]) -> Result<BTreeMap<usize, List>, String> {
    let mut lists: BTreeMap<usize, List> = BTreeMap::new();
    for (call, entry) in history.iter().enumerate() {
        let Asked::Work(Work::Lists(steps, _), _) = &entry.asked else { continue };
        let ops = if let Told::Ran { ops, .. } = &entry.told { ops.as_slice() } else { &[] };
        let wrong = |op| format!("{} was told {op:?}", show(history, call));
        for (at, step) in steps.iter().enumerate() {
            let list = lists.entry(step.list()).or_default();
            let length = match (step, ops.get(at)) {
                (Step::Get(_), None) => None,
                (Step::Append(_), op) => {
                    let length = op.map(|op| usize::try_from(op.number).unwrap_or(0) / ELEMENT_BYTES);
                    list.appends.insert(call, length);
                    length
                }
                (Step::Get(_), Some(op)) => {
                    let mut found =
                        parse(op.value.as_deref().unwrap_or_default()).ok_or_else(|| wrong(op))?;
                    let length = found.len();
                    if list.appends.contains_key(&call) && found.pop() != Some(call) || found.contains(&call)
                    {
                        return Err(wrong(op));
                    }
                    list.reads.push((call, found));
                    Some(length)
                }
            };
            let is_real = !list.appends.contains_key(&call) || matches!(fates[call], Fate::Applied { .. });
            if let (Some(length), true) = (length, is_real) {
                list.versions.insert((length, ops[at].version, call));
            }
        }
    }
    Ok(lists)
}

fn parse(value: &[u8]) -> Option<Vec<usize>> {
    let number = |bytes| str::from_utf8(bytes).ok()?.strip_suffix(',')?.parse().ok();
    value.chunks(ELEMENT_BYTES).map(number).collect()
}

impl List {
    fn longest(&self) -> &[usize] {
        self.reads.iter().map(|read| read.1.as_slice()).max_by_key(|found| found.len()).unwrap_or_default()
    }

    fn check(
        &self,
        history: &[Entry],
        fates: &[Fate],
        is_applied: impl Fn(usize) -> bool,
    ) -> Result<(), String> {
        let (longest, show) = (self.longest(), |call| show(history, call));
        if let Some((call, found)) = self.reads.iter().find(|read| !longest.starts_with(&read.1)) {
            return Err(format!("{} read {found:?}, which is no prefix of {longest:?}", show(*call)));
        }
        let mut lengths = BTreeMap::new();
        for (length, &call) in (1..).zip(longest) {
            if !self.appends.contains_key(&call) {
                return Err(format!("no call appended {call}"));
            } else if fates[call] == Fate::Never {
                return Err(format!("{} must have no effect, and its element was read", show(call)));
            } else if lengths.insert(call, length).is_some() {
                return Err(format!("{} was applied twice", show(call)));
            }
        }
        for (&call, &told) in self.appends.iter().filter(|append| is_applied(*append.0)) {
            let Some(told) = told else { continue };
            if lengths.get(&call).map_or(told <= longest.len(), |&length| length != told) {
                return Err(format!("{} was told that it is element {told} of {longest:?}", show(call)));
            }
        }
        let mut pairs = self.versions.iter().zip(self.versions.iter().skip(1));
        match pairs.find(|(one, next)| one.0.cmp(&next.0) != one.1.cmp(&next.1)) {
            Some((one, next)) => Err(format!(
                "{} found version {} at length {}, and {} version {} at length {}",
                show(one.2),
                one.1,
                one.0,
                show(next.2),
                next.1,
                next.0
            )),
            None => Ok(()),
        }
    }

    fn add_edges(&self, at: usize, is_applied: impl Fn(usize) -> bool, order: &mut Order) {
        let longest = self.longest();
        let is_unread = |call: &usize| is_applied(*call) && !longest.contains(call);
        let unread: Vec<usize> = self.appends.keys().copied().filter(is_unread).collect();
        // The calls that may have appended the next element, given the length of the list before it.
        let behind = |length: usize| longest.get(length..=length).unwrap_or(&unread);
        for (length, &call) in (1..).zip(longest) {
            behind(length).iter().for_each(|&next| order.add(call, next, Edge::WriteWrite(at)));
        }
        for (call, found) in &self.reads {
            found.last().into_iter().for_each(|&last| order.add(last, *call, Edge::WriteRead(at)));
            behind(found.len()).iter().for_each(|&next| order.add(*call, next, Edge::ReadWrite(at)));
        }
    }
}
