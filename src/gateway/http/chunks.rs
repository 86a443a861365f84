//! Bodies in chunks (RFC 9112, section 7.1), put together.
//!
//! ```text
//! Size -> Data -> End -> Size ... a size of 0 -> Trailer -> done
//! ```

use super::fault::Fault;
use crate::limits::{HTTP_BODY_BYTES_MAX, HTTP_HEAD_BYTES_MAX};
use bytes::{Buf, Bytes, BytesMut};

/// Longest line with a size: sixteen digits would do, the rest is for extensions, which nobody uses.
const SIZE_LINE_MAX: usize = 256;

/// A body on its way.
#[derive(Debug, Default)]
pub(super) struct Chunks {
    body: BytesMut,
    at: Expected,
    /// Bytes of trailers read over so far.
    trailer_bytes: usize,
}

/// What comes next.
#[derive(Clone, Copy, Debug, Default)]
enum Expected {
    /// A line with the size of a chunk.
    #[default]
    Size,
    /// So many bytes more of a chunk.
    Data(usize),
    /// The end of its line.
    End,
    /// Headers behind the last chunk, which mean nothing here, and an empty line.
    Trailer,
}

impl Chunks {
    /// Bytes put together so far.
    pub(super) fn held(&self) -> usize {
        self.body.len()
    }

    /// Takes what it can from the buffer. The whole body once it is there.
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

/// The next line without its end, if it is whole.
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
