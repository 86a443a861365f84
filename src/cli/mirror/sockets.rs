//! Carries out a mirror's calls, watches and listings with the client library.

use super::voice::Voice;
use crate::interrupt;
use crate::limits::{MIRROR_CLOCK_MS, MIRROR_PAGE_MS};
use gtstore_client::store::{Listing, Watches};
use gtstore_client::{Call, Error, ErrorKind, Key, Outcome, Store, Target, WatchFrom, Watched};
use gtstore_mirror::limits::{ROUND_CALLS_MAX, WAIT_MS};
use gtstore_mirror::{Clusters, Heard, Notice, Side, Wait, Watching};
use gtstore_net::clock;
use gtstore_protocol::client::watcher::Manner;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::Now;
use std::time::Duration;
use twox_hash::XxHash3_64;

pub(super) struct Sockets<'a> {
    source: &'a mut Store,
    target: Store,
    source_watch: Option<Watches>,
    target_watch: Option<Watches>,
    listing: Option<Listing>,
    voice: Voice<'a>,
    /// The state of the random generator, which is also the last number that it returned.
    drawn: u128,
}

impl<'a> Sockets<'a> {
    pub(super) fn new(source: &'a mut Store, target: Store, voice: Voice<'a>, seed: u128) -> Self {
        Self { source, target, source_watch: None, target_watch: None, listing: None, voice, drawn: seed }
    }

    fn store(&mut self, side: Side) -> &mut Store {
        match side {
            Side::Source => self.source,
            Side::Target => &mut self.target,
        }
    }

    fn watch_of(&mut self, side: Side) -> &mut Option<Watches> {
        match side {
            Side::Source => &mut self.source_watch,
            Side::Target => &mut self.target_watch,
        }
    }
}

impl Clusters for Sockets<'_> {
    fn now(&mut self) -> Now {
        now()
    }

    fn is_interrupted(&mut self) -> bool {
        interrupt::is_raised()
    }

    fn pause(&mut self, ms: u64) {
        pause(ms);
    }

    fn table(&mut self, side: Side) -> Result<Table, Error> {
        let store = self.store(side);
        store.table(Target::Any).or_else(|error| {
            match side == Side::Target && error.kind != ErrorKind::Refused {
                true => over_narrow_link(store, |store| store.table(Target::Any)),
                false => Err(error),
            }
        })
    }

    fn call_all(&mut self, side: Side, calls: Vec<Call>, wait: Wait) -> Vec<Outcome> {
        call_all(self.store(side), calls, wait)
    }

    fn tell(&mut self, notice: Notice) {
        if notice == Notice::TurnEnds {
            (self.source_watch, self.target_watch) = (None, None);
        }
        self.voice.tell(notice);
    }
}

impl Watching for Sockets<'_> {
    fn random(&mut self) -> u128 {
        let low = XxHash3_64::oneshot(&self.drawn.to_le_bytes());
        self.drawn = self.drawn << 64 | u128::from(low);
        self.drawn
    }

    fn watch(&mut self, side: Side, from: WatchFrom, manner: Manner) -> Result<(), Error> {
        *self.watch_of(side) = None;
        let mut watches = self.store(side).watches(WAIT_MS)?.in_manner(manner);
        watches.begin(Watched::prefix(""), from)?;
        *self.watch_of(side) = Some(watches);
        Ok(())
    }

    fn next_batch(&mut self, side: Side, wait_ms: u64) -> Result<Heard, Error> {
        let Some(watches) = self.watch_of(side) else { return Ok(Heard::Nothing(None)) };
        let until = clock::mono().after_ms(wait_ms);
        loop {
            // `next_batch` also requests the following batch, and `next_asked` must not be later than that request. So
            // read the clock before the call: this process could be paused between the request and a later reading.
            let next_asked = now();
            match watches.next_batch(until.min(next_asked.mono.after_ms(MIRROR_CLOCK_MS)))? {
                Some((_, batch)) => return Ok(Heard::Batch { batch, next_asked }),
                None if clock::mono() >= until => {
                    return Ok(Heard::Nothing(watches.trouble().map(str::to_owned)));
                }
                None => {}
            }
        }
    }

    fn list_copy(&mut self, begins: bool) -> Result<Option<Vec<Key>>, Error> {
        let listing = match self.listing.take().filter(|_| !begins) {
            Some(listing) => listing,
            None => self.target.listing("")?,
        };
        let listing = self.listing.insert(listing);
        let page = over_narrow_link(&mut self.target, |store| listing.next_page(store))?;
        Ok(page.map(|page| page.into_iter().map(|listed| listed.key).collect()))
    }
}

pub(super) fn now() -> Now {
    Now { mono: clock::mono(), wall: clock::wall() }
}

/// Sleeps for `ms` milliseconds. A signal ends the sleep early, and the caller checks for that itself.
pub(super) fn pause(ms: u64) {
    let _ = interrupt::sleep(Duration::from_millis(ms));
}

pub(super) fn call_all(store: &mut Store, calls: Vec<Call>, wait: Wait) -> Vec<Outcome> {
    let all = |store: &mut Store| store.many_within(ROUND_CALLS_MAX, calls, |_, call| call, Ok);
    match wait {
        Wait::Usual => all(store),
        Wait::Patient { timeout_ms } => store.patiently(|store| store.within_ms(timeout_ms, all)),
    }
}

/// Runs calls with a long timeout, because their replies cannot be made smaller and the link may be slow.
fn over_narrow_link<T>(store: &mut Store, work: impl FnOnce(&mut Store) -> T) -> T {
    store.patiently(|store| store.within_ms(MIRROR_PAGE_MS, work))
}
