//! The interface of tasks. A task carries out a job step by step: it names its next requests, and is given their
//! answers. It knows nothing of request ids or retries.

use super::ask::{Answer, Ask};
use super::io::{Database, Local, Watched};
use super::work::Work;
use crate::limits::REDIS_TASK_KEY_BYTES;
use gtstore_protocol::limits::LARGE_VALUE_BYTES_MAX;
use gtstore_protocol::ring::{KeyspaceLimits, KeyspaceSettings, Profile};
use gtstore_protocol::types::{Key, KeyspaceId, WallMs};
use gtstore_protocol::wire::client::Rejection;
use gtstore_values::TOO_MUCH_MEMORY;
use gtstore_values::commands::View;
use gtstore_values::lookups::Lookups;
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::scripts::Interpreter;
use gtstore_values::timing::Stopwatch;
use std::cell::Cell;

/// The answers in the order of their requests, or why one request has none. After an error, any of the requests may
/// have been applied.
pub(super) type Answers = Result<Vec<Answer>, Rejection>;

pub(super) trait Task: std::fmt::Debug {
    /// Takes the next step. There are no answers at the start, after a pause, and after a wait in a queue. `Err` is the
    /// job's error reply.
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply>;

    /// Whether the task has already consumed data for its client, which would be lost if the task were cancelled.
    fn has_taken(&self) -> bool {
        false
    }

    /// The task's commands, if the task ahead of it in the key's queue may execute and commit them with its own.
    fn shareable_work(&self) -> Option<&Work> {
        None
    }

    /// Takes the work of other tasks that this one has asked for with [`Next::Share`].
    fn take_shared(&mut self, _works: Vec<Work>) {}
}

/// How a task goes on.
#[derive(Debug)]
pub(super) enum Next {
    /// Send these requests, whose answers are small.
    Ask(Vec<Ask>),
    /// Send these requests, whose answers have values. Fewer of them are in flight at once.
    Fetch(Vec<Ask>),
    /// Enter the queue at this key, and wait until first there. The task stays first until it ends. A task that is in a
    /// queue already goes on at once.
    Queue(Database, Key),
    /// The task is first in its queue, and asks for the work of the tasks that wait behind it.
    Share,
    /// The task is done, with the first reply. Each further reply is for the next task in the key's queue, whose
    /// commands this task has executed too.
    Shared(Vec<Reply>),
    /// Send one command or one MULTI to the leader of its keys, batched with other clients' commands.
    Run(Database, Box<Commands>),
    /// Like [`Next::Run`], for a task with no fallback. If a limit is exceeded or the disk is full, the reply is that
    /// error.
    LastRun(Database, Box<Commands>),
    /// Wait for this many milliseconds.
    Pause(u64),
    /// Another task takes this one's place, and carries on with the job.
    Become(Box<dyn Task>),
    Done(Reply),
    /// The task is done, but its reply may lack data that it has consumed. See [`Outcome::Last`](super::Outcome::Last).
    Last(Reply),
    /// A WATCH is done.
    Watched(Vec<Watched>),
}

/// What [`Task::step`] gets besides its answers: the local node's state, the Lua interpreter, randomness and time.
#[derive(Clone, Copy, Debug)]
pub(super) struct TaskContext<'a> {
    pub(super) local: Local<'a>,
    pub(super) scripts: &'a Interpreter,
    /// Times this step, and the commands that it runs.
    pub(super) stopwatch: Option<&'a Stopwatch>,
    /// A new random number.
    pub(super) seed: u64,
    /// The time since the task began.
    pub(super) age_ms: u64,
    /// The keys that commands have found and missed here, instead of at their leaders.
    pub(super) lookups: &'a Cell<Lookups>,
}

impl TaskContext<'_> {
    pub(super) fn count(&self, lookups: Lookups) {
        self.lookups.set(self.lookups.get() + lookups);
    }

    /// The cluster's number of sectors.
    pub(super) fn sectors(&self) -> usize {
        self.local.table.map_or(1, |table| table.sectors.len())
    }

    /// Lowers a cap on the task's memory to suit the node's budget.
    pub(super) fn cap(&self, bytes_max: usize) -> usize {
        self.local.node.budget().per_request(bytes_max)
    }

    /// Refuses a task that is about to make a request for each of this many keys, unless the node has the memory.
    pub(super) fn check_memory(&self, keys: usize) -> Result<(), Reply> {
        let fits = keys.saturating_mul(REDIS_TASK_KEY_BYTES) <= self.local.node.step_memory_bytes();
        if fits { Ok(()) } else { Err(TOO_MUCH_MEMORY) }
    }

    /// The cluster's time, or this node's wall clock if that is unknown. The wall clock may be wrong, so a task that
    /// sets a TTL must first wait until the cluster's time is known.
    pub(super) fn time(&self) -> WallMs {
        self.local.time.unwrap_or(self.local.now.wall)
    }

    /// Creates a view of the database without any keys, on which commands can be executed at this time.
    pub(super) fn view(&self, time: WallMs) -> View<'static> {
        // The widest limit is used here. The leader that stores the result checks it against the keyspace's own limit.
        let widest =
            KeyspaceLimits { value_bytes_max: LARGE_VALUE_BYTES_MAX as u64, ..KeyspaceLimits::DEFAULT };
        View::new(time.0, self.seed, widest.string_bytes_max(self.profile()))
    }

    /// The most bytes that a string may have in a database.
    pub(super) fn string_bytes_max(&self, database: &Database) -> usize {
        self.limits(database).string_bytes_max(self.profile())
    }

    /// The most bytes that a key may have. A longer key cannot exist, so a read of it is a miss.
    pub(super) fn key_bytes_max(&self) -> usize {
        self.profile().key_bytes_max()
    }

    pub(super) fn limits(&self, database: &Database) -> KeyspaceLimits {
        self.local.table.map_or(KeyspaceLimits::DEFAULT, |table| table.limits_named(database.keyspace()))
    }

    fn profile(&self) -> Profile {
        self.local.table.map_or(Profile::Default, |table| table.profile)
    }

    /// How many copies every acknowledged write to a database has.
    pub(super) fn write_quorum(&self, database: &Database) -> u8 {
        self.local.table.map_or(1, |table| table.write_quorum_of(database.keyspace()))
    }

    /// The settings of a database whose keyspace exists.
    pub(super) fn settings(&self, database: &Database) -> Option<KeyspaceSettings> {
        Some(self.local.table?.keyspace(database.keyspace())?.1.settings)
    }
}

impl Local<'_> {
    /// Whether a database's keyspace exists, and is not strong.
    pub(super) fn is_eventual(&self, database: &Database) -> bool {
        self.keyspace_of(database).is_some_and(|id| !id.is_strong())
    }

    pub(super) fn keyspace_of(&self, database: &Database) -> Option<KeyspaceId> {
        Some(self.table?.keyspace(database.keyspace())?.0)
    }
}
