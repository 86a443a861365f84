//! What all jobs with more than one request have in common. A task names its next requests, and is given their answers.
//! It knows nothing of ids or repeats.

use super::ask::{Answer, Ask};
use super::io::{Database, Local, Watched};
use super::work::Work;
use gtstore_cluster::values::commands::View;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::runs::Commands;
use gtstore_cluster::values::scripts::Interpreter;
use gtstore_protocol::limits::LARGE_VALUE_BYTES_MAX;
use gtstore_protocol::ring::{KeyspaceLimits, KeyspaceSettings, Profile};
use gtstore_protocol::types::{Key, KeyspaceId, WallMs};
use gtstore_protocol::wire::client::Rejection;

/// The answers in the order of their requests, or why one has none. Any of the requests may have been applied.
pub(super) type Answers = Result<Vec<Answer>, Rejection>;

pub(super) trait Task: std::fmt::Debug {
    /// Takes the next step. There are no answers at the start, after a pause and after a wait for a turn. `Err` is the
    /// job's error reply.
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply>;

    /// Its work, if the task before it at its turn may do that too.
    fn lend(&self) -> Option<&Work> {
        None
    }

    /// Takes the work that it has asked for with [`Next::Share`].
    fn borrow(&mut self, _works: Vec<Work>) {}
}

/// How a task goes on.
#[derive(Debug)]
pub(super) enum Next {
    /// Requests whose answers are small.
    Ask(Vec<Ask>),
    /// Requests whose answers have values. Fewer of them are in flight at once.
    Fetch(Vec<Ask>),
    /// Wait for its turn at this key, which lasts until its end. A task that has a turn goes on at once.
    Queue(Database, Key),
    /// It has its turn, and asks for the work of the tasks that wait for that.
    Share,
    /// It is done. So are the first of those tasks, if there are further replies.
    Shared(Vec<Reply>),
    /// One command or one MULTI, as a run.
    Run(Database, Box<Commands>),
    /// Like [`Next::Run`], where there is no other way. A limit or a full disk answers with its error.
    LastRun(Database, Box<Commands>),
    /// Wait for this many milliseconds.
    Pause(u64),
    /// Another task takes its place.
    Become(Box<dyn Task>),
    Done(Reply),
    /// A WATCH is done.
    Watched(Vec<Watched>),
}

/// What a step may look at.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scene<'a> {
    pub(super) local: Local<'a>,
    pub(super) scripts: &'a Interpreter,
    /// A new random number.
    pub(super) seed: u64,
    /// The time since the task began.
    pub(super) age_ms: u64,
}

impl Scene<'_> {
    /// The cluster's time, or else this node's. No lifetime may start at the latter.
    pub(super) fn time(&self) -> WallMs {
        self.local.time.unwrap_or(self.local.now.wall)
    }

    /// An empty view at this time.
    pub(super) fn view(&self, time: WallMs) -> View<'static> {
        // The leader that stores what a command makes holds that to the keyspace's own limit.
        let widest =
            KeyspaceLimits { value_bytes_max: LARGE_VALUE_BYTES_MAX as u64, ..KeyspaceLimits::DEFAULT };
        View::new(time.0, self.seed, widest.string_bytes_max(self.profile()))
    }

    /// The longest string of a database.
    pub(super) fn string_bytes_max(&self, database: &Database) -> usize {
        self.limits(database).string_bytes_max(self.profile())
    }

    pub(super) fn limits(&self, database: &Database) -> KeyspaceLimits {
        self.local.table.map_or(KeyspaceLimits::DEFAULT, |table| table.limits_named(database.keyspace()))
    }

    fn profile(&self) -> Profile {
        self.local.table.map_or(Profile::Default, |table| table.profile)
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
