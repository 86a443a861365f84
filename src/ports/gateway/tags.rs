//! Entity tags: how they are made, and what `If-Match` and `If-None-Match` mean for a read (RFC 9110, section 13).

use super::problem::{UNMET, problem};
use bytes::Bytes;
use gtstore_protocol::client::Entry;
use gtstore_protocol::http::{Header, Request, Response};

/// The conditions of a `GET` or `HEAD`.
pub(super) struct Conditions {
    if_match: Option<Bytes>,
    if_none_match: Option<Bytes>,
}

impl Conditions {
    pub(super) fn of(request: &Request) -> Self {
        Self { if_match: request.list(Header::IfMatch), if_none_match: request.list(Header::IfNoneMatch) }
    }

    /// The 412 or 304 to send instead of the content that has this tag, if the conditions call for one.
    pub(super) fn instead(&self, tag: &str) -> Option<Response> {
        if self.if_match.as_ref().is_some_and(|list| !matches_strongly(list, tag)) {
            return Some(problem(412, UNMET, "the ETag is not one of those in If-Match"));
        }
        let matches_weakly =
            |listed: &[u8]| listed == b"*" || listed.strip_prefix(b"W/").unwrap_or(listed) == tag.as_bytes();
        let is_known = self.if_none_match.as_ref().is_some_and(|list| items(list).any(matches_weakly));
        is_known.then(|| Response { status: 304, ..Response::default() })
    }

    /// Tags content with its checksum, and returns the content or the 412 or 304 that replaces it.
    pub(super) fn apply(&self, content: Response) -> Response {
        let tag = format!("\"{:08x}\"", crc32c::crc32c(&content.body));
        self.instead(&tag).unwrap_or(content).with("ETag", &tag)
    }
}

/// Whether an `If-Match` list names this tag. Quotes are optional, because shells remove them.
fn matches_strongly(list: &[u8], tag: &str) -> bool {
    items(list).any(|listed| [tag, tag.trim_matches('"'), "*"].iter().any(|form| form.as_bytes() == listed))
}

/// The tag of a key that has a value: the version of a strong key, or else the dots of its values.
pub(super) fn of_entry(entry: &Entry) -> String {
    if let Some(version) = entry.context.version() {
        return of_version(version);
    }
    if let [one] = &entry.values[..] {
        return format!("\"{}\"", one.dot);
    }
    let mut dots: Vec<_> = entry.values.iter().map(|version| version.dot).collect();
    dots.sort_unstable();
    let dots: Vec<String> = dots.iter().map(ToString::to_string).collect();
    format!("\"{}\"", dots.join("+"))
}

/// The tag of a strong key.
pub(super) fn of_version(version: u64) -> String {
    format!("\"{version}\"")
}

fn items(list: &[u8]) -> impl Iterator<Item = &[u8]> {
    list.split(|&byte| byte == b',').map(<[u8]>::trim_ascii)
}
