//! `gtstore backup`: the sockets, files and messages around [`gtstore_backup`].
//!
//! | file | owns |
//! |---|---|
//! | `runs` | the files of a directory, and their chains |
//! | `connections` | a connection to each node |
//! | `create`, `inspect`, `prune`, `restore` | the commands |
//! | `choice` | which run a restore uses, and when the user must choose |
//! | `staging` | the keyspaces that a restore fills |
//! | `writing` | the calls of a restore |
//! | `spare` | merging a run on another disk, when the directory's is full |
//! | `logins` | saving and restoring users and tokens |

mod choice;
mod connections;
mod create;
mod inspect;
mod logins;
mod prune;
mod restore;
mod runs;
mod spare;
mod staging;
mod writing;

pub(crate) use create::{Create, create};
pub(crate) use inspect::{list, verify};
pub(crate) use prune::{Prune, prune};
pub(crate) use restore::{Restore, Users, restore};

use crate::exit::{Exit, Failure};
use crate::interrupt;
use crate::progress::Progress;
use gtstore_backup::{Error, Head, Tail};
use gtstore_protocol::types::ClusterId;
use std::io::ErrorKind;

/// How many entries are processed between two checks of the clock and of Ctrl-C.
const ENTRIES_PER_LOOK: u64 = 256;

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let exit = match &error {
            Error::Unavailable(_) | Error::CutLost(_) => Exit::Unavailable,
            Error::Io { error, .. } if error.kind() == ErrorKind::BrokenPipe => Exit::NoReader,
            Error::Refused(_) | Error::Damaged { .. } | Error::Io { .. } => Exit::Error,
            Error::Interrupted => Exit::Interrupted,
        };
        Self::new(exit, error.to_string())
    }
}

/// Shows the progress through a backup's entries, and notices Ctrl-C.
struct Meter {
    progress: Option<Progress>,
    entries: u64,
}

impl Meter {
    fn new(verb: &'static str, total: u64, is_quiet: bool) -> Self {
        Self { progress: (!is_quiet).then(|| Progress::new(verb, "keys", Some(total))), entries: 0 }
    }

    /// Counts an entry. `so_far` returns the number of keys so far, and the position within the progress bar's total.
    fn count(&mut self, so_far: impl FnOnce() -> (u64, u64)) -> Result<(), Error> {
        self.entries += 1;
        if !self.entries.is_multiple_of(ENTRIES_PER_LOOK) {
            return Ok(());
        }
        let (keys, at) = so_far();
        self.progress.iter_mut().for_each(|progress| progress.show(keys, at));
        heed_interrupt()
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.progress.iter().for_each(Progress::clear);
    }
}

fn heed_interrupt() -> Result<(), Error> {
    if interrupt::is_raised() { Err(Error::Interrupted) } else { Ok(()) }
}

fn is_disk_full(error: &Error) -> bool {
    let Error::Io { error, .. } = error else { return false };
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// The start of a cluster's id, by which lists and messages name it.
fn short_id(cluster: ClusterId) -> String {
    cluster.to_string().chars().take(8).collect()
}

/// The names of the keyspaces that a backup has only in part.
fn partial_keyspaces<'a>(head: &'a Head, tail: &Tail) -> Vec<&'a str> {
    head.keyspaces.iter().filter(|saved| tail.lacks(saved.id)).map(|saved| &saved.name[..]).collect()
}

/// What a partial backup lacks, as a clause for a message; `None` if it is complete.
fn gaps_of(head: &Head, tail: &Tail) -> Option<String> {
    let names: Vec<String> = partial_keyspaces(head, tail).iter().map(|name| format!("{name:?}")).collect();
    let keys =
        (!names.is_empty()).then(|| format!("keys of {} may be missing or outdated", names.join(", ")));
    let users = tail.lacks_users().then(|| "the users are missing".to_owned());
    tail.gaps.as_ref().map(|_| Vec::from_iter(keys.into_iter().chain(users)).join(", and "))
}
