//! The algebra of versions, against a model that keeps whole histories.
//!
//! For each copy the model keeps two plain sets: the writes received and the writes replaced. A write is live if it
//! was received and never replaced. Objects must agree with the model.

use super::{Content, Context, Object, Replaces, Sibling, VersionVector};
use crate::types::{Actor, Dot, Incarnation, NodeId, Stamp};
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeSet;

const COPIES: usize = 4;

fn actor(copy: usize) -> Actor {
    Actor { node: NodeId(copy as u32 + 1), incarnation: Incarnation(1) }
}

fn sibling(dot: Dot, stamp: u64) -> Sibling {
    let content = match stamp % 5 {
        0 => Content::Tombstone,
        _ => Content::Value(Bytes::from(dot.to_string())),
    };
    Sibling { dot, stamp: Stamp(stamp), expiry: None, content }
}

/// The model of one copy: all writes that it has received, and those among them that another write has replaced.
#[derive(Clone, Default, PartialEq, Debug)]
struct Model {
    heard: BTreeSet<Dot>,
    replaced: BTreeSet<Dot>,
}

impl Model {
    fn live(&self) -> BTreeSet<Dot> {
        self.heard.difference(&self.replaced).copied().collect()
    }

    fn merge(&mut self, other: &Model) {
        self.heard.extend(&other.heard);
        self.replaced.extend(&other.replaced);
    }
}

/// What a client may do with a copy.
#[derive(Clone, Copy, Debug)]
enum Action {
    /// Write without a causal context. The write replaces all of the copy's siblings if `replaces_all` is set, and
    /// otherwise none.
    Blind { copy: usize, replaces_all: bool },
    /// Remember a copy's context and the writes it covers.
    Read { copy: usize },
    /// Write with the context of the last read.
    Write { copy: usize },
    /// Write with the context that the last write returned.
    WriteOn { copy: usize },
    /// A coordinator raises the timestamp of the first sibling in its copy, as it does to make a write win over an
    /// earlier one.
    Raise { copy: usize },
    /// Merge one copy into another.
    Merge { from: usize, to: usize },
}

fn action() -> impl Strategy<Value = Action> {
    let copy = 0..COPIES;
    prop_oneof![
        (copy.clone(), any::<bool>()).prop_map(|(copy, replaces_all)| Action::Blind { copy, replaces_all }),
        copy.clone().prop_map(|copy| Action::Read { copy }),
        copy.clone().prop_map(|copy| Action::Write { copy }),
        copy.clone().prop_map(|copy| Action::WriteOn { copy }),
        copy.clone().prop_map(|copy| Action::Raise { copy }),
        (copy.clone(), copy).prop_map(|(from, to)| Action::Merge { from, to }),
    ]
}

/// A client's context, together with the writes that it stands for: those that the client has read or made.
#[derive(Clone, Default)]
struct Seen {
    context: Context,
    dots: BTreeSet<Dot>,
}

#[derive(Default)]
struct World {
    copies: [(Object, Model); COPIES],
    last_read: Seen,
    last_answer: Seen,
    writes: u64,
    /// Writes that were replaced by a client that had seen them, or by a blind write that asked to replace all.
    rightly_replaced: BTreeSet<Dot>,
}

impl World {
    fn run(actions: &[Action]) -> Self {
        let mut world = Self::default();
        for &action in actions {
            world.step(action);
        }
        world
    }

    fn step(&mut self, action: Action) {
        match action {
            Action::Blind { copy, replaces_all } => self.put(copy, None, replaces_all),
            Action::Read { copy } => {
                let (object, model) = &self.copies[copy];
                self.last_read = Seen { context: object.client_context(), dots: model.heard.clone() };
            }
            Action::Write { copy } => self.put(copy, Some(&self.last_read.clone()), false),
            Action::WriteOn { copy } => self.put(copy, Some(&self.last_answer.clone()), false),
            Action::Raise { copy } => {
                self.writes += 1;
                let object = &mut self.copies[copy].0;
                if let Some(dot) = object.siblings().first().map(|sibling| sibling.dot) {
                    object.raise(dot, Stamp(self.writes));
                }
            }
            Action::Merge { from, to } => {
                let (object, model) = self.copies[from].clone();
                self.copies[to].0.merge(&object);
                self.copies[to].1.merge(&model);
            }
        }
    }

    fn put(&mut self, copy: usize, seen: Option<&Seen>, replaces_all: bool) {
        self.writes += 1;
        let dot = Dot { actor: actor(copy), seq: self.writes };
        // Several writes get the same timestamp on purpose, so that ties are tested.
        let new = sibling(dot, self.writes / 2 % 7);
        let (object, model) = &mut self.copies[copy];
        let known = seen.cloned().unwrap_or_default();
        let vector = known.context.vector.clone();
        let replaces = if replaces_all { Replaces::All } else { Replaces::Seen(&known.context) };
        // A write replaces what its version vector covers. The client's own earlier write may be outside that vector,
        // and is then replaced only on copies that have received it.
        let names = |dot: &Dot| vector.covers(*dot) || model.heard.contains(dot);
        let replaced =
            if replaces_all { model.live() } else { known.dots.iter().copied().filter(names).collect() };
        object.put(replaces, &vector, new.clone());
        let answer = object.context_after_put(seen.map(|seen| &seen.context), dot, new.stamp);
        self.rightly_replaced.extend(&replaced);
        model.heard.extend(known.dots.iter().filter(|dot| vector.covers(**dot)));
        model.replaced.extend(replaced);
        model.heard.insert(dot);
        let mut dots = known.dots;
        dots.insert(dot);
        // If the returned version vector covers the new write, it also covers all earlier writes of the same node.
        // Those must all have been replaced by now, so the model adds only replaced ones.
        if answer.vector.covers(dot) {
            dots.extend(model.replaced.iter().filter(|earlier| earlier.actor == dot.actor));
        }
        // The returned context no longer names the client's earlier write once that has been replaced, so the model
        // drops it too.
        dots.retain(|&dot| answer.covers(dot));
        self.last_answer = Seen { context: answer, dots };
    }

    /// All copies merged, in the order given.
    fn merged(&self, order: [usize; COPIES]) -> Object {
        let mut all = Object::default();
        for copy in order {
            all.merge(&self.copies[copy].0);
        }
        all
    }
}

fn dots(object: &Object) -> BTreeSet<Dot> {
    object.siblings().iter().map(|sibling| sibling.dot).collect()
}

fn merge(a: &Object, b: &Object) -> Object {
    let mut merged = a.clone();
    merged.merge(b);
    merged
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    prop::collection::vec(action(), 0..40)
}

fn config() -> ProptestConfig {
    ProptestConfig { cases: 500, failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn merge_is_commutative_associative_and_idempotent(actions in actions()) {
        let world = World::run(&actions);
        let [a, b, c, _] = world.copies.map(|copy| copy.0);
        prop_assert_eq!(merge(&a, &b), merge(&b, &a));
        prop_assert_eq!(merge(&merge(&a, &b), &c), merge(&a, &merge(&b, &c)));
        prop_assert_eq!(&merge(&a, &a), &a);
        let ab = merge(&a, &b);
        prop_assert_eq!(&merge(&ab, &b), &ab);
    }

    #[test]
    fn merge_says_whether_anything_changed(actions in actions()) {
        let world = World::run(&actions);
        let [a, b, ..] = world.copies.map(|copy| copy.0);
        let mut merged = a.clone();
        let changed = merged.merge(&b);
        prop_assert_eq!(changed, merged != a);
    }

    #[test]
    fn copies_hold_what_whole_histories_say(actions in actions()) {
        let world = World::run(&actions);
        for (object, model) in &world.copies {
            prop_assert_eq!(dots(object), model.live());
            prop_assert!(model.heard.iter().all(|&dot| object.context().covers(dot)));
        }
        let mut model = Model::default();
        for copy in &world.copies {
            model.merge(&copy.1);
        }
        prop_assert_eq!(dots(&world.merged([0, 1, 2, 3])), model.live());
    }

    #[test]
    fn nothing_is_lost_that_nobody_replaced(actions in actions()) {
        let world = World::run(&actions);
        let all = world.merged([0, 1, 2, 3]);
        for (copy, (_, model)) in world.copies.iter().enumerate() {
            for dot in model.heard.difference(&world.rightly_replaced) {
                prop_assert!(all.has(*dot), "{} of copy {} is gone and nobody replaced it", dot, copy);
            }
        }
    }

    #[test]
    fn the_winner_does_not_depend_on_the_order_of_merging(
        actions in actions(),
        order in Just([0, 1, 2, 3]).prop_shuffle(),
    ) {
        let world = World::run(&actions);
        let (some, other) = (world.merged([0, 1, 2, 3]), world.merged(order));
        prop_assert_eq!(some.winner(), other.winner());
        let highest = some.siblings().iter().map(|sibling| (sibling.stamp, sibling.dot)).max();
        prop_assert_eq!(some.winner().map(|sibling| (sibling.stamp, sibling.dot)), highest);
    }

    #[test]
    fn digests_are_equal_exactly_when_objects_are(actions in actions()) {
        let world = World::run(&actions);
        let objects = world.copies.map(|copy| copy.0);
        for a in &objects {
            for b in &objects {
                prop_assert_eq!(a.digest(1) == b.digest(1), a == b);
                prop_assert_ne!(a.digest(1), b.digest(2));
            }
        }
    }

    #[test]
    fn a_put_covers_what_it_says_and_itself(actions in actions(), copy in 0..COPIES) {
        let mut world = World::run(&actions);
        let seen = world.last_read.context.vector.clone();
        let before = world.copies[copy].0.clone();
        world.step(Action::Write { copy });
        let after = &world.copies[copy].0;
        let dot = Dot { actor: actor(copy), seq: world.writes };
        prop_assert!(after.has(dot) && after.context().covers(dot));
        prop_assert!(after.context().descends(&seen) && after.context().descends(before.context()));
        let kept = before.siblings().iter().filter(|held| !seen.covers(held.dot)).count();
        prop_assert_eq!(after.siblings().len(), kept + 1);
        prop_assert!(before.siblings().iter().all(|held| after.has(held.dot) != seen.covers(held.dot)));
    }

    #[test]
    fn decoded_parts_make_only_possible_objects(
        entries in prop::collection::vec((0..COPIES, 1u64..9), 0..6),
        siblings in prop::collection::vec((0..COPIES, 1u64..9, 0u64..9), 0..6),
    ) {
        let context =
            VersionVector::from_entries(entries.into_iter().map(|(copy, seq)| (actor(copy), seq)));
        let siblings: Vec<_> = siblings
            .into_iter()
            .map(|(copy, seq, stamp)| sibling(Dot { actor: actor(copy), seq }, stamp))
            .collect();
        let object = Object::from_parts(context.clone(), siblings);
        prop_assert!(object.context().descends(&context));
        prop_assert!(object.siblings().is_sorted_by(|a, b| a.dot < b.dot));
        prop_assert!(object.siblings().iter().all(|held| object.context().covers(held.dot)));
    }
}

/// Writes with the context `seen` and returns the resulting context.
fn put(object: &mut Object, seen: &Context, seq: u64) -> Context {
    let dot = Dot { actor: actor(0), seq };
    object.put(Replaces::Seen(seen), &seen.vector, sibling(dot, seq));
    object.context_after_put(Some(seen), dot, Stamp(seq))
}

#[test]
fn a_client_that_goes_on_from_its_own_answers_replaces_its_own_writes_and_no_others() {
    let dot = |seq| Dot { actor: actor(0), seq };
    let mut object = Object::default();
    put(&mut object, &Context::default(), 1);
    // A second client, which has read nothing, writes through the same node, and then keeps writing with the returned
    // context.
    let mut answer = put(&mut object, &Context::default(), 2);
    for seq in 3..100 {
        answer = put(&mut object, &answer, seq);
        let held = BTreeSet::from([dot(1), dot(seq)]);
        assert_eq!(
            dots(&object),
            held,
            "the first client's value was never read, so it must not be replaced"
        );
    }
    assert_eq!(answer.stamp, Stamp(99), "the next write is stamped above this one all the same");
    // After reading both siblings, the client replaces both.
    let seen = object.client_context();
    put(&mut object, &seen, 100);
    assert_eq!(dots(&object), BTreeSet::from([dot(100)]));
}
