//! Rejects partial and multipart request bodies.
//!
//! Taken literally, such a body would replace a value with a fragment or with its envelope. `Content-Encoding` is
//! accepted: the bytes are stored as sent.

use super::http::{Header, Request, Response};
use super::problem::{problem, wrong};
use bytes::Bytes;

/// The body of a request, if it is whole and not wrapped.
pub(super) fn body(request: &Request) -> Result<&Bytes, Response> {
    if request.header(Header::ContentRange).is_some() {
        // RFC 9110, section 14.5: a server without partial PUT must not treat a part as the whole.
        return Err(wrong("the body is only a part (Content-Range): send all of it; nothing was done"));
    }
    let kind = request.header(Header::ContentType).unwrap_or_default().to_ascii_lowercase();
    if kind.starts_with(b"multipart/form-data") || kind.starts_with(b"multipart/byteranges") {
        let what = "the body is wrapped (multipart): send its content alone, with curl --data-binary @FILE instead of \
                    -F; nothing was done";
        return Err(problem(415, "wrapped_body", what));
    }
    Ok(&request.body)
}
