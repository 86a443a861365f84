//! Runs a batch of Redis commands on the values of its keys. The result is deterministic.
//!
//! The most common (*quick*) commands work directly on the stored values. Any other command on one key opens a `View`,
//! a working copy of the key, which serves the next such commands too. A command on several keys, or a MULTI, has a
//! view of its own, so that all its changes can be discarded together.

use super::Verb;
use super::decode::{Batch, Mention, Multi, Step, What};
use super::others::{Joined, Lent, Others, Outside};
use super::pop::{Pop, Served};
use super::progress::Collector;
use super::scatter::versions;
use crate::call::Call;
use crate::commands::{
    KEYSPACE_FULL, KeyIndex, Kind, Lack, Listings, Stored, TOO_MANY_PAGES, TOO_MUCH_WRITTEN, UNREPAIRED,
    View, add_integers, integer, is_over_budget, reply_too_large,
};
use crate::events::{Event, Journal};
use crate::footprint::TOO_MUCH_MEMORY;
use crate::limits::{
    REDIS_BATCH_REPLY_BYTES_MAX, REDIS_BATCH_RUNS_MAX, REDIS_RUNS_BYTES, REDIS_RUNS_CHANGED_BYTES_MAX,
    UNCOUNTED_REPLY_BYTES,
};
use crate::lookups::Lookups;
use crate::pages::{PageCache, whole_string};
use crate::reply::Reply;
use crate::scripts::{Digest, NO_SCRIPT};
use crate::single_key::replies::{LOST, TOO_LARGE, encode, encode_array, encode_bulk, has_elements};
use crate::single_key::{Held, Mark, Replies, Reprieve, Setting};
use crate::step::StepLimits;
use crate::table::Flags;
use crate::timing::Stopwatch;
use bytes::BytesMut;
use gtstore_protocol::limits::REDIS_BATCH_STEPS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::peer::Point;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::mem::take;

/// An estimate of the bytes that a changed key takes in a Paxos proposal, besides its name and its value.
const ENTRY_BYTES: usize = 64;
/// The most bytes of replies in one batch. The rest of the batch's reply is reserved for the table that says which
/// replies belong to which connection, and for one final error.
const REPLY_BYTES_MAX: usize = REDIS_BATCH_REPLY_BYTES_MAX - 8 * REDIS_BATCH_RUNS_MAX - 256;

/// The result of a batch.
#[derive(Debug)]
pub struct Ran {
    /// The encoded replies, for [`decode_progress`](super::decode_progress).
    pub replies: Replies,
    /// Each changed key once: its position in [`Batch::keys`] or among the fetched keys behind those, and its
    /// value or none if it is deleted.
    pub changes: Vec<(usize, Option<Stored>)>,
    /// The positions of the keys whose changes fail no WATCH, in order.
    pub quiet: Vec<usize>,
    /// Whether a command was refused for exceeding a limit, but may succeed if it is run again with the higher limits
    /// of a [long step](crate::step).
    pub needs_long_step: bool,
    /// The blocked clients that need no further element.
    pub served: Vec<Served>,
}

/// Why the remaining commands of one connection are not run in this batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stop {
    /// The batch has reached its limit of work or bytes. The command can run in a later batch.
    Full,
    /// The command cannot run in a batch now. For example, a transaction keeps one of its keys locked, or its value or
    /// reply is too large.
    Barred,
}

/// A batch that is being run.
struct State<'a> {
    batch: &'a Batch,
    setting: Setting,
    page_cache: Option<&'a PageCache<'a>>,
    outside: Option<Outside<'a>>,
    joined: Joined,
    /// The value of each key, by its index in the batch. A value is out of date while its key has a working copy in
    /// `views`.
    held: Vec<Option<Held>>,
    /// How many of the batch's keys the leader has read.
    keys_read: usize,
    notes: Vec<Note>,
    views: Vec<(View<'a>, Reprieve)>,
    replies: Collector,
    /// A buffer that the new values of counters share, to save allocations.
    digits: BytesMut,
    seed: u64,
    steps: usize,
    /// An upper bound on the bytes that the changed keys take in the Paxos proposal.
    changed_bytes: usize,
    /// The error of the limit that has stopped the present connection's MULTI, or its command on several keys.
    /// [`NO_SCRIPT`] instead asks the sender for the texts of the scripts.
    refusal: Option<Reply>,
    limits: StepLimits,
    needs_long_step: bool,
    /// When the previous command ended, if it was timed by itself. That saves the next one a reading of the clock.
    lap_end: Option<Instant>,
    served: Vec<Served>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Note {
    is_changed: bool,
    /// Whether a command that is not [quiet](Call::is_quiet) has changed the key.
    is_loud: bool,
    /// The key's open working copy, as an index into [`State::views`].
    view: Option<u32>,
}

impl Batch {
    /// Runs the batch. `held` has an item for each of [`Batch::keys`], which is `None` if that key cannot be used now.
    /// If it is shorter, the commands on the remaining keys are left to a later batch.
    ///
    /// Changes to the pages of large collections are left in the page cache. If [a page was not in
    /// memory](PageCache::is_late), the results must be discarded. The commands still go on, so that one attempt
    /// requests the pages for all of them.
    #[must_use]
    pub fn run(&self, held: Vec<Option<Held>>, setting: Setting, page_cache: Option<&PageCache<'_>>) -> Ran {
        self.run_with(held, setting, page_cache, None)
    }

    /// Like [`Batch::run`], with a source of further keys. Without `outside`, commands that may use keys they do not
    /// name, such as scripts, are not run.
    #[must_use]
    pub fn run_with(
        &self,
        mut held: Vec<Option<Held>>,
        setting: Setting,
        page_cache: Option<&PageCache<'_>>,
        outside: Option<Outside<'_>>,
    ) -> Ran {
        if let Some(scripts) = outside.and_then(|outside| outside.scripts) {
            // A text that does not compile gives its error later, when it is run.
            self.texts.iter().for_each(|text| drop(scripts.learn(text)));
        }
        let keys_read = held.len();
        held.resize(self.keys.len(), None);
        let mut state = State {
            batch: self,
            setting,
            page_cache,
            outside,
            joined: Joined::default(),
            notes: vec![Note::default(); held.len()],
            held,
            keys_read,
            views: Vec::new(),
            replies: Collector::new(self, setting),
            digits: BytesMut::new(),
            seed: self.seed,
            steps: 0,
            changed_bytes: 0,
            refusal: None,
            limits: page_cache.map(PageCache::limits).unwrap_or_default(),
            needs_long_step: false,
            lap_end: None,
            served: Vec::new(),
        };
        let mut start = 0;
        for (run, &end) in (0..).zip(&self.run_ends) {
            state.run(run, &self.steps[start..end]);
            start = end;
        }
        state.finish()
    }
}

impl<'a> State<'a> {
    fn run(&mut self, run: u32, steps: &[Step]) {
        let journal = self.page_cache.and_then(PageCache::journal);
        let mut steps = steps.iter();
        let ended = steps.by_ref().enumerate().try_for_each(|(command, step)| {
            journal.into_iter().for_each(|journal| journal.go_to(Point::of(run, command)));
            self.step(step).map(|()| self.replies.add(step.writes))
        });
        if self.setting.planted.is(Mutant::RunPastUnusableKey) && ended == Err(Stop::Barred) {
            steps.filter(|step| matches!(step.what, What::Quick(Verb::Set))).for_each(|step| {
                let _ = self.step(step);
            });
        }
        self.replies.discard();
        if let Some(error) = self.refusal.take() {
            self.replies.explain(&error);
        }
        self.replies.end_run(ended == Err(Stop::Barred));
        self.batch.stopwatch.iter().for_each(Stopwatch::end_run);
    }

    /// Runs a command and encodes its reply, or else changes nothing.
    #[inline]
    fn step(&mut self, step: &Step) -> Result<(), Stop> {
        let mentions = &self.batch.mentions[step.mentions.clone()];
        if mentions.iter().any(|it| self.held[it.place].is_none()) || (step.writes && !self.setting.writes) {
            let is_left_out = mentions.iter().any(|it| it.place >= self.keys_read);
            return Err(if is_left_out { Stop::Full } else { Stop::Barred });
        }
        // A late page voids this attempt, so it goes no further than the next one will.
        let may_outgrow =
            || self.batch.may_outgrow_receipt && !self.page_cache.is_some_and(PageCache::is_late);
        let may_write = || {
            self.changed_bytes + self.page_bytes() < REDIS_RUNS_BYTES
                && self.replies.can_keep_write(may_outgrow)
        };
        if self.replies.bytes() >= REDIS_RUNS_BYTES
            || self.steps >= REDIS_BATCH_STEPS
            || (step.writes && !may_write())
        {
            return Err(Stop::Full);
        }
        let last_end = self.lap_end.take();
        let began = if self.is_light(step, mentions) { None } else { last_end.or_else(|| self.now()) };
        let ended = match (&step.what, mentions) {
            (What::Quick(verb), _) => self.quick(*verb, mentions),
            (What::Call(call), [only]) if !call.reaches() => self.call(call, only.place, step.writes),
            (What::Call(call), _) => self.together(std::slice::from_ref(call), mentions, (false, false)),
            (What::Pop(pop), _) => self.pop(pop, mentions, step.writes),
            (What::Multi(multi), _) => self.multi(multi, mentions, step.writes),
        };
        if let Some(began) = began {
            self.lap_end = self.end_lap(began, step, ended.is_ok());
        }
        ended
    }

    /// Whether a command takes too little time to be timed by itself: it is quick, and has one key without pages.
    #[inline]
    fn is_light(&self, step: &Step, mentions: &[Mention]) -> bool {
        let is_paged =
            |place: usize| stored(&self.held[place]).is_some_and(|it| it.kind == Kind::PagedString);
        matches!((&step.what, mentions), (What::Quick(_), [only]) if !is_paged(only.place))
    }

    fn now(&self) -> Option<Instant> {
        self.batch.stopwatch.as_ref().map(Stopwatch::now)
    }

    #[inline(never)]
    fn end_lap(&self, began: Instant, step: &Step, is_answered: bool) -> Option<Instant> {
        let command = (is_answered.then(|| self.replies.count()), step.mentions.len());
        Some(self.batch.stopwatch.as_ref()?.end_command(began, command, || self.batch.describe(step)))
    }

    #[inline]
    fn quick(&mut self, verb: Verb, mentions: &[Mention]) -> Result<(), Stop> {
        if !self.views.is_empty() {
            mentions.iter().for_each(|mention| self.close(mention.place));
        }
        let (bytes, first) = (&self.batch.bytes, &mentions[0]);
        let reply = match verb {
            Verb::Get | Verb::MGet => return self.get(mentions, verb == Verb::MGet),
            Verb::Set | Verb::MSet | Verb::Incr | Verb::IncrBy if self.setting.is_full => Err(KEYSPACE_FULL),
            Verb::Set | Verb::MSet => {
                if mentions.iter().any(|mention| mention.value.len() > self.setting.value_bytes_max) {
                    return Err(Stop::Barred);
                }
                for Mention { place, value } in mentions {
                    self.note(*place, Event::of_set);
                    let bytes = bytes.slice(value.clone());
                    self.store(*place, Some(Stored { kind: Kind::String, bytes, expiry_ms: None }));
                }
                Ok(Reply::OK)
            }
            Verb::Incr => self.add(first.place, 1),
            Verb::IncrBy => integer(&bytes[first.value.clone()]).and_then(|by| self.add(first.place, by)),
            Verb::Del => Ok(Reply::count(mentions.iter().filter(|it| self.delete(it.place)).count())),
            Verb::Versions => Ok(versions(mentions.iter().flat_map(|it| &self.held[it.place]))),
            Verb::Call
            | Verb::Multi
            | Verb::Guard
            | Verb::Text
            | Verb::Pop
            | Verb::EarlyPop
            | Verb::Count
            | Verb::List => {
                return Err(Stop::Barred);
            }
        };
        let (Ok(reply) | Err(reply)) = reply;
        self.answer(&reply)
    }

    #[inline]
    fn get(&mut self, mentions: &[Mention], is_array: bool) -> Result<(), Stop> {
        let (out, bytes_max) = (self.replies.out(), self.limits.bytes(REPLY_BYTES_MAX));
        if is_array {
            encode_array(mentions.len(), out);
        }
        let mut late_bytes = 0;
        let fits = mentions.iter().all(|mention| match stored(&self.held[mention.place]) {
            Some(Stored { kind: Kind::PagedString, bytes, .. })
                if self.setting.planted.is(Mutant::GetStringHead) =>
            {
                encode_bulk(bytes, out, bytes_max)
            }
            Some(Stored { kind: Kind::PagedString, bytes, .. }) => {
                let length = Kind::PagedString.length_of(bytes);
                let has_room = out.len() + late_bytes + length <= bytes_max;
                let Some(page_cache) = self.page_cache.filter(|_| has_room) else { return false };
                self.steps += length;
                let string = whole_string(self.joined.key(self.batch, mention.place), bytes, page_cache);
                // A late page voids the replies. The next keys are still read, to ask for their pages.
                late_bytes += if string.is_some() { 0 } else { length };
                string.map_or(page_cache.is_late(), |string| encode_bulk(&string, out, bytes_max))
            }
            Some(Stored { kind: Kind::String, bytes, .. }) => encode_bulk(bytes, out, bytes_max),
            Some(_) if !is_array => encode(&Reply::WRONG_TYPE, out, bytes_max),
            Some(_) | None => encode(&Reply::Nil, out, bytes_max),
        });
        if !fits || out.len() > bytes_max {
            self.refusal = self.batch.is_long.then(reply_too_large);
            return Err(Stop::Barred);
        }
        let hits = mentions.iter().filter(|mention| stored(&self.held[mention.place]).is_some()).count();
        self.page_cache.into_iter().for_each(|it| it.count(Lookups::among(mentions.len(), hits)));
        Ok(())
    }

    fn add(&mut self, place: usize, by: i64) -> Result<Reply, Reply> {
        let (held, expiry_ms) = match stored(&self.held[place]) {
            None => (0, None),
            Some(Stored { kind: Kind::String, bytes, expiry_ms }) => (integer(bytes)?, *expiry_ms),
            Some(Stored { kind: Kind::PagedString, .. }) => return Err(Reply::NOT_AN_INTEGER),
            Some(_) => return Err(Reply::WRONG_TYPE),
        };
        let sum = add_integers(held, by)?;
        let (mut text, mut first, mut rest) = ([b'-'; 20], 20, sum.unsigned_abs());
        while rest > 0 || first == text.len() {
            first -= 1;
            (text[first], rest) = (b'0' + (rest % 10) as u8, rest / 10);
        }
        if self.digits.capacity() < text.len() {
            self.digits = BytesMut::with_capacity(512);
        }
        self.digits.extend_from_slice(&text[first - usize::from(sum < 0)..]);
        let bytes = self.digits.split().freeze();
        self.note(place, |before| before.is_none().then_some(Event::NEW).into_iter().chain([Event::INCRBY]));
        self.store(place, Some(Stored { kind: Kind::String, bytes, expiry_ms }));
        Ok(Reply::Integer(sum))
    }

    fn delete(&mut self, place: usize) -> bool {
        self.page_cache.into_iter().for_each(|page_cache| page_cache.cancel_loans(self.key(place)));
        let exists = stored(&self.held[place]).is_some();
        if exists {
            self.note(place, |_| [Event::DEL]);
            self.store(place, None);
        }
        exists
    }

    /// Records the keyspace events of a command such as SET or DEL that is about to change a key. The events may depend
    /// on the kind of the key's old value.
    #[inline]
    fn note<E: IntoIterator<Item = Event>>(&self, place: usize, events: impl FnOnce(Option<Kind>) -> E) {
        if let Some(journal) = self.page_cache.and_then(PageCache::journal) {
            let (key, before) = (&self.batch.keys[place].key, stored(&self.held[place]).map(|it| it.kind));
            events(before).into_iter().for_each(|event| journal.note(key, event));
        }
    }

    /// Runs a command that has one key on that key's working copy (view), which is opened if necessary.
    fn call(&mut self, call: &Call, place: usize, writes: bool) -> Result<(), Stop> {
        let at = self.notes[place].view.unwrap_or_else(|| {
            let mut view = self.view();
            let reprieve = self.load(place, &mut view);
            self.views.push((view, reprieve));
            self.views.len() as u32 - 1
        });
        self.notes[place].view = Some(at);
        let (key, view) = (&self.batch.keys[place].key, &mut self.views[at as usize].0);
        let checkpoint =
            (writes && view.may_reply_at_length(key, call.args.len())).then(|| view.checkpoint(key));
        let before = (view.work().steps(), view.changed_bytes());
        let shares_budget = self.page_cache.is_some_and(PageCache::is_used);
        let reply = call.run(view);
        self.steps += view.work().steps() - before.0;
        if shares_budget && is_over_budget(&reply) {
            return Err(Stop::Full);
        }
        self.needs_long_step |= is_about_size(&reply);
        let growth = view.changed_bytes().saturating_sub(before.1);
        // Of the commands that change only a TTL, GETEX alone answers a string, and that is its key's.
        if matches!(reply, Reply::Bulk(_))
            && call.spec.flags.has(Flags::TIMES)
            && self.limits.has_fitted_pages()
            && let Some(head) = view.string_head(key)
        {
            self.replies.refer(place, head);
        }
        self.changed_bytes += if writes { growth + self.entry_bytes(place) } else { 0 };
        let answered = self.answer(&reply);
        if answered.is_ok()
            && (checkpoint.is_some() || !writes)
            && let Err(error) = self.hold_reply(&reply, writes)
        {
            self.replies.discard();
            checkpoint.into_iter().for_each(|to| self.views[at as usize].0.roll_back(key, to));
            return if shares_budget { Err(Stop::Full) } else { self.answer(&error) };
        }
        answered.or_else(|stop| {
            self.replies.discard();
            self.needs_long_step = true;
            match checkpoint {
                Some(checkpoint) => self.views[at as usize].0.roll_back(key, checkpoint),
                // The write cannot be undone, so its reply must not be an error that says it had no effect.
                None if writes => {
                    self.replies.out().push(LOST);
                    return Ok(());
                }
                None => {}
            }
            Err(stop)
        })
    }

    /// Runs a blocking pop. A key looks missing to it if clients that have waited longer need all the key's elements.
    fn pop(&mut self, pop: &Pop, mentions: &[Mention], writes: bool) -> Result<(), Stop> {
        let mut hidden = BTreeSet::new();
        for (&Mention { place, .. }, &ahead) in mentions.iter().zip(&pop.ahead).filter(|it| *it.1 > 0) {
            self.close(place);
            let gone = self.served.iter().filter(|it| it.place == place && it.ahead < ahead).count();
            let (ahead, planted) = (ahead.saturating_sub(gone), self.setting.planted);
            hidden.extend(
                pop.leaves(&self.batch.keys[place].key, stored(&self.held[place]), ahead, planted)
                    .then_some(place),
            );
        }
        match &Vec::from_iter(mentions.iter().filter(|it| !hidden.contains(&it.place)).cloned())[..] {
            [only] => self.call(&pop.call, only.place, writes),
            seen => self.together(std::slice::from_ref(&pop.call), seen, (false, false)),
        }?;
        let start = self.replies.bytes();
        if has_elements(&self.replies.out()[start..]) {
            let served =
                |(it, &ahead): (&Mention, &usize)| Served { place: it.place, waiter: pop.waiter, ahead };
            self.served.extend(mentions.iter().zip(&pop.ahead).map(served));
        }
        Ok(())
    }

    fn multi(&mut self, multi: &Multi, mentions: &[Mention], writes: bool) -> Result<(), Stop> {
        let planted = self.setting.planted;
        for (at, &(place, mark)) in multi.guards.iter().enumerate() {
            self.close(place);
            // The quiet versions may end with one that is undecided, and that a read does not see yet.
            let is_same = |held: &Held| match (mark, multi.quiet.get(at)) {
                (Mark::Value { version, expiry_ms }, Some(Some(quiet)))
                    if quiet.contains(&version) && quiet.contains(&held.version) =>
                {
                    held.is_unchanged_since(Mark::Value { version: held.version, expiry_ms }, planted)
                }
                _ => held.is_unchanged_since(mark, planted),
            };
            let Note { is_changed, is_loud, .. } = self.notes[place];
            let holds = !(is_changed && is_loud) && self.held[place].as_ref().is_some_and(is_same);
            if !holds && !planted.is(Mutant::IgnoreGuard) {
                return self.answer(&Reply::NilArray);
            }
        }
        encode_array(multi.calls.len(), self.replies.out());
        self.together(&multi.calls, mentions, (true, writes && !planted.is(Mutant::CutMulti)))
    }

    /// Runs commands on one working copy (view) of all their keys. If `is_whole` is set and a limit refuses one
    /// command, none takes effect.
    fn together(
        &mut self,
        calls: &[Call],
        mentions: &[Mention],
        (is_multi, is_whole): (bool, bool),
    ) -> Result<(), Stop> {
        let mut outside =
            if calls.iter().any(Call::reaches) { Some(self.prepare_to_reach(calls)?) } else { None };
        // The index lacks the changes of this batch. A command that needs it is sent again, as the first of its batch.
        let has_changes = self.changed_bytes > 0 && !self.setting.planted.is(Mutant::ListBehindChanges);
        let is_behind = outside.as_mut().and_then(|it| it.index.take_if(|_| has_changes)).is_some();
        let mut view = self.view();
        let mut places: Vec<_> = mentions.iter().map(|it| (it.place, Reprieve::default())).collect();
        // A view loads keys fastest in sorted order.
        places.sort_unstable_by_key(|&(place, _)| self.key(place));
        places.dedup_by_key(|&mut (place, _)| place);
        for (place, reprieve) in &mut places {
            self.close(*place);
            *reprieve = self.load(*place, &mut view);
        }
        let others = outside.map(|outside| {
            let lent = Lent { held: take(&mut self.held), joined: take(&mut self.joined), ..Lent::default() };
            Others {
                outside,
                batch: self.batch,
                now: self.setting.now,
                keys: RefCell::new(lent),
                listings: listings_of(calls),
            }
        });
        let (mut view, is_whole) =
            (view.within(others.as_ref().map(|it| it as _)), is_whole || others.is_some());
        let (before, page_bytes) = (
            self.page_cache.map(|page_cache| (page_cache, page_cache.mark(), page_cache.is_used())),
            self.page_bytes(),
        );
        let writes = self.setting.writes;
        let refusal = calls.iter().enumerate().find_map(|(index, call)| {
            let (began, reply) = (is_multi.then(|| self.now()).flatten(), call.run(&mut view));
            view.journal().into_iter().for_each(Journal::end_step);
            let answered = self.answer(&reply).map_err(|_| TOO_LARGE);
            if let Some((stopwatch, began)) = self.batch.stopwatch.as_ref().zip(began) {
                stopwatch.end_member(began, index, call);
            }
            let held = answered.and_then(|()| self.hold_reply(&reply, writes));
            view.over_limit().filter(|_| is_whole).cloned().or(held.err())
        });
        let lack = others.as_ref().and_then(|others| others.keys.borrow_mut().lack.take());
        let is_barred = others.as_ref().is_some_and(|others| self.take_back(others.keys.take(), &mut places));
        self.steps += view.work().steps();
        let bytes = view.changed_bytes() + places.iter().map(|it| self.entry_bytes(it.0)).sum::<usize>();
        let is_too_large = bytes + self.page_bytes().saturating_sub(page_bytes)
            > self.limits.bytes_with_value(REDIS_RUNS_CHANGED_BYTES_MAX - REDIS_RUNS_BYTES);
        let refusal = lack.as_ref().map(Lack::reply).or(refusal).or(is_too_large.then_some(TOO_MANY_PAGES));
        // The command may have hit a limit that earlier commands of the batch have used up. It then runs in the next
        // batch.
        let is_full = (before.is_some_and(|it| it.2)
            && (view.over_limit().is_some_and(is_over_budget) || refusal == Some(TOO_MUCH_MEMORY)))
            || (others.is_some() && self.replies.bytes() > 0 && refusal == Some(TOO_LARGE));
        if let Some(error) =
            refusal.as_ref().or(view.over_limit()).filter(|_| !is_full && !is_barred && lack.is_none())
        {
            self.needs_long_step |= is_about_size(error);
        }
        if refusal.is_some() || is_full {
            before.into_iter().for_each(|(page_cache, mark, _)| page_cache.undo(mark));
            return match refusal {
                _ if is_barred && is_behind => Err(Stop::Full),
                _ if is_barred => {
                    let is_unrepaired = outside.and_then(|it| it.index).is_some_and(KeyIndex::is_unrepaired);
                    self.refusal = is_unrepaired.then_some(Reply::fixed_error(UNREPAIRED));
                    Err(Stop::Barred)
                }
                // The limit's error is final, since running the commands at another node would only cost as much again.
                Some(error) if (others.is_some() || error == TOO_MUCH_MEMORY) && !is_full => {
                    self.replies.discard();
                    self.answer(&if is_multi { error.discarding_multi() } else { error })
                }
                refusal => {
                    self.refusal = refusal.filter(|_| !is_full);
                    Err(if is_full { Stop::Full } else { Stop::Barred })
                }
            };
        }
        let quiet: BTreeSet<_> = view.quiet_keys().cloned().collect();
        for (key, stored) in view.take_changes() {
            if let Ok(at) = places.binary_search_by_key(&&key, |&(place, _)| self.key(place)) {
                self.store_as(!quiet.contains(&key), places[at].0, places[at].1.revoke(stored));
            }
        }
        Ok(())
    }

    /// Prepares for commands that may use any key, such as scripts. Checks that they can run, and writes back all open
    /// working copies, so that they see current values.
    fn prepare_to_reach(&mut self, calls: &[Call]) -> Result<Outside<'a>, Stop> {
        let outside = self.outside.ok_or(Stop::Barred)?;
        for digest in calls.iter().filter_map(Digest::in_call) {
            if !outside.scripts.ok_or(Stop::Barred)?.knows(digest) {
                self.refusal = Some(NO_SCRIPT);
                return Err(Stop::Full);
            }
        }
        self.close_all();
        Ok(outside)
    }

    /// Takes the batch's keys back after a script or a SORT has borrowed them, and adds the keys that it has fetched to
    /// `places`. Returns whether a command needed something that is not available in this batch.
    fn take_back(
        &mut self,
        Lent { held, joined, fetched, is_barred, .. }: Lent,
        places: &mut Vec<(usize, Reprieve)>,
    ) -> bool {
        (self.held, self.joined) = (held, joined);
        self.notes.resize(self.held.len(), Note::default());
        if !fetched.is_empty() {
            places.extend(fetched);
            places.sort_unstable_by_key(|&(place, _)| self.key(place));
        }
        is_barred
    }

    #[inline]
    fn answer(&mut self, reply: &Reply) -> Result<(), Stop> {
        let (out, bytes_max) = (self.replies.out(), self.limits.bytes(REPLY_BYTES_MAX));
        if encode(reply, out, bytes_max) && out.len() <= bytes_max { Ok(()) } else { Err(Stop::Barred) }
    }

    /// Counts the memory of the reply that was just encoded, once the batch's replies are long.
    #[inline]
    fn hold_reply(&mut self, reply: &Reply, is_kept: bool) -> Result<(), Reply> {
        match self.page_cache.filter(|_| self.replies.out().len() > UNCOUNTED_REPLY_BYTES) {
            // An error takes the place of a reply that had no room, so it must not be refused in turn.
            Some(page_cache) if !matches!(reply, Reply::Error(_)) => page_cache.hold_reply(reply, is_kept),
            Some(_) | None => Ok(()),
        }
    }

    /// An empty working copy (view) for commands, with a random seed of its own.
    fn view(&mut self) -> View<'a> {
        self.seed = self.seed.wrapping_add(1 << 32);
        View::new(self.setting.now.0, self.seed, self.setting.value_bytes_max)
            .with_page_cache(self.page_cache)
            .full_if(self.setting.is_full)
    }

    #[inline]
    fn page_bytes(&self) -> usize {
        self.page_cache.map_or(0, PageCache::written_bytes)
    }

    fn load(&self, place: usize, view: &mut View<'_>) -> Reprieve {
        let mut value = stored(&self.held[place]).cloned();
        let reprieve = Reprieve::grant(&mut value, self.setting.now);
        view.load(self.key(place).clone(), value);
        reprieve
    }

    /// Writes back the change from a key's open working copy (view), if it has one.
    fn close(&mut self, place: usize) {
        let Some(at) = self.notes[place].view.take() else { return };
        let (view, reprieve) = &mut self.views[at as usize];
        let is_loud = view.quiet_keys().next().is_none();
        let change = view.take_changes().next().map(|(_, stored)| reprieve.revoke(stored));
        if let Some(stored) = change {
            self.store_as(is_loud, place, stored);
        }
    }

    #[inline]
    fn store(&mut self, place: usize, stored: Option<Stored>) {
        self.store_as(true, place, stored);
    }

    #[inline]
    fn store_as(&mut self, is_loud: bool, place: usize, stored: Option<Stored>) {
        // XGROUP CREATE can also create its stream, and that is never quiet.
        self.notes[place].is_loud |= is_loud || self::stored(&self.held[place]).is_none();
        self.changed_bytes +=
            self.entry_bytes(place) + stored.as_ref().map_or(0, |stored| stored.bytes.len());
        self.notes[place].is_changed = true;
        if let Some(held) = &mut self.held[place] {
            held.stored = stored;
        }
    }

    #[inline]
    fn entry_bytes(&self, place: usize) -> usize {
        ENTRY_BYTES + self.key(place).len()
    }

    #[inline]
    fn key(&self, place: usize) -> &bytes::Bytes {
        self.joined.key(self.batch, place)
    }

    fn close_all(&mut self) {
        if !self.views.is_empty() {
            (0..self.notes.len()).for_each(|place| self.close(place));
            self.views.clear();
        }
    }

    fn finish(mut self) -> Ran {
        self.close_all();
        let mut changes = Vec::with_capacity(if self.setting.writes { self.held.len() } else { 0 });
        let quiet = (0..self.notes.len())
            .filter(|&at| self.notes[at].is_changed && !self.notes[at].is_loud)
            .collect();
        let keys = self.held.into_iter().zip(self.notes).enumerate();
        changes.extend(
            keys.filter(|(_, (_, note))| note.is_changed)
                .filter_map(|(place, (held, _))| held.map(|held| (place, held.stored))),
        );
        Ran {
            replies: self.replies.finish(),
            changes,
            quiet,
            needs_long_step: self.needs_long_step,
            served: self.served,
        }
    }
}

/// The results of KEYS, SCAN or DBSIZE that were collected for a script in advance. They are sent in place of the
/// script's text, and only if it is the sole call: see [`Commands::push_listed`](super::Commands::push_listed).
fn listings_of(calls: &[Call]) -> Listings {
    let [call] = calls else { return Listings::default() };
    Digest::in_call(call).and(call.args.last().cloned()).and_then(Listings::decode).unwrap_or_default()
}

/// Whether a reply is the error of a size limit that is higher when the command is run again as a long step.
#[inline]
#[must_use]
pub fn is_about_size(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(_))
        && *reply != TOO_MUCH_MEMORY
        && (is_over_budget(reply)
            || crate::scripts::is_ended(reply)
            || [TOO_LARGE, TOO_MUCH_WRITTEN, reply_too_large()].contains(reply))
}

#[inline]
fn stored(held: &Option<Held>) -> Option<&Stored> {
    held.as_ref()?.stored.as_ref()
}
