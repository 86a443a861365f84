//! How a held frame is logged, and read at the start. Each has a numbered slot on a shelf of its own.
//!
//! Usually its registers are [staged](Engine::stage) as the records that their keys will have, so that merging it logs
//! next to nothing. The shelf then has only a *summary*. A frame is on the shelf whole, in chunks that fit a record, if
//! it is large, if this node first gets it as an adopted one, if it outlives the log's open segment, and in a cluster
//! below level 11.
//!
//! From level 12 on, a frame that is held already stays in its slot when a new leader adopts it. The slot gets an
//! *adoption record*, which has the new epoch and ballots as a frame with one empty key for each sector.
//!
//! ```text
//!           key                      stamp                 value
//! summary   | slot u32 |             0                     | staged range | reads come first u8 | frame of the reads |
//! chunk     | slot u32 | chunk u8 |  the frame's length    its bytes from chunk * CHUNK_BYTES on
//! adoption  | slot u32 | 0 u16 |     0                     frame of the ballots
//! ```
//! Slots are used again, because the log remembers each key that it was told to forget.

use bytes::Bytes;
use gtstore_engine::{
    Engine, Fetched, HashedKey, Loaded, ReadDone, ReadRequest, Staged, Storage, Ticket, read_stretch,
};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Ballot, Key, KeyspaceId, SectorId, Shard, Stamp};
use gtstore_protocol::version::{Content, Few, Object, Sibling};
use gtstore_protocol::wire::codec::{Reader, Writer};
use gtstore_protocol::wire::field::Field;
use gtstore_protocol::wire::peer::{Entry, Frame, FrameWriter};
use std::collections::BTreeMap;

/// The pseudo-shard in which the engine stores held frames (logged multi-key proposals). No keyspace and no hints use
/// this number.
pub const FRAME_SHELF: Shard = (KeyspaceId(0xe000), SectorId(0));
/// The size of a chunk. It is part of the log's format, because a frame's chunks are removed by their number.
const CHUNK_BYTES: usize = (2 << 20) + (64 << 10);
/// The largest frame that is staged. Its summary fits a record, and it seldom has to be logged again.
const STAGED_BYTES_MAX: usize = 2 << 20;
/// The version of every summary and chunk. One suffices, because each is removed before its key is written again.
const VERSION: Ballot = Ballot(1);

/// Where a held frame is in the log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Logged {
    pub(super) slot: u32,
    /// The records of its registers; `None` if the frame is on the shelf whole.
    pub(super) staged: Option<Staged>,
    /// Whether the slot has an adoption record, whose ballots replace those of the other records.
    pub(super) has_adoption: bool,
}

/// A summary, a chunk or an adoption record, as it is read from the log.
struct Piece {
    name: Key,
    stamp: Stamp,
    bytes: Bytes,
}

/// Logs a frame in a free slot. Returns the disk request that makes it durable, too.
pub(super) fn write(
    frame: &Frame,
    slot: u32,
    stages: bool,
    durability: Durability,
    engine: &mut Engine,
) -> (Logged, Ticket) {
    let is_staged = stages && frame.bytes().len() <= STAGED_BYTES_MAX;
    let staged = is_staged.then(|| engine.stage(frame, durability)).flatten();
    let ticket = match staged {
        Some(staged) => {
            put((&slot.to_be_bytes(), VERSION), Stamp(0), &summary(frame, staged), durability, engine)
        }
        None => write_chunks(frame, slot, durability, engine),
    };
    (Logged { slot, staged, has_adoption: false }, ticket)
}

/// Logs the ballots under which a new leader has adopted the frame of a slot. Returns the disk request that makes them
/// durable, too.
pub(super) fn write_adoption(
    adopted: &Frame,
    logged: Logged,
    durability: Durability,
    engine: &mut Engine,
) -> (Logged, Ticket) {
    let mut ballots = FrameWriter::new(adopted.keyspace, adopted.epoch, 0);
    for (sector, ballot) in adopted.ballots() {
        ballots.add(Entry { sector, ballot, key: &[], envelope: None });
    }
    // The staged records have the old ballots, so they must not be committed.
    logged.staged.into_iter().for_each(|staged| engine.unstage(staged));
    // The rising version replaces an earlier record in one step. A crash after its removal would lose a vote.
    let (name, version) = (adoption_name(logged.slot), adopted.id().ballot);
    let ticket = put((&name, version), Stamp(0), ballots.finish().bytes(), durability, engine);
    (Logged { has_adoption: true, ..logged }, ticket)
}

/// Logs a staged frame whole. The summary goes last, so that a crash leaves one of the two forms.
pub(super) fn write_again(frame: &Frame, logged: Logged, engine: &mut Engine) -> Logged {
    write_chunks(frame, logged.slot, Durability::Os, engine);
    forget(frame, logged, engine);
    Logged { slot: logged.slot, staged: None, has_adoption: false }
}

/// Removes a frame from its slot.
pub(super) fn forget(frame: &Frame, Logged { slot, staged, has_adoption }: Logged, engine: &mut Engine) {
    if has_adoption {
        remove(&adoption_name(slot), engine);
    }
    if let Some(staged) = staged {
        engine.unstage(staged);
        return remove(&slot.to_be_bytes(), engine);
    }
    (0..frame.bytes().len().div_ceil(CHUNK_BYTES)).for_each(|at| remove(&chunk_name(slot, at as u8), engine));
}

/// Reads the frames of a recovered log, with blocking I/O. Also returns whether any is lost to damage.
///
/// A frame that lacks a chunk was never voted for, or was being dropped, so its other chunks are removed.
pub(super) fn read_all(engine: &mut Engine, storage: &mut impl Storage) -> (Vec<(Frame, Logged)>, bool) {
    let (mut slots, mut are_lost) = (BTreeMap::<u32, Vec<Piece>>::new(), false);
    for (name, outline) in engine.walk(FRAME_SHELF, None).collect::<Vec<_>>() {
        let bytes = read_piece(&name, engine, storage);
        are_lost |= bytes.is_none();
        let slot = name.first_chunk().copied().map_or(0, u32::from_be_bytes);
        let piece = Piece { name, stamp: outline.highest_stamp(), bytes: bytes.unwrap_or_default() };
        slots.entry(slot).or_default().push(piece);
    }
    let (mut frames, mut unneeded) = (Vec::new(), Vec::new());
    for (slot, mut chunks) in slots {
        chunks.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        let summary = chunks.extract_if(.., |piece| piece.name[..] == slot.to_be_bytes()).next();
        let adoption = chunks.extract_if(.., |piece| piece.name[..] == adoption_name(slot)).next();
        let found = if let Some(frame) = join(&chunks) {
            unneeded.extend(summary);
            Some((frame, None))
        } else {
            unneeded.append(&mut chunks);
            let Some(summary) = summary else {
                unneeded.extend(adoption);
                continue;
            };
            restore(summary.bytes, engine, storage).map(|(frame, staged)| (frame, Some(staged)))
        };
        let found = found.and_then(|(frame, staged)| {
            let logged = Logged { slot, staged, has_adoption: adoption.is_some() };
            Some((
                if let Some(adoption) = adoption { adopted(&frame, adoption.bytes)? } else { frame },
                logged,
            ))
        });
        are_lost |= found.is_none();
        frames.extend(found);
    }
    // After damage the whole shelf is dropped, but only once this node has stopped voting.
    unneeded.iter().filter(|_| !are_lost).for_each(|piece| remove(&piece.name, engine));
    (frames, are_lost)
}

fn write_chunks(frame: &Frame, slot: u32, durability: Durability, engine: &mut Engine) -> Ticket {
    let (chunks, stamp) = (frame.bytes().chunks(CHUNK_BYTES).zip(0..), Stamp(frame.bytes().len() as u64));
    chunks.fold(Ticket(0), |_, (chunk, at)| {
        put((&chunk_name(slot, at), VERSION), stamp, chunk, durability, engine)
    })
}

/// What the staged records do not say of a frame. A frame is named by its first entry, so that must stay the first.
fn summary(frame: &Frame, staged: Staged) -> Bytes {
    let mut reads = FrameWriter::new(frame.keyspace, frame.epoch, 0);
    frame.entries().filter(|entry| entry.envelope.is_none()).for_each(|entry| reads.add(entry));
    let reads = reads.finish();
    let mut out = Writer::with_capacity(<Staged as Field>::BYTES_MIN + 1 + reads.bytes().len());
    staged.write(&mut out);
    out.bool(frame.entries().next().is_some_and(|entry| entry.envelope.is_none()));
    out.raw(reads.bytes());
    out.into_bytes()
}

/// Builds a frame from its summary and its staged records; `None` if one of those is damaged.
fn restore(summary: Bytes, engine: &mut Engine, storage: &mut impl Storage) -> Option<(Frame, Staged)> {
    let mut reader = Reader::new(summary);
    let (staged, reads_come_first) = (Staged::read(&mut reader, "staged").ok()?, reader.bool("order").ok()?);
    let reads = Frame::decode(reader.into_rest()).ok()?;
    let mut frame = FrameWriter::new(reads.keyspace, reads.epoch, 0);
    reads.entries().filter(|_| reads_come_first).for_each(|entry| frame.add(entry));
    let is_whole = engine.read_staged(storage, staged, |entry| frame.add(entry));
    reads.entries().filter(|_| !reads_come_first).for_each(|entry| frame.add(entry));
    is_whole.then(|| (frame.finish(), staged))
}

/// Builds a frame from its chunks, which are in order; `None` if one is missing.
fn join(chunks: &[Piece]) -> Option<Frame> {
    let Stamp(length) = chunks.first()?.stamp;
    let bytes: Bytes = chunks.iter().flat_map(|chunk| &chunk.bytes).copied().collect();
    (bytes.len() as u64 == length).then(|| Frame::decode(bytes).ok())?
}

/// Gives a frame the epoch and the ballots of its adoption record; `None` if that is damaged.
fn adopted(frame: &Frame, adoption: Bytes) -> Option<Frame> {
    let adoption = Frame::decode(adoption).ok()?;
    let ballots = BTreeMap::from_iter(adoption.ballots());
    let mut adopted = FrameWriter::new(frame.keyspace, adoption.epoch, frame.bytes().len());
    for entry in frame.entries() {
        adopted.add(Entry { ballot: *ballots.get(&entry.sector)?, ..entry });
    }
    Some(adopted.finish())
}

fn adoption_name(slot: u32) -> [u8; 6] {
    let [a, b, c, d] = slot.to_be_bytes();
    [a, b, c, d, 0, 0]
}

fn chunk_name(slot: u32, chunk: u8) -> [u8; 5] {
    let [a, b, c, d] = slot.to_be_bytes();
    [a, b, c, d, chunk]
}

fn put(
    (name, version): (&[u8], Ballot),
    stamp: Stamp,
    value: &[u8],
    durability: Durability,
    engine: &mut Engine,
) -> Ticket {
    let (key, dot) = (HashedKey::new(FRAME_SHELF, name), version.dot());
    let sibling = Sibling { dot, stamp, expiry: None, content: Some(value) };
    let object = Object::from_sorted(dot.into(), Few::inline([sibling]));
    engine.merge_found((key, &engine.find(key)), &object, None, durability).ticket
}

fn remove(name: &[u8], engine: &mut Engine) {
    let any_version = Ballot(u64::MAX).dot().into();
    engine.forget(FRAME_SHELF, &Key::copy_from_slice(name), &any_version, Durability::Os);
}

fn read_piece(name: &[u8], engine: &mut Engine, storage: &mut impl Storage) -> Option<Bytes> {
    match engine.read(FRAME_SHELF, name, |_| true, &Loaded::new()) {
        Fetched::Whole(object) => match &object.winner()?.content {
            Content::Value(bytes) => Some(bytes.clone()),
            Content::Tombstone => None,
        },
        Fetched::OnDisk(_) => {
            let ReadRequest::Value(stretch) = engine.take_reads().last()? else { return None };
            engine.on_read(ReadDone { id: stretch.id, result: read_stretch(storage, &stretch) })?.1.ok()
        }
        Fetched::Absent | Fetched::Unreadable => None,
    }
}
