//! Carries Redis commands out on the cluster, as requests to the local node (`docs/design/redis.md`).
//!
//! ```text
//! job --commands on keys of one group--> a run in that group's batch --> flights --> the local node
//!   '--anything else------------------> a task ---------------------------^
//! ```
//! # Tasks
//!
//! The sessions submit *jobs*. Most jobs are commands on keys, and join a batch as a *run*. Any other job becomes a
//! *task*: a state machine that names its next requests and is given their answers. A task that cannot do its job hands
//! it to another kind, with `Next::Become`. There are 19 kinds, and these twelve hand jobs over or receive them:
//!
//! ```text
//! MULTI; a blocked read of streams ------------------> Direct <--one key, or the first key exists-- Pop
//!                                                        |                                           |
//! commands on keys --> a run                             | cannot be a run                           |
//!                        | cannot be a run               v                                           |
//!                        '------------------------> general_task                                     |
//!                                                        |                                           |
//!       .----------------.---------------.---------------+----------------.                          |
//!       | GET, plain     | all           | XREADGROUP on | scripts, SORT  | LMOVE and                |
//!       | SET            | others        | many streams  | with patterns  | the like                 |
//!       v                v               v               |                v                          |
//!     Plain ----1----> Multi <---2--- GroupRead          |              Shift <--BLMOVE and the like-'
//!       |              | | |             |               |                |
//!       3              3 4 5             6               |                7
//!       v              | | |             v               |                |
//!    Eventual <--------' | '-----------> Across <--------+----------------'
//!                        |               | |  ^
//!    StreamByStream <----+               8 9  10
//!                        v               | v  |
//!     Listing ---11--> Rerun <-----------' Listed
//! ```
//! | arrow | when |
//! |---|---|
//! | 1 | The native get is refused for the value's kind: a collection, or a long string. |
//! | 2 | Every stream has the consumer group. |
//! | 3 | The keyspace is eventual. A MULTI is refused there. |
//! | 4 | A command is too large for one transaction. `Rerun` if its database is kept together, else an XREADGROUP. |
//! | 5 | A command cannot be split by key, a key is too long, or a MULTI exceeds a limit of the transaction. |
//! | 6 | The options are too long to be repeated for each stream. |
//! | 7 | The move was refused or is too large, and the target's type is not the reason. |
//! | 8 | The commands can be one run, and are too large for a transaction or list a database that is kept together. |
//! | 9 | A script has listed keys and uses many, its database has one leader, and it has had no conflict. |
//! | 10 | The leader cannot run the script, or the script keeps asking for further listings. |
//! | 11 | KEYS, DBSIZE or RANDOMKEY is for a database that is kept together. |
//!
//! Arrow 10 is the only one that leads back. It marks the task (`Across::returned`), so that arrow 9 is not taken a
//! second time, and every job ends after a few changes of kind.
//!
//! `general_task` is not a task, but the function that chooses one. A MULTI on several databases skips `Direct`, since
//! a run has one database. `Pop` makes one attempt at a blocking pop, and first tries a run itself. After READONLY, a
//! GET begins as `Plain`, and another read as `Eventual`.
//!
//! The other seven kinds never change: `Look` (whether a blocked pop could go on), `WatchKeys` (WATCH), `Renewal`,
//! `Wait` (WAIT), `Failover`, `Scripts` (the stored texts) and `Flush`. `Across` and `Listed` run a `Listing` inside
//! themselves for a script that lists keys, and a `Listing` runs a `Flush`.
//!
//! # Files
//!
//! | file | owns |
//! |---|---|
//! | `io` | jobs and their results |
//! | `batches` | the runs that wait for a batch, and those in flight |
//! | `lone` | a write that is alone in its batch |
//! | `leased` | a GET that a read lease spares its batch |
//! | `scatters` | a pipeline's reads that go to several groups at once |
//! | `ask`, `flights` | requests to the node; those in flight or paused |
//! | `task`, `queues` | what all tasks use: their interface, and the queue at each key |
//! | `work` | commands that must take effect together |
//! | `direct` | a MULTI or one command as a run |
//! | `general` | which task carries out commands that are in no run |
//! | `plain` | GET and SET as a native get or put |
//! | `multi` | MULTI, MSET and the like: a single-key action for each key, in one transaction |
//! | `across` | scripts, and commands that combine keys: read, run here, and commit if nothing has changed |
//! | `snapshot`, `trial` | the keys and pages that `across` has fetched; running commands on them |
//! | `listed` | a script that uses many listed keys, as a run with its listings |
//! | `rerun` | commands that only a single leader can execute |
//! | `scripts` | the stored texts of scripts |
//! | `pop`, `look`, `shift` | an attempt at a blocking pop; whether an attempt is worthwhile; LMOVE |
//! | `streams` | XREADGROUP on streams of several groups |
//! | `watch` | WATCH and WAIT |
//! | `renewal` | renewing the watches of absent keys |
//! | `failover` | SENTINEL FAILOVER |
//! | `listing` | SCAN, KEYS, DBSIZE, RANDOMKEY and FLUSHDB |
//! | `flush` | emptying a database that is kept together |
//! | `eventual` | commands in eventual keyspaces |
//! | `timing` | the times of a task's steps, and the command that has run longest |
//! | `halt` | ending all jobs after a lapse of the node |
//! | `errors` | the replies for refusals |
//! | `invariants` | checking the runner's state, for the simulator and tests |
//!
//! This file drives batches and tasks. It keeps nothing for a session, and no order between two jobs.

mod across;
mod ask;
mod batches;
mod counting;
mod direct;
mod errors;
mod eventual;
mod failover;
mod flights;
mod flush;
mod general;
mod halt;
mod invariants;
mod io;
mod leased;
mod listed;
mod listing;
mod lone;
mod look;
mod multi;
mod plain;
mod pop;
mod queues;
mod renewal;
mod rerun;
mod scatters;
mod scripts;
mod shift;
mod snapshot;
mod streams;
mod task;
#[cfg(test)]
mod tests;
mod timing;
mod trial;
mod watch;
mod work;

pub(super) use ask::stored_name;
pub(super) use io::id_of;
pub use io::{
    Cause, DATABASES, Database, DatabaseCall, Done, Job, JobId, Local, Options, Outcome, Replies, ScriptJob,
    Waiter, Watched,
};

use crate::limits::{REDIS_FAN_OUT_MAX, REDIS_FETCHES_MAX, REDIS_GATHERED_BYTES_MAX, REDIS_SHARED_WORKS_MAX};
use ask::{Answer, Ask};
use batches::{Batches, EndedRun, ReplyTo, SendContext, Submission};
use direct::Direct;
use errors::UNEXPECTED;
use eventual::Eventual;
use failover::Failover;
use flights::{Binding, Failed, Flights, Owner};
use general::general_task;
use gtstore_protocol::limits::{FRAME_BYTES_FREE, REDIS_KEY_REPLY_BYTES_MAX};
use gtstore_protocol::machine::earliest;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::splitmix::SplitMix;
use gtstore_protocol::types::{Instant, Key, KeyspaceId, RequestId, Shard};
use gtstore_protocol::wire::client::{DataReply, DataResult, Rejection};
use gtstore_protocol::wire::local::{FailedOver, Flushed, KeyPage, LocalRequest};
use gtstore_protocol::wire::peer::{Awaited, Spot};
use gtstore_values::call::Call;
use gtstore_values::lookups::Lookups;
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::scripts::Interpreter;
use gtstore_values::table::{Class, Database as Whole, Flags};
use gtstore_values::timing::{Spent, Stopwatch};
use listing::Listing;
use look::Look;
use plain::Plain;
use pop::Pop;
use queues::KeyQueues;
use renewal::Renewals;
use scripts::Scripts;
use slab::Slab;
use std::cell::Cell;
use std::collections::{BTreeSet, VecDeque};
use task::{Next, Task, TaskContext};
use timing::LongStep;
use watch::{Wait, WatchKeys};
use work::{Form, Name, Work};

#[derive(Debug)]
pub struct Runner {
    flights: Flights,
    batches: Batches,
    key_queues: KeyQueues,
    renewals: Renewals,
    tasks: Slab<Running>,
    /// Tasks whose next step is due.
    ready: VecDeque<usize>,
    /// Paused tasks, each after the time at which it goes on.
    paused: BTreeSet<(Instant, usize)>,
    /// The jobs that were submitted while the runner is halted.
    waiting: Vec<(JobId, Job)>,
    done: Vec<Done>,
    /// The keys of the GETs that were answered from a read lease, until the node is told.
    leased_gets: Vec<(Shard, Key)>,
    /// Jobs that were submitted and whose [`Done`] has not been taken. Those in `waiting` do not count.
    open_jobs: usize,
    random: SplitMix,
    scripts: Interpreter,
    /// The node's memory budget, as of the latest step of a task.
    budget: Budget,
    /// The sum of all tasks' [`Running::bytes`] and [`Running::earlier_bytes`].
    gathered_bytes: usize,
    /// The command that has run longest in a task, in the latest turn that had a long one.
    pub(super) long_step: Option<LongStep>,
    /// The keys that commands have found and missed in tasks, instead of at their leaders.
    pub(crate) lookups: Cell<Lookups>,
}

/// A task in progress, with the requests of its current step.
#[derive(Debug)]
struct Running {
    job_id: JobId,
    task: Box<dyn Task>,
    started: Option<Instant>,
    /// For a task that carries out the first command of a [`Job::Commands`]: all commands of that job.
    commands: Option<Box<Commands>>,
    /// The key whose queue the task has entered. It is either first there, or waits.
    queued_at: Option<Name>,
    /// The step's requests that have not been started, each with its place in `answers`.
    unsent: std::iter::Enumerate<std::vec::IntoIter<Ask>>,
    /// How many requests of the current step await their answers.
    in_flight: usize,
    answers: Vec<Option<Answer>>,
    /// The bytes of the values in the step's answers so far.
    bytes: usize,
    /// The same for its earlier steps. A task may keep those values until it ends, as a script does while it commits.
    earlier_bytes: usize,
    /// Whether one of the step's requests is a write. The step's answers are then not refused for their size.
    step_writes: bool,
    /// Whether one of the task's requests may have changed a key. It is then not refused for lack of memory.
    may_have_written: bool,
    /// The first refusal among the step's requests. No further ones are started after it.
    failure: Option<Rejection>,
    is_abandoned: bool,
    spent: Spent,
    /// See [`Job::Announced`] and [`Done::spot`].
    is_announced: bool,
    spot: Option<Spot>,
    /// See [`Commands::watched_in`].
    watched_in: Option<KeyspaceId>,
}

impl Runner {
    /// An idle runner.
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self {
            flights: Flights::new(options),
            batches: Batches::default(),
            key_queues: KeyQueues::default(),
            renewals: Renewals::default(),
            tasks: Slab::new(),
            ready: VecDeque::new(),
            paused: BTreeSet::new(),
            waiting: Vec::new(),
            done: Vec::new(),
            leased_gets: Vec::new(),
            open_jobs: 0,
            scripts: Interpreter::default(),
            budget: Budget::default(),
            gathered_bytes: 0,
            long_step: None,
            lookups: Cell::default(),
            random: SplitMix((options.id.0 >> 64) as u64),
        }
    }

    /// Queues a job.
    pub fn submit(&mut self, job_id: JobId, job: Job) {
        if self.flights.is_halted {
            return self.waiting.push((job_id, job));
        }
        self.start(job_id, job, false);
    }

    fn start(&mut self, job_id: JobId, job: Job, is_announced: bool) {
        self.open_jobs += usize::from(!matches!(job, Job::Abandon | Job::Announced(_)));
        let watched_in =
            if let Job::Exec(_, watched) = &job { watched.first().and_then(|it| it.keyspace) } else { None };
        let task: Result<Box<dyn Task>, Reply> = match job {
            Job::Announced(job) => return self.start(job_id, *job, true),
            Job::Commands(database, mut commands) => {
                commands.is_announced |= is_announced;
                return self.batches.push(Submission { reply_to: ReplyTo::Job(job_id), database, commands });
            }
            Job::Stale(database, call) if call.spec.flags.has(Flags::GET) => {
                Ok(Box::new(Plain { database, call, is_stale: true }))
            }
            Job::Stale(database, call) => Ok(Box::new(Eventual::new(database, call, true))),
            Job::Call(database, call) => task_of(database, call),
            Job::FlushAll(call, caller) => Listing::new(Database::default(), Whole::FlushAll, &call.args)
                .map(|task| Box::new(task.by(caller)) as _),
            Job::Script(database, job) => Ok(Box::new(Scripts::new(database, job))),
            Job::Pop(database, call, waiter)
                if call.awaited() == Awaited::Change && waiter.cause != Cause::Push =>
            {
                Ok(Direct::task(Work::of(database, call)))
            }
            Job::Look(database, call) if call.awaited() == Awaited::Change => {
                Ok(Direct::task(Work::of(database, call.probe().unwrap_or(call))))
            }
            Job::Pop(database, call, waiter) => Ok(Box::new(Pop::new(database, call, waiter))),
            Job::Look(database, call) => Ok(Box::new(Look { database, call })),
            Job::Abandon => {
                let tasks = self.tasks.iter_mut().filter(|(_, running)| running.job_id.conn == job_id.conn);
                return tasks.for_each(|(_, running)| running.is_abandoned = true);
            }
            Job::Failover(database, from) => Ok(Box::new(Failover { database, from })),
            Job::Watch(database, keys) => Ok(Box::new(WatchKeys::new(database, keys))),
            Job::Exec(calls, watched) => Ok(Direct::task(Work { calls, watched, form: Form::Exec })),
        };
        match task {
            Ok(task) => {
                let running = self.spawn(job_id, task, None);
                running.is_announced = is_announced;
                running.watched_in = watched_in;
            }
            Err(reply) => self.done.push(Done::untimed(job_id, Outcome::Reply(reply))),
        }
    }

    /// Does all that is due. Returns the next request for the node; call it until there is none.
    pub fn advance(&mut self, local: &Local<'_>) -> Option<LocalRequest> {
        while let Some(&(_, id)) = self.paused.first().filter(|&&(until, _)| until <= local.now.mono) {
            self.paused.pop_first();
            self.ready.push_back(id);
        }
        self.renew_watches(local.now.mono);
        loop {
            if self.may_resume() {
                self.resume();
            }
            while let Some(Failed { owner, reason, is_outdated }) = self.flights.failed.pop() {
                match owner {
                    Owner::Batch(batch_id) if is_outdated => self.batches.take_back(batch_id),
                    Owner::Batch(batch_id) => self.batches.refuse(batch_id, reason),
                    Owner::Task { id, place } => self.collect(id, place, Err(reason)),
                }
            }
            while let Some(id) = self.ready.pop_front() {
                self.step(id, local);
            }
            self.batches.advance(&mut SendContext {
                local,
                flights: &mut self.flights,
                random: &mut self.random,
            });
            self.end_runs();
            let request = self.flights.take_request(local);
            if request.is_some() || !self.is_due() {
                return request;
            }
        }
    }

    /// Takes the node's reply to a read or a write.
    pub fn on_reply(&mut self, now: Instant, request: RequestId, reply: &DataReply) {
        if let DataResult::Refused(reason) = reply.result {
            return self.flights.refuse(request, reason.into(), reply.cluster_time());
        }
        match self.flights.finish(request) {
            Some(Owner::Batch(batch_id)) => {
                self.batches.answer(now, batch_id, &reply.result);
                self.end_runs();
            }
            Some(Owner::Task { id, place }) => {
                self.collect(id, place, Ok(Answer::Data(reply.result.clone())));
            }
            None => {}
        }
    }

    /// Takes the node's reply to a scan.
    pub fn on_page(&mut self, request: RequestId, page: Result<KeyPage, Rejection>) {
        match page {
            Ok(page) => {
                if let Some(Owner::Task { id, place }) = self.flights.finish(request) {
                    self.collect(id, place, Ok(Answer::Page(page)));
                }
            }
            Err(reason) => self.flights.refuse(request, reason, None),
        }
    }

    /// Takes the node's reply to a flush.
    pub fn on_flushed(&mut self, request: RequestId, outcome: Flushed) {
        if let Some(Owner::Task { id, place }) = self.flights.finish(request) {
            self.collect(id, place, Ok(Answer::Flushed(outcome)));
        }
    }

    /// Takes the node's reply to a failover.
    pub fn on_failed_over(&mut self, request: RequestId, outcome: &FailedOver) {
        if let Some(Owner::Task { id, place }) = self.flights.finish(request) {
            self.collect(id, place, Ok(Answer::Run(Some(failover::reply_to(outcome)))));
        }
    }

    /// The jobs that have ended since the last call.
    pub fn take_done(&mut self) -> impl Iterator<Item = Done> {
        self.open_jobs -= self.done.len();
        self.done.drain(..).filter(|done| done.job_id != renewal::JOB)
    }

    /// Whether [`advance`](Self::advance) has work now.
    #[must_use]
    pub fn is_due(&self) -> bool {
        self.batches.is_due() || !self.ready.is_empty() || self.flights.is_due() || self.may_resume()
    }

    /// When [`advance`](Self::advance) next has work, if no reply or job arrives.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        earliest([
            self.paused.first().map(|&(until, _)| until),
            self.flights.deadline(),
            self.batches.deadline(),
            self.renewals.deadline(),
        ])
    }

    /// Passes the replies to batched commands to their jobs and tasks. A job whose first command cannot be batched
    /// becomes a task.
    fn end_runs(&mut self) {
        let mut ended = std::mem::take(&mut self.batches.ended);
        for EndedRun { submission: Submission { reply_to, database, commands }, replies, spent, spot } in
            ended.drain(..)
        {
            match (reply_to, replies) {
                (ReplyTo::Job(job_id), None) if let Some(work) = Work::first_of(&database, &commands) => {
                    let is_announced = commands.is_announced;
                    self.spawn(job_id, general_task(work), Some(commands)).is_announced = is_announced;
                }
                (ReplyTo::Job(job_id), replies) => {
                    let replies = replies.unwrap_or(Replies::Same(1, UNEXPECTED));
                    self.done.push(Done {
                        job_id,
                        outcome: Outcome::Commands(commands, replies),
                        spent,
                        spot,
                    });
                }
                (ReplyTo::Task(id) | ReplyTo::LastRun(id), replies) => {
                    self.tasks[id].spent.add_step(spent);
                    self.tasks[id].spot = spot;
                    self.collect(id, 0, Ok(Answer::Run(replies.and_then(|mut replies| replies.next()))));
                }
                (ReplyTo::Part(part), replies) => self.batches.scatters.collect(part, replies, &spent),
                (ReplyTo::Nobody, _) => {}
            }
        }
        self.batches.ended = ended;
    }

    fn spawn(&mut self, job_id: JobId, task: Box<dyn Task>, commands: Option<Box<Commands>>) -> &mut Running {
        let running = Running {
            job_id,
            task,
            started: None,
            commands,
            queued_at: None,
            unsent: Vec::new().into_iter().enumerate(),
            in_flight: 0,
            answers: Vec::new(),
            bytes: 0,
            earlier_bytes: 0,
            step_writes: false,
            may_have_written: false,
            failure: None,
            is_abandoned: false,
            spent: Spent::default(),
            is_announced: false,
            spot: None,
            watched_in: None,
        };
        let id = self.tasks.insert(running);
        self.ready.push_back(id);
        &mut self.tasks[id]
    }

    fn step(&mut self, id: usize, local: &Local<'_>) {
        let (now, seed) = (local.now.mono, self.random.draw());
        let running = &mut self.tasks[id];
        let age_ms = now.micros_since(*running.started.get_or_insert(now)) / 1000;
        running.watched_in.take_if(|_| local.node.is_planted(Mutant::WatchPastFlush));
        running.earlier_bytes += std::mem::take(&mut running.bytes);
        let answers = running.answers.drain(..).flatten().collect();
        let answers = running.failure.take().map_or(Ok(answers), Err);
        let level = local.table.map(|table| table.level).unwrap_or_default();
        self.budget = local.node.budget();
        if !self.scripts.suits(level) || self.scripts.budget() != self.budget {
            self.scripts = Interpreter::new(local.node.script_clock(), level).within(self.budget);
        }
        let scripts = &self.scripts;
        let stopwatch = local.node.command_clock().map(|clock| Stopwatch::start(clock, local.is_monitored));
        let cx = TaskContext {
            local: *local,
            scripts,
            stopwatch: stopwatch.as_ref(),
            seed,
            age_ms,
            lookups: &self.lookups,
        };
        let next = running.task.step(answers, &cx);
        stopwatch.iter().for_each(|stopwatch| self.add_times(id, stopwatch, now));
        let running = &mut self.tasks[id];
        match next {
            Ok(next)
                if running.is_abandoned
                    && !running.task.has_taken()
                    && !matches!(next, Next::Done(_) | Next::Last(_) | Next::Shared(_)) =>
            {
                self.end(id, Outcome::Reply(Reply::NilArray));
            }
            Ok(Next::Ask(asks)) => self.ask(id, asks, REDIS_FAN_OUT_MAX),
            Ok(Next::Fetch(asks)) => self.ask(id, asks, REDIS_FETCHES_MAX),
            Ok(Next::Run(database, commands)) => {
                self.start_run(id, Submission { reply_to: ReplyTo::Task(id), database, commands });
            }
            Ok(Next::LastRun(database, commands)) => {
                self.start_run(id, Submission { reply_to: ReplyTo::LastRun(id), database, commands });
            }
            Ok(Next::Queue(..)) if running.queued_at.is_some() => self.ready.push_front(id),
            Ok(Next::Queue(database, key)) => {
                let name = running.queued_at.insert(Name { database, key }).clone();
                self.ready.extend(self.key_queues.enter(name, id).then_some(id));
            }
            Ok(Next::Share) => self.share(id),
            Ok(Next::Shared(replies)) => {
                let end = |id: Option<usize>, reply| self.remove(id?, Outcome::Reply(reply));
                let next = replies.into_iter().fold(Some(id), end);
                self.ready.extend(next);
            }
            Ok(Next::Pause(_)) if self.flights.is_halted => {
                self.end(id, Outcome::Reply(errors::refusal(Rejection::Unconfirmed)));
            }
            Ok(Next::Pause(ms)) => drop(self.paused.insert((now.after_ms(ms), id))),
            Ok(Next::Become(task)) => {
                running.task = task;
                self.ready.push_front(id);
            }
            Ok(Next::Watched(mut watched)) => {
                self.renewals.add(&mut watched, local);
                self.end(id, Outcome::Watched(watched));
            }
            Ok(Next::Last(reply)) => self.end(id, Outcome::Last(Box::new(Outcome::Reply(reply)))),
            Ok(Next::Done(reply)) | Err(reply) => self.end(id, Outcome::Reply(reply)),
        }
    }

    /// Gives a task the commands of the tasks that wait behind it for the same key, so that they share one commit.
    fn share(&mut self, id: usize) {
        let waiting = self.tasks[id].queued_at.iter().flat_map(|name| self.key_queues.waiting(name));
        let works =
            waiting.take(REDIS_SHARED_WORKS_MAX - 1).map_while(|next| self.tasks[next].task.shareable_work());
        let works = works.cloned().collect();
        self.tasks[id].task.take_shared(works);
        self.ready.push_front(id);
    }

    /// Submits a task's commands to be batched for their leader.
    fn start_run(&mut self, id: usize, mut submission: Submission) {
        let running = &mut self.tasks[id];
        submission.commands.is_announced = running.is_announced;
        submission.commands.watched_in = running.watched_in;
        running.answers.push(None);
        running.in_flight = 1;
        self.batches.push(submission);
    }

    /// Starts the requests that a task has just asked for. At most `window` of them are in flight at once.
    fn ask(&mut self, id: usize, asks: Vec<Ask>, window: usize) {
        let is_crowded = self.is_crowded_out(id);
        let running = &mut self.tasks[id];
        if is_crowded {
            // Stop counting the values that the task has fetched. After this refusal it either ends, or starts again
            // without them.
            self.gathered_bytes -= std::mem::take(&mut running.earlier_bytes);
            running.failure = Some(Rejection::Overloaded);
            return self.ready.push_back(id);
        }
        running.answers.resize_with(asks.len(), || None);
        running.step_writes = asks.iter().any(Ask::writes);
        running.may_have_written |= running.step_writes;
        running.unsent = asks.into_iter().enumerate();
        self.send_more(id, window);
    }

    fn send_more(&mut self, id: usize, count: usize) {
        let running = &mut self.tasks[id];
        for (place, ask) in running.unsent.by_ref().take(if running.failure.is_some() { 0 } else { count }) {
            running.in_flight += 1;
            let binding = if running.watched_in.is_some() { Binding::Present } else { Binding::Any };
            self.flights.start(ask, Owner::Task { id, place }, binding);
        }
        if running.in_flight == 0 {
            self.ready.push_back(id);
        }
    }

    fn collect(&mut self, id: usize, place: usize, answer: Result<Answer, Rejection>) {
        let bytes = answer.as_ref().map_or(0, Answer::bytes);
        self.tasks[id].bytes += bytes;
        self.gathered_bytes += bytes;
        let is_crowded = self.is_crowded_out(id);
        let running = &mut self.tasks[id];
        running.in_flight -= 1;
        running.may_have_written |= matches!(answer, Ok(Answer::Run(Some(_))));
        match answer {
            _ if running.failure.is_some() => {}
            // Never refuse such an answer for its size: the leader has already applied the commands, and has capped
            // their replies.
            Ok(answer) if running.step_writes || matches!(answer, Answer::Run(_)) => {
                running.answers[place] = Some(answer);
            }
            Ok(_) if running.bytes > self.budget.per_request(REDIS_KEY_REPLY_BYTES_MAX) => {
                running.failure = Some(Rejection::TransactionTooLarge);
            }
            Ok(_) if is_crowded && running.in_flight > 0 => running.failure = Some(Rejection::Overloaded),
            Ok(answer) => running.answers[place] = Some(answer),
            Err(reason) => running.failure = Some(reason),
        }
        if running.failure.is_some() && running.bytes > 0 {
            // A request has failed, so the answers so far are useless. Free them now, since the remaining ones may take
            // long to arrive.
            running.answers.fill_with(|| None);
            self.gathered_bytes -= std::mem::take(&mut running.bytes);
        }
        self.send_more(id, 1);
    }

    /// Whether a task must be refused as overload, because it holds large values while the other tasks already exceed
    /// the memory cap for values. A task that may have written is never refused.
    fn is_crowded_out(&self, id: usize) -> bool {
        let Running { bytes, earlier_bytes, may_have_written, .. } = self.tasks[id];
        let own = bytes + earlier_bytes;
        own > FRAME_BYTES_FREE
            && !may_have_written
            && self.gathered_bytes - own > self.budget.cap(REDIS_GATHERED_BYTES_MAX)
    }

    fn end(&mut self, id: usize, outcome: Outcome) {
        let next = self.remove(id, outcome);
        self.ready.extend(next);
    }

    /// Removes a task, and ends its job. Returns the task that is now first in its queue, if any.
    fn remove(&mut self, id: usize, outcome: Outcome) -> Option<usize> {
        let Running { job_id, commands, queued_at, earlier_bytes, spent, spot, .. } = self.tasks.remove(id);
        self.gathered_bytes -= earlier_bytes;
        self.done.push(Done { job_id, outcome: with_commands(outcome, commands), spent, spot });
        self.key_queues.leave(&queued_at?)
    }
}

/// The outcome of a job, from that of its task. `commands` are those of a [`Job::Commands`], whose first the task has
/// carried out.
fn with_commands(outcome: Outcome, commands: Option<Box<Commands>>) -> Outcome {
    match (commands, outcome) {
        (Some(commands), Outcome::Reply(reply)) => Outcome::Commands(commands, Replies::Same(1, reply)),
        (commands, Outcome::Last(outcome)) => Outcome::Last(Box::new(with_commands(*outcome, commands))),
        (_, outcome) => outcome,
    }
}

/// The task for a command on a database.
fn task_of(database: Database, call: Call) -> Result<Box<dyn Task>, Reply> {
    match call.spec.class {
        Class::Database(Whole::Wait) => Ok(Box::new(Wait { database, call })),
        Class::Database(whole) => Listing::new(database, whole, &call.args).map(|task| Box::new(task) as _),
        Class::Keys(_) | Class::Session(_) => Ok(general_task(Work::of(database, call))),
    }
}
