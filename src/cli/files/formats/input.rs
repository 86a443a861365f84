//! What the formats read from: a buffered input that counts lines and caps their length, and a sample of its start.

use crate::files::record::refusal_at;
use crate::limits::{IMPORT_GAP_BYTES_MAX, IMPORT_LINE_BYTES_MAX};
use gtstore_protocol::limits::cli::SETTINGS_DEPTH_MAX;
use std::io::{self, ErrorKind, Read};

/// Windows programs start a file with this mark. Joined files have it at the start of later lines too.
pub(super) const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// How many lines of a sample are used to detect the layout.
pub(super) const SAMPLE_LINES: usize = 1000;

/// The bytes of a file, piece by piece.
pub(crate) type Chunks = Box<dyn Iterator<Item = io::Result<Vec<u8>>>>;

/// A file being read.
pub(crate) struct Input {
    chunks: Chunks,
    chunk: Vec<u8>,
    /// Bytes of `chunk` that are consumed.
    taken: usize,
    /// The number of the line that the next byte is on, from 1.
    pub(super) line: u64,
    /// Line feed, or carriage return for the files of old Macs.
    pub(super) line_end: u8,
    /// The bytes consumed since the last record was found, counted in whole chunks. If this grows too large, the input
    /// is refused, because it may be endless.
    gap_bytes: usize,
}

/// The start of a text file, from which its format is detected.
pub(crate) struct Sample<'a> {
    /// The sample, cut after its last line end if the file goes on. Without any line end it is not cut.
    pub(super) text: &'a [u8],
    pub(crate) line_end: u8,
    /// Whether the sample is the whole file.
    pub(crate) is_whole: bool,
    /// Whether more input may still arrive for the sample. If so, and the format cannot be detected from this sample,
    /// detection is tried again with a longer one.
    pub(super) may_grow: bool,
}

impl Input {
    pub(crate) fn new(chunks: Chunks, line_end: u8) -> Self {
        Self { chunks: Box::new(chunks.fuse()), chunk: Vec::new(), taken: 0, line: 1, line_end, gap_bytes: 0 }
    }

    /// Returns some of the next bytes without consuming them. The result is empty only at the end of the input.
    pub(super) fn peek(&mut self) -> io::Result<&[u8]> {
        while self.taken == self.chunk.len() {
            match self.chunks.next() {
                Some(Ok(_)) if self.gap_bytes > IMPORT_GAP_BYTES_MAX => {
                    return Err(self.refusal(format!("no record has come for {IMPORT_GAP_BYTES_MAX} bytes")));
                }
                Some(Ok(chunk)) => {
                    self.gap_bytes += self.chunk.len();
                    (self.chunk, self.taken) = (chunk, 0);
                }
                Some(Err(error)) if error.kind() == ErrorKind::InvalidData => return Err(self.refusal(error)),
                Some(Err(error)) => return Err(error),
                None => break,
            }
        }
        Ok(&self.chunk[self.taken..])
    }

    /// Notes that a record was found. Input that goes on for too long without a record is refused, since it may be
    /// endless.
    pub(super) fn end_gap(&mut self) {
        self.gap_bytes = 0;
    }

    pub(super) fn peek_byte(&mut self) -> io::Result<Option<u8>> {
        Ok(self.peek()?.first().copied())
    }

    /// Consumes bytes that [`peek`](Self::peek) has shown.
    pub(super) fn advance(&mut self, bytes: usize) {
        let passed = &self.chunk[self.taken..][..bytes];
        self.line += passed.iter().filter(|&&byte| byte == self.line_end).count() as u64;
        self.taken += bytes;
    }

    pub(super) fn skip_byte_order_mark(&mut self) -> io::Result<()> {
        if self.peek()?.starts_with(BYTE_ORDER_MARK) {
            self.advance(BYTE_ORDER_MARK.len());
        }
        Ok(())
    }

    /// Reads a line, without its end, into `text`. Returns its number, or `None` at the end of the input.
    pub(super) fn read_line(&mut self, text: &mut Vec<u8>) -> io::Result<Option<u64>> {
        self.read_line_within(text, IMPORT_LINE_BYTES_MAX)
    }

    /// Like [`read_line`](Self::read_line), for a line of up to `bytes_max` bytes.
    pub(super) fn read_line_within(
        &mut self,
        text: &mut Vec<u8>,
        bytes_max: usize,
    ) -> io::Result<Option<u64>> {
        let (line, line_end) = (self.line, self.line_end);
        if self.peek()?.is_empty() {
            return Ok(None);
        }
        text.clear();
        let has_end =
            self.read_until(text, bytes_max, |bytes| bytes.iter().position(|&byte| byte == line_end))?;
        self.advance(usize::from(has_end));
        text.pop_if(|byte| *byte == b'\r');
        if text.starts_with(BYTE_ORDER_MARK) {
            text.drain(..BYTE_ORDER_MARK.len());
        }
        Ok(Some(line))
    }

    /// Appends input to `text` up to the offset that `end` finds in the bytes passed to it. Returns false if the input
    /// ends first. A text of more than `bytes_max` bytes is refused.
    pub(super) fn read_until(
        &mut self,
        text: &mut Vec<u8>,
        bytes_max: usize,
        mut end: impl FnMut(&[u8]) -> Option<usize>,
    ) -> io::Result<bool> {
        let (line, mut total) = (self.line, text.len());
        loop {
            let bytes = self.peek()?;
            if bytes.is_empty() {
                return Ok(false);
            }
            let found = end(bytes);
            let length = found.unwrap_or(bytes.len());
            total += length;
            check_length(line, total, bytes_max)?;
            text.extend_from_slice(&bytes[..length]);
            if total > IMPORT_LINE_BYTES_MAX {
                self.end_gap();
            }
            self.advance(length);
            if found.is_some() {
                return Ok(true);
            }
        }
    }

    /// Consumes exactly `length` bytes, and passes them to `take` in pieces. Returns false if the input ends first.
    pub(super) fn consume(&mut self, mut length: u64, mut take: impl FnMut(&[u8])) -> io::Result<bool> {
        while length > 0 {
            let bytes = self.peek()?;
            let piece = bytes.len().min(usize::try_from(length).unwrap_or(usize::MAX));
            if piece == 0 {
                return Ok(false);
            }
            take(&bytes[..piece]);
            self.advance(piece);
            length -= piece as u64;
        }
        Ok(true)
    }

    /// Refuses the file at the current line.
    pub(super) fn refusal(&self, why: impl std::fmt::Display) -> io::Error {
        refusal_at(self.line, why)
    }
}

/// Used to read a Redis snapshot (RDB file). Every read resets the count of bytes without a record, because a value
/// that is skipped may have any size, and must not make the input look endless.
impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = Read::read(&mut self.peek()?, buffer)?;
        self.advance(length);
        self.end_gap();
        Ok(length)
    }
}

/// Refuses the file for a record that is too long, since its end may never come.
pub(super) fn check_length(line: u64, bytes: usize, bytes_max: usize) -> io::Result<()> {
    if bytes <= bytes_max {
        return Ok(());
    }
    Err(refusal_at(
        line,
        format!("a record is longer than {bytes_max} bytes, the most that this format allows"),
    ))
}

/// Whether a line has only spaces, or the mark with which DOS ends a text.
pub(super) fn is_blank(line: &[u8]) -> bool {
    line.iter().all(|&byte| byte == b' ' || byte == 0x1a)
}

impl<'a> Sample<'a> {
    pub(crate) fn new(text: &'a [u8], is_whole: bool, may_grow: bool) -> Self {
        let count = |wanted: u8| text.iter().filter(|&&byte| byte == wanted).count();
        let first_end = text.iter().position(|byte| matches!(byte, b'\n' | b'\r')).map(|at| &text[at..]);
        let is_old_mac =
            matches!(first_end, Some([b'\r', next, ..]) if *next != b'\n' && count(b'\r') > 2 * count(b'\n'));
        let line_end = if is_old_mac { b'\r' } else { b'\n' };
        let whole_lines = text.iter().rposition(|&byte| byte == line_end).filter(|_| !is_whole);
        let text = whole_lines.map_or(text, |end| &text[..=end]);
        Self { text: text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text), line_end, is_whole, may_grow }
    }

    /// All lines that are not blank, without their ends.
    pub(super) fn all_lines(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let line_end = self.line_end;
        let lines = self.text.split(move |&byte| byte == line_end);
        lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line)).filter(|line| !is_blank(line))
    }

    /// The first lines that are not blank.
    pub(crate) fn lines(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.all_lines().take(SAMPLE_LINES)
    }

    /// The sample as an input, to try a reader on.
    pub(super) fn input(&self) -> Input {
        Input::new(Box::new(std::iter::once(Ok(self.text.to_vec()))), self.line_end)
    }
}

/// Refuses a file for its nesting.
pub(super) fn too_deep(line: u64) -> io::Error {
    refusal_at(line, format!("it is nested more than {SETTINGS_DEPTH_MAX} deep"))
}
