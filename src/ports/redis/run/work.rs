//! Commands that must take effect together: those of a MULTI, or one that names several keys.

use super::ask::Ask;
use super::errors::{NO_TIME, WATCH_LOST};
use super::io::{Database, DatabaseCall, Watched};
use super::task::{Next, TaskContext};
use crate::limits::REDIS_PAUSE_MS_MAX;
use gtstore_protocol::limits::{REDIS_KEY_REPLY_BYTES_MAX, REDIS_RETRY_MS};
use gtstore_protocol::types::Key;
use gtstore_values::call::{Access, Call};
use gtstore_values::commands::reply_too_large;
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::single_key::Mark;
use gtstore_values::table::Flags;
use std::collections::{BTreeMap, BTreeSet};

/// A key in its database.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Name {
    pub(super) database: Database,
    pub(super) key: Key,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Work {
    pub(super) calls: Vec<DatabaseCall>,
    pub(super) watched: Vec<Watched>,
    pub(super) form: Form,
}

/// How the client has sent the commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Form {
    /// As a single command, whose reply is not put into an array.
    #[default]
    Single,
    /// Between MULTI and EXEC.
    Exec,
}

/// The reply to a [`Work`], within the cap on a reply's size.
#[derive(Debug)]
pub(super) struct CappedReply {
    pub(super) reply: Reply,
    /// False if an error has replaced the reply to some command, because the cap was reached.
    pub(super) is_whole: bool,
}

impl Name {
    pub(super) fn new(database: &Database, key: &Key) -> Self {
        Self { database: database.clone(), key: key.clone() }
    }
}

impl Work {
    /// The work of one command.
    pub(super) fn of(database: Database, call: Call) -> Self {
        Self { calls: vec![DatabaseCall { database, call }], ..Self::default() }
    }

    /// The work of the first of a pipeline's commands, which may be a MULTI.
    pub(super) fn first_of(database: &Database, commands: &Commands) -> Option<Self> {
        if let Some(call) = commands.first_call() {
            return Some(Self::of(database.clone(), call));
        }
        let calls =
            commands.first_multi()?.into_iter().map(|call| DatabaseCall { database: database.clone(), call });
        Some(Self { calls: calls.collect(), watched: Vec::new(), form: Form::Exec })
    }

    /// The work's command, unless the work is a MULTI.
    pub(super) fn only_call(&self) -> Option<&Call> {
        self.calls.first().filter(|_| self.form == Form::Single).map(|it| &it.call)
    }

    /// The database of all the work's keys; `None` if they are in several.
    pub(super) fn only_database(&self) -> Option<&Database> {
        let watched = self.watched.iter().map(|watched| &watched.database);
        let mut databases = self.calls.iter().map(|it| &it.database).chain(watched);
        databases.next().filter(|&first| databases.all(|other| other == first))
    }

    /// Encodes the command or the whole MULTI for a batch that goes to a single leader.
    pub(super) fn commands(&self) -> Box<Commands> {
        let mut commands = Box::<Commands>::default();
        match self.only_call() {
            Some(call) => commands.push(call),
            None => commands.push_multi(
                self.guards().iter().map(|(name, mark)| (&name.key, *mark)),
                self.calls.iter().map(|it| &it.call),
            ),
        }
        commands
    }

    /// The version and expiry of each watched key. If a key was watched several times, the first WATCH counts.
    pub(super) fn guards(&self) -> BTreeMap<Name, Mark> {
        let mut guards = BTreeMap::new();
        for watched in &self.watched {
            guards.entry(Name::new(&watched.database, &watched.key)).or_insert(watched.guard());
        }
        guards
    }

    /// The reply to EXEC if the database of a watched key has been replaced since, as by a large flush. A key that had
    /// a value has changed then. Of one that was absent, nobody knows any more whether it was written.
    pub(super) fn reply_if_flushed(&self, cx: &TaskContext<'_>) -> Option<Reply> {
        let is_flushed = |watched: &&Watched| watched.keyspace != cx.local.keyspace_of(&watched.database);
        let mut flushed = self.watched.iter().filter(is_flushed).peekable();
        flushed.peek()?;
        let has_changed = flushed.any(|watched| matches!(watched.mark, Mark::Value { .. }));
        Some(if has_changed { Reply::NilArray } else { WATCH_LOST })
    }

    pub(super) fn writes(&self) -> bool {
        self.calls.iter().any(|it| it.call.access() != Access::Read)
    }

    /// Whether some command may use keys that it does not name.
    pub(super) fn reaches(&self) -> bool {
        self.calls.iter().any(|it| it.call.reaches())
    }

    /// Whether these commands may be committed in one transaction with other clients' commands in the same database.
    pub(super) fn may_share(&self) -> bool {
        self.watched.is_empty() && self.only_database().is_some()
    }

    /// The keys that the commands name. The keys that scripts declare are included only if `with_declared`.
    pub(super) fn named_keys(&self, with_declared: bool) -> BTreeSet<(&Database, &Key)> {
        let calls = self.calls.iter().filter(|it| with_declared || !it.call.spec.flags.has(Flags::SCRIPT));
        calls
            .flat_map(|DatabaseCall { database, call }| call.keys().map(move |key| (database, key)))
            .collect()
    }

    /// If these commands may set a TTL and the cluster's time is not known yet, returns what the task must do to wait
    /// for that time.
    ///
    /// A cluster seldom measures its time until it has a strong keyspace. So a missing database is created first, by a
    /// read of any key.
    pub(super) fn await_time(&self, cx: &TaskContext<'_>) -> Result<Option<Next>, Reply> {
        let Some(DatabaseCall { database, .. }) =
            self.calls.first().filter(|_| cx.local.time.is_none() && self.writes())
        else {
            return Ok(None);
        };
        match cx.settings(database) {
            None => Ok(Some(Next::Ask(vec![Ask::first_use(database)]))),
            Some(_) if cx.age_ms >= REDIS_RETRY_MS => Err(NO_TIME),
            Some(_) => Ok(Some(Next::Pause(REDIS_PAUSE_MS_MAX))),
        }
    }

    /// Makes the client's reply from the replies to the commands. Replies beyond the cap on its size become errors.
    pub(super) fn reply(&self, replies: impl Iterator<Item = Reply>) -> CappedReply {
        let (mut room, mut is_whole) = (REDIS_KEY_REPLY_BYTES_MAX, true);
        let mut capped = replies.map(|reply| match room.checked_sub(reply.weight()) {
            Some(left) => {
                room = left;
                reply
            }
            None => {
                is_whole = false;
                reply_too_large()
            }
        });
        let reply = match self.form {
            Form::Single => capped.next().unwrap_or(Reply::Nil),
            Form::Exec => Reply::Array(capped.collect()),
        };
        CappedReply { reply, is_whole }
    }

    /// The reply if nothing is applied, because a limit has refused one command with this error.
    pub(super) fn discarded(&self, error: Reply) -> Reply {
        if self.form == Form::Exec { error.discarding_multi() } else { error }
    }
}

/// The key of a command that names exactly one, however often.
pub(super) fn only_key(call: &Call) -> Option<&Key> {
    let mut keys = call.keys();
    keys.next().filter(|&first| keys.all(|key| key == first))
}
