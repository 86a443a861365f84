//! Parts: a long message between nodes as many small frames, so that other messages can pass between them
//! (`docs/design/membership.md`, "Slow links").
//!
//! ```text
//!  PART   | header, with the message's request id | message kind u8 | message length u32 | the next bytes |
//!  TAKEN  | header | parts taken so far u64 | large messages granted so far u64 |
//! ```
//! A connection carries at most two messages in parts at a time in each direction: a *medium* one, and a *large* one.
//! The length tells to which of them a part belongs. A large message begins with an empty part, and goes on once the
//! receiver has granted it memory. So a receiver without room need not stop reading, which would hold up probes.
//!
//! The receiver acknowledges parts, and the sender keeps only a window of them in flight. The rest waits in
//! the [`Outbox`], where it is in nobody's way. This module does no I/O, and reads no clock.

mod outbox;
#[cfg(test)]
mod tests;
mod window;

pub use outbox::Outbox;

use super::{Frame, FrameError};
use crate::limits::links::MEDIUM_BYTES_MAX;
use crate::types::RequestId;
use crate::wire::codec::{Cursor, Writer};

/// The kind of a frame that is a part of a message.
pub const PART: u8 = 0x06;
/// The kind of a frame that acknowledges parts.
pub const TAKEN: u8 = 0x07;

/// The bytes of a part's body before those of its message.
const HEAD_BYTES: usize = 5;

/// The two classes of messages in parts. Each class has one message under way at a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Size {
    Medium,
    Large,
}

/// One item for each [`Size`].
#[derive(Debug, Default)]
pub struct BySize<T> {
    pub medium: T,
    pub large: T,
}

/// Puts the parts that arrive on one connection together.
#[derive(Debug, Default)]
pub struct Inbox {
    open: BySize<Option<Partial>>,
    parts: u64,
    grants: u64,
    is_acknowledgement_due: bool,
}

/// A message of which some parts have arrived.
#[derive(Debug)]
struct Partial {
    kind: u8,
    request: RequestId,
    length: usize,
    body: Vec<u8>,
    /// Whether the message may take memory for its whole length.
    is_admitted: bool,
}

impl Size {
    fn of(length: usize) -> Self {
        if length > MEDIUM_BYTES_MAX { Self::Large } else { Self::Medium }
    }
}

impl<T> BySize<T> {
    pub fn of(&mut self, size: Size) -> &mut T {
        match size {
            Size::Medium => &mut self.medium,
            Size::Large => &mut self.large,
        }
    }
}

impl Inbox {
    /// Takes a [`PART`] of a message of at most `cap` bytes. Returns the message if that was its last part. A medium
    /// message that is [wanted](Self::wanted) must be admitted before the next part is taken.
    ///
    /// # Errors
    /// The part is malformed or out of turn, or its message is too long. Close the connection.
    pub fn take(&mut self, part: &Frame, cap: usize) -> Result<Option<(Size, Frame)>, FrameError> {
        let mut head = Cursor::over(&part.body);
        let (Ok(kind), Ok(announced)) = (head.u8(), head.u32()) else { return Err(FrameError::Part) };
        let (length, request) = (usize::try_from(announced).unwrap_or(usize::MAX), part.request);
        if length > cap {
            return Err(FrameError::TooLarge { length: announced, cap });
        }
        let (size, bytes) = (Size::of(length), part.body.get(HEAD_BYTES..).unwrap_or_default());
        let slot = self.open.of(size);
        let is_in_turn = match slot {
            Some(open) => {
                open.is_admitted && (open.kind, open.request, open.length) == (kind, request, length)
            }
            None => size == Size::Medium || bytes.is_empty(),
        };
        let open =
            slot.get_or_insert(Partial { kind, request, length, body: Vec::new(), is_admitted: false });
        if !is_in_turn || open.body.len() + bytes.len() > length {
            return Err(FrameError::Part);
        }
        open.body.extend_from_slice(bytes);
        (self.parts, self.is_acknowledgement_due) = (self.parts + 1, true);
        let whole = slot.take_if(|open| open.body.len() == length);
        Ok(whole.map(|open| (size, Frame { kind, request, body: open.body.into() })))
    }

    /// Gives the [wanted](Self::wanted) message of this size its memory.
    pub fn admit(&mut self, size: Size) {
        let Some(open) = self.open.of(size).as_mut().filter(|open| !open.is_admitted) else { return };
        open.body.reserve_exact(open.length - open.body.len());
        open.is_admitted = true;
        if size == Size::Large {
            (self.grants, self.is_acknowledgement_due) = (self.grants + 1, true);
        }
    }

    /// The body of a [`TAKEN`], if the sender has not been told of all parts and grants.
    pub fn acknowledge(&mut self) -> Option<impl FnOnce(&mut Writer) + use<>> {
        let counts = [self.parts, self.grants];
        std::mem::take(&mut self.is_acknowledgement_due)
            .then_some(move |out: &mut Writer| counts.into_iter().for_each(|count| out.u64(count)))
    }

    /// The length of the message of this size that has begun, if it waits to be [admitted](Self::admit).
    #[must_use]
    pub fn wanted(&self, size: Size) -> Option<usize> {
        let open = if size == Size::Large { &self.open.large } else { &self.open.medium };
        open.as_ref().filter(|open| !open.is_admitted).map(|open| open.length)
    }

    /// Whether no message has arrived in part.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open.medium.is_none() && self.open.large.is_none()
    }
}
