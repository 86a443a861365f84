//! A complete request, as slices of the received bytes.

use crate::limits::HTTP_HEAD_BYTES_MAX;
use bytes::Bytes;
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Method {
    Get,
    /// Like GET, but the response has no body.
    Head,
    Put,
    /// Run an action, such as a batch.
    Post,
    Delete,
    /// A browser's preflight, or a load balancer's health check.
    Options,
    /// Any other method; no route accepts it.
    Other,
}

/// The headers that the gateway uses. Others are ignored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Header {
    /// The server name that the client used.
    Host,
    /// The site whose page has made the request.
    Origin,
    /// `Sec-Fetch-Site`, by which a browser says whether the request comes from this site or another.
    FetchSite,
    /// A header that the web console sets. A form or a link on another site cannot set it, which prevents CSRF.
    Page,
    /// The causal context of the versions that a write replaces.
    Context,
    /// Entity tags that the client has.
    IfNoneMatch,
    /// An entity tag that must still match.
    IfMatch,
    /// A condition on the time of the last change, which is refused.
    IfUnmodifiedSince,
    /// When the client sent a write, in milliseconds since 1970.
    Sent,
    /// The media types that the client reads.
    Accept,
    /// The last event that a client of the event stream has seen.
    LastEvent,
    /// Marks the body as part of a larger one.
    ContentRange,
    /// The body's media type.
    ContentType,
    /// How the body is compressed or otherwise encoded.
    ContentEncoding,
    /// In a preflight, the method that a page of another origin wants to use.
    PreflightMethod,
    /// A password or a token.
    Authorization,
}

impl Header {
    /// Every variant, with its name in lower case.
    const NAMES: [(Header, &str); 16] = [
        (Header::Host, "host"),
        (Header::Origin, "origin"),
        (Header::FetchSite, "sec-fetch-site"),
        (Header::Page, "x-gtstore-page"),
        (Header::Context, "x-gtstore-context"),
        (Header::IfNoneMatch, "if-none-match"),
        (Header::IfMatch, "if-match"),
        (Header::IfUnmodifiedSince, "if-unmodified-since"),
        (Header::Sent, "x-gtstore-sent"),
        (Header::Accept, "accept"),
        (Header::LastEvent, "last-event-id"),
        (Header::ContentRange, "content-range"),
        (Header::ContentType, "content-type"),
        (Header::ContentEncoding, "content-encoding"),
        (Header::PreflightMethod, "access-control-request-method"),
        (Header::Authorization, "authorization"),
    ];

    /// Whether the header's value is a list, which may be split over several lines (RFC 9110, section 5.3).
    #[must_use]
    pub fn is_list(self) -> bool {
        matches!(self, Header::IfMatch | Header::IfNoneMatch)
    }

    /// Looks a header up by name, ignoring case.
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        Self::NAMES.into_iter().find(|(_, known)| known.eq_ignore_ascii_case(name)).map(|(header, _)| header)
    }
}

/// A byte range in the request's head, which is far shorter than 64 KiB. A start of 0 means absent, since the method is
/// at offset 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Place {
    start: u16,
    end: u16,
}

const _: () = assert!(HTTP_HEAD_BYTES_MAX <= u16::MAX as usize, "a place in a head must fit");

/// The range of each known header's value.
pub(super) type Places = [Place; Header::NAMES.len()];

impl Place {
    /// The range of the subslice `part` in `whole`.
    pub(super) fn of(whole: &[u8], part: &[u8]) -> Self {
        let start = part.as_ptr().addr().saturating_sub(whole.as_ptr().addr());
        let small = |at: usize| u16::try_from(at).unwrap_or(0);
        Self { start: small(start), end: small(start + part.len()) }
    }

    pub(super) fn is_some(self) -> bool {
        self.start > 0
    }
}

/// A complete request. It shares the receive buffer, so copy any part that outlives this turn of the event loop.
#[derive(Clone, PartialEq, Eq)]
pub struct Request {
    pub method: Method,
    /// The body; empty if the request has none.
    pub body: Bytes,
    /// Whether the request has a `Content-Length` or chunks. Without either, its body is absent rather than empty.
    pub has_body: bool,
    /// Whether the connection stays open after the response.
    pub keeps: bool,
    /// Whether the request came over TLS, with a `Host` that the server's certificate names.
    pub is_host_certified: bool,
    pub(super) head: Bytes,
    pub(super) target: Place,
    pub(super) headers: Places,
}

impl Request {
    /// The path and query, as sent.
    #[must_use]
    pub fn target(&self) -> Bytes {
        self.part(self.target).unwrap_or_default()
    }

    /// The value of a header; none if it was not sent.
    #[must_use]
    pub fn header(&self, header: Header) -> Option<Bytes> {
        self.part(*self.headers.get(header as usize)?)
    }

    /// The value of a header that [is a list](Header::is_list), its lines joined by commas.
    #[must_use]
    pub fn list(&self, header: Header) -> Option<Bytes> {
        self.header(header)?;
        let values = self.head.split(|&byte| byte == b'\n').filter_map(|line| {
            let (name, rest) = line.split_at_checked(line.iter().position(|&byte| byte == b':')?)?;
            (Header::of(str::from_utf8(name).ok()?)? == header).then_some(rest.get(1..)?.trim_ascii())
        });
        Some(values.collect::<Vec<_>>().join(&b',').into())
    }

    fn part(&self, place: Place) -> Option<Bytes> {
        let (start, end) = (usize::from(place.start), usize::from(place.end));
        (place.is_some() && start <= end && end <= self.head.len()).then(|| self.head.slice(start..end))
    }
}

/// Leaves out the headers, which may hold a password.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("method", &self.method)
            .field("target", &self.target())
            .finish_non_exhaustive()
    }
}
