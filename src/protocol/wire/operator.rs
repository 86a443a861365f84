//! An operator's requests about one server, and the end of an upgrade. They need the capability
//! [`LEVELS`](super::hello::LEVELS).
//!
//! A refusal is a `ClientReply::Error`, as for other requests of clients.

use super::activity::Ask;
use super::field::{Clipped, List, Max};
use super::layout::{enums, messages, structs};
use crate::limits::{MEMBERS_MAX, TEXT_BYTES_MAX};
use crate::ring::Level;
use crate::types::{NodeId, WallMs};
use bytes::Bytes;

/// The most bytes in a page of the audit. A reader holds one for each trail of each server.
pub const AUDIT_PAGE_BYTES_MAX: usize = 64 << 10;
/// The most places in the source whose warnings a server counts.
pub const WARNINGS_MAX: usize = 512;
const SETTINGS_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OperatorRequest {
    Release,
    RoundTrips,
    /// For the manager: raise the cluster's level to this one. Once a table with it is durable, the reply is
    /// `ClientReply::TableIsCurrent` with that table's epoch.
    FinishUpgrade(Level),
    /// Get the next lines of a trail that are not older than `since`. Without a cursor they are its first.
    Audit {
        trail: Trail,
        since: WallMs,
        after: Option<AuditCursor>,
    },
    Diagnostics,
    /// The reply is an [`ActivityReply`](super::activity::ActivityReply).
    Activity(Box<Ask>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OperatorReply {
    Release(Release),
    /// The peers that a node has timed, each with its round trip in microseconds. A manager times none.
    RoundTrips(Vec<(NodeId, u32)>),
    Audit(AuditPage),
    Diagnostics(Diagnostics),
}

/// The program that a server runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Release {
    /// As `--version` prints it.
    pub version: String,
    /// The newest level that it speaks.
    pub level_max: Level,
    /// The level of its table.
    pub level: Level,
}

/// The audit's trails. Each has its own file and its own cap, so that none can push out the lines of another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trail {
    /// Changes of users, tokens, certificates and the mode.
    Changes,
    /// Changes of keyspaces and the membership, repairs and faults.
    Cluster,
    /// Connections, logins and requests that were refused.
    Refusals,
    /// Reads and writes in the audited keyspaces.
    Keys,
}

impl Trail {
    /// Every trail, at the position of its discriminant.
    pub const ALL: [Self; 4] = [Self::Changes, Self::Cluster, Self::Refusals, Self::Keys];

    /// The name of its file, without the extension.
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

/// A place in a trail. It stays valid when its file is rotated.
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
    /// `None` at the end of the trail.
    pub next: Option<AuditCursor>,
    /// The cursor's file is gone, so lines may be missing before these.
    pub has_gap: bool,
}

/// What only a server itself can add to a bug report. It has no secret, key or value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Diagnostics {
    /// Operating system, processor type and number of cores.
    pub platform: String,
    /// As `--print-config` prints them.
    pub settings: String,
    pub warnings: Vec<Warning>,
}

/// The warnings or errors that one line of the source has logged. Their text is left out, because it may name a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Warning {
    /// `MODULE:LINE`.
    pub source: String,
    pub count: u64,
    pub last: WallMs,
}

messages! {
    OperatorRequest {
        0xf0 => Release,
        0xf1 => FinishUpgrade(level),
        0xf2 => Audit { trail, since, after },
        0xf3 => Diagnostics,
        0xbc => Activity(ask),
        0xfd => RoundTrips,
    }
    OperatorReply {
        0xf4 => Release(release),
        0xf5 => Audit(page),
        0xf6 => Diagnostics(diagnostics),
        0xfe => RoundTrips(peers: List<MEMBERS_MAX>),
    }
}

structs! {
    Release { version: Clipped<TEXT_BYTES_MAX>, level_max, level }
    AuditCursor { file, offset }
    AuditPage { lines: Max<AUDIT_PAGE_BYTES_MAX>, next, has_gap }
    Diagnostics {
        platform: Clipped<TEXT_BYTES_MAX>, settings: Clipped<SETTINGS_BYTES_MAX>, warnings: List<WARNINGS_MAX>,
    }
    Warning { source: Clipped<TEXT_BYTES_MAX>, count, last }
}

enums! {
    Trail, "audit trail" { 1 => Changes, 2 => Cluster, 3 => Refusals, 4 => Keys }
}
