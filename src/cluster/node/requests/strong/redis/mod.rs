//! What the leader adds for Redis' commands and data types. A plain put or get needs none of it.
//!
//! | file | owns |
//! |---|---|
//! | [`batch`] | running a batch of Redis commands as one job |
//! | [`gets`] | the fast way for a batch of GETs |
//! | [`timing`] | reporting how long a batch's commands have run |
//! | [`count`] | counting and listing keys |
//! | [`index`] | all keys of a database at the instant of a step |
//! | [`marks`] | WATCH without a round |
//! | [`quiet`] | the changes of streams that fail no WATCH |
//! | [`long`] | the batches that need a long step |
//! | [`replies`] | keeping long replies for a retry |
//! | [`paging`] | the pages of large collections, as a job reads and changes them |
//! | [`sketches`] | the counts of HyperLogLogs |
//! | [`orphans`] | finding the pages whose collection is gone |
//! | [`waste`] | finding the collections that have expired fields or trimmed entries |
//! | [`claims`] | keys that a script at another node has claimed |
//! | [`waiters`] | waking blocked commands |
//! | [`line`](mod@line) | the order of the blocked commands at one key |
//! | [`cached`] | what a key has for them, as far as that is in memory |
//! | [`mirrors`] | the changed pages and the drafts that are kept for mirrors |

pub(super) mod batch;
mod cached;
pub(super) mod claims;
mod count;
pub(super) mod gets;
pub(super) mod index;
mod line;
pub(super) mod long;
mod marks;
pub(super) mod mirrors;
pub(super) mod orphans;
pub(super) mod paging;
pub(super) mod quiet;
pub(super) mod replies;
pub(super) mod sketches;
mod timing;
pub(super) mod waiters;
pub(super) mod waste;
