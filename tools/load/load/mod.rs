//! The loop: keeps a fixed number of operations in flight, and accounts for every one of them.
//!
//! ```text
//! Opening --all connected, or long enough--> Loading --enough asked, or told to stop--> Draining
//! ```
//! A *stretch* of the load passes through these phases once: filling, one rate of a sweep, reading back. Connections
//! stay open from one to the next.
//!
//! A *worker* is a slot for one operation in flight. Request ids hold its index and generation, so late replies are
//! ignored. With forwarder routing each worker stays on one connection. With direct routing it uses any connection to
//! an owner of the key.
//!
//! A connection that breaks, or owes a reply and is silent for a second (longer with large values), is redialed to the
//! next node. Its requests are retried once, as in the client library, and writes keep their operation ids. Latency
//! counts from the first attempt. A request that a stopping node refuses goes to another.
//!
//! With a rate the loop is open: operations begin when they are due, as long as there are idle workers,
//! and their times count from when they were due.
//!
//! Each turn handles replies (`hearing`), runs timers (`errands`), starts operations on idle workers (`asking`), and
//! writes once to each socket.

mod asking;
mod errands;
mod hearing;
mod messages;

use crate::cluster::Cluster;
use crate::data::Data;
use crate::fleet::Fleet;
use crate::ledger::Ledger;
use crate::options::{Settings, Until};
use crate::stats::Stats;
use crate::workload::{Op, Work, Workload};
use gtstore_net::clock::{Clock, process_cpu_us};
use gtstore_net::random;
use gtstore_net::sockets::Net;
use gtstore_protocol::clock::HybridClock;
use gtstore_protocol::limits::CLIENT_HOP_MS;
use gtstore_protocol::ring::{KeyspaceSettings, Table};
use gtstore_protocol::types::{ConnId, Instant, OpId, Stamp};
use gtstore_protocol::version::Context;
use messages::Messages;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// Interval between checks for timeouts, redials and completion, in milliseconds.
const TICK_MS: u64 = 10;
/// Assumed minimum receive rate of a node. It extends the silence timeout, since a batch of requests must arrive before
/// it is answered.
const NODE_BYTES_PER_MS: usize = 20_000;

/// How a stretch ended.
#[derive(Debug)]
pub enum Ending {
    /// It ran to completion.
    Complete,
    /// A signal stopped it.
    Stopped,
    /// No node was reachable, or none accepted the login. Holds the error message.
    GaveUp(String),
}

/// A load, from its first connection to its last answer.
#[derive(Debug)]
pub struct Load<'a> {
    settings: &'a Settings,
    net: Net,
    clock: Clock,
    stamps: HybridClock,
    /// The first worker's client id. Each has its own, because a strong key remembers only a client's latest write.
    client: u128,
    /// Writes begun so far.
    writes: u64,
    stop: Arc<AtomicBool>,
    until: Until,
    /// How long a connection may be silent while it owes an answer.
    hop_ms: u32,
    fleet: Fleet,
    /// True after the certificate has been renewed. No operation begins until the connections have been dialed again.
    is_renewed: bool,
    table: Table,
    table_asked: Option<Instant>,
    /// The keyspace's replica count.
    n: u8,
    workload: Workload,
    /// Whether the workload has come to its end.
    is_exhausted: bool,
    data: Data,
    messages: Messages,
    /// The record of writes, with `--verify`.
    ledger: Option<Ledger>,
    /// The ledger's horizon, as of the last tick.
    horizon: u64,
    is_reading_back: bool,
    /// Keys read back that did not hold what was written.
    lost_keys: u64,
    workers: Vec<Worker>,
    /// Workers with nothing in flight.
    idle: Vec<usize>,
    /// Workers whose request is waiting to be resent.
    lost: Vec<usize>,
    /// Operations begun in this stretch.
    asked: u64,
    phase: Phase,
    tick_at: Instant,
    /// When any connection was last open.
    connected: Instant,
    /// Why a node has denied a connection since the last one opened.
    denial: Option<String>,
    /// Whether the reason of a refusal has been printed.
    was_refused: bool,
    /// When the next progress line is due.
    line_at: Instant,
    stats: Stats,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Opening { since: Instant },
    Loading { since: Instant },
    Draining,
}

#[derive(Clone, Debug, Default)]
struct Worker {
    generation: u32,
    in_flight: Option<InFlight>,
    /// The context from the read of a read-modify-write.
    seen: Option<Context>,
}

/// An operation that has begun.
#[derive(Clone, Copy, Debug)]
struct InFlight {
    op: Op,
    /// The connection it was sent on; `None` while waiting to be sent or resent.
    conn: Option<ConnId>,
    link: usize,
    /// The scheduled start. In a closed loop this equals `sent`.
    due: Instant,
    /// When the operation was first sent.
    sent: Instant,
    /// When the operation was last sent.
    tried: Instant,
    /// Outstanding replies.
    awaited: u32,
    /// Set when its write is first sent. A transaction travels as a write, even if it only reads.
    write: Option<NamedWrite>,
    attempt: u8,
    /// The connection whose node has refused the operation for lack of a quorum. The operation is then tried on one
    /// other node.
    refused_on: Option<usize>,
}

/// A write's identity, which retries keep.
#[derive(Clone, Copy, Debug)]
struct NamedWrite {
    name: OpId,
    stamp: Stamp,
    /// The ledger's horizon when the write was begun.
    horizon: u64,
}

impl<'a> Load<'a> {
    /// Creates a load that has not connected yet.
    ///
    /// # Errors
    /// The system lacks randomness, or memory for histograms.
    pub fn new(
        settings: &'a Settings,
        net: Net,
        cluster: Cluster,
        keyspace: KeyspaceSettings,
        stop: Arc<AtomicBool>,
    ) -> Result<Self, String> {
        let &Settings { seed, ref mix, spread, keys, value_bytes, .. } = settings;
        let mut clock = Clock::start();
        let now = clock.now().mono;
        let targets = cluster.targets(settings.routing);
        let bytes_each = settings.in_flight() * value_bytes.1 / targets.len().max(1);
        let hop_ms = CLIENT_HOP_MS + (bytes_each / NODE_BYTES_PER_MS) as u64;
        let fleet = Fleet::new(targets, settings.conns, settings.routing)
            .map_err(|error| format!("no random ids: {error}"))?;
        Ok(Self {
            settings,
            net,
            clock,
            stamps: HybridClock::default(),
            client: random::id().map_err(|error| format!("no random ids: {error}"))?,
            writes: 0,
            stop,
            until: settings.until,
            hop_ms: u32::try_from(hop_ms).unwrap_or(u32::MAX).min(settings.timeout_ms / 2),
            fleet,
            is_renewed: false,
            table: cluster.table,
            table_asked: None,
            n: keyspace.n,
            workload: Workload::new(seed, mix.clone(), spread, keys, value_bytes)
                .in_transactions(settings.txn_keys),
            is_exhausted: false,
            data: Data::new(&settings.key_prefix, value_bytes.1),
            messages: Messages::new(settings, &keyspace),
            ledger: settings.verify.then(Ledger::default),
            horizon: 0,
            is_reading_back: false,
            lost_keys: 0,
            workers: vec![Worker::default(); settings.in_flight()],
            // Order the idle workers so that consecutive ones use different connections. Otherwise, at a low request
            // rate, one connection would carry all requests.
            idle: (0..settings.pipeline)
                .flat_map(|place| (0..settings.conns).map(move |conn| conn * settings.pipeline + place))
                .collect(),
            lost: Vec::new(),
            asked: 0,
            phase: Phase::Opening { since: now },
            tick_at: now,
            connected: now,
            denial: None,
            was_refused: false,
            line_at: now,
            stats: Stats::new(now, None)?,
        })
    }

    /// Keys with acknowledged writes. Empty without `--verify`.
    pub fn written(&self) -> Vec<u64> {
        self.ledger.as_ref().map(Ledger::keys).unwrap_or_default()
    }

    /// Runs one stretch, which stops at `until` if the work does not end before. `rate` is the operations to start per
    /// second, or `None` for a closed loop.
    ///
    /// # Errors
    /// Sockets cannot be polled.
    pub fn run(&mut self, work: Work, until: Until, rate: Option<u64>) -> Result<(Stats, Ending), String> {
        let now = self.clock.now().mono;
        self.stats = Stats::new(now, rate)?;
        (self.until, self.asked, self.is_exhausted) = (until, 0, false);
        self.phase = Phase::Opening { since: now };
        self.is_reading_back = matches!(work, Work::ReadBack(_));
        self.messages.read_back(self.is_reading_back);
        self.workload.turn_to(work);
        let cpu_us = process_cpu_us();
        let ending = self.turns()?;
        let now = self.clock.now().mono;
        self.stats.end(now, process_cpu_us().saturating_sub(cpu_us));
        Ok((std::mem::replace(&mut self.stats, Stats::new(now, None)?), ending))
    }

    fn turns(&mut self) -> Result<Ending, String> {
        let mut events = Vec::new();
        loop {
            let now = self.clock.now();
            if now.mono >= self.tick_at {
                if let Some(ending) = self.on_tick(now.mono) {
                    return Ok(ending);
                }
                self.tick_at = now.mono.after_ms(TICK_MS);
            }
            self.put_to_work(now);
            self.net.flush();
            let wake = self.next_due().map_or(self.tick_at, |due| due.min(self.tick_at));
            let wait = Duration::from_micros(wake.micros_since(now.mono));
            self.net
                .poll(Some(wait), &mut events)
                .map_err(|error| format!("cannot poll sockets: {error}"))?;
            let now = self.clock.now();
            for event in events.drain(..) {
                self.on_event(now, event);
            }
        }
    }
}
