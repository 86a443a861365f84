//! Background work on the log, done in small slices so that requests do not wait for it.
//!
//! | file | owns |
//! |---|---|
//! | `compaction` | reclaiming the space of garbage |
//! | `headroom` | holding writes back while compaction needs the last free space |
//! | `purge` | compacting every old segment, for an erasure |
//! | `scrub`, `salvage` | finding corruption before a reader does; copying live data out of a damaged segment |
//! | `past`, `emptied` | when an expired value may be dropped; values that were dropped too early |

pub(super) mod compaction;
pub(super) mod emptied;
pub(super) mod headroom;
pub(super) mod past;
pub(super) mod purge;
pub(super) mod reclaim;
pub(super) mod salvage;
pub(super) mod scrub;
