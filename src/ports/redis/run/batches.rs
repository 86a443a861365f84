//! Batches the commands of all connections for their leaders. A *group* is the shards of a keyspace that have the same
//! owners, and a *run* is one connection's consecutive commands whose keys are in one group.
//!
//! ```text
//! submission --its first commands share a group--> open batch --due, or full--> in flight --> replies
//!   ^                                                                              |
//!   '---------------------- the batch had no room for it --------------------------'
//! ```
//! Each group of a keyspace has one open batch of writes and one of reads. An open batch is due when none of its kind
//! is in flight, so each round trip collects the next batch. It is also due when the last batch has been in flight for
//! [`REDIS_BATCH_WAIT_MS`]. A batch of one write is sent in a [cheaper form](super::lone).

use super::Runner;
use super::ask::Ask;
use super::errors::{REPLY_LOST, UNEXPECTED, refusal};
use super::flights::{Binding, Flights, Owner};
use super::invariants::ensure;
use super::io::{Database, JobId, Local, Replies, id_of};
use super::lone;
use super::scatters::{PartId, Scatters, Split};
use crate::limits::{REDIS_BATCH_WAIT_MS, REDIS_SENT_WORD_BYTES};
use bytes::Bytes;
use gtstore_protocol::limits::FRAME_BYTES_FREE;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Level, sector_of_slot};
use gtstore_protocol::splitmix::SplitMix;
use gtstore_protocol::types::{Instant, KeyspaceId, SectorId};
use gtstore_protocol::wire::client::{DataResult, KeyResult, Rejection};
use gtstore_protocol::wire::peer::{Point, Spot};
use gtstore_values::TOO_MUCH_MEMORY;
use gtstore_values::call::Call;
use gtstore_values::limits::UNCOUNTED_REPLY_BYTES;
use gtstore_values::reply::Reply;
use gtstore_values::runs::{Commands, Draft, Progress, Run, Terms, address, decode_progress};
use gtstore_values::single_key::decoding_bytes;
use gtstore_values::timing::{Spent, Timings};
use slab::Slab;
use std::collections::BTreeMap;

/// The destination and kind of a batch. Commands can share a batch only if their routes are equal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Route {
    keyspace: KeyspaceId,
    group: SectorId,
    /// Commands that write and commands that only read travel in separate batches.
    writes: bool,
}

/// One connection's commands, waiting to be batched. The longest prefix whose keys have the same owners goes into one
/// batch.
#[derive(Debug)]
pub(super) struct Submission {
    pub(super) reply_to: ReplyTo,
    pub(super) database: Database,
    pub(super) commands: Box<Commands>,
}

/// One connection's commands, of which the first `count` are in a batch.
#[derive(Debug)]
struct BatchedRun {
    submission: Submission,
    /// How many of the submission's commands are in the batch.
    count: usize,
}

/// A batch that awaits its leader's answer.
#[derive(Debug)]
struct SentBatch {
    route: Route,
    seed: u64,
    runs: Vec<BatchedRun>,
    /// If its only command has gone straight to its key: the microseconds that this node has spent on that.
    lone_us: Option<u64>,
    /// When it was sent; `None` if commands are not timed.
    sent_at: Option<Instant>,
}

/// One connection's commands after their batch has ended, or after they were found unfit for a batch.
#[derive(Debug)]
pub(super) struct EndedRun {
    pub(super) submission: Submission,
    /// The replies to the first commands; `None` if the first command cannot be batched, and needs a task of its own.
    pub(super) replies: Option<Replies>,
    pub(super) spent: Spent,
    /// Where the run has begun in its batch.
    pub(super) spot: Option<Spot>,
}

/// The leading commands that can go to one leader together, and the route of the batch that they may join.
struct RoutedRun {
    route: Route,
    run: Run,
}

/// Who awaits the replies to commands that were submitted for a batch.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReplyTo {
    Job(JobId),
    Task(usize),
    /// A task that has no other way to execute its commands. If they exceed a limit, it gets that error as the reply.
    LastRun(usize),
    /// A job whose reads go to several groups at once.
    Part(PartId),
    /// Nobody awaits the replies. This occurs only with a deliberate bug that the simulator switches on.
    Nobody,
}

#[derive(Debug, Default)]
pub(super) struct Batches {
    /// A queue for each route that has a batch open or in flight.
    routes: BTreeMap<Route, Queue>,
    /// The batches in flight. A batch's index here is part of the internal key that it is sent to, so no two of them
    /// use the same key.
    in_flight: Slab<SentBatch>,
    arrived: Vec<Submission>,
    /// Commands that must be sent again because the leader had no room for them in their batch. Each list gets a new
    /// batch, so that at least its first entry is served.
    returned: Vec<Vec<Submission>>,
    /// The commands that have been answered or cannot be batched, for the runner to take.
    pub(super) ended: Vec<EndedRun>,
    pub(super) scatters: Scatters,
    /// The memory that this node has for sending one connection's commands, and for decoding their replies.
    memory_bytes: usize,
}

#[derive(Debug, Default)]
struct Queue {
    draft: Draft,
    /// The commands in the batch that is being filled, by connection.
    runs: Vec<BatchedRun>,
    in_flight: usize,
    /// The batch that is being filled is sent at this time, even if earlier batches are still in flight.
    wait_until: Instant,
}

/// What sending a batch needs.
pub(super) struct SendContext<'a> {
    pub(super) local: &'a Local<'a>,
    pub(super) flights: &'a mut Flights,
    pub(super) random: &'a mut SplitMix,
}

impl Batches {
    pub(super) fn push(&mut self, submission: Submission) {
        self.arrived.push(submission);
    }

    /// Puts the submissions into batches, and sends the batches that are due.
    pub(super) fn advance(&mut self, cx: &mut SendContext<'_>) {
        self.memory_bytes = cx.local.node.step_memory_bytes();
        if self.scatters.is_due() {
            self.scatters.advance(cx.local, &mut self.arrived, &mut self.ended);
        }
        for submissions in std::mem::take(&mut self.returned) {
            self.send_if(|_| true, cx);
            submissions.into_iter().for_each(|submission| self.add(submission, cx));
        }
        let mut arrived = std::mem::take(&mut self.arrived);
        arrived.drain(..).for_each(|submission| self.add(submission, cx));
        self.arrived = arrived;
        let now = cx.local.now.mono;
        self.send_if(|queue| queue.in_flight == 0 || queue.wait_until <= now, cx);
    }

    /// Takes the leader's answer to a batch. If that has no times, each connection's commands share the time until the
    /// answer, so that a slow command is still logged.
    pub(super) fn answer(&mut self, now: Instant, batch_id: usize, result: &DataResult) {
        let SentBatch { route, seed, mut runs, lone_us, sent_at } = self.take_sent(batch_id);
        let waited_us = sent_at.map_or(0, |at| now.micros_since(at));
        if let Some(BatchedRun { mut submission, .. }) = runs.pop_if(|_| lone_us.is_some()) {
            let Some(reply) = lone::reply(result) else {
                submission.commands.keep_in_batch();
                return self.arrived.push(submission);
            };
            let set_us = lone_us.filter(|_| matches!(KeyResult::of(result), KeyResult::Stored));
            let spent = Spent::of_us(lone::ran_us(result).or(set_us).unwrap_or(waited_us));
            return self.end_timed(submission, Replies::Same(1, reply), spent, None);
        }
        let KeyResult::Redis(replies) = KeyResult::of(result) else { return self.fail(runs, &UNEXPECTED) };
        let (mut encoded, count) = (replies.encoded(), runs.len());
        let (batch_bytes, timings) = (encoded.len(), Timings::split_off(&mut encoded));
        let is_timed = encoded.len() < batch_bytes;
        let Some(progress) = decode_progress(encoded).filter(|all| all.len() == count) else {
            return self.fail(runs, &REPLY_LOST);
        };
        let mut left_out = Vec::new();
        for (run, ((batched, progress), spent)) in
            (0..).zip(runs.into_iter().zip(progress).zip(timings.by_run()))
        {
            let BatchedRun { mut submission, count: sent } = batched;
            let Progress { count, mut replies, is_barred } = progress;
            let spot = Some(Spot { batch: seed, point: Point::of(run, 0) });
            let spent = if is_timed { spent } else { Spent::of_us(waited_us / count.max(1) as u64) };
            submission.commands.note_progress(count, sent);
            if is_barred {
                submission.commands.set_apart(count);
            }
            // Copy the replies out of a large answer, unless they are most of it. A client that does not read would
            // otherwise keep the replies of all others in memory, where no cap counts them.
            if batch_bytes > FRAME_BYTES_FREE.max(replies.len() + replies.len() / 4) {
                replies = Bytes::copy_from_slice(&replies);
            }
            // The leader may have more free memory than this node. The reply to a write is delivered all the same,
            // because it may have the only copy of popped elements.
            let is_too_large = replies.len() > UNCOUNTED_REPLY_BYTES
                && !route.writes
                && decoding_bytes(&replies) > self.memory_bytes;
            match count {
                1 if is_too_large => {
                    self.end_timed(submission, Replies::Same(1, TOO_MUCH_MEMORY), spent, spot);
                }
                // Only the last reply can be so large. Its command is sent again, as the first.
                2.. if is_too_large => {
                    self.end_timed(
                        submission,
                        Replies::Encoded(count.min(sent + 1) - 1, replies),
                        spent,
                        spot,
                    );
                }
                // The leader does not know the command's script, so it is sent again with its text.
                0 if !is_barred && !replies.is_empty() => match submission.commands.spell_out() {
                    true => self.arrived.push(submission),
                    false => self.end(submission, None),
                },
                0 if matches!(submission.reply_to, ReplyTo::LastRun(_)) && !replies.is_empty() => {
                    self.end(submission, Some(Replies::Encoded(1, replies)));
                }
                0 if is_barred => self.end(submission, None),
                0 => left_out.push(submission),
                _ => self.end_timed(submission, Replies::Encoded(count.min(sent), replies), spent, spot),
            }
        }
        // The leader reads all keys of a batch, even for commands that it then leaves out. So those are sent again in
        // batches no larger than the part that it has served this time.
        let served = (count - left_out.len()).max(1);
        while !left_out.is_empty() {
            self.returned.push(left_out.drain(..served.min(left_out.len())).collect());
        }
    }

    /// Takes back a batch whose keyspace a flush has replaced, and batches its commands anew.
    pub(super) fn take_back(&mut self, batch_id: usize) {
        let SentBatch { runs, .. } = self.take_sent(batch_id);
        self.arrived.extend(runs.into_iter().map(|run| run.submission));
    }

    /// Takes the final refusal of a batch.
    pub(super) fn refuse(&mut self, batch_id: usize, reason: Rejection) {
        let SentBatch { mut runs, .. } = self.take_sent(batch_id);
        match reason {
            // These refusals may not apply to every command of the batch, so each is retried as a task of its own. A
            // full disk still allows reads and pops. The limit on values applies to each command separately. A lost
            // majority may concern only the sector to which the batch was addressed. A mirror's copy allows reads.
            Rejection::DiskFull { .. }
            | Rejection::OutOfMemory
            | Rejection::ValueTooLarge { .. }
            | Rejection::ReadOnly
            | Rejection::MajorityLost => {
                runs.iter_mut().for_each(|run| run.submission.commands.note_progress(0, run.count));
                let (last, others): (Vec<_>, Vec<_>) =
                    runs.into_iter().partition(|run| matches!(run.submission.reply_to, ReplyTo::LastRun(_)));
                others.into_iter().for_each(|run| self.end(run.submission, None));
                self.fail(last, &refusal(reason));
            }
            _ => self.fail(runs, &refusal(reason)),
        }
    }

    pub(super) fn is_due(&self) -> bool {
        !(self.arrived.is_empty() && self.returned.is_empty() && self.ended.is_empty())
            || self.scatters.is_due()
            || self.routes.values().any(|queue| queue.in_flight == 0)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.routes.values().filter(|queue| !queue.runs.is_empty()).map(|queue| queue.wait_until).min()
    }

    /// Who awaits the replies of a batch in flight.
    pub(super) fn awaiting(&self, batch_id: usize) -> impl Iterator<Item = ReplyTo> {
        self.in_flight
            .get(batch_id)
            .into_iter()
            .flat_map(|sent| &sent.runs)
            .map(|run| run.submission.reply_to)
    }

    /// Every submission that is held here, in whichever state.
    pub(super) fn submissions(&self) -> impl Iterator<Item = &Submission> {
        let batched = self.batched_runs().map(|run| &run.submission);
        let waiting =
            self.arrived.iter().chain(self.returned.iter().flatten()).chain(self.scatters.submissions());
        batched.chain(waiting).chain(self.ended.iter().map(|ended| &ended.submission))
    }

    /// Checks that the batches are consistent with each other, and with the requests in flight to the local node.
    pub(super) fn check_invariants(&self, flights: &Flights) -> Result<(), String> {
        let mut flights_of = vec![0; self.in_flight.capacity()];
        for owner in flights.owners() {
            if let Owner::Batch(id) = owner {
                ensure!(
                    self.in_flight.contains(id),
                    "a flight belongs to batch {id}, which is not in flight"
                );
                flights_of[id] += 1;
            }
        }
        for (id, SentBatch { route, runs, .. }) in &self.in_flight {
            ensure!(flights_of[id] == 1, "batch {id} has {} flights", flights_of[id]);
            ensure!(!runs.is_empty(), "batch {id} has no runs");
            ensure!(self.routes.contains_key(route), "batch {id} is in flight, and {route:?} has no queue");
        }
        for (route, queue) in &self.routes {
            let sent = self.in_flight.iter().filter(|(_, batch)| batch.route == *route).count();
            ensure!(
                queue.in_flight == sent,
                "{route:?} counts {} batches in flight, and has {sent}",
                queue.in_flight
            );
            // An idle queue would keep `is_due` true for ever.
            ensure!(sent > 0 || !queue.runs.is_empty(), "{route:?} is idle, and still has a queue");
        }
        for BatchedRun { submission, count } in self.batched_runs() {
            let commands = submission.commands.len();
            ensure!((1..=commands).contains(count), "a run has {count} of {commands} commands");
        }
        self.scatters.check_invariants(self.submissions())
    }

    fn batched_runs(&self) -> impl Iterator<Item = &BatchedRun> {
        let open = self.routes.values().flat_map(|queue| &queue.runs);
        open.chain(self.in_flight.iter().flat_map(|(_, batch)| &batch.runs))
    }

    fn add(&mut self, submission: Submission, cx: &mut SendContext<'_>) {
        let lacks_memory = |call: Call| call.args.len() * REDIS_SENT_WORD_BYTES > self.memory_bytes;
        if submission.commands.bytes() > FRAME_BYTES_FREE
            && submission.commands.first_call().is_some_and(lacks_memory)
        {
            return self.end(submission, Some(Replies::Same(1, TOO_MUCH_MEMORY)));
        }
        let first = first_run(&submission.database, &submission.commands, cx.local, cx.local.time.is_some());
        let Some(RoutedRun { route, run }) = first else { return self.end(submission, None) };
        if submission.commands.watched_in.is_some_and(|keyspace| keyspace != route.keyspace) {
            return self.end(submission, None);
        }
        if run.count < submission.commands.len()
            && !run.writes
            && let Some(split) = Split::of(&submission, route.keyspace, cx.local)
        {
            return self.scatters.begin(submission, split).into_iter().for_each(|part| self.add(part, cx));
        }
        if cx.local.node.is_planted(Mutant::OverlapRuns) && run.count < submission.commands.len() {
            let (database, mut commands) = (submission.database.clone(), submission.commands.clone());
            (0..run.count).for_each(|_| _ = commands.pop());
            self.add(Submission { reply_to: ReplyTo::Nobody, database, commands }, cx);
        }
        let queue = self.routes.entry(route).or_default();
        if !queue.draft.has_room(&run) {
            queue.send(route, &mut self.in_flight, cx);
        }
        queue.draft.add(&submission.commands, &run);
        queue.runs.push(BatchedRun { submission, count: run.count });
    }

    fn send_if(&mut self, is_due: impl Fn(&Queue) -> bool, cx: &mut SendContext<'_>) {
        for (&route, queue) in self.routes.iter_mut().filter(|(_, queue)| is_due(queue)) {
            queue.send(route, &mut self.in_flight, cx);
        }
    }

    /// Removes a batch that is no longer in flight.
    fn take_sent(&mut self, batch_id: usize) -> SentBatch {
        let sent @ SentBatch { route, .. } = self.in_flight.remove(batch_id);
        if let Some(queue) = self.routes.get_mut(&route) {
            queue.in_flight -= 1;
            if queue.in_flight == 0 && queue.runs.is_empty() {
                self.routes.remove(&route);
            }
        }
        sent
    }

    fn fail(&mut self, runs: Vec<BatchedRun>, error: &Reply) {
        for BatchedRun { submission, count } in runs {
            self.end(submission, Some(Replies::Same(count, error.clone())));
        }
    }

    fn end(&mut self, submission: Submission, replies: Option<Replies>) {
        self.ended.push(EndedRun { submission, replies, spent: Spent::default(), spot: None });
    }

    fn end_timed(&mut self, submission: Submission, replies: Replies, spent: Spent, spot: Option<Spot>) {
        self.ended.push(EndedRun { submission, replies: Some(replies), spent, spot });
    }
}

impl Runner {
    /// Whether the batch with this seed awaits its leader's answer.
    pub(in crate::redis) fn awaits_batch(&self, seed: u64) -> bool {
        self.batches.in_flight.iter().any(|(_, batch)| batch.seed == seed)
    }
}

impl Queue {
    /// Sends the open batch, unless it is empty.
    fn send(&mut self, route: Route, in_flight: &mut Slab<SentBatch>, cx: &mut SendContext<'_>) {
        let [BatchedRun { submission: first, count }, others @ ..] = &self.runs[..] else { return };
        let (batch_id, local, seed) = (in_flight.vacant_key(), cx.local, cx.random.draw());
        let (mut draft, is_alone) = (std::mem::take(&mut self.draft), *count == 1 && others.is_empty());
        draft.shows_scripts = local.is_monitored && local.asks_for_times();
        draft.is_announced &= local.table.is_some_and(|table| table.level >= Level::THIRTEEN);
        let now = || local.node.command_clock().map(|clock| clock()).unwrap_or_default();
        let began = (is_alone && route.writes && !draft.is_announced).then(now);
        let lone = began.and_then(|_| lone::ask(&first.database, &first.commands, seed, local));
        let lone_us = began.filter(|_| lone.is_some()).map(|began| now().micros_since(began));
        let ask = lone.unwrap_or_else(|| {
            let sectors = local.table.map_or(1, |table| table.sectors.len());
            let key = address(route.group, sectors, id_of(local.node), batch_id as u32);
            Ask::reserved(&first.database, &key, draft.seal(seed))
        });
        cx.flights.start(ask, Owner::Batch(batch_id), Binding::To(route.keyspace));
        let sent_at = local.node.command_clock().map(|_| local.now.mono);
        in_flight.insert(SentBatch { route, seed, runs: std::mem::take(&mut self.runs), lone_us, sent_at });
        self.in_flight += 1;
        self.wait_until = local.now.mono.after_ms(REDIS_BATCH_WAIT_MS);
    }
}

/// Whether all these commands can go to one leader as a single run: consecutive commands whose keys have the same
/// owners. It assumes that the cluster's time is known.
pub(super) fn is_one_run(database: &Database, commands: &Commands, local: &Local<'_>) -> bool {
    first_run(database, commands, local, true).is_some_and(|first| first.run.count == commands.len())
}

/// The longest prefix of `commands` that can go to one leader together, and its route. `None` if there is no such
/// prefix, or if their database is not an existing strong keyspace.
fn first_run(
    database: &Database,
    commands: &Commands,
    local: &Local<'_>,
    knows_time: bool,
) -> Option<RoutedRun> {
    let table = local.table?;
    let (id, _) = table.keyspace(database.keyspace()).filter(|(id, _)| id.is_strong())?;
    let groups = local.node.groups_of(id);
    let terms = Terms { key_bytes_max: table.profile.key_bytes_max(), knows_time };
    let group_of = |slot| groups(sector_of_slot(slot, table.sectors.len()));
    let run = commands.run(terms, group_of)?;
    Some(RoutedRun { route: Route { keyspace: id, group: run.group, writes: run.writes }, run })
}
