//! The methods of [`Store`] that erase keys. They carry out the steps of `client::erasure`.

use super::Store;
use crate::{Erasure, ErasureProgress, Error, ErrorKind, Receipt, Target};
use gtstore_net::random;
use gtstore_protocol::client::erasure::{Eraser, Step};
use gtstore_protocol::limits::erasure::POLL_MS;
use gtstore_protocol::mutant::Planted;
use std::ops::ControlFlow;
use std::time::Duration;

/// # Erasure
/// A delete leaves a key's bytes in the nodes' files until compaction happens to drop them. An erasure deletes, waits
/// until the keys are reaped, and has every node rewrite its whole log. It blocks for about 15 seconds in a strong
/// keyspace and for the nodes' `--reap-after` in an eventual one, plus the time of the rewrite.
///
/// Keys that are absent or deleted already are erased as well. In a secure cluster it needs the role `cluster`, and the
/// rights to read and write the keys.
impl Store {
    /// Erases keys from every file of every node.
    ///
    /// # Errors
    /// [`ErrorKind::Failed`] if a node is unreachable or something else blocks the erasure; the text says what. Some or
    /// all of the keys may have been deleted by then. The call can be repeated.
    pub fn erase<K: AsRef<[u8]>>(&mut self, keys: impl IntoIterator<Item = K>) -> Result<Receipt, Error> {
        self.erase_with(Erasure::keys(keys), |_| ControlFlow::Continue(()))
    }

    /// Erases all keys that begin with a prefix, which must not be empty.
    ///
    /// # Errors
    /// As for [`erase`](Self::erase).
    pub fn erase_prefix(&mut self, prefix: impl AsRef<[u8]>) -> Result<Receipt, Error> {
        self.erase_with(Erasure::prefix(prefix), |_| ControlFlow::Continue(()))
    }

    /// Erases keys and prefixes together. `report` is called several times a second, and cancels the erasure by
    /// returning `ControlFlow::Break`.
    ///
    /// # Errors
    /// As for [`erase`](Self::erase), and [`ErrorKind::Unknown`] if `report` cancels.
    pub fn erase_with(
        &mut self,
        erasure: Erasure,
        mut report: impl FnMut(&ErasureProgress) -> ControlFlow<()>,
    ) -> Result<Receipt, Error> {
        let random = || random::id().map_err(|error| Error::new(ErrorKind::Refused, error.to_string()));
        let place = (self.table(Target::Any)?, &self.options.keyspace[..]);
        let mut eraser =
            Eraser::new(place, erasure, [random()?, random()?], self.clock.now().mono, Planted::NONE)?;
        let (mut outcomes, mut pause_ms) = (Vec::new(), 0);
        loop {
            if report(&eraser.progress()).is_break() {
                return Err(Error::new(
                    ErrorKind::Unknown,
                    "not erased: cancelled; some keys may be deleted",
                ));
            }
            if pause_ms > 0 {
                let slice_ms = POLL_MS.1.min(pause_ms);
                std::thread::sleep(Duration::from_millis(slice_ms));
                pause_ms -= slice_ms;
                continue;
            }
            match eraser.step(self.clock.now().mono, std::mem::take(&mut outcomes)) {
                Step::Call(calls) => outcomes = self.many(calls, |_, call| call, Ok),
                Step::Pause(ms) => pause_ms = ms,
                Step::Done(result) => return result,
            }
        }
    }
}
