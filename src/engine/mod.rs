//! The storage engine: everything but the values in memory, the values in an append-only log.
//!
//! The engine has one write, [`Engine::merge`]. It changes the index at once and hands out a
//! [`Ticket`]; the write may be acknowledged when the disk has reported that ticket at the
//! keyspace's durability. It has one read, [`Engine::read`], which answers from memory or says
//! which values must come from the disk first. The engine never touches a disk: it gives out
//! [`DiskRequest`]s and [`ReadRequest`]s, which the shell's threads (or the simulator) carry out
//! over [`Storage`], answering with [`DiskEvent`]s and [`ReadDone`]s. Order is the contract:
//! writes are carried out in the order given, and a record is appended, then durable, then
//! acknowledged.
//!
//! | file | owns |
//! |---|---|
//! | `store`, `forget`, `opening` | the engine itself: merge, read, walk, forget; how it comes back from the log |
//! | `quarantine` | places that are not whole, and what is done about damage |
//! | `index` | what is known of every key: `arena`, `shelf`, `entry`, `outline`; the `cache` of values |
//! | `tree` | a sector's content as a few sums, to be compared with another owner's |
//! | `appender`, `segments`, `reads` | the batch of this turn; what is live of each segment; reads under way |
//! | `statements` | last words on keys, to which nothing in the index points |
//! | `past`, `emptied` | what has been over for long enough to go; what went too early |
//! | `compaction`, `scrub`, `salvage` | garbage given back; rot found before a reader does; a damaged segment emptied |
//! | `record`, `manifest`, `index_file`, `index_codec` | the files as bytes, drawn in their docs |
//! | `log`, `recovery`, `scan` | writing the log over a [`Storage`]; reading it back |
//! | `inspect` | a directory looked at offline |

mod commit;
mod forget;
mod index;
pub mod inspect;
mod io;
mod log;
mod read;
mod recovery;
mod settings;
mod shards;
mod storage;
#[cfg(test)]
mod tests;
mod turn;
mod upkeep;
mod usage;
mod write;

pub use index::outline::{CacheSlot, Kind, Location, Outline, Stored};
pub use index::shelf::tag_of;
pub use index::tree::LEAVES;
pub use index::{Ahead, Prefetch as Need};
pub use io::{DiskEvent, DiskRequest, ReadDone, ReadId, ReadRequest, Stretch, Ticket, read_stretch};
pub use log::index_file;
pub use log::manifest::{Manifest, ManifestError};
pub use log::record::{
    BadStretch, FORMAT_VERSION, MergeRecord, OutlineRecord, Record, RecordError, RecordOutline,
    SEGMENT_HEADER_BYTES, ShelfRecord, read_record, value_of, write_merge, write_record,
};
pub use log::writer::{LogWriter, SyncPlan, is_full};
pub use read::{Fetched, Loaded, ValueName, Wanted};
pub use recovery::{Damage, Recovered, RecoveryError, recover};
pub use settings::Settings as EngineSettings;
pub use storage::{FileName, ReadFault, Storage, replace};
pub use usage::Figures;
pub use write::Merged;

use crate::mutant::Mutant;
use crate::types::{Shard, WallMs};
use index::Index;
use log::appender::Appender;
use log::reads::Reads;
use log::segments::Segments;
use log::valueless::ValuelessRecords;
use recovery::quarantine::Quarantine;
use settings::Settings;
use std::collections::BTreeMap;
use upkeep::compaction::Compaction;
use upkeep::emptied::Emptied;
use upkeep::past::Past;
use upkeep::salvage::Salvage;
use upkeep::scrub::Scrub;

/// All objects of a node and the log behind them.
#[derive(Debug)]
pub struct Engine {
    settings: Settings,
    index: Index,
    log: Appender,
    segments: Segments,
    reads: Reads,
    intents: Vec<Intent>,
    valueless: ValuelessRecords,
    past: Past,
    emptied: Emptied,
    compaction: Compaction,
    scrub: Scrub,
    salvage: Salvage,
    quarantine: Quarantine,
    shelf_records: BTreeMap<Shard, (ShelfRecord, Location)>,
    unreadable: u64,
}

/// A disk request that gets its number when it is handed out.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Intent {
    /// The manifest says which segments there are.
    Manifest,
    /// Files are removed.
    Remove(Vec<FileName>),
}

impl Engine {
    /// The latest wall time that is long past: this node's clock has shown none before it for as long as
    /// `reap_after_ms` says. What ended by then may be dropped, as far as this node's clock goes.
    #[must_use]
    pub fn long_past(&self) -> WallMs {
        if self.settings.planted.is(Mutant::TrustOwnClock) { self.past.wall() } else { self.past.end() }
    }
}
