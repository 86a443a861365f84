//! Decides whether the history of one key is linearizable.
//!
//! This is the search of Wing and Gong with a memory of visited states. It orders the answered calls one by one.
//! Between them the value may expire, and calls of unknown outcome may take effect. These rules keep the search small.
//! They only leave orders out, so none of them can hide a violation:
//!
//! - Calls are ordered by the versions in their replies, and a version has the value that was read with it.
//! - A call that changes nothing is ordered as soon as it fits.
//! - A state is skipped if it was reached before with a subset of the unknown calls.
//! - Unknown calls that no client could tell apart take effect in the order of their start.
//! - An append whose text was read takes effect only where it was read. Each text must be unique for that.

#[cfg(test)]
mod tests;

use super::model::{Event, Life, Op, State};
use bytes::Bytes;
use gtstore_protocol::wire::client::{Action, Command, Condition};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

/// The search gives up after this many steps without ordering a further call.
const STEPS_MAX: usize = 50_000;
/// The filler byte that replaces a written text that no client has read.
const UNREAD: u8 = b'?';

/// Finds an order of the calls that explains their outcomes. The error names the call at which the search got stuck.
pub(super) fn check(ops: &[Op]) -> Result<(), String> {
    // Depth-first search is fastest, but after a wrong choice it can get lost among the calls of unknown outcome. If it
    // gives up, a second search prefers orders with few such calls.
    let mut found = Search::new(ops, 0).run();
    if found.as_ref().is_err_and(|stuck| !stuck.is_proof) {
        found = Search::new(ops, 1).run();
    }
    found.map_err(|Stuck { is_proof, at }| match is_proof {
        true => format!("is not linearizable: {at}"),
        false => format!("has no order that the search finds: {at}"),
    })
}

struct Stuck {
    /// True if the search has tried every order, rather than given up.
    is_proof: bool,
    at: String,
}

/// A partial linearization: the calls that have been ordered so far, and the key's state after them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Prefix {
    answered: Ordered,
    state: State,
    unknown: Vec<usize>,
}

/// A set of answered calls: those below `first`, and those in `later`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Ordered {
    first: usize,
    later: BTreeSet<usize>,
}

struct Search {
    /// The answered calls, sorted by their start.
    answered: Vec<Op>,
    /// For each answered call, the value that was read with its version.
    values: Vec<Option<Bytes>>,
    /// The calls of unknown outcome, in groups of equal calls. Each group is sorted by start.
    unknown: Vec<Vec<(usize, Op)>>,
    /// The values that clients have read or expected.
    seen: BTreeSet<Bytes>,
    visited: BTreeMap<(Ordered, State), Vec<Vec<usize>>>,
    /// The prefixes to extend. Long prefixes come first, and then those with few unknown calls.
    queue: BinaryHeap<(isize, Reverse<usize>, Prefix)>,
    /// The cost of each call of unknown outcome in a partial order's priority, where each answered call gains 1.
    penalty: usize,
}

impl Search {
    fn new(ops: &[Op], penalty: usize) -> Self {
        let seen = ops.iter().filter_map(|op| seen_in(&op.event)).cloned().collect();
        let mut ops = ops.to_vec();
        ops.sort_by_key(|op| op.start_us);
        let (mut answered, mut unknown) = (Vec::new(), Vec::<Vec<(usize, Op)>>::new());
        for (id, mut op) in ops.into_iter().enumerate() {
            if let Event::Done(command, _) | Event::Unknown(command) = &mut op.event {
                blank_unread(command, &seen);
            }
            if !matches!(op.event, Event::Unknown(_)) {
                answered.push(op);
                continue;
            }
            match unknown.iter_mut().find(|group| group.last().is_some_and(|last| stands_for(&last.1, &op))) {
                Some(group) => group.push((id, op)),
                None => unknown.push(vec![(id, op)]),
            }
        }
        // A version number may be used again after faults beyond the guarantees, so each period is handled separately.
        let values = answered.split_inclusive(|op| op.event == Event::Lapse).flat_map(values_read).collect();
        Self {
            answered,
            values,
            unknown,
            seen,
            visited: BTreeMap::new(),
            queue: [Default::default()].into(),
            penalty,
        }
    }

    fn run(mut self) -> Result<(), Stuck> {
        let (mut longest, mut steps) = (Prefix::default(), 0);
        while let Some((.., prefix)) = self.queue.pop().filter(|_| steps < STEPS_MAX) {
            if prefix.length() == self.answered.len() {
                return Ok(());
            }
            self.extend(&prefix);
            steps += 1;
            if prefix.length() > longest.length() {
                (longest, steps) = (prefix, 0);
            }
        }
        let next = self.candidates(&longest.answered).0.into_iter().map(|at| &self.answered[at]);
        let stuck = next.min_by_key(|op| op.end_us).map(|op| format!("{op:?}")).unwrap_or_default();
        Err(Stuck { is_proof: steps < STEPS_MAX, at: format!("{stuck} cannot follow {:?}", longest.state) })
    }

    /// The answered calls that may come next, and the time at which the first of them ended.
    fn candidates(&self, ordered: &Ordered) -> (Vec<usize>, u64) {
        let (mut candidates, mut by_us) = (Vec::new(), u64::MAX);
        for at in (ordered.first..self.answered.len()).filter(|at| !ordered.later.contains(at)) {
            if self.answered[at].start_us > by_us {
                break;
            }
            by_us = by_us.min(self.answered[at].end_us);
            candidates.push(at);
        }
        (candidates, by_us)
    }

    fn extend(&mut self, prefix: &Prefix) {
        let (candidates, by_us) = self.candidates(&prefix.answered);
        let lowest = candidates.iter().filter_map(|&at| self.answered[at].event.rank()).min();
        let mut longer = Vec::new();
        for at in candidates {
            let op = &self.answered[at];
            let Some(state) = prefix.state.after(op).filter(|_| op.event.rank() <= lowest) else {
                continue;
            };
            let is_other = self.values[at].iter().zip(&state.value).any(|(read, value)| read != value);
            if is_other || !self.is_as_read(op, &state) {
                continue;
            }
            if op.event.is_read_only() && state == prefix.state {
                return self.visit(prefix.with_answered(at, state));
            }
            longer.push(prefix.with_answered(at, state));
        }
        longer.extend(prefix.state.expired(by_us).map(|state| Prefix { state, ..prefix.clone() }));
        let unused =
            self.unknown.iter().filter_map(|group| group.iter().find(|(id, _)| !prefix.unknown.contains(id)));
        for (id, op) in unused.filter(|(_, op)| op.start_us <= by_us) {
            let state = prefix.state.after(op).filter(|state| self.is_as_read(op, state));
            longer.extend(state.map(|state| prefix.with_unknown(*id, state)));
        }
        longer.into_iter().for_each(|prefix| self.visit(prefix));
    }

    /// Whether an append can take effect at this point. If some client has read its text, the value after the append
    /// must be a prefix of a value that was read.
    fn is_as_read(&self, op: &Op, after: &State) -> bool {
        let (Event::Done(command, _) | Event::Unknown(command)) = &op.event else { return true };
        let (Action::Append(text), Some(value)) = (&command.action, &after.value) else { return true };
        text.contains(&UNREAD)
            || self.seen.range(value.clone()..).next().is_some_and(|seen| seen.starts_with(value))
    }

    fn visit(&mut self, prefix: Prefix) {
        let before = self.visited.entry((prefix.answered.clone(), prefix.state.clone())).or_default();
        if !before.iter().any(|used| used.iter().all(|id| prefix.unknown.contains(id))) {
            before.push(prefix.unknown.clone());
            let unknown = prefix.unknown.len();
            self.queue.push((
                prefix.length() as isize - (self.penalty * unknown) as isize,
                Reverse(unknown),
                prefix,
            ));
        }
    }
}

impl Prefix {
    fn length(&self) -> usize {
        self.answered.first + self.answered.later.len()
    }

    fn with_answered(&self, at: usize, state: State) -> Self {
        let mut next = Self { state, ..self.clone() };
        next.answered.later.insert(at);
        while next.answered.later.remove(&next.answered.first) {
            next.answered.first += 1;
        }
        next
    }

    fn with_unknown(&self, id: usize, state: State) -> Self {
        let mut next = Self { state, ..self.clone() };
        next.unknown.push(id);
        next
    }
}

fn values_read(ops: &[Op]) -> impl Iterator<Item = Option<Bytes>> {
    let reads = ops.iter().filter(|op| matches!(op.event, Event::Read(..)));
    let values: BTreeMap<u64, &Bytes> =
        reads.filter_map(|op| op.event.version().zip(seen_in(&op.event))).collect();
    ops.iter().map(move |op| values.get(&op.event.version()?).copied().cloned())
}

fn seen_in(event: &Event) -> Option<&Bytes> {
    match event {
        Event::Read(value, _) => value.as_ref(),
        Event::Done(command, _) | Event::Unknown(command) => {
            if let Condition::Value(value) = &command.condition { Some(value) } else { None }
        }
        Event::Changed(_) | Event::Lapse => None,
    }
}

/// Replaces a written text that no client has read with filler of the same length. Only its length can affect a reply,
/// so calls that differ only in such texts become equal, which shrinks the search. Numbers are kept, because the result
/// of a later increment reveals them.
fn blank_unread(command: &mut Command, seen: &BTreeSet<Bytes>) {
    if let Action::Put(text) | Action::Append(text) = &mut command.action
        && !text.iter().all(u8::is_ascii_digit)
        && !seen.iter().any(|value| value.windows(text.len()).any(|part| part == &text[..]))
    {
        *text = vec![UNREAD; text.len()].into();
    }
}

/// Whether an earlier call of unknown outcome can explain every result that a later one can.
fn stands_for(earlier: &Op, later: &Op) -> bool {
    earlier.event == later.event
        && match (earlier.life, later.life) {
            (Life::Ends { from_us, until_us }, Life::Ends { from_us: from, until_us: until }) => {
                from_us <= from && until <= until_us
            }
            (one, other) => one == other,
        }
}
