//! The rows and events of the history, and their bytes in messages and files.

use crate::auth::native::HEALING;
use crate::history::limits::{
    COLUMNS_MAX, INTENTS_MAX, LETTER_ENTRIES_MAX, NODES_WANTED_MAX, RECORD_BYTES_MAX,
};
use bytes::Bytes;
use gtstore_protocol::limits::TEXT_BYTES_MAX;
use gtstore_protocol::types::{ClusterId, KeyspaceId, NodeId};
use gtstore_protocol::wire::StorageUse;
use gtstore_protocol::wire::field::{Clipped, List, decode, encode};
use gtstore_protocol::wire::layout::{enums, messages, structs};

/// Begins each record of a file, so that a reader finds the next one after damage.
const MAGIC: [u8; 4] = *b"GTh1";

/// The time that one row covers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Step {
    Fine,
    Coarse,
}

/// What a row is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Source {
    Cluster,
    /// A keyspace. Its row has two columns: the keys and the bytes of one copy.
    Keyspace(KeyspaceId),
    Node(NodeId),
}

/// A sequence of entries that are stored together, ordered by time: the events, or one series.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Track {
    Events,
    Series(Step, Source),
}

/// An entry's position in its track: its time in milliseconds, and a checksum that distinguishes events of the same
/// millisecond.
pub(super) type Place = (u64, u32);

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// The entry's time by the acting manager's clock. For a row, this is the end of its step.
    pub at_ms: u64,
    /// How many readings the entry covers. Of two entries at one position, the one with the greater weight wins. An
    /// entry of weight 0 stays local and is never sent.
    pub weight: u32,
    pub body: Body,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Body {
    Row { step: Step, source: Source, row: Row },
    Event(Box<Event>),
}

/// The bits of an `f32` for each column; NaN where nothing is known.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Row {
    bits: Vec<u32>,
}

/// Whether an event is good news.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tone {
    Good,
    Info,
    Warn,
    Bad,
}

/// Something that has happened in the cluster. It never names a key, because every user may read events
/// and erasures do not reach them. Text fields that do not apply are empty.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    pub kind: String,
    pub tone: Tone,
    pub node: Option<NodeId>,
    /// What has happened, such as "keyspace accounts was created".
    pub text: String,
    pub cause: String,
    pub user: String,
    /// The event in the active voice, to follow the user's name: "created keyspace accounts".
    pub deed: String,
}

/// A user's request to change the cluster, as the audit trail records it. It was allowed, but may have failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Intent {
    pub user: String,
    pub action: String,
    pub detail: String,
}

/// The message that carries history entries between a node and its manager, and between managers. It is sent from
/// cluster level (feature version) 10 on, and has no reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HistoryMessage {
    Letter(Letter),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Letter {
    pub cluster: ClusterId,
    /// The sending node, or 0 if the sender is a manager.
    pub from: NodeId,
    /// The sender's clock in milliseconds, if it is the acting manager.
    pub time: Option<u64>,
    /// How many members the sender cannot reach.
    pub unheard: u32,
    /// The nodes whose rows the sender wants to receive, because its users have asked for them.
    pub wanted: Vec<NodeId>,
    pub usage: Option<StorageUse>,
    pub intents: Vec<Intent>,
    pub entries: Vec<Entry>,
}

impl Intent {
    /// Whether the request injects a fault, which makes a node drop messages.
    pub(super) fn injects(&self) -> bool {
        self.action == "faults" && !self.heals()
    }

    /// Whether the request ends a node's injected faults.
    pub(super) fn heals(&self) -> bool {
        self.action == "faults" && self.detail == HEALING
    }
}

impl Step {
    #[must_use]
    pub const fn ms(self) -> u64 {
        match self {
            Self::Fine => 5000,
            Self::Coarse => 60_000,
        }
    }

    /// How long rows of this step are kept.
    #[must_use]
    pub const fn kept_ms(self) -> u64 {
        match self {
            Self::Fine => 3_600_000,
            Self::Coarse => 86_400_000,
        }
    }

    /// Rounds a time in milliseconds down to the end of the last complete interval of this length.
    pub(crate) fn floor(self, ms: u64) -> u64 {
        ms - ms % self.ms()
    }
}

impl Row {
    pub fn of(values: impl IntoIterator<Item = f32>) -> Self {
        Self { bits: values.into_iter().map(f32::to_bits).collect() }
    }

    pub(crate) fn get(&self, column: usize) -> Option<f32> {
        self.bits.get(column).map(|&bits| f32::from_bits(bits)).filter(|value| value.is_finite())
    }

    pub(super) fn columns(&self) -> usize {
        self.bits.len()
    }
}

impl Tone {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Info => "info",
            Self::Warn => "warn",
            Self::Bad => "bad",
        }
    }
}

impl Event {
    #[must_use]
    pub fn new(kind: &str, tone: Tone, node: Option<NodeId>, text: String) -> Self {
        let (cause, user, deed) = Default::default();
        Self { kind: kind.to_owned(), tone, node, text, cause, user, deed }
    }
}

impl Entry {
    #[must_use]
    pub fn row((step, source): (Step, Source), at_ms: u64, weight: u32, row: Row) -> Self {
        Self { at_ms, weight, body: Body::Row { step, source, row } }
    }

    #[must_use]
    pub fn track(&self) -> Track {
        match self.body {
            Body::Row { step, source, .. } => Track::Series(step, source),
            Body::Event(_) => Track::Events,
        }
    }

    pub(super) fn place(&self) -> Place {
        match &self.body {
            Body::Row { .. } => (self.at_ms, 0),
            Body::Event(event) => (self.at_ms, crc32c::crc32c(&encode(event))),
        }
    }

    /// Appends the entry to `file` as a record with a checksum.
    pub fn write_record(&self, cluster: ClusterId, file: &mut Vec<u8>) {
        let body = encode(self);
        for part in [&MAGIC[..], &(body.len() as u32).to_le_bytes(), &checksum(cluster, &body), &body] {
            file.extend_from_slice(part);
        }
    }

    /// The records of a file that are intact, and of this cluster.
    pub fn read_records(cluster: ClusterId, mut file: &[u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            loop {
                if let Some((entry, rest)) = Self::read_record(cluster, file) {
                    file = rest;
                    return Some(entry);
                }
                file = file.get(1..)?;
            }
        })
    }

    fn read_record(cluster: ClusterId, file: &[u8]) -> Option<(Self, &[u8])> {
        let (length, rest) = file.strip_prefix(&MAGIC)?.split_first_chunk()?;
        let (sum, rest) = rest.split_first_chunk::<4>()?;
        let (body, rest) =
            rest.split_at_checked((u32::from_le_bytes(*length) as usize).min(RECORD_BYTES_MAX))?;
        let intact = (*sum == checksum(cluster, body)).then(|| Bytes::copy_from_slice(body))?;
        Some((decode(intact).ok()?, rest))
    }
}

fn checksum(cluster: ClusterId, body: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(&cluster.0.to_le_bytes()), body).to_le_bytes()
}

type Text = Clipped<TEXT_BYTES_MAX>;
type Word = Clipped<64>;

messages! {
    HistoryMessage {
        0xb8 as HISTORY => Letter(letter),
    }
}

structs! {
    Letter {
        cluster, from, time, unheard, wanted: List<NODES_WANTED_MAX>, usage, intents: List<INTENTS_MAX>,
        entries: List<LETTER_ENTRIES_MAX>,
    }
    Intent { user: Word, action: Word, detail: Text }
    Entry { at_ms, weight, body }
    Row { bits: List<COLUMNS_MAX> }
    Event { kind: Word, tone, node, text: Text, cause: Text, user: Word, deed: Text }
}

enums! {
    Body, "entry" { 1 => Row { step, source, row }, 2 => Event(event) }
    Step, "step" { 1 => Fine, 2 => Coarse }
    Source, "source" { 1 => Cluster, 2 => Keyspace(id), 3 => Node(id) }
    Tone, "tone" { 1 => Good, 2 => Info, 3 => Warn, 4 => Bad }
}
