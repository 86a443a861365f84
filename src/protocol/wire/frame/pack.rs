//! Packs: several small messages in one frame.
//!
//! ```text
//!  +--------+------+------+-----+--------------------------------------+-------+--------+
//!  | header | body | body | ... | request id u64, length u16, kind u8 | ...   | count  |
//!  | PACK   | of each message   | of each message                     |       | u16    |
//!  +--------+------+------+-----+--------------------------------------+-------+--------+
//! ```
//! Computing and verifying a header and two checksums is too costly for a message as small as an
//! acknowledgement. So the messages queued on a connection between two socket writes share one frame. A single
//! message is sent as an ordinary frame. Packs are sent only if the other side has announced the
//! [`PACKS`](crate::wire::hello::PACKS) capability.

use super::{Frame, FrameError, begin_frame, end_frame};
use crate::limits::FRAME_BYTES_FREE;
use crate::types::RequestId;
use crate::wire::codec::{Mark, Writer};
use byteorder::{ByteOrder, LittleEndian};
use bytes::Bytes;

/// The kind of a frame that is a pack.
pub const PACK: u8 = 0x04;

/// A longer message gets its own frame, so that small ones need not wait for all of it to arrive.
const PACKED_BYTES_MAX: usize = 4 << 10;
/// A pack is closed once it exceeds this size, because the receiver can start on it only when it is complete.
const PACK_BYTES_MAX: usize = 32 << 10;
/// The size of one message's entry in the trailer.
const ENTRY_BYTES: usize = 11;
/// The cap on a pack's body. It bounds the memory held while a pack is consumed message by message.
pub(super) const BODY_BYTES_MAX: usize = PACK_BYTES_MAX + PACKED_BYTES_MAX + 2 * ENTRY_BYTES;

const _: () = assert!(PACKED_BYTES_MAX <= u16::MAX as usize);
const _: () = assert!(BODY_BYTES_MAX <= FRAME_BYTES_FREE);
// The number of messages in a pack is written as a `u16`. It must fit even if every message is empty.
const _: () = assert!(PACK_BYTES_MAX / ENTRY_BYTES <= u16::MAX as usize);

/// One message of a pack.
#[derive(Clone, Copy, Debug)]
struct Entry {
    request: RequestId,
    length: u16,
    kind: u8,
}

/// Puts the messages of one connection into frames.
#[derive(Debug, Default)]
pub struct Packer {
    /// Whether the other side can read packs.
    is_on: bool,
    /// The start of the open frame; meaningful only while `entries` is not empty.
    start: Mark,
    entries: Vec<Entry>,
}

impl Packer {
    /// Allows packs from now on.
    pub fn turn_on(&mut self) {
        self.is_on = true;
    }

    /// Appends a message whose body `write` produces. Call [`close`](Self::close) before sending `out` or
    /// writing anything else to it.
    pub fn add(
        &mut self,
        out: &mut Writer,
        (kind, request): (u8, RequestId),
        write: impl FnOnce(&mut Writer),
    ) {
        self.add_within(out, (kind, request), usize::MAX, write);
    }

    /// Like [`add`](Self::add), but a body of over `bytes_max` that is too long for a pack is returned instead.
    #[inline]
    pub fn add_within(
        &mut self,
        out: &mut Writer,
        (kind, request): (u8, RequestId),
        bytes_max: usize,
        write: impl FnOnce(&mut Writer),
    ) -> Option<Writer> {
        if self.entries.is_empty() {
            self.start = begin_frame(out);
        }
        let before = out.mark();
        write(out);
        let bytes = out.len() - before.total;
        match u16::try_from(bytes) {
            Ok(length) if self.is_on && bytes <= PACKED_BYTES_MAX => {
                self.entries.push(Entry { request, length, kind });
                if out.len() - self.start.total + self.entries.len() * ENTRY_BYTES > PACK_BYTES_MAX {
                    self.close(out);
                }
            }
            Ok(_) | Err(_) if bytes > bytes_max => {
                let body = out.cut(before);
                if self.entries.is_empty() {
                    out.cut(self.start);
                }
                return Some(body);
            }
            Ok(_) | Err(_) => {
                if !self.entries.is_empty() {
                    let alone = out.cut(before);
                    self.close(out);
                    self.start = begin_frame(out);
                    out.append(&alone);
                }
                end_frame(out, self.start, kind, request);
            }
        }
        None
    }

    /// Ends the frame that is open, if there is one.
    pub fn close(&mut self, out: &mut Writer) {
        match self.entries.as_slice() {
            [] => return,
            &[Entry { request, kind, .. }] => end_frame(out, self.start, kind, request),
            entries => {
                for entry in entries {
                    out.fixed(|bytes| entry.write(bytes));
                }
                out.u16(u16::try_from(entries.len()).unwrap_or(u16::MAX));
                end_frame(out, self.start, PACK, RequestId(0));
            }
        }
        self.entries.clear();
    }
}

/// The unread messages of a received pack.
#[derive(Debug, Default)]
pub(super) struct Unpacker {
    pack: Bytes,
    /// The offsets of the next message's body and of its entry in the trailer.
    body_at: usize,
    entry_at: usize,
}

impl Unpacker {
    /// Checks that the trailer of a pack matches its messages.
    pub(super) fn new(pack: Bytes) -> Result<Self, FrameError> {
        let (bodies, entries) = split(&pack).ok_or(FrameError::Pack)?;
        let entry_at = bodies.len();
        let bodies_bytes: usize = entries.iter().map(|entry| usize::from(Entry::read(entry).length)).sum();
        if entries.is_empty() || bodies_bytes != entry_at {
            return Err(FrameError::Pack);
        }
        Ok(Self { pack, body_at: 0, entry_at })
    }

    /// The number of messages, if all are of this kind.
    #[inline]
    pub(super) fn count_of(&self, kind: u8) -> Option<usize> {
        let (entries, _) = self.pack.get(self.entry_at..)?.as_chunks();
        entries.iter().all(|entry| Entry::read(entry).kind == kind).then_some(entries.len())
    }

    /// The whole pack as one frame.
    pub(super) fn into_frame(self) -> Frame {
        Frame { kind: PACK, request: RequestId(0), body: self.pack }
    }

    /// The bytes from the next message to the end of the pack.
    #[inline]
    pub(super) fn left(&self) -> usize {
        self.pack.len() - self.body_at
    }
}

impl Iterator for Unpacker {
    type Item = Frame;

    #[inline]
    fn next(&mut self) -> Option<Frame> {
        let entry = Entry::read(self.pack.get(self.entry_at..)?.first_chunk()?);
        let body_end = self.body_at + usize::from(entry.length);
        let body = self.pack.slice(self.body_at..body_end);
        (self.body_at, self.entry_at) = (body_end, self.entry_at + ENTRY_BYTES);
        if self.pack.len() - self.entry_at < ENTRY_BYTES {
            // That was the last message: release the buffer.
            *self = Self::default();
        }
        Some(Frame { kind: entry.kind, request: entry.request, body })
    }
}

impl Frame {
    /// The request id and body of each message in the frame: several for a pack that was kept whole, and otherwise one.
    #[inline]
    pub fn messages(&self) -> impl ExactSizeIterator<Item = (RequestId, &[u8])> {
        let pack = if self.kind == PACK { split(&self.body) } else { None };
        let (mut bodies, entries) = pack.unwrap_or((&self.body, &[]));
        (0..entries.len().max(1)).map(move |at| match entries.get(at).map(Entry::read) {
            Some(entry) => (entry.request, bodies.split_off(..usize::from(entry.length)).unwrap_or_default()),
            None => (self.request, bodies),
        })
    }
}

/// Splits a pack into its message bodies and its trailer entries.
#[inline]
fn split(pack: &[u8]) -> Option<(&[u8], &[[u8; ENTRY_BYTES]])> {
    let (rest, count) = pack.split_last_chunk::<2>()?;
    let entries_bytes = usize::from(LittleEndian::read_u16(count)) * ENTRY_BYTES;
    let (bodies, entries) = rest.split_at_checked(rest.len().checked_sub(entries_bytes)?)?;
    Some((bodies, entries.as_chunks().0))
}

impl Entry {
    fn write(self, bytes: &mut [u8; ENTRY_BYTES]) {
        LittleEndian::write_u64(&mut bytes[..8], self.request.0);
        LittleEndian::write_u16(&mut bytes[8..10], self.length);
        bytes[10] = self.kind;
    }

    fn read(bytes: &[u8; ENTRY_BYTES]) -> Self {
        let request = RequestId(LittleEndian::read_u64(&bytes[..8]));
        Self { request, length: LittleEndian::read_u16(&bytes[8..10]), kind: bytes[10] }
    }
}
