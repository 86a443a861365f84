//! Splits received bytes into requests.
//!
//! It resumes where it stopped, so a request that arrives byte by byte costs linear time. It allocates only for bytes
//! that have arrived, never for a length that is announced. The arguments of an array share the receive buffer.

use super::inline;
use crate::limits::{REDIS_ARGUMENTS_MAX, REDIS_INLINE_BYTES_MAX, REDIS_REQUEST_BYTES_MAX};
use bytes::{Buf, Bytes, BytesMut};
use gtstore_protocol::limits::FRAME_BYTES_FREE;
use gtstore_values::commands::integer;
use std::fmt;
use std::ops::Range;

/// Bytes within which the line with a count or a length must end. A valid one has at most 23.
const NUMBER_LINE_BYTES_MAX: usize = 64;
/// Most arguments for whose positions memory is kept between requests.
const SPANS_KEPT_MAX: usize = 64;
/// How a TLS handshake begins.
const TLS: [u8; 2] = [0x16, 0x03];

/// Why a connection cannot go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// The count of an array is not a number, or is over the cap.
    Count,
    /// The line with an array's count does not end.
    CountLine,
    /// The length of an argument is not a number, or is negative.
    Length,
    /// The line with an argument's length does not end.
    LengthLine,
    /// The request is over its cap.
    TooLarge,
    /// An argument begins with this byte and not with `$`.
    NotBulk(u8),
    /// An argument is not followed by CRLF, so its length is wrong.
    Unterminated,
    /// An inline command does not end.
    InlineLine,
    /// An inline command has an open quote, or text right behind a closing one.
    Quotes,
    /// The client speaks HTTP. Any web page can make a browser send a body of its choice here.
    Http,
    /// The client speaks TLS.
    Tls,
    /// The request has not arrived in time.
    TooSlow,
    /// The requests of all clients together are over their cap.
    NoRoom,
}

/// Buffers received bytes and splits them into requests.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The received bytes, beginning with the first byte of the next request.
    buffer: BytesMut,
    /// How many bytes of the next request have been examined.
    at: usize,
    /// Arguments of an array that are still to come.
    missing: usize,
    /// Where the arguments that have already arrived are in `buffer`.
    spans: Vec<Range<usize>>,
}

/// Words of a request that is still in the receive buffer.
#[derive(Debug)]
pub struct Words<'a> {
    buffer: &'a [u8],
    spans: std::slice::Iter<'a, Range<usize>>,
}

impl<'a> Iterator for Words<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        self.buffer.get(self.spans.next()?.clone())
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.spans.size_hint()
    }
}

impl ExactSizeIterator for Words<'_> {}

impl Decoder {
    /// Appends received bytes.
    pub fn extend(&mut self, bytes: BytesMut) {
        if self.buffer.is_empty() {
            self.buffer = bytes;
        } else {
            self.buffer.extend_from_slice(&bytes);
        }
    }

    /// Bytes of memory that are in use for requests not yet returned.
    #[must_use]
    pub fn held(&self) -> usize {
        self.buffer.len() + size_of_val(&self.spans[..])
    }

    /// The arguments of the next request, at least one; `None` if more bytes are needed.
    ///
    /// # Errors
    /// After any error the stream has no request boundaries left; close the connection.
    pub fn next_request(&mut self) -> Result<Option<Vec<Bytes>>, Fault> {
        loop {
            let request = match self.buffer.first() {
                None => {
                    // An idle connection must not keep the memory of a large request.
                    self.buffer = BytesMut::new();
                    None
                }
                Some(b'*') => self.array()?,
                Some(_) => self.inline()?,
            };
            // Redis ignores empty lines and empty arrays.
            if request.as_ref().is_none_or(|args| !args.is_empty()) {
                return Ok(request);
            }
        }
    }

    /// Shows the name and the other words of the next request to `take`, if that is an array which has arrived. The
    /// request is removed if `take` returns something. A fault is left to [`next_request`](Self::next_request).
    #[inline]
    pub fn take_if<T>(&mut self, take: impl FnOnce(&[u8], Words<'_>) -> Option<T>) -> Option<T> {
        if self.buffer.first() != Some(&b'*') || self.scan_array() != Ok(true) {
            return None;
        }
        let mut words = Words { buffer: &self.buffer, spans: self.spans.iter() };
        let taken = take(words.next()?, words)?;
        self.buffer.advance(self.at);
        self.end_array();
        Some(taken)
    }

    fn array(&mut self) -> Result<Option<Vec<Bytes>>, Fault> {
        if !self.scan_array()? {
            return Ok(None);
        }
        let request = self.buffer.split_to(self.at).freeze();
        let args = self.spans.iter().map(|span| request.slice(span.clone())).collect();
        self.end_array();
        Ok(Some(args))
    }

    /// Finds the arguments of the array at the start. Returns whether all have arrived.
    #[inline]
    fn scan_array(&mut self) -> Result<bool, Fault> {
        if self.at == 0 {
            let Some((count, end)) = self.number_line(Fault::Count, Fault::CountLine)? else {
                return Ok(false);
            };
            self.missing = usize::try_from(count).unwrap_or(0);
            if self.missing > REDIS_ARGUMENTS_MAX {
                return Err(Fault::Count);
            }
            self.at = end;
        }
        while self.missing > 0 {
            let Some(span) = self.argument()? else { return Ok(false) };
            (self.at, self.missing) = (span.end + 2, self.missing - 1);
            self.spans.push(span);
        }
        Ok(true)
    }

    /// Forgets the array whose bytes have just left the buffer.
    #[inline]
    fn end_array(&mut self) {
        if std::mem::take(&mut self.at) > FRAME_BYTES_FREE.max(self.buffer.len()) {
            // The few bytes behind a large request must not keep its memory alive.
            self.buffer = self.buffer[..].into();
        }
        self.spans.clear();
        self.spans.shrink_to(SPANS_KEPT_MAX);
    }

    /// Where the bytes of the argument at `self.at` are, if all have arrived.
    #[inline]
    fn argument(&self) -> Result<Option<Range<usize>>, Fault> {
        match self.buffer.get(self.at) {
            None => return Ok(None),
            Some(b'$') => {}
            Some(&other) => return Err(Fault::NotBulk(other)),
        }
        let Some((length, start)) = self.number_line(Fault::Length, Fault::LengthLine)? else {
            return Ok(None);
        };
        let end = start.saturating_add(usize::try_from(length).map_err(|_| Fault::Length)?);
        if end > REDIS_REQUEST_BYTES_MAX {
            return Err(Fault::TooLarge);
        }
        match self.buffer.get(end..end + 2) {
            None => Ok(None),
            Some(b"\r\n") => Ok(Some(start..end)),
            Some(_) => Err(Fault::Unterminated),
        }
    }

    /// The number behind the type byte at `self.at`, and where the next line begins.
    #[inline(always)]
    fn number_line(&self, invalid: Fault, endless: Fault) -> Result<Option<(i64, usize)>, Fault> {
        let digit = |byte: u8| i64::from(byte - b'0');
        match *self.buffer.get(self.at + 1..).unwrap_or_default() {
            [ones @ b'0'..=b'9', b'\r', b'\n', ..] => Ok(Some((digit(ones), self.at + 4))),
            [tens @ b'1'..=b'9', ones @ b'0'..=b'9', b'\r', b'\n', ..] => {
                Ok(Some((10 * digit(tens) + digit(ones), self.at + 5)))
            }
            _ => self.long_number_line(invalid, endless),
        }
    }

    fn long_number_line(&self, invalid: Fault, endless: Fault) -> Result<Option<(i64, usize)>, Fault> {
        let rest = self.buffer.get(self.at + 1..).unwrap_or_default();
        let Some(end) = rest.iter().take(NUMBER_LINE_BYTES_MAX).position(|&byte| byte == b'\n') else {
            return if rest.len() < NUMBER_LINE_BYTES_MAX { Ok(None) } else { Err(endless) };
        };
        let number = rest.get(..end).and_then(|line| integer(line.strip_suffix(b"\r")?).ok());
        Ok(Some((number.ok_or(invalid)?, self.at + end + 2)))
    }

    fn inline(&mut self) -> Result<Option<Vec<Bytes>>, Fault> {
        if self.buffer.starts_with(&TLS) {
            return Err(Fault::Tls);
        }
        let mut unseen = self.buffer.iter().take(REDIS_INLINE_BYTES_MAX).skip(self.at);
        let Some(end) = unseen.position(|&byte| byte == b'\n').map(|found| self.at + found) else {
            self.at = self.buffer.len();
            return if self.at < REDIS_INLINE_BYTES_MAX { Ok(None) } else { Err(Fault::InlineLine) };
        };
        let line = self.buffer.get(..end).unwrap_or_default();
        if inline::is_http(line) {
            return Err(Fault::Http);
        }
        let args = inline::split(line, usize::MAX).ok_or(Fault::Quotes)?;
        self.buffer.advance(end + 1);
        self.at = 0;
        Ok(Some(args))
    }
}

/// The text of the error reply. Clients match the texts that Redis has.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self {
            Fault::Count => "invalid multibulk length",
            Fault::CountLine => "too big mbulk count string",
            Fault::Length => "invalid bulk length",
            Fault::LengthLine => "too big bulk count string",
            Fault::TooLarge => {
                let mib = REDIS_REQUEST_BYTES_MAX >> 20;
                return write!(
                    f,
                    "ERR Protocol error: invalid bulk length (a request has at most {mib} MiB)"
                );
            }
            Fault::NotBulk(byte) => {
                return write!(f, "ERR Protocol error: expected '$', got '{}'", byte.escape_ascii());
            }
            Fault::Unterminated => "expected CRLF after a bulk string",
            Fault::InlineLine => "too big inline request",
            Fault::Quotes => "unbalanced quotes in request",
            Fault::Http => "this port speaks the Redis protocol; HTTP is at the node's --http address",
            Fault::Tls => "this port does not speak TLS",
            Fault::TooSlow => "the request did not arrive in time",
            Fault::NoRoom => return f.write_str("OOM the requests of all clients fill the memory for them"),
        };
        write!(f, "ERR Protocol error: {what}")
    }
}
