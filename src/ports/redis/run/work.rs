//! Commands that must take effect together: those of a MULTI, or one that names several keys.

use super::ask::{Ask, What};
use super::errors::NO_TIME;
use super::io::{Database, Watched};
use super::task::{Next, Scene};
use crate::limits::REDIS_PAUSE_MS;
use gtstore_cluster::values::batch::Mark;
use gtstore_cluster::values::call::{Access, Call};
use gtstore_cluster::values::commands::reply_too_large;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::runs::Commands;
use gtstore_cluster::values::table::Flags;
use gtstore_protocol::limits::{REDIS_REPLY_BYTES_MAX, REDIS_RETRY_MS};
use gtstore_protocol::types::Key;
use std::collections::{BTreeMap, BTreeSet};

/// A key in its database.
pub(super) type Name = (Database, Key);

#[derive(Clone, Debug, Default)]
pub(super) struct Work {
    pub(super) calls: Vec<(Database, Call)>,
    pub(super) watched: Vec<Watched>,
    pub(super) form: Form,
}

/// How the client has sent the commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Form {
    /// There is only one, and its reply is not put into an array.
    #[default]
    Single,
    /// Between MULTI and EXEC.
    Exec,
}

impl Work {
    /// The work of one command.
    pub(super) fn of(database: Database, call: Call) -> Self {
        Self { calls: vec![(database, call)], ..Self::default() }
    }

    /// Its command, unless it is a MULTI.
    pub(super) fn only_call(&self) -> Option<&Call> {
        self.calls.first().filter(|_| self.form == Form::Single).map(|(_, call)| call)
    }

    /// The database of all its keys, if they have one.
    pub(super) fn only_database(&self) -> Option<&Database> {
        let watched = self.watched.iter().map(|watched| &watched.database);
        let mut databases = self.calls.iter().map(|(database, _)| database).chain(watched);
        databases.next().filter(|&first| databases.all(|other| other == first))
    }

    /// As the only item of a run.
    pub(super) fn commands(&self) -> Box<Commands> {
        let mut commands = Box::<Commands>::default();
        match self.only_call() {
            Some(call) => commands.push(call),
            None => commands.push_multi(
                self.guards().iter().map(|((_, key), mark)| (key, *mark)),
                self.calls.iter().map(|(_, call)| call),
            ),
        }
        commands
    }

    /// The watched keys. Of several marks of one key the first counts.
    pub(super) fn guards(&self) -> BTreeMap<Name, Mark> {
        let mut guards = BTreeMap::new();
        for Watched { database, key, mark, .. } in &self.watched {
            guards.entry((database.clone(), key.clone())).or_insert(*mark);
        }
        guards
    }

    /// Whether the database of a watched key has been replaced since, as by a large flush.
    pub(super) fn is_flushed(&self, scene: &Scene<'_>) -> bool {
        self.watched.iter().any(|watched| watched.keyspace != scene.local.keyspace_of(&watched.database))
    }

    pub(super) fn writes(&self) -> bool {
        self.calls.iter().any(|(_, call)| call.access() != Access::Read)
    }

    /// Whether it may use keys that it does not name.
    pub(super) fn reaches(&self) -> bool {
        self.calls.iter().any(|(_, call)| call.reaches())
    }

    /// Whether it may share a commit with other work in its database.
    pub(super) fn may_share(&self) -> bool {
        self.watched.is_empty() && self.only_database().is_some()
    }

    /// The keys that its commands name, with or without those that scripts declare.
    pub(super) fn named_keys(&self, with_declared: bool) -> BTreeSet<(&Database, &Key)> {
        let calls =
            self.calls.iter().filter(|(_, call)| with_declared || !call.spec.flags.has(Flags::SCRIPT));
        calls.flat_map(|(database, call)| call.keys().map(move |key| (database, key))).collect()
    }

    /// A wait if it may start a lifetime, and the cluster's time is not known.
    ///
    /// A cluster reads its clocks seldom until it has a strong keyspace. So any request must create the database first.
    pub(super) fn await_time(&self, scene: &Scene<'_>) -> Result<Option<Next>, Reply> {
        let Some((database, _)) = self.calls.first().filter(|_| scene.local.time.is_none() && self.writes())
        else {
            return Ok(None);
        };
        match scene.settings(database) {
            None => {
                Ok(Some(Next::Ask(vec![Ask::new(database, &Key::new(), What::Get { is_of_one_copy: true })])))
            }
            Some(_) if scene.age_ms >= REDIS_RETRY_MS => Err(NO_TIME),
            Some(_) => Ok(Some(Next::Pause(REDIS_PAUSE_MS.1))),
        }
    }

    /// The client's reply, from those of the commands. Those beyond the cap on its size become errors. Also returns
    /// whether there were none such.
    pub(super) fn reply(&self, replies: impl Iterator<Item = Reply>) -> (Reply, bool) {
        let (mut room, mut is_whole) = (REDIS_REPLY_BYTES_MAX, true);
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
        (reply, is_whole)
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
