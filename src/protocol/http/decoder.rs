//! Buffers received bytes and yields complete requests.

use super::chunks::Chunks;
use super::fault::Fault;
use super::request::{Header, Method, Place, Places, Request};
use crate::limits::{HTTP_BODY_BYTES_MAX, HTTP_HEAD_BYTES_MAX, HTTP_HEADERS_MAX};
use bytes::{Buf, BytesMut};

/// The empty line that ends the headers.
const HEAD_END: &[u8] = b"\r\n\r\n";

/// An item that the decoder yields.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Part {
    /// The client waits for `100 Continue` before it sends the body.
    Expects,
    Request(Request),
}

/// Buffers received bytes and yields complete requests.
#[derive(Debug, Default)]
pub struct Decoder {
    buffer: BytesMut,
    /// Bytes already searched for [`HEAD_END`].
    searched: usize,
    /// The request whose head is complete, and whose body is not.
    begun: Option<(Request, Framing)>,
}

/// How a request says where its body ends.
#[derive(Debug)]
enum Framing {
    Sized(usize),
    Chunked(Chunks),
}

impl Decoder {
    pub fn extend(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Whether part of a request has been received.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        !self.buffer.is_empty() || self.begun.is_some()
    }

    /// The head of the request whose body is still to come.
    #[must_use]
    pub fn head_without_body(&self) -> Option<&Request> {
        self.begun.as_ref().map(|(request, _)| request)
    }

    /// Bytes buffered.
    #[must_use]
    pub fn held(&self) -> usize {
        let chunks = if let Some((_, Framing::Chunked(chunks))) = &self.begun { chunks.held() } else { 0 };
        self.buffer.len() + chunks
    }

    /// The next item, or `None` until more bytes arrive.
    ///
    /// # Errors
    /// Any error is final: respond to it and close the connection.
    pub fn next_part(&mut self) -> Result<Option<Part>, Fault> {
        if self.begun.is_none() {
            let Some((request, framing, expects)) = self.head()? else { return Ok(None) };
            let waits = expects && self.buffer.is_empty() && !matches!(framing, Framing::Sized(0));
            self.begun = Some((request, framing));
            if waits {
                return Ok(Some(Part::Expects));
            }
        }
        let body = match &mut self.begun {
            Some((_, Framing::Chunked(chunks))) => chunks.take(&mut self.buffer)?,
            Some((_, Framing::Sized(length))) if self.buffer.len() >= *length => {
                Some(self.buffer.split_to(*length).freeze())
            }
            Some((_, Framing::Sized(_))) | None => None,
        };
        let Some(body) = body else { return Ok(None) };
        Ok(self.begun.take().map(|(request, _)| Part::Request(Request { body, ..request })))
    }

    /// The next complete head, its framing, and whether the client expects `100 Continue`.
    fn head(&mut self) -> Result<Option<(Request, Framing, bool)>, Fault> {
        // Empty lines before a request are skipped (RFC 9112, section 2.2).
        while self.buffer.starts_with(b"\r\n") {
            self.buffer.advance(2);
            self.searched = 0;
        }
        // Detect a client that speaks the binary protocol on this port. Its first four bytes are a length, whose first
        // byte may look like a letter, but which also has a zero byte.
        let is_frame = self.buffer.iter().take(4).any(|&byte| byte == 0);
        if is_frame || self.buffer.first().is_some_and(|byte| !byte.is_ascii_alphabetic() && *byte != b'\r') {
            // Another protocol, such as TLS from an https link. Fail now, since the end of a head will never come.
            return Err(Fault::bad("this is no HTTP request"));
        }
        let unsearched = self.buffer.get(self.searched..).unwrap_or_default();
        let Some(at) = unsearched.windows(HEAD_END.len()).position(|window| window == HEAD_END) else {
            if self.buffer.len() > HTTP_HEAD_BYTES_MAX {
                return Err(Fault::HEAD_TOO_LARGE);
            }
            has_whole_ends(unsearched)?;
            self.searched = self.buffer.len().saturating_sub(HEAD_END.len() - 1);
            return Ok(None);
        };
        let end = self.searched + at + HEAD_END.len();
        if end > HTTP_HEAD_BYTES_MAX {
            return Err(Fault::HEAD_TOO_LARGE);
        }
        self.searched = 0;
        let head = self.buffer.split_to(end).freeze();
        read_head(&head)
            .map(|(request, framing, expects)| Some((Request { head, ..request }, framing, expects)))
    }
}

/// Rejects bare line feeds: `httparse` accepts them as line endings, but other parsers may not.
fn has_whole_ends(lines: &[u8]) -> Result<(), Fault> {
    if lines.array_windows().any(|&[before, byte]| byte == b'\n' && before != b'\r') {
        return Err(Fault::bad("a line ends without a carriage return"));
    }
    Ok(())
}

/// Parses a head. The caller fills in the request's `head` bytes.
fn read_head(head: &[u8]) -> Result<(Request, Framing, bool), Fault> {
    has_whole_ends(head)?;
    let mut headers = [httparse::EMPTY_HEADER; HTTP_HEADERS_MAX];
    let mut parsed = httparse::Request::new(&mut headers);
    match parsed.parse(head) {
        Ok(httparse::Status::Complete(length)) if length == head.len() => {}
        Ok(_) => return Err(Fault::bad("this is no HTTP request")),
        Err(httparse::Error::TooManyHeaders) => return Err(Fault::HEAD_TOO_LARGE),
        Err(httparse::Error::Version) => {
            return Err(Fault { status: 505, what: "only HTTP/1.1 and 1.0 are spoken here" });
        }
        Err(_) => return Err(Fault::bad("this is no HTTP request")),
    }
    let is_old = parsed.version == Some(0);
    let mut found = Found::default();
    for header in parsed.headers.iter() {
        found.take(head, header)?;
    }
    let target = path_of(parsed.path.unwrap_or_default(), head, &mut found.places)?;
    let request = Request {
        method: method(parsed.method.unwrap_or_default()),
        body: bytes::Bytes::new(),
        has_body: found.length.is_some() || found.is_chunked,
        keeps: !found.closes && (!is_old || found.keeps),
        is_host_certified: false,
        head: bytes::Bytes::new(),
        target: Place::of(head, target.as_bytes()),
        headers: found.places,
    };
    let framing = match (found.length, found.is_chunked) {
        (Some(_), true) => return Err(Fault::bad("a body has a length or chunks, not both")),
        (None, true) if is_old => return Err(Fault::bad("HTTP/1.0 has no chunks")),
        (None, true) => Framing::Chunked(Chunks::default()),
        (length, false) => Framing::Sized(length.unwrap_or(0)),
    };
    if matches!(framing, Framing::Sized(length) if length > HTTP_BODY_BYTES_MAX) {
        return Err(Fault::BODY_TOO_LARGE);
    }
    Ok((request, framing, found.expects && !is_old))
}

/// The path and query of a request's target. A proxy may send a whole URL, whose host then replaces the `Host`
/// header (RFC 9112, section 3.2.2).
fn path_of<'a>(target: &'a str, head: &[u8], places: &mut Places) -> Result<&'a str, Fault> {
    if target.starts_with('/') {
        return Ok(target);
    }
    let rest = target.strip_prefix("http://").or_else(|| target.strip_prefix("https://"));
    let parts = rest.and_then(|rest| rest.split_at_checked(rest.find('/')?));
    let (host, path) = parts.ok_or(Fault::bad("only paths can be asked for: this is no proxy"))?;
    if let Some(place) = places.get_mut(Header::Host as usize) {
        *place = Place::of(head, host.as_bytes());
    }
    Ok(path)
}

/// The headers parsed so far.
#[derive(Default)]
struct Found {
    places: Places,
    length: Option<usize>,
    is_chunked: bool,
    closes: bool,
    /// `Connection: keep-alive`, which HTTP/1.0 needs.
    keeps: bool,
    expects: bool,
}

impl Found {
    fn take(&mut self, head: &[u8], header: &httparse::Header<'_>) -> Result<(), Fault> {
        let is = |name: &str| header.name.eq_ignore_ascii_case(name);
        let says = |word: &[u8]| header.value.eq_ignore_ascii_case(word);
        if let Some(known) = Header::of(header.name) {
            let Some(place) = self.places.get_mut(known as usize) else { return Ok(()) };
            if std::mem::replace(place, Place::of(head, header.value)).is_some() && !known.is_list() {
                return Err(Fault::bad("a header that may appear only once appears twice"));
            }
        } else if is("content-length") {
            let digits = std::str::from_utf8(header.value).ok().filter(|text| {
                !text.is_empty() && text.len() < 20 && text.bytes().all(|byte| byte.is_ascii_digit())
            });
            let length = digits.and_then(|text| text.parse().ok());
            let length = length.ok_or(Fault::bad("the Content-Length is no number"))?;
            if self.length.replace(length).is_some() {
                return Err(Fault::bad("there are two lengths"));
            }
        } else if is("transfer-encoding") {
            if !says(b"chunked") {
                return Err(Fault { status: 501, what: "the one transfer encoding known is chunked" });
            }
            if std::mem::replace(&mut self.is_chunked, true) {
                return Err(Fault::bad("there are two transfer encodings"));
            }
        } else if is("connection") {
            for word in header.value.split(|&byte| byte == b',').map(<[u8]>::trim_ascii) {
                self.closes |= word.eq_ignore_ascii_case(b"close");
                self.keeps |= word.eq_ignore_ascii_case(b"keep-alive");
            }
        } else if is("expect") {
            if !says(b"100-continue") {
                return Err(Fault { status: 417, what: "the one expectation known is 100-continue" });
            }
            self.expects = true;
        }
        Ok(())
    }
}

fn method(name: &str) -> Method {
    match name {
        "GET" => Method::Get,
        "HEAD" => Method::Head,
        "PUT" => Method::Put,
        "POST" => Method::Post,
        "DELETE" => Method::Delete,
        "OPTIONS" => Method::Options,
        _ => Method::Other,
    }
}
