//! The messages of one connection that wait to be cut into parts.
//!
//! ```text
//! push --shares no tie with a message here--> the line of its size --> parts, in turn with the other line
//!      '--shares one--> tied --those messages have left--^
//! ```
//! A *tie* is a number that the sender gives to messages that must keep their order. All others may pass each other.

use super::window::Window;
use super::{BySize, HEAD_BYTES, PART, Size};
use crate::types::{Instant, RequestId};
use crate::wire::codec::{Cursor, Writer};
use crate::wire::frame::{Frame, FrameError, HEADER_BYTES, begin_frame, end_frame};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A large message is near its end once no more than this many windows are left of it. That is about half a second.
const ENDING_WINDOWS: usize = 16;

/// Cuts the long messages of one connection into parts.
#[derive(Debug, Default)]
pub struct Outbox {
    lines: BySize<VecDeque<Unsent>>,
    /// The messages that wait for an earlier one with the same tie, in the order in which they came.
    tied: VecDeque<Unsent>,
    /// The serial numbers of all messages here, and of the latest one with each tie.
    serials: BTreeSet<u64>,
    latest: BTreeMap<u64, u64>,
    pushed: u64,
    bytes: usize,
    /// The numbers of large messages that were announced, that the receiver has granted, and that have left.
    announced: u64,
    granted: u64,
    finished: u64,
    was_large_last: bool,
    window: Window,
}

#[derive(Debug)]
struct Unsent {
    serial: u64,
    kind: u8,
    request: RequestId,
    length: usize,
    /// The bytes that are not cut yet. `left` is their number.
    chunks: VecDeque<Bytes>,
    left: usize,
    ties: Vec<u64>,
    /// The serial numbers of the messages that must leave first.
    follows: Vec<u64>,
}

impl Outbox {
    /// Queues a message with this body. It leaves after the messages here that have one of its `ties`.
    pub fn push(&mut self, (kind, request): (u8, RequestId), mut body: Writer, ties: Vec<u64>) {
        let (serial, length, mut chunks) = (self.pushed, body.len(), VecDeque::new());
        body.shrink_to_fit();
        body.take(|chunk| chunks.push_back(chunk));
        let earlier = ties.iter().filter_map(|&tie| self.latest.insert(tie, serial));
        let follows = Vec::from_iter(earlier.filter(|&earlier| earlier != serial));
        let line = if follows.is_empty() { self.lines.of(Size::of(length)) } else { &mut self.tied };
        line.push_back(Unsent { serial, kind, request, length, chunks, left: length, ties, follows });
        self.serials.insert(serial);
        (self.pushed, self.bytes) = (serial + 1, self.bytes + length);
    }

    /// Appends the next part to `out` as a frame. Returns false if there is none, or the window is full.
    pub fn cut(&mut self, out: &mut Writer, now: Instant) -> bool {
        let awaits_grant = self.granted < self.announced;
        let size = match (!self.lines.medium.is_empty(), !self.lines.large.is_empty() && !awaits_grant) {
            (false, false) => return false,
            (true, has_large) if !has_large || self.was_large_last => Size::Medium,
            (_, _) => Size::Large,
        };
        let (Some(mut room), Some(message)) =
            (self.window.next_part_bytes(now), self.lines.of(size).front_mut())
        else {
            return false;
        };
        if size == Size::Large && self.announced == self.finished {
            (self.announced, room) = (self.announced + 1, 0);
        }
        let bytes = message.write_part(room, out);
        self.window.note_sent(HEADER_BYTES + HEAD_BYTES + bytes, now);
        (self.bytes, self.was_large_last) = (self.bytes - bytes, size == Size::Large);
        if let Some(sent) = self.lines.of(size).pop_front_if(|message| message.left == 0) {
            self.finished += u64::from(size == Size::Large);
            self.untie(&sent);
        }
        true
    }

    /// Takes a [`TAKEN`](super::TAKEN).
    ///
    /// # Errors
    /// It is malformed, or acknowledges what was not sent. Close the connection.
    pub fn note_taken(&mut self, taken: &Frame, now: Instant) -> Result<(), FrameError> {
        let mut counts = Cursor::over(&taken.body);
        match (counts.u64(), counts.u64(), counts.finish()) {
            (Ok(parts), Ok(grants), Ok(())) if (self.granted..=self.announced).contains(&grants) => {
                self.granted = grants;
                self.window.note_taken(parts, now).ok_or(FrameError::Part)
            }
            _ => Err(FrameError::Part),
        }
    }

    /// Whether a message that is here has one of the ties. They are computed only if some message has any.
    #[inline]
    pub fn is_tied_to(&self, ties: impl FnOnce() -> Vec<u64>) -> bool {
        !self.latest.is_empty() && ties().iter().any(|tie| self.latest.contains_key(tie))
    }

    /// The bytes of messages that are not cut yet.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether all messages have left, and are acknowledged.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.serials.is_empty() && self.window.is_empty()
    }

    /// Whether a large message is under way, and will not arrive soon at the present rate.
    #[must_use]
    pub fn is_far_from_end(&self) -> bool {
        self.lines.large.front().is_some_and(|message| message.left > ENDING_WINDOWS * self.window.bytes())
    }

    /// Forgets a message that has left, and lines up those that have waited for it.
    fn untie(&mut self, sent: &Unsent) {
        self.serials.remove(&sent.serial);
        for tie in &sent.ties {
            if self.latest.get(tie) == Some(&sent.serial) {
                self.latest.remove(tie);
            }
        }
        let is_free = |message: &mut Unsent| !message.follows.iter().any(|it| self.serials.contains(it));
        while let Some(message) = self.tied.pop_front_if(is_free) {
            self.lines.of(Size::of(message.length)).push_back(message);
        }
    }
}

impl Unsent {
    /// Writes a part with up to `room` bytes of the message, and returns their number.
    fn write_part(&mut self, room: usize, out: &mut Writer) -> usize {
        let (start, bytes) = (begin_frame(out), room.min(self.left));
        out.u8(self.kind);
        out.count(self.length);
        let mut wanted = bytes;
        while wanted > 0
            && let Some(chunk) = self.chunks.front_mut()
        {
            let piece = chunk.split_to(wanted.min(chunk.len()));
            out.shared(&piece);
            wanted -= piece.len();
            self.chunks.pop_front_if(|chunk| chunk.is_empty());
        }
        end_frame(out, start, PART, self.request);
        self.left -= bytes;
        bytes
    }
}
