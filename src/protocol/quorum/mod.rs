//! Counting answers over replica slots.
//!
//! A quorum counts *slots*, not nodes. A moving slot has an old and a new node, and has answered only when both
//! have (`docs/design/membership.md`, "Tables and moves"). In a *sloppy* quorum a fallback may answer for an absent
//! owner; a *strict* one counts only owners. The tally knows nothing of messages. It gives its verdict once, so
//! late or duplicate replies change nothing.

mod majority;

pub use majority::{Majority, Owners};

use crate::mutant::{Mutant, Planted};
use crate::ring::{Copies, Slot};
use crate::types::NodeId;
use smallvec::SmallVec;

/// How many of a key's N copies (replica slots) must answer. While a keyspace's number of copies changes, the quorum
/// must be met under both the old and the new number, because two of the first three copies and three of five need not
/// overlap.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Quorum {
    /// The keyspace's current and future number of copies.
    pub copies: Copies,
    /// The number of answers needed under the current number of copies, and under the future one.
    needed: [u8; 2],
}

/// A set of a sector's slots, with one bit for each.
pub type Slots = u8;

/// The set of the slots for which `is_meant` holds.
#[inline]
pub fn select<T>(slots: &[T], is_meant: impl Fn(&T) -> bool) -> Slots {
    slots.iter().enumerate().map(|(at, slot)| Slots::from(is_meant(slot)) << at).sum()
}

impl Quorum {
    /// Creates a quorum that needs `now` answers under the current number of copies, and `next` under the future one.
    #[inline]
    #[must_use]
    pub fn new(copies: Copies, [now, next]: [u8; 2], planted: Planted) -> Self {
        let unless = |mutant, needed| if planted.is(mutant) && copies.is_changing() { 0 } else { needed };
        Self { copies, needed: [unless(Mutant::NewQuorumAlone, now), unless(Mutant::OldQuorumAlone, next)] }
    }

    /// More than half of the slots.
    #[inline]
    #[must_use]
    pub fn majority(copies: Copies, planted: Planted) -> Self {
        Self::new(copies, [copies.now / 2 + 1, copies.next / 2 + 1], planted)
    }

    /// The smallest number of replicas that can meet this quorum.
    #[inline]
    #[must_use]
    pub fn needed(self) -> u8 {
        self.needed[0].max(self.needed[1])
    }

    /// How many more replicas must answer to meet the quorum, if those in `slots` have answered.
    #[inline]
    #[must_use]
    pub fn lack(self, slots: Slots) -> u8 {
        let lack = |n, needed: u8| needed.saturating_sub(count_first(slots, n));
        lack(self.copies.now, self.needed[0]).max(lack(self.copies.next, self.needed[1]))
    }

    /// How many of the replicas in `slots` count toward the quorum. The result is less than [`needed`](Self::needed)
    /// exactly if they do not meet it.
    #[inline]
    #[must_use]
    pub fn count(self, slots: Slots) -> u8 {
        if self.copies.is_changing()
            && let lack @ 1.. = self.lack(slots)
        {
            return self.needed() - lack;
        }
        slots.count_ones() as u8
    }
}

/// How many of the first `n` slots are in a set.
#[inline]
pub(crate) fn count_first(slots: Slots, n: u8) -> u8 {
    (u32::from(slots) & ((1 << n) - 1)).count_ones() as u8
}

/// The outcome of a tally.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// Enough slots have answered.
    Reached,
    /// Too few slots can still answer to reach the quorum.
    Unreachable,
}

/// The state of one node of a slot, ordered from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Answer {
    Given,
    /// A fallback answered for this node.
    StoodIn,
    Awaited,
    Refused,
}

/// One owner's answer to the request. A copy that is moving has two entries, for its old and its new node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Entry {
    /// The index of the replica slot, which says which of the N copies the node stores.
    slot: u8,
    node: NodeId,
    answer: Answer,
}

/// Counts one request's answers against the slots of its sector.
#[derive(Clone, Debug)]
pub struct Tally {
    /// Sorted by slot. A node in several slots has the same answer in all.
    entries: SmallVec<Entry, 4>,
    /// Totals derived from `entries`.
    counts: Counts,
    quorum: Quorum,
    /// True if only owners count toward the quorum, and fallbacks do not.
    strict: bool,
    duplicates: usize,
    decided: bool,
    planted: Planted,
}

/// The number of slots in each state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Counts {
    all: u8,
    /// The number of replica slots that an owner or a fallback has answered for.
    accepted: u8,
    /// The number of replica slots that their own owners have answered for.
    by_owners: u8,
    by_fallbacks: u8,
    /// The number of replica slots that have answered, or whose answer may still come.
    possible: u8,
}

impl Tally {
    /// A strict tally that requires a quorum of these slots.
    #[must_use]
    pub fn new(slots: &[Slot], quorum: Quorum, planted: Planted) -> Self {
        let entries = entries(slots, |_| Answer::Awaited);
        let counts = Counts::default();
        let mut tally =
            Self { entries, counts, quorum, strict: true, duplicates: 0, decided: false, planted };
        tally.count();
        tally
    }

    /// A tally that also counts fallbacks, unless `strict`.
    #[must_use]
    pub fn sloppy(slots: &[Slot], quorum: Quorum, strict: bool, planted: Planted) -> Self {
        let strict = strict && !planted.is(Mutant::CountFallbackInStrict);
        Self { strict, ..Self::new(slots, quorum, planted) }
    }

    /// Whether only owners count.
    #[must_use]
    pub fn is_strict(&self) -> bool {
        self.strict
    }

    /// Records a node's acknowledgement. Returns the verdict if this decides it.
    pub fn accept(&mut self, node: NodeId) -> Option<Verdict> {
        if self.planted.is(Mutant::CountDuplicateAck) && self.answer(node) == Some(Answer::Given) {
            self.duplicates += 1;
        }
        self.record(node, Answer::Given)
    }

    /// Records that a node refused or is unreachable. A later acknowledgement still counts.
    pub fn refuse(&mut self, node: NodeId) -> Option<Verdict> {
        match self.answer(node) {
            Some(Answer::Given | Answer::StoodIn) => None,
            Some(Answer::Awaited | Answer::Refused) | None => self.record(node, Answer::Refused),
        }
    }

    /// Records that a fallback was asked instead of `absent`, so that slot may still answer.
    pub fn expect_stand_in(&mut self, absent: NodeId) {
        if !self.strict && self.answer(absent) == Some(Answer::Refused) {
            self.record_only(absent, Answer::Awaited);
        }
    }

    /// Records a fallback's acknowledgement for `absent`. Returns the verdict if this decides it.
    pub fn stand_in(&mut self, absent: NodeId) -> Option<Verdict> {
        match self.answer(absent) {
            Some(Answer::Awaited | Answer::Refused) if !self.strict => self.record(absent, Answer::StoodIn),
            Some(_) | None => None,
        }
    }

    /// Recounts after the sector's owners changed, keeping the answers of nodes that remain. That is safe because a
    /// node's transfers include every object it stored durably.
    pub fn retarget(&mut self, slots: &[Slot], quorum: Quorum) -> Option<Verdict> {
        self.quorum = quorum;
        // A fallback may have become an owner, and one disk must not count twice.
        let kept = |node| self.answer(node).filter(|&answer| answer != Answer::StoodIn);
        self.entries = entries(slots, |node| kept(node).unwrap_or(Answer::Awaited));
        self.count();
        self.verdict()
    }

    fn record(&mut self, node: NodeId, answer: Answer) -> Option<Verdict> {
        self.record_only(node, answer);
        self.verdict()
    }

    fn record_only(&mut self, node: NodeId, answer: Answer) {
        for entry in self.entries.iter_mut().filter(|entry| entry.node == node) {
            entry.answer = answer;
        }
        self.count();
    }

    /// Recounts the slots. A moving slot has the worse state of its two nodes.
    fn count(&mut self) {
        let alone = self.planted.is(Mutant::NewOwnerCountsAlone);
        let (mut all, mut by_owners, mut accepted, mut possible) = (0, 0, 0, 0);
        for nodes in self.entries.chunk_by(|one, next| one.slot == next.slot) {
            let answers = nodes.iter().map(|entry| entry.answer);
            let answer = if alone { answers.min() } else { answers.max() };
            by_owners += u8::from(answer <= Some(Answer::Given));
            accepted |= Slots::from(answer <= Some(Answer::StoodIn)) << all;
            possible |= Slots::from(answer <= Some(Answer::Awaited)) << all;
            all += 1;
        }
        let by_fallbacks = count_first(accepted, all) - by_owners;
        let (accepted, possible) = (self.quorum.count(accepted), self.quorum.count(possible));
        self.counts = Counts { all, accepted, by_owners, by_fallbacks, possible };
    }

    /// Reports that the quorum is reached or unreachable, but only the first time. A request may continue after
    /// `Unreachable`, and then gets no second verdict.
    fn verdict(&mut self) -> Option<Verdict> {
        if self.decided {
            return None;
        }
        let verdict = if self.accepted() >= self.needed() {
            Verdict::Reached
        } else if self.possible() < self.needed() {
            Verdict::Unreachable
        } else {
            return None;
        };
        self.decided = true;
        Some(verdict)
    }

    /// Slots answered by owners or fallbacks.
    #[must_use]
    pub fn accepted(&self) -> usize {
        usize::from(self.counts.accepted) + self.duplicates
    }

    /// Slots answered by their owners.
    #[must_use]
    pub fn by_owners(&self) -> usize {
        usize::from(self.counts.by_owners)
    }

    /// Slots answered with the help of a fallback.
    #[must_use]
    pub fn by_fallbacks(&self) -> usize {
        usize::from(self.counts.by_fallbacks) + self.duplicates
    }

    /// Slots that have answered or still may.
    #[must_use]
    pub fn possible(&self) -> usize {
        usize::from(self.counts.possible)
    }

    /// The number of slots required.
    #[must_use]
    pub fn needed(&self) -> usize {
        self.quorum.needed().into()
    }

    /// The total number of slots.
    #[must_use]
    pub fn slots(&self) -> usize {
        usize::from(self.counts.all)
    }

    /// Whether every node of every slot has answered, one way or the other.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.entries.iter().all(|entry| entry.answer != Answer::Awaited)
    }

    /// Owners that have not acknowledged, even if a fallback has.
    pub fn missing(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.entries.iter().filter(|entry| entry.answer != Answer::Given).map(|entry| entry.node)
    }

    /// Whether a reply from this owner or its fallback is still awaited.
    #[must_use]
    pub fn is_awaited(&self, node: NodeId) -> bool {
        self.answer(node) == Some(Answer::Awaited)
    }

    /// Whether this owner has not acknowledged, even if a fallback has.
    #[must_use]
    pub fn is_missing(&self, node: NodeId) -> bool {
        self.answer(node).is_some_and(|answer| answer != Answer::Given)
    }

    /// Whether this node refused or was unreachable.
    #[must_use]
    pub fn is_refused(&self, node: NodeId) -> bool {
        self.answer(node) == Some(Answer::Refused)
    }

    fn answer(&self, node: NodeId) -> Option<Answer> {
        self.entries.iter().find(|entry| entry.node == node).map(|entry| entry.answer)
    }
}

fn entries(slots: &[Slot], answer: impl Fn(NodeId) -> Answer) -> SmallVec<Entry, 4> {
    let mut entries = SmallVec::new();
    for (slot, nodes) in (0_u8..).zip(slots) {
        nodes.nodes().for_each(|node| entries.push(Entry { slot, node, answer: answer(node) }));
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Epoch;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn settled(nodes: &[u32]) -> Vec<Slot> {
        nodes.iter().map(|&node| Slot::Settled(NodeId(node))).collect()
    }

    fn of_all(needed: usize) -> Quorum {
        Quorum::new(Copies::steady(5), [needed as u8; 2], Planted::NONE)
    }

    #[test]
    fn a_majority_of_a_changing_number_meets_those_before_and_after() {
        let all = |copies: Copies| {
            let quorum = Quorum::majority(copies, Planted::NONE);
            (0..1 << copies.stored()).filter(move |&slots| quorum.count(slots) >= quorum.needed())
        };
        for (now, next) in (1..=7).flat_map(|now| (1..=7).map(move |next| (now, next))) {
            let steady = || all(Copies::steady(now)).chain(all(Copies::steady(next)));
            assert!(all(Copies { now, next }).all(|joint: Slots| steady().all(|other| joint & other != 0)));
        }
        assert!(all(Copies { now: 1, next: 3 }).eq([0b011, 0b101, 0b111]), "one new owner may be down");
    }

    #[test]
    fn a_verdict_is_given_exactly_once() {
        let mut tally = Tally::new(&settled(&[1, 2, 3]), of_all(2), Planted::NONE);
        assert_eq!(tally.accept(NodeId(1)), None);
        assert_eq!(tally.accept(NodeId(2)), Some(Verdict::Reached));
        assert_eq!(tally.accept(NodeId(3)), None);
        assert_eq!(tally.refuse(NodeId(3)), None);
    }

    #[test]
    fn one_node_answering_twice_is_one_answer() {
        let mut tally = Tally::new(&settled(&[1, 2, 3]), of_all(2), Planted::NONE);
        assert_eq!(tally.accept(NodeId(1)), None);
        assert_eq!(tally.accept(NodeId(1)), None);
        assert_eq!(tally.accepted(), 1);
    }

    #[test]
    fn a_quorum_that_can_no_longer_be_met_is_said_early() {
        let mut tally = Tally::new(&settled(&[1, 2, 3]), of_all(2), Planted::NONE);
        assert_eq!(tally.refuse(NodeId(1)), None);
        assert_eq!(tally.refuse(NodeId(2)), Some(Verdict::Unreachable));
    }

    #[test]
    fn a_stand_in_counts_for_the_owner_that_is_away_unless_the_quorum_is_strict() {
        let slots = settled(&[1, 2, 3]);
        for (strict, wanted) in [(false, Some(Verdict::Reached)), (true, None)] {
            let mut tally = Tally::sloppy(&slots, of_all(2), strict, Planted::NONE);
            tally.accept(NodeId(1));
            tally.refuse(NodeId(3));
            tally.expect_stand_in(NodeId(3));
            assert_eq!(tally.stand_in(NodeId(3)), wanted);
            assert_eq!(tally.by_owners(), 1);
            assert!(tally.is_missing(NodeId(3)), "it has not got it itself");
        }
    }

    #[test]
    fn an_owners_own_answer_takes_the_place_of_its_stand_ins_and_never_the_other_way_round() {
        let mut tally = Tally::sloppy(&settled(&[1, 2, 3]), of_all(3), false, Planted::NONE);
        tally.stand_in(NodeId(3));
        tally.accept(NodeId(3));
        assert_eq!((tally.accepted(), tally.by_owners()), (1, 1));
        tally.stand_in(NodeId(3));
        tally.refuse(NodeId(3));
        assert_eq!((tally.accepted(), tally.by_owners()), (1, 1));
    }

    #[test]
    fn a_stand_ins_word_does_not_outlive_the_owners_it_was_given_under() {
        let mut tally = Tally::sloppy(&settled(&[1, 2, 3]), of_all(2), false, Planted::NONE);
        tally.stand_in(NodeId(3));
        // Node 4 was the fallback for 3 and now owns a slot. It must count only once.
        assert_eq!(tally.retarget(&settled(&[1, 4, 3]), of_all(2)), None);
        assert_eq!(tally.accept(NodeId(4)), None);
        assert_eq!(tally.accepted(), 1);
    }

    #[test]
    fn a_moving_slot_counts_when_both_its_nodes_have_answered() {
        let moving = Slot::Moving { old: NodeId(3), new: NodeId(4), since: Epoch(0) };
        let slots = [Slot::Settled(NodeId(1)), Slot::Settled(NodeId(2)), moving];
        let mut tally = Tally::new(&slots, of_all(2), Planted::NONE);
        assert_eq!(tally.accept(NodeId(4)), None);
        assert_eq!(tally.accept(NodeId(1)), None);
        assert_eq!(tally.accept(NodeId(3)), Some(Verdict::Reached));
    }

    #[test]
    fn answers_outlive_a_change_of_owners() {
        let mut tally = Tally::new(&settled(&[1, 2, 3]), of_all(2), Planted::NONE);
        assert_eq!(tally.accept(NodeId(1)), None);
        let moving = Slot::Moving { old: NodeId(1), new: NodeId(4), since: Epoch(0) };
        let slots = [moving, Slot::Settled(NodeId(2)), Slot::Settled(NodeId(3))];
        assert_eq!(tally.retarget(&slots, of_all(2)), None);
        assert_eq!(tally.accept(NodeId(2)), None);
        assert_eq!(tally.accept(NodeId(4)), Some(Verdict::Reached));
    }

    /// A model that recomputes the result from all answers each time.
    struct Model {
        slots: Vec<Slot>,
        given: BTreeSet<NodeId>,
        refused: BTreeSet<NodeId>,
    }

    impl Model {
        fn over(slots: &[Slot]) -> Self {
            Self { slots: slots.to_vec(), given: BTreeSet::new(), refused: BTreeSet::new() }
        }

        fn count(&self, mut fits: impl FnMut(NodeId) -> bool) -> usize {
            self.slots.iter().filter(|slot| slot.nodes().all(&mut fits)).count()
        }

        fn accepted(&self) -> usize {
            self.count(|node| self.given.contains(&node))
        }

        fn possible(&self) -> usize {
            self.count(|node| self.given.contains(&node) || !self.refused.contains(&node))
        }

        fn verdict(&self, needed: usize) -> Option<Verdict> {
            if self.accepted() >= needed {
                Some(Verdict::Reached)
            } else if self.possible() < needed {
                Some(Verdict::Unreachable)
            } else {
                None
            }
        }

        /// Changes the model's owners. The answers of former owners are forgotten, so a node that becomes an owner
        /// again counts as not yet asked.
        fn retarget(&mut self, slots: &[Slot]) {
            self.slots = slots.to_vec();
            let nodes: BTreeSet<_> = slots.iter().flat_map(Slot::nodes).collect();
            self.given.retain(|node| nodes.contains(node));
            self.refused.retain(|node| nodes.contains(node));
        }
    }

    #[derive(Clone, Debug)]
    enum Event {
        Accept(NodeId),
        Refuse(NodeId),
        Retarget(Vec<Slot>),
    }

    /// Generates one to five replica slots on distinct nodes. Some of the slots are moving from one node to another.
    fn slots() -> impl Strategy<Value = Vec<Slot>> {
        let nodes = Just((1..=10).map(NodeId).collect::<Vec<_>>()).prop_shuffle();
        (nodes, prop::collection::vec(any::<bool>(), 1..=5)).prop_map(|(nodes, moving)| {
            let pairs = nodes.as_chunks().0.iter();
            let slot = |(&[old, new], moving): (&[NodeId; 2], bool)| match moving {
                true => Slot::Moving { old, new, since: Epoch(0) },
                false => Slot::Settled(old),
            };
            pairs.zip(moving).map(slot).collect()
        })
    }

    fn event() -> impl Strategy<Value = Event> {
        let node = (1u32..=10).prop_map(NodeId);
        prop_oneof![
            6 => node.clone().prop_map(Event::Accept),
            3 => node.prop_map(Event::Refuse),
            1 => slots().prop_map(Event::Retarget),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_tally_counts_as_the_model_does(
            first in slots(),
            needed in 1usize..=5,
            events in prop::collection::vec(event(), 0..30),
        ) {
            let mut tally = Tally::new(&first, of_all(needed), Planted::NONE);
            let mut model = Model::over(&first);
            let mut decided = false;
            for event in events {
                let verdict = match &event {
                    Event::Accept(node) => {
                        if model.slots.iter().any(|slot| slot.nodes().any(|owner| owner == *node)) {
                            model.given.insert(*node);
                        }
                        tally.accept(*node)
                    }
                    Event::Refuse(node) => {
                        if model.slots.iter().any(|slot| slot.nodes().any(|owner| owner == *node)) {
                            model.refused.insert(*node);
                        }
                        tally.refuse(*node)
                    }
                    Event::Retarget(slots) => {
                        model.retarget(slots);
                        tally.retarget(slots, of_all(needed))
                    }
                };
                prop_assert_eq!(tally.accepted(), model.accepted());
                prop_assert_eq!(tally.possible(), model.possible());
                let awaited = |node: NodeId| !model.given.contains(&node) && !model.refused.contains(&node);
                let complete = !model.slots.iter().flat_map(Slot::nodes).any(awaited);
                prop_assert_eq!(tally.is_complete(), complete);
                match verdict {
                    Some(verdict) => {
                        prop_assert!(!decided, "a second verdict after {event:?}");
                        prop_assert_eq!(Some(verdict), model.verdict(needed));
                        decided = true;
                    }
                    None => prop_assert!(decided || model.verdict(needed).is_none(), "no verdict after {event:?}"),
                }
            }
        }
    }
}
