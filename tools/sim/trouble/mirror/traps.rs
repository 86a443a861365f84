//! *Traps* are races that random faults would rarely produce, so they are staged. Each seed has at most one in its
//! phase without faults, and then ends with a promotion.

use super::COPY;
use super::books::{self, GHOST, HASH, STILL};
use super::losses::Loss;
use super::site::{Site, action_of, written_key};
use crate::insist;
use crate::workload::put;
use gtstore_mirror::{Promotion, Side, promote};
use gtstore_protocol::client::{Call, Item, Outcome};
use gtstore_protocol::ring::Edit;
use gtstore_protocol::text::utc;
use gtstore_protocol::wire::client::{Action, Reason};
use gtstore_values::mirror::{Base, Order};

/// A pause, in milliseconds, that is long enough for a leader to delete the pages that belong to no collection.
const SWEPT_MS: u64 = 25_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Trap {
    /// The mirror and its clock are suspended after it has uploaded the last page of a large collection, and before it
    /// makes the collection visible.
    IdleDraft,
    /// Another node is the leader of the source's Redis hash for a while, between two of the mirror's reads of it.
    Interregnum,
    /// Another client changes the Redis hash in the copy just before the mirror writes its changed pages.
    RivalPatch,
    /// Another client deletes a key of the copy that never changes at the source, and adds one that was deleted there.
    Vandal,
    /// Follows `Vandal`. The key that was added to the copy exists at the source only while the mirror compares it.
    Ghost,
    /// The copy is deleted and made anew while changes wait for the mirror.
    NewCopy,
    /// The copy is promoted while a write is on its way, and the mirror's clock stands still.
    Promotion,
    /// The copy is promoted while a starting mirror's request to mark it is on its way.
    LateMark,
    /// The source loses data under a mirror that has caught up.
    Loss(Loss),
}

impl Trap {
    /// The staged races that a seed can choose for its phase without faults.
    pub(super) const ALL: [Self; 5] =
        [Self::IdleDraft, Self::Interregnum, Self::RivalPatch, Self::Vandal, Self::NewCopy];

    pub(super) fn suits(self, is_strong: bool, older: &[Side]) -> bool {
        match self {
            Self::IdleDraft | Self::Interregnum | Self::RivalPatch => is_strong && older.is_empty(),
            Self::Vandal | Self::Ghost | Self::NewCopy | Self::Promotion | Self::LateMark => {
                !older.contains(&Side::Target)
            }
            Self::Loss(_) => older.is_empty(),
        }
    }

    /// Whether another client writes the copy, which it can do only below level 13.
    pub(super) fn writes_copy(self) -> bool {
        matches!(self, Self::RivalPatch | Self::Vandal)
    }
}

impl Site {
    /// Triggers the pending staged race if it waits for one of these calls of the mirror. Returns the race if it was
    /// triggered.
    pub(super) fn spring_before(&mut self, calls: &[Call]) -> Option<Trap> {
        let trap = self.trap.take_if(|&mut trap| calls.iter().any(|call| is_bait(trap, call)))?;
        let source = self.settings.source.clone();
        match trap {
            Trap::IdleDraft => {
                self.books.is_writing = false;
                self.freeze(|site| site.idle(SWEPT_MS));
            }
            Trap::Interregnum => {
                self.stage.owners(HASH).first().inspect(|&&leader| self.stage.pause(leader, 3000));
                self.idle(3000);
                self.books.is_writing = false;
                self.idle(5000);
            }
            Trap::RivalPatch => {
                self.books.is_writing = false;
                let fields: String = (0..40).map(|at| format!(" count{at} 7")).collect();
                self.change_copy(HASH, books::redis(COPY, &format!("HSET hash{fields}")));
            }
            Trap::Ghost => {
                self.is_deaf = true;
                self.must(put(Item::new(&source, GHOST), "seen once"));
            }
            Trap::Promotion => self.freeze(|site| {
                let refusal = site.write_as_client().err().and_then(|error| error.reason);
                let text = || format!("a client's write to the copy ends with {refusal:?}");
                site.note(insist(refusal == Some(Reason::READ_ONLY), text));
                site.promote();
            }),
            Trap::LateMark => self.freeze(Self::promote),
            Trap::Vandal | Trap::NewCopy | Trap::Loss(_) => {}
        }
        Some(trap)
    }

    /// Finishes a staged race that `spring_before` has triggered, once the mirror's calls are answered.
    pub(super) fn spring_after(&mut self, sprung: Option<Trap>) {
        if sprung == Some(Trap::Ghost) {
            self.must(Call::Delete { item: Item::new(&self.settings.source, GHOST), context: None });
            self.is_deaf = false;
        }
    }

    /// Triggers the pending staged race if it needs a mirror that has caught up and is waiting for more changes.
    pub(super) fn spring_at_rest(&mut self) {
        let source = self.settings.source.clone();
        let needs_rest = |trap| matches!(trap, Trap::Vandal | Trap::NewCopy | Trap::Loss(_));
        match self.trap.take_if(|&mut trap| self.has_caught_up && needs_rest(trap)) {
            Some(Trap::Vandal) => {
                self.must(put(Item::new(&source, GHOST), "gone"));
                self.must(Call::Delete { item: Item::new(&source, GHOST), context: None });
                self.vandal_at_ms = Some(self.stage.now_ms() + 2000);
                self.trap = Some(Trap::Ghost);
            }
            Some(Trap::Loss(loss)) => {
                let struck = loss.strike(self);
                self.note(struck);
            }
            Some(_) => {
                self.idle(500);
                let made = self
                    .stage
                    .edit(COPY, &Edit::Delete)
                    .and_then(|_| self.stage.create_with(COPY, self.kind));
                self.note(made);
                self.copy_made_at = utc(self.stage.now_ms());
            }
            None => {}
        }
        if self.vandal_at_ms.take_if(|at_ms| *at_ms <= self.stage.now_ms()).is_some() {
            self.change_copy(STILL, Call::Delete { item: Item::new(COPY, STILL), context: None });
            self.change_copy(GHOST, put(Item::new(COPY, GHOST), "forged"));
        }
    }

    /// Writes a key of the copy that the source never has.
    pub(super) fn write_as_client(&mut self) -> Outcome {
        self.ask(put(Item::new(COPY, "of a client"), "value"))
    }

    fn promote(&mut self) {
        let asked =
            Promotion { copy: COPY.into(), wait_ms: 0, is_forced: true, planted: self.settings.planted };
        let promoted =
            promote(self, &asked).map(drop).map_err(|error| format!("the promotion fails: {error}"));
        self.note(promoted);
        self.promoted = Some(self.read_all(COPY));
    }

    /// Runs `meanwhile` with the mirror's monotonic clock stopped, as on a suspended machine.
    fn freeze(&mut self, meanwhile: impl FnOnce(&mut Self)) {
        let began_us = self.stage.world.now_us;
        meanwhile(self);
        self.frozen_us += self.stage.world.now_us - began_us;
    }

    fn change_copy(&mut self, key: &str, call: Call) {
        self.books.excused.insert(key.to_owned());
        self.must(call);
    }

    fn must(&mut self, call: Call) {
        let made = self.ask(call).map(drop).map_err(|error| format!("a call of a trap fails: {error}"));
        self.note(made);
    }
}

fn is_bait(trap: Trap, call: &Call) -> bool {
    let (Call::Get { item } | Call::Put { item, .. } | Call::Delete { item, .. }) = call else {
        return trap == Trap::LateMark;
    };
    let order =
        if let Some(Action::Mirror { order, .. }) = action_of(call) { Order::decode(order) } else { None };
    match (trap, order) {
        (Trap::IdleDraft, Some(Order::Store { base: Base::Draft(_), .. })) => true,
        (Trap::Interregnum, Some(Order::Read { since: Some(_), .. }))
        | (Trap::RivalPatch, Some(Order::Store { base: Base::Version(_), .. })) => item.key == HASH,
        (Trap::Ghost, _) => matches!(call, Call::Get { .. }) && item.key == GHOST && item.keyspace != COPY,
        (Trap::Promotion, _) => written_key(COPY, call).is_some_and(|key| key == books::STRING),
        _ => false,
    }
}
