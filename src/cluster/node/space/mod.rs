//! Decides whether a write has room: on the disk, in memory, and within its keyspace's bound (`docs/design/space.md`).
//!
//! | file | owns |
//! |---|---|
//! | this one | [`Figures::decide`], the one function that decides |
//! | [`caches`] | how much of the disk and the memory the keyspaces that evict may take |
//!
//! Both are pure. `replica/space.rs` gathers this node's figures, and `room.rs` adds those of the other owners.

pub mod caches;
#[cfg(test)]
mod tests;

use gtstore_engine::WriteAllowance;
use gtstore_protocol::memory::Pressure::{self, Last, Scarce, Short};
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::peer::Refusal;

/// How often a new leader's recovery logs a frame at an owner that lacks it: to adopt it, and to apply it. A plain
/// `Accept` is logged as often: when it is proposed, and when a new leader writes it again.
pub const RECOVERY_COPIES: u64 = 2;
/// How often a held frame is logged at most: when it is proposed, when its segment is sealed, and when it is applied.
pub const HELD_COPIES: u64 = 1 + RECOVERY_COPIES;
/// A leader proposes a frame only if it has space for this many copies. That is more than a vote needs, so that an
/// owner with a little less space agrees too.
const LEADER_COPIES: u64 = HELD_COPIES + 1;

/// About the bytes of the log record that removes a key for good.
pub fn removal_bytes(key: &[u8]) -> usize {
    key.len() + 32
}

/// What asks for room.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Write {
    /// A client's write that adds data: at its coordinator or leader, at another owner, or as a hint.
    Put,
    /// A client's write that adds none, such as a delete or a pop. Its tombstone takes memory if the key is new here.
    Delete { is_new: bool },
    /// A strong write that is about to run, behind proposals of this many bytes.
    Job { bytes_in_flight: usize, haste: Haste },
    /// The changes of a job, which the leader is about to add to a proposal of `drafted_bytes`. The other owners
    /// have just had no room for a frame of `refused_bytes`.
    Proposal { bytes: usize, drafted_bytes: usize, refused_bytes: Option<usize> },
    /// Bytes that only save time, and that a write can do without.
    Optional,
    /// A value from a move, a hint or a repair.
    Copy { bytes: usize },
    /// A tombstone from a move, a hint or a repair. That of a strong key has bytes too, which are its receipts.
    Tombstone { is_new: bool, bytes: usize },
    /// The log records that remove dead keys for good. Each is about as large as the tombstone that it replaces.
    Removal { bytes: usize },
    /// A vote on a frame.
    Vote(Vote),
    /// A vote that stores no key, such as a promise.
    Promise,
}

/// What a vote on a frame would take.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Vote {
    pub bytes: usize,
    /// How often the frame may be logged.
    pub copies: u64,
    /// Whether the frame's values are larger than those that they replace here.
    pub adds_bytes: bool,
    /// Whether it takes more memory for long.
    pub adds_memory: bool,
    /// Whether the other owners that are up and have room form a majority.
    pub is_spare: bool,
    pub haste: Haste,
}

/// What may depend on a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Haste {
    /// Only writes, which can be tried again.
    #[default]
    Writes,
    /// A read, the renewal of a lease, a retry, or the end of a transaction.
    Reads,
    /// A new leader, which serves nothing until it has finished the frames of earlier terms.
    Recovery,
}

/// What becomes of a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    Go,
    /// It must wait for the disk, for compaction, or until the writes in flight are counted.
    Wait,
    /// It must wait until keys have been evicted, and have given their room back.
    Evict,
    Refuse(Shortage),
}

/// What a refused write lacks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shortage {
    Disk(NodeId),
    Memory,
    Bound,
}

/// How a keyspace stands to its bound, and to the room that its owners leave to caches.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Level {
    #[default]
    Room,
    /// The writes in flight may fill the keyspace.
    Filling,
    /// Evictions have to catch up.
    Evicting,
    Full,
}

/// All that the decision goes by.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    pub node: NodeId,
    pub disk: Pressure,
    /// The stage of the memory. For a `memory` keyspace it is that of the limit on values, if that is higher.
    pub memory: Pressure,
    /// The free bytes of the disk; `None` if its size is unknown.
    pub free_bytes: Option<u64>,
    /// The part of those that only compaction may use.
    pub compaction_bytes: u64,
    /// The bytes of the log that compaction could free at most.
    pub garbage_bytes: u64,
    /// Whether compaction can free nothing now.
    pub is_compacted: bool,
    /// The bytes that are set aside for held frames. They are free again once those are released.
    pub owed_bytes: u64,
    /// A frame of up to this many bytes may use the last free space, once compaction can free nothing.
    pub small_bytes: u64,
    pub allowance: Option<WriteAllowance>,
    /// Whether a write has found the disk full.
    pub is_full: bool,
    /// Whether too many records wait for the disk.
    pub is_behind: bool,
    pub level: Level,
    /// What a majority of a strong key's owners lacks for a put.
    pub owners: Option<Shortage>,
    /// Whether caches are giving room back, or may be about to.
    pub may_evict: bool,
}

impl Figures {
    /// Decides on a write.
    #[inline(always)]
    pub fn decide(&self, write: Write) -> Verdict {
        match write {
            Write::Put | Write::Delete { .. } | Write::Vote(_) | Write::Promise if self.is_behind => {
                Verdict::Wait
            }
            Write::Job { bytes_in_flight, haste } if self.is_allowed(bytes_in_flight, haste) => {
                self.place(0, 1)
            }
            Write::Job { .. } => Verdict::Wait,
            Write::Proposal { bytes, drafted_bytes, refused_bytes } => {
                let place = |bytes: usize| match refused_bytes {
                    // A frame's size differs a little from one attempt to the next.
                    Some(refused) if bytes >= refused / 8 * 7 => Verdict::Refuse(Shortage::Disk(self.node)),
                    _ => self.place(bytes, LEADER_COPIES),
                };
                match place(drafted_bytes + bytes) {
                    Verdict::Refuse(_) if place(bytes) == Verdict::Go => Verdict::Wait,
                    verdict => verdict,
                }
            }
            Write::Optional => go_or_wait(self.allowance.is_none() && self.owners.is_none()),
            _ if self.is_full => Verdict::Refuse(Shortage::Disk(self.node)),
            Write::Put => match (self.lack(Some(Short), Some(Short)).or(self.owners), self.level) {
                (Some(_), _) if self.may_evict => Verdict::Evict,
                (Some(shortage), _) => Verdict::Refuse(shortage),
                (None, Level::Full) => Verdict::Refuse(Shortage::Bound),
                (None, Level::Evicting) => Verdict::Evict,
                (None, Level::Filling) => Verdict::Wait,
                (None, Level::Room) => Verdict::Go,
            },
            Write::Delete { is_new: true } if self.memory == Last => Verdict::Refuse(Shortage::Memory),
            Write::Delete { .. } => self.place(0, 1),
            Write::Copy { bytes } => self.place_below(Scarce, bytes),
            Write::Tombstone { is_new: true, bytes } => self.place_below(Last, bytes),
            Write::Tombstone { bytes, .. } if self.is_allowed(0, Haste::Writes) => self.place(bytes, 1),
            Write::Tombstone { .. } => Verdict::Wait,
            Write::Removal { bytes } => self.place(bytes, 1),
            Write::Promise => Verdict::Go,
            Write::Vote(vote) => self.decide_vote(vote),
        }
    }

    #[inline(always)]
    fn decide_vote(&self, Vote { bytes, copies, adds_bytes, adds_memory, is_spare, haste }: Vote) -> Verdict {
        if haste == Haste::Recovery && !is_spare {
            // The space that is set aside for held frames is there for this.
            let free_bytes = self.free_bytes.map(|free| free + self.owed_bytes);
            return Self { free_bytes, owed_bytes: 0, ..*self }.place(bytes, copies);
        }
        // An owner that is not needed stops early. It keeps its room for the day on which it is.
        let from = if is_spare { Scarce } else { Last };
        if let Some(shortage) = self.lack(adds_bytes.then_some(from), adds_memory.then_some(from)) {
            return Verdict::Refuse(shortage);
        }
        let can_wait = haste == Haste::Writes || is_spare || self.disk == Last;
        match self.place(bytes, copies) {
            Verdict::Go => go_or_wait(!(can_wait && self.allowance.is_some_and(|it| it.is_overdrawn))),
            verdict => verdict,
        }
    }

    /// Decides whether the disk takes `copies` of some bytes. They must leave compaction its space: without that it
    /// could remove no segment, and the disk would stay full for good.
    #[inline(always)]
    fn place(&self, bytes: usize, copies: u64) -> Verdict {
        let (Some(free), bytes) = (self.free_bytes, bytes as u64) else { return Verdict::Go };
        let needed = bytes * copies + self.compaction_bytes;
        let coming = || self.owed_bytes + if self.is_compacted { 0 } else { self.garbage_bytes };
        if needed <= free || copies == 0 {
            Verdict::Go
        } else if bytes <= self.small_bytes {
            go_or_wait(self.is_compacted)
        } else if needed <= free + coming() {
            Verdict::Wait
        } else {
            Verdict::Refuse(Shortage::Disk(self.node))
        }
    }

    /// Whether the size of a frame's values, and who else could store them, can matter to a vote.
    #[inline]
    pub fn is_pressed(&self) -> bool {
        self.disk.max(self.memory) >= Scarce || self.allowance.is_some_and(|it| it.is_overdrawn)
    }

    /// Whether the allowance has room for a write behind `bytes_in_flight`.
    #[inline(always)]
    fn is_allowed(&self, bytes_in_flight: usize, haste: Haste) -> bool {
        let bytes_max = |it: WriteAllowance| if haste == Haste::Writes { it.bytes } else { it.urgent_bytes };
        self.allowance.is_none_or(|it| (bytes_in_flight as u64) < bytes_max(it))
    }

    /// What a write lacks that is refused from these stages on.
    #[inline(always)]
    fn lack(&self, disk: Option<Pressure>, memory: Option<Pressure>) -> Option<Shortage> {
        if memory.is_some_and(|from| self.memory >= from) {
            return Some(Shortage::Memory);
        }
        disk.is_some_and(|from| self.disk >= from).then_some(Shortage::Disk(self.node))
    }

    #[inline(always)]
    fn place_below(&self, stage: Pressure, bytes: usize) -> Verdict {
        self.lack(Some(stage), Some(stage)).map_or_else(|| self.place(bytes, 1), Verdict::Refuse)
    }
}

#[inline(always)]
fn go_or_wait(may_go: bool) -> Verdict {
    if may_go { Verdict::Go } else { Verdict::Wait }
}

impl Verdict {
    /// The answer to a client whose write has no queue to wait in.
    #[inline]
    pub fn or_reject(self) -> Result<(), Rejection> {
        match self {
            Self::Go => Ok(()),
            Self::Wait | Self::Evict => Err(Rejection::Overloaded),
            Self::Refuse(shortage) => Err(shortage.into()),
        }
    }

    /// The answer to a peer.
    #[inline]
    pub fn or_refuse(self) -> Result<(), Refusal> {
        match self {
            Self::Go => Ok(()),
            Self::Wait | Self::Evict => Err(Refusal::Overloaded),
            Self::Refuse(_) => Err(Refusal::Full),
        }
    }

    /// Whether a strong write may join its leader's queue. It waits there for evictions, and meets the keyspace's bound
    /// when it runs.
    #[inline]
    pub fn or_queue(self) -> Result<(), Rejection> {
        if self == Self::Evict { Ok(()) } else { self.or_reject() }
    }
}

impl From<Shortage> for Rejection {
    fn from(shortage: Shortage) -> Self {
        match shortage {
            Shortage::Disk(node) => Self::DiskFull { node },
            Shortage::Memory => Self::OutOfMemory,
            Shortage::Bound => Self::KeyspaceFull,
        }
    }
}
