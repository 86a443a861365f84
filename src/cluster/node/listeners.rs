//! What PUBLISH in a script is answered from: the filters of all members, and the counts that they were asked for
//! (`docs/design/scripts.md`, "Counting receivers").
//!
//! A script cannot wait. So it only leaves its question here, `channels` sends that at the end of the turn, and the
//! script runs again once the answer is there.

use crate::filter::passes;
use crate::limits::RECEIVERS_KEPT_MS;
use bytes::Bytes;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Epoch, Instant};
use gtstore_protocol::wire::peer::{Audience, Publication};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// The filters are gathered only once a script has published.
#[derive(Debug, Default)]
pub struct Listeners {
    /// The members' subscription filters, including this node's own. Empty filters match no message, and are left out.
    pub filters: Vec<Bytes>,
    /// The epoch of the table whose members have all reported their filters.
    pub complete_in: Option<Epoch>,
    /// Whether any member has a subscriber. This is kept up to date even before a script has published.
    pub has_any: bool,
    /// Whether a script has found the filters incomplete in this turn.
    pub is_missed: Cell<bool>,
    /// Set when a script publishes, from level 13 on.
    pub has_published: Cell<bool>,
    /// Set when a question has been answered, so that the jobs which wait run again.
    pub has_news: bool,
    questions: RefCell<Questions>,
}

/// The questions for the receivers of channels. Each has a number, in the order in which they were asked.
#[derive(Debug, Default)]
struct Questions {
    next: u64,
    unsent: Vec<(u64, Publication)>,
    open: BTreeMap<u64, Name>,
    /// The latest question for each channel while it is open, and the latest answer with the number of its question.
    asked: BTreeMap<Name, u64>,
    counts: BTreeMap<Name, (u64, u32)>,
    /// The answered questions, each with the time until which it is kept.
    answered: VecDeque<(Instant, u64, Name)>,
    /// The changes of subscriptions that wait for earlier scripts. They are numbered among the questions.
    changes: VecDeque<u64>,
    /// The questions below this number were asked before the latest change.
    outdated: u64,
}

/// Where a script runs.
#[derive(Clone, Copy, Debug)]
pub enum Asker {
    /// In a batch. Changes of subscriptions wait for it, so its counts are exact.
    Leader,
    /// At its client's node. It keeps its counts through such changes, or it might never finish.
    Port,
}

/// Whether a channel is a shard channel, and its name.
type Name = (bool, Bytes);

impl Listeners {
    /// How many subscribers would get a message, by a question from the number `since` on. `None` if that is unknown
    /// yet. Below level 13 nobody can be asked, and the answer is 1 unless the filters rule any receiver out.
    pub fn receivers(
        &self,
        message: &Publication,
        since: u64,
        asker: Asker,
        (epoch, level, planted): (Epoch, Level, Planted),
    ) -> Option<u32> {
        let is_complete = self.complete_in == Some(epoch);
        self.is_missed.set(self.is_missed.get() || !is_complete);
        let may_be_heard = !is_complete || self.filters.iter().any(|filter| passes(filter, message));
        self.has_published.set(level >= Level::THIRTEEN);
        if !may_be_heard || level < Level::THIRTEEN {
            return Some(may_be_heard.into());
        }
        let questions = &mut *self.questions.borrow_mut();
        let since = match asker {
            _ if planted.is(Mutant::ReuseReceivers) => 0,
            Asker::Port => since,
            Asker::Leader if questions.changes.front().is_some_and(|&change| change < since) => return None,
            Asker::Leader => since.max(questions.outdated),
        };
        let name = (message.audience == Audience::Shard, message.channel.clone());
        if let Some(&(_, count)) = questions.counts.get(&name).filter(|(number, _)| *number >= since) {
            return Some(count);
        }
        if questions.asked.get(&name).is_none_or(|&number| number < since) {
            let number = questions.next;
            questions.next += 1;
            questions.unsent.push((number, Publication { payload: Bytes::new(), ..message.clone() }));
            questions.open.insert(number, name.clone());
            questions.asked.insert(name, number);
        }
        None
    }

    /// The number of the next question.
    pub fn next_question(&self) -> u64 {
        self.questions.borrow().next
    }

    /// Notes that subscriptions are about to change. Later scripts get no count until the change has
    /// [ended](Self::end_change). Returns its number among the questions.
    pub fn begin_change(&mut self) -> u64 {
        let questions = self.questions.get_mut();
        questions.changes.push_back(questions.next);
        questions.next += 1;
        questions.next - 1
    }

    /// Notes that the oldest change has its place in the order of messages.
    pub fn end_change(&mut self) {
        let questions = self.questions.get_mut();
        questions.changes.pop_front();
        questions.outdated = questions.next;
        self.has_news = true;
    }

    /// Whether one of these questions is unanswered.
    pub fn awaits(&self, numbers: Range<u64>) -> bool {
        !numbers.is_empty() && self.questions.borrow().open.range(numbers).next().is_some()
    }

    #[inline]
    pub fn take_unsent(&mut self) -> Vec<(u64, Publication)> {
        std::mem::take(&mut self.questions.get_mut().unsent)
    }

    /// Takes the answer to a question, and forgets the old answers.
    pub fn on_answer(&mut self, number: u64, count: u32, now: Instant) {
        let questions = self.questions.get_mut();
        while let Some((_, old, name)) = questions.answered.pop_front_if(|it| it.0 <= now) {
            if questions.counts.get(&name).is_some_and(|latest| latest.0 == old) {
                questions.counts.remove(&name);
            }
        }
        let Some(name) = questions.open.remove(&number) else { return };
        if questions.asked.get(&name) == Some(&number) {
            questions.asked.remove(&name);
        }
        let latest = questions.counts.entry(name.clone()).or_insert((number, count));
        *latest = (number, count).max(*latest);
        questions.answered.push_back((now.after_ms(RECEIVERS_KEPT_MS), number, name));
        self.has_news = true;
    }
}
