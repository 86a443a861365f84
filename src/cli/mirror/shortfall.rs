//! A copy that has fewer replicas than the target gives a new keyspace.
//!
//! A mirror of release 0.3.0 created its copy with the source's number, and an operator may keep a standby small. A
//! mirror only warns of that. A promotion adds the replicas, because the copy then holds the only current data.

use crate::cluster::copies::raise;
use crate::exit::warn;
use gtstore_client::Store;
use gtstore_protocol::ring::Table;
use gtstore_server::console::say;
use std::fmt;
use std::time::Duration;

pub(super) struct Shortfall {
    name: String,
    has: u8,
    usual: u8,
}

impl Shortfall {
    /// Returns `None` if the keyspace has enough replicas, or does not exist.
    pub(super) fn of(table: &Table, name: &str) -> Option<Self> {
        let (has, usual) = (table.keyspace(name)?.1.settings.n, table.usual_n());
        (has < usual).then(|| Self { name: name.to_owned(), has, usual })
    }

    /// The command that adds the replicas.
    pub(super) fn remedy(&self) -> String {
        format!("'gtstore keyspace set {} --n {}' at the target", self.name, self.usual)
    }

    /// Adds the replicas, and waits for them for at most `wait_ms`. A failure is only a warning, because the promotion
    /// holds, and may well be needed while a node is down.
    pub(super) fn mend(&self, store: &mut Store, wait_ms: u64) {
        say(format_args!("note: {self}; adding the others"));
        let why = match raise(store, &self.name, self.usual, Duration::from_millis(wait_ms)) {
            Ok(true) => return say(format_args!("note: {:?} has {} copies now", self.name, self.usual)),
            Ok(false) => "the others have not arrived yet".to_owned(),
            Err(failure) => failure.text,
        };
        warn(format_args!("{self}: {why}. To complete them, run {}", self.remedy()));
    }
}

impl fmt::Display for Shortfall {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, has, usual } = self;
        let copies = if *has == 1 { "copy" } else { "copies" };
        write!(
            out,
            "the keyspace {name:?} has only {has} {copies} of each key, where the target keeps {usual}"
        )
    }
}
