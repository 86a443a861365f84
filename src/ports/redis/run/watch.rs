//! The tasks for WATCH, which reads the keys' versions for a later EXEC to check, and for WAIT.

use super::ask::Ask;
use super::errors::{UNEXPECTED, needs_strong, refusal};
use super::io::{Database, Watched};
use super::task::{Answers, Next, Task, TaskContext};
use crate::limits::REDIS_OWN_MARKS_MAX;
use gtstore_protocol::types::{Key, KeyspaceId};
use gtstore_values::call::Call;
use gtstore_values::commands::wait;
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{Head, Mark};

/// The task for WATCH.
#[derive(Debug)]
pub(super) struct WatchKeys {
    database: Database,
    keys: Vec<Key>,
    is_sent: bool,
    /// The database's keyspace when the keys were asked for, if it existed.
    keyspace: Option<KeyspaceId>,
}

/// The task for WAIT.
#[derive(Debug)]
pub(super) struct Wait {
    pub(super) database: Database,
    pub(super) call: Call,
}

impl WatchKeys {
    pub(super) fn new(database: Database, keys: Vec<Key>) -> Self {
        Self { database, keys, is_sent: false, keyspace: None }
    }

    fn watched(&self, key: &Key, mark: Mark) -> Watched {
        // The session keeps the key, so it must not pin the receive buffer.
        Watched {
            database: self.database.clone(),
            key: Key::copy_from_slice(key),
            mark,
            renewed: None,
            keyspace: self.keyspace,
        }
    }
}

impl Task for WatchKeys {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        if cx.local.is_eventual(&self.database) {
            return Err(needs_strong("watch"));
        }
        self.keyspace = self.keyspace.or(cx.local.keyspace_of(&self.database));
        if !std::mem::replace(&mut self.is_sent, true) {
            let own = |key: &Key| {
                Some(self.watched(key, cx.local.node.own_mark(self.keyspace?, key, cx.local.now)?))
            };
            if self.keys.len() <= REDIS_OWN_MARKS_MAX
                && let Some(watched) = self.keys.iter().map(own).collect()
            {
                return Ok(Next::Watched(watched));
            }
            let look = |key| Ask::single_key(&self.database, key, Head::default().look());
            return Ok(Next::Ask(self.keys.iter().map(look).collect()));
        }
        let watched = self.keys.iter().zip(answers.map_err(refusal)?).map(|(key, answer)| {
            Ok(self.watched(key, answer.seen().map_err(refusal)?.ok_or(UNEXPECTED)?.mark))
        });
        watched.collect::<Result<_, _>>().map(Next::Watched)
    }
}

impl Task for Wait {
    fn step(&mut self, _: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        wait(&self.call.args, cx.write_quorum(&self.database)).map(Next::Done)
    }
}
