//! One message of every kind, and of every shape a kind can take, with fields that differ.
//!
//! Each family's `name` matches its enum without a catch-all: a new variant does not compile
//! until it is named here, and [`all`] fails until it has a sample.

mod activity;
mod backup;
mod certs;
mod channels;
mod group;
mod history;
mod manager;
mod openings;
mod operator;
mod peer;
mod relay;
mod steps;
mod waiters;
mod watch;

use bytes::Bytes;
use gtstore_manager::group::messages::GroupMessage;
use gtstore_ports::history::entry::HistoryMessage;
use gtstore_protocol::histogram::Histogram;
use gtstore_protocol::ring::{
    Change, Changes, Conflict, Durability, Keyspace, KeyspaceSettings, Level, Member, MemberState, Profile,
    Sector, Slot, Table,
};
use gtstore_protocol::types::{
    Actor, ClientId, ClusterId, DiskUuid, Dot, Epoch, Fence, Health, Incarnation, KeyspaceId, Lived, NodeId,
    OpId, RequestId, Room, SectorId, Stamp, WallMs,
};
use gtstore_protocol::version::{Content, Context, Object, Sibling, VersionVector};
use gtstore_protocol::wire::activity::ActivityReply;
use gtstore_protocol::wire::backup::{BackupReply, BackupRequest};
use gtstore_protocol::wire::certs::Applying;
use gtstore_protocol::wire::client::{
    ClientReply, ClientRequest, ClusterCommand, ClusterPlan, ClusterStatus, ContactInfo, DataReply,
    DataRequest, DataResult, DumpEntry, FigureStep, Figures, HintStatus, NodeStatus, PlanRow, ProcessFigures,
    Provenance, Reason, RepairStatus, SectorLoad, Terms, TraceRole, TraceStep, TransferStatus, Version, Work,
    Write,
};
use gtstore_protocol::wire::codec::{DecodeError, Writer};
use gtstore_protocol::wire::frame::write_frame;
use gtstore_protocol::wire::hello::Opening;
use gtstore_protocol::wire::manager::{ManagerToNode, NodeToManager};
use gtstore_protocol::wire::operator::{OperatorReply, OperatorRequest};
use gtstore_protocol::wire::peer::{
    Absence, ClusterReply, CompareReply, Exception, FenceReply, FenceRequest, FenceStep, FenceVerdict,
    FinishedRound, Heartbeat, Introduction, Listed, PeerReply, PeerRequest, Place, Question, Questions,
    ReadReply, ReapCandidate, ReapReply, Records, Refusal, RoundId, Tenure, TimeLeft, TransferRole,
};
use gtstore_protocol::wire::relay::{RelayReply, RelayRequest};
use gtstore_protocol::wire::watch::{WatchReply, WatchRequest};
use gtstore_protocol::wire::{Message, Vitals};
use std::collections::BTreeSet;

/// The request id of every sample's frame.
pub const REQUEST: RequestId = RequestId(0x0123_4567_89ab_cdef);

/// A message as bytes, its type forgotten.
pub struct Sample {
    /// Family and variant, and which shape of it.
    pub name: String,
    /// Family and variant.
    pub variant: String,
    pub kind: u8,
    pub body: Bytes,
    pub frame: Bytes,
    /// Decodes as the sample's family, and encodes what came of it.
    pub decode: fn(u8, Bytes) -> Result<Bytes, DecodeError>,
}

fn body_of(message: &impl Message) -> Bytes {
    let mut out = Writer::default();
    message.encode(&mut out);
    out.into_bytes()
}

fn again<M: Message>(kind: u8, body: Bytes) -> Result<Bytes, DecodeError> {
    let message = M::decode(kind, body)?;
    assert_eq!(message.kind(), kind, "decoded as another kind than it came as");
    Ok(body_of(&message))
}

/// What each family must be able to do for its samples to be made.
trait Family: Message + PartialEq + std::fmt::Debug {
    /// The family, and every variant by name.
    const NAME: &'static str;
    const VARIANTS: &'static [&'static str];
    fn name(&self) -> &'static str;
}

fn samples_of<M: Family>(messages: Vec<(&str, M)>, out: &mut Vec<Sample>) {
    let mut seen = BTreeSet::new();
    for (shape, message) in messages {
        let mut frame = Writer::default();
        write_frame(&mut frame, REQUEST, &message);
        let (kind, body) = (message.kind(), body_of(&message));
        let variant = format!("{}::{}", M::NAME, message.name());
        let name = if shape.is_empty() { variant.clone() } else { format!("{variant}/{shape}") };
        let back = M::decode(kind, body.clone());
        assert_eq!(back.as_ref(), Ok(&message), "{name} does not come back as it went");
        seen.insert(message.name());
        out.push(Sample { name, variant, kind, body, frame: frame.into_bytes(), decode: again::<M> });
    }
    let wanted: BTreeSet<_> = M::VARIANTS.iter().copied().collect();
    assert_eq!(seen, wanted, "every variant of {} needs a sample", M::NAME);
}

/// Names a family's variants once, for the match and for the list. Those of nested families follow the braces.
macro_rules! family {
    ($family:ident { $($variant:ident),* $(,)? } $(, $outer:ident($nested:ident: $($inner:ident),* $(,)?))*) => {
        impl Family for $family {
            const NAME: &'static str = stringify!($family);
            const VARIANTS: &'static [&'static str] = &[$(stringify!($variant),)* $($(stringify!($inner),)*)*];
            fn name(&self) -> &'static str {
                match self {
                    $($family::$variant { .. } => stringify!($variant),)*
                    $($($family::$outer($nested::$inner { .. }) => stringify!($inner),)*)*
                }
            }
        }
    };
}

family!(Opening { Hello, Login, Welcome, Refused });
family!(Applying { Apply, Issued, Refused });
family!(GroupMessage { Heartbeat, Decree, Vote, Relay, Reply });
family!(HistoryMessage { Letter });
family!(ActivityReply { Told });
family!(BackupRequest { Greet, Hold, Mark, Check, Release, Read, End });
family!(BackupReply { Time, Done, Unchanged, Page, Refused });
family!(OperatorRequest {
    Release,
    RoundTrips,
    FinishUpgrade,
    Audit,
    Diagnostics,
    Survivor,
    Activity,
    DatabaseOptions
});
family!(OperatorReply { Release, RoundTrips, Audit, Diagnostics, Survivor, DatabaseOptions });
family!(RelayRequest { Redis });
family!(RelayReply { Redis });
family!(WatchRequest { Next, NextDigests, End });
family!(WatchReply { Batch, Unavailable, Refused });
family!(ClientRequest {
    Data,
    Contact,
    Table,
    Status,
    Dump,
    Hints,
    Repair,
    Cluster,
    Transfers,
    Heat,
    Figures,
    Faults,
    Dropped,
    Process,
    CreateKeyspace
});
family!(ClientReply {
    Data,
    Contact,
    Table,
    TableIsCurrent,
    Status,
    Dump,
    Hints,
    Repair,
    Plan,
    Transfers,
    Heat,
    Figures,
    FaultsSet,
    Dropped,
    Process,
    KeyspaceCreated,
    Error
});
family!(PeerRequest {
    Introduce,
    Forward,
    Renew,
    Store,
    Confirm,
    ConfirmChosen,
    Read,
    Transfer,
    Doubt,
    Propose,
    Frames,
    Tend,
    Forget,
    Steps,
    TimedSteps,
    Wait,
    Scan,
    ScanPrefix,
    ScanMatching,
    ConfirmArrival,
    OfferCopies,
    AskTime,
    Probe,
    Busy,
    FetchTable,
    PushTable,
    FetchChanges,
    PushChanges,
    AskAfter,
    Post,
    Announce,
    AskRedisAddr,
    AskAccess,
    Absent,
    Down,
    AskClusterTime,
    Usage,
    CacheRoom,
    RecallLeases,
    ReleaseLeases,
    Poll,
    AskSums,
    Compare,
    List,
    Fetch,
    Agree,
    Reap,
    RoundFinished,
    RaiseFence,
    Gossip
});
family!(
    PeerReply {
        Forwarded,
        Unconfirmed,
        Returned,
        Delayed,
        Stored,
        Confirmed,
        Voted,
        Frames,
        Stepped,
        Scanned,
        Refused
    },
    Read(ReadReply: Same, Held, Absent),
    Compare(CompareReply: Sums, Differ, Listing, Objects),
    Reap(ReapReply: Agreed, FenceRaised),
    Cluster(
        ClusterReply: Introduced,
        Absences,
        Posted,
        Announced,
        Alive,
        Heard,
        Gossip,
        Table,
        Changes,
        Time,
        RedisAddr,
        Access,
        Woken,
        Names,
        ClusterTime,
        RedisPorts,
    )
);
family!(NodeToManager {
    Join,
    Report,
    Streamed,
    HandedOver,
    Leave,
    Here,
    WantTable,
    Table,
    AskTime,
    Space,
    Drained,
    Resizing,
    WantKeyspace,
    Lost,
    Machine,
    Memory,
    WantFlush,
    WantSeal,
    WantLeader,
    Flush
});
family!(ManagerToNode {
    Joined,
    Rejected,
    Contested,
    Taken,
    CannotLeave,
    Table,
    Changes,
    OfferTable,
    Time,
    LeaderRefused,
    Sealed,
    Flushed
});

/// Every sample of every family.
pub fn all() -> Vec<Sample> {
    let mut out = Vec::new();
    samples_of(openings::all(), &mut out);
    samples_of(client_requests(), &mut out);
    samples_of(client_replies(), &mut out);
    samples_of([peer::requests(), watch::polls(), channels::posts(), waiters::requests()].concat(), &mut out);
    samples_of(
        [peer::replies(), watch::names(), channels::receipts(), waiters::replies()].concat(),
        &mut out,
    );
    samples_of(manager::to_manager(), &mut out);
    samples_of(manager::from_manager(), &mut out);
    samples_of(certs::applying(), &mut out);
    samples_of(group::messages(), &mut out);
    samples_of(history::messages(), &mut out);
    samples_of(activity::replies(), &mut out);
    samples_of(backup::requests(), &mut out);
    samples_of(backup::replies(), &mut out);
    samples_of([operator::requests(), activity::requests()].concat(), &mut out);
    samples_of(operator::replies(), &mut out);
    samples_of(relay::requests(), &mut out);
    samples_of(relay::replies(), &mut out);
    samples_of(watch::requests(), &mut out);
    samples_of(watch::replies(), &mut out);
    out
}

fn dot(node: u32, seq: u64) -> Dot {
    Dot { actor: Actor { node: NodeId(node), incarnation: Incarnation(node + 1) }, seq }
}

fn vitals(first: u32) -> Vitals {
    Vitals {
        epoch: Epoch(u64::from(first) + 2),
        keys: u64::from(first) + 3,
        bytes: u64::from(first) + 4,
        pending: first + 5,
        damaged: 3,
        forgetful: first + 9,
        repairs: first + 7,
        hint_bytes: u64::from(first) + 6,
        room: Room::Full,
        refused: first + 8,
    }
}

fn saying(first: u32) -> Heartbeat {
    Heartbeat {
        starts: first,
        beat: first + 1,
        lived: lived(first + 2),
        long_past: WallMs(86),
        enforced: Fence(47),
        reaped: Stamp(87),
        outdated_since: Some(Fence(46)),
        lacks_memory: false,
        vitals: vitals(first),
        is_behind: false,
        is_apart: false,
        will_stop: false,
    }
}

fn lived(first: u32) -> Lived {
    Lived { life: Incarnation(first), until: u64::from(first) + 1 }
}

fn context() -> Context {
    let entries = [dot(1, 40), dot(2, 7), dot(9, 0x0102_0304_0506)].map(|dot| (dot.actor, dot.seq));
    Context {
        vector: VersionVector::from_entries(entries),
        own: Some(dot(2, 9)),
        stamp: Stamp(0x1234_5678_9abc),
        key_mark: 0x1122_3344,
    }
}

fn sibling(dot: Dot, expiry: Option<u64>, content: Content) -> Sibling {
    Sibling { dot, stamp: Stamp(dot.seq << 16), expiry: expiry.map(WallMs), content }
}

/// An object with a value, an expiring value, an empty value and a tombstone.
pub fn object() -> Object {
    let value = |text: &'static str| Content::Value(Bytes::from_static(text.as_bytes()));
    let siblings = vec![
        sibling(dot(1, 40), None, value("forty")),
        sibling(dot(2, 7), Some(1_700_000_000_000), value("seven")),
        sibling(dot(3, 1), None, value("")),
        sibling(dot(4, 2), None, Content::Tombstone),
    ];
    Object::from_parts(context().vector, siblings)
}

/// One value, as it is sent to a new owner.
pub fn transfer(value: Bytes) -> PeerRequest {
    let object =
        Object::from_parts(VersionVector::default(), vec![sibling(dot(1, 1), None, Content::Value(value))]);
    PeerRequest::Transfer {
        role: TransferRole::Owner,
        place: place(),
        fence: Fence(44),
        entries: vec![(key(), object)],
    }
}

fn time_left() -> TimeLeft {
    TimeLeft { ttl_ms: 1999, sent_us: 123_456_789 }
}

fn place() -> Place {
    Place { keyspace: KeyspaceId(3), sector: SectorId(1023), conf_epoch: Epoch(77) }
}

fn key() -> Bytes {
    Bytes::from_static(b"user:{42}:cart")
}

fn op() -> OpId {
    OpId { client: ClientId(0xfeed_face_cafe_beef_0123_4567_89ab_cdef), seq: 5 }
}

fn get(direct: bool, trace: bool) -> DataRequest {
    let (keyspace, strict) = ("carts".to_owned(), !direct);
    DataRequest::Get { terms: Terms { keyspace, key: key(), quorum: 2, direct, strict, trace } }
}

fn put(content: Content, context: Option<Context>) -> DataRequest {
    let terms = Terms { key: key(), ..Terms::default() };
    let write = Write { content, context, op: op(), attempt: 2, stamp: Stamp(99), ttl_ms: Some(60_000) };
    DataRequest::Put { terms, write }
}

fn put_value() -> DataRequest {
    put(Content::Value(Bytes::from_static(b"milk, bread")), Some(context()))
}

fn settings(conflict: Conflict, durability: Durability) -> KeyspaceSettings {
    KeyspaceSettings { n: 3, r: 2, w: 1, conflict, durability }
}

fn provenance() -> Provenance {
    let step = |node, role, answered_us, dots| TraceStep {
        node: NodeId(node),
        role,
        asked_us: 10 * node,
        answered_us,
        dots,
    };
    let trace = vec![
        step(1, TraceRole::Forwarder, Some(900), vec![]),
        step(2, TraceRole::Coordinator, Some(800), vec![dot(2, 7)]),
        step(3, TraceRole::Replica, None, vec![dot(1, 40), dot(2, 7)]),
    ];
    Provenance { coordinator: NodeId(2), answered: 2, fallbacks: 1, needed: 3, slots: 4, trace }
}

fn reply(result: DataResult) -> DataReply {
    DataReply { by: Provenance { coordinator: NodeId(2), answered: 2, ..Provenance::default() }, result }
}

fn found() -> DataReply {
    let value = |seq, text: &'static str| Version {
        dot: dot(1, seq),
        stamp: Stamp(seq),
        expiry: text.is_empty().then_some(WallMs(seq + 1)),
        value: Bytes::from_static(text.as_bytes()),
    };
    let values = vec![value(40, "forty"), value(41, "")];
    DataReply { by: provenance(), result: DataResult::Found { values, context: context() } }
}

const REASONS: [(&str, Reason); 19] = [
    ("not-serving", Reason::NotServing { members: 258, needed: 3 }),
    ("no-quorum", Reason::NoQuorum),
    ("unconfirmed", Reason::Unconfirmed),
    ("overloaded", Reason::Overloaded),
    ("expired", Reason::Expired),
    ("empty-key", Reason::EmptyKey),
    ("key-too-long", Reason::KeyTooLong { max: 1024 }),
    ("value-too-large", Reason::ValueTooLarge { max: 1 << 20 }),
    ("too-many-siblings", Reason::TooManySiblings { max: 64 }),
    ("unknown-keyspace", Reason::UnknownKeyspace),
    ("bad-quorum", Reason::BadQuorum { n: 3 }),
    ("not-owner", Reason::NotOwner(Epoch(u64::MAX))),
    ("not-on-data-path", Reason::NotOnDataPath),
    ("stopping", Reason::Stopping),
    ("disk-full", Reason::DiskFull { node: NodeId(3) }),
    ("unreadable", Reason::Unreadable { copies: 1 }),
    ("foreign-context", Reason::ForeignContext),
    ("history-full", Reason::HistoryFull { max: 512 }),
    ("hints-full", Reason::HintsFull),
];

/// Every reason is among [`REASONS`]: this match does not compile when one is new.
fn reason_has_a_sample(reason: Reason) -> bool {
    match reason {
        Reason::NotServing { .. }
        | Reason::NoQuorum
        | Reason::HintsFull
        | Reason::Unconfirmed
        | Reason::Overloaded
        | Reason::Expired
        | Reason::HistoryFull { .. }
        | Reason::EmptyKey
        | Reason::ForeignContext
        | Reason::KeyTooLong { .. }
        | Reason::ValueTooLarge { .. }
        | Reason::TooManySiblings { .. }
        | Reason::UnknownKeyspace
        | Reason::BadQuorum { .. }
        | Reason::NotOwner(_)
        | Reason::NotOnDataPath
        | Reason::Stopping
        | Reason::DiskFull { .. }
        | Reason::Unreadable { .. } => REASONS.iter().any(|entry| entry.1 == reason),
    }
}

fn staged(change: Change) -> ClientRequest {
    ClientRequest::Cluster(ClusterCommand::Stage(change))
}

fn loads() -> Vec<SectorLoad> {
    vec![
        SectorLoad { sector: SectorId(65), operations: 66 },
        SectorLoad { sector: SectorId(67), operations: 68 },
    ]
}

fn client_requests() -> Vec<(&'static str, ClientRequest)> {
    let data = |request| ClientRequest::Data { time_left: time_left(), request };
    let create = |conflict, durability| ClientRequest::CreateKeyspace {
        name: "carts".to_owned(),
        settings: settings(conflict, durability),
    };
    vec![
        ("get", data(get(false, false))),
        ("get-direct", data(get(true, false))),
        ("get-trace", data(get(false, true))),
        ("put", data(put_value())),
        ("put-blind", data(put(Content::Value(Bytes::new()), None))),
        ("delete", data(put(Content::Tombstone, Some(Context::default())))),
        ("", ClientRequest::Contact),
        ("", ClientRequest::Table { known: Epoch(6) }),
        ("", ClientRequest::Status),
        ("plan", ClientRequest::Cluster(ClusterCommand::Plan)),
        ("join", staged(Change::Join(NodeId(1)))),
        ("leave", staged(Change::Leave(NodeId(2)))),
        ("replace", staged(Change::Replace { dead: NodeId(3), by: Some(NodeId(4)) })),
        ("give-up", staged(Change::Replace { dead: NodeId(3), by: None })),
        ("move", staged(Change::Move { to: NodeId(5), first: SectorId(6), last: SectorId(7) })),
        ("weight", staged(Change::Weight { node: NodeId(8), weight: 9 })),
        ("balance", staged(Change::Balance { load: 0 })),
        ("balance-load", ClientRequest::Cluster(ClusterCommand::Balance { loads: loads() })),
        ("revert", ClientRequest::Cluster(ClusterCommand::Revert)),
        ("apply", ClientRequest::Cluster(ClusterCommand::Apply { epoch: Epoch(10) })),
        ("cancel", ClientRequest::Cluster(ClusterCommand::Cancel)),
        ("", ClientRequest::Transfers),
        ("", ClientRequest::Heat),
        ("", ClientRequest::Figures { since: WallMs(1_700_000_000_123) }),
        ("", ClientRequest::Hints),
        ("all", ClientRequest::Repair { begin: true, sector: None }),
        ("sector", ClientRequest::Repair { begin: false, sector: Some(SectorId(0x0102)) }),
        ("", ClientRequest::Faults { drop_from: vec![NodeId(1), NodeId(0x0102_0304)] }),
        ("", ClientRequest::Dropped),
        ("", ClientRequest::Process),
        ("first", ClientRequest::Dump { keyspace: String::new(), prefix: Bytes::new(), after: None }),
        (
            "next",
            ClientRequest::Dump {
                keyspace: "a".to_owned(),
                prefix: key(),
                after: Some((SectorId(9), key())),
            },
        ),
        ("lww-sync", create(Conflict::Lww, Durability::Sync)),
        ("siblings-os", create(Conflict::Siblings, Durability::Os)),
        ("lww-memory", create(Conflict::Lww, Durability::Memory)),
    ]
}

fn client_replies() -> Vec<(&'static str, ClientReply)> {
    let hints = HintStatus {
        owed_to: NodeId(38),
        hints: 39,
        bytes: 40,
        missed: 122,
        delivered: 41,
        dropped: 42,
        lacking: 140,
    };
    let repair = RepairStatus { compared: 43, sent: 44, fetched: 45, missed: 46, left: 47 };
    let data = |result| ClientReply::Data(reply(result));
    let contact = ContactInfo {
        client_number: 12,
        stamp: Stamp(13),
        nodes: vec![(NodeId(1), "127.0.0.1:7401".to_owned()), (NodeId(2), "[::1]:7402".to_owned())],
    };
    let entry = |length| DumpEntry {
        sector: SectorId(4),
        key: key(),
        siblings: vec![(dot(1, 40), Stamp(41), length), (dot(2, 7), Stamp(8), None)],
    };
    let row = PlanRow {
        node: NodeId(48),
        state: (MemberState::Waiting, MemberState::Joining),
        sectors: (49, 50),
        first: (51, 52),
        gets: 53,
        bytes: 54,
    };
    let (staged, epoch) = (vec![Change::Join(NodeId(48)), Change::Leave(NodeId(55))], Epoch(56));
    let plan =
        ClusterPlan { epoch, staged, rows: vec![row], moves: 57, orphans: 58, obstacle: "59".to_owned() };
    let transfer = TransferStatus {
        sector: SectorId(59),
        to: NodeId(60),
        keys: 61,
        keys_total: 62,
        bytes: 63,
        done: true,
    };
    let mut messages = vec![
        ("", ClientReply::Plan(plan)),
        ("", ClientReply::Transfers(vec![transfer])),
        ("", ClientReply::Heat { over_ms: 64, sectors: loads() }),
        ("", ClientReply::Figures(Box::new(figures()))),
        ("stored", data(DataResult::Stored { context: context() })),
        ("found-traced", ClientReply::Data(found())),
        ("missing", data(DataResult::Missing { context: Context::default() })),
        ("", ClientReply::Contact(contact)),
        ("", ClientReply::Table(Bytes::from_static(b"a table"))),
        ("", ClientReply::TableIsCurrent(Epoch(14))),
        ("", ClientReply::Status(status())),
        ("", ClientReply::Hints(vec![hints])),
        ("", ClientReply::Repair(repair)),
        ("", ClientReply::FaultsSet),
        ("", ClientReply::Dropped(vec![NodeId(128), NodeId(129)])),
        ("", ClientReply::Process(Box::new(process()))),
        ("last", ClientReply::Dump { entries: vec![entry(Some(5))], next: None }),
        ("more", ClientReply::Dump { entries: vec![], next: Some((SectorId(5), key())) }),
        ("", ClientReply::KeyspaceCreated(KeyspaceId(2))),
        ("", ClientReply::Error("no such keyspace".to_owned())),
    ];
    for (name, reason) in REASONS {
        assert!(reason_has_a_sample(reason));
        messages.push((name, data(DataResult::Refused(reason))));
    }
    messages
}

fn process() -> ProcessFigures {
    ProcessFigures {
        started: WallMs(130),
        cpu_us: 131,
        resident_bytes: 132,
        open_files: 133,
        open_files_max: 134,
        native_connections: 135,
        http_connections: 136,
        events: 137,
        stalls: 138,
        received_bytes: 139,
        sent_bytes: 140,
        queued_bytes: 141,
        turns: times(&[31, 200_000]),
        syncs: times(&[1000]),
        manager: "m:7400".to_owned(),
        manager_trouble: "connection refused".to_owned(),
    }
}

fn times(us: &[u64]) -> Histogram {
    let mut histogram = Histogram::default();
    us.iter().for_each(|&us| histogram.note(us));
    histogram
}

fn figures() -> Figures {
    let work = |failed| Work { reads: times(&[100, 101, 5000]), writes: times(&[30_000_000]), failed };
    let step = FigureStep { end: WallMs(1_700_000_005_000), work: work(64) };
    let (heard, started) = (vec![(NodeId(66), 67)], WallMs(1_700_000_000_124));
    Figures { work: work(65), copies: times(&[31]), steps: vec![step], heard, started }
}

fn status() -> ClusterStatus {
    let row = |id: u32, state, health| NodeStatus {
        node: NodeId(id),
        addr: format!("10.0.0.{id}:7401"),
        zone: if health == Health::Up { "east".to_owned() } else { String::new() },
        state,
        health,
        sectors: (100, 34),
        incarnation: Incarnation(16),
        vitals: vitals(17),
    };
    ClusterStatus {
        observer: NodeId(1),
        cluster_id: ClusterId(2),
        epoch: Epoch(3),
        n: 3,
        sectors: 1024,
        serving: true,
        moving: 4,
        held_up: true,
        nodes: vec![
            row(1, MemberState::Joining, Health::Up),
            row(2, MemberState::Normal, Health::Suspected),
            row(3, MemberState::Leaving, Health::CutOff),
            row(4, MemberState::Left, Health::Down),
        ],
    }
}

/// A change to every part of a table.
fn changes() -> Changes {
    let table = table();
    let (first, carts) = (table.members[&NodeId(1)].clone(), table.keyspaces[&KeyspaceId(1)].clone());
    Changes {
        since: Epoch(39),
        epoch: table.epoch,
        sum: 70,
        next_node: table.next_node,
        members: vec![(NodeId(1), first)],
        client_addrs: [(NodeId(1), "host:17401".to_owned())].into(),
        keyspaces: vec![(KeyspaceId(1), carts)],
        sectors: vec![(SectorId(0), table.sectors[0].clone())],
        staged: table.staged,
        leaders: None,
    }
}

/// A table with members in every state, two keyspaces, and slots settled and moving.
pub fn table() -> Table {
    let mut table = Table::new(ClusterId(0xc1u128 << 120), 2, 4);
    let states = [
        MemberState::Joining,
        MemberState::Normal,
        MemberState::Leaving,
        MemberState::Left,
        MemberState::Waiting,
        MemberState::Lost,
        MemberState::Removed,
    ];
    for (id, state) in (1u32..).zip(states) {
        let member = Member {
            addr: format!("127.0.0.1:740{id}"),
            disk_uuid: DiskUuid(u128::from(id) << 64),
            zone: if id == 2 { "east".to_owned() } else { String::new() },
            weight: 100 + id as u16,
            state,
        };
        table.members.insert(NodeId(id), member);
    }
    table.level = Level::OLDEST;
    table.epoch = Epoch(41);
    table.profile = Profile::Gtstore;
    table.members_min = 5;
    table.staged = vec![Change::Leave(NodeId(2)), Change::Weight { node: NodeId(1), weight: 50 }];
    table.next_node = NodeId(8);
    let settings =
        KeyspaceSettings { n: 2, r: 1, w: 2, conflict: Conflict::Siblings, durability: Durability::Os };
    table.keyspaces.insert(KeyspaceId(1), Keyspace { name: "carts".to_owned(), settings });
    let moving = Slot::Moving { old: NodeId(3), new: NodeId(1), since: Epoch(6) };
    table.sectors[0] = Sector { conf_epoch: Epoch(40), slots: vec![Slot::Settled(NodeId(2)), moving] };
    table.sectors[3] = Sector { conf_epoch: Epoch(2), slots: vec![Slot::Settled(NodeId(1))] };
    table
}
