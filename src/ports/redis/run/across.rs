//! The task for scripts, and for commands that combine keys such as RENAME, if no single leader can execute them. They
//! run at this node, on a [snapshot](super::snapshot) of the keys and of their collections' B-tree pages.
//!
//! ```text
//! wait in the queue of the first key --> fetch --> try --> commit, guarded by what was read --> reply
//!                                          ^-- more is needed --'    |
//!                                          '-- a key has changed ----'
//! ```
//! The reads need not be simultaneous: the commit holds only if no key has changed since its read. The work of the
//! tasks that wait in the same queue runs too, and shares the commit. After a conflict the task claims its keys at
//! their leaders, so that it does not lose to a busy key again and again.
//!
//! Commands that have claimed their keys and change nothing need no transaction. They fetch each key once more, and are
//! right if none has changed. Only then do they give up their claims.

use super::ask::{Ask, KeyCommands, Ran};
use super::errors::{CONTENDED, TOO_MANY_ROUNDS, UNEXPECTED, needs_strong, refusal};
use super::io::{Database, DatabaseCall};
use super::listed::Listed;
use super::listing::Listing;
use super::rerun::{Rerun, lists_in_steps};
use super::snapshot::{Snapshot, TrialOptions};
use super::task::{Answers, Next, Task, TaskContext};
use super::trial::{Tried, try_all};
use super::work::{Name, Work};
use crate::limits::{REDIS_COMBINED_BYTES_MAX, REDIS_LISTED_KEYS_AT_PORT, REDIS_SCRIPT_LISTING_MS};
use bytes::Bytes;
use gtstore_node::limits::CLAIM_MS;
use gtstore_protocol::limits::{REDIS_RETRY_MS, REDIS_TRANSACTION_KEYS_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::wire::client::Rejection;
use gtstore_values::commands::Lack;
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::single_key::{Fetched, Head, Ticket, with_events};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Across {
    /// This task's own work, followed by that of the tasks behind it in the queue.
    works: Vec<Work>,
    snapshots: BTreeMap<Database, Snapshot>,
    /// The time, random seed and settings of the current attempt; `None` until it first executes its commands.
    options: Option<TrialOptions>,
    stage: Stage,
    priority: Ticket,
    /// The task's age when it reached the front of its queue. Its time limit counts from then.
    began_ms: u64,
    /// How long the task has waited for listings since then, in milliseconds.
    listing_ms: u64,
    /// The task's age when the present attempt began.
    attempt_ms: u64,
    /// How long each fetch reserves its key against other writers, in milliseconds; 0 before the first conflict.
    claim_ms: u16,
    /// True if the script was sent to a leader with its key listings, and could not be completed there. It then runs at
    /// this node, and is not sent to the leader again.
    is_returned: bool,
}

#[derive(Debug, Default)]
enum Stage {
    #[default]
    New,
    Queued,
    /// The task is first in its queue, and has taken on the work of those behind it.
    Ready,
    /// The task is paused until the cluster's time is known, or the receivers of a script's messages are counted.
    Waiting,
    Fetching(Vec<Name>),
    /// A script has called a command that lists keys, and the listing is under way.
    Listing(ScriptListing),
    /// The commit of the keys `names` is in flight. The clients get `replies` if it succeeds.
    Committing {
        replies: Vec<Reply>,
        names: Vec<Name>,
    },
    /// The claimed keys `names` are fetched again, each guarded by its mark. The clients get `replies` if all hold.
    Verifying {
        replies: Vec<Reply>,
        names: Vec<Name>,
    },
    /// The claims are being given up, and the clients then get these replies.
    Releasing(Vec<Reply>),
}

/// A listing that a script lacks, with the task that makes it.
#[derive(Debug)]
struct ScriptListing {
    database: Database,
    lack: Lack,
    task: Box<Listing>,
    /// The age of the script's task when the listing began.
    began_ms: u64,
}

/// A key to fetch, with the B-tree pages of its collection that the last execution needed and did not have.
struct Wanted {
    name: Name,
    pages: Vec<Bytes>,
}

impl Task for Across {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        self.go_on(answers, cx).or_else(|error| match error.fate() {
            // The error may be due to another client's commands that share this commit, so retry with half of the
            // clients.
            Some(Fate::Refused) if self.works.len() > 1 => {
                self.works.truncate(self.works.len() / 2);
                Ok(self.begin(cx))
            }
            _ => Ok(Next::Shared(vec![error; self.works.len()])),
        })
    }

    fn shareable_work(&self) -> Option<&Work> {
        self.works.first().filter(|work| work.may_share())
    }

    fn take_shared(&mut self, works: Vec<Work>) {
        self.works.extend(works);
    }
}

impl Across {
    pub(super) fn new(work: Work) -> Self {
        Self { works: vec![work], ..Self::default() }
    }

    /// The task for a script that [`Listed`] has given up.
    pub(super) fn returned(work: Work) -> Self {
        Self { is_returned: true, ..Self::new(work) }
    }

    fn go_on(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        let (own, stage) = (&self.works[0], std::mem::replace(&mut self.stage, Stage::Waiting));
        if let Stage::Listing(listing) = stage {
            return self.list(listing, answers, cx);
        }
        if let Stage::Releasing(replies) = stage {
            return Ok(Next::Shared(replies));
        }
        let mut answers = answers.map_err(refusal)?;
        match stage {
            Stage::New
                if let Some(DatabaseCall { call, .. }) =
                    own.calls.iter().find(|it| cx.local.is_eventual(&it.database)) =>
            {
                Err(needs_strong(call.spec.name))
            }
            Stage::New
                if let Some(DatabaseCall { database, call }) = own.calls.first().filter(|_| own.writes()) =>
            {
                self.stage = Stage::Queued;
                Ok(Next::Queue(database.clone(), call.keys().next().cloned().unwrap_or_default()))
            }
            Stage::Queued if own.may_share() => {
                self.stage = Stage::Ready;
                Ok(Next::Share)
            }
            Stage::New | Stage::Queued | Stage::Ready => {
                // Keys beyond the limit of a transaction are only sorted, which takes an eighth of a request's memory.
                cx.check_memory(own.calls.iter().map(|it| it.call.keys().count()).sum::<usize>() / 8)?;
                self.priority = Ticket { number: cx.time().0 << 16 | cx.seed & 0xffff };
                Ok(self.begin(cx))
            }
            Stage::Waiting | Stage::Listing(..) | Stage::Releasing(_) => self.try_works(cx),
            Stage::Fetching(names) => {
                let mut has_changed = false;
                for (Name { database, key }, answer) in names.into_iter().zip(answers) {
                    let Some(fetched) = answer.decoded(Fetched::decode).map_err(refusal)? else {
                        return Ok(Next::Done(Reply::NilArray));
                    };
                    has_changed |= self.snapshots.entry(database).or_default().add(key, fetched);
                }
                if has_changed {
                    let names = self.snapshots.iter().flat_map(|(database, snapshot)| {
                        snapshot.marks().map(|(key, _)| Name::new(database, key))
                    });
                    return self.begin_again(names.collect(), cx);
                }
                self.try_works(cx)
            }
            Stage::Verifying { replies, names } => {
                for answer in answers {
                    if answer.decoded(Fetched::decode).map_err(refusal)?.is_none() {
                        return self.begin_again(names, cx);
                    }
                }
                self.stage = Stage::Releasing(replies);
                let release = || Head::default().commit(self.priority, None, Vec::new(), false);
                Ok(Next::Fetch(
                    names.iter().map(|name| Ask::single_key(&name.database, &name.key, release())).collect(),
                ))
            }
            Stage::Committing { replies, names } => {
                match answers.pop().ok_or(UNEXPECTED)?.ran().map_err(refusal)? {
                    Ran::Replies(_) => Ok(Next::Shared(replies)),
                    Ran::Unmet(_) => self.begin_again(names, cx),
                    Ran::OverShare | Ran::TooManyReplies => Err(refusal(Rejection::TransactionTooLarge)),
                }
            }
        }
    }

    /// Begins the first attempt, by fetching the keys that the commands name or watch.
    fn begin(&mut self, cx: &TaskContext<'_>) -> Next {
        let named = self.works.iter().flat_map(|work| work.named_keys(true));
        let named = named.filter(|(_, key)| key.len() <= cx.key_bytes_max());
        let watched = self.works[0].watched.iter().map(|it| (&it.database, &it.key));
        let names: BTreeSet<Name> =
            named.chain(watched).map(|(database, key)| Name::new(database, key)).collect();
        (self.began_ms, self.listing_ms) = (cx.age_ms, 0);
        self.begin_with(names.into_iter().take(REDIS_TRANSACTION_KEYS_MAX + 1).collect(), cx)
    }

    /// Begins another attempt after a conflict, this time reserving the keys against other writers. The reservations
    /// must outlast the attempt, whose length is estimated from the last one.
    fn begin_again(&mut self, names: Vec<Name>, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        if self.is_late(cx) {
            return Err(CONTENDED);
        }
        let wanted_ms = (4 * (cx.age_ms - self.attempt_ms)).max(2 * u64::from(self.claim_ms));
        self.claim_ms = u16::try_from(wanted_ms).unwrap_or(u16::MAX).clamp(CLAIM_MS.0, CLAIM_MS.1);
        Ok(self.begin_with(names, cx))
    }

    fn begin_with(&mut self, names: Vec<Name>, cx: &TaskContext<'_>) -> Next {
        self.attempt_ms = cx.age_ms;
        // If the script's key listings (KEYS, SCAN) were slow, reuse them and fetch only the keys again. Repeating the
        // listings could take so long that the keys' reservations expire before the commit.
        match self.listing_ms > u64::from(CLAIM_MS.1 / 2) {
            true => self.snapshots.values_mut().for_each(Snapshot::forget_keys),
            false => {
                let databases =
                    self.works[0].calls.iter().map(|it| (it.database.clone(), Snapshot::default()));
                self.snapshots = databases.collect();
            }
        }
        self.options = None;
        self.fetch(names.into_iter().map(|name| Wanted { name, pages: Vec::new() }).collect())
    }

    /// Fetches keys. The fetch of a watched key also checks that it is unchanged since WATCH. A failed WATCH thus ends
    /// the task, while other conflicts lead to another attempt.
    fn fetch(&mut self, wanted: Vec<Wanted>) -> Next {
        let guards = self.works[0].guards();
        let ask = |Wanted { name, pages }| {
            let head = Head { guard: guards.get(&name).copied(), ..Head::default() };
            (
                Ask::single_key(&name.database, &name.key, head.fetch(self.priority, self.claim_ms, pages)),
                name,
            )
        };
        let (asks, names) = wanted.into_iter().map(ask).unzip();
        self.stage = Stage::Fetching(names);
        Next::Fetch(asks)
    }

    fn list(
        &mut self,
        mut listing: ScriptListing,
        answers: Answers,
        cx: &TaskContext<'_>,
    ) -> Result<Next, Reply> {
        match listing.task.step(answers, cx)? {
            Next::Done(reply) => {
                let listings = &mut self.snapshots.entry(listing.database).or_default().listings;
                listings.add(listing.lack, &reply, cx.sectors());
                self.listing_ms += cx.age_ms - listing.began_ms;
                self.try_works(cx)
            }
            next => {
                self.stage = Stage::Listing(listing);
                Ok(next)
            }
        }
    }

    fn try_works(&mut self, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        if let Some(reply) = self.works[0].reply_if_flushed(cx) {
            return Ok(Next::Done(reply));
        }
        if let Some(pause) = self.works[0].await_time(cx)? {
            return Ok(pause);
        }
        let keys = self.snapshots.values().flat_map(Snapshot::marks).count();
        let longest = self.snapshots.keys().map(|database| cx.string_bytes_max(database)).max().unwrap_or(0);
        let bytes_max = cx.cap(REDIS_COMBINED_BYTES_MAX.max(2 * longest));
        if keys > REDIS_TRANSACTION_KEYS_MAX
            || self.snapshots.values().map(Snapshot::bytes).sum::<usize>() > bytes_max
        {
            return self.give_up(Rejection::TransactionTooLarge, cx);
        }
        let fresh = TrialOptions {
            now: cx.time(),
            seed: cx.seed,
            page_bytes: cx.local.node.page_bytes(),
            notifies: cx.local.node.classes().is_on(),
            first_question: cx.local.node.next_question(),
        };
        let mut tried = try_all(&self.works, &self.snapshots, *self.options.get_or_insert(fresh), cx);
        self.works.truncate(tried.replies.len());
        let (mut wanted, mut listing) = (Vec::new(), None);
        for (database, notes) in &mut tried.notes {
            wanted.extend(
                std::mem::take(&mut notes.wanted)
                    .into_iter()
                    .map(|(key, pages)| Wanted { name: Name { database: database.clone(), key }, pages }),
            );
            listing = listing.or(notes.wanted_listing.take().map(|lack| (database.clone(), lack)));
        }
        // A listing from here would not be of one instant. The commands that share this commit stay in the queue.
        if let Some((database, _)) = listing.as_ref().filter(|(database, _)| lists_in_steps(database, cx))
            && self.works[0].only_database().is_some()
        {
            if self.works.len() > 1 {
                self.works.truncate(1);
                return Ok(self.begin(cx));
            }
            return Ok(Next::Become(Box::new(Rerun::new(database.clone(), self.works.swap_remove(0)))));
        }
        if (keys + wanted.len() > REDIS_LISTED_KEYS_AT_PORT || tried.needs_long_step)
            && let Some(task) = self.hand_to_leader(cx)
        {
            return Ok(Next::Become(Box::new(task)));
        }
        match listing {
            None if wanted.is_empty() && !tried.notes.values().any(|notes| notes.lacks_receivers) => {
                cx.count(tried.lookups);
                self.commit(tried, cx)
            }
            _ if self.is_late(cx) => Err(if self.claim_ms > 0 { CONTENDED } else { TOO_MANY_ROUNDS }),
            Some((database, lack)) if wanted.is_empty() => {
                let task = Box::new(Listing::for_script(database.clone(), lack.clone()));
                self.list(ScriptListing { database, lack, task, began_ms: cx.age_ms }, Ok(Vec::new()), cx)
            }
            // The pauses grow, since each is followed by another trial.
            None if wanted.is_empty() => Ok(Next::Pause(1 + (cx.age_ms - self.attempt_ms) / 8)),
            Some(_) | None => Ok(self.fetch(wanted)),
        }
    }

    /// Returns a task that sends this task's script to the database's leader, if the script has listed keys and all
    /// keys of the database have one leader. Returns `None` after a conflict, or if that has been tried already.
    fn hand_to_leader(&mut self, cx: &TaskContext<'_>) -> Option<Listed> {
        let database =
            Listed::database_of(&self.works[0], cx).filter(|_| !self.is_returned && self.claim_ms == 0)?;
        let listings = &mut self.snapshots.get_mut(&database).filter(|it| !it.listings.is_empty())?.listings;
        Some(Listed::new(database, self.works.swap_remove(0), std::mem::take(listings)))
    }

    fn commit(
        &mut self,
        Tried { replies, mut notes, grows, .. }: Tried,
        cx: &TaskContext<'_>,
    ) -> Result<Next, Reply> {
        if self.claim_ms > 0
            && notes.values().flat_map(|it| it.used.values()).all(|used| used.change.is_none())
        {
            return Ok(self.verify(replies));
        }
        let (watched, mut batches) = (self.works[0].guards(), Vec::new());
        let skips_reads = cx.local.node.is_planted(Mutant::GuardOnlyChanges);
        for (database, snapshot) in &self.snapshots {
            for (key, mark) in snapshot.marks() {
                let name = Name::new(database, key);
                let (used, watch) =
                    (notes.get_mut(database).and_then(|it| it.used.remove(key)), watched.get(&name));
                // Keys that were reserved but not used are in the commit too, since the commit releases their
                // reservations.
                let is_needed = used.is_some() || watch.is_some() || self.claim_ms > 0;
                let used = used.unwrap_or_default();
                if is_needed && !(skips_reads && used.change.is_none()) {
                    let head = Head { guard: Some(*watch.unwrap_or(&mark)), ..Head::default() };
                    batches.push((
                        name,
                        with_events(head.commit(self.priority, used.change, used.pages, grows), &used.events),
                    ));
                }
            }
        }
        if batches.is_empty() {
            return Ok(Next::Shared(replies));
        }
        let (names, actions): (Vec<Name>, Vec<_>) = batches.into_iter().unzip();
        let batches = names.iter().zip(actions).map(|(Name { database, key }, action)| KeyCommands {
            database,
            key,
            action,
        });
        match Ask::atomic(batches, cx) {
            Ok(commit) => {
                // Free the fetched values now. If the commit fails, the next attempt fetches the keys again anyway.
                self.snapshots.values_mut().for_each(Snapshot::forget_keys);
                self.stage = Stage::Committing { replies, names };
                Ok(Next::Ask(vec![commit]))
            }
            Err(reason) => self.give_up(reason, cx),
        }
    }

    /// Ends an attempt that has changed nothing: fetches each key again to check that it is unchanged, which also
    /// renews its reservation (claim). A commit could check that too, but it would release the reservations, so after a
    /// failure the next attempt would compete with new writers again.
    fn verify(&mut self, replies: Vec<Reply>) -> Next {
        let watched = self.works[0].guards();
        let marks = self.snapshots.iter().flat_map(|(database, snapshot)| {
            snapshot.marks().map(move |(key, mark)| (Name::new(database, key), mark))
        });
        let ask = |(name, mark): (Name, _)| {
            let head = Head { guard: Some(*watched.get(&name).unwrap_or(&mark)), ..Head::default() };
            (
                Ask::single_key(
                    &name.database,
                    &name.key,
                    head.fetch(self.priority, self.claim_ms, Vec::new()),
                ),
                name,
            )
        };
        let (asks, names) = marks.map(ask).unzip();
        self.snapshots.values_mut().for_each(Snapshot::forget_keys);
        self.stage = Stage::Verifying { replies, names };
        Next::Fetch(asks)
    }

    /// Fails, unless the commands were too large for a transaction and can be sent to a single leader instead. A leader
    /// may read and change more data, but only keys that have the same owners.
    fn give_up(&mut self, reason: Rejection, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        match (&mut self.works[..], reason) {
            ([work], Rejection::TransactionTooLarge) if let Some(database) = Rerun::database_of(work, cx) => {
                Ok(Next::Become(Box::new(Rerun::new(database, std::mem::take(work)))))
            }
            _ => Err(refusal(reason)),
        }
    }

    fn is_late(&self, cx: &TaskContext<'_>) -> bool {
        cx.age_ms >= self.began_ms + REDIS_RETRY_MS + self.listing_ms.min(REDIS_SCRIPT_LISTING_MS)
    }
}
