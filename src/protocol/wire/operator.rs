//! An operator's requests about one server, and the request that finishes an upgrade. They need the capability
//! [`LEVELS`](super::hello::LEVELS).
//!
//! A refusal is a `ClientReply::Error`, as for other requests of clients.

use super::activity::Ask;
use super::field::{Clipped, List, Max, Plain, Trailing};
use super::layout::{enums, messages, structs};
use crate::limits::{MEMBERS_MAX, TEXT_BYTES_MAX};
use crate::ring::{DatabaseOptions, Level};
use crate::types::{NodeId, WallMs};
use bytes::Bytes;

/// The most bytes in a page of the audit log. It is small because a client that merges the logs holds one page for each
/// audit file of each server.
pub const AUDIT_PAGE_BYTES_MAX: usize = 64 << 10;
/// The most source locations for which a server counts logged warnings.
pub const WARNINGS_MAX: usize = 512;
const SETTINGS_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OperatorRequest {
    Release,
    RoundTrips,
    /// For the manager: raise the cluster's level to this one. Once a table with it is durable, the reply is
    /// `ClientReply::TableIsCurrent` with that table's epoch.
    FinishUpgrade {
        level: Level,
        /// What the finish is to leave as it is. A manager of level 12 reads only `None`.
        kept: Option<Kept>,
    },
    /// Get the next lines of an audit trail that are not older than `since`. Without a cursor, start at the beginning.
    Audit {
        trail: Trail,
        since: WallMs,
        after: Option<AuditCursor>,
    },
    Diagnostics,
    /// For a manager without a cluster: whether a node that has one has dialed it. Release 0.3.0 does not know this.
    Survivor,
    /// Ask what the server's clients are doing. The reply is an [`ActivityReply`](super::activity::ActivityReply).
    Activity(Box<Ask>),
    /// For a node: its options for new Redis databases. Sent only from level 13 on.
    DatabaseOptions,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OperatorReply {
    Release(Release),
    /// The peers whose round-trip time a node has measured, each with that time in microseconds. Empty for a manager.
    RoundTrips(Vec<(NodeId, u32)>),
    Audit(AuditPage),
    Diagnostics(Diagnostics),
    /// The name of the latest such node since the manager has started; empty if there was none.
    Survivor(String),
    DatabaseOptions(DatabaseOptions),
}

/// A setting that the finish of an upgrade would change, and that the operator wants to keep.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kept {
    /// The durability `os` of Redis databases.
    Durability,
}

/// The program that a server runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Release {
    /// The version, as `--version` prints it.
    pub version: String,
    /// The newest protocol level that the program supports.
    pub level_max: Level,
    /// The level of the server's table.
    pub level: Level,
}

/// The audit trails. Each has its own file and its own size cap, so that none can push out the lines of another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trail {
    /// Changes of users, tokens and certificates, and of whether the cluster requires logins.
    Changes,
    /// Changes of keyspaces and of the membership, deletions of many keys, repairs, and injected faults.
    Cluster,
    /// Connections, logins and requests that were refused.
    Refusals,
    /// Reads and writes in the audited keyspaces.
    Keys,
}

impl Trail {
    /// All trails, indexed by discriminant.
    pub const ALL: [Self; 4] = [Self::Changes, Self::Cluster, Self::Refusals, Self::Keys];

    /// The name of the trail's file, without the extension.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Changes => "changes",
            Self::Cluster => "cluster",
            Self::Refusals => "refusals",
            Self::Keys => "keys",
        }
    }
}

/// A position in an audit trail. It stays valid when the trail's file is rotated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AuditCursor {
    /// A hash of the file's first line.
    pub file: u64,
    pub offset: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AuditPage {
    /// Whole lines of JSON.
    pub lines: Bytes,
    /// Where the next page begins; `None` at the end of the trail.
    pub next: Option<AuditCursor>,
    /// True if the file of the request's cursor is gone, so that lines may be missing before this page.
    pub has_gap: bool,
}

/// The part of a bug report that only the server itself knows. It contains no secret, key or value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Diagnostics {
    /// Operating system, processor type and number of cores.
    pub platform: String,
    /// The server's settings, as `--print-config` prints them.
    pub settings: String,
    pub warnings: Vec<Warning>,
}

/// The warnings or errors that one line of the source has logged. Their text is left out, because it may name a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Warning {
    /// The source location, as `MODULE:LINE`.
    pub source: String,
    pub count: u64,
    pub last: WallMs,
}

messages! {
    OperatorRequest {
        0xf0 => Release,
        0xf1 => FinishUpgrade { level, kept: Trailing<Plain> },
        0xf2 => Audit { trail, since, after },
        0xf3 => Diagnostics,
        0xbc => Activity(ask),
        0xfd => RoundTrips,
        0xee => Survivor,
        0x3e => DatabaseOptions,
    }
    OperatorReply {
        0xf4 => Release(release),
        0xf5 => Audit(page),
        0xf6 => Diagnostics(diagnostics),
        0xfe => RoundTrips(peers: List<MEMBERS_MAX>),
        0xef => Survivor(name: Clipped<TEXT_BYTES_MAX>),
        0x3f => DatabaseOptions(options),
    }
}

structs! {
    Release { version: Clipped<TEXT_BYTES_MAX>, level_max, level }
    DatabaseOptions { durability, placement }
    AuditCursor { file, offset }
    AuditPage { lines: Max<AUDIT_PAGE_BYTES_MAX>, next, has_gap }
    Diagnostics {
        platform: Clipped<TEXT_BYTES_MAX>, settings: Clipped<SETTINGS_BYTES_MAX>, warnings: List<WARNINGS_MAX>,
    }
    Warning { source: Clipped<TEXT_BYTES_MAX>, count, last }
}

enums! {
    Kept, "kept setting" { 1 => Durability }
    Trail, "audit trail" { 1 => Changes, 2 => Cluster, 3 => Refusals, 4 => Keys }
}
