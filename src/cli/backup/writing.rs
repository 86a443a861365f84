//! Makes the calls of a restore. Several lots of writes are in flight, so that the nodes work while the backup is read.
//! Their bytes and their timeouts follow the speed of the link, as those of a mirror do.

use super::heed_interrupt;
use crate::limits::RESTORE_REPEATS_IN_FLIGHT;
use crate::window::Window;
use gtstore_backup::{Error, Writes};
use gtstore_client::store::IN_FLIGHT;
use gtstore_client::{Call, CallId, ErrorKind, Outcome, Reason, Store};
use gtstore_mirror::link::{Link, Trip};
use gtstore_protocol::limits::REQUEST_TTL_MS;
use std::collections::VecDeque;
use std::time::Instant;

/// The number of lots that share the bytes in flight.
const LOTS_AT_ONCE: usize = 4;

pub(super) struct Writing<'a> {
    store: &'a mut Store,
    lots: VecDeque<Lot>,
    window: Window,
    link: Link,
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
    began: Instant,
    /// The bytes that were in flight once the lot had begun.
    queued_bytes: usize,
}

impl<'a> Writing<'a> {
    pub(super) fn new(store: &'a mut Store) -> Self {
        let timeout_ms = Some(store.options().timeout_ms).filter(|&ms| ms > 0).unwrap_or(REQUEST_TTL_MS);
        let window = Window::new(store.load_refusals());
        Self { store, lots: VecDeque::new(), window, link: Link::new(timeout_ms) }
    }

    fn bytes_in_flight(&self) -> usize {
        self.lots.iter().filter(|lot| lot.open > 0).map(|lot| lot.bytes).sum()
    }

    /// The timeout for calls while this many bytes are in flight, if a value that is large for the link is among them.
    fn long_timeout_ms(&self, bytes: usize) -> Option<u32> {
        (bytes > 2 * self.link.round_bytes()).then(|| self.link.timeout_ms(bytes))
    }

    /// Takes outcomes until the first `count` lots have all of theirs.
    fn await_lots(&mut self, count: usize) -> Result<(), Error> {
        let timeout_ms = self.long_timeout_ms(self.bytes_in_flight());
        let Self { store, lots, window, link } = self;
        restoring(store, false, timeout_ms, |store| {
            while lots.iter().take(count).any(|lot| lot.open > 0) {
                let (id, outcome) = store.next_done().map_err(broken)?.ok_or_else(no_outcome)?;
                let lot = lots.iter_mut().rfind(|lot| lot.ids.first().is_some_and(|&first| first <= id));
                if let Some((at, lot)) = lot.and_then(|lot| Some((lot.ids.binary_search(&id).ok()?, lot))) {
                    lot.outcomes[at] = Some(outcome);
                    lot.open -= 1;
                    window.note_end(store.load_refusals());
                    if lot.open == 0 {
                        let took_ms = u64::try_from(lot.began.elapsed().as_millis()).unwrap_or(u64::MAX);
                        link.learn(Trip {
                            calls: lot.calls.len(),
                            bytes: lot.queued_bytes,
                            took_ms,
                            is_congested: false,
                        });
                    }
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
        let outcomes = restoring(self.store, yields, None, |store| {
            store.many_within(in_flight, calls, |_, call| call, Ok)
        });
        heed_interrupt().map(|()| outcomes)
    }
}

impl Writes for Writing<'_> {
    fn call_all(&mut self, calls: Vec<Call>) -> Result<Vec<Outcome>, Error> {
        let mut outcomes = self.call_within(IN_FLIGHT, calls.iter().cloned(), false)?;
        self.repeat_refused(&calls, false, &mut outcomes).map(|()| outcomes)
    }

    fn begin(&mut self, calls: Vec<Call>, yields: bool) -> Result<(), Error> {
        let (open, bytes) = (calls.len(), calls.iter().map(Call::payload_bytes).sum());
        let (began, queued_bytes) = (Instant::now(), self.bytes_in_flight() + bytes);
        let timeout_ms = self.long_timeout_ms(queued_bytes);
        let (ids, sent) = restoring(self.store, yields, timeout_ms, |store| {
            (calls.iter().map(|call| store.submit(call.clone())).collect(), store.send_submitted())
        });
        self.lots.push_back(Lot {
            calls,
            yields,
            ids,
            outcomes: vec![None; open],
            open,
            bytes,
            began,
            queued_bytes,
        });
        sent.map_err(broken)
    }

    fn bytes_at_once(&self) -> usize {
        self.link.round_bytes() / LOTS_AT_ONCE
    }

    fn has_room(&self) -> bool {
        self.lots.iter().map(|lot| lot.calls.len()).sum::<usize>() < self.window.size()
            && self.lots.iter().map(|lot| lot.bytes).sum::<usize>() < self.link.round_bytes()
    }

    fn end_oldest(&mut self) -> Result<Vec<Outcome>, Error> {
        self.await_lots(1)?;
        let Lot { calls, yields, outcomes, .. } = self.lots.pop_front().ok_or_else(no_outcome)?;
        let mut outcomes: Vec<Outcome> = outcomes.into_iter().flatten().collect();
        self.repeat_refused(&calls, yields, &mut outcomes).map(|()| outcomes)
    }
}

/// Runs `work` with the store set up for the calls of a restore. With a long timeout, calls stay with a silent node,
/// because a probe would queue behind their values.
fn restoring<T>(
    store: &mut Store,
    yields: bool,
    long_timeout_ms: Option<u32>,
    work: impl FnOnce(&mut Store) -> T,
) -> T {
    let work =
        |store: &mut Store| store.loading(|store| if yields { store.yielding(work) } else { work(store) });
    match long_timeout_ms {
        Some(ms) => store.patiently(|store| store.within_ms(ms, work)),
        None => work(store),
    }
}

/// The error for a wait that has failed, because of Ctrl-C or of the sockets.
fn broken(error: gtstore_client::Error) -> Error {
    heed_interrupt().err().unwrap_or(Error::Unavailable(error.text))
}

fn no_outcome() -> Error {
    Error::Unavailable("a write has had no outcome".to_owned())
}
