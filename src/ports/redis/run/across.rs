//! The task for scripts, and for commands that combine keys such as RENAME, if they are in no run. They run here, on
//! [copies](super::copies) of the keys and of their pages.
//!
//! ```text
//! wait for its turn at the first key --> fetch --> run --> commit, guarded by what was read --> reply
//!                                          ^-- more is needed --'    |
//!                                          '-- a key has changed ----'
//! ```
//! The reads need not be simultaneous: the commit holds only if no key has changed since its read. The tasks that wait
//! for the same turn run with it, and share the commit. After a conflict it claims its keys at their leaders, so that
//! it does not lose to a busy key again and again.

use super::ask::{Ask, Ran};
use super::copies::{Copies, Terms};
use super::errors::{CONTENDED, TOO_MANY_ROUNDS, UNEXPECTED, needs_strong, refusal};
use super::io::Database;
use super::listing::Listing;
use super::rerun::Rerun;
use super::task::{Answers, Next, Scene, Task};
use super::trial::{Tried, try_all};
use super::work::{Name, Work};
use crate::limits::REDIS_COMBINED_BYTES_MAX;
use bytes::Bytes;
use gtstore_cluster::limits::CLAIM_MS;
use gtstore_cluster::values::batch::{Fetched, Head, Ticket, with_events};
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::{Fate, Reply};
use gtstore_cluster::values::table::Class;
use gtstore_protocol::limits::{REDIS_RETRY_MS, REDIS_TRANSACTION_KEYS_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::wire::client::Rejection;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct Across {
    /// Its own, and then that of the tasks behind it.
    works: Vec<Work>,
    copies: BTreeMap<Database, Copies>,
    /// Of the present attempt, once it has run.
    terms: Option<Terms>,
    stage: Stage,
    ticket: Ticket,
    /// Its age when it got its turn.
    began_ms: u64,
    /// Its age when the present attempt began.
    attempt_ms: u64,
    /// How long it claims keys; 0 before the first conflict.
    claim_ms: u16,
}

#[derive(Debug)]
enum Stage {
    New,
    Queued,
    /// It has its turn, and the work of those behind it.
    Ready,
    /// Something has kept it from running.
    Waiting,
    Fetching(Vec<Name>),
    /// For a script that lists keys.
    Listing(Database, Call, Box<Listing>),
    /// With the replies that hold if the commit does, and its keys.
    Committing(Vec<Reply>, Vec<Name>),
}

impl Task for Across {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        self.go_on(answers, scene).or_else(|error| match error.fate() {
            // It may be the fault of another work.
            Some(Fate::Refused) if self.works.len() > 1 => {
                self.works.truncate(self.works.len() / 2);
                Ok(self.begin(scene))
            }
            _ => Ok(Next::Shared(vec![error; self.works.len()])),
        })
    }

    fn lend(&self) -> Option<&Work> {
        self.works.first().filter(|work| work.may_share())
    }

    fn borrow(&mut self, works: Vec<Work>) {
        self.works.extend(works);
    }
}

impl Across {
    pub(super) fn new(work: Work) -> Self {
        let (copies, terms, ticket, began_ms, attempt_ms, claim_ms) = Default::default();
        Self { works: vec![work], copies, terms, stage: Stage::New, ticket, began_ms, attempt_ms, claim_ms }
    }

    fn go_on(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        let (own, stage) = (&self.works[0], std::mem::replace(&mut self.stage, Stage::Waiting));
        if let Stage::Listing(database, call, listing) = stage {
            return self.list((database, call, listing), answers, scene);
        }
        let mut answers = answers.map_err(refusal)?;
        match stage {
            Stage::New
                if let Some((_, call)) = own.calls.iter().find(|it| scene.local.is_eventual(&it.0)) =>
            {
                Err(needs_strong(call.spec.name))
            }
            Stage::New if let Some((database, call)) = own.calls.first().filter(|_| own.writes()) => {
                self.stage = Stage::Queued;
                Ok(Next::Queue(database.clone(), call.keys().next().cloned().unwrap_or_default()))
            }
            Stage::Queued if own.may_share() => {
                self.stage = Stage::Ready;
                Ok(Next::Share)
            }
            Stage::New | Stage::Queued | Stage::Ready => {
                self.ticket = Ticket { number: scene.time().0 << 16 | scene.seed & 0xffff };
                Ok(self.begin(scene))
            }
            Stage::Waiting | Stage::Listing(..) => self.run(scene),
            Stage::Fetching(names) => {
                let mut has_changed = false;
                for ((database, key), answer) in names.into_iter().zip(answers) {
                    let Some(fetched) = answer.decoded(Fetched::decode).map_err(refusal)? else {
                        return Ok(Next::Done(Reply::NilArray));
                    };
                    has_changed |= self.copies.entry(database).or_default().add(key, fetched);
                }
                if has_changed {
                    let names = self.copies.iter().flat_map(|(database, copies)| {
                        copies.marks().map(|(key, _)| (database.clone(), key.clone()))
                    });
                    return self.begin_again(names.collect(), scene);
                }
                self.run(scene)
            }
            Stage::Committing(replies, names) => {
                match answers.pop().ok_or(UNEXPECTED)?.ran().map_err(refusal)? {
                    Ran::Replies(_) => Ok(Next::Shared(replies)),
                    Ran::Unmet(_) => self.begin_again(names, scene),
                    Ran::OverShare | Ran::TooManyReplies => Err(refusal(Rejection::TransactionTooLarge)),
                }
            }
        }
    }

    /// Begins the first attempt at its works.
    fn begin(&mut self, scene: &Scene<'_>) -> Next {
        let named = self.works.iter().flat_map(|work| work.named_keys(true));
        let watched = self.works[0].watched.iter().map(|it| (&it.database, &it.key));
        let names: BTreeSet<Name> =
            named.chain(watched).map(|(database, key)| (database.clone(), key.clone())).collect();
        self.began_ms = scene.age_ms;
        self.begin_with(names.into_iter().take(REDIS_TRANSACTION_KEYS_MAX + 1).collect(), scene)
    }

    /// After a conflict. Its claims are to outlast the next attempt, going by this one.
    fn begin_again(&mut self, names: Vec<Name>, scene: &Scene<'_>) -> Result<Next, Reply> {
        if self.is_late(scene) {
            return Err(CONTENDED);
        }
        let wanted_ms = (4 * (scene.age_ms - self.attempt_ms)).max(2 * u64::from(self.claim_ms));
        self.claim_ms = u16::try_from(wanted_ms).unwrap_or(u16::MAX).clamp(CLAIM_MS.0, CLAIM_MS.1);
        Ok(self.begin_with(names, scene))
    }

    fn begin_with(&mut self, names: Vec<Name>, scene: &Scene<'_>) -> Next {
        self.attempt_ms = scene.age_ms;
        let databases = self.works[0].calls.iter().map(|(database, _)| (database.clone(), Copies::default()));
        (self.copies, self.terms) = (databases.collect(), None);
        self.fetch(names.into_iter().map(|name| (name, Vec::new())).collect())
    }

    /// A read is guarded by WATCH, which tells that conflict from one that is worth another attempt.
    fn fetch(&mut self, wanted: Vec<(Name, Vec<Bytes>)>) -> Next {
        let guards = self.works[0].guards();
        let ask = |(name, pages): (Name, _)| {
            let head = Head { guard: guards.get(&name).copied(), ..Head::default() };
            (Ask::batch(&name.0, &name.1, head.fetch(self.ticket, self.claim_ms, pages)), name)
        };
        let (asks, names) = wanted.into_iter().map(ask).unzip();
        self.stage = Stage::Fetching(names);
        Next::Fetch(asks)
    }

    fn list(
        &mut self,
        (database, call, mut listing): (Database, Call, Box<Listing>),
        answers: Answers,
        scene: &Scene<'_>,
    ) -> Result<Next, Reply> {
        match listing.step(answers, scene)? {
            Next::Done(reply) => {
                self.copies.entry(database).or_default().add_listing(call, reply);
                self.run(scene)
            }
            next => {
                self.stage = Stage::Listing(database, call, listing);
                Ok(next)
            }
        }
    }

    fn run(&mut self, scene: &Scene<'_>) -> Result<Next, Reply> {
        if self.works[0].is_flushed(scene) {
            return Ok(Next::Done(Reply::NilArray));
        }
        if let Some(pause) = self.works[0].await_time(scene)? {
            return Ok(pause);
        }
        let keys = self.copies.values().flat_map(Copies::marks).count();
        if keys > REDIS_TRANSACTION_KEYS_MAX
            || self.copies.values().map(Copies::bytes).sum::<usize>() > REDIS_COMBINED_BYTES_MAX
        {
            return self.give_up(Rejection::TransactionTooLarge, scene);
        }
        let fresh = Terms {
            now: scene.time(),
            seed: scene.seed,
            page_bytes: scene.local.node.page_bytes(),
            notifies: scene.local.node.classes().is_on(),
        };
        let mut tried = try_all(&self.works, &self.copies, *self.terms.get_or_insert(fresh), scene);
        self.works.truncate(tried.replies.len());
        let (mut wanted, mut listing) = (Vec::new(), None);
        for (database, notes) in &mut tried.notes {
            wanted.extend(
                std::mem::take(&mut notes.wanted).into_iter().map(|it| ((database.clone(), it.0), it.1)),
            );
            listing = listing.or(notes.wanted_listing.take().map(|call| (database.clone(), call)));
        }
        match listing {
            None if wanted.is_empty() => self.commit(tried, scene),
            _ if self.is_late(scene) => Err(if self.claim_ms > 0 { CONTENDED } else { TOO_MANY_ROUNDS }),
            Some((database, call))
                if wanted.is_empty()
                    && let Class::Database(whole) = call.spec.class =>
            {
                let listing = Listing::new(database.clone(), whole, &call.args)?;
                self.list((database, call, Box::new(listing)), Ok(Vec::new()), scene)
            }
            Some(_) | None => Ok(self.fetch(wanted)),
        }
    }

    fn commit(
        &mut self,
        Tried { replies, mut notes, grows }: Tried,
        scene: &Scene<'_>,
    ) -> Result<Next, Reply> {
        let (watched, mut batches) = (self.works[0].guards(), Vec::new());
        let skips_reads = scene.local.node.is_planted(Mutant::GuardOnlyChanges);
        for (database, copies) in &self.copies {
            for (key, mark) in copies.marks() {
                let name = (database.clone(), key.clone());
                let (used, watch) =
                    (notes.get_mut(database).and_then(|it| it.used.remove(key)), watched.get(&name));
                // The commit also ends its claims.
                let is_needed = used.is_some() || watch.is_some() || self.claim_ms > 0;
                let used = used.unwrap_or_default();
                if is_needed && !(skips_reads && used.change.is_none()) {
                    let head = Head { guard: Some(*watch.unwrap_or(&mark)), ..Head::default() };
                    batches.push((
                        name,
                        with_events(head.commit(self.ticket, used.change, used.pages, grows), &used.events),
                    ));
                }
            }
        }
        if batches.is_empty() {
            return Ok(Next::Shared(replies));
        }
        let (names, actions): (Vec<Name>, Vec<_>) = batches.into_iter().unzip();
        match Ask::atomic(
            names.iter().zip(actions).map(|((database, key), action)| (database, key, action)),
            scene,
        ) {
            Ok(commit) => {
                self.stage = Stage::Committing(replies, names);
                Ok(Next::Ask(vec![commit]))
            }
            Err(reason) => self.give_up(reason, scene),
        }
    }

    /// A run may read and change more, if all keys are of one group.
    fn give_up(&mut self, reason: Rejection, scene: &Scene<'_>) -> Result<Next, Reply> {
        match (&mut self.works[..], reason) {
            ([work], Rejection::TransactionTooLarge)
                if let Some(database) = Rerun::database_of(work, scene) =>
            {
                Ok(Next::Become(Box::new(Rerun::new(database, std::mem::take(work)))))
            }
            _ => Err(refusal(reason)),
        }
    }

    fn is_late(&self, scene: &Scene<'_>) -> bool {
        scene.age_ms >= self.began_ms + REDIS_RETRY_MS
    }
}
