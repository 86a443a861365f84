//! The epoch-numbered table: members, keyspaces, and who owns each sector.
//!
//! It holds *all* durable state of the manager, its only author. Nodes and clients hold copies and compare epochs.
//! Its encoding is in `wire::table`.

mod former;
mod holders;
mod hosts;
mod staged;

pub use hosts::Host;
pub use staged::Change;

use super::hash::sector_of;
use super::{Homes, KeyspaceLimits, KeyspaceState, Leaders, Level, Loss, Managers, Reads, Resize, Standby};
use crate::limits::{
    KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, PROFILE_KEY_BYTES_MAX, PROFILE_VALUE_BYTES_MAX, REPLICAS_MAX,
    VALUE_BYTES_MAX,
};
use crate::types::{ClusterId, DiskUuid, Epoch, KeyspaceId, NodeId, SectorId};
use holders::Holders;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// One of a sector's N replica slots.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Slot {
    /// Held by one node.
    Settled(NodeId),
    /// Moving from `old` to `new`. It counts toward a quorum only when both have replied.
    Moving {
        /// The node that has the data.
        old: NodeId,
        /// The node that is getting it.
        new: NodeId,
        /// The epoch in which the move began. Data streamed for an earlier move does not count, since the receiver
        /// may have dropped it.
        since: Epoch,
    },
}

/// The owners of one sector.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Sector {
    /// The table epoch in which this sector's configuration last changed. Reads and writes between nodes carry it, so
    /// that a receiver can detect an outdated sender.
    pub conf_epoch: Epoch,
    /// The replica slots in order of preference; empty until the cluster has enough members.
    pub slots: Vec<Slot>,
}

/// A member's state in the cluster. The table does not record liveness.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemberState {
    /// The node is a member, but owns nothing yet or is still receiving its first sectors.
    Joining,
    /// The node owns sectors, or is eligible to.
    Normal,
    /// The node is handing over its sectors.
    Leaving,
    /// The node has left permanently. Its id is not used again.
    Left,
    /// The node is registered, but owns nothing until an operator lets it join.
    Waiting,
    /// Evicted, by an operator or after `--evict-after`. Its sectors are rebuilt from their other owners, and it
    /// cannot rejoin.
    Lost,
    /// Evicted, and no longer owns anything. Its id is not used again.
    Removed,
}

/// A node, as the table knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// The `HOST:PORT` at which peers reach the node. Clients use it too, unless [`Table::client_addrs`] lists the
    /// node.
    pub addr: String,
    /// The id of the node's data directory. No other directory may use this member's node id.
    pub disk_uuid: DiskUuid,
    /// Failure domain; empty if not set.
    pub zone: String,
    /// Share of the data relative to other members; 100 by default.
    pub weight: u16,
    /// The node's membership state.
    pub state: MemberState,
}

/// A cluster's key and value limits. They are fixed at creation, so that all nodes accept the same requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Profile {
    /// Keys up to 1024 bytes and values up to 1 MiB.
    #[default]
    Default,
    /// Keys up to 20 bytes and values up to 1000 bytes.
    Gtstore,
}

/// How concurrent writes are resolved.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Conflict {
    /// Last writer wins: readers see the version with the highest stamp.
    Lww,
    /// Readers see all concurrent versions and resolve them.
    Siblings,
}

/// When a replica may acknowledge.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    /// After the write has been synced to disk.
    Sync,
    /// Once the write is in the page cache. It survives a crash of the process, but not of the machine.
    Os,
    /// Once the write is in memory. It is lost when the process ends.
    Memory,
}

impl Durability {
    /// The durability for a record that nobody waits for: stored in the same way, but without a sync of its own.
    #[inline]
    #[must_use]
    pub fn unsynced(self) -> Self {
        match self {
            Durability::Sync | Durability::Os => Durability::Os,
            Durability::Memory => Durability::Memory,
        }
    }
}

/// How a keyspace replicates and stores.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyspaceSettings {
    /// The number of copies (N).
    pub n: u8,
    /// The read quorum (R): how many replicas must answer a read.
    pub r: u8,
    /// The write quorum (W): how many replicas must acknowledge a write.
    pub w: u8,
    /// How concurrent writes are resolved.
    pub conflict: Conflict,
    /// When a replica may acknowledge a write.
    pub durability: Durability,
}

/// A named set of keys with its own settings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Keyspace {
    /// The name: 1 to 64 characters of `a-z A-Z 0-9 _ . -`. It is empty while the keyspace [drains](Self::is_draining).
    pub name: String,
    /// How the keyspace replicates and stores its keys.
    pub settings: KeyspaceSettings,
}

/// The latest rename, change or deletion of a keyspace. The table keeps it after the keyspace is deleted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Revision {
    /// A checksum of the keyspace's original name and settings. It detects that a manager started from an old copy of
    /// its directory has given the same id to another keyspace.
    pub origin: u32,
    /// The epoch of the change.
    pub epoch: Epoch,
    /// Whether the keyspace ever had durability `os`, so that a power loss may have lost acknowledged writes.
    pub was_unsynced: bool,
}

/// Why a keyspace cannot be made.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NameError {
    /// The name is empty, too long, or has a character outside `a-z A-Z 0-9 _ . -`.
    BadName,
    /// `1 <= r, w <= n <= N` does not hold.
    BadQuorum {
        /// The table's copies per sector.
        n_max: u8,
    },
}

/// The cluster's routing table at one epoch: its members, its keyspaces, and the owners of each sector of the hash
/// space.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Table {
    /// The table's version. Every change raises it.
    pub epoch: Epoch,
    /// The cluster that the table describes.
    pub cluster_id: ClusterId,
    /// The protocol level, which decides what servers may send each other and store. It never decreases.
    pub level: Level,
    /// The cluster's managers. They are left out of the table that clients receive.
    pub managers: Managers,
    /// Slots per sector (N): the most copies that any keyspace has, or is being resized to.
    pub n: u8,
    /// Key and value limits.
    pub profile: Profile,
    /// The number of members required before sectors are first placed. It is at least the cluster's initial N.
    pub members_min: u16,
    /// The id that the next new node will get.
    pub next_node: NodeId,
    /// The members and some former ones, by id.
    pub members: BTreeMap<NodeId, Member>,
    /// The client-facing address of each member that has a separate one (`--advertise-clients`).
    pub client_addrs: BTreeMap<NodeId, String>,
    /// The machine of each member that has named one (`--machine`). It is empty below level 11.
    pub machines: BTreeMap<NodeId, String>,
    /// Keyspaces by id; 0 is `default`.
    pub keyspaces: BTreeMap<KeyspaceId, Keyspace>,
    /// The latest revision of each keyspace that was renamed, changed or deleted. Clients are not sent these.
    pub revisions: BTreeMap<KeyspaceId, Revision>,
    /// The limits of each keyspace whose limits differ from the defaults. Draining keyspaces have no entry.
    pub limits: BTreeMap<KeyspaceId, KeyspaceLimits>,
    /// The strong keyspaces that [return lost pops](Self::returns_pops). It is empty below level 12.
    pub returning: BTreeSet<KeyspaceId>,
    /// The [setting for reads](Self::reads_of) of each strong keyspace that has ever had leased reads. It is empty
    /// below level 12.
    pub reads: BTreeMap<KeyspaceId, Reads>,
    /// The keyspaces that are [a mirror's copy](Self::is_copy), or were promoted. It is empty below level 13.
    pub standbys: BTreeMap<KeyspaceId, Standby>,
    /// Extra state for each keyspace whose writes were ever stopped (sealed), or that replaced another in a flush.
    pub states: BTreeMap<KeyspaceId, KeyspaceState>,
    /// For each strong keyspace that has lost a majority of the copies of some sector, the latest such loss.
    pub losses: BTreeMap<KeyspaceId, Loss>,
    /// The changes of keyspaces' numbers of copies.
    pub resize: Resize,
    /// The keyspaces that are together on one set of owners, and the changes of placements.
    pub homes: Homes,
    /// Who leads the groups of the strong keyspaces that are spread.
    pub leaders: Leaders,
    /// The leaders that an operator has chosen for keyspaces that are together. It is empty below level 12.
    pub chosen_leaders: BTreeMap<KeyspaceId, NodeId>,
    /// The owners of each sector. The number of sectors is a power of two.
    pub sectors: Vec<Sector>,
    /// Changes that an operator has staged, in order.
    pub staged: Vec<Change>,
    /// A cache of the nodes that hold sectors.
    pub holders: Holders,
}

impl Slot {
    /// The slot's one or two nodes, the old one first.
    #[inline]
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        let (first, second) = match *self {
            Slot::Settled(node) => (node, None),
            Slot::Moving { old, new, .. } => (old, Some(new)),
        };
        std::iter::once(first).chain(second)
    }

    /// The node whose copy is complete.
    #[inline]
    #[must_use]
    pub fn holder(&self) -> NodeId {
        match *self {
            Slot::Settled(node) => node,
            Slot::Moving { old, .. } => old,
        }
    }
}

impl Sector {
    /// Every node in the sector's first `n` slots, including both nodes of a moving slot.
    #[inline]
    pub fn nodes(&self, n: usize) -> impl Iterator<Item = NodeId> + '_ {
        self.slots.iter().take(n).flat_map(Slot::nodes)
    }

    /// Nodes with a complete copy, in order of preference. Only these may coordinate.
    #[inline]
    pub fn holders(&self, n: usize) -> impl Iterator<Item = NodeId> + '_ {
        self.slots.iter().take(n).map(Slot::holder)
    }

    /// The nodes with a complete copy, in the plain order of leaders, which holds unless the table has
    /// [dealt another](Table::leaders_of). All sectors with the same such nodes have the same order, and so the same
    /// leader, which lets it write their keys in one proposal. The order is rotated by keyspace, to spread the leaders.
    #[inline]
    #[doc(hidden)]
    pub fn leaders(&self, keyspace: KeyspaceId, n: usize) -> impl Iterator<Item = NodeId> + use<> {
        let (mut nodes, count) = ([NodeId(0); REPLICAS_MAX], self.slots.len().min(n).min(REPLICAS_MAX));
        nodes.iter_mut().zip(self.holders(n)).for_each(|(node, holder)| *node = holder);
        let turn = usize::from(keyspace.0.wrapping_sub(KeyspaceId::FIRST_STRONG.0));
        let turn = nodes.iter().fold(turn, |sum, node| sum.wrapping_add(node.0 as usize));
        nodes[..count].sort_unstable();
        nodes[..count].rotate_left(turn % count.max(1));
        nodes.into_iter().take(count)
    }

    /// Whether a copy is moving to this node.
    #[inline]
    #[must_use]
    pub fn is_arriving(&self, node: NodeId) -> bool {
        self.slots.iter().any(|slot| matches!(slot, Slot::Moving { new, .. } if *new == node))
    }

    /// Whether some slot is moving.
    #[inline]
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.slots.iter().any(|slot| matches!(slot, Slot::Moving { .. }))
    }
}

impl Member {
    /// Whether the member is eligible to own sectors.
    #[inline]
    #[must_use]
    pub fn may_own(&self) -> bool {
        match self.state {
            MemberState::Joining | MemberState::Normal => self.weight > 0,
            MemberState::Waiting
            | MemberState::Leaving
            | MemberState::Lost
            | MemberState::Left
            | MemberState::Removed => false,
        }
    }
}

impl KeyspaceSettings {
    /// Interprets the settings of a request to create a keyspace. Returns the settings to store in the table, and
    /// whether the keyspace is strong.
    #[doc(hidden)]
    pub fn resolved(self) -> (Self, bool) {
        let is_strong = self == Self::strong(self.n, self.durability);
        (
            if is_strong { Self { durability: self.durability, ..Self::majority(self.n) } } else { self },
            is_strong,
        )
    }

    /// The settings that create a strong keyspace with `n` copies. R and W are 0, because it always uses majorities.
    #[inline]
    #[must_use]
    pub fn strong(n: u8, durability: Durability) -> Self {
        Self { n, r: 0, w: 0, conflict: Conflict::Lww, durability }
    }

    /// The settings that the keyspace `default` has in a cluster of `n` copies: majority quorums, last writer wins, and
    /// writes synced to disk.
    #[inline]
    #[must_use]
    pub fn majority(n: u8) -> Self {
        Self { n, r: n / 2 + 1, w: n / 2 + 1, conflict: Conflict::Lww, durability: Durability::Sync }
    }
}

impl Profile {
    /// Longest key in bytes.
    #[inline]
    #[must_use]
    pub fn key_bytes_max(self) -> usize {
        match self {
            Profile::Default => KEY_BYTES_MAX,
            Profile::Gtstore => PROFILE_KEY_BYTES_MAX,
        }
    }

    /// Longest value in bytes.
    #[inline]
    #[must_use]
    pub fn value_bytes_max(self) -> usize {
        match self {
            Profile::Default => VALUE_BYTES_MAX,
            Profile::Gtstore => PROFILE_VALUE_BYTES_MAX,
        }
    }
}

impl Keyspace {
    /// The name of the keyspace that always exists.
    pub const DEFAULT: &'static str = "default";

    /// Checks a name and settings against a table with `n_max` slots per sector.
    ///
    /// # Errors
    /// The rule that is broken.
    pub fn check(name: &str, settings: &KeyspaceSettings, n_max: u8) -> Result<(), NameError> {
        let fine = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-');
        if name.is_empty() || name.len() > KEYSPACE_NAME_BYTES_MAX || !name.bytes().all(fine) {
            return Err(NameError::BadName);
        }
        let quorum_fits = |quorum: u8| (1..=settings.n).contains(&quorum);
        if settings.n > n_max || !quorum_fits(settings.r) || !quorum_fits(settings.w) {
            return Err(NameError::BadQuorum { n_max });
        }
        Ok(())
    }
}

impl Table {
    /// The first table of a new cluster: no members, the default keyspace.
    ///
    /// `n` is clamped to 1..=[`REPLICAS_MAX`], and `sectors` is rounded up to a power of two. The profile is the
    /// default.
    #[must_use]
    pub fn new(cluster_id: ClusterId, n: u8, sectors: u16) -> Self {
        let n = n.clamp(1, REPLICAS_MAX as u8);
        let default =
            Keyspace { name: Keyspace::DEFAULT.to_owned(), settings: KeyspaceSettings::majority(n) };
        let count = usize::from(sectors.max(1)).next_power_of_two().min(crate::limits::SECTORS_MAX);
        Self {
            epoch: Epoch(1),
            cluster_id,
            level: Level::NEWEST,
            managers: Managers::default(),
            n,
            profile: Profile::Default,
            members_min: u16::from(n),
            next_node: NodeId(1),
            members: BTreeMap::new(),
            client_addrs: BTreeMap::new(),
            machines: BTreeMap::new(),
            keyspaces: BTreeMap::from([(KeyspaceId(0), default)]),
            revisions: BTreeMap::new(),
            limits: BTreeMap::new(),
            returning: BTreeSet::new(),
            reads: BTreeMap::new(),
            standbys: BTreeMap::new(),
            states: BTreeMap::new(),
            losses: BTreeMap::new(),
            resize: Resize::default(),
            homes: Homes::default(),
            leaders: Leaders::default(),
            chosen_leaders: BTreeMap::new(),
            sectors: vec![Sector::default(); count],
            staged: Vec::new(),
            holders: Holders::default(),
        }
    }

    /// The sector a key belongs to.
    #[inline]
    #[must_use]
    pub fn sector_of(&self, key: &[u8]) -> SectorId {
        sector_of(key, self.sectors.len())
    }

    /// The ids of all sectors, in order.
    pub fn sector_ids(&self) -> impl Iterator<Item = SectorId> + Clone + use<> {
        (0..=u16::MAX).map(SectorId).take(self.sectors.len())
    }

    /// A sector's owners; empty for an id beyond the table.
    #[inline]
    #[must_use]
    pub fn sector(&self, id: SectorId) -> &Sector {
        static NONE: Sector = Sector { conf_epoch: Epoch(0), slots: Vec::new() };
        self.sectors.get(usize::from(id.0)).unwrap_or(&NONE)
    }

    /// A sector's first `n` slots. For the owners of a keyspace that may be together, see [`slots_of`](Self::slots_of).
    #[inline]
    #[must_use]
    pub fn slots(&self, id: SectorId, n: u8) -> &[Slot] {
        let slots = &self.sector(id).slots;
        &slots[..slots.len().min(usize::from(n))]
    }

    /// A keyspace by its name; the empty name is `default`.
    #[inline]
    #[must_use]
    pub fn keyspace(&self, name: &str) -> Option<(KeyspaceId, &Keyspace)> {
        let name = if name.is_empty() { Keyspace::DEFAULT } else { name };
        self.keyspaces.iter().find(|entry| entry.1.name == name).map(|(&id, keyspace)| (id, keyspace))
    }

    /// Whether a member is evicted. It is sent no requests, and no hints are kept for it.
    #[inline]
    #[must_use]
    pub fn is_lost(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.state == MemberState::Lost)
    }

    /// Every node that stores some sector, old and new owners alike.
    #[must_use]
    pub fn owners(&self) -> BTreeSet<NodeId> {
        self.slots_of_all().flat_map(Slot::nodes).collect()
    }

    /// The number of moving slots.
    #[must_use]
    pub fn moves(&self) -> usize {
        self.slots_of_all().filter(|slot| matches!(slot, Slot::Moving { .. })).count()
    }

    /// Cancels the moves for which `is_meant(old, new)` holds. Their slots return to the old nodes.
    pub fn call_off(&mut self, is_meant: impl Fn(NodeId, NodeId) -> bool) {
        for sector in &mut self.sectors {
            for slot in &mut sector.slots {
                if let Slot::Moving { old, new, .. } = *slot
                    && is_meant(old, new)
                {
                    *slot = Slot::Settled(old);
                    sector.conf_epoch = self.epoch;
                }
            }
        }
    }

    fn slots_of_all(&self) -> impl Iterator<Item = &Slot> {
        self.sectors.iter().flat_map(|sector| &sector.slots)
    }

    /// Members that may own sectors.
    pub fn eligible(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members.iter().filter(|entry| entry.1.may_own()).map(|(&id, member)| (id, member))
    }

    /// The members that have neither left nor been removed, in id order.
    pub fn present(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        let is_gone = |state| matches!(state, MemberState::Left | MemberState::Removed);
        self.members.iter().filter(move |entry| !is_gone(entry.1.state)).map(|(&id, m)| (id, m))
    }

    /// Whether sectors have owners, so that requests can be served.
    #[inline]
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.sectors.first().is_some_and(|sector| !sector.slots.is_empty())
    }

    /// Whether data is being transferred: a slot is moving, or a keyspace is being resized or relocated.
    #[inline]
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.is_redistributing() || self.sectors.iter().any(Sector::is_moving)
    }

    /// The number of sectors whose data is being transferred. During a resize or a relocation, that is all of them.
    #[must_use]
    pub fn moving_sectors(&self) -> usize {
        self.sectors.iter().filter(|sector| self.is_redistributing() || sector.is_moving()).count()
    }

    /// The nodes that must stream the data of a moving copy. That is its old node or, if that node is evicted, all
    /// other nodes with a complete copy of the sector. One of them alone could lack a write that only the evicted node
    /// and a third one had.
    #[must_use]
    pub fn sources(&self, id: SectorId, slot: Slot) -> Vec<NodeId> {
        let old = slot.holder();
        if !self.is_lost(old) {
            return vec![old];
        }
        let others = self.sector(id).slots.iter().filter(|other| **other != slot).map(Slot::holder);
        others.filter(|&node| !self.is_lost(node)).collect()
    }

    /// Whether a node is on the minority side of a partition, if `hears` is true for the members that it can reach,
    /// itself included. The majority may then reap tombstones without it.
    pub fn is_minority(&self, hears: impl Fn(NodeId) -> bool) -> bool {
        let members = || self.present().map(|(node, _)| node).filter(|&node| !self.is_lost(node));
        2 * members().filter(|&node| hears(node)).count() < members().count()
    }

    /// For each present member: the number of sectors of which it holds a complete copy, and the number in which it is
    /// the first owner.
    #[must_use]
    pub fn loads(&self) -> BTreeMap<NodeId, (usize, usize)> {
        let mut loads: BTreeMap<_, _> = self.present().map(|(id, _)| (id, (0, 0))).collect();
        for sector in &self.sectors {
            for (at, slot) in sector.slots.iter().enumerate() {
                if let Some(load) = loads.get_mut(&slot.holder()) {
                    load.0 += 1;
                    load.1 += usize::from(at == 0);
                }
            }
        }
        loads
    }
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MemberState::Joining => "joining",
            MemberState::Normal => "a member",
            MemberState::Leaving => "leaving",
            MemberState::Left => "gone for good",
            MemberState::Waiting => "waiting to join",
            MemberState::Lost | MemberState::Removed => "evicted",
        })
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Profile::Default => "default",
            Profile::Gtstore => "gtstore",
        })
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Conflict::Lww => "lww",
            Conflict::Siblings => "siblings",
        })
    }
}

impl fmt::Display for Durability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Durability::Sync => "sync",
            Durability::Os => "os",
            Durability::Memory => "memory",
        })
    }
}

impl std::str::FromStr for Profile {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "default" => Ok(Profile::Default),
            "gtstore" => Ok(Profile::Gtstore),
            other => Err(format!("a profile is default or gtstore, not {other:?}")),
        }
    }
}

impl std::str::FromStr for Conflict {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "lww" => Ok(Conflict::Lww),
            "siblings" => Ok(Conflict::Siblings),
            other => Err(format!("conflict policy is lww or siblings, not {other:?}")),
        }
    }
}

impl std::str::FromStr for Durability {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "sync" => Ok(Durability::Sync),
            "os" => Ok(Durability::Os),
            "memory" => Ok(Durability::Memory),
            other => Err(format!("durability is sync, os or memory, not {other:?}")),
        }
    }
}
