//! The methods of [`Store`] that watch keys. They drive a [`Watcher`] on a connection of its own.

use super::{Store, StoreOptions};
use crate::{Error, ErrorKind, Provenance, WatchEvent, WatchFrom, WatchPosition, Watched};
use gtstore_net::sockets::{Net, NetEvent};
use gtstore_net::watch_conn::WatchConn;
use gtstore_net::{clock, random};
use gtstore_protocol::client::Intent;
use gtstore_protocol::client::watcher::{Input, Link, Manner, Output, WatchId, Watcher};
use gtstore_protocol::limits::CLIENT_HOP_MS;
use gtstore_protocol::limits::cli::INTERRUPT_POLL;
use gtstore_protocol::limits::watch::WATCH_WAIT_MS;
use gtstore_protocol::machine::Machine;
use gtstore_protocol::types::{ClientId, Instant, Now};
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::hello::{DENIED, WATCHES};
use gtstore_protocol::wire::watch::{Batch, Subject};
use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The iterator of [`Store::watch`]. It waits for each event, through any outage, and ends after an error.
#[derive(Debug)]
#[must_use = "events are fetched only as it is iterated"]
pub struct Watch {
    watches: Watches,
    events: VecDeque<WatchEvent>,
    /// Two positions from which the watch could resume. The first is after all buffered `events`, and the second is
    /// after the events that the caller has already been given.
    positions: [Option<WatchPosition>; 2],
    is_listing: bool,
    has_failed: bool,
}

/// Any number of watches on one connection, batch by batch.
#[doc(hidden)]
#[derive(Debug)]
pub struct Watches {
    /// A store that is used only to find the addresses of nodes.
    store: Store,
    watcher: Watcher,
    net: Net,
    conn: WatchConn,
    last_id: WatchId,
    batches: VecDeque<(WatchId, Result<Batch, Error>)>,
    /// The error, if a node has refused the login.
    denial: Option<String>,
    /// Until this time, the watch waits for a new connection's first batch even if the caller asked for a shorter wait.
    /// Otherwise a caller that polls rarely and briefly would advance the handshake by only one step per call, and the
    /// handshake would keep timing out.
    opening_until: Option<Instant>,
}

/// # Watching keys
impl Store {
    /// Watches keys of this store's keyspace. Whenever one changes, its latest state is reported at least once;
    /// intermediate states may be skipped. The watch has its own connection, and moves to another node if that fails.
    ///
    /// ```no_run
    /// use gtstore::client::{Store, WatchEvent, WatchFrom, Watched};
    /// # fn main() -> Result<(), gtstore::client::Error> {
    /// let store = Store::connect("127.0.0.1:7400")?;
    /// for event in store.watch(Watched::prefix("config/"), WatchFrom::Present)? {
    ///     match event? {
    ///         WatchEvent::Put { key, entry, .. } => println!("{key:?} is {:?}", entry.value()),
    ///         WatchEvent::Deleted { key, .. } => println!("{key:?} is gone"),
    ///         _ => {}
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// No server replies, the servers are too old, or the key is invalid.
    pub fn watch(&self, keys: Watched, from: WatchFrom) -> Result<Watch, Error> {
        let mut watches = self.watches(WATCH_WAIT_MS)?;
        let position = if let WatchFrom::Position(position) = &from { Some(position.clone()) } else { None };
        watches.begin(keys, from)?;
        let positions = [position.clone(), position];
        Ok(Watch { watches, events: VecDeque::new(), positions, is_listing: false, has_failed: false })
    }

    /// Creates a connection that several watches can share. Each watch gets a batch of events at least every `wait_ms`
    /// milliseconds.
    #[doc(hidden)]
    pub fn watches(&self, wait_ms: u32) -> Result<Watches, Error> {
        let mut store = Store::open_with(self.options.clone(), self.credentials.clone())?;
        store.interrupt.clone_from(&self.interrupt);
        store.contact()?;
        if !store.servers_have(WATCHES) {
            return Err(Error::new(
                ErrorKind::Refused,
                "the servers are of a release without watches; upgrade them",
            ));
        }
        let (mut net, conn) =
            (Net::new().map_err(system)?, WatchConn::new(ClientId(random::id().map_err(system)?)));
        net.set_credentials(self.credentials.clone());
        let (watcher, batches) = (Watcher::new(wait_ms), VecDeque::new());
        Ok(Watches { store, watcher, net, conn, last_id: 0, batches, denial: None, opening_until: None })
    }
}

impl Watch {
    /// The next event, or `None` if none has come within `wait`. It may take longer while the watch connects.
    ///
    /// # Errors
    /// The keyspace is gone, the user may not read the keys, or the position is invalid. The watch has then ended.
    pub fn next_within(&mut self, wait: Duration) -> Result<Option<WatchEvent>, Error> {
        let until = clock::mono().after(wait);
        loop {
            if self.has_failed {
                return Err(Error::new(ErrorKind::Usage, "the watch has ended with an error"));
            }
            let event = self.events.pop_front();
            self.is_listing =
                (self.is_listing || event == Some(WatchEvent::Reset)) && event != Some(WatchEvent::Synced);
            if self.events.is_empty() {
                self.positions[1] = self.positions[0].clone().filter(|_| !self.is_listing);
            }
            if event.is_some() {
                return Ok(event);
            }
            let batch = self.watches.next_batch(until).inspect_err(|_| self.has_failed = true)?;
            let Some((_, Batch { events, position, .. })) = batch else { return Ok(None) };
            self.events = events.into();
            self.positions[0] = position.or(self.positions[0].take());
        }
    }

    /// The position from which a later watch can resume without missing any event that has not been returned yet. It is
    /// `None` between a `Reset` and its `Synced`, since only this process knows which keys have been listed: keep the
    /// previous position then.
    #[must_use]
    pub fn position(&self) -> Option<&WatchPosition> {
        self.positions[1].as_ref()
    }

    /// The reason why events may be delayed at the moment: the watch is looking for a node, or its node is cut off from
    /// the cluster. `None` if all is well.
    #[must_use]
    pub fn trouble(&self) -> Option<&str> {
        self.watches.trouble()
    }
}

impl Iterator for Watch {
    type Item = Result<WatchEvent, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        (!self.has_failed).then(|| self.next_within(Duration::MAX).transpose())?
    }
}

impl Watches {
    /// Applies the options that a mirror needs, which is the process that keeps a standby copy of a keyspace. Call it
    /// before the first watch begins.
    #[must_use]
    #[doc(hidden)]
    pub fn in_manner(self, manner: Manner) -> Self {
        Self { watcher: self.watcher.in_manner(manner), ..self }
    }

    /// Begins a watch in the store's keyspace.
    #[doc(hidden)]
    pub fn begin(&mut self, keys: Watched, from: WatchFrom) -> Result<WatchId, Error> {
        let StoreOptions { keyspace, .. } = &self.store.options;
        let wrong = Rejection::of_key(keyspace, &keys.bytes);
        if let Some(reason) = wrong.filter(|&reason| !keys.is_prefix || reason != Rejection::EmptyKey) {
            return Err(Error::refused(Intent::Read, reason, &Provenance::default()));
        }
        self.last_id += 1;
        self.tell(Input::Begin(self.last_id, Subject { keyspace: keyspace.clone(), keys }, from));
        Ok(self.last_id)
    }

    /// The next batch of any watch, or `None` if none arrives by `until`. That watch's following batch is requested at
    /// once.
    #[doc(hidden)]
    pub fn next_batch(&mut self, until: Instant) -> Result<Option<(WatchId, Batch)>, Error> {
        while self.batches.is_empty() {
            self.turn(self.wait_end(until))?;
            if self.batches.is_empty() && clock::mono() >= self.wait_end(until) {
                return Ok(None);
            }
        }
        let Some((id, batch)) = self.batches.pop_front() else { return Ok(None) };
        self.tell(Input::Next(id));
        if self.batches.is_empty() {
            self.net.flush();
        }
        batch.map(|batch| Some((id, batch)))
    }

    #[doc(hidden)]
    pub fn trouble(&self) -> Option<&str> {
        self.watcher.trouble()
    }

    fn wait_end(&self, until: Instant) -> Instant {
        self.opening_until.map_or(until, |opening| opening.max(until))
    }

    fn turn(&mut self, until: Instant) -> Result<(), Error> {
        if self.store.interrupt.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            return Err(Error::new(ErrorKind::Unknown, "interrupted"));
        }
        self.net.flush();
        let due = self.watcher.deadline().map_or(until, |due| due.min(until));
        let longest = if self.store.interrupt.is_some() { INTERRUPT_POLL } else { Duration::from_secs(60) };
        let (wait, mut events) =
            (Duration::from_micros(due.micros_since(clock::mono())).min(longest), Vec::new());
        self.net.poll(Some(wait), &mut events).map_err(system)?;
        if self.net.take_renewal() {
            self.conn.renewal().into_iter().for_each(|closed| self.tell(closed));
        }
        events.into_iter().for_each(|event| self.hear(event));
        // Tick only once the socket is drained: after a pause of the process, deadlines have passed although the
        // replies are there.
        if !self.net.has_unread() {
            self.tell(Input::Tick);
        }
        self.denial.clone().map_or(Ok(()), |why| Err(Error::new(ErrorKind::Refused, why)))
    }

    fn hear(&mut self, event: NetEvent) {
        let Some(input) = self.conn.has(&event).then(|| self.conn.input(event)).flatten() else { return };
        if let Input::Down(why) = &input
            && why.contains(DENIED)
        {
            self.denial = Some(why.clone());
        }
        self.tell(input);
    }

    fn tell(&mut self, input: Input) {
        let mut outputs = Vec::new();
        self.watcher.handle(Now { mono: clock::mono(), wall: clock::wall() }, input, &mut outputs);
        for output in outputs {
            self.opening_until = match &output {
                Output::Link(Link::Dial(_)) => Some(clock::mono().after_ms(CLIENT_HOP_MS)),
                Output::Link(Link::Send(..)) | Output::Locate => self.opening_until,
                Output::Link(Link::Hangup) | Output::Batch(..) => None,
            };
            match output {
                Output::Locate => {
                    let addrs = self.locate();
                    self.tell(Input::Located(addrs));
                }
                Output::Link(link) => self.conn.carry_out(&mut self.net, link),
                Output::Batch(id, batch) => self.batches.push_back((id, batch)),
            }
        }
    }

    /// The addresses to try for a watch. Seeds that may be nodes come first: behind a port mapping, only they can be
    /// reached.
    fn locate(&mut self) -> Vec<String> {
        let contacts = self.store.contact().map(|contacts| contacts.nodes).unwrap_or_default();
        let seeds = self.store.options.addrs.iter().filter(|addr| !self.store.client.is_manager(addr));
        seeds.cloned().chain(contacts.into_iter().map(|(_, addr)| addr)).collect()
    }
}

fn system(error: std::io::Error) -> Error {
    Error::new(ErrorKind::Refused, format!("cannot watch: {error}"))
}
