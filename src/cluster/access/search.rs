//! A search for the newest lines of one server's audit, and its result. The server crate reads the files.

use super::audit::Trail;
use bytes::Bytes;
use gtstore_protocol::wire::field::{List, Max};
use gtstore_protocol::wire::layout::structs;
use gtstore_protocol::wire::operator::AUDIT_PAGE_BYTES_MAX;

/// Most lines of a result: a few screens.
pub const LINES_MAX: usize = 200;
/// Longest text in a search, in bytes.
pub const TERM_BYTES_MAX: usize = 256;

/// The lines that are wanted. An empty text sets no condition. Times are compared as the audit writes them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Search {
    pub trails: Vec<Trail>,
    /// Lines of this time or later.
    pub since: String,
    /// Lines before this time.
    pub before: String,
    pub user: String,
    /// Lines that contain this text anywhere.
    pub text: String,
}

/// The newest lines that match, newest first. Together they have at most [`AUDIT_PAGE_BYTES_MAX`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Found {
    pub lines: Vec<FoundLine>,
    /// Older lines match too.
    pub has_more: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FoundLine {
    pub trail: Trail,
    pub json: Bytes,
}

type Term = Max<TERM_BYTES_MAX>;

structs! {
    Search { trails: List<{ Trail::ALL.len() }>, since: Term, before: Term, user: Term, text: Term }
    Found { lines: List<LINES_MAX>, has_more }
    FoundLine { trail, json: Max<AUDIT_PAGE_BYTES_MAX> }
}

/// The time with which a line begins; `None` if it is damaged.
#[must_use]
pub fn time_of(line: &[u8]) -> Option<&str> {
    str::from_utf8(line.strip_prefix(br#"{"time":""#)?.split(|&byte| byte == b'"').next()?).ok()
}
