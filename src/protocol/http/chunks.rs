//! Decodes chunked bodies (RFC 9112, section 7.1).
//!
//! ```text
//! Size -> Data -> End -> Size ... a size of 0 -> Trailer -> done
//! ```

use super::fault::Fault;
use crate::limits::{HTTP_BODY_BYTES_MAX, HTTP_HEAD_BYTES_MAX};
use bytes::{Buf, Bytes, BytesMut};

/// Longest chunk-size line in bytes: sixteen digits plus room for the rarely used extensions.
const SIZE_LINE_MAX: usize = 256;

/// A partly received body.
#[derive(Debug, Default)]
pub(super) struct Chunks {
    body: BytesMut,
    at: Expected,
    /// Trailer bytes skipped so far.
    trailer_bytes: usize,
}

/// The next element of the encoding.
#[derive(Clone, Copy, Debug, Default)]
enum Expected {
    /// A line with the size of a chunk.
    #[default]
    Size,
    /// The given number of remaining chunk bytes.
    Data(usize),
    /// The CRLF after a chunk.
    End,
    /// Trailer fields, which are ignored, and the final empty line.
    Trailer,
}

impl Chunks {
    /// Body bytes received so far.
    pub(super) fn held(&self) -> usize {
        self.body.len()
    }

    /// Consumes bytes from the buffer. Returns the body once it is complete.
    pub(super) fn take(&mut self, buffer: &mut BytesMut) -> Result<Option<Bytes>, Fault> {
        loop {
            match self.at {
                Expected::Size => {
                    let Some(line) = line(buffer, SIZE_LINE_MAX)? else { return Ok(None) };
                    let size = size(&line)?;
                    if size > HTTP_BODY_BYTES_MAX - self.body.len() {
                        return Err(Fault::BODY_TOO_LARGE);
                    }
                    self.at = if size == 0 { Expected::Trailer } else { Expected::Data(size) };
                }
                Expected::Data(left) => {
                    let count = left.min(buffer.len());
                    self.body.extend_from_slice(&buffer.split_to(count));
                    if count < left {
                        self.at = Expected::Data(left - count);
                        return Ok(None);
                    }
                    self.at = Expected::End;
                }
                Expected::End => match buffer.get(..2) {
                    Some(b"\r\n") => {
                        buffer.advance(2);
                        self.at = Expected::Size;
                    }
                    Some(_) => return Err(Fault::bad("a chunk is longer than its size")),
                    None => return Ok(None),
                },
                Expected::Trailer => {
                    let Some(line) = line(buffer, HTTP_HEAD_BYTES_MAX)? else { return Ok(None) };
                    if line.is_empty() {
                        return Ok(Some(std::mem::take(&mut self.body).freeze()));
                    }
                    self.trailer_bytes += line.len();
                    if self.trailer_bytes > HTTP_HEAD_BYTES_MAX {
                        return Err(Fault::HEAD_TOO_LARGE);
                    }
                }
            }
        }
    }
}

/// The next complete line, without its CRLF.
fn line(buffer: &mut BytesMut, max: usize) -> Result<Option<BytesMut>, Fault> {
    let start = buffer.get(..max.min(buffer.len())).unwrap_or_default();
    let Some(end) = start.iter().position(|&byte| byte == b'\n') else {
        return if buffer.len() >= max { Err(Fault::HEAD_TOO_LARGE) } else { Ok(None) };
    };
    let mut line = buffer.split_to(end + 1);
    if !line.ends_with(b"\r\n") {
        return Err(Fault::bad("a line ends without a carriage return"));
    }
    line.truncate(end - 1);
    Ok(Some(line))
}

fn size(line: &[u8]) -> Result<usize, Fault> {
    let digits = line.split(|&byte| byte == b';').next().unwrap_or_default();
    let is_hex = !digits.is_empty() && digits.len() <= 8 && digits.iter().all(u8::is_ascii_hexdigit);
    let text = std::str::from_utf8(digits).ok().filter(|_| is_hex);
    text.and_then(|text| usize::from_str_radix(text, 16).ok())
        .ok_or(Fault::bad("the size of a chunk is no number"))
}
