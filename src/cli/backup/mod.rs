//! `gtstore backup`: the sockets, files and words around [`gtstore_backup`].
//!
//! | file | owns |
//! |---|---|
//! | `runs` | the files of a directory, and their chains |
//! | `connections` | a connection to each node |
//! | `create`, `inspect`, `prune`, `restore` | the commands |
//! | `staging` | the keyspaces that a restore fills |
//! | `logins` | saving and restoring users and tokens |

mod connections;
mod create;
mod inspect;
mod logins;
mod prune;
mod restore;
mod runs;
mod staging;

pub(crate) use create::{Create, create};
pub(crate) use inspect::{list, verify};
pub(crate) use prune::prune;
pub(crate) use restore::{Restore, restore};

use crate::exit::{Exit, Failure};
use crate::interrupt;
use crate::progress::Progress;
use gtstore_backup::Error;
use std::io::ErrorKind;

/// Entries between two looks at the clock and at Ctrl-C.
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

    /// Counts an entry. `so_far` gives the keys, and the position within the total.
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
