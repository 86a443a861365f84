//! What the sessions do, for people and monitors: counters, the slow log, and MONITOR's lines.

use super::Sessions;
use super::refusals::Refusals;
use crate::redis::run::{DATABASES, Database};
use bytes::Bytes;
use core::net::SocketAddr;
use gtstore_node::Sampler;
use gtstore_protocol::histogram::Histogram;
use gtstore_protocol::limits::activity::SLOW_US;
use gtstore_protocol::types::{ConnId, Instant, Now, WallMs};
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::table::Flags;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;

/// Most words of a command that MONITOR shows.
const SHOWN_WORDS_MAX: usize = 128;
/// Most bytes of a word that MONITOR and the slow log show.
const SHOWN_BYTES_MAX: usize = 1024;
const SECOND_US: u64 = 1_000_000;

/// What the slow log shows of a job: a command's name and number of words, and its only key.
pub(super) type Shown = ((&'static str, usize), Option<Bytes>);

/// A node's figures of the Redis protocol, since its start or CONFIG RESETSTAT.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    /// Connections that are open.
    pub connections: usize,
    /// Bytes of the open connections' requests that are in memory.
    pub held_bytes: usize,
    /// Connections that were accepted.
    pub accepted: u64,
    /// The commands that were answered, by name.
    pub commands: BTreeMap<&'static str, Counts>,
    /// Replies that were errors, those to unknown commands included.
    pub errors: u64,
    /// The commands that a limit has refused.
    pub refusals: Refusals,
    /// Connections that were closed for a request that was malformed, too large or too slow.
    pub protocol_errors: u64,
    /// Connections that have a subscription.
    pub subscribers: usize,
    /// Calls of PUBLISH and SPUBLISH.
    pub published: u64,
    /// Messages that were written to subscribers.
    pub delivered: u64,
    /// Subscribers that were closed, by the reason.
    pub closed_subscribers: BTreeMap<&'static str, u64>,
    /// Popped elements that this node has had pushed back, because their clients may not have got them.
    pub returned: u64,
    /// The returned elements that are not yet in an event of the history, by keyspace.
    pub(super) returned_untold: BTreeMap<String, u64>,
    /// How long the cluster took for jobs.
    pub times: Histogram,
}

/// The figures of one command.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// How often the command was called.
    pub calls: u64,
    /// Calls that were answered with an error.
    pub failed: u64,
    /// Commands that were refused before they started. They are not counted in `calls`.
    pub rejected: u64,
    /// The total time from the calls' start to their reply, in microseconds.
    pub sum_us: u64,
}

#[derive(Debug, Default)]
pub(super) struct Activity {
    pub(super) metrics: Metrics,
    pub(super) slow: SlowLog,
    pub(super) sampler: Sampler,
    /// The sessions that are in MONITOR.
    pub(super) monitors: BTreeSet<ConnId>,
    /// This turn's lines for the sessions in MONITOR.
    pub(super) lines: String,
    /// For the rate of commands: the latest second with a command, the count in that second, and the count in the
    /// second before it.
    rate: (u64, u64, u64),
}

/// The latest slow commands.
#[derive(Debug)]
pub(super) struct SlowLog {
    /// The newest is first.
    pub(super) entries: VecDeque<SlowEntry>,
    pub(super) entries_max: usize,
    /// Commands that take at least this many microseconds are logged. If it is negative, nothing is logged.
    pub(super) slower_than_us: i64,
    next_id: i64,
}

/// A slow command. It is formatted only when asked for, because under overload every command is slow.
#[derive(Debug)]
pub(super) struct SlowEntry {
    id: i64,
    wall: WallMs,
    took_us: u64,
    shown: Shown,
    peer: SocketAddr,
    client: String,
}

impl SlowEntry {
    /// The entry as SLOWLOG GET returns it.
    pub(super) fn to_reply(&self) -> Reply {
        let ((name, words), ref key) = self.shown;
        let mut shown: Vec<Bytes> = name.split('|').map(|word| word.to_uppercase().into()).collect();
        shown.extend(key.clone());
        if words > shown.len() {
            shown.push(more(words - shown.len()).into());
        }
        let number = |number: u64| Reply::Integer(number.try_into().unwrap_or(i64::MAX));
        Reply::Array(vec![
            Reply::Integer(self.id),
            number(self.wall.0 / 1000),
            number(self.took_us),
            Reply::bulks(shown),
            Reply::bulk(self.peer.to_string()),
            Reply::bulk(self.client.clone()),
        ])
    }
}

impl Default for SlowLog {
    /// Redis' defaults.
    fn default() -> Self {
        Self { entries: VecDeque::new(), entries_max: 128, slower_than_us: SLOW_US.cast_signed(), next_id: 0 }
    }
}

impl Metrics {
    /// Counts popped elements that this node has had pushed back to a keyspace.
    pub fn count_returned(&mut self, keyspace: &str, elements: u64) {
        self.returned += elements;
        if elements > 0 {
            *self.returned_untold.entry(keyspace.to_owned()).or_default() += elements;
        }
    }

    pub(super) fn count_closed(&mut self, reason: &'static str, subscribers: u64) {
        *self.closed_subscribers.entry(reason).or_default() += subscribers;
    }
}

impl Sessions {
    /// Takes the counts of the elements that were returned since the last call, by keyspace.
    pub(crate) fn take_returned(&mut self) -> BTreeMap<String, u64> {
        std::mem::take(&mut self.shared.activity.metrics.returned_untold)
    }
}

impl Activity {
    /// Counts the start of a command, and writes its line for MONITOR.
    pub(super) fn begin(&mut self, now: Now, (database, peer): (&Database, SocketAddr), call: &Call) {
        self.count_starts(now.mono, 1);
        if self.monitors.is_empty() {
            return;
        }
        let (seconds, ms) = (now.wall.0 / 1000, now.wall.0 % 1000);
        let _ = write!(self.lines, "+{seconds}.{ms:03}000 [{}]", origin(database, peer));
        let shown = if call.spec.flags.has(Flags::SECRET) { 1 } else { SHOWN_WORDS_MAX };
        for word in call.args.iter().take(shown) {
            // Redis leaves single quotes as they are.
            let _ = write!(self.lines, " \"{}\"", clip(word).escape_ascii().to_string().replace("\\'", "'"));
        }
        if call.args.len() > shown {
            let _ = write!(self.lines, " \"{}\"", more(call.args.len() - shown));
        }
        self.lines.push_str("\r\n");
    }

    /// Counts the start of commands, without lines for MONITOR.
    pub(super) fn count_starts(&mut self, now: Instant, count: u64) {
        let second = now.0 / SECOND_US;
        if second != self.rate.0 {
            self.rate = (second, 0, self.per_second(now));
        }
        self.rate.1 += count;
    }

    /// Counts a command that was answered.
    pub(super) fn count(&mut self, name: &'static str, took_us: u64, reply: &Reply) {
        self.count_many(name, took_us, (1, u64::from(matches!(reply, Reply::Error(_)))));
    }

    /// Counts a command that was refused before it started.
    pub(super) fn count_rejected(&mut self, name: &'static str) {
        self.metrics.commands.entry(name).or_default().rejected += 1;
    }

    /// Counts answered calls of one command, of which `failed` got an error.
    pub(super) fn count_many(&mut self, name: &'static str, took_us: u64, (calls, failed): (u64, u64)) {
        if calls > 0 {
            let counts = self.metrics.commands.entry(name).or_default();
            counts.calls += calls;
            counts.failed += failed;
            counts.sum_us += calls * took_us;
        }
    }

    /// Records the duration of a finished job. The slow log gets only the command's name and key, because its arguments
    /// have gone to the cluster.
    pub(super) fn time(
        &mut self,
        wall: WallMs,
        took_us: u64,
        describe: impl FnOnce() -> Shown,
        (peer, client): (SocketAddr, &str),
    ) {
        self.metrics.times.note(took_us);
        let slow = &mut self.slow;
        if !u64::try_from(slow.slower_than_us).is_ok_and(|least| took_us >= least) {
            return;
        }
        let ((id, client), (command, key)) = ((slow.next_id, client.to_owned()), describe());
        let key = key.map(|key| clip(&key).into());
        slow.entries.push_front(SlowEntry { id, wall, took_us, shown: (command, key), peer, client });
        slow.next_id += 1;
        slow.entries.truncate(slow.entries_max);
    }

    /// The number of commands in the last whole second.
    pub(super) fn per_second(&self, now: Instant) -> u64 {
        match (now.0 / SECOND_US).saturating_sub(self.rate.0) {
            0 => self.rate.2,
            1 => self.rate.1,
            _ => 0,
        }
    }
}

/// The database and client address in a line of MONITOR. Clients parse an unsigned number and then one word, so a named
/// keyspace gets an unused database number, and its name goes before the address.
fn origin(database: &Database, peer: SocketAddr) -> String {
    match database {
        Database::Numbered(number) => format!("{number} {peer}"),
        Database::Named(name) => format!("{DATABASES} {name}@{peer}"),
    }
}

fn clip(word: &[u8]) -> Vec<u8> {
    match word.split_at_checked(SHOWN_BYTES_MAX) {
        Some((shown, rest @ [_, ..])) => {
            [shown, format!("... ({} more bytes)", rest.len()).as_bytes()].concat()
        }
        Some(_) | None => word.to_vec(),
    }
}

fn more(words: usize) -> String {
    format!("... ({words} more arguments)")
}
