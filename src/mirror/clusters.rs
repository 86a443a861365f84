//! The mirror's interface to the outside: calls to both clusters, their watches, the clock, and notices to the
//! operator.

use crate::Error;
use gtstore_protocol::client::watcher::Manner;
use gtstore_protocol::client::{self, Call, Outcome};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Instant, Key, Now};
use gtstore_protocol::wire::watch::{Batch, WatchFrom};
use std::fmt;

/// One of the two clusters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Side {
    Source,
    Target,
}

/// How long calls wait for their replies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wait {
    /// The timeout of an ordinary client, which turns to another node if its node is silent.
    Usual,
    /// The calls wait for the whole timeout, and are not retried at another node. A late reply may only mean that these
    /// calls themselves have saturated the link.
    Patient { timeout_ms: u32 },
}

/// The operations that a mirror or a promotion needs. A promotion only calls the target.
pub trait Clusters {
    fn now(&mut self) -> Now;

    /// Whether the user has asked to stop. Calls to the target still work then, so that the lock can be released.
    fn is_interrupted(&mut self) -> bool;

    /// Sleeps for `ms` milliseconds. It may return early if the user asks to stop.
    fn pause(&mut self, ms: u64);

    fn table(&mut self, side: Side) -> Result<Table, client::Error>;

    /// Makes calls together, and returns their outcomes in the same order.
    fn call_all(&mut self, side: Side, calls: Vec<Call>, wait: Wait) -> Vec<Outcome>;

    fn tell(&mut self, notice: Notice);
}

/// The operations that a mirror needs in addition to calls: watches, listings and randomness.
pub trait Watching: Clusters {
    /// Returns a random number, large enough to be unique among mirrors.
    fn random(&mut self) -> u128;

    /// Begins to watch all keys of one side's keyspace, and ends that side's earlier watch.
    fn watch(&mut self, side: Side, from: WatchFrom, manner: Manner) -> Result<(), client::Error>;

    /// Waits up to `wait_ms` for the next batch of one side's watch. If a batch arrives, the following one is requested
    /// at once.
    fn next_batch(&mut self, side: Side, wait_ms: u64) -> Result<Heard, client::Error>;

    /// Lists the next keys of the copy, or returns `None` after the last. `begins` starts a new listing.
    fn list_copy(&mut self, begins: bool) -> Result<Option<Vec<Key>>, client::Error>;
}

/// The result of waiting for a batch of a watch.
#[derive(Debug)]
pub enum Heard {
    Batch {
        batch: Batch,
        /// The next batch was asked for at this time or later.
        next_asked: Now,
    },
    /// No batch has arrived. If the watch is looking for a node, the text says why.
    Nothing(Option<String>),
}

/// An event that a mirror reports to its operator and its metrics.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Notice {
    /// The mirror has taken the lock, and may write.
    TurnBegins,
    TurnEnds,
    /// The mirror is waiting or retrying, for this reason. The notice is sent after every failed attempt.
    Waits(String),
    /// The mirror has applied a batch, so any wait that it has reported is over.
    GoesOn,
    /// The mirror keeps running, but with the limitation that the text describes.
    Warning(String),
    /// The mirror has started a full copy, which reads all keys of the source.
    CopiesAll,
    /// The copy has every change from before the mirror took the lock, or from before its last full copy ended.
    CaughtUp,
    /// The number of keys that the mirror has brought up to date.
    Copied(u64),
    /// The number of keys that the mirror has deleted because the source lacks them.
    DeletedStrays(u64),
    /// The mirror has undone changes that another client made to these keys of the copy.
    Repaired(Vec<Key>),
    /// The copy has every change from before this time. `None` means that no such time is known any more.
    CompleteUntil(Option<Instant>),
}

/// Waits a moment, unless the user has asked to stop.
pub(crate) fn rest(clusters: &mut (impl Clusters + ?Sized)) -> Result<(), Error> {
    clusters.pause(crate::limits::PAUSE_MS);
    if clusters.is_interrupted() { Err(Error::Interrupted) } else { Ok(()) }
}

/// Makes one call.
pub(crate) fn call(clusters: &mut (impl Clusters + ?Sized), side: Side, call: Call) -> Outcome {
    let unanswered = || Err(client::Error::new(client::ErrorKind::Unknown, "not answered"));
    clusters.call_all(side, vec![call], Wait::Usual).pop().unwrap_or_else(unanswered)
}

impl Side {
    /// Prefixes an error's text with this side. The error's `reason` is dropped, because the command line would explain
    /// it in terms of the source's keyspaces even if it came from the target.
    pub(crate) fn blame(self, error: client::Error) -> client::Error {
        client::Error::new(error.kind, format!("{self}: {}", error.text))
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Side::Source => "the source",
            Side::Target => "the target",
        })
    }
}
