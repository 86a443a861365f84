//! Makes the calls of a restore. Several lots of writes are in flight, so that the nodes work while the backup is read.

use super::heed_interrupt;
use crate::limits::RESTORE_REPEATS_IN_FLIGHT;
use crate::window::Window;
use gtstore_backup::{Error, Writes};
use gtstore_client::store::{IN_FLIGHT, IN_FLIGHT_BYTES};
use gtstore_client::{Call, CallId, ErrorKind, Outcome, Reason, Store};
use std::collections::VecDeque;

pub(super) struct Writing<'a> {
    store: &'a mut Store,
    lots: VecDeque<Lot>,
    window: Window,
}

/// Writes that have begun together.
struct Lot {
    /// The writes, which are kept in case they must be repeated.
    calls: Vec<Call>,
    yields: bool,
    /// The id of each write. They ascend.
    ids: Vec<CallId>,
    outcomes: Vec<Option<Outcome>>,
    /// The number of writes without an outcome.
    open: usize,
    bytes: usize,
}

impl<'a> Writing<'a> {
    pub(super) fn new(store: &'a mut Store) -> Self {
        Self { store, lots: VecDeque::new(), window: Window::new() }
    }

    /// Takes outcomes until the first `count` lots have all of theirs.
    fn await_lots(&mut self, count: usize) -> Result<(), Error> {
        let Self { store, lots, window } = self;
        store.loading(|store| {
            while lots.iter().take(count).any(|lot| lot.open > 0) {
                let (id, outcome) = store.next_done().map_err(broken)?.ok_or_else(no_outcome)?;
                let lot = lots.iter_mut().rfind(|lot| lot.ids.first().is_some_and(|&first| first <= id));
                if let Some((at, lot)) = lot.and_then(|lot| Some((lot.ids.binary_search(&id).ok()?, lot))) {
                    lot.outcomes[at] = Some(outcome);
                    lot.open -= 1;
                    window.note_end();
                }
            }
            Ok(())
        })
    }

    /// Overloaded nodes refuse some calls. Those are made again, with ever fewer in flight.
    fn repeat_refused(
        &mut self,
        calls: &[Call],
        yields: bool,
        outcomes: &mut [Outcome],
    ) -> Result<(), Error> {
        let is_refused = |outcome: &Outcome| {
            outcome
                .as_ref()
                .is_err_and(|it| it.kind == ErrorKind::Failed && it.reason == Some(Reason::Overloaded))
        };
        for in_flight in RESTORE_REPEATS_IN_FLIGHT {
            let refused: Vec<usize> = (0..calls.len()).filter(|&at| is_refused(&outcomes[at])).collect();
            if refused.is_empty() {
                break;
            }
            self.await_lots(self.lots.len())?;
            let again = self.call_within(in_flight, refused.iter().map(|&at| calls[at].clone()), yields)?;
            refused.into_iter().zip(again).for_each(|(at, outcome)| outcomes[at] = outcome);
        }
        Ok(())
    }

    fn call_within(
        &mut self,
        in_flight: usize,
        calls: impl Iterator<Item = Call>,
        yields: bool,
    ) -> Result<Vec<Outcome>, Error> {
        let outcomes =
            restoring(self.store, yields, |store| store.many_within(in_flight, calls, |_, call| call, Ok));
        heed_interrupt().map(|()| outcomes)
    }
}

impl Writes for Writing<'_> {
    fn call_all(&mut self, calls: Vec<Call>) -> Result<Vec<Outcome>, Error> {
        let mut outcomes = self.call_within(IN_FLIGHT, calls.iter().cloned(), false)?;
        self.repeat_refused(&calls, false, &mut outcomes).map(|()| outcomes)
    }

    fn begin(&mut self, calls: Vec<Call>, yields: bool) -> Result<(), Error> {
        let (ids, sent) = restoring(self.store, yields, |store| {
            (calls.iter().map(|call| store.submit(call.clone())).collect(), store.send_submitted())
        });
        let (open, bytes) = (calls.len(), calls.iter().map(Call::payload_bytes).sum());
        self.lots.push_back(Lot { calls, yields, ids, outcomes: vec![None; open], open, bytes });
        sent.map_err(broken)
    }

    fn has_room(&self) -> bool {
        self.lots.iter().map(|lot| lot.calls.len()).sum::<usize>() < self.window.size()
            && self.lots.iter().map(|lot| lot.bytes).sum::<usize>() < IN_FLIGHT_BYTES
    }

    fn end_oldest(&mut self) -> Result<Vec<Outcome>, Error> {
        self.await_lots(1)?;
        let Lot { calls, yields, outcomes, .. } = self.lots.pop_front().ok_or_else(no_outcome)?;
        let mut outcomes: Vec<Outcome> = outcomes.into_iter().flatten().collect();
        self.repeat_refused(&calls, yields, &mut outcomes).map(|()| outcomes)
    }
}

/// Runs `work` with the store set up for the calls of a restore.
fn restoring<T>(store: &mut Store, yields: bool, work: impl FnOnce(&mut Store) -> T) -> T {
    store.loading(|store| if yields { store.yielding(work) } else { work(store) })
}

/// The error for a wait that has failed, because of Ctrl-C or of the sockets.
fn broken(error: gtstore_client::Error) -> Error {
    heed_interrupt().err().unwrap_or(Error::Unavailable(error.text))
}

fn no_outcome() -> Error {
    Error::Unavailable("a write has had no outcome".to_owned())
}
