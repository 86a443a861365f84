//! Refuses request bodies that are absent, partial, wrapped or encoded.
//!
//! Taken literally, such a body would replace a value with nothing, with a fragment or with its envelope.

use super::problem::{problem, wrong};
use bytes::Bytes;
use gtstore_protocol::http::{Header, Request, Response};

/// The encodings in which a `PUT` may send its value. A reader can undo each with common tools.
const COMPRESSIONS: [&str; 6] = ["gzip", "x-gzip", "deflate", "br", "zstd", "compress"];

/// The body of a request that the server interprets, such as JSON. It may be absent.
pub(super) fn body(request: &Request) -> Result<&Bytes, Response> {
    if encoding(request).is_some() {
        return Err(encoded());
    }
    whole(request)
}

/// The value of a `PUT`, which is stored as sent, and a warning if it is compressed.
pub(super) fn value(request: &Request) -> Result<(&Bytes, Option<&'static str>), Response> {
    require_length(request)?;
    let warning = match encoding(request) {
        None => None,
        Some(name) if COMPRESSIONS.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes())) => {
            Some("the value is stored compressed, and reads return it without Content-Encoding")
        }
        Some(_) => return Err(encoded()),
    };
    Ok((whole(request)?, warning))
}

/// Refuses a request with neither a length nor chunks: its sender forgot the value, or its length.
pub(super) fn require_length(request: &Request) -> Result<(), Response> {
    if request.has_body {
        return Ok(());
    }
    let what = "the request has no body and no Content-Length: send the value, as with curl --data-binary, or \
                Content-Length: 0 for an empty one; nothing was done";
    // The connection is closed, because a body may still follow and must not be read as the next request.
    Err(Response { closes: true, ..problem(411, "length_required", what) })
}

/// Refuses a body in a request that takes none. Ignoring a keyspace that is named in the body would change keys that
/// the client did not mean.
pub(super) fn refuse_body(request: &Request) -> Result<(), Response> {
    if !request.body.is_empty() {
        return Err(wrong("this request takes no body: its parameters belong in the query"));
    }
    Ok(())
}

fn encoding(request: &Request) -> Option<Bytes> {
    let name = request.header(Header::ContentEncoding)?;
    // Some clients name their character set here, which changes no byte.
    let is_plain = ["", "identity", "utf-8"].iter().any(|plain| name.eq_ignore_ascii_case(plain.as_bytes()));
    (!is_plain).then_some(name)
}

fn encoded() -> Response {
    let what = "the body is encoded (Content-Encoding), and the server decodes nothing: send it plain; nothing \
                was done";
    problem(415, "encoded_body", what).with("Accept-Encoding", "identity")
}

fn whole(request: &Request) -> Result<&Bytes, Response> {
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
