//! Recovery: replays a data directory's log and leaves it ready for appending.
//!
//! There are three kinds of fault. A *leftover* (a draft, or a segment already compacted) is removed. A *torn tail*
//! (bad bytes never known to be durable) is truncated with everything after it; none of it was acknowledged as
//! synced. Anything else is *damage*: it is skipped, reported and left in place, so every recovery reports it
//! again.
//!
//! A process that ends in the middle of a write leaves only its last record unfinished. Any other torn tail has a
//! *hole*: the system has lost data that was written, and perhaps acknowledged as written.
//!
//! Two sources prove that bytes were durable: the manifest, and the watermark of any later batch.
//!
//! A segment not known to be durable is copied and synced before it is trusted, because after a failed sync its
//! pages may exist only in memory. On a full disk it is rewritten in place instead.

#![warn(clippy::indexing_slicing, clippy::cast_possible_truncation)]

pub(super) mod commits;
mod drops;
mod opening;
pub(super) mod quarantine;
mod sealed;
#[cfg(test)]
mod sweep;
mod tail;
#[cfg(test)]
mod tests;

use super::index::outline::Location;
use super::log::manifest::{Manifest, ManifestError};
use super::log::record::{Record, RecordOutline, SegmentHead};
use super::log::writer::is_full;
use super::storage::{FileName, Storage, replace};
use commits::Commits;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{KeyspaceId, SectorId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;

/// Log data that was durable and is now corrupt or missing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Damage {
    /// The damaged segment, identified by its starting log position.
    pub segment: u64,
    /// The log position at which the damage starts. If one shard has several damaged ranges in the segment, the last
    /// one's.
    pub position: u64,
    /// The log position just after the damage, and after all other damage to the same shard in this segment.
    pub end: u64,
    /// The shard that lost records; `None` if it could be any.
    pub place: Option<(KeyspaceId, SectorId)>,
    /// A description of the damage, for log messages.
    pub what: &'static str,
}

/// What recovery found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Recovered {
    /// The log position of the next record. Everything before it is durable.
    pub next_position: u64,
    /// The segment to append to. If it begins at `next_position` there is no such file yet.
    pub segment: u64,
    /// Start and end of the sealed segments that are there, in order.
    pub sealed: Vec<(u64, u64)>,
    /// Starts of the undamaged sealed segments that lack a valid index file.
    pub unindexed: Vec<u64>,
    /// The number of records replayed.
    pub records: u64,
    /// Bytes cut from a torn tail; none of them was ever acknowledged as synced.
    pub cut_bytes: u64,
    /// The disk had no space for a new manifest, so the engine must write it. The old one gives the same result.
    pub owes_manifest: bool,
    /// The cluster level found in the manifest.
    pub level: Level,
    /// All damage, handled or not, by segment and by shard where known. The engine must not write a manifest until
    /// its handling is durable: the current manifest makes recovery find the same damage again.
    pub damage: Vec<Damage>,
}

/// Why recovery failed.
#[derive(Debug)]
pub enum RecoveryError {
    /// An I/O error.
    Io(io::Error),
    /// A file is of a format that this version does not know.
    Version {
        /// The file.
        file: FileName,
        /// The file's format version.
        version: u32,
    },
    /// A record has valid checksums but cannot be decoded: another version wrote it, or the writer had a bug.
    Unknown {
        /// The file.
        file: FileName,
        /// The record's log position.
        position: u64,
    },
    /// A segment begins within the one before it: files of two logs are mixed.
    Overlap {
        /// The later of the two overlapping segments.
        file: FileName,
    },
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file = FileName::Segment(self.segment).to_text();
        write!(f, "{file} at log position {}: {} (", self.position, self.what)?;
        match self.place {
            Some((keyspace, sector)) => write!(f, "keyspace {} sector {sector})", keyspace.0),
            None => f.write_str("any keyspace and sector)"),
        }
    }
}

impl From<io::Error> for RecoveryError {
    fn from(error: io::Error) -> Self {
        RecoveryError::Io(error)
    }
}

impl fmt::Display for RecoveryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecoveryError::Io(error) => write!(f, "the log cannot be read: {error}"),
            RecoveryError::Version { file, version } => write!(
                f,
                "{} is of format {version}, which this version does not know: \
                 start the version that wrote it",
                file.to_text()
            ),
            RecoveryError::Unknown { file, position } => write!(
                f,
                "{} has a record that this version does not know at log position {position}: \
                 start the version that wrote it",
                file.to_text()
            ),
            RecoveryError::Overlap { file } => write!(
                f,
                "{} begins within the segment before it: files of two logs are mixed",
                file.to_text()
            ),
        }
    }
}

/// Replays a data directory's log through `each`, in order, and leaves it ready for appending. Every replayed
/// record is durable. A segment of `segment_bytes` or more is sealed. A staged record is replayed as an ordinary one,
/// in place of its commit.
///
/// If an index file proves invalid partway, its segment is replayed again from the start. That is safe because a
/// key's last record wins.
///
/// # Errors
/// An I/O error, or an unknown format. Damage is not an error: see [`Recovered`].
pub fn recover(
    storage: &mut impl Storage,
    segment_bytes: u64,
    planted: Planted,
    each: &mut impl FnMut(&[RecordOutline]),
) -> Result<Recovered, RecoveryError> {
    recover_noting_holes(storage, segment_bytes, planted, &mut |_| Ok(()), each)
}

/// A callback that recovery calls before it truncates a tail with a hole, that is, a tail in which the system has lost
/// written data. Truncating removes the only evidence of that loss, so the callback must record it. It may be called
/// more than once.
type NoteHole<'a, S> = &'a mut dyn FnMut(&mut S) -> io::Result<()>;

/// Like [`recover`], and calls `note_hole` before a tail with a hole is cut.
fn recover_noting_holes<S: Storage>(
    storage: &mut S,
    segment_bytes: u64,
    planted: Planted,
    note_hole: NoteHole<'_, S>,
    each: &mut impl FnMut(&[RecordOutline]),
) -> Result<Recovered, RecoveryError> {
    let mode = Mode { planted, copies: !planted.is(Mutant::KeepUnsyncedSegment), reads_all: false };
    let mut commits = Commits::new(planted);
    run(storage, segment_bytes, mode, note_hole, &mut |told: Replayed<'_>| match told {
        Replayed::Outlines(segment, outlines) => commits.pass(segment, outlines, each),
        Replayed::Whole(segment, location, record) => {
            commits.pass(segment, &[RecordOutline { location, record: record.into_outline() }], each);
        }
    })
}

/// Like [`recover`], for read-only storage. Reads every segment in full, and also passes each record's segment to
/// `each`.
///
/// # Errors
/// As for [`recover`].
pub(super) fn survey(
    storage: &mut impl Storage,
    each: &mut impl FnMut(u64, Location, Record),
) -> Result<Recovered, RecoveryError> {
    let mode = Mode { planted: Planted::NONE, copies: false, reads_all: true };
    run(storage, u64::MAX, mode, &mut |_| Ok(()), &mut |told: Replayed<'_>| match told {
        Replayed::Whole(segment, location, record) => each(segment, location, record),
        Replayed::Outlines(..) => {}
    })
}

/// What recovery passes to its caller for replay.
enum Replayed<'a> {
    /// A whole record read from a segment, with the segment's start and the record's location.
    Whole(u64, Location, Record),
    /// A group of consecutive records read from an index file, without their values, and their segment's start.
    Outlines(u64, &'a [RecordOutline]),
}

/// How a log is recovered.
#[derive(Clone, Copy)]
struct Mode {
    planted: Planted,
    /// Whether segments not known to be durable are copied and synced before they are trusted.
    copies: bool,
    /// Whether sealed segments are read even where their index file is good.
    reads_all: bool,
}

fn run<S: Storage>(
    storage: &mut S,
    segment_bytes: u64,
    mode: Mode,
    note_hole: NoteHole<'_, S>,
    each: &mut impl FnMut(Replayed<'_>),
) -> Result<Recovered, RecoveryError> {
    let (found, damage) = (Recovered::default(), BTreeMap::new());
    let mut recovery =
        Recovery { storage, mode, note_hole, each, found, damage, durable: 0, knows_all: false };
    let present = recovery.present()?;
    let (manifest, is_lost) = recovery.manifest(&present)?;
    recovery.durable = if is_lost { u64::MAX } else { manifest.durable.max(manifest.high_water) };
    if mode.planted.is(Mutant::IgnoreWatermark) {
        (recovery.durable, recovery.knows_all) = (0, true);
    }
    recovery.leftovers(&manifest, &present)?;
    let mut listed = manifest.sealed.clone();
    for &segment in &manifest.sealed {
        if present.segments.contains(&segment.0) {
            recovery.found.sealed.push(segment);
            recovery.sealed(segment)?;
        } else {
            recovery.missing(segment)?;
        }
    }
    let tail: Vec<u64> = present.segments.range(manifest.high_water..).copied().collect();
    recovery.tail(manifest.high_water, &tail, segment_bytes, &mut listed)?;
    let durable = recovery.found.next_position;
    recovery.found.level = manifest.level;
    let now = Manifest { sealed: listed, high_water: recovery.found.segment, durable, level: manifest.level };
    recovery.finish(&manifest, &now, is_lost)
}

/// The files that recovery found in the data directory.
struct Present {
    segments: BTreeSet<u64>,
    indexes: BTreeSet<u64>,
    /// The node has stored a table, so it must have had a manifest.
    has_table: bool,
}

type DamageKey = (u64, Option<(KeyspaceId, SectorId)>, u64);

struct Recovery<'a, S, F> {
    storage: &'a mut S,
    mode: Mode,
    note_hole: NoteHole<'a, S>,
    each: &'a mut F,
    found: Recovered,
    /// Keyed by segment and shard. Damage to unknown shards is keyed by its position as well.
    damage: BTreeMap<DamageKey, Damage>,
    /// Everything before this log position was durable, as far as is known.
    durable: u64,
    /// Whether the rest of the log has been searched for batch records, which say how far the log had been synced.
    knows_all: bool,
}

impl<S: Storage, F: FnMut(Replayed<'_>)> Recovery<'_, S, F> {
    /// Lists the files that recovery needs, and removes temporary files left by a crash.
    fn present(&mut self) -> io::Result<Present> {
        let mut present = Present { segments: BTreeSet::new(), indexes: BTreeSet::new(), has_table: false };
        for file in self.storage.list()? {
            match file {
                FileName::Segment(start) => drop(present.segments.insert(start)),
                FileName::SegmentIndex(start) => drop(present.indexes.insert(start)),
                FileName::SegmentDraft(_)
                | FileName::SegmentIndexDraft(_)
                | FileName::ManifestDraft
                | FileName::IdentityDraft
                | FileName::TableDraft
                | FileName::FenceDraft
                | FileName::LivesDraft
                | FileName::LastBackupDraft => self.storage.remove(file)?,
                FileName::Table | FileName::TableDamaged(_) => present.has_table = true,
                FileName::Manifest
                | FileName::Identity
                | FileName::SyncFailed
                | FileName::Fence
                | FileName::Lives
                | FileName::Decree
                | FileName::DecreeDraft
                | FileName::LastBackup => {}
            }
        }
        Ok(present)
    }

    /// Reads the manifest, and also returns whether it is lost. A manifest is written before the first segment and the
    /// first table, so it may be missing only if the directory has neither.
    fn manifest(&mut self, present: &Present) -> Result<(Manifest, bool), RecoveryError> {
        let what = match Manifest::read(self.storage)? {
            Some(Ok(manifest)) => return Ok((manifest, false)),
            Some(Err(ManifestError::Version(version))) => {
                return Err(RecoveryError::Version { file: FileName::Manifest, version });
            }
            None if present.segments.is_empty() && !present.has_table => {
                return Ok((Manifest::default(), false));
            }
            None => "the manifest is missing",
            Some(Err(ManifestError::Damaged)) => "the manifest is damaged",
        };
        let first = present.segments.first().copied().unwrap_or(0);
        // Without a manifest, obsolete segments cannot be told from live ones, so the whole log is suspect.
        self.damaged(first, (first, u64::MAX), None, what);
        Ok((Manifest { high_water: first, ..Manifest::default() }, true))
    }

    /// Removes segments that were already compacted, and orphaned index files.
    fn leftovers(&mut self, manifest: &Manifest, present: &Present) -> Result<(), RecoveryError> {
        let is_sealed = |start: u64| manifest.sealed.binary_search_by_key(&start, |entry| entry.0).is_ok();
        for &start in present.segments.range(..manifest.high_water).filter(|start| !is_sealed(**start)) {
            if self.mode.planted.is(Mutant::KeepLeftovers) {
                self.read_sealed((start, u64::MAX))?;
            }
            self.storage.remove(FileName::Segment(start))?;
        }
        for &start in present.indexes.iter().filter(|start| !is_sealed(**start)) {
            self.storage.remove(FileName::SegmentIndex(start))?;
        }
        Ok(())
    }

    fn damaged(
        &mut self,
        segment: u64,
        (position, end): (u64, u64),
        shard: Option<(KeyspaceId, SectorId)>,
        what: &'static str,
    ) {
        let key = (segment, shard, if shard.is_none() { position } else { 0 });
        let end = self.damage.get(&key).map_or(end, |known| known.end.max(end));
        self.damage.insert(key, Damage { segment, position, end, place: shard, what });
    }

    fn tell(&mut self, segment: u64, location: Location, record: Record) {
        self.found.records += 1;
        (self.each)(Replayed::Whole(segment, location, record));
    }

    /// Makes the directory durable, and then the manifest that describes it.
    fn finish(mut self, was: &Manifest, now: &Manifest, is_lost: bool) -> Result<Recovered, RecoveryError> {
        if !self.mode.planted.is(Mutant::SkipDirectorySync) {
            self.storage.sync_directory()?;
        }
        // A lost manifest stays lost until the engine has dealt with it: see `Recovered::damage`.
        let is_first = self.storage.read_at(FileName::Manifest, 0, 1)?.is_none();
        if !is_lost && (was != now || is_first) {
            match replace(self.storage, FileName::Manifest, &now.encode()) {
                Err(error) if is_full(&error) && !is_first => self.found.owes_manifest = true,
                outcome => outcome?,
            }
        }
        self.found.damage = std::mem::take(&mut self.damage).into_values().collect();
        Ok(self.found)
    }
}

fn known_version(head: SegmentHead, file: FileName) -> Result<(), RecoveryError> {
    match head {
        // A damaged header loses nothing: each record contains its own position.
        SegmentHead::Good | SegmentHead::Damaged => Ok(()),
        SegmentHead::Version(version) => Err(RecoveryError::Version { file, version }),
    }
}

fn unknown(file: FileName, location: Location) -> RecoveryError {
    RecoveryError::Unknown { file, position: location.position }
}
