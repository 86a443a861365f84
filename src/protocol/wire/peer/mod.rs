//! Messages between storage nodes. A link's dialer sends the requests, and its listener replies.

mod channels;
mod encoding;
mod feed;
mod frame;
mod proposal;
mod reaping;
mod records;
mod scan;
mod step;
mod ties;
mod waiters;

pub(super) use encoding::TABLE_KINDS;
pub use encoding::{ABSENT, CONFIRM, CONFIRMED, FORWARD_REQUEST, HELD, READ, SAME, STORE, STORED};
pub use encoding::{FORWARDED, TRANSFER_ENTRIES_MAX};

pub use super::time_left::TimeLeft;
pub use channels::{
    Announcement, Audience, Interest, Invalidation, Item, Notify, Point, Post, Publication, Receipt, Spot,
    Survey, Tally, Topic, Wish,
};
pub use feed::{Bookmark, Names, Poll, Since, Walk};
pub use frame::{Entry, Envelope, Frame, FrameId, FrameWriter, is_pinned};
pub use proposal::{Accepted, Led, Motion, Proposal, Report, Vote, Voting};
pub use reaping::{
    FenceReply, FenceRequest, FenceStep, FenceVerdict, FinishedRound, ReapCandidate, RoundId, Tenure,
};
pub use records::{Body, Question, Questions, Record, Records};
pub use scan::{CopyPage, KeyCopy, KeyFilter, Position, Scan};
pub use step::{
    Address, Branch, Commit, End, Part, PartOp, Plan, Prepared, Run, Runs, Step, StepId, StepReply,
    StepRequest, Trial, Verdict,
};
pub use waiters::{Awaited, WAIT_GROUP_BYTES_MAX, WAIT_NOTES_MAX, WaitNote, WaitState, digest_of_waiters};

use super::Vitals;
use super::client::{DataReply, DataRequest};
use crate::ring::Changes;
use crate::types::{
    Ballot, Epoch, Fence, Incarnation, Instant, Key, KeyspaceId, Lived, NodeId, RequestId, SectorId, Shard,
    Stamp, Term, WallMs,
};
use crate::version::Object;
use bytes::Bytes;
use std::sync::Arc;

/// The number of leaves in a shard's hash tree, which two owners compare.
pub const LEAVES: usize = 256;

/// The shard that a read or write between nodes is for, and the version of that shard's list of owners that the sender
/// used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Place {
    pub keyspace: KeyspaceId,
    pub sector: SectorId,
    /// The epoch in which the sector's configuration last changed, according to the sender's table.
    pub conf_epoch: Epoch,
}

impl Place {
    /// Keyspace and sector, without the configuration.
    #[inline]
    #[must_use]
    pub fn shard(self) -> Shard {
        (self.keyspace, self.sector)
    }
}

/// A node's report on itself, which gossip spreads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Heartbeat {
    /// The node's number of incarnations so far. It orders heartbeats across restarts.
    pub starts: u32,
    /// A counter that orders heartbeats with equal `starts`.
    pub beat: u32,
    /// The node's incarnation and durable log position.
    pub lived: Lived,
    /// A wall time that the node's clock passed at least `--reap-after` ago, counting only time in which the node ran.
    /// As far as this node is concerned, values that expired before it may be removed for good.
    pub long_past: WallMs,
    /// The number (fence) of the last round of tombstone removal that the node has completed. Another node that knows
    /// only a lower number has missed a round.
    pub enforced: Fence,
    /// An upper bound on the timestamps of the tombstones that were removed up to the round in `enforced`.
    pub reaped: Stamp,
    /// Set while the node catches up after missing rounds of tombstone removal. It is the number (fence) of the last
    /// round that the node took part in.
    pub outdated_since: Option<Fence>,
    /// Whether the node refuses puts for lack of memory. It is always false while the cluster's protocol version (its
    /// level) is below 11.
    pub lacks_memory: bool,
    pub vitals: Vitals,
    /// Whether the node has been away and has not caught up yet, so that other owners should lead its strong shards.
    /// It is never set below level 11.
    pub is_behind: bool,
    /// Whether a cut keeps the node from the majority of some strong shard that it owns, so that other owners should
    /// lead. It is never set below level 12.
    pub is_apart: bool,
    /// Whether the node is about to stop in order, so that its silence will be no failure. It is never set below level
    /// 12.
    pub will_stop: bool,
}

/// A request from one node to another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PeerRequest {
    /// Introduces the node that has opened the connection. It is the first request on a connection for
    /// latency-sensitive requests.
    Introduce {
        /// The incarnations of the sender's directory, the present one first.
        lives: Vec<Lived>,
    },
    /// Coordinate a client's request.
    Forward {
        time_left: TimeLeft,
        /// The request must begin within this many milliseconds of sending, or not at all. After that the forwarder
        /// may try another owner.
        begin_ms: u32,
        /// The id that the request's keyspace name has in the forwarder's table.
        keyspace: KeyspaceId,
        /// True if the write must not be applied, and may only be answered with the stored result of an earlier
        /// attempt. It may already have run in a keyspace that had this name before.
        only_recalls: bool,
        /// The forwarder is cut off from the leader, so the receiver is to pass the request on.
        relays: bool,
        /// True for a strong read that the leader may answer without asking a majority. The forwarding node then checks
        /// the leader's term itself, because the two together are a majority.
        confirms: bool,
        /// The client's request, with its attempt number updated.
        request: DataRequest,
    },
    /// Gives the [`Forward`](Self::Forward) with the same request id new time limits, because its parts are still on
    /// their way, or it is [delayed](PeerReply::Delayed). It has no reply, and is sent from level 12 on.
    Renew {
        /// The time of sending that the `Forward` names. It tells the attempts of one request apart.
        first_sent_us: u64,
        time_left: TimeLeft,
        begin_ms: u32,
    },
    /// Merge these writes, and acknowledge them together once they are durable.
    Store {
        /// The longest remaining time of the writes.
        time_left: TimeLeft,
        /// The number (fence) of the sender's last round of tombstone removal when it read the objects. A receiver that
        /// enforces a later round refuses them, since they could revive deleted keys.
        fence: Fence,
        /// If the receiver is a fallback: the absent owner for which it keeps the hints.
        owed_to: Option<NodeId>,
        /// The coordinator's merged objects.
        records: Records,
    },
    /// Confirm that these keys have the same objects at the receiver.
    Confirm(Questions),
    /// Like `Confirm`, but for strong keys and sent to their leader. The leader confirms only the states that it knows
    /// a majority has accepted.
    ConfirmChosen {
        /// The epoch of the table in which the sender looked up the keyspace's name.
        epoch: Epoch,
        questions: Questions,
    },
    /// Return the object of a key.
    Read {
        time_left: TimeLeft,
        place: Place,
        key: Key,
        /// The digest of the sender's copy. If it matches, the reply omits the object.
        digest: Option<u64>,
        /// The receiver is a fallback, and reads its hints.
        kept: bool,
        /// The number (fence) of the round of tombstone removal with which the sender will mark the object if it passes
        /// it on.
        fence: Fence,
        /// The number of the last round of tombstone removal that the sender has completed. A receiver that has missed
        /// that round refuses.
        enforced: Fence,
    },
    /// Merge these objects, and acknowledge once they are durable.
    Transfer {
        role: TransferRole,
        place: Place,
        /// The number (fence) of the sender's last round of tombstone removal when it read the objects. A receiver that
        /// enforces a later round refuses them.
        fence: Fence,
        entries: Vec<(Key, Object)>,
    },
    /// Warns that a shard that is moving to the receiver may lack acknowledged writes. The receiver must not treat a
    /// missing key as certainly absent until it has compared the shard with the other owners.
    Doubt { place: Place },
    /// The first step of removing tombstones: confirm that these keys, listed by shard, have identical objects at the
    /// receiver and are due for removal there too.
    Agree(Vec<(Place, Vec<ReapCandidate>)>),
    /// Remove these deleted or expired keys for good, if they are unchanged since the owners agreed on them. It has no
    /// reply.
    Reap {
        /// The number of a completed round that makes all nodes refuse older copies. The round began after the owners
        /// had agreed on these keys.
        fence: Fence,
        /// The keys, by shard.
        places: Vec<(Place, Vec<ReapCandidate>)>,
    },
    /// Vote on these proposals, which are of one strong keyspace.
    Propose(Arc<Vec<Proposal>>),
    /// Return the frames (write sets) that the receiver holds unmerged, and that have keys in any of these sectors.
    Frames {
        keyspace: KeyspaceId,
        sectors: Vec<SectorId>,
        /// The frames that the sender already has, sorted.
        known: Vec<FrameId>,
    },
    /// Asks the leader of a strong shard to write the `stale` keys again. If there are none, it asks for a checkpoint,
    /// by which the owners accept the whole shard as it is and drop its tombstones. It has no reply.
    Tend {
        shard: Shard,
        /// Keys of which some owner still has a version from before the owners last accepted the whole shard.
        stale: Vec<Key>,
    },
    /// Remove these keys: a majority has accepted a state of the whole shard (a checkpoint) in which they are absent.
    /// It has no reply.
    Forget {
        /// The strong shard.
        shard: Shard,
        /// The ballot at which the majority accepted the shard without these keys.
        floor: Ballot,
        /// The keys to remove. The receiver may still have them, because it could not take part in that vote.
        dead: Vec<Key>,
    },
    /// End these terms and release their read leases, because a candidate waits for that. It has no reply, and is never
    /// sent below level 12.
    RecallLeases {
        /// The strong keyspace.
        keyspace: KeyspaceId,
        /// The sectors, each with the term to which the sender has granted a lease.
        terms: Vec<(SectorId, Term)>,
    },
    /// The sender will not use the read leases of these terms again. It has no reply, and is never sent below level 12.
    ReleaseLeases {
        /// The strong keyspace.
        keyspace: KeyspaceId,
        /// The sectors, each with the last term that is meant.
        terms: Vec<(SectorId, Term)>,
    },
    /// Run these transaction steps as the leader of their shards. Each is answered when it is decided.
    Steps(Vec<StepRequest>),
    /// Like `Steps`, if one of them is a whole transaction that writes. No lock protects such a step from replacing
    /// newer writes, so it is refused if it arrives after `time_left`. It is never sent below level 12.
    TimedSteps {
        /// How long the steps may be on their way.
        time_left: TimeLeft,
        steps: Vec<StepRequest>,
    },
    /// Confirm that the receiver, to which these strong shards are moving, has voted to accept each of them as a whole
    /// (a checkpoint). Only then can the move end.
    ConfirmArrival(Vec<Place>),
    /// [Confirm](PeerReply::Confirmed) which of these shards the receiver has synced already, so that a change of the
    /// number of copies need not send them.
    OfferCopies {
        /// Shards, each with the root of the sender's hash tree.
        roots: Vec<(Place, u64)>,
        /// The number (fence) of the last round of tombstone removal that the sender has completed.
        enforced: Fence,
    },
    /// Asks for the wall clock. Carries the sender's monotonic clock.
    AskTime(Instant),
    /// Take one step of a fence round, which makes all nodes refuse objects that were read earlier, so that tombstones
    /// can be removed safely.
    RaiseFence(FenceRequest),
    /// Announces that all nodes now refuse objects read before this round. Tombstones on which the owners had agreed
    /// before the round may then be removed. It has no reply.
    RoundFinished(FinishedRound),
    /// Checks that the receiver is alive, and compares table epochs.
    Probe {
        /// The epoch of the sender's table.
        epoch: Epoch,
    },
    /// Announces that these owners are busy with a very large or slow operation, and may answer nothing for `ms`
    /// milliseconds, so their silence is no sign of failure. An `ms` of 0 says that the operation has ended. It has no
    /// reply, and is sent from protocol level 11 on.
    Busy {
        /// The owners of the operation's keys, including the sender.
        owners: Vec<NodeId>,
        ms: u32,
    },
    /// Return the whole table.
    FetchTable,
    /// Return the table's changes since an epoch, or the whole table if they are unknown.
    FetchChanges {
        /// The epoch of the sender's table.
        since: Epoch,
    },
    /// A delta of the routing table, for a receiver that has reported an older table.
    PushChanges(Changes),
    /// The whole table, for a receiver that reported an older one.
    PushTable(Bytes),
    /// An indirect probe: asks when the receiver last heard a node that is silent to the sender.
    AskAfter { node: NodeId },
    /// Reports that some node has found these nodes to be down. The receiver checks that, and passes the report on if
    /// `hops` is not 0. Sent from level 10 on.
    Down { nodes: Vec<NodeId>, hops: u8 },
    /// Asks for the cluster's time, as the receiver knows it. Carries the sender's monotonic clock. Sent from level 10
    /// on.
    AskClusterTime(Instant),
    /// Return a hash over the shards that both nodes own, for each of these keyspaces.
    AskSums(Vec<KeyspaceId>),
    /// Report which of these shards differ.
    Compare {
        /// Shards, each with the root of the sender's hash tree.
        places: Vec<(Place, u64)>,
        /// The number (fence) of the last round of tombstone removal that the sender has completed. A receiver that has
        /// missed that round compares no eventual shard.
        enforced: Fence,
    },
    /// Report which keys differ under these leaves of a shard's hash tree.
    List {
        place: Place,
        /// The indexes of leaves in the shard's hash tree.
        leaves: Vec<u8>,
        /// All of the sender's keys under these leaves.
        listed: Vec<Listed>,
    },
    /// Send the objects of these keys, for anti-entropy.
    Fetch { place: Place, keys: Vec<Key> },
    /// List the keys of the receiver's copies, for the Redis port.
    Scan {
        /// The epoch of the sender's table. A receiver with another epoch refuses.
        epoch: Epoch,
        scan: Scan,
        /// List deleted and expired keys, too.
        with_dead: bool,
    },
    /// Like [`Scan`](Self::Scan), for the keys with a prefix. It needs level 11.
    ScanPrefix { epoch: Epoch, scan: Scan, with_dead: bool, prefix: Key },
    /// Like [`Scan`](Self::Scan), for the keys that match a pattern. It needs level 12.
    ScanMatching { epoch: Epoch, scan: Scan, with_dead: bool, filter: KeyFilter },
    /// Exchange the known heartbeats.
    Gossip {
        /// The latest known heartbeat of each node.
        rumors: Vec<(NodeId, Heartbeat)>,
    },
    /// Redis pub/sub messages, and the sender's subscription filter.
    Post(Box<Post>),
    /// Tells the leader of some keys which blocked Redis commands, such as BLPOP, wait for those keys. The leader
    /// replies whenever it wakes some of them.
    Wait(Vec<WaitNote>),
    /// Asks for the address of the receiver's Redis port. Only nodes that have a Redis port themselves send it.
    AskRedisAddr,
    /// Asks for a newer access list than the sender's, whose versions are encoded here. It needs level 13.
    AskAccess(Bytes),
    /// Says that the sender has gone on without a node. It needs level 13.
    Absent(Absence),
    /// Asks for an [`Announcement`]. It needs level 13.
    Announce(Wish),
    /// Asks for the names of changed keys, for a watch.
    Poll {
        /// An id that the reply echoes.
        ticket: RequestId,
        poll: Poll,
    },
    /// Reports the sender's usage of a keyspace with a size cap. `read` lists keys that the sender has read and that
    /// the receiver could evict, each by its sector and key hash. There is no reply.
    Usage { keyspace: KeyspaceId, share: Share, read: Vec<(SectorId, u32)> },
    /// Reports how much of an evicting keyspace the sender's memory and disk have room for. It is repeated while the
    /// keyspace is near that size, from level 12 on. There is no reply.
    CacheRoom { keyspace: KeyspaceId, room: CacheRoom },
}

/// What one owner's memory and disk leave to a keyspace that evicts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CacheRoom {
    /// The size of the whole keyspace at which this owner's part just fits, counted as for a bound.
    pub bytes_max: u64,
    /// Whether the keyspace's puts must wait, because evicted keys have not given their room back yet.
    pub is_crowded: bool,
}

/// A node's usage of a keyspace with a size cap, counted over the shards that the node leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Share {
    /// The number of shards that the node leads.
    pub sectors: u32,
    /// The bytes of keys and values in those shards.
    pub bytes: u64,
    /// The number of keys that the node has evicted since it started.
    pub evicted: u64,
}

/// The role in which a node receives transferred objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TransferRole {
    /// An owner that lacks the objects.
    Owner,
    /// The new owner in a move. The old copy is dropped after all chunks have arrived.
    NewOwner,
    /// A fallback that keeps the objects as hints for this absent owner.
    Fallback(NodeId),
}

/// One key in an anti-entropy listing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Listed {
    /// XXH3-64 of the key.
    pub key: u64,
    /// The object's hash, as the hash tree has it.
    pub object: u64,
}

/// An owner's result for one write in a batch, if it is anything other than plain success.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exception {
    /// The write was not stored.
    Refused(Refusal),
    /// A concurrent write has this higher stamp.
    Below(Stamp),
    /// The owner already has the same client write under another write id (dot), because another coordinator has run an
    /// attempt of it.
    Repeated,
}

/// A reply from one node to another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PeerReply {
    /// The coordinator's answer to a forwarded request.
    Forwarded(DataReply),
    /// The leader's answer to a strong read, not yet confirmed by a majority. The forwarder may pass it on only if it
    /// has promised no later term in these shards.
    Unconfirmed {
        reply: DataReply,
        shards: Arc<Vec<Led>>,
    },
    /// The replying node can no longer lead the shard, and hands the forwarded write back. It may have been applied, so
    /// the forwarder must repeat it at another owner.
    Returned,
    /// The forwarded request waits for bytes that are crossing a slow link. The forwarder may renew its time limits.
    /// Sent from level 12 on.
    Delayed,
    /// The writes have been merged, and are durable.
    Stored {
        /// The writes with a special result, by ascending index into the request's records. If all writes were refused
        /// for the same reason, the reply is `Refused` instead.
        exceptions: Vec<(u16, Exception)>,
    },
    /// The replying node has the same objects as the requester for all keys of the request, except those in `except`.
    Confirmed {
        /// The indexes, ascending, of the keys that could not be confirmed.
        except: Vec<u16>,
    },
    /// The votes on each proposal, in order.
    Voted(Vec<Voting>),
    /// The reply to `Frames`: the multi-key write sets that the node has logged and not yet applied.
    Frames {
        frames: Vec<Frame>,
        /// Whether further frames did not fit in the reply.
        has_more: bool,
    },
    /// The replies to transaction steps. They may belong to any earlier `Steps` messages.
    Stepped(Vec<(StepId, StepReply)>),
    Scanned(CopyPage),
    Read(ReadReply),
    /// A reply in anti-entropy.
    Compare(CompareReply),
    /// A reply in a round that reaps tombstones.
    Reap(ReapReply),
    /// A reply about nodes or tables. No request in flight waits for it.
    Cluster(ClusterReply),
    /// Why a request about data was not served.
    Refused(Refusal),
}

/// The reply to a read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReadReply {
    /// The stored object matches the digest.
    Same,
    /// The stored object.
    Held(Object),
    /// The key is not stored here.
    Absent {
        /// Whether the absence can be relied on. It is false if the node may have lost unsynced data.
        vouched: bool,
    },
}

/// A reply in anti-entropy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CompareReply {
    /// Keyspaces, each with a hash over the shards that both nodes own.
    Sums(Vec<(KeyspaceId, u64)>),
    /// The shards that differ.
    Differ {
        /// How many of the requested shards were examined, from the first on.
        compared: u16,
        /// Indexes into the request of shards that cannot be compared, because the configuration differs or the copy
        /// here is incomplete.
        apart: Vec<u16>,
        /// The differing shards, each with the leaves of the hash tree here.
        places: Vec<(Place, Vec<u64>)>,
    },
    /// The keys that differ.
    Listing {
        /// How many of the requested leaves were examined, from the first on. If it is 0 and keys are offered, the
        /// first leaf has more keys than fit in one reply.
        done: u16,
        /// Keys that are missing or different at the requester.
        offered: Vec<Key>,
        /// Hashes of keys that are missing or different here.
        wanted: Vec<u64>,
        /// As far as this node knows, it has removed no tombstones of the shard in a later round (fence) than this one.
        reaped: Fence,
    },
    /// The requested objects.
    Objects {
        /// How many of the requested keys were examined, from the first on.
        taken: u16,
        /// How many of the examined keys are left out because they are unreadable or their shard is incomplete.
        lacking: u16,
        /// The number (fence) of the sender's last round of tombstone removal when it read the objects.
        fence: Fence,
        entries: Vec<(Key, Object)>,
    },
}

/// A reply in a round that reaps tombstones.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReapReply {
    /// The owner agrees that the listed keys may be removed for good, except for those in `differ`.
    Agreed {
        /// The period in which the owner is sure to keep its tombstones. The agreement is void once that ends, for
        /// example with a restart.
        tenure: Tenure,
        /// The indexes of the exceptions among all candidates of the request, ascending.
        differ: Vec<u16>,
    },
    /// A node's reply to one step of a fence round, which precedes the removal of tombstones.
    FenceRaised(FenceReply),
}

/// A reply about nodes or tables. No request in flight waits for it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClusterReply {
    /// Introduces the listener.
    Introduced(Introduction),
    /// Goes ahead of `Introduced`: the absences that the sender has not yet told to their nodes. It needs level 13.
    Absences(Vec<Absence>),
    /// The reply to a probe.
    Alive(Heartbeat),
    /// The reply to an indirect probe.
    Heard {
        node: NodeId,
        /// Milliseconds since the probed node last replied; `None` if there is no link to it.
        ms_ago: Option<u32>,
    },
    /// The reply to gossip.
    Gossip {
        /// The latest known heartbeat of each node.
        rumors: Vec<(NodeId, Heartbeat)>,
    },
    /// The reply to `AskAccess`: the encoded access list. There is none if the sender has no newer list.
    Access(Bytes),
    /// The reply to `AskTime`.
    Time {
        /// The requester's monotonic clock, echoed from the request.
        asked: Instant,
        /// The sender's wall clock.
        wall: WallMs,
    },
    /// The reply to `AskClusterTime`.
    ClusterTime {
        asked: Instant,
        /// Lower and upper bounds on the cluster's time; `None` if the sender does not know it.
        bounds: Option<(WallMs, WallMs)>,
    },
    /// The acknowledgement of pub/sub posts.
    Posted(Receipt),
    /// Goes to all nodes, ahead of the reply to the announced batch. It needs level 13.
    Announced(Announcement),
    /// Where Redis clients reach the sender; `None` if it has no Redis port.
    RedisAddr(Option<String>),
    /// Takes the place of `RedisAddr` from protocol level 12 on.
    RedisPorts {
        /// Where Redis clients reach the sender; `None` if it has no Redis port.
        redis: Option<String>,
        /// Where they reach its port that is only a sentinel, if it has one.
        sentinel: Option<String>,
    },
    /// The ids of blocked Redis commands that should now retry, in this order.
    Woken(Vec<u64>),
    Table(Bytes),
    Changes(Changes),
    /// The reply to a poll.
    Names {
        ticket: RequestId,
        names: Names,
    },
}

/// Why a request about data was not served.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The requester's configuration of the sector is outdated. Carries the epoch of the refusing node's table.
    Stale(Epoch),
    /// The refusing node has an older table, of this epoch. The requester should push its own.
    Behind(Epoch),
    /// The objects were read before the last round of tombstone removal that this node has completed, so they could
    /// revive deleted keys.
    Fenced,
    /// The node is too busy.
    Overloaded,
    /// The stored object is unreadable, or its shard is incomplete.
    Unreadable,
    /// There is no room, or the node must first pass on its hints for this data.
    Full,
}

/// One node's finding that the cluster has gone on without another, whose clients may therefore have left.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Absence {
    /// The node that was missed.
    pub node: NodeId,
    /// Its incarnation. A later one has none of those clients.
    pub life: Incarnation,
    /// The node that has missed it.
    pub by: NodeId,
    /// When, by that node's clock. It only tells one absence from another.
    pub at: Instant,
    /// Whether that node has led or written without it. Otherwise it has only found it down.
    pub is_bypassed: bool,
}

/// The reply to an introduction: the incarnations of the replying node, and what it knows of the dialer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Introduction {
    /// The incarnations of the sender's directory, the present one first.
    pub lives: Vec<Lived>,
    /// An incarnation of the dialer that it did not name, or named with too low a log position. This means that the
    /// dialer's directory was restored from a snapshot.
    pub missed: Option<Lived>,
    /// The latest of the dialer's incarnations that the listener also knows. If the dialer was restored from a
    /// snapshot, it keeps the writes that it coordinated in later incarnations, since they may exist nowhere else.
    pub common: Option<Incarnation>,
    /// The listener lacks no synced write of the shards that it shares with the dialer, as far as it knows.
    pub is_sound: bool,
    /// No tombstone with a higher stamp has been reaped in the cluster.
    pub reaped: Stamp,
    /// The epoch of the listener's table. A dialer that was restored from a snapshot needs that table to know which
    /// shards the two share.
    pub epoch: Epoch,
    /// The cluster's `notify-keyspace-events` setting. It is sent here so that the dialer knows it before it can lead a
    /// shard.
    pub notify: Notify,
}

impl PeerReply {
    /// An acknowledgement that all writes were stored, without exceptions.
    pub const STORED: Self = Self::Stored { exceptions: Vec::new() };

    /// The distinct refusals in a reply: of the whole request, of some writes of a batch, or of some votes.
    #[must_use]
    pub fn refusals(&self) -> Vec<Refusal> {
        let mut refusals = Vec::new();
        let mut add = |refusal: Refusal| refusals.extend((!refusals.contains(&refusal)).then_some(refusal));
        if let Self::Refused(refusal) = self {
            add(*refusal);
        } else if let Self::Stored { exceptions } = self {
            for (_, exception) in exceptions {
                if let Exception::Refused(refusal) = exception {
                    add(*refusal);
                }
            }
        } else if let Self::Voted(votings) = self {
            for vote in votings.iter().flat_map(Voting::votes) {
                if let Vote::Refused(refusal) = vote {
                    add(refusal);
                }
            }
        }
        refusals
    }
}

impl From<ReadReply> for PeerReply {
    fn from(reply: ReadReply) -> Self {
        Self::Read(reply)
    }
}

impl From<CompareReply> for PeerReply {
    fn from(reply: CompareReply) -> Self {
        Self::Compare(reply)
    }
}

impl From<ReapReply> for PeerReply {
    fn from(reply: ReapReply) -> Self {
        Self::Reap(reply)
    }
}

impl From<ClusterReply> for PeerReply {
    fn from(reply: ClusterReply) -> Self {
        Self::Cluster(reply)
    }
}

impl From<Refusal> for PeerReply {
    fn from(reply: Refusal) -> Self {
        Self::Refused(reply)
    }
}
