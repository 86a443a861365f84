//! Frames: a fixed header and a body.
//!
//! ```text
//!  0        4      5       6        8            16              20            24
//!  +--------+------+-------+--------+------------+---------------+-------------+------
//!  | length | kind | flags | zero   | request id | header crc32c | body crc32c | body
//!  | u32    | u8   | u8    | u16    | u64        | of 0..16      |             | length
//!  +--------+------+-------+--------+------------+---------------+-------------+------
//! ```
//!
//! The header has a checksum of its own so that a damaged length is found at once, not after
//! waiting for bytes that never come. `flags` is zero in this version.

pub mod pack;
pub mod parts;

use super::Message;
use super::codec::{Mark, Writer};
use crate::types::RequestId;
use byteorder::{ByteOrder, LittleEndian};
use bytes::{Buf, Bytes, BytesMut};
use pack::{PACK, Unpacker};
use std::fmt;

pub const HEADER_BYTES: usize = 24;
const CHECKED_BYTES: usize = 16;

// The offsets of the header's fields after the length.
const KIND_AT: usize = 4;
const FLAGS_AT: usize = 5;
const REQUEST_AT: usize = 8;
const HEADER_CRC_AT: usize = CHECKED_BYTES;
const BODY_CRC_AT: usize = 20;
/// The size of the flags and reserved bytes, which are all zero in this version.
const ZEROS: usize = REQUEST_AT - FLAGS_AT;

/// One whole frame, its checksums verified.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Frame {
    pub kind: u8,
    /// The request id that the sender chose. The reply repeats it.
    pub request: RequestId,
    /// The message's fields.
    pub body: Bytes,
}

/// Why a frame is invalid. The connection cannot be read any further.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FrameError {
    /// The header's checksum does not match: not this protocol, or damaged.
    HeaderChecksum,
    /// Flags or reserved bytes that this version does not know.
    Flags,
    /// The body would be longer than is allowed here.
    TooLarge {
        /// Bytes the header announces.
        length: u32,
        cap: usize,
    },
    BodyChecksum,
    /// In a frame that packs several messages, the index at the end does not match the messages.
    Pack,
    /// A part of a long message, or an acknowledgement of parts, does not fit those before it.
    Part,
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FrameError::HeaderChecksum => f.write_str("not a GTStore frame (header checksum)"),
            FrameError::Flags => f.write_str("frame flags of an unknown protocol version"),
            FrameError::TooLarge { length, cap } => {
                write!(f, "frame body of {length} bytes is over the limit of {cap}")
            }
            FrameError::BodyChecksum => f.write_str("damaged frame (body checksum)"),
            FrameError::Pack => f.write_str("a pack of messages that does not add up"),
            FrameError::Part => f.write_str("the parts of a long message do not add up"),
        }
    }
}

impl std::error::Error for FrameError {}

/// Appends one message as a frame.
pub fn write_frame(out: &mut Writer, request: RequestId, message: &impl Message) {
    let start = begin_frame(out);
    message.encode(out);
    end_frame(out, start, message.kind(), request);
}

/// Reserves space for a header. Write the body next, then call [`end_frame`].
#[inline]
pub(super) fn begin_frame(out: &mut Writer) -> Mark {
    let start = out.mark();
    out.raw(&[0; HEADER_BYTES]);
    start
}

/// Fills in the header of the frame that began at `start`.
#[inline]
pub(super) fn end_frame(out: &mut Writer, start: Mark, kind: u8, request: RequestId) {
    let length = u32::try_from(out.len() - start.total - HEADER_BYTES).unwrap_or(u32::MAX);
    let mut body_crc = 0;
    out.pieces_since(start, HEADER_BYTES, |piece| body_crc = crc32c::crc32c_append(body_crc, piece));
    out.patch(start, &header(length, kind, request, body_crc));
}

#[inline]
fn header(length: u32, kind: u8, request: RequestId, body_crc: u32) -> [u8; HEADER_BYTES] {
    let mut bytes = [0; HEADER_BYTES];
    LittleEndian::write_u32(&mut bytes[..KIND_AT], length);
    bytes[KIND_AT] = kind;
    LittleEndian::write_u64(&mut bytes[REQUEST_AT..HEADER_CRC_AT], request.0);
    let crc = header_crc(&bytes);
    LittleEndian::write_u32(&mut bytes[HEADER_CRC_AT..BODY_CRC_AT], crc);
    LittleEndian::write_u32(&mut bytes[BODY_CRC_AT..], body_crc);
    bytes
}

#[inline]
fn header_crc(header: &[u8; HEADER_BYTES]) -> u32 {
    let mut fields = [0; CHECKED_BYTES];
    fields.copy_from_slice(&header[..CHECKED_BYTES]);
    sum_of_header(fields)
}

/// The CRC-32C of a header's fields. They are copied to aligned memory so that the processor can take eight
/// bytes at a time; at an arbitrary offset in a buffer it would mostly go byte by byte.
#[inline]
pub fn sum_of_header(fields: [u8; CHECKED_BYTES]) -> u32 {
    #[repr(align(8))]
    struct Aligned([u8; CHECKED_BYTES]);
    let Aligned(fields) = &Aligned(fields);
    crc32c::crc32c(fields)
}

/// Buffers received bytes and splits them into frames.
#[derive(Debug, Default)]
pub struct Decoder {
    buffer: BytesMut,
    /// The remaining messages of a frame that packs several. They come before the contents of `buffer`.
    pack: Unpacker,
}

impl Decoder {
    pub fn extend(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Frees the buffer if it is empty, and an earlier frame has grown it to `bytes_max` or more.
    #[inline]
    pub fn release_above(&mut self, bytes_max: usize) {
        if self.buffer.is_empty() && self.buffer.try_reclaim(bytes_max) {
            self.buffer = BytesMut::new();
        }
    }

    /// Bytes received and not yet returned in a frame.
    #[inline]
    #[must_use]
    pub fn buffered(&self) -> usize {
        self.buffer.len() + self.pack.left()
    }

    /// Whether the buffered bytes, which no returned frame has consumed yet, start with `bytes`.
    #[inline]
    #[must_use]
    pub fn begins_with(&self, bytes: &[u8]) -> bool {
        self.buffer.starts_with(bytes)
    }

    /// The body length of the partly received frame; 0 until its header is complete. Trust it only after
    /// [`next_frame`](Self::next_frame) has accepted that header.
    #[inline]
    #[must_use]
    pub fn begun(&self) -> usize {
        let length = self.buffer.get(..HEADER_BYTES).map_or(0, LittleEndian::read_u32);
        usize::try_from(length).unwrap_or(usize::MAX)
    }

    /// The next complete frame with a body of at most `cap` bytes, or `None` if more bytes are needed. The
    /// messages of a pack are returned one by one, as if each were a frame.
    ///
    /// # Errors
    /// After any error the stream has no frame boundaries left; close the connection.
    #[inline]
    pub fn next_frame(&mut self, cap: usize) -> Result<Option<Frame>, FrameError> {
        self.next_frames(cap, None)
    }

    /// Like [`next_frame`](Self::next_frame), except for packs that match `whole`, which is a message kind and a count.
    /// A pack of at most that many messages, all of that kind, is returned as one frame. [`Frame::messages`] reads it
    /// in place.
    ///
    /// # Errors
    /// As for `next_frame`.
    pub fn next_frames(
        &mut self,
        cap: usize,
        whole: Option<(u8, usize)>,
    ) -> Result<Option<Frame>, FrameError> {
        if let Some(frame) = self.pack.next() {
            return Ok(Some(frame));
        }
        let Some(header) = self.buffer.first_chunk::<HEADER_BYTES>() else {
            return self.start_of_header(cap);
        };
        if LittleEndian::read_u32(&header[HEADER_CRC_AT..BODY_CRC_AT]) != header_crc(header) {
            return Err(FrameError::HeaderChecksum);
        }
        if header[FLAGS_AT..REQUEST_AT] != [0; ZEROS] {
            return Err(FrameError::Flags);
        }
        let length = LittleEndian::read_u32(&header[..KIND_AT]);
        let kind = header[KIND_AT];
        let request = RequestId(LittleEndian::read_u64(&header[REQUEST_AT..HEADER_CRC_AT]));
        let body_crc = LittleEndian::read_u32(&header[BODY_CRC_AT..]);
        let body_bytes = usize::try_from(length).unwrap_or(usize::MAX);
        let cap = if kind == PACK { cap.min(pack::BODY_BYTES_MAX) } else { cap };
        if body_bytes > cap {
            return Err(FrameError::TooLarge { length, cap });
        }
        if self.buffer.len() < HEADER_BYTES + body_bytes {
            return Ok(None);
        }
        self.buffer.advance(HEADER_BYTES);
        let body = self.buffer.split_to(body_bytes).freeze();
        if crc32c::crc32c(&body) != body_crc {
            return Err(FrameError::BodyChecksum);
        }
        if kind == PACK {
            let pack = Unpacker::new(body)?;
            if whole.is_some_and(|(kind, most)| pack.count_of(kind).is_some_and(|count| count <= most)) {
                return Ok(Some(pack.into_frame()));
            }
            self.pack = pack;
            return Ok(self.pack.next());
        }
        Ok(Some(Frame { kind, request, body }))
    }

    /// Rejects a partial header that cannot become valid. A client of another protocol may send fewer bytes
    /// than a header and then wait for a reply.
    fn start_of_header(&self, cap: usize) -> Result<Option<Frame>, FrameError> {
        let Some(length) = self.buffer.get(..KIND_AT).map(LittleEndian::read_u32) else { return Ok(None) };
        let is_over = usize::try_from(length).map_or(true, |length| length > cap);
        let rest = self.buffer.iter().skip(FLAGS_AT).take(ZEROS);
        if is_over || rest.copied().any(|byte| byte != 0) {
            return Err(FrameError::HeaderChecksum);
        }
        Ok(None)
    }
}
