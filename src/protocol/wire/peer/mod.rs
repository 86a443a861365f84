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
mod waiters;

pub(super) use encoding::TABLE_KINDS;
pub use encoding::{ABSENT, CONFIRM, CONFIRMED, FORWARD_REQUEST, HELD, READ, SAME, STORE, STORED};
pub use encoding::{FORWARDED, TRANSFER_ENTRIES_MAX};

pub use super::time_left::TimeLeft;
pub use channels::{Audience, Interest, Item, Notify, Post, Publication, Receipt, Tally, Topic};
pub use feed::{Bookmark, Names, Poll, Since, Walk};
pub use frame::{Entry, Envelope, Frame, FrameId, FrameWriter, is_pinned};
pub use proposal::{Accepted, Led, Motion, Proposal, Report, Vote, Voting};
pub use reaping::{
    FenceReply, FenceRequest, FenceStep, FenceVerdict, FinishedRound, ReapCandidate, RoundId, Tenure,
};
pub use records::{Body, Question, Questions, Record, Records};
pub use scan::{CopyPage, KeyCopy, Position, Scan};
pub use step::{
    Address, Branch, Commit, End, Part, PartOp, Plan, Prepared, Run, Runs, Step, StepId, StepReply,
    StepRequest, Trial, Verdict,
};
pub use waiters::{Awaited, WAIT_NOTES_MAX, WaitNote};

use super::Vitals;
use super::client::{DataReply, DataRequest};
use crate::ring::Changes;
use crate::types::{
    Ballot, Epoch, Fence, Incarnation, Instant, Key, KeyspaceId, Lived, NodeId, RequestId, SectorId, Shard,
    Stamp, WallMs,
};
use crate::version::Object;
use bytes::Bytes;
use std::sync::Arc;

/// Leaves of a shard's hash tree, which two owners compare.
pub const LEAVES: usize = 256;

/// The shard of a data message, and the configuration under which it was sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Place {
    pub keyspace: KeyspaceId,
    pub sector: SectorId,
    /// The sector's `conf_epoch` in the sender's table.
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
    /// A time that has been past by its clock for `--reap-after` of running time.
    pub long_past: WallMs,
    /// The fence that it enforces. A node that has adopted only a lower one has missed a round.
    pub enforced: Fence,
    /// No higher stamp was reaped behind that fence.
    pub reaped: Stamp,
    /// While it catches up with rounds that it has missed: the last fence that it had adopted before.
    pub outdated_since: Option<Fence>,
    pub vitals: Vitals,
}

/// A request from one node to another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PeerRequest {
    /// Introduces the dialer. It is the first request on a foreground link.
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
        /// The keyspace that the request's name means at the forwarder.
        keyspace: KeyspaceId,
        /// The write may have run in a keyspace that had this name before, so only its receipt may answer it.
        only_recalls: bool,
        /// The forwarder is cut off from the leader, so the receiver is to pass the request on.
        relays: bool,
        /// It is a strong read, and the forwarder's vote makes a majority with the receiver's.
        confirms: bool,
        /// The client's request, with its attempt number updated.
        request: DataRequest,
    },
    /// Merge these writes, and acknowledge them together once they are durable.
    Store {
        /// The longest remaining time of the writes.
        time_left: TimeLeft,
        /// The sender's fence when it read the objects.
        fence: Fence,
        /// If the receiver is a fallback: the absent owner for which it keeps the hints.
        owed_to: Option<NodeId>,
        /// The coordinator's merged objects.
        records: Records,
    },
    /// Confirm that these keys have the same objects at the receiver.
    Confirm(Questions),
    /// Do that for strong keys, as the leader that knows their registers to be chosen.
    ConfirmChosen {
        /// That of the table in which the sender has looked up the keyspace's name.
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
        /// The fence under which the sender will pass the object on.
        fence: Fence,
        /// The fence that the sender enforces. A receiver that has missed it refuses.
        enforced: Fence,
    },
    /// Merge these objects, and acknowledge once they are durable.
    Transfer {
        role: TransferRole,
        place: Place,
        /// The sender's fence when it read the objects.
        fence: Fence,
        entries: Vec<(Key, Object)>,
    },
    /// A shard that is moving to the receiver may lack acknowledged writes. The receiver must not vouch for absence
    /// until it has compared the shard with the other owners.
    Doubt { place: Place },
    /// Confirm that these keys, by shard, have identical objects at the receiver and are due there too.
    Agree(Vec<(Place, Vec<ReapCandidate>)>),
    /// Reap these keys if they are unchanged. It has no reply.
    Reap {
        /// The fence of a round that began after the agreement.
        fence: Fence,
        /// The keys, by shard.
        places: Vec<(Place, Vec<ReapCandidate>)>,
    },
    /// Vote on these proposals, which are of one strong keyspace.
    Propose(Arc<Vec<Proposal>>),
    /// Return the held frames that have keys in any of these sectors.
    Frames {
        keyspace: KeyspaceId,
        sectors: Vec<SectorId>,
        /// Those that the sender has, in order.
        known: Vec<FrameId>,
    },
    /// Asks the leader of a strong shard to write keys again or, if there are none, for a checkpoint. It has no reply.
    Tend {
        shard: Shard,
        /// Keys of which some owner has a register from before the last checkpoint.
        stale: Vec<Key>,
    },
    /// A majority has accepted a checkpoint in which these keys are absent. It has no reply.
    Forget {
        /// The strong shard.
        shard: Shard,
        /// The checkpoint's ballot.
        floor: Ballot,
        /// The keys, which the receiver may still have because it could not accept that checkpoint.
        dead: Vec<Key>,
    },
    /// Run these steps of transactions as their shards' leader. Each is answered when it is decided.
    Steps(Vec<StepRequest>),
    /// Acknowledge that these strong shards, which are moving to the receiver, have accepted a checkpoint.
    ConfirmArrival(Vec<Place>),
    /// [Confirm](PeerReply::Confirmed) which of these shards the receiver has synced already, so that a change of the
    /// number of copies need not send them.
    OfferCopies {
        /// Shards, each with the root of the sender's hash tree.
        roots: Vec<(Place, u64)>,
        /// The fence that the sender enforces.
        enforced: Fence,
    },
    /// Asks for the wall clock. Carries the sender's monotonic clock.
    AskTime(Instant),
    /// A step of a fence round.
    RaiseFence(FenceRequest),
    /// Keys that were agreed on before this round may be reaped. It has no reply.
    RoundFinished(FinishedRound),
    /// Checks that the receiver is alive, and compares table epochs.
    Probe {
        /// The epoch of the sender's table.
        epoch: Epoch,
    },
    /// Return the whole table.
    FetchTable,
    /// Return the table's changes since an epoch, or the whole table if they are unknown.
    FetchChanges {
        /// The epoch of the sender's table.
        since: Epoch,
    },
    /// Changes for a receiver that reported an older table.
    PushChanges(Changes),
    /// The whole table, for a receiver that reported an older one.
    PushTable(Bytes),
    /// An indirect probe: asks when the receiver last heard a node that is silent to the sender.
    AskAfter { node: NodeId },
    /// Some node has found these to be down. The receiver checks, and passes it on if `hops` is not 0. From level 10.
    Down { nodes: Vec<NodeId>, hops: u8 },
    /// Asks for the cluster's time, as the receiver knows it. It has the sender's monotonic clock. From level 10.
    AskClusterTime(Instant),
    /// Return a hash over the shards that both nodes own, for each of these keyspaces.
    AskSums(Vec<KeyspaceId>),
    /// Report which of these shards differ.
    Compare {
        /// Shards, each with the root of the sender's hash tree.
        places: Vec<(Place, u64)>,
        /// The fence that the sender enforces. A receiver that has missed it compares no eventual shard.
        enforced: Fence,
    },
    /// Report which keys differ under these leaves.
    List {
        place: Place,
        /// Leaves of its hash tree.
        leaves: Vec<u8>,
        /// All of the sender's keys under these leaves.
        listed: Vec<Listed>,
    },
    /// Send these objects.
    Fetch { place: Place, keys: Vec<Key> },
    /// List the keys of the receiver's copies, for the Redis port.
    Scan {
        /// The sender's table. A receiver with another one refuses.
        epoch: Epoch,
        scan: Scan,
        /// List deleted and expired keys, too.
        with_dead: bool,
    },
    /// Exchange the known heartbeats.
    Gossip {
        /// The latest known heartbeat of each node.
        rumors: Vec<(NodeId, Heartbeat)>,
    },
    /// Messages of Redis' pub/sub, and which of them the sender wants.
    Post(Box<Post>),
    /// Tells the leader of keys about the blocked Redis commands that wait for them. It replies whenever it wakes some.
    Wait(Vec<WaitNote>),
    /// Asks where the receiver answers the Redis protocol. Only a node that answers it asks.
    AskRedisAddr,
    /// Asks for the names of changed keys, for a watch.
    Poll {
        /// The reply repeats it.
        ticket: RequestId,
        poll: Poll,
    },
    /// The sender's part of a bounded keyspace, and the keys that it has read and that the receiver may evict, each by
    /// its sector and tag. There is no reply.
    Usage { keyspace: KeyspaceId, share: Share, read: Vec<(SectorId, u32)> },
}

/// What a node has of a bounded keyspace, in the shards that it leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Share {
    /// The number of those shards.
    pub sectors: u32,
    /// Of their keys and values.
    pub bytes: u64,
    /// The keys that it has evicted since its start.
    pub evicted: u64,
}

/// The role in which a node receives transferred objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TransferRole {
    /// An owner that lacks them.
    Owner,
    /// The new owner in a move. The old copy is dropped after all chunks have arrived.
    NewOwner,
    /// A fallback that keeps them as hints for this absent owner.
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

/// What an owner has to say of one write in a batch, beyond "stored".
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exception {
    /// It was not stored.
    Refused(Refusal),
    /// A concurrent write has this higher stamp.
    Below(Stamp),
    /// The same client write is known here under another dot: another attempt ran elsewhere.
    Repeated,
}

/// A reply from one node to another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PeerReply {
    /// The coordinator's answer to a forwarded request.
    Forwarded(DataReply),
    /// The leader's answer to a strong read, which holds once the forwarder has promised no later term in these shards.
    Unconfirmed {
        reply: DataReply,
        shards: Arc<Vec<Led>>,
    },
    /// The receiver can no longer lead, so another owner must take over a forwarded write that may have been applied.
    Returned,
    /// Merged and durable.
    Stored {
        /// Indexes into the request's records, ascending. If all were refused alike, the reply is that refusal.
        exceptions: Vec<(u16, Exception)>,
    },
    /// The keys have the same objects here.
    Confirmed {
        /// Indexes of the questions for which that is not certain, ascending.
        except: Vec<u16>,
    },
    /// The votes on each proposal, in order.
    Voted(Vec<Voting>),
    /// Held frames.
    Frames {
        frames: Vec<Frame>,
        /// Others did not fit.
        has_more: bool,
    },
    /// The replies to steps of transactions, of any earlier messages.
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
        /// Whether that can be relied on: a node that lost unsynced data does not vouch.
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
        /// No key of the shard was reaped here behind a higher fence, as far as is known.
        reaped: Fence,
    },
    /// The requested objects.
    Objects {
        /// How many of the requested keys were examined, from the first on.
        taken: u16,
        /// How many of those are left out because they are unreadable or their shard is incomplete.
        lacking: u16,
        /// The sender's fence when it read the objects.
        fence: Fence,
        entries: Vec<(Key, Object)>,
    },
}

/// A reply in a round that reaps tombstones.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReapReply {
    /// The owner confirms the candidates, with exceptions.
    Agreed {
        /// The confirmation holds for as long as this lasts.
        tenure: Tenure,
        /// The indexes of the exceptions among all candidates of the request, ascending.
        differ: Vec<u16>,
    },
    /// The result of a member's step in a fence round.
    FenceRaised(FenceReply),
}

/// A reply about nodes or tables. No request in flight waits for it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClusterReply {
    /// Introduces the listener.
    Introduced(Introduction),
    /// The reply to a probe.
    Alive(Heartbeat),
    /// The reply to an indirect probe.
    Heard {
        node: NodeId,
        /// Milliseconds since its last reply; `None` if there is no link to it.
        ms_ago: Option<u32>,
    },
    /// The reply to gossip.
    Gossip {
        /// The latest known heartbeat of each node.
        rumors: Vec<(NodeId, Heartbeat)>,
    },
    /// The reply to a question for the time.
    Time {
        /// The asker's monotonic clock, as it was sent.
        asked: Instant,
        /// The sender's wall clock.
        wall: WallMs,
    },
    /// The reply to a question for the cluster's time.
    ClusterTime {
        asked: Instant,
        /// The earliest and the latest that it can be; `None` if the sender does not know it.
        bounds: Option<(WallMs, WallMs)>,
    },
    /// The reply to posts.
    Posted(Receipt),
    /// Where Redis clients reach the sender; `None` if it has no Redis port.
    RedisAddr(Option<String>),
    /// These waiters are to try their commands, in this order.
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
    /// The objects were read before the fence that this node enforces.
    Fenced,
    /// The node is too busy.
    Overloaded,
    /// The stored object is unreadable, or its shard is incomplete.
    Unreadable,
    /// There is no room, or the node must first pass on its hints for this data.
    Full,
}

/// The reply to an introduction: the incarnations of the replying node, and what it knows of the asker.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Introduction {
    /// The incarnations of the sender's directory, the present one first.
    pub lives: Vec<Lived>,
    /// An incarnation of the dialer that it did not name, or named with too low a log position. This means that the
    /// dialer's directory was restored from a snapshot.
    pub missed: Option<Lived>,
    /// The latest incarnation named by the dialer that the listener knows. A restored dialer keeps the writes that
    /// it coordinated in later ones.
    pub common: Option<Incarnation>,
    /// The listener lacks no synced write of the shards that it shares with the dialer, as far as it knows.
    pub is_sound: bool,
    /// No tombstone with a higher stamp has been reaped in the cluster.
    pub reaped: Stamp,
    /// The epoch of the listener's table. A restored dialer needs it to know what the two share.
    pub epoch: Epoch,
    /// So the dialer knows it before it can lead.
    pub notify: Notify,
}

impl PeerReply {
    /// An acknowledgement with nothing to add.
    pub const STORED: Self = Self::Stored { exceptions: Vec::new() };

    /// The different refusals in a reply: of the whole request, or of some writes of a batch.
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
