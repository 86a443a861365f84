//! The blocking client: one call at a time, or many at once over the same connections.
//!
//! [`Store`] drives the [`Client`] state machine with real sockets on the caller's thread. All decisions about
//! routing and retries are the state machine's.

mod erasure;
mod keys;
mod keyspaces;
mod lifetime;
mod lock;
mod owners;
mod shared;
mod strong;
mod transaction;
mod unanswered;
mod watch;

pub use keys::{Keys, Listing};
pub use lifetime::WithTtl;
pub use lock::Lock;
pub use owners::Owners;
pub use shared::SharedStore;
pub use strong::{applied, executed};
pub use transaction::Draft;
pub use watch::{Watch, Watches};

use crate::{
    Answer, Call, CallId, Client, Context, Entry, Error, ErrorKind, Input, IntoValue, Item, Options, Outcome,
    Output, Routing, Target, Written,
};
use bytes::Bytes;
use gtstore_net::client_conns::ClientConns;
use gtstore_net::clock::Clock;
use gtstore_net::random;
use gtstore_net::sockets::{MANAGER_PORT, Net, NetEvent, with_default_port};
use gtstore_net::tls::Credentials;
use gtstore_protocol::limits::REQUEST_TTL_MS;
use gtstore_protocol::limits::cli::INTERRUPT_POLL;
use gtstore_protocol::machine::Machine;
use gtstore_protocol::ring::Table;
use gtstore_protocol::ring::tag_of;
use gtstore_protocol::types::{ClientId, Epoch, Key, Now};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, ContactInfo, v1};
use gtstore_protocol::wire::decode_table;
use gtstore_protocol::wire::hello::Login;
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use unanswered::Unanswered;

/// How many calls [`Store::get_many`] and [`Store::put_many`] keep in flight: enough to fill one turn of a
/// node's event loop, few enough to be fair to other clients.
pub const IN_FLIGHT: usize = 256;
/// How many bytes of keys and values [`Store::get_many`] and [`Store::put_many`] keep in flight. A call's timeout does
/// not grow when calls share a link, and this amount crosses a 20 Mbit/s link within [`REQUEST_TTL_MS`].
pub const IN_FLIGHT_BYTES: usize = 4 << 20;
const _: () = assert!(IN_FLIGHT_BYTES as u64 * 8 * 1000 < 20_000_000 * REQUEST_TTL_MS as u64);

/// The settings of a [`Store`], for [`Store::open`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StoreOptions {
    /// The seed addresses to contact first, as `HOST[:PORT]`: managers, storage nodes, or both. The default port is
    /// 7400, that of a manager.
    pub addrs: Vec<String>,
    /// How the client chooses a node for each request.
    pub routing: Routing,
    /// The timeout of each call in milliseconds; 0 means 2 seconds.
    pub timeout_ms: u32,
    /// The keyspace's name; empty for `default`.
    pub keyspace: String,
    /// How many replicas must reply to a read; 0 for the keyspace's setting.
    pub r: u8,
    /// How many replicas must acknowledge a write; 0 for the keyspace's setting.
    pub w: u8,
    /// Count only owners toward R and W, not the fallbacks for unreachable owners.
    pub strict: bool,
    /// The time to live of written values in milliseconds; `None` if they never expire.
    pub ttl_ms: Option<u64>,
}

/// A blocking client of one cluster. It works on the caller's thread and does nothing between calls.
///
/// A key is any `AsRef<[u8]>`, such as `&str` or `&[u8]`, and is copied. A value is any [`IntoValue`]: a
/// reference is copied, and a `Vec<u8>`, `String` or `Bytes` is moved.
///
/// A store serves one thread at a time. [`SharedStore`] is for several.
#[derive(Debug)]
pub struct Store {
    options: StoreOptions,
    credentials: Credentials,
    client: Client,
    net: Net,
    clock: Clock,
    conns: ClientConns,
    /// The timeout of the next calls in milliseconds; 0 for the one in `options`.
    ttl_ms: u32,
    last_call: u64,
    /// Whether the next puts lose against every other write of their keys.
    yields: bool,
    /// Calls that start in the next iteration of the event loop, each with the `ttl_ms` and `yields` of the time at
    /// which it was submitted. The timeout runs from that start.
    submitted: Vec<(CallId, Call, u32, bool)>,
    /// The number of unfinished calls.
    in_flight: usize,
    done: VecDeque<(CallId, Outcome)>,
    events: Vec<NetEvent>,
    outputs: Vec<Output>,
    /// An interrupt flag, such as one that a signal handler sets. While it is set, every wait for a call fails.
    interrupt: Option<Arc<AtomicBool>>,
    /// True if the client's certificate has been renewed, and the connections still use the old one.
    is_renewed: bool,
    /// The requests that have had no reply. They are recorded only while [`Store::tracking`] runs.
    unanswered: Option<Unanswered>,
}

impl StoreOptions {
    /// Default options for the addresses in `HOST[:PORT][,...]`.
    #[must_use]
    pub fn new(addrs: &str) -> Self {
        let addrs = addrs.split(',').map(str::trim).filter(|addr| !addr.is_empty());
        Self { addrs: addrs.map(str::to_owned).collect(), ..Self::default() }
    }
}

impl Store {
    /// Connects with default options. `addrs` is `HOST[:PORT][,...]`: managers, storage nodes, or both. The default
    /// port is 7400, that of a manager.
    ///
    /// # Errors
    /// No server replies at any of the addresses, or [`open`](Self::open) fails.
    #[doc(alias = "init")]
    pub fn connect(addrs: &str) -> Result<Self, Error> {
        Self::connect_with(addrs, Credentials::default())
    }

    /// Like [`connect`](Self::connect), with encryption and a login.
    ///
    /// # Errors
    /// [`ErrorKind::Refused`] if the login is refused or a server is not trusted. Otherwise as for `connect`.
    pub fn connect_with(addrs: &str, credentials: Credentials) -> Result<Self, Error> {
        let mut store = Self::open_with(StoreOptions::new(addrs), credentials)?;
        store.contact()?;
        Ok(store)
    }

    /// Creates a store without connecting. The first call connects.
    ///
    /// # Errors
    /// No address was given, or the operating system could not provide a poller or random bytes.
    pub fn open(options: StoreOptions) -> Result<Self, Error> {
        Self::open_with(options, Credentials::default())
    }

    /// Like [`open`](Self::open), with encryption and a login.
    ///
    /// # Errors
    /// A password or token is too long or would be sent unencrypted. Otherwise as for `open`.
    pub fn open_with(mut options: StoreOptions, credentials: Credentials) -> Result<Self, Error> {
        credentials.check()?;
        if options.addrs.is_empty() {
            let text = "no address given: name a manager or storage node as HOST:PORT";
            return Err(Error::new(ErrorKind::Usage, text));
        }
        for addr in &mut options.addrs {
            // A malformed address is reported when it is dialled: another one may answer.
            if let Ok(whole) = with_default_port(addr, MANAGER_PORT) {
                *addr = whole;
            }
        }
        let system =
            |error: std::io::Error| Error::new(ErrorKind::Refused, format!("cannot make a client: {error}"));
        let id = ClientId(random::id().map_err(system)?);
        let seed = id.0 as u64;
        let mut client = Client::new(Options {
            id,
            seeds: options.addrs.clone(),
            routing: options.routing,
            ttl_ms: options.timeout_ms,
            seed,
        });
        if matches!(credentials.login(), Some(Login::Password { .. })) {
            client.allow_for_password();
        }
        let mut net = Net::new().map_err(system)?;
        net.set_credentials(credentials.clone());
        Ok(Self {
            options,
            credentials,
            client,
            net,
            clock: Clock::start(),
            conns: ClientConns::new(id),
            ttl_ms: 0,
            last_call: 0,
            yields: false,
            submitted: Vec::new(),
            in_flight: 0,
            done: VecDeque::new(),
            events: Vec::new(),
            outputs: Vec::new(),
            interrupt: None,
            is_renewed: false,
            unanswered: None,
        })
    }

    /// Reads a key. A missing key is not an error: its [`Entry`] has no values.
    ///
    /// # Errors
    /// Too few replicas replied in time, or the key or options are invalid.
    pub fn get(&mut self, key: impl AsRef<[u8]>) -> Result<Entry, Error> {
        let request = Call::Get { item: self.item(key, self.options.r) };
        self.call(request).and_then(entry)
    }

    /// Writes a value. In an `lww` (last write wins) keyspace it replaces the current value. In a `siblings`
    /// keyspace it is added as a sibling; use [`put_with`](Self::put_with) to replace values there.
    ///
    /// # Errors
    /// [`ErrorKind::Unknown`] means that the write may have been applied. With any other kind it was not.
    pub fn put(&mut self, key: impl AsRef<[u8]>, value: impl IntoValue) -> Result<Written, Error> {
        let request =
            Call::Put { item: self.item(key, self.options.w), value: value.into_value(), context: None };
        self.call(request).and_then(written)
    }

    /// Writes a value that replaces the versions covered by `context`, which comes from an [`Entry`] or a
    /// [`Written`] of the same key. In a `siblings` keyspace, versions written since then are kept. In a strong
    /// keyspace the write fails with [`ErrorKind::Conflict`] if the key has changed since.
    ///
    /// # Errors
    /// As for [`put`](Self::put).
    pub fn put_with(
        &mut self,
        key: impl AsRef<[u8]>,
        value: impl IntoValue,
        context: &Context,
    ) -> Result<Written, Error> {
        let context = Some(context.clone());
        let request = Call::Put { item: self.item(key, self.options.w), value: value.into_value(), context };
        self.call(request).and_then(written)
    }

    /// Reads a key and deletes what it finds. [`Written::written`] says whether the key existed.
    ///
    /// # Errors
    /// As for [`put`](Self::put).
    pub fn delete(&mut self, key: impl AsRef<[u8]>) -> Result<Written, Error> {
        let request = Call::Delete { item: self.item(key, self.options.w), context: None };
        self.call(request).and_then(written)
    }

    /// Deletes the versions covered by `context`, without reading first.
    ///
    /// # Errors
    /// As for [`put`](Self::put).
    pub fn delete_with(&mut self, key: impl AsRef<[u8]>, context: &Context) -> Result<Written, Error> {
        let request = Call::Delete { item: self.item(key, self.options.w), context: Some(context.clone()) };
        self.call(request).and_then(written)
    }

    /// Reads many keys, pipelined. The results are in the order of the keys.
    ///
    /// All results are held in memory, and their size is not known in advance. If values are around 1 MiB, ask
    /// for a few at a time.
    pub fn get_many<K: AsRef<[u8]>>(
        &mut self,
        keys: impl IntoIterator<Item = K>,
    ) -> Vec<Result<Entry, Error>> {
        let r = self.options.r;
        self.many(keys, |store, key| Call::Get { item: store.item(key, r) }, entry)
    }

    /// Writes many key-value pairs, pipelined. The results are in the order of the pairs. A key's second write
    /// is sent only once its first has ended, so the later value wins.
    pub fn put_many<K: AsRef<[u8]>, V: IntoValue>(
        &mut self,
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Vec<Result<Written, Error>> {
        let w = self.options.w;
        let call = |store: &Self, (key, value): (K, V)| Call::Put {
            item: store.item(key, w),
            value: value.into_value(),
            context: None,
        };
        let mut pairs = pairs.into_iter().peekable();
        let mut results = Vec::new();
        while pairs.peek().is_some() {
            // Two keys with the same hash only cost a wait.
            let mut hashes = HashSet::new();
            let distinct =
                std::iter::from_fn(|| pairs.next_if(|(key, _)| hashes.insert(tag_of(key.as_ref()))));
            results.extend(self.many(distinct, call, written));
        }
        results
    }

    /// Waits for calls still in flight, then closes all connections.
    ///
    /// # Errors
    /// The first error among the submitted calls whose outcome had not been collected.
    #[doc(alias = "finalize")]
    pub fn close(mut self) -> Result<(), Error> {
        let mut first = Ok(());
        while let Some((_, outcome)) = self.next_done()? {
            first = first.and(outcome.map(drop));
        }
        self.conns.close(&mut self.net);
        self.net.flush();
        first
    }

    /// Asks the cluster for its contact nodes, the preferred one first.
    ///
    /// # Errors
    /// No server replies.
    pub fn contact(&mut self) -> Result<ContactInfo, Error> {
        match self.ask(Target::Any, ClientRequest::Contact)? {
            ClientReply::Contact(info) => Ok(info),
            other => Err(unexpected(&other)),
        }
    }

    /// Sends a status or administration request and waits for the reply.
    ///
    /// # Errors
    /// The server does not reply, or rejects the request.
    pub fn ask(&mut self, to: Target, request: ClientRequest) -> Result<ClientReply, Error> {
        let (is_for_any, call) =
            (to == Target::Any && request != ClientRequest::Contact, Call::Ask { to, request });
        match self.call(call.clone()) {
            // The managers have no leader at the moment. A standby manager still lists the storage nodes, so fetch that
            // list and repeat the request, which a node can then answer.
            Err(error) if is_for_any && v1::is_declined(&error.text) && self.contact().is_ok() => {
                told(self.call(call)?)
            }
            outcome => told(outcome?),
        }
    }

    /// Asks a server for its routing table, which lists the members, the keyspaces and the owners of all keys.
    #[doc(hidden)]
    pub fn table(&mut self, of: Target) -> Result<Table, Error> {
        let reply = self.ask(of, ClientRequest::Table { known: Epoch(0) })?;
        if let ClientReply::TableIsCurrent(_) = reply {
            let text = "the server has no table yet: it has not joined a cluster; try again in a moment";
            return Err(Error::new(ErrorKind::Failed, text));
        }
        let ClientReply::Table(bytes) = reply else { return Err(unexpected(&reply)) };
        decode_table(bytes).map_err(|error| {
            Error::new(ErrorKind::Refused, format!("the server's table cannot be read: {error}"))
        })
    }

    /// Builds an [`Item`] from the store's options, to adjust and pass to [`call`](Self::call). `quorum` is R
    /// or W; 0 for the keyspace's setting.
    pub fn item(&self, key: impl AsRef<[u8]>, quorum: u8) -> Item {
        let StoreOptions { strict, ttl_ms, .. } = self.options;
        let key = Key::copy_from_slice(key.as_ref());
        // Cap the quorum, because on the wire the value above `QUORUM_MAX` marks a put as a command. No keyspace has
        // that many copies, so no valid quorum is changed.
        let quorum = quorum.min(v1::QUORUM_MAX);
        Item { quorum, strict, ttl_ms, ..Item::new(&self.options.keyspace, key) }
    }

    /// Sends later calls to another keyspace. Returns the name of the previous keyspace.
    #[doc(hidden)]
    pub fn switch_keyspace(&mut self, name: String) -> String {
        std::mem::replace(&mut self.options.keyspace, name)
    }

    /// Runs `work` with a timeout of `ms` milliseconds for each call, instead of the configured one.
    #[doc(hidden)]
    pub fn within_ms<T>(&mut self, ms: u32, work: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.ttl_ms, ms.max(1));
        let done = work(self);
        self.ttl_ms = before;
        done
    }

    /// Runs `work` with transient failures retried for several seconds, so that a brief outage does not make an
    /// import or export skip keys.
    #[doc(hidden)]
    pub fn insisting<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.client.insist(true);
        let done = work(self);
        self.client.insist(before);
        done
    }

    /// How many attempts have been refused because the cluster was too busy, or the user was over its rate limit.
    #[must_use]
    #[doc(hidden)]
    pub fn load_refusals(&self) -> u64 {
        self.client.load_refusals()
    }

    /// Runs `work` with puts that lose against every other write of their key. It is only for `lww` keyspaces.
    #[doc(hidden)]
    pub fn yielding<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.yields, true);
        let done = work(self);
        self.yields = before;
        done
    }

    /// Runs `work` as [`insisting`](Self::insisting) does, and with many puts in one request unless the routing is by a
    /// forwarder. The answers to those puts have no context.
    #[doc(hidden)]
    pub fn loading<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.client.bundle_puts(self.options.routing != Routing::Forwarder);
        let done = self.insisting(work);
        self.client.bundle_puts(before);
        done
    }

    /// Runs `work` with liveness probes off, so that a request waits for a silent server until its timeout. That is for
    /// slow links, where the reply to a probe would queue behind a large request.
    #[doc(hidden)]
    pub fn patiently<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        self.client.be_patient(true);
        let done = work(self);
        self.client.be_patient(false);
        done
    }

    /// The options that the store was opened with.
    #[must_use]
    pub fn options(&self) -> &StoreOptions {
        &self.options
    }

    /// Whether one of the seed addresses may be a manager. It is false once all of them have turned out to be storage
    /// nodes.
    #[doc(hidden)]
    pub fn has_manager(&self) -> bool {
        self.client.has_manager()
    }

    /// Whether the server at this address accepts connections but does not reply.
    #[doc(hidden)]
    pub fn hangs(&self, addr: &str) -> bool {
        self.client.hangs(addr)
    }

    /// Makes a call and waits for its outcome. Outcomes of submitted calls that finish meanwhile are kept for
    /// [`next_done`](Self::next_done).
    ///
    /// # Errors
    /// The call failed, or polling the sockets did.
    pub fn call(&mut self, request: Call) -> Outcome {
        let call = self.submit(request);
        loop {
            if let Some(at) = self.done.iter().position(|done| done.0 == call)
                && let Some((_, outcome)) = self.done.remove(at)
            {
                return outcome;
            }
            self.turn()?;
        }
    }

    /// Queues a call without waiting. Collect its outcome with [`next_done`](Self::next_done).
    ///
    /// The call is sent the next time the store waits for any call. Its timeout starts then.
    pub fn submit(&mut self, request: Call) -> CallId {
        self.last_call += 1;
        self.in_flight += 1;
        let call = CallId(self.last_call);
        self.submitted.push((call, request, self.ttl_ms, self.yields));
        call
    }

    /// Sends the submitted calls and takes the replies that have arrived, without waiting.
    #[doc(hidden)]
    pub fn send_submitted(&mut self) -> Result<(), Error> {
        self.turn_waiting(false)
    }

    /// Waits for the next outcome of a submitted call; `None` when none is in flight.
    ///
    /// # Errors
    /// Polling the sockets failed. The error of a call is in its [`Outcome`].
    pub fn next_done(&mut self) -> Result<Option<(CallId, Outcome)>, Error> {
        while self.done.is_empty() {
            if self.in_flight == 0 {
                return Ok(None);
            }
            self.turn()?;
        }
        Ok(self.done.pop_front())
    }

    /// Waits for the next outcome of a submitted call, or until another thread uses the [`waker`](Self::waker).
    /// Returns `None` if there is no outcome yet; the caller should check for other work and call again.
    #[doc(hidden)]
    pub fn next_done_or_woken(&mut self) -> Result<Option<(CallId, Outcome)>, Error> {
        if self.done.is_empty() {
            self.turn()?;
        }
        Ok(self.done.pop_front())
    }

    /// Whether at least one server has been reached, and all servers so far have this capability bit of
    /// [`hello`](gtstore_protocol::wire::hello).
    #[doc(hidden)]
    pub fn servers_have(&self, capability: u64) -> bool {
        self.conns.servers_have(capability)
    }

    /// Lets another thread end the current or next wait in [`next_done_or_woken`](Self::next_done_or_woken).
    #[doc(hidden)]
    pub fn waker(&self) -> Arc<mio::Waker> {
        self.net.waker()
    }

    /// Makes every wait fail while `flag` is set, for example by a signal handler. Calls in flight are not cancelled.
    #[doc(hidden)]
    pub fn interrupt_on(&mut self, flag: Arc<AtomicBool>) {
        self.interrupt = Some(flag);
    }

    /// Makes many calls, with a bounded number in flight.
    #[doc(hidden)]
    pub fn many<T, R>(
        &mut self,
        things: impl IntoIterator<Item = T>,
        call_of: impl Fn(&Self, T) -> Call,
        result_of: impl Fn(Answer) -> Result<R, Error>,
    ) -> Vec<Result<R, Error>> {
        self.many_within(IN_FLIGHT, things, call_of, result_of)
    }

    /// Like [`many`](Self::many), with at most `calls_max` calls in flight.
    #[doc(hidden)]
    pub fn many_within<T, R>(
        &mut self,
        calls_max: usize,
        things: impl IntoIterator<Item = T>,
        call_of: impl Fn(&Self, T) -> Call,
        result_of: impl Fn(Answer) -> Result<R, Error>,
    ) -> Vec<Result<R, Error>> {
        let mut results = Vec::new();
        let mut waiting: BTreeMap<CallId, (usize, usize)> = BTreeMap::new();
        let mut bytes = 0;
        let mut things = things.into_iter().fuse();
        // This collects the outcomes of calls that the caller submitted before this batch. They must be taken out of
        // `done`, because the event loop does not block while `done` has entries.
        let mut others = VecDeque::new();
        loop {
            if waiting.len() < calls_max
                && bytes < IN_FLIGHT_BYTES
                && let Some(thing) = things.next()
            {
                let request = call_of(self, thing);
                let size = request.payload_bytes();
                bytes += size;
                waiting.insert(self.submit(request), (results.len(), size));
                results.push(Err(Error::new(ErrorKind::Unknown, "not answered")));
                continue;
            }
            if waiting.is_empty() {
                break;
            }
            if let Err(error) = self.turn() {
                waiting.into_values().for_each(|(at, _)| results[at] = Err(error.clone()));
                results.extend(things.map(|_| Err(error.clone())));
                break;
            }
            for (call, outcome) in std::mem::take(&mut self.done) {
                if let Some((at, size)) = waiting.remove(&call) {
                    bytes -= size;
                    results[at] = outcome.and_then(&result_of);
                } else {
                    others.push_back((call, outcome));
                }
            }
        }
        others.append(&mut self.done);
        self.done = others;
        results
    }

    fn turn(&mut self) -> Result<(), Error> {
        self.turn_waiting(true)
    }

    /// One turn of the event loop: start calls, send, wait, receive, and tick if the deadline has passed.
    fn turn_waiting(&mut self, may_wait: bool) -> Result<(), Error> {
        if self.interrupt.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            return Err(Error::new(ErrorKind::Unknown, "interrupted"));
        }
        self.start_calls();
        self.net.flush();
        let now = self.clock.now().mono;
        let due = self.client.deadline().map(|at| Duration::from_micros(at.micros_since(now)));
        let due = due.into_iter().chain(self.interrupt.as_ref().map(|_| INTERRUPT_POLL)).min();
        // Do not block if a call has already finished without being sent.
        self.hear(if may_wait && self.done.is_empty() { due } else { Some(Duration::ZERO) })?;
        // If this process was paused, deadlines have passed while the replies wait in the sockets. Read the replies
        // first, so that their calls do not time out.
        while self.is_due() {
            self.hear(Some(Duration::ZERO))?;
            if !self.net.has_unread() {
                break;
            }
        }
        if self.is_due() {
            self.tell(Input::Tick);
            self.net.flush();
        }
        Ok(())
    }

    /// Starts the submitted calls. After a certificate renewal they wait until the earlier calls have ended, so that
    /// the connections can be replaced while they are idle.
    fn start_calls(&mut self) {
        if self.submitted.is_empty() {
            return;
        }
        self.is_renewed |= self.net.take_renewal();
        if self.is_renewed && self.in_flight > self.submitted.len() {
            return;
        }
        if std::mem::take(&mut self.is_renewed) {
            self.conns.close(&mut self.net).into_iter().for_each(|closed| self.tell(closed));
        }
        let (now, mut submitted) = (self.clock.now(), std::mem::take(&mut self.submitted));
        for (call, request, ttl_ms, yields) in submitted.drain(..) {
            self.client.yield_puts(yields);
            self.tell_at(now, Input::Call { call, request, ttl_ms });
        }
        self.submitted = submitted;
    }

    fn is_due(&mut self) -> bool {
        let now = self.clock.now().mono;
        self.client.deadline().is_some_and(|at| at <= now)
    }

    /// Polls the sockets and passes their events to the client.
    fn hear(&mut self, wait: Option<Duration>) -> Result<(), Error> {
        let mut events = std::mem::take(&mut self.events);
        self.net.poll(wait, &mut events).map_err(|error| {
            Error::new(ErrorKind::Unknown, format!("waiting for sockets failed: {error}; open a new client"))
        })?;
        for event in events.drain(..) {
            if let Some(input) = self.conns.input(&mut self.net, event) {
                self.tell(input);
            }
        }
        self.events = events;
        Ok(())
    }

    fn tell(&mut self, input: Input) {
        let now = self.clock.now();
        self.tell_at(now, input);
    }

    fn tell_at(&mut self, now: Now, input: Input) {
        let mut outputs = std::mem::take(&mut self.outputs);
        self.unanswered.iter_mut().for_each(|unanswered| unanswered.note_input(&input));
        self.client.handle(now, input, &mut outputs);
        self.unanswered.iter_mut().for_each(|unanswered| unanswered.note_outputs(&outputs));
        for output in outputs.drain(..) {
            if let Some(done) = self.conns.carry_out(&mut self.net, output) {
                self.in_flight -= 1;
                self.done.push_back(done);
            }
        }
        self.outputs = outputs;
    }
}

/// Converts the answer to a read. Values are copied so that they do not keep the receive buffer alive.
pub fn entry(answer: Answer) -> Result<Entry, Error> {
    match answer {
        Answer::Found { mut values, context, by } => {
            for version in &mut values {
                version.value = Bytes::copy_from_slice(&version.value);
            }
            values.sort_by_key(|version| (version.stamp, version.dot));
            Ok(Entry { values, context, by })
        }
        Answer::Missing { context, by } => Ok(Entry { values: Vec::new(), context, by }),
        Answer::Stored { .. } | Answer::Told(_) => {
            Err(Error::new(ErrorKind::Refused, "the server's reply does not match a read"))
        }
    }
}

/// Converts the answer to a write or delete.
pub fn written(answer: Answer) -> Result<Written, Error> {
    match answer {
        Answer::Stored { context, by } => Ok(Written { written: true, context, by }),
        Answer::Missing { context, by } => Ok(Written { written: false, context, by }),
        Answer::Found { .. } | Answer::Told(_) => {
            Err(Error::new(ErrorKind::Unknown, "the server's reply does not match a write"))
        }
    }
}

/// Converts the answer to a [`Call::Ask`].
fn told(answer: Answer) -> Result<ClientReply, Error> {
    let Answer::Told(reply) = answer else {
        return Err(Error::new(ErrorKind::Refused, "the server's reply does not match the request"));
    };
    Ok(reply)
}

/// The error for a reply that does not match its request.
pub fn unexpected(reply: &ClientReply) -> Error {
    let what = match reply {
        ClientReply::Data(_) => "data",
        ClientReply::Contact(_) => "contacts",
        ClientReply::Table(_) | ClientReply::TableIsCurrent(_) => "a table",
        ClientReply::Status(_) => "a status",
        ClientReply::Dump { .. } => "a dump",
        ClientReply::Hints(_) => "hints",
        ClientReply::Repair(_) => "a repair",
        ClientReply::Plan(_) => "a plan",
        ClientReply::Transfers(_) => "transfers",
        ClientReply::Heat { .. } => "loads of sectors",
        ClientReply::Figures(_) => "figures",
        ClientReply::FaultsSet => "that faults are set",
        ClientReply::Dropped(_) => "whose messages are dropped",
        ClientReply::Process(_) => "figures of a process",
        ClientReply::KeyspaceCreated(_) => "a keyspace",
        ClientReply::Error(_) => "an error",
    };
    Error::new(ErrorKind::Refused, format!("the server answered with {what}, which was not asked for"))
}
