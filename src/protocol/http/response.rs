//! A response and its encoding.

use crate::limits::HTTP_IDLE_TIMEOUT;
use crate::wire::codec::Writer;
use bytes::Bytes;
use std::fmt::Write as _;

/// Sent with every response: no type sniffing, and no embedding in other sites.
const GUARDS: &str = "X-Content-Type-Options: nosniff\r\nCross-Origin-Resource-Policy: same-origin\r\n";

/// The response to a request.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Response {
    pub status: u16,
    /// The reason phrase, if it is not the usual one of the status.
    pub reason: Option<&'static str>,
    /// The media type of the body; empty if there is no body.
    pub content_type: &'static str,
    /// Extra header lines, each ending in CRLF.
    pub headers: String,
    pub body: Bytes,
    /// Omit the body, for a HEAD request.
    pub head_only: bool,
    /// Close the connection after this response.
    pub closes: bool,
    /// The body is a stream that lasts until the connection closes.
    pub streams: bool,
    /// Whether caches must not store the response. If false, they may store it but must revalidate it before each use,
    /// so that a cached value cannot pass for a fresh read.
    pub is_private: bool,
}

impl Response {
    #[must_use]
    pub fn new(status: u16, content_type: &'static str, body: impl Into<Bytes>) -> Self {
        Self { status, content_type, body: body.into(), ..Self::default() }
    }

    /// Adds a header. Name and value must not contain line breaks, and never come from a client unchecked.
    #[must_use]
    pub fn with(mut self, name: &str, value: &str) -> Self {
        debug_assert!(!value.contains(['\r', '\n']));
        let _ = write!(self.headers, "{name}: {value}\r\n");
        self
    }

    /// Encodes the response into `out`. A large body is not copied.
    pub fn write(&self, out: &mut Writer) {
        let (status, reason) = (self.status, self.reason.unwrap_or_else(|| Self::title(self.status)));
        let mut head = String::with_capacity(256 + self.headers.len());
        let caching = if self.is_private { "no-store" } else { "no-cache" };
        let _ = write!(head, "HTTP/1.1 {status} {reason}\r\n{GUARDS}Cache-Control: {caching}\r\n");
        if !self.content_type.is_empty() {
            let _ = write!(head, "Content-Type: {}\r\n", self.content_type);
        }
        // Even a 204 gets a `Content-Length`, because the external coordinator that calls the two-phase-commit API
        // expects one in every response.
        if !self.streams && status != 304 {
            let _ = write!(head, "Content-Length: {}\r\n", self.body.len());
        }
        if self.closes || self.streams {
            head.push_str("Connection: close\r\n");
        } else {
            // HTTP/1.0 clients need `Connection: keep-alive`. Connection pools read `Keep-Alive`, and close an idle
            // connection before the server does.
            let seconds = HTTP_IDLE_TIMEOUT.as_secs();
            let _ = write!(head, "Connection: keep-alive\r\nKeep-Alive: timeout={seconds}\r\n");
        }
        head.push_str(&self.headers);
        head.push_str("\r\n");
        out.raw(head.as_bytes());
        if !self.head_only {
            out.shared(&self.body);
        }
    }

    /// The reason phrase of a status code.
    #[must_use]
    pub fn title(status: u16) -> &'static str {
        match status {
            200 => "OK",
            201 => "Created",
            202 => "Accepted",
            204 => "No Content",
            300 => "Multiple Choices",
            304 => "Not Modified",
            307 => "Temporary Redirect",
            400 => "Bad Request",
            401 => "Unauthorized",
            403 => "Forbidden",
            404 => "Not Found",
            405 => "Method Not Allowed",
            408 => "Request Timeout",
            409 => "Conflict",
            411 => "Length Required",
            412 => "Precondition Failed",
            413 => "Content Too Large",
            415 => "Unsupported Media Type",
            417 => "Expectation Failed",
            421 => "Misdirected Request",
            429 => "Too Many Requests",
            431 => "Request Header Fields Too Large",
            500 => "Internal Server Error",
            501 => "Not Implemented",
            503 => "Service Unavailable",
            504 => "Gateway Timeout",
            505 => "HTTP Version Not Supported",
            _ => "Other",
        }
    }
}
