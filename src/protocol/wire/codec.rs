//! Writing and reading primitive fields. Reading checks every length before it takes anything.

use bytes::Bytes;
use std::fmt;
use std::ops::Deref;

/// Values at least this long are shared with the socket's queue rather than copied into the
/// outgoing buffer: below it, a copy costs less than one more entry in the vectored write.
pub const SHARED_BYTES_MIN: usize = 4096;

/// The most capacity that a [`Writer`] keeps for reuse, in bytes. Every connection has a writer.
const KEPT_BYTES_MAX: usize = 128 << 10;

/// Why a message could not be decoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DecodeError {
    /// The body ends before the message does.
    Truncated,
    /// The body continues after the message.
    Trailing,
    /// No message of this family has this kind.
    UnknownKind(u8),
    /// The named field has an invalid value.
    Invalid(&'static str),
    /// The named length or count is over its cap.
    TooLong(&'static str),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DecodeError::Truncated => f.write_str("message ends too early"),
            DecodeError::Trailing => f.write_str("bytes after the end of the message"),
            DecodeError::UnknownKind(kind) => write!(f, "unknown message kind {kind:#04x}"),
            DecodeError::Invalid(field) => write!(f, "invalid {field}"),
            DecodeError::TooLong(field) => write!(f, "{field} is over its limit"),
        }
    }
}

impl std::error::Error for DecodeError {}

/// Outgoing bytes: one growing buffer, with large values spliced in by reference.
#[derive(Debug, Default)]
pub struct Writer {
    plain: Vec<u8>,
    /// Shared values, each with the offset in `plain` before which it goes.
    shared: Vec<(usize, Bytes)>,
    shared_bytes: usize,
}

impl Writer {
    #[inline]
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        Self { plain: Vec::with_capacity(bytes), ..Self::default() }
    }

    /// An empty writer that reuses the buffer of `used`. If that buffer is still shared, allocates one of the same
    /// size.
    #[inline]
    pub fn reusing(used: Bytes) -> Self {
        let mut plain = used.try_into_mut().map_or_else(|used| Vec::with_capacity(used.len()), Vec::from);
        plain.clear();
        Self { plain, ..Self::default() }
    }

    /// Bytes written so far.
    #[inline]
    #[must_use]
    pub fn len(&self) -> usize {
        self.plain.len() + self.shared_bytes
    }

    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    pub fn u8(&mut self, value: u8) {
        self.plain.push(value);
    }

    /// A flag, as 0 or 1.
    #[inline]
    pub fn bool(&mut self, value: bool) {
        self.plain.push(u8::from(value));
    }

    #[inline]
    pub fn u16(&mut self, value: u16) {
        self.raw(&value.to_le_bytes());
    }

    #[inline]
    pub fn u32(&mut self, value: u32) {
        self.raw(&value.to_le_bytes());
    }

    #[inline]
    pub fn u64(&mut self, value: u64) {
        self.raw(&value.to_le_bytes());
    }

    #[inline]
    pub fn u128(&mut self, value: u128) {
        self.raw(&value.to_le_bytes());
    }

    /// Appends `N` bytes, which `fill` sets, in one step.
    #[inline]
    pub(crate) fn fixed<const N: usize>(&mut self, fill: impl FnOnce(&mut [u8; N])) {
        let mut bytes = [0; N];
        fill(&mut bytes);
        self.raw(&bytes);
    }

    /// Appends the number of items that follow. Caps on everything counted are far below 2^32.
    #[inline]
    pub fn count(&mut self, count: usize) {
        self.u32(u32::try_from(count).unwrap_or(u32::MAX));
    }

    /// A length, then a copy of the bytes.
    #[inline]
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.raw(bytes);
    }

    /// A length, then the bytes: by reference if there are at least [`SHARED_BYTES_MIN`].
    #[inline]
    pub fn value(&mut self, value: &Bytes) {
        self.count(value.len());
        self.shared(value);
    }

    /// A length and text.
    #[inline]
    pub fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    /// Raw bytes without a length.
    #[inline]
    pub fn raw(&mut self, bytes: &[u8]) {
        self.plain.extend_from_slice(bytes);
    }

    /// Raw bytes without a length: by reference if there are at least [`SHARED_BYTES_MIN`].
    #[inline]
    pub fn shared(&mut self, bytes: &Bytes) {
        if bytes.len() < SHARED_BYTES_MIN {
            self.raw(bytes);
        } else {
            self.shared.push((self.plain.len(), bytes.clone()));
            self.shared_bytes += bytes.len();
        }
    }

    /// Appends the contents of `other`. Its shared values stay shared.
    pub fn append(&mut self, other: &Self) {
        let before = self.plain.len();
        self.raw(&other.plain);
        self.shared.extend(other.shared.iter().map(|(offset, value)| (before + offset, value.clone())));
        self.shared_bytes += other.shared_bytes;
    }

    /// Removes and returns everything written since `mark`.
    pub(crate) fn cut(&mut self, mark: Mark) -> Self {
        let (plain, mut shared) = (self.plain.split_off(mark.plain), self.shared.split_off(mark.shared));
        shared.iter_mut().for_each(|(offset, _)| *offset -= mark.plain);
        let shared_bytes = self.len() - mark.total;
        self.shared_bytes -= shared_bytes;
        Self { plain, shared, shared_bytes }
    }

    /// Discards the contents. Keeps the buffer for reuse unless it is large.
    #[inline]
    pub fn clear(&mut self) {
        if self.plain.capacity() > KEPT_BYTES_MAX {
            self.plain = Vec::new();
        }
        self.plain.clear();
        self.shared.clear();
        self.shared_bytes = 0;
    }

    /// Frees the part of the buffer that is not written to.
    pub fn shrink_to_fit(&mut self) {
        self.plain.shrink_to_fit();
    }

    /// Frees the buffer if it is empty, and larger than `bytes_max`.
    #[inline]
    pub fn release_above(&mut self, bytes_max: usize) {
        if self.plain.capacity() > bytes_max && self.is_empty() {
            self.plain = Vec::new();
        }
    }

    /// The current write position. Pass it to [`patch`](Self::patch) later, to fill in a header once its contents are
    /// known.
    #[inline]
    pub fn mark(&self) -> Mark {
        Mark { plain: self.plain.len(), shared: self.shared.len(), total: self.len() }
    }

    /// Overwrites bytes in the writer's own buffer, starting at the position `mark`.
    pub fn patch<const N: usize>(&mut self, mark: Mark, bytes: &[u8; N]) {
        if let Some(space) = self.plain.get_mut(mark.plain..).and_then(|rest| rest.first_chunk_mut()) {
            *space = *bytes;
        }
    }

    /// Calls `visit`, in order, with each piece written since `mark`, leaving out the first `skip` plain bytes.
    pub(crate) fn pieces_since(&self, mark: Mark, skip: usize, mut visit: impl FnMut(&[u8])) {
        let mut at = mark.plain + skip;
        for (offset, value) in self.shared.iter().skip(mark.shared) {
            visit(self.plain.get(at..*offset).unwrap_or_default());
            visit(value);
            at = *offset;
        }
        visit(self.plain.get(at..).unwrap_or_default());
    }

    /// The bytes written to the writer's own buffer since `mark`, without the first `skip`. Large values that were
    /// added by reference are not included.
    #[inline]
    pub fn plain_since(&self, mark: Mark, skip: usize) -> &[u8] {
        self.plain.get(mark.plain + skip..).unwrap_or_default()
    }

    /// The contents as one slice; `None` if they include shared values.
    #[inline]
    #[must_use]
    pub fn plain(&self) -> Option<&[u8]> {
        self.shared.is_empty().then_some(&self.plain)
    }

    /// Takes everything written as chunks ready for a vectored write. Nothing is copied.
    pub fn take(&mut self, mut push: impl FnMut(Bytes)) {
        let next = Vec::with_capacity(self.plain.len().min(KEPT_BYTES_MAX));
        let mut plain = Bytes::from(std::mem::replace(&mut self.plain, next));
        let mut taken = 0;
        for (offset, value) in self.shared.drain(..) {
            if offset > taken {
                push(plain.split_to(offset - taken));
                taken = offset;
            }
            push(value);
        }
        if !plain.is_empty() {
            push(plain);
        }
        self.shared_bytes = 0;
    }

    /// Everything written, in one piece.
    #[must_use]
    pub fn into_bytes(mut self) -> Bytes {
        if self.shared.is_empty() {
            return self.plain.into();
        }
        let mut all = Vec::with_capacity(self.len());
        self.take(|chunk| all.extend_from_slice(&chunk));
        all.into()
    }
}

/// A position in a [`Writer`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Mark {
    plain: usize,
    shared: usize,
    /// The number of bytes written before this position, including shared values.
    pub total: usize,
}

/// Reads fields from a body; slices it rather than copying. Each read fails if the body ends before its field.
#[derive(Clone, Debug)]
pub struct Reader<B = Bytes> {
    body: B,
    /// The offset of the next byte to read.
    at: usize,
}

/// A reader of borrowed bytes. Unlike slices of `Bytes`, its slices need no reference counting.
pub type Cursor<'a> = Reader<&'a [u8]>;

impl Reader {
    /// Reads from the start of `body`.
    #[inline]
    #[must_use]
    pub fn new(body: Bytes) -> Self {
        Self { body, at: 0 }
    }

    /// A length of at most `max`, then that many bytes as a slice of the body.
    #[inline]
    pub fn bytes(&mut self, field: &'static str, max: usize) -> Result<Bytes, DecodeError> {
        let length = self.count(field, max, 1)?;
        let start = self.at;
        self.at += length;
        Ok(self.body.slice(start..self.at))
    }

    /// The bytes that are left.
    #[inline]
    #[must_use]
    pub fn into_rest(mut self) -> Bytes {
        bytes::Buf::advance(&mut self.body, self.at);
        self.body
    }

    /// A length of at most `max` bytes and UTF-8 text.
    #[inline]
    pub fn text(&mut self, field: &'static str, max: usize) -> Result<String, DecodeError> {
        let bytes = self.bytes(field, max)?;
        std::str::from_utf8(&bytes).map(str::to_owned).map_err(|_| DecodeError::Invalid(field))
    }
}

impl<'a> Cursor<'a> {
    /// Reads from the start of `body`.
    #[inline]
    #[must_use]
    pub fn over(body: &'a [u8]) -> Self {
        Self { body, at: 0 }
    }

    /// A length of at most `max`, then that many bytes.
    #[inline(always)]
    pub fn slice(&mut self, field: &'static str, max: usize) -> Result<&'a [u8], DecodeError> {
        let length = self.count(field, max, 0)?;
        let slice = self.body.get(self.at..self.at + length).ok_or(DecodeError::Truncated)?;
        self.at += length;
        Ok(slice)
    }
}

impl<B: Deref<Target = [u8]>> Reader<B> {
    /// Bytes not yet read.
    #[inline]
    #[must_use]
    pub fn left(&self) -> usize {
        self.body.len().saturating_sub(self.at)
    }

    /// The next `N` bytes.
    #[inline]
    pub fn fixed<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let taken = self.body.get(self.at..self.at + N).and_then(<[u8]>::first_chunk);
        let taken = *taken.ok_or(DecodeError::Truncated)?;
        self.at += N;
        Ok(taken)
    }

    #[inline]
    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        self.fixed().map(|[byte]| byte)
    }

    /// Reads a flag. Any byte other than 0 or 1 is an error.
    #[inline]
    pub fn bool(&mut self, field: &'static str) -> Result<bool, DecodeError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(DecodeError::Invalid(field)),
        }
    }

    #[inline]
    pub fn u16(&mut self) -> Result<u16, DecodeError> {
        self.fixed().map(u16::from_le_bytes)
    }

    #[inline]
    pub fn u32(&mut self) -> Result<u32, DecodeError> {
        self.fixed().map(u32::from_le_bytes)
    }

    #[inline]
    pub fn u64(&mut self) -> Result<u64, DecodeError> {
        self.fixed().map(u64::from_le_bytes)
    }

    #[inline]
    pub fn u128(&mut self) -> Result<u128, DecodeError> {
        self.fixed().map(u128::from_le_bytes)
    }

    /// A count of items that take at least `each_min` bytes each. Fails if it is over `max` or the remaining
    /// bytes could not hold that many, so the caller can safely allocate for it.
    #[inline]
    pub fn count(&mut self, field: &'static str, max: usize, each_min: usize) -> Result<usize, DecodeError> {
        let count = usize::try_from(self.u32()?).map_err(|_| DecodeError::TooLong(field))?;
        if count > max {
            return Err(DecodeError::TooLong(field));
        }
        if count.saturating_mul(each_min) > self.left() {
            return Err(DecodeError::Truncated);
        }
        Ok(count)
    }

    /// Checks that no bytes are left.
    #[inline]
    pub fn finish(self) -> Result<(), DecodeError> {
        if self.left() == 0 { Ok(()) } else { Err(DecodeError::Trailing) }
    }
}
